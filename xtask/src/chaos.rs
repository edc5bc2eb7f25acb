//! `chaos`: set up, build, then hand over to `ballast-chaos`.

use std::os::unix::process::CommandExt;

use anyhow::{Context, Result};

use crate::build::{self, Profile};
use crate::setup::{self, Purpose};

/// Does not return if `ballast-chaos` could be started.
pub(crate) fn run(options: &[String]) -> Result<()> {
    setup::run(Purpose::Lab)?;
    setup::debian::install_programs(&["bird2", "e2fsprogs", "libfaketime"])?;
    build::packages(Profile::Dev, &["ballastd", "ballast-test-support", "ballast-tests-chaos"])?;
    Err(build::program(Profile::Dev, "ballast-chaos").args(options).exec())
        .context("starting ballast-chaos")
}
