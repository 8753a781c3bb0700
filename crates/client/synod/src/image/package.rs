//! Packages of Debian 13, from which an image takes its kernel, its boot stub and its libraries.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;

use synod_daemon::file::{Access, write};
use tempfile::TempDir;

use crate::failure::{Failure, Hint, cannot_run, unreadable, unwritable};

/// An unpacked package.
pub struct Package {
    /// Its name and version.
    pub name: String,
    /// Its SHA-256 digest, as Debian publishes it.
    pub digest: String,
    files: Vec<PathBuf>,
    hint: &'static str,
    _folder: TempDir,
}

/// How to get a package.
pub struct Source {
    /// The name in Debian's list.
    pub name: &'static str,
    /// Whether that package is empty, and depends on the one that is meant.
    pub is_metapackage: bool,
    /// How a user gets it.
    pub hint: &'static str,
}

impl Package {
    /// Unpacks `file`. If it does not exist, downloads the current package to it.
    ///
    /// # Errors
    /// If it cannot be downloaded or unpacked.
    pub fn read(source: &Source, file: Option<&Path>) -> Result<Self, Failure> {
        let folder = TempDir::new().hint(FREE_SPACE)?;
        let file = match file {
            Some(file) if file.exists() => file.to_path_buf(),
            Some(file) => {
                write(file, &read_archive(&download(source, folder.path())?, source.hint)?, Access::Public)?;
                file.to_path_buf()
            }
            None => download(source, folder.path())?,
        };
        Self::open(&file, source.hint)
    }

    /// Unpacks `file`. `hint` says how a user gets the right one.
    ///
    /// # Errors
    /// If it is missing, or cannot be unpacked.
    pub fn open(file: &Path, hint: &'static str) -> Result<Self, Failure> {
        let folder = TempDir::new().hint(FREE_SPACE)?;
        let content = read_archive(file, hint)?;
        let unpacked = folder.path().canonicalize().map_err(unreadable(folder.path()))?.join("files");
        unpack(file, &unpacked, hint)?;
        let mut files = files_below(&unpacked)?;
        // An absolute link would lead to a file of this machine.
        files.retain(|file| file.canonicalize().is_ok_and(|target| target.starts_with(&unpacked)));
        let name = ["--showformat", "${Package} ${Version}", "--show"];
        Ok(Self {
            name: run(Command::new("dpkg-deb").args(name).arg(file), hint)?,
            digest: synod_crypto::sha256(&[&content]).to_hex(),
            files,
            hint,
            _folder: folder,
        })
    }

    /// Whether the package has a file with exactly this name.
    pub fn has(&self, name: &str) -> bool {
        self.files.iter().any(|path| path.ends_with(name))
    }

    /// The content of the first file whose name starts with `name`.
    ///
    /// # Errors
    /// If the package has no such file.
    pub fn file(&self, name: &str) -> Result<Vec<u8>, Failure> {
        let matches = |path: &&PathBuf| path.file_name().is_some_and(|file| file.to_string_lossy().starts_with(name));
        let missing = || Failure::new(format!("the package {} lacks the file {name}", self.name), self.hint);
        let path = self.files.iter().find(matches).ok_or_else(missing)?;
        let content = fs::read(path).map_err(unreadable(path))?;
        Ok(content)
    }
}

/// Reads a package. Other files are refused by their first bytes.
fn read_archive(file: &Path, hint: &str) -> Result<Vec<u8>, Failure> {
    let mut start = Vec::new();
    File::open(file)
        .and_then(|open| open.take(MAGIC.len() as u64).read_to_end(&mut start))
        .map_err(unreadable(file))?;
    if start != MAGIC {
        return Err(Failure::new(format!("{} is not a Debian package", file.display()), hint));
    }
    synod_files::bytes(file, PACKAGE_BYTES_MAX).hint(hint)
}

fn unpack(file: &Path, folder: &Path, hint: &str) -> Result<(), Failure> {
    let output = Command::new("dpkg-deb").arg("--extract").args([file, folder]).output();
    let output = output.map_err(cannot_run("dpkg-deb", USE_DEBIAN))?;
    if output.status.success() {
        return Ok(());
    }
    // Further lines report the consequences for its other processes.
    let message = String::from_utf8_lossy(&output.stderr);
    Err(Failure::new(format!("cannot unpack {}: {}", file.display(), message.lines().next().unwrap_or_default()), hint))
}

