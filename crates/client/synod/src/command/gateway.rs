//! `synod gateway`.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use serde_json::json;
use synod_console::{Abis, Options};
use synod_daemon::file;
use synod_daemon::log::{self, LogFormat};
use synod_files::{FileError, LARGE_FILE_BYTES_MAX, SMALL_FILE_BYTES_MAX};
use synod_gateway::{
    Access, AccessLog, ApiPart, Bitcoind, Gateway, GatewayError, Origins, Port, Protocol, ServerCertificate, Token,
    Users,
};

use crate::cli::{AbiArgs, GatewayArgs};
use crate::failure::{Failure, Hint};
use crate::output;

/// Serves until the process is stopped.
///
/// # Errors
/// If the port is in use or the network file is unusable.
pub async fn gateway(args: GatewayArgs, json: bool) -> Result<(), Failure> {
    log::redact_panics();
    let origin = |text: &str| Origins::parse(text).map_err(|why| never_matches("--allow-origin", text, why));
    let origins = args.allow_origin.as_deref().map(origin).transpose()?.unwrap_or_default();
    let host = |text: &String| Access::parse_host(text).map_err(|why| never_matches("--allow-host", text, why));
    let hosts = args.allow_host.iter().map(host).collect::<Result<_, _>>()?;
    let rpc_token = args.token_file.as_deref().map(load_token).transpose()?;
    if rpc_token.is_none() && args.users.is_none() && !args.listen.is_loopback() {
        let message =
            format!("on {}, everyone with network access to this machine could act with this identity", args.listen);
        return Err(Failure::new(
            message,
            "add --token-file FILE for a secret token in the URL, or --users FILE for logins",
        ));
    }
    let access = Access { origins, hosts, token: rpc_token.clone() };
    if !args.console && !args.abis.files.is_empty() {
        return Err(Failure::new("only the console uses --abi", "add --console"));
    }
    let output_is_access_log = args.access_log.as_deref().is_some_and(is_an_output);
    // With --json, a program has asked for the URLs as data.
    let hides_tokens = output_is_access_log || (log::format() == LogFormat::Json && !json);
    if hides_tokens && args.console && args.console_token_file.is_none() {
        return Err(Failure::new(
            "the console's token cannot be printed, because the gateway's output is an access log or a JSON log",
            "add --console-token-file FILE; the gateway then creates that file with a token",
        ));
    }
    let abis = load_abis(&args.abis)?;
    if (args.users.is_some() || args.console) && args.tls.is_none() && !args.listen.is_loopback() {
        eprintln!("warning: access tokens arrive unencrypted; add --tls, unless a proxy protects them");
    }
    let certificate = args.tls.map(ServerCertificate::load).transpose()?;
    let users = match args.users {
        Some(path) => Some(Users::load(path).await?),
        None => None,
    };
    users.iter().flat_map(Users::doubts).for_each(|doubt| eprintln!("warning: --users: {doubt}"));
    let bitcoind = args.bitcoind.zip(args.bitcoind_cookie).map(|(url, cookie)| Bitcoind::new(&url, cookie));
    let bitcoind =
        bitcoind.transpose().hint("write --bitcoind http://127.0.0.1:8332, and the login in --bitcoind-cookie")?;
    let network = args.network.load()?;
    let mut gateway = Gateway::bind((args.listen, args.rpc_port).into(), network.clone(), access).await?;
    let on_listen = |port: Option<u16>| port.map(|port| (args.listen, port).into());
    for (protocol, address, option) in [
        (Protocol::Tessera, on_listen(args.tessera_port), "--tessera-port"),
        (Protocol::Sawtooth, on_listen(args.sawtooth_port), "--sawtooth-port"),
        (Protocol::SawtoothComponent, args.sawtooth_port.and(Some(args.sawtooth_component)), "--sawtooth-component"),
        (Protocol::Corda, on_listen(args.corda_port), "--corda-port"),
    ] {
        let Some(address) = address else { continue };
        gateway = gateway.with_port(protocol, Port::open(address).await.hint(format!("choose another {option}"))?);
    }
    if !args.sawtooth_component.ip().is_loopback() {
        eprintln!(
            "warning: every program that can reach {} can act as a transaction processor; restrict it with a firewall",
            args.sawtooth_component
        );
    }
    let mut tokens = Vec::from_iter(rpc_token.clone());
    if args.console {
        let token = args.console_token_file.as_deref().map(load_token).transpose()?.unwrap_or_else(Token::generate);
        if rpc_token.as_ref() == Some(&token) {
            return Err(Failure::new("the console has the token that wallets get", "use another --console-token-file"));
        }
        tokens.push(token.clone());
        gateway = gateway.with_console(Some(token), Options { abis, sandbox: None });
    }
    let requirement = args.trust.requirement(&network).await?;
    for (name, option, is_set) in [
        (synod_sawtooth::NAME, "--sawtooth-port", args.sawtooth_port.is_some()),
        (synod_corda::NAME, "--corda-port", args.corda_port.is_some()),
        (synod_bitcoin::NAME, "--bitcoind", bitcoind.is_some()),
    ] {
        if is_set && !requirement.constitution.adapters.iter().any(|adapter| adapter.name.as_str() == name) {
            return Err(Failure::new(
                format!("{option} needs the adapter {name}, which this network lacks"),
                "members add it with set_adapter; if they have, update the file of --constitution",
            ));
        }
    }
    let api = match args.api {
        Some(parts) if parts.is_empty() => ApiPart::ALL
            .iter()
            .copied()
            .filter(|part| !matches!(part, ApiPart::Signing | ApiPart::Bitcoin | ApiPart::Feed))
            .collect(),
        parts => parts.unwrap_or_default(),
    };
    let gateway = gateway
        .with_api(&api)
        .requiring(requirement)
        .with_users(users)
        .with_tls(certificate)
        .requiring_hybrid_tls(args.require_hybrid_tls);
    let gateway = gateway.with_bitcoind(bitcoind).following(args.network.network).acting_as(args.network.identity);
    let gateway = gateway.following_recoveries(args.trust.constitution.is_none());
    let gateway = gateway.with_access_log(args.access_log.as_deref().map(open_access_log).transpose()?);
    let serve = async {
        let hidden = if hides_tokens { &tokens[..] } else { &[] };
        if args.access_log.as_deref().is_some_and(is_standard_output) {
            // Standard output has only the lines of the access log.
            urls(&gateway, false, hidden).lines().for_each(|line| eprintln!("{line}"));
        } else if json || log::format() == LogFormat::Json {
            // Supervisors often merge both outputs.
            output::announcement(urls(&gateway, true, hidden));
        } else {
            output::announcement(urls(&gateway, false, hidden));
            eprintln!("press Ctrl-C to stop");
        }
        gateway.serve().await;
    };
    tokio::select! {
        // This listens for the signals before anybody learns the URLs.
        biased;
        () = synod_host::terminated() => {}
        () = serve => {}
    }
    Ok(())
}

