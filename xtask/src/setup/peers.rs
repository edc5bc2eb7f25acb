//! Unpacks programs from newer Debian suites: current peers for benchmarks, and stable ones for tests.
//!
//! Invariant: nothing is installed. apt gets a private state, and the programs run with their own C library.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::process::{self, Step};
use crate::workspace;

const SUITES: [&str; 2] = ["sid", "experimental"];
const PACKAGES: [&str; 7] = [
    "haproxy",
    "nginx",
    "libnginx-mod-stream",
    "libnginx-mod-http-lua",
    "libnginx-mod-http-modsecurity",
    "caddy",
    "curl",
];
/// The newest HAProxy branch is in experimental. Everything else comes from sid.
const PREFERENCES: &str = "Package: haproxy\nPin: release a=experimental\nPin-Priority: 990\n";

/// Returns the root of the unpacked packages, or `None` if they cannot be downloaded.
pub(crate) fn current() -> Result<Option<PathBuf>> {
    // Change the name with `PACKAGES`, so that an earlier download is not reused.
    let root = workspace::tools_dir()?.join("peers-4");
    if !root.is_dir()
        && let Err(error) = download(&root, &SUITES, &PACKAGES)
    {
        eprintln!("  cannot download the current peers; using the installed versions: {error:#}");
        return Ok(None);
    }
    eprintln!("  peers: {} (delete this directory to update them)", root.display());
    Ok(Some(root))
}

/// Returns the root of the current nginx and Varnish, which Debian packages as Vinyl Cache. They are unpacked separately,
/// because Varnish depends on a C compiler.
pub(crate) fn caches() -> Result<PathBuf> {
    let root = workspace::tools_dir()?.join("cache-peers-1");
    if !root.is_dir() {
        download(&root, &["sid"], &["nginx", "vinyl-cache"])?;
    }
    eprintln!("  peers: {} (delete this directory to update them)", root.display());
    Ok(root)
}

/// Where [`install_trixie`] unpacks. Change the name with its packages.
pub(crate) fn trixie_dir() -> Result<PathBuf> {
    Ok(workspace::tools_dir()?.join("trixie-1"))
}

/// Debian 12's curl has no HTTP/3, and its libmodsecurity has bypasses that the WAF must not imitate.
pub(crate) fn install_trixie() -> Result<()> {
    let root = trixie_dir()?;
    if root.is_dir() {
        Ok(())
    } else {
        download(&root, &["trixie"], &["curl", "libmodsecurity3t64"])
    }
}

fn download(root: &Path, suites: &[&str], packages: &[&str]) -> Result<()> {
    let step = Step::start(format!("peers from Debian {}: {}", suites[0], packages.join(", ")));
    let state = root.with_extension("partial");
    if state.exists() {
        fs::remove_dir_all(&state)?;
    }
    fs::create_dir_all(state.join("lists/partial"))?;
    fs::create_dir_all(state.join("cache/archives/partial"))?;
    let keyring = "/usr/share/keyrings/debian-archive-keyring.gpg";
    let mirror = mirror()?;
    let source = |suite| format!("deb [signed-by={keyring}] {mirror} {suite} main\n");
    fs::write(state.join("sources.list"), suites.iter().map(source).collect::<String>())?;
    fs::write(state.join("preferences"), PREFERENCES)?;
    fs::write(state.join("status"), "")?;
    let log = workspace::root().join("target/xtask/peers.log");
    process::run_logged(apt(&state).arg("update"), &log)?;
    let install = ["install", "--yes", "--download-only", "--no-install-recommends"];
    process::run_logged(apt(&state).args(install).args(packages), &log)?;
    let unpacked = state.join("root");
    for package in workspace::files(&state.join("cache/archives"), &["deb"]) {
        process::run(Command::new("dpkg").arg("-x").arg(package).arg(&unpacked))?;
    }
    fs::rename(unpacked, root)?;
    fs::remove_dir_all(state)?;
    step.done();
    Ok(())
}

/// The Debian mirror in this machine's apt sources.
pub(crate) fn mirror() -> Result<String> {
    let find = || {
        let mut targets = Command::new("apt-get");
        // The security archive has another label.
        targets.args([
            "indextargets",
            "--format",
            "$(REPO_URI)",
            "Origin: Debian",
            "Label: Debian",
        ]);
        process::output(&mut targets).ok()?.lines().next().map(str::to_owned)
    };
    // apt knows the origin of a source only after it has downloaded its lists.
    let found = find().or_else(|| super::debian::update_lists().and_then(|()| find()));
    found.context("apt has no Debian mirror among its sources; add one, and run `apt-get update`")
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
