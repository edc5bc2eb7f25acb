//! Unpacks the current HAProxy, nginx, Caddy and curl from Debian's development suites, for `bench l7`.
//!
//! Invariant: nothing is installed. apt gets a private state, and the programs run with their own C library.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::process::{self, Step};
use crate::workspace;

const SUITES: [&str; 2] = ["sid", "experimental"];
const PACKAGES: [&str; 6] =
    ["haproxy", "nginx", "libnginx-mod-stream", "libnginx-mod-http-lua", "caddy", "curl"];
/// The newest HAProxy branch is in experimental. Everything else comes from sid.
const PREFERENCES: &str = "Package: haproxy\nPin: release a=experimental\nPin-Priority: 990\n";

/// Returns the root of the unpacked packages, or `None` if they cannot be downloaded.
pub(crate) fn current() -> Result<Option<PathBuf>> {
    // Change the name with `PACKAGES`, so that an earlier download is not reused.
    let root = workspace::tools_dir()?.join("peers-3");
    if !root.is_dir()
        && let Err(error) = download(&root)
    {
        eprintln!("  cannot download the current peers; using the installed versions: {error:#}");
        return Ok(None);
    }
    eprintln!("  peers: {} (delete this directory to update them)", root.display());
    Ok(Some(root))
}

fn download(root: &Path) -> Result<()> {
    let step = Step::start(format!("current peers from Debian sid: {}", PACKAGES.join(", ")));
    let state = root.with_extension("partial");
    if state.exists() {
        fs::remove_dir_all(&state)?;
    }
    fs::create_dir_all(state.join("lists/partial"))?;
    fs::create_dir_all(state.join("cache/archives/partial"))?;
    let keyring = "/usr/share/keyrings/debian-archive-keyring.gpg";
    let source =
        |suite| format!("deb [signed-by={keyring}] http://deb.debian.org/debian {suite} main\n");
    fs::write(state.join("sources.list"), SUITES.map(source).concat())?;
    fs::write(state.join("preferences"), PREFERENCES)?;
    fs::write(state.join("status"), "")?;
    let log = workspace::root().join("target/xtask/peers.log");
    process::run_logged(apt(&state).arg("update"), &log)?;
    let install = ["install", "--yes", "--download-only", "--no-install-recommends"];
    process::run_logged(apt(&state).args(install).args(PACKAGES), &log)?;
    let unpacked = state.join("root");
    for package in workspace::files(&state.join("cache/archives"), &["deb"]) {
        process::run(Command::new("dpkg").arg("-x").arg(package).arg(&unpacked))?;
    }
    fs::rename(unpacked, root)?;
    fs::remove_dir_all(state)?;
    step.done();
    Ok(())
}

fn apt(state: &Path) -> Command {
    let mut apt = Command::new("apt-get");
    for (option, name) in [
        ("Dir::Etc::sourcelist", "sources.list"),
        ("Dir::Etc::sourceparts", "none"),
        ("Dir::Etc::preferences", "preferences"),
        ("Dir::Etc::preferencesparts", "none"),
        ("Dir::State::lists", "lists"),
        ("Dir::State::status", "status"),
        ("Dir::Cache", "cache"),
    ] {
        apt.arg("-o").arg(format!("{option}={}", state.join(name).display()));
    }
    apt.args(["-q", "-o", "Debug::NoLocking=1"]);
    apt
}
