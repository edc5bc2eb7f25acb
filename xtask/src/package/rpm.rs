//! The RPM. It is made from the Debian package, so both have the same files and maintainer scripts.

use std::env::consts::ARCH;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::portable::Toolchain;
use crate::process::{self, Step};
use crate::setup::debian;
use crate::workspace;

/// Writes the RPM beside the Debian `package`, and returns its path.
pub(super) fn build(package: &Path, release: u8) -> Result<PathBuf> {
    debian::require(&["rpm"])?;
    let (package, version) = (package.canonicalize()?, env!("CARGO_PKG_VERSION"));
    let (folder, packaging) =
        (package.with_file_name("rpmbuild"), workspace::root().join("packaging"));
    let mut spec = fs::read_to_string(packaging.join("rpm/ballast.spec"))?;
    for name in super::SCRIPTS {
        let script = fs::read_to_string(packaging.join("debian").join(name))?;
        spec = spec.replace(&format!("@{name}@"), &script.replace('%', "%%"));
    }
    fs::create_dir_all(&folder)?;
    fs::write(folder.join("ballast.spec"), spec)?;
    let mut rpmbuild = Command::new("rpmbuild");
    rpmbuild.arg("-bb").arg(folder.join("ballast.spec")).args([
        format!("--define=_topdir {}", folder.display()),
        format!("--define=debian_package {}", package.display()),
        format!("--define=ballast_version {version}"),
        format!("--define=ballast_release {release}"),
    ]);
    process::run_logged(&mut rpmbuild, &package.with_file_name("rpmbuild.log"))?;
    let name = name(release);
    fs::rename(folder.join("RPMS").join(ARCH).join(&name), package.with_file_name(&name))?;
    fs::remove_dir_all(folder)?;
    Ok(package.with_file_name(name))
}

/// Installs, upgrades and removes the RPM in a root file system with glibc 2.28, and serves a request there.
pub(crate) fn try_out(package: &Path) -> Result<()> {
    debian::require(&["busybox-static", "curl"])?;
    let (toolchain, upgrade) = (Toolchain::install()?, build(package, 2)?);
    let step = Step::start("RPM: installed with glibc 2.28");
    let result = process::run(
        Command::new("unshare")
            .args(["--mount", "--pid", "--fork", "--kill-child", "--net"])
            .arg(workspace::root().join("packaging/rpm/try.sh"))
            .args([
                &package.with_file_name(name(1)),
                &upgrade,
                &toolchain.sysroot()?,
                &toolchain.file("libgcc_s.so.1")?,
            ]),
    );
    fs::remove_file(upgrade)?;
    result.map(|()| step.done())
}

fn name(release: u8) -> String {
    format!("ballast-{}-{release}.{ARCH}.rpm", env!("CARGO_PKG_VERSION"))
}
