//! Programs from conda-forge that Debian lacks, each in its own directory among the tools.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};

use crate::process::{self, Step};
use crate::workspace;

/// Installs `packages` unless that was done before, and returns the path of their `program`.
pub(crate) fn install(program: &str, packages: &[&str]) -> Result<PathBuf> {
    let root = workspace::tools_dir()?.join(packages.join("-").replace('=', "-"));
    let path = root.join("bin").join(program);
    if !path.is_file() {
        let micromamba = process::find("micromamba").with_context(|| {
            format!("{program} is missing; install micromamba to have it downloaded")
        })?;
        let step = Step::start(format!("installing {}", packages.join(", ")));
        process::run(
            Command::new(micromamba)
                .args(["create", "-qy", "-c", "conda-forge"])
                .args(packages)
                .arg("-p")
                .arg(&root),
        )?;
        step.done();
    }
    Ok(path)
}

/// The program on `PATH`, or else the one from `package`.
pub(crate) fn find_or_install((program, package): (&str, &str)) -> Result<PathBuf> {
    process::find(program).map_or_else(|| install(program, &[package]), Ok)
}
