//! `ballastd`: a node of a Ballast cluster.
//!
//! This crate only assembles: it reads the node's file, starts the planes, wires them, and stops
//! them in order. What they do is in their own crates.

#![forbid(unsafe_code)]

mod account;
mod api_tls;
mod assembly;
mod command;
mod control_plane;
mod ha;
mod upgrade;
mod upkeep;
mod view;

use std::path::PathBuf;
use std::process::ExitCode;

use ballast_features as _;
use ballastd_process::memory::Allocator;
use clap::{CommandFactory, Parser, Subcommand};

/// Connections and requests come and go by the ten thousand a second on each worker.
#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// Run and manage a Ballast node.
#[derive(Debug, Parser)]
#[command(name = "ballastd", version, about, max_term_width = 100)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Create a cluster with this machine as its first node
    Init(command::init::Arguments),
    /// Join this machine to an existing cluster
    #[command(after_help = command::join::EXIT_CODES)]
    Join(command::join::Arguments),
    /// Rejoin the cluster after this node was dropped or its store was corrupted
    Rejoin(command::rejoin::Arguments),
    /// Permanently leave the cluster, after moving this node's floating addresses to other nodes
    Leave(command::leave::Arguments),
    /// Run the node
    Run {
        /// Path to the node configuration file
        #[arg(long, default_value = "/etc/ballast/node.toml")]
        config: PathBuf,
    },
    /// Run a single-node test cluster on loopback; requires neither root nor a configuration file
    Dev(command::dev::Arguments),
    /// Run a service mesh sidecar beside an application; does not require root
    Sidecar(Box<ballast_sidecar::command::Arguments>),
    /// Take a running sidecar out of its pool until it restarts; its application can still make calls
    SidecarDrain(ballast_sidecar::command::DrainArguments),
    /// Check this machine's network for problems and suggest fixes
    CheckNetwork(ballastd_check_network::Arguments),
    /// Replay a traffic group recording to verify that this version makes the same decisions
    Replay(command::replay::Arguments),
    /// Recover the cluster from one surviving node after a majority of nodes is permanently lost
    Recover(command::recover::Arguments),
    /// Print a one-time code for creating an administrator when no one can sign in
    RecoverAdmin(command::recover_admin::Arguments),
    /// Write man pages and shell completion scripts to a directory
    #[command(hide = true)]
    Manual(command::manual::Arguments),
    /// Validate a node configuration file, or print an example
    Config {
        #[command(subcommand)]
        command: command::config::Command,
    },
}

fn main() -> ExitCode {
    ballastd_process::machine::disable_huge_pages("ballastd");
    let command = Arguments::parse().command;
    let is_join = matches!(command, Command::Join(_));
    let result = match command {
        Command::Init(arguments) => command::init::run(&arguments),
        Command::Join(arguments) => command::join::run(&arguments),
        Command::Rejoin(arguments) => command::rejoin::run(&arguments),
        Command::Leave(arguments) => command::leave::run(&arguments),
        Command::Run { config } => command::run::run(&config),
        Command::Dev(arguments) => command::dev::run(&arguments),
        Command::Sidecar(arguments) => ballast_sidecar::command::run(*arguments),
        Command::SidecarDrain(arguments) => ballast_sidecar::command::drain(&arguments),
        Command::CheckNetwork(arguments) => ballastd_check_network::run(&arguments),
        Command::Recover(arguments) => command::recover::run(&arguments),
        Command::RecoverAdmin(arguments) => command::recover_admin::run(&arguments),
        Command::Replay(arguments) => command::replay::run(&arguments),
        Command::Manual(arguments) => command::manual::run(&arguments, &Arguments::command()),
        Command::Config { command } => command::config::run(&command),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("ballastd: {error:#}");
            if is_join { command::join::exit_code(&error) } else { command::run::exit_code(&error) }
        }
    }
}
