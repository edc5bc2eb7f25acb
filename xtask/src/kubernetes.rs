//! `conformance` and `bench kubernetes`: run the Kubernetes controller against a real API server and a real node.

use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::build::{self, Profile};
use crate::process;
use crate::setup::{self, Purpose, conda, debian};
use crate::workspace;

pub(crate) mod containers;

/// Programs, and their packages in conda-forge.
const PROGRAMS: [(&str, &str); 3] =
    [("etcd", "etcd=3.4.16"), ("kube-apiserver", SERVER), ("kube-controller-manager", SERVER)];
const SERVER: &str = "kubernetes-server=1.34.3";
pub(crate) const HELM: (&str, &str) = ("helm", "kubernetes-helm=4");
const LAB: &str = "tests/kubernetes";
/// The one that sees Debian's modules.
const PYTHON: &str = "/usr/bin/python3";

pub(crate) fn conformance(gateway_api: &Path, cases: &[String]) -> Result<()> {
    ensure!(
        gateway_api.join("conformance").is_dir(),
        "{} has no conformance manifests; pass a checkout of kubernetes-sigs/gateway-api v1.6.1",
        gateway_api.display()
    );
    let path = set_up(&[HELM])?;
    for layout in [
        "--set=ballast.urls={https://lb:7443},addresses={192.0.2.1}",
        "--values=tests/kubernetes/install/values.yaml",
    ] {
        let mut helm = Command::new("helm");
        helm.env("PATH", &path).args(["lint", "--strict", layout, "kubernetes/chart"]);
        process::run(helm.current_dir(workspace::root()))?;
    }
    process::run(
        script("conformance.py", Profile::Dev)?.env("PATH", path).arg(gateway_api).args(cases),
    )
}

pub(crate) fn bench(rounds: Option<u32>, more: &[String]) -> Result<()> {
    ensure!(!more.is_empty(), "usage: cargo xtask bench kubernetes -- GATEWAY_API_CHECKOUT");
    let (path, rounds) =
        (set_up(&[("traefik", "traefik=3.7")])?, rounds.map(|it| format!("--rounds={it}")));
    process::run(script("bench.py", Profile::Release)?.env("PATH", path).args(rounds).args(more))
}

/// Builds the programs for a script of the lab.
fn script(name: &str, profile: Profile) -> Result<Command> {
    build::packages(profile, &["ballastd", "ballast-cli"])?;
    build::kubernetes(profile)?;
    let mut command = Command::new(PYTHON);
    command
        .arg("-B")
        .arg(workspace::root().join(LAB).join(name))
        .env("BALLAST_BIN_DIR", profile.folder());
    Ok(command)
}

/// Installs the programs that are not on `PATH`, and returns a `PATH` that has them all.
fn set_up(extra: &[(&str, &str)]) -> Result<OsString> {
    setup::run(Purpose::Lab)?;
    if !process::succeeds(Command::new(PYTHON).args(["-c", "import cryptography, h2, yaml"])) {
        debian::install_packages(&["python3-cryptography", "python3-h2", "python3-yaml"])?;
    }
    let mut folders: Vec<_> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
    for tool in PROGRAMS.iter().chain(extra) {
        folders.push(conda::find_or_install(*tool)?.with_file_name(""));
    }
    Ok(env::join_paths(folders)?)
}
