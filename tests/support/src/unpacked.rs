//! Programs from a newer Debian release, which `cargo xtask setup` unpacks with their own C library.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

/// A command for `program`, whose path is relative to the unpacked Debian 13 packages.
///
/// # Errors
/// They are missing.
pub fn trixie(program: impl AsRef<Path>) -> Result<Command> {
    let root = std::env::var_os("BALLAST_TRIXIE_DIR").map(PathBuf::from);
    let root = root
        .context("Debian 13's curl and libmodsecurity3t64 are missing; run `cargo xtask test`")?;
    let (loader, libraries) = loader(&root)?;
    let mut command = Command::new(loader);
    command.arg("--library-path").arg(libraries).arg(root.join(program));
    Ok(command)
}

/// The dynamic loader and the library directory of the packages below `root`.
///
/// # Errors
/// There is no loader.
pub fn loader(root: &Path) -> Result<(PathBuf, PathBuf)> {
    let libraries = root.join(format!("usr/lib/{}-linux-gnu", std::env::consts::ARCH));
    let mut files = std::fs::read_dir(&libraries).into_iter().flatten().flatten();
    let loader = files.find(|file| file.file_name().to_string_lossy().starts_with("ld-linux"));
    Ok((
        loader.with_context(|| format!("no dynamic loader in {}", libraries.display()))?.path(),
        libraries,
    ))
}
