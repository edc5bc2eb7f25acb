//! The OCI image: the package's programs and the Kubernetes controller, with this system's libraries and no shell.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::{copy, open_to_all};
use crate::build::{self, Profile};
use crate::process::{self, Step};
use crate::setup::debian;
use crate::workspace;

const CA_BUNDLE: &str = "/etc/ssl/certs/ca-certificates.crt";

/// Writes an OCI archive beside `package`.
pub(crate) fn build(profile: Profile, package: &Path) -> Result<()> {
    if process::find("buildah").is_none() {
        debian::install_packages(&["buildah", "ca-certificates"])?;
    }
    build::controller(profile)?;
    let (step, version) = (Step::start("building the image"), env!("CARGO_PKG_VERSION"));
    let (tree, storage) = (package.with_file_name("image"), package.with_file_name("storage"));
    process::run(Command::new("dpkg-deb").arg("--extract").args([package, &tree]))?;
    let mut strip = Command::new("strip");
    strip.args(["--strip-debug", "-o"]).arg(tree.join("usr/bin/ballast-controller"));
    process::run(strip.arg(profile.folder().join("ballast-controller")))?;
    let libraries = process::output(
        Command::new("ldd")
            .args(["ballastd", "ballastctl", "ballast-controller"])
            .current_dir(tree.join("usr/bin")),
    )?;
    for path in libraries.split_whitespace().chain([CA_BUNDLE]).filter(|it| it.starts_with('/')) {
        copy(Path::new(path), &tree.join(&path[1..]), 0o755)?;
    }
    open_to_all(&tree)?;
    let archive =
        package.with_file_name(format!("ballast-{version}-{}.oci.tar", std::env::consts::ARCH));
    let mut buildah = Command::new("buildah");
    buildah.args(["--storage-driver=vfs", "--root"]).arg(&storage).args([
        "bud",
        "--isolation=chroot",
        "--file",
    ]);
    buildah.arg(workspace::root().join("packaging/container/Containerfile"));
    process::run(
        buildah
            .arg(format!("--tag=oci-archive:{}:ballast:{version}", archive.display()))
            .arg(&tree),
    )?;
    [tree, storage].iter().try_for_each(std::fs::remove_dir_all)?;
    step.done();
    eprintln!("  {}", archive.display());
    Ok(())
}
