//! Checks and regenerates the Ansible collection's modules, which are generated from the committed OpenAPI document.

use std::process::Command;

use anyhow::{Result, bail};

use crate::process;
use crate::workspace;

/// Fails if a module is out of date with the OpenAPI document.
pub(super) fn check() -> Result<()> {
    if !process::status(generator()?.arg("--check"))?.success() {
        bail!("the modules are out of date; `cargo xtask fix` rewrites them");
    }
    Ok(())
}

/// Rewrites the modules, and their table in the manual.
pub(super) fn fix() -> Result<()> {
    process::run(&mut generator()?)
}

fn generator() -> Result<Command> {
    let Some(python) = process::find("python3") else {
        bail!("python3 is missing: install the Debian package python3, or Python 3.9 or newer");
    };
    let mut command = Command::new(python);
    // `-B` keeps Python from writing bytecode files next to the sources.
    command.arg("-B").arg(workspace::root().join("ansible/tools/generate.py"));
    Ok(command)
}
