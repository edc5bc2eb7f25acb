//! `discovery`: the tests of service discovery. They are not in the full suite, because Debian has no package for Consul.

use std::ffi::OsString;
use std::process::Command;
use std::{env, fs};

use anyhow::Result;

use crate::setup::{conda, debian};
use crate::{process, test, workspace};

pub(crate) fn run() -> Result<()> {
    test::build()?;
    if ["podman", "runc"].into_iter().any(|it| process::find(it).is_none()) {
        debian::install_packages(&["podman", "runc"])?;
    }
    let (consul, path) = (conda::find_or_install(("consul", "consul"))?, path_with_docker()?);
    let selection =
        ["--run-ignored", "only", "-E", "package(ballast-tests-cluster) and test(/^discovery::/)"];
    process::run(test::nextest("full").args(selection).env("CONSUL", consul).env("PATH", path))
}

/// `PATH`, with Debian's Docker Engine in front. It is only unpacked, because installing it would start a daemon.
fn path_with_docker() -> Result<OsString> {
    let root = workspace::tools_dir()?.join("docker");
    if !root.join("usr/sbin/dockerd").is_file() {
        fs::create_dir_all(&root)?;
        let script = "apt-get download containerd docker.io && for it in *.deb; do dpkg -x $it . && rm $it || exit; done";
        process::run(Command::new("sh").args(["-c", script]).current_dir(&root))?;
    }
    let (own, others) = (["usr/sbin", "usr/bin"], env::var_os("PATH").unwrap_or_default());
    Ok(env::join_paths(own.map(|it| root.join(it)).into_iter().chain(env::split_paths(&others)))?)
}
