//! `ballastd manual`: man pages and completions for a package.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Command, ValueEnum};
use clap_complete::Shell;

/// Options of `ballastd manual`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Output directory
    folder: PathBuf,
}

pub(crate) fn run(arguments: &Arguments, program: &Command) -> Result<()> {
    let folder = &arguments.folder;
    clap_mangen::generate_to(program.clone(), folder)?;
    for shell in Shell::value_variants() {
        clap_complete::generate_to(*shell, &mut program.clone(), "ballastd", folder)?;
    }
    Ok(())
}
