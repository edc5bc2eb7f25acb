//! `containers`: tests the image with Compose, and the Helm chart on real kubelets.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use clap::Args;

use super::{HELM, LAB, PYTHON, SERVER, set_up};
use crate::build::Profile;
use crate::setup::debian;
use crate::{package, process, workspace};

const NODE: &str = "kubernetes-node=1.34.3";
/// Programs, and their packages in conda-forge.
const PROGRAMS: [(&str, &str); 5] = [
    HELM,
    ("kube-proxy", NODE),
    ("kube-scheduler", SERVER),
    ("kubectl", "kubernetes-client=1.34.3"),
    ("kubelet", NODE),
];
/// Programs, and their packages in Debian.
const PACKAGES: [(&str, &str); 13] = [
    ("/usr/lib/cni/dnsname", "golang-github-containernetworking-plugin-dnsname"),
    ("/usr/lib/cni/ptp", "containernetworking-plugins"),
    ("buildah", "buildah"),
    ("busybox", "busybox-static"),
    ("catatonit", "catatonit"),
    ("containerd", "containerd"),
    ("curl", "curl"),
    ("dnsmasq", "dnsmasq-base"),
    ("docker-compose", "docker-compose"),
    ("iptables", "iptables"),
    ("nginx", "nginx-light"),
    ("podman", "podman"),
    ("runc", "runc"),
];

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// An archive from `dist --image`. By default, one is built with the dev profile.
    #[arg(long)]
    image: Option<PathBuf>,
    /// A checkout of kubernetes-sigs/gateway-api v1.6.1, to install its CRDs and also test a Gateway.
    #[arg(long)]
    gateway_api: Option<PathBuf>,
    /// Instead of testing, start a Kubernetes cluster that has the images, and keep it running.
    #[arg(long)]
    hold: bool,
}

pub(crate) fn run(options: Options) -> Result<()> {
    ensure!(debian::is_root(), "kubelets need root");
    let path = set_up(&PROGRAMS)?;
    let missing =
        PACKAGES.iter().filter(|it| !Path::new(it.0).is_file() && process::find(it.0).is_none());
    debian::install_packages(&missing.map(|it| it.1).collect::<Vec<_>>())?;
    let image = match options.image {
        Some(image) => image,
        None => package::image(Profile::Dev, &package::run(Profile::Dev)?)?,
    };
    let mut lab = Command::new(PYTHON);
    lab.env("PATH", path).arg("-B").arg(workspace::root().join(LAB).join("containers.py"));
    lab.arg(image).args(options.hold.then_some("--hold"));
    if let Some(directory) = options.gateway_api {
        lab.arg("--gateway-api").arg(directory);
    }
    // The lab must receive signals itself, so that it can clean up.
    Err(lab.exec()).context("cannot start the lab")
}
