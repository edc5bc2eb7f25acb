//! `ballast-sidecar`: the same as `ballastd sidecar`, without the rest of the node.

#![forbid(unsafe_code)]

use std::process::ExitCode;

use ballast_sidecar::command::{self, Arguments, DrainArguments};
use ballastd_process::memory::Allocator;
use clap::{Parser, Subcommand};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// Connect an application to a Ballast service mesh.
#[derive(Debug, Parser)]
#[command(name = "ballast-sidecar", version, max_term_width = 100)]
struct Program {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run beside an application; does not require root
    Run(Box<Arguments>),
    /// Take a running sidecar out of its pool until it restarts; its application can still make calls
    Drain(DrainArguments),
}

fn main() -> ExitCode {
    ballastd_process::machine::disable_huge_pages("ballast-sidecar");
    let result = match Program::parse().command {
        Command::Run(arguments) => command::run(*arguments),
        Command::Drain(arguments) => command::drain(&arguments),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    eprintln!("ballast-sidecar: {error:#}");
    ExitCode::FAILURE
}
