//! `manual`: man pages and completions for a package.

use std::path::PathBuf;

use clap::{Args, CommandFactory, ValueEnum};
use clap_complete::Shell;

use super::Cli;
use crate::failure::Failure;

/// Write man pages and shell completion scripts to a directory
#[derive(Debug, Args)]
pub(crate) struct Manual {
    /// Output directory
    folder: PathBuf,
}

impl Manual {
    pub(crate) fn run(self) -> Result<(), Failure> {
        let written = clap_mangen::generate_to(Cli::command(), &self.folder).and_then(|()| {
            Shell::value_variants().iter().try_for_each(|shell| {
                clap_complete::generate_to(*shell, &mut Cli::command(), "ballastctl", &self.folder)
                    .map(drop)
            })
        });
        written.map_err(|source| Failure::io("cannot write the manual pages", source))
    }
}
