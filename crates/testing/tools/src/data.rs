//! Finds the data of other projects, which stays outside the repository.
//!
//! The manifest `crates/testing/data.toml` lists the data, with origins and digests. Scripts use `.ci/data`, which
//! applies the same rules.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The file or folder `name` of the data, such as `mainnet` or `bitcoin/headers-0.bin`.
///
/// Returns `None` and notes the skip if the machine has no data: `SYNOD_DATA` is unset, and its default does not exist.
///
/// # Panics
/// If the manifest lists neither `name` nor a folder that contains it, or if the folder of the data lacks `name`.
pub fn data(name: &str) -> Option<PathBuf> {
    let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(3);
    let checkout = checkout.expect("this crate is in crates/testing/tools");
    let found = locate(checkout, env::var_os("SYNOD_DATA"), name).unwrap_or_else(|error| panic!("{error}"));
    if found.is_none() {
        crate::note_skip(&format!("needs {name} in the folder SYNOD_DATA; see crates/testing/data.toml"));
    }
    found
}

/// Looks for `name`, given the value of `SYNOD_DATA`. An empty value counts as unset.
fn locate(checkout: &Path, variable: Option<OsString>, name: &str) -> Result<Option<PathBuf>, String> {
    if !is_listed(name) {
        return Err(format!("crates/testing/data.toml does not list {name}\nhint: add its origin and digest there"));
    }
    let default = checkout.with_file_name(DEFAULT_FOLDER);
    let folder = match variable.filter(|value| !value.is_empty()) {
        Some(value) => checkout.join(value),
        None if default.exists() => default,
        None => return Ok(None),
    };
    let path = folder.join(name);
    if !path.exists() {
        return Err(format!("{} is missing\nhint: crates/testing/data.toml gives its origin", path.display()));
    }
    Ok(Some(path))
}

fn is_listed(name: &str) -> bool {
    let leaves_its_folder = name.split('/').any(|part| part == "..");
    !leaves_its_folder && MANIFEST.lines().filter_map(table_name).any(|listed| Path::new(name).starts_with(listed))
}

/// The name in a line such as `["mainnet"]`.
fn table_name(line: &str) -> Option<&str> {
    line.strip_prefix("[\"")?.strip_suffix("\"]")
}

const MANIFEST: &str = include_str!("../../data.toml");

/// The folder of the data if `SYNOD_DATA` is unset. It is beside the checkout.
const DEFAULT_FOLDER: &str = "shared";

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::{self, Command};

    use super::*;

    #[test]
    fn the_data_has_the_digests_of_the_manifest() {
        let names: Vec<_> = MANIFEST.lines().filter_map(table_name).collect();
        let digests: Vec<_> = MANIFEST.lines().filter_map(|line| line.strip_prefix("sha256 = ")).collect();
        assert!(!names.is_empty(), "the search finds the entries");
        assert_eq!(names.len(), digests.len(), "each entry has one digest");

        let mut differences = Vec::new();
        for (name, expected) in names.into_iter().zip(digests) {
            let Some(path) = data(name) else { return };
            let found = digest_of(&path);
            if found != expected.trim_matches('"') {
                differences.push(format!("{name} has the digest {found}"));
            }
        }
        assert!(differences.is_empty(), "the data differs from crates/testing/data.toml: {differences:#?}");
    }

    #[test]
    fn only_listed_names_are_accepted() {
        for name in ["mainnet", "mainnet/4330482.json.gz", "bitcoin/headers-0.bin"] {
            assert!(is_listed(name), "{name}");
        }
        for name in ["", "bitcoin", "bitcoin/other.bin", "mainnet-2", "/mainnet", "mainnet/../other"] {
            let error = locate(Path::new("/checkout"), None, name).unwrap_err();
            assert!(error.contains("does not list"), "{name}: {error}");
        }
    }

    #[test]
    fn only_a_machine_without_the_folder_skips() {
        let parent = env::temp_dir().join(format!("synod-data-{}", process::id()));
        let checkout = parent.join("checkout");
        let default = parent.join(DEFAULT_FOLDER);
        let find = |variable: Option<&str>| locate(&checkout, variable.map(OsString::from), "mainnet");

        assert_eq!(find(None), Ok(None));
        assert_eq!(find(Some("")), Ok(None));
        assert!(find(Some("own")).unwrap_err().contains("checkout/own/mainnet is missing"));

        fs::create_dir_all(&default).unwrap();
        assert!(find(None).unwrap_err().contains("mainnet is missing"));

        fs::create_dir_all(default.join("mainnet")).unwrap();
        assert_eq!(find(None), Ok(Some(default.join("mainnet"))));
        assert!(find(Some("own")).unwrap_err().contains("checkout/own/mainnet is missing"));

        let own = checkout.join("own");
        fs::create_dir_all(own.join("mainnet")).unwrap();
        assert_eq!(find(Some("own")), Ok(Some(own.join("mainnet"))));
        assert_eq!(find(own.to_str()), Ok(Some(own.join("mainnet"))));
        fs::remove_dir_all(parent).unwrap();
    }

    /// The SHA-256 of a file, or that of a folder by the command in the manifest.
    fn digest_of(path: &Path) -> String {
        let script = if path.is_dir() {
            r#"cd "$1" && find . -type f ! -name README.md | LC_ALL=C sort | xargs sha256sum | sha256sum"#
        } else {
            r#"sha256sum <"$1""#
        };
        let output = Command::new("sh").args(["-c", script, "sh"]).arg(path).output().unwrap();
        assert!(output.status.success(), "{}: {}", path.display(), String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout[..64]).into_owned()
    }
}