fn open_access_log(path: &Path) -> Result<AccessLog, Failure> {
    let opened = if is_standard_output(path) { AccessLog::to_standard_output() } else { AccessLog::open(path) };
    opened.map_err(|error| {
        let message = format!("cannot open the access log {}: {error}", path.display());
        Failure::new(message, "set --access-log to a file of its own in a directory that the gateway may write")
    })
}

fn is_standard_output(path: &Path) -> bool {
    path == Path::new("-") || path == Path::new("/dev/stdout")
}

/// Whether `path` is the same file as standard output or standard error. Collectors of logs merge these two.
fn is_an_output(path: &Path) -> bool {
    let file_id = |path: &Path| path.metadata().ok().map(|file| (file.dev(), file.ino()));
    let outputs = ["/dev/stdout", "/dev/stderr"].map(|output| file_id(Path::new(output)));
    is_standard_output(path) || file_id(path).is_some_and(|id| outputs.contains(&Some(id)))
}

/// `url` with the word `TOKEN` in place of each of these `tokens`.
fn without_tokens(url: &str, tokens: &[Token]) -> String {
    let is_token = |segment: &str| tokens.iter().any(|token| token.expose_secret() == segment);
    Vec::from_iter(url.split('/').map(|segment| if is_token(segment) { "TOKEN" } else { segment })).join("/")
}

