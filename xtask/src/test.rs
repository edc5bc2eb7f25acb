//! `test`: sets up, builds and runs a tier of the tests. `.config/nextest.toml` defines the tiers and schedules the tests.

use std::env;
use std::process::Command;
use std::thread;
use std::time::Instant;

use anyhow::{Result, ensure};

use crate::build::{self, Profile};
use crate::console;
use crate::process::{self, Step, both, seconds};
use crate::setup::{self, Purpose, python};

mod full_suite;
pub(crate) mod released;
mod slowest;

use full_suite::Shard;

/// Which tests to run.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Also run the slow tests: every failover, cluster and browser test, the soak and the released clients.
    #[arg(long)]
    full: bool,
    /// Run only the Kth of N parts of the full suite.
    #[arg(long, value_name = "K/N", requires = "full", conflicts_with = "nextest")]
    shard: Option<Shard>,
    /// Arguments for nextest, such as a filter. They select from the full suite.
    #[arg(last = true)]
    nextest: Vec<String>,
}

/// Runs the tests, also those after a failed one.
pub(crate) fn run(options: &Options) -> Result<()> {
    let started = Instant::now();
    build()?;
    if !options.nextest.is_empty() {
        return process::run(nextest("full").args(&options.nextest));
    }
    let commit = if options.full { full_suite::clean_commit() } else { None };
    let (profile, shard) = (if options.full { "full" } else { "quick" }, options.shard);
    let shard = shard.unwrap_or(Shard::WHOLE);
    let mut failed = Vec::new();
    if shard.is_first() && !passes("documentation tests", &mut doctests())? {
        failed.push("documentation tests");
    }
    if !passes("tests", nextest(profile).arg(shard.partition()))? {
        failed.push("tests");
    }
    slowest::print(profile);
    eprintln!("  {} in all, with set-up and build", seconds(started.elapsed()));
    if options.full {
        full_suite::record(commit.as_deref(), shard, failed.is_empty())?;
    }
    ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
    Ok(())
}

/// Sets up, and builds the programs and the tests.
pub(crate) fn build() -> Result<()> {
    setup::run(Purpose::Build)?;
    console::build()?;
    let compile = || -> Result<()> {
        let step = Step::start("building programs and tests (dev)");
        let targets = ["--workspace", "--bins", "--examples", "--lib", "--tests"];
        process::run(build::cargo("build").args(targets))?;
        step.done();
        Ok(())
    };
    // Installing mostly waits for the network and the disk.
    let (compiled, installed) = both(compile, || setup::run(Purpose::Test));
    installed.and(compiled)
}

/// `cargo nextest run` with one of its profiles, and with the paths of the programs that tests start.
pub(crate) fn nextest(profile: &str) -> Command {
    const THREADS: &str = "NEXTEST_TEST_THREADS";
    let mut command = build::cargo("nextest");
    command.args(["run", "--workspace", "--no-fail-fast", "--profile", profile]);
    if let (None, Ok(cpus)) = (env::var_os(THREADS), thread::available_parallelism()) {
        // Enough for both test groups of `.config/nextest.toml`, which set the real limits.
        command.env(THREADS, (8 + cpus.get()).to_string());
    }
    // A backtrace in every error that a test returns would bury its message and the logs. Panics keep theirs.
    command.env("RUST_LIB_BACKTRACE", "0");
    with_programs(command)
}

fn doctests() -> Command {
    let mut command = build::cargo("test");
    command.args(["--workspace", "--doc", "--quiet"]);
    command
}

fn passes(name: &str, command: &mut Command) -> Result<bool> {
    let step = Step::start(name);
    let passed = process::status(command)?.success();
    if passed {
        step.done();
    } else {
        eprintln!("✗ {name} ({})", seconds(step.elapsed()));
    }
    Ok(passed)
}

/// Says where the built programs are.
fn with_programs(mut command: Command) -> Command {
    // Containers often set these. Python would read each Ansible module byte by byte, and compile at every import.
    command.env_remove("PYTHONUNBUFFERED").env_remove("PYTHONDONTWRITEBYTECODE");
    let folder = Profile::Dev.folder();
    if let Ok(provider) = python::OIDC_PROVIDER.path() {
        command.env("OIDC_PROVIDER_MOCK", provider);
    }
    command
        .env("BALLASTD", folder.join("ballastd"))
        .env("BALLASTCTL", folder.join("ballastctl"))
        .env("BALLAST_BIN_DIR", &folder);
    if let Ok(root) = setup::peers::trixie_dir() {
        command.env("BALLAST_TRIXIE_DIR", root);
    }
    if let Ok(python) = python::AIOQUIC.path() {
        command.env("AIOQUIC_PYTHON", python);
    }
    if let Ok(schemathesis) = python::SCHEMATHESIS.path() {
        command.env("SCHEMATHESIS", schemathesis);
    }
    if let Ok(generator) = python::OPENAPI_PYTHON_CLIENT.path() {
        command.env("OPENAPI_PYTHON_CLIENT", generator);
    }
    if let Ok(lint) = python::ANSIBLE_LINT.path() {
        command.env("ANSIBLE_LINT", lint);
    }
    // That of the distribution: the oldest that the collection is for.
    if let Some(playbook) = process::find("ansible-playbook") {
        command.env("ANSIBLE_PLAYBOOK", playbook);
    }
    command
}
