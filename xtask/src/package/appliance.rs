//! The VM image, and the tests that need programs which the suite does not install.

use std::env::consts::ARCH;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

use crate::build::{self, Profile};
use crate::process::{self, Step};
use crate::setup::{self, Purpose, conda, debian, peers};
use crate::workspace;

/// Writes the qcow2 image beside the Debian `package`, and returns its path. On x86-64, it also writes an OVA.
pub(crate) fn build(package: &Path) -> Result<PathBuf> {
    ensure!(debian::is_root(), "building the appliance needs root");
    debian::require(&["dosfstools", "e2fsprogs", "fdisk", "mmdebstrap", "mtools", "qemu-utils"])?;
    let (step, version) = (Step::start("building the appliance"), env!("CARGO_PKG_VERSION"));
    let image = package.with_file_name(format!("ballast-{version}-{ARCH}.qcow2"));
    let mut script = Command::new("unshare");
    script.arg("--mount").arg(workspace::root().join("packaging/appliance/build.sh"));
    script.args([package, &image]).arg(peers::mirror()?);
    process::run_logged(&mut script, &package.with_file_name("appliance.log"))?;
    step.done();
    eprintln!("  {}", image.display());
    Ok(image)
}

/// Boots the appliance of `package`, or of a new release build, and builds it first if it is missing.
pub(crate) fn test(package: Option<PathBuf>) -> Result<()> {
    ensure!(ARCH == "x86_64", "the appliance is tested on x86-64 only");
    setup::run(Purpose::Lab)?;
    debian::require(&["dosfstools", "mtools", "openssh-client", "ovmf", "qemu-system-x86"])?;
    // Installing QEMU removes a qemu-utils from backports.
    debian::require(&["qemu-utils"])?;
    let package = package.map_or_else(|| super::run(Profile::Release), Ok)?.canonicalize()?;
    let image =
        package.with_file_name(format!("ballast-{}-{ARCH}.qcow2", env!("CARGO_PKG_VERSION")));
    if !image.is_file() {
        build(&package)?;
    }
    isolated("cloud_init", &[&image, &package])?;
    isolated("dialog", &[&image])
}

/// Restores a scheduled backup from MinIO.
pub(crate) fn test_bucket() -> Result<()> {
    setup::run(Purpose::Lab)?;
    let minio = conda::find_or_install(("minio", "minio-server=2025.01"))?;
    build::packages(Profile::Dev, &["ballastd", "ballast-cli"])?;
    isolated("bucket", &[&Profile::Dev.folder(), &minio])
}

/// Runs a script of `tests/appliance` without any network but its own. All its processes end with it.
fn isolated(name: &str, arguments: &[&Path]) -> Result<()> {
    let (step, logs) = (
        Step::start(format!("appliance test: {name}")),
        workspace::target_dir().join("appliance").join(name),
    );
    if logs.exists() {
        std::fs::remove_dir_all(&logs)?;
    }
    std::fs::create_dir_all(&logs)?;
    eprintln!("  logs: {}", logs.display());
    process::run(
        Command::new("unshare")
            .args(["--net", "--pid", "--mount-proc", "--fork", "--kill-child", "python3", "-B"])
            .arg(workspace::root().join(format!("tests/appliance/{name}.py")))
            .args(arguments)
            .current_dir(logs),
    )?;
    step.done();
    Ok(())
}
