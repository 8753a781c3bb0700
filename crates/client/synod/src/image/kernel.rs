//! Debian's kernel for cloud machines.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use synod_daemon::vm::MODULES;
use tempfile::TempDir;

use crate::failure::{Failure, Hint, cannot_run, unreadable, unwritable};

/// A kernel and its modules.
pub struct Kernel {
    /// The name and the version of its package.
    pub package: String,
    /// The SHA-256 digest of its package, as Debian publishes it.
    pub package_digest: String,
    /// The compressed kernel.
    pub image: Vec<u8>,
    /// The [`MODULES`], compressed.
    pub modules: Vec<(&'static str, Vec<u8>)>,
}

impl Kernel {
    /// Reads a package. If the file does not exist, downloads the current package of Debian 13 to it.
    ///
    /// # Errors
    /// If it cannot be downloaded or unpacked, or lacks a module.
    pub fn read(package: Option<&Path>) -> Result<Self, Failure> {
        let folder = TempDir::new().hint("free some space in the folder for temporary files")?;
        let package = match package {
            Some(package) if package.exists() => package.to_path_buf(),
            Some(package) => {
                fs::copy(download(folder.path())?, package).map_err(unwritable(package))?;
                package.to_path_buf()
            }
            None => download(folder.path())?,
        };
        let content = fs::read(&package).map_err(unreadable(&package))?;
        let files = folder.path().join("files");
        run(Command::new("dpkg-deb").arg("--extract").args([&package, &files]))?;
        let image = find(&files.join("boot"), &|name| name.starts_with("vmlinuz-"))?;
        let modules = files.join("usr/lib/modules");
        let module = |name: &'static str| {
            let path = find(&modules, &|file| file == format!("{name}.ko.xz"))?;
            Ok((name, fs::read(&path).map_err(unreadable(&path))?))
        };
        let name = ["--showformat", "${Package} ${Version}", "--show"];
        Ok(Self {
            package: run(Command::new("dpkg-deb").args(name).arg(&package))?,
            package_digest: synod_crypto::sha256(&[&content]).to_hex(),
            image: fs::read(&image).map_err(unreadable(&image))?,
            modules: MODULES.into_iter().map(module).collect::<Result<_, Failure>>()?,
        })
    }
}

/// Downloads the package to `folder` with apt, which verifies Debian's signature. Uses the mirrors of this machine, and a
/// package list of its own, so that other versions of Debian work too.
fn download(folder: &Path) -> Result<PathBuf, Failure> {
    let format = "$(LABEL) $(REPO_URI)";
    let mirrors = run(Command::new("apt-get").args(["indextargets", "--format", format, "Created-By: Packages"]))?;
    let mut sources: Vec<_> = mirrors.lines().filter_map(source).collect();
    sources.sort();
    sources.dedup();
    if sources.is_empty() {
        return Err(Failure::new("this machine has no package source of Debian", GET_A_PACKAGE));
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
        apt.args(["-o", "Dir::Etc::sourceparts=/dev/null", "-o", "APT::Architecture=amd64", "-q"]).current_dir(folder);
        apt
    };
    run(apt("apt-get").arg("update"))?;
    // This package is empty and depends on the current kernel.
    let depends = run(apt("apt-cache").args(["depends", "linux-image-cloud-amd64"]))?;
    let name = depends.lines().find_map(|line| line.trim().strip_prefix("Depends: "));
    let name = name.ok_or_else(|| Failure::new("Debian's package list names no kernel", GET_A_PACKAGE))?;
    run(apt("apt-get").args(["download", name]))?;
    find(folder, &|file| file.ends_with(".deb"))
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

/// Finds a file by its name below `folder`.
fn find(folder: &Path, is_it: &dyn Fn(&str) -> bool) -> Result<PathBuf, Failure> {
    let mut folders = vec![folder.to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).map_err(unreadable(&folder))? {
            let entry = entry.map_err(unreadable(&folder))?;
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                folders.push(entry.path());
            } else if entry.file_name().to_str().is_some_and(is_it) {
                return Ok(entry.path());
            }
        }
    }
    Err(Failure::new("the kernel package lacks a file that the image needs", GET_A_PACKAGE))
}

/// Runs a command and returns its output.
fn run(command: &mut Command) -> Result<String, Failure> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.output().map_err(cannot_run(&program, "build the image on Debian, and run it anywhere"))?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(Failure::new(format!("{program} failed: {}", message.trim()), GET_A_PACKAGE));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

const GET_A_PACKAGE: &str =
    "download the package linux-image-VERSION-cloud-amd64 of Debian 13, and name the file with --kernel";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debian_13_is_at_the_mirrors_of_the_machine() {
        let line = source("Debian-Security https://mirror.example/security/").unwrap();
        assert!(line.ends_with(" https://mirror.example/security/ trixie-security main"), "{line}");
        assert_eq!(source("Other https://other.example/"), None);
    }
}