/// Downloads the package to `folder` with apt, which verifies Debian's signature. Uses the mirrors of this machine, and a
/// package list of its own, so that other versions of Debian work too.
fn download(package: &Source, folder: &Path) -> Result<PathBuf, Failure> {
    let run = |command: &mut Command| run(command, package.hint);
    let format = "$(LABEL) $(REPO_URI)";
    let mirrors = run(Command::new("apt-get").args(["indextargets", "--format", format, "Created-By: Packages"]))?;
    let mut sources: Vec<_> = mirrors.lines().filter_map(source).collect();
    sources.sort();
    sources.dedup();
    if sources.is_empty() {
        return Err(Failure::new("this machine has no package source of Debian", package.hint));
    }
    let list = folder.join("sources.list");
    fs::write(&list, sources.join("\n") + "\n").map_err(unwritable(&list))?;
    for folder in ["lists/partial", "cache/archives/partial"].map(|name| folder.join(name)) {
        fs::create_dir_all(&folder).map_err(unwritable(&folder))?;
    }
    let apt = |program: &str| {
        let mut apt = Command::new(program);
        let options =
            [("Dir::Etc::sourcelist", "sources.list"), ("Dir::State::Lists", "lists"), ("Dir::Cache", "cache")];
        for (option, file) in options {
            apt.arg("-o").arg(format!("{option}={}", folder.join(file).display()));
        }
        // Otherwise apt prefers a newer version that is installed here.
        apt.args(["-o", "Dir::State::status=/dev/null"]);
        apt.args(["-o", "Dir::Etc::sourceparts=/dev/null", "-o", "APT::Architecture=amd64", "-q"]).current_dir(folder);
        apt
    };
    run(apt("apt-get").arg("update"))?;
    let missing = || Failure::new(format!("Debian's package list lacks {}", package.name), package.hint);
    let name = if package.is_metapackage {
        let depends = run(apt("apt-cache").args(["depends", package.name]))?;
        depends.lines().find_map(|line| line.trim().strip_prefix("Depends: ")).ok_or_else(missing)?.to_owned()
    } else {
        package.name.to_owned()
    };
    run(apt("apt-get").args(["download", &name]))?;
    files_below(folder)?.into_iter().find(|file| file.extension().is_some_and(|end| end == "deb")).ok_or_else(missing)
}

/// The line for Debian 13 in a package source list, from a line with the label and the address of a source.
fn source(line: &str) -> Option<String> {
    let (label, address) = line.split_once(' ')?;
    let suite = match label {
        "Debian" => "trixie",
        "Debian-Security" => "trixie-security",
        _ => return None,
    };
    Some(format!("deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {address} {suite} main"))
}

/// The files below `folder`, sorted.
fn files_below(folder: &Path) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    let mut folders = vec![folder.to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).map_err(unreadable(&folder))? {
            let entry = entry.map_err(unreadable(&folder))?;
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                folders.push(entry.path());
            } else {
                files.push(entry.path());
            }
        }
    }
    files.sort();
    Ok(files)
}

/// Runs a command and returns its output.
fn run(command: &mut Command, hint: &str) -> Result<String, Failure> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.output().map_err(cannot_run(&program, USE_DEBIAN))?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(Failure::new(format!("{program} failed: {}", message.trim()), hint));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

const FREE_SPACE: &str = "free some space in the folder for temporary files";
const USE_DEBIAN: &str = "build the image on Debian, and run it anywhere";

/// The start of every package: see deb(5).
const MAGIC: &[u8] = b"!<arch>\ndebian-binary";

/// Several times the size of the cloud kernel's package.
const PACKAGE_BYTES_MAX: usize = 256 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debian_13_is_at_the_mirrors_of_the_machine() {
        let line = source("Debian-Security https://mirror.example/security/").unwrap();
        assert!(line.ends_with(" https://mirror.example/security/ trixie-security main"), "{line}");
        assert_eq!(source("Other https://other.example/"), None);
    }

    #[test]
    fn bad_files_are_refused_in_one_line() {
        let source = Source { name: "stub", is_metapackage: false, hint: "download it" };
        let file = tempfile::NamedTempFile::new().unwrap();
        for (start, size, expected) in
            [(&b""[..], 0, "not a Debian"), (b"MZ", 1 << 33, "not a Debian"), (MAGIC, 99, "dpkg-deb")]
        {
            fs::write(&file, start).unwrap();
            file.as_file().set_len(size).unwrap();
            let error = Package::read(&source, Some(file.path())).err().unwrap().to_string();
            assert!(error.contains(expected) && error.lines().count() == 2, "{error}");
        }
    }
}