/// The URLs of the gateway's ports without the `hidden` tokens, as text or as a line of JSON.
fn urls(gateway: &Gateway, json: bool, hidden: &[Token]) -> String {
    let urls = [
        ("url", "Ethereum JSON-RPC", gateway.url_of(Protocol::Ethereum)),
        ("tessera_url", "Tessera's API", gateway.url_of(Protocol::Tessera)),
        ("sawtooth_url", "Sawtooth's REST API", gateway.url_of(Protocol::Sawtooth)),
        ("sawtooth_component_url", "Sawtooth's processors and events", gateway.url_of(Protocol::SawtoothComponent)),
        ("corda_url", "Corda's uniqueness service", gateway.url_of(Protocol::Corda)),
        ("console_url", "console", gateway.console_url()),
    ];
    let urls = urls.map(|(field, what, url)| (field, what, url.map(|url| without_tokens(&url, hidden))));
    if json {
        let object: serde_json::Value = urls.into_iter().map(|(field, _, url)| (field, json!(url))).collect();
        return output::json_line(&object);
    }
    urls.into_iter().filter_map(|(_, what, url)| Some(format!("{what} at {}\n", url?))).collect()
}

/// The error for the value of an option that would allow nothing.
fn never_matches(option: &str, value: &str, why: &str) -> Failure {
    Failure::new(format!("{option} {value:?} can never match: {why}"), "correct the value, or leave the option out")
}

/// Reads the files of `--abi`.
///
/// # Errors
/// If one is unreadable, or contains no ABI.
pub fn load_abis(args: &AbiArgs) -> Result<Abis, Failure> {
    let mut abis = Abis::default();
    for file in &args.files {
        let refused =
            |why| Failure::new(format!("cannot use {}: {why}", file.display()), "solc --abi writes such a file");
        abis.add(synod_files::text(file, LARGE_FILE_BYTES_MAX)?.as_bytes()).map_err(refused)?;
    }
    Ok(abis)
}

/// Reads the token from `file`, or generates one and stores it there, readable by the owner only.
///
/// # Errors
/// If the file is not readable or writable, or contains no token.
fn load_token(file: &Path) -> Result<Token, Failure> {
    match synod_files::text(file, SMALL_FILE_BYTES_MAX) {
        Ok(text) => Token::parse(text.trim()).ok_or_else(|| {
            let message =
                format!("{} contains no token: {} or more letters and digits", file.display(), Token::SIZE_MIN);
            Failure::new(message, "use a file that does not exist; the gateway then creates a token")
        }),
        Err(FileError::Unreadable { error, .. }) if error.kind() == ErrorKind::NotFound => {
            let token = Token::generate();
            let line = format!("{}\n", token.expose_secret());
            file::write(file, line.as_bytes(), file::Access::Secret).map_err(|_| {
                let message = format!("cannot write {}", file.display());
                Failure::new(message, "choose a writable file for the token")
            })?;
            eprintln!("created {} with a new token", file.display());
            Ok(token)
        }
        Err(error) => Err(error.into()),
    }
}

impl From<GatewayError> for Failure {
    fn from(error: GatewayError) -> Self {
        let hint = match &error {
            GatewayError::Client(error) => error.hint().to_owned(),
            GatewayError::Tls(error) if error.is_about_encryption() => error.hint().to_owned(),
            GatewayError::Tls(_) => "use --tls PATH with a matching PATH.crt and PATH.key in PEM".to_owned(),
            GatewayError::UsersNotValid { .. } => "synod gateway --help shows the form of the file".to_owned(),
            GatewayError::Provider(_) => {
                "check `issuer` in the file of users; behind a proxy, check HTTPS_PROXY and NO_PROXY; for a private authority, or in \
                 a container without authorities, set SSL_CERT_FILE"
                    .to_owned()
            }
            GatewayError::PortInUse(address) => {
                let next = address.port().saturating_add(1);
                format!("choose another port, such as --rpc-port {next}, or --rpc-port 0 for a free one")
            }
            GatewayError::CannotListen { .. } => "choose another --rpc-port".to_owned(),
        };
        Self::new(error, hint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_files_are_created_once() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("token");
        let made = load_token(&file).unwrap();
        assert_eq!(load_token(&file).unwrap(), made);
        std::fs::write(&file, "short").unwrap();
        assert!(load_token(&file).is_err());
    }

    #[test]
    fn a_port_in_use_is_reported_with_a_hint() {
        let failure = Failure::from(GatewayError::PortInUse(([127, 0, 0, 1], 8545).into())).to_string();
        assert_eq!(
            failure,
            "error: port 8545 of 127.0.0.1 is in use by another program\n\
             hint: choose another port, such as --rpc-port 8546, or --rpc-port 0 for a free one\n"
        );
    }
}
