//! `synod image settings`.

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use synod_crypto::Certificate;
use synod_daemon::file::Access;
use synod_daemon::node_dir::NodeDir;
use synod_daemon::vm::{Settings, settings_option};
use synod_tee::Cloud;

use crate::cli::ImageSettingsArgs;
use crate::failure::{Failure, unreadable};
use crate::output;
use crate::overwrite::replace_older_with_access;

/// Writes the settings of a node in the form that a cloud's CLI takes.
///
/// # Errors
/// If the node does not create its own keys, the settings are too large, or the file has other content.
pub fn settings(args: &ImageSettingsArgs, json: bool) -> Result<(), Failure> {
    if let Some(wrong) = args.blank_disk.as_ref().filter(|id| args.cloud == Cloud::Aws && !id.starts_with("vol")) {
        let hint = "pass the VolumeId that aws ec2 create-volume prints, such as vol-0123456789abcdef0";
        return Err(Failure::new(format!("--blank-disk {wrong:?} is not the ID of a volume"), hint));
    }
    let mut settings = Settings::for_cloud(&NodeDir::new(&args.dir), args.cloud)?;
    settings.blank_disk.clone_from(&args.blank_disk);
    let text = settings.to_user_data(args.cloud)?;
    let (endorsements, notes) = (describe(&settings.endorsements), notes(args, &settings)?);
    eprintln!("endorsements: {}", endorsements.as_deref().unwrap_or("none"));
    notes.iter().for_each(|note| eprintln!("note: {note}"));
    let Some(out) = &args.out else { return output::bytes(text.as_bytes()) };
    let is_older = |old: &[u8]| Settings::from_user_data(old).is_ok();
    replace_older_with_access(out, text.as_bytes(), Access::Secret, "the settings of a node", is_older)?;
    let file = out.display().to_string();
    if json {
        return output::json(&serde_json::json!({
            "file": file, "cloud": args.cloud, "bytes": text.len(), "endorsements": endorsements, "notes": notes,
        }));
    }
    eprintln!("wrote {file} ({} bytes), which contains the operator's key", text.len());
    eprintln!("hint: pass it to {}", settings_option(args.cloud).replace("FILE", &file));
    Ok(())
}

fn describe(endorsements: &str) -> Option<String> {
    if endorsements.trim_start().starts_with('{') {
        return Some("Intel's collateral".into());
    }
    let name = |der: CertificateDer<'_>| {
        Some(format!("{:?}", Certificate::from_der(der.to_vec()).ok()?.common_name().unwrap_or_default()))
    };
    let names: Vec<_> = CertificateDer::pem_slice_iter(endorsements.as_bytes()).flatten().filter_map(name).collect();
    (!names.is_empty()).then(|| format!("the certificates {}", names.join(", ")))
}

/// What may keep the VM from starting. Only the VM knows its platform and its disk, so these are not errors.
fn notes(args: &ImageSettingsArgs, settings: &Settings) -> Result<Vec<String>, Failure> {
    let needs = match args.cloud {
        Cloud::Azure => "azure_tdx needs Intel's collateral",
        Cloud::Gcp => "gcp_tdx needs Intel's collateral, and gcp_snp and tpm need the issuers of the TPM's certificate",
        Cloud::Aws => {
            let note = "a new volume may read as random bytes, and the VM then refuses it; add --blank-disk VOLUME_ID";
            return Ok(args.blank_disk.is_none().then(|| note.into()).into_iter().collect());
        }
    };
    let dir = args.dir.canonicalize().map_err(unreadable(&args.dir))?;
    let (beside, inside) = (dir.with_file_name(ENDORSEMENTS), dir.join(ENDORSEMENTS));
    let mut notes =
        Vec::from_iter(super::collateral::expiry_warning(&settings.endorsements, std::time::SystemTime::now()));
    if settings.endorsements.is_empty() {
        notes.push(format!("{needs}; for such a VM, write {} and run this command again", beside.display()));
    }
    if inside.exists() {
        notes.push(format!("{} is ignored; move it to {}", inside.display(), beside.display()));
    }
    Ok(notes)
}

const ENDORSEMENTS: &str = "platform.crt";

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use synod_daemon::node_dir::{OPERATOR_KEY, REQUEST};

    use super::*;
    use crate::sandbox::made_for_test;

    fn request() -> String {
        let addresses = ["address", "client_address", "peer_address"].map(|key| format!("{key} = '10.0.0.7:7000'\n"));
        format!("name = 'north'\nowner = '{}'\n{}", "0".repeat(64), addresses.concat())
    }

    #[test]
    fn the_file_is_private_and_replaces_only_settings() {
        let net = made_for_test(1);
        let (dir, out) = (net.path().join("node-1"), net.path().join("settings.json"));
        let args = ImageSettingsArgs { dir: dir.clone(), cloud: Cloud::Aws, out: Some(out.clone()), blank_disk: None };
        assert!(settings(&args, false).unwrap_err().to_string().contains("--keys-at-start"));
        fs::write(dir.join(REQUEST), request()).unwrap();
        fs::copy(net.path().join("platform.key"), dir.join(OPERATOR_KEY)).unwrap();
        settings(&args, false).unwrap();
        let args = ImageSettingsArgs { blank_disk: Some("vol-1".into()), ..args };
        settings(&args, false).unwrap();
        assert_eq!(fs::metadata(&out).unwrap().permissions().mode() & 0o777, 0o600);
        fs::write(&out, "{}").unwrap();
        assert!(settings(&args, false).unwrap_err().to_string().contains("already exists"));
    }

    #[test]
    fn missing_and_misplaced_parts_are_noted() {
        let net = made_for_test(1);
        let dir = net.path().join("node-1");
        fs::write(dir.join(REQUEST), request()).unwrap();
        fs::copy(net.path().join("platform.key"), dir.join(OPERATOR_KEY)).unwrap();
        fs::write(dir.join(ENDORSEMENTS), r#"{"tcb_info": "", "qe_identity": "", "pck_crl": ""}"#).unwrap();
        let noted = |cloud| {
            let args = ImageSettingsArgs { dir: dir.clone(), cloud, out: None, blank_disk: None };
            notes(&args, &Settings::for_cloud(&NodeDir::new(&dir), cloud).unwrap()).unwrap().concat()
        };
        for (cloud, text) in [(Cloud::Gcp, "gcp_snp"), (Cloud::Azure, "is ignored"), (Cloud::Aws, "--blank-disk")] {
            assert!(noted(cloud).contains(text), "{}", noted(cloud));
        }
        fs::rename(dir.join(ENDORSEMENTS), dir.with_file_name(ENDORSEMENTS)).unwrap();
        assert_eq!(noted(Cloud::Gcp), "");
    }
}
