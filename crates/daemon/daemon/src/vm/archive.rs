//! The archive of a node in a VM. It must be a bucket, and its credentials and root certificates travel in the settings.

use std::path::Path;

use synod_crypto::Certificate;
use synod_host::{ArchivePlace, NodeConfig};

use crate::bucket::{BucketUrl, ROOTS_FILE, VARIABLES_FILE, variables_for_vm};
use crate::failure::{Failure, Hint};

/// The value of `archive` inside a VM. It has no directory for one, and its operator must not choose which files the node writes.
pub(super) fn place(config: &NodeConfig) -> Option<ArchivePlace> {
    config.bucket().map(|url| ArchivePlace::Bucket(url.to_owned()))
}

/// Finds the mistakes in the directory `node` that would otherwise show only in the VM's log.
pub(super) fn check(node: &Path, config: &NodeConfig) -> Result<(), Failure> {
    let variables = variables_for_vm(node).hint(format!("correct {VARIABLES_FILE}"))?;
    let Some(url) = config.bucket() else { return Ok(()) };
    let provider = BucketUrl::parse(url)?.provider;
    if !node.join(VARIABLES_FILE).exists() {
        eprintln!(
            "note: the VM will use its machine's identity for the bucket; for other credentials, {} in {}",
            provider.credentials_hint(),
            node.join(VARIABLES_FILE).display()
        );
    }
    let has_plain_endpoint =
        variables.iter().any(|(name, value)| name.contains("ENDPOINT") && value.starts_with("http://"));
    if !node.join(ROOTS_FILE).exists() && !has_plain_endpoint {
        return Err(Failure::new(
            format!(
                "{} is missing, and a VM has no other root certificates for its bucket",
                node.join(ROOTS_FILE).display()
            ),
            "copy the roots of the bucket's server to that file, for example from /etc/ssl/certs",
        ));
    }
    Ok(())
}

/// The root certificates in `path` as plain PEM, which is all that the VM reads. This leaves out any private key in the file.
pub(super) fn roots_in_pem(path: &Path) -> Result<String, Failure> {
    Ok(synod_files::certificates(path)?.iter().map(Certificate::to_pem).collect())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use synod_crypto::ActorKey;
    use synod_crypto::x509::{Validity, actor_certificate};
    use synod_tee::Cloud;
    use synod_types::Time;

    use super::*;
    use crate::node_dir::NodeDir;
    use crate::vm::settings::Settings;
    use crate::vm::testing::cloud_node;

    fn settings_with(dir: &NodeDir, archive: &str) -> Result<Settings, Failure> {
        let config = NodeConfig { archive: Some(archive.to_owned().into()), ..dir.written_config().unwrap() };
        dir.write_config(&config).unwrap();
        Settings::for_cloud(dir, Cloud::Aws)
    }

    #[test]
    fn a_bucket_travels_with_its_files() {
        let (_folder, dir) = cloud_node("north");
        assert_eq!(settings_with(&dir, "/archive").unwrap().node.archive, None);

        let root = actor_certificate(&ActorKey::from_seed(&[9; 32]), "root", Validity::days(Time(1 << 50), 30));
        fs::write(dir.join(ROOTS_FILE), root.der()).unwrap();
        fs::write(dir.join(VARIABLES_FILE), "AWS_SECRET_ACCESS_KEY=hunter2").unwrap();
        let user_data = settings_with(&dir, "s3://bank/north").unwrap().to_user_data(Cloud::Aws).unwrap();
        let settings = Settings::from_user_data(user_data.as_bytes()).unwrap();
        assert_eq!(settings.node.bucket(), Some("s3://bank/north"));
        assert_eq!(settings.file(VARIABLES_FILE).unwrap(), b"AWS_SECRET_ACCESS_KEY=hunter2");
        assert_eq!(settings.file(ROOTS_FILE).unwrap(), root.to_pem().as_bytes());
        assert!(!format!("{settings:?}").contains("hunter2"));
    }

    #[test]
    fn commands_refuse_what_a_vm_cannot_use() {
        let (_folder, dir) = cloud_node("north");
        let plain = "AWS_ENDPOINT=http://10.0.2.2:9000";
        for (url, variables, cause) in [
            ("s3://bank", "AWS_REGION=eu-west-1", "archive.crt is missing"),
            ("s3://ann:hunter2@bank", plain, "contains credentials"),
            ("s3://bank", "hunter2", "line 1"),
            ("gs://bank", "GOOGLE_APPLICATION_CREDENTIALS=hunter2.json", "names a file"),
        ] {
            fs::write(dir.join(VARIABLES_FILE), variables).unwrap();
            let message = settings_with(&dir, url).unwrap_err().to_string();
            assert!(message.contains(cause) && !message.contains("hunter2"), "{message}");
        }
        fs::write(dir.join(VARIABLES_FILE), plain).unwrap();
        settings_with(&dir, "s3://bank").unwrap();
    }
}
