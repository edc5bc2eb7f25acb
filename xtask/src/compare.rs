//! `compare`: sends the same requests through HAProxy or nginx and through the imported configuration.

use std::process::Command;

use anyhow::{Result, ensure};

use crate::build::{self, Profile};
use crate::setup::{self, Purpose};
use crate::{process, workspace};

pub(crate) fn run(product: &str, configurations: &[String]) -> Result<()> {
    setup::run(Purpose::Bench)?;
    setup::debian::install_programs(&["python3", "python3-yaml", "openssl"])?;
    build::packages(Profile::Dev, &["ballastd", "ballast-cli"])?;
    let mut compare = Command::new("/usr/bin/python3");
    compare.arg("-B").arg(workspace::root().join("tests/compare/compare.py")).arg(product);
    compare.arg("--binaries").arg(Profile::Dev.folder()).arg("--").args(configurations);
    ensure!(process::status(&mut compare)?.success(), "the comparison failed; see above");
    Ok(())
}
