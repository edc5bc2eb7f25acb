//! Installs the package in a Debian that has nothing else, and serves with it.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::process::{self, Step};
use crate::setup::debian;
use crate::workspace;

/// Installs `package` in a bare Debian of its own network, starts the node as its unit does, and asks it for a page.
pub(crate) fn run(package: &Path) -> Result<()> {
    debian::install_programs(&["mmdebstrap", "curl", "python3"])?;
    let step = Step::start("package: installed in a bare Debian");
    let root = package.with_file_name("bare-debian");
    if root.exists() {
        fs::remove_dir_all(&root)?;
    }
    let sources = ["/etc/apt/sources.list", "/etc/apt/sources.list.d/debian.sources"];
    process::run_logged(
        Command::new("mmdebstrap")
            .args([
                "--variant=essential",
                "--include=ca-certificates,libstdc++6,passwd",
                &release()?,
            ])
            .arg(&root)
            .args(sources.iter().filter(|file| Path::new(file).is_file())),
        &package.with_file_name("bare-debian.log"),
    )?;
    // Its network is its own: no port is taken there, and nothing leaves the machine.
    process::run(
        Command::new("unshare")
            .args(["--mount", "--pid", "--fork", "--kill-child", "--net"])
            .arg(workspace::root().join("packaging/try.sh"))
            .args([package, &root]),
    )?;
    fs::remove_dir_all(&root)?;
    step.done();
    Ok(())
}

/// The name of this machine's Debian, whose libraries the programs were linked with.
fn release() -> Result<String> {
    let text = fs::read_to_string("/etc/os-release").context("reading /etc/os-release")?;
    let name = text.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    Ok(name.context("this is no Debian: /etc/os-release has no VERSION_CODENAME")?.to_owned())
}
