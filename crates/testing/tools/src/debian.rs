//! The programs and files from Debian's packages that tests use, as `debian.txt` lists them.

use std::env;
use std::process::Command;

/// A program or file that belongs to a tool.
pub struct File {
    /// The name by which `crates/testing/plan.txt` gives it to a test.
    pub tool: &'static str,
    /// The name of a program in `PATH`, or an absolute path.
    pub name: &'static str,
    /// The Debian package that has it, or a dash.
    pub package: &'static str,
}

impl File {
    /// Whether it is a program in `PATH`.
    pub fn is_program(&self) -> bool {
        !self.name.starts_with('/')
    }

    /// The message for a test that uses it although the plan does not say so.
    pub fn not_in_plan(&self) -> String {
        format!("this test needs {}\nhint: add {} to its line in crates/testing/plan.txt", self.name, self.tool)
    }
}

/// The lines of `debian.txt`.
pub fn files() -> impl Iterator<Item = File> {
    include_str!("../../../../tests/tools/debian.txt").lines().filter(|line| !line.starts_with('#')).map(|line| {
        let [tool, name, package] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            panic!("this line of debian.txt does not have three fields: {line}")
        };
        File { tool, name, package }
    })
}

/// Installs the packages of these tools, if they are missing. Without root, it uses `sudo`.
///
/// # Errors
/// If they cannot be installed. The script has then printed why.
pub fn install<'a>(tools: impl IntoIterator<Item = &'a str>) -> Result<(), String> {
    let script = crate::source("install-packages");
    match Command::new(&script).args(tools).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err("cannot install the Debian packages".into()),
        Err(error) => Err(format!("cannot run {}: {error}", script.display())),
    }
}

/// Checks that the calling test may use `program`, and that it is in `PATH`.
pub(crate) fn require(program: &str) {
    let file = files().find(|file| file.name == program);
    if let Some(file) = &file {
        let refused = env::var(REFUSED_TOOLS).unwrap_or_default();
        assert!(!refused.split(' ').any(|tool| tool == file.tool), "{}", file.not_in_plan());
    }
    let paths = env::var_os("PATH").unwrap_or_default();
    if !env::split_paths(&paths).any(|folder| folder.join(program).is_file()) {
        let package = file.map_or(program, |file| file.package);
        let hint =
            if package == "-" { "see CONTRIBUTING.md".into() } else { format!("sudo apt-get install {package}") };
        panic!("this test needs {program}, which is not in PATH\nhint: {hint}");
    }
}

/// The variable in which `test.sh` names the tools that the plan does not give to a test.
pub const REFUSED_TOOLS: &str = "SYNOD_REFUSED_TOOLS";
