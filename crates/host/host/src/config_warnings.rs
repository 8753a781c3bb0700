//! Values in `node.toml` that are valid, but probably not what the operator meant.
//!
//! They are no errors, because a node must start with every file that it has written: it copies the addresses of peers from other
//! nodes.

use std::net::SocketAddr;
use std::path::Path;

use crate::NodeConfig;
use crate::address::Flaw;

/// Logs each doubtful value.
pub fn log(config: &NodeConfig) {
    for warning in warnings(config) {
        tracing::warn!("node.toml: {warning}");
    }
}

/// The doubtful values, each with its reason.
pub fn warnings(config: &NodeConfig) -> Vec<String> {
    [addresses(config), numbers(config), paths(config)].concat()
}

fn addresses(config: &NodeConfig) -> Vec<String> {
    let own = [("client_address", &config.client_address), ("peer_address", &config.peer_address)];
    let own = own.into_iter().filter_map(|(key, address)| Some(format!("{key} = {address:?}: {}", Flaw::of(address)?)));
    let peers = config.peers.iter().filter_map(|(node, address)| {
        let wildcard = is_wildcard(address).then(|| "it is a wildcard; write the address of that node".to_owned());
        let reason = Flaw::of(address).map(|flaw| flaw.to_string()).or(wildcard)?;
        Some(format!("peer {node} = {address:?}: {reason}"))
    });
    own.chain(peers).collect()
}

fn is_wildcard(address: &str) -> bool {
    address.ends_with(":0") || address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_unspecified())
}

fn numbers(config: &NodeConfig) -> Vec<String> {
    let sizes = [
        ("disk_reserve_mib", config.disk_reserve_mib.unwrap_or_default()),
        ("memory_reserve_mib", config.memory_reserve_mib.unwrap_or_default()),
        ("snapshot_interval_mib", config.snapshot_interval_mib),
        ("unarchived_mib", config.unarchived_mib),
    ];
    let in_bytes = sizes.into_iter().filter(|(_, mib)| *mib >= LIKELY_BYTES);
    let mut warnings: Vec<_> =
        in_bytes.map(|(key, mib)| format!("{key} = {mib} means {} TiB: its unit is MiB", mib >> 20)).collect();
    if config.idle_seconds_max == 0 {
        warnings.push("idle_seconds_max = 0 closes idle connections after a second; it does not mean never".into());
    }
    if config.archive.is_none() && config.unarchived_mib != crate::config::unarchived_mib_default() {
        warnings.push("unarchived_mib has no effect without archive".into());
    }
    warnings
}

fn paths(config: &NodeConfig) -> Vec<String> {
    let is_for_shell = |path: &Path| path.iter().any(|part| part == "~" || part.to_string_lossy().starts_with('$'));
    let paths = [("directory", Some(config.directory.as_path())), ("archive", config.archive_directory())];
    let warning = |(key, path): (&str, Option<&Path>)| {
        let path = path.filter(|path| is_for_shell(path))?;
        Some(format!("{key} is {path:?}: neither ~ nor variables are expanded"))
    };
    paths.into_iter().filter_map(warning).collect()
}

/// From here on, a size is more likely 16 MiB in bytes than 16 TiB in MiB.
const LIKELY_BYTES: u64 = 1 << 24;

#[cfg(test)]
mod tests {
    use synod_types::Digest;

    use super::*;

    #[test]
    fn doubtful_values_load_with_a_warning() {
        let head = format!(
            "network = '{}'\nclient_address = '0.0.0.0:0'\npeer_address = '[::]:7001'\ndirectory = 'ledger'\n",
            Digest::default()
        );
        let of = |more: &str| warnings(&NodeConfig::parse(&format!("{head}{more}")).unwrap());
        assert!(of("archive = '/old'\nunarchived_mib = 1_000_000\n[peers]\n2 = 'two:7000'").is_empty());
        for (more, expected) in [
            ("snapshot_interval_mib = 67108864", "snapshot_interval_mib = 67108864 means 64 TiB"),
            ("disk_reserve_mib = 1073741824", "means 1024 TiB"),
            ("idle_seconds_max = 0", "does not mean never"),
            ("unarchived_mib = 100", "no effect without archive"),
            ("archive = '~/old'", "archive is \"~/old\""),
            ("archive = '$HOME/old'", "nor variables are expanded"),
            ("[peers]\n2 = 'two'", "peer 2 = \"two\": it does not end in a colon and a port"),
            ("[peers]\n2 = '10.0.0.010:7001'", "octal"),
            ("[peers]\n2 = '0.0.0.0:7001'", "wildcard"),
            ("[peers]\n2 = 'two:0'", "wildcard"),
            ("[peers]\n2 = \"\\u001b[2J:1\"", "peer 2 = \"\\u{1b}[2J:1\""),
        ] {
            let found = of(more);
            assert!(matches!(&found[..], [warning] if warning.contains(expected)), "{more}: {found:?}");
        }
        let own = warnings(&NodeConfig::new(Digest::default(), "10.0.7:7000", "::1:7001", "ledger"));
        assert!(own[0].starts_with("client_address") && own[1].starts_with("peer_address"), "{own:?}");
    }
}
