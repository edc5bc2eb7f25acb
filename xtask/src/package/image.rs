//! The OCI image: the package's programs and those for Kubernetes, with this system's libraries and no shell.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use super::{copy, open_to_all};
use crate::build::{self, Profile};
use crate::process::{self, Step};
use crate::setup::debian;
use crate::workspace;

const CA_BUNDLE: &str = "/etc/ssl/certs/ca-certificates.crt";
const ADDED_PROGRAMS: [&str; 3] = ["ballast-bootstrap", "ballast-controller", "ballast-supervisor"];
/// The parts of the package below `/usr` that are of no use without systemd, a shell or a pager.
const OMITTED: [&str; 6] = [
    "lib/systemd",
    "share/bash-completion",
    "share/doc/ballast/docs",
    "share/fish",
    "share/man",
    "share/zsh",
];

/// Writes an OCI archive beside `package`, and returns its path.
pub(crate) fn build(profile: Profile, package: &Path) -> Result<PathBuf> {
    if process::find("buildah").is_none() {
        debian::install_packages(&["buildah", "ca-certificates"])?;
    }
    build::kubernetes(profile)?;
    let (step, version) = (Step::start("building the image"), env!("CARGO_PKG_VERSION"));
    let (tree, storage) = (package.with_file_name("image"), package.with_file_name("storage"));
    write_tree(profile, package, &tree)?;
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
    [tree, storage].iter().try_for_each(fs::remove_dir_all)?;
    step.done();
    eprintln!("  {}", archive.display());
    Ok(archive)
}

fn write_tree(profile: Profile, package: &Path, tree: &Path) -> Result<()> {
    process::run(Command::new("dpkg-deb").arg("--extract").args([package, tree]))?;
    OMITTED.iter().try_for_each(|it| fs::remove_dir_all(tree.join("usr").join(it)))?;
    let programs = tree.join("usr/bin");
    for name in ADDED_PROGRAMS {
        let mut strip = Command::new("strip");
        strip.args(["--strip-debug", "-o"]).arg(programs.join(name));
        process::run(strip.arg(profile.folder().join(name)))?;
    }
    let libraries = process::output(
        Command::new("ldd")
            .args(["ballastd", "ballastctl"])
            .args(ADDED_PROGRAMS)
            .current_dir(programs),
    )?;
    for path in libraries.split_whitespace().chain([CA_BUNDLE]).filter(|it| it.starts_with('/')) {
        copy(Path::new(path), &tree.join(&path[1..]), 0o755)?;
    }
    let writable = [("tmp", 0o1777), ("var/lib/ballast", 0o700)];
    writable.iter().try_for_each(|(path, _)| fs::create_dir_all(tree.join(path)))?;
    open_to_all(tree)?;
    for (path, mode) in writable {
        fs::set_permissions(tree.join(path), Permissions::from_mode(mode))?;
    }
    Ok(())
}
