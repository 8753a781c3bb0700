//! Access to the files of the repository.

use std::fs;
use std::path::{Path, PathBuf};

/// The top folder of the repository.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").canonicalize().expect("the repository's top folder exists")
}

/// The text of the file at `path` below the top folder.
pub fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("cannot read {}: {error}", path.display()))
}

/// Checks that a document has `expected` between two markers. With `SYNOD_FIX`, writes it there.
pub fn check_generated(path: &str, [begin, end]: [&str; 2], expected: &str) {
    let document = read(path);
    let (before, rest) = document.split_once(begin).expect("the document has the opening marker");
    let (written, after) = rest.split_once(end).expect("the document has the closing marker");
    if std::env::var_os("SYNOD_FIX").is_some() {
        fs::write(root().join(path), format!("{before}{begin}{expected}{end}{after}"))
            .expect("the document can be written");
    } else if written != expected {
        let differing = expected.lines().filter(|line| !written.contains(line)).collect::<Vec<_>>().join("\n");
        panic!("{path} is behind the sources; run SYNOD_FIX=1 cargo test -p synod-checks\n{differing}");
    }
}

/// Every file below `folder` whose name ends in `ending`, in order; build products left out.
pub fn files_below(folder: &str, ending: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut to_visit = vec![root().join(folder)];
    while let Some(folder) = to_visit.pop() {
        let Ok(entries) = fs::read_dir(&folder) else { continue };
        for entry in entries {
            let path = entry.expect("a folder's entry can be read").path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if path.is_dir() && name != "target" && name != "node_modules" && !name.starts_with('.') {
                to_visit.push(path);
            } else if name.ends_with(ending) && path.is_file() {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

/// `path` as it is written in documents: relative to the top folder.
pub fn relative(path: &Path) -> String {
    path.strip_prefix(root()).unwrap_or(path).display().to_string()
}

/// The folder of each crate, such as `crates/base/types`.
pub fn crate_folders() -> Vec<String> {
    files_below("crates", "Cargo.toml").iter().filter_map(|manifest| manifest.parent()).map(relative).collect()
}
