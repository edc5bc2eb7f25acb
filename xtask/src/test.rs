//! `test`: every suite, from a clean checkout, with a summary of what ran and how long it took.

use std::env;
use std::process::Command;
use std::sync::OnceLock;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

use crate::build::{self, Profile};
use crate::console;
use crate::demo;
use crate::package;
use crate::process::{self, Step, seconds};
use crate::setup::{self, Purpose, debian, python};
use crate::workspace;

/// All packages, as one selection: another one gets other features of the dependencies, and compiles them again. Of the
/// console it holds what needs no browser.
pub(crate) const HOST_PACKAGES: &[&str] = &["--workspace"];

struct Suite {
    name: &'static str,
    passed: bool,
    time: Duration,
}

/// Sets up, builds and runs all suites, also those after a failed one; fails if any failed.
pub(crate) fn run(nextest: &[String]) -> Result<()> {
    let started = Instant::now();
    let mut suites = if nextest.is_empty() {
        build_beside_suites()?
    } else {
        build(&[]).map(|()| Vec::new())?
    };
    suites.push(suite("unit and cluster", nextest_command(nextest))?);
    report(&suites, started.elapsed())
}

/// Sets up, and builds the programs, the suites and what `more` names.
pub(crate) fn build(more: &[&str]) -> Result<()> {
    setup::run(Purpose::Build)?;
    console::build()?;
    // Installing waits for the network and the disk most of the time.
    let compiling = || compile(build::cargo("build").arg("--bins").args(more));
    let (compiled, installed) = both(compiling, || setup::run(Purpose::Test));
    installed.and(compiled)
}

/// Sets up and builds everything. The suites that need only the programs run meanwhile, because they often wait.
fn build_beside_suites() -> Result<Vec<Suite>> {
    setup::run(Purpose::Build)?;
    console::build()?;
    let has_programs = OnceLock::new();
    let compiling = || {
        let built = build::packages(Profile::Dev, demo::PACKAGES);
        has_programs.get_or_init(|| built.is_ok());
        built?;
        // The console's program runs in browsers alone.
        let programs = build::program_flags(|package| package != "ballast-admin-ui")?;
        compile(build::yielding_cargo("build").args(programs))?;
        let mut doctests = build::yielding_cargo("test");
        doctests.args(HOST_PACKAGES).arg("--doc");
        suite("documentation", doctests)
    };
    let trying = || {
        setup::run(Purpose::Test)?;
        if !has_programs.wait() {
            return Ok([None, None]);
        }
        let browser = || browser_command().map(|browser| suite("browser", browser)).transpose();
        let (browser, package) = both(browser, package_suite);
        browser.map(|browser| [browser, package])
    };
    let (doctests, others) = both(compiling, trying);
    Ok(others?.into_iter().flatten().chain([doctests?]).collect())
}

/// Builds the suites besides what `cargo` names. They run the programs, and must not find older ones.
fn compile(cargo: &mut Command) -> Result<()> {
    let step = Step::start("building programs and suites (dev)");
    process::run(cargo.args(HOST_PACKAGES).args(["--lib", "--tests"]))?;
    step.done();
    Ok(())
}

/// Runs both at the same time.
fn both<A, B: Send>(first: impl FnOnce() -> A, second: impl FnOnce() -> B + Send) -> (A, B) {
    thread::scope(|scope| {
        let second = scope.spawn(second);
        (first(), second.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// How many tests run at once, where somebody says so.
const THREADS: &str = "NEXTEST_TEST_THREADS";

/// nextest with these arguments, over all that is built for this machine.
pub(crate) fn nextest_command(arguments: &[String]) -> Command {
    let mut command = build::cargo("nextest");
    command.arg("run").args(HOST_PACKAGES).arg("--no-fail-fast").args(arguments);
    if let (None, Ok(cpus)) = (env::var_os(THREADS), thread::available_parallelism()) {
        // Two more than the CPUs: two clusters run at once, and they wait for their clocks most of the time.
        command.env(THREADS, (cpus.get() + 2).to_string());
    }
    with_programs(command)
}

/// Packs the programs that were built for the suites, and tries the package, which only root can install.
fn package_suite() -> Option<Suite> {
    if !debian::is_root() {
        eprintln!("  skipped: the package is tried by root alone");
        return None;
    }
    let step = Step::start("suite: package");
    let outcome = package::pack_built(Profile::Dev).and_then(|package| package::try_out(&package));
    let time = step.elapsed();
    match &outcome {
        Ok(()) => step.done(),
        Err(error) => eprintln!("✗ suite: package: {error:#}"),
    }
    Some(Suite { name: "package", passed: outcome.is_ok(), time })
}

pub(crate) fn browser_command() -> Option<Command> {
    let folder = workspace::browser_dir();
    let configured = ["ts", "js", "mjs"]
        .iter()
        .any(|extension| folder.join(format!("playwright.config.{extension}")).is_file());
    configured.then(|| {
        let mut command = Command::new("npx");
        command.args(["--no-install", "playwright", "test"]).current_dir(&folder);
        with_programs(command)
    })
}

/// Says where the built programs are.
fn with_programs(mut command: Command) -> Command {
    let folder = Profile::Dev.folder();
    if let Ok(provider) = python::OIDC_PROVIDER.path() {
        command.env("OIDC_PROVIDER_MOCK", provider);
    }
    command
        .env("BALLASTD", folder.join("ballastd"))
        .env("BALLASTCTL", folder.join("ballastctl"))
        .env("BALLAST_BIN_DIR", &folder);
    if let Ok(schemathesis) = python::SCHEMATHESIS.path() {
        command.env("SCHEMATHESIS", schemathesis);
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

fn suite(name: &'static str, mut command: Command) -> Result<Suite> {
    let step = Step::start(format!("suite: {name}"));
    let passed = process::status(&mut command)?.success();
    let time = step.elapsed();
    if passed {
        step.done();
    } else {
        eprintln!("✗ suite: {name}");
    }
    Ok(Suite { name, passed, time })
}

fn report(suites: &[Suite], total: Duration) -> Result<()> {
    println!();
    for suite in suites {
        let mark = if suite.passed { "✓" } else { "✗" };
        println!("{mark} {:<20} {}", suite.name, seconds(suite.time));
    }
    println!("  {:<20} {}", "all, with set-up", seconds(total));
    let failed: Vec<&str> = suites.iter().filter(|s| !s.passed).map(|s| s.name).collect();
    if !failed.is_empty() {
        bail!("failed: {}", failed.join(", "));
    }
    Ok(())
}
