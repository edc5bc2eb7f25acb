//! `test`: every suite, from a clean checkout, with a summary of what ran and how long it took.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

use crate::build::{self, Profile};
use crate::console;
use crate::demo;
use crate::package::{self, Packing};
use crate::process::{self, Step, both, seconds};
use crate::setup::{self, Purpose, debian, python};
use crate::workspace;

/// All packages, as one selection: another one gets other features of the dependencies, and compiles them again. Of the
/// console it holds what needs no browser. `build::kubernetes` builds the excluded packages.
pub(crate) const HOST_PACKAGES: &[&str] =
    &["--workspace", "--exclude=ballast-bootstrap", "--exclude=ballast-controller"];

/// Tests that wait most of the time and need only the programs: they run while the others are compiled.
const FAILOVER: &str = "binary_id(ballast-tests-failover::suites)";
const LONG: &str =
    "(binary(suites) and test(/^(ansible_roles|kill|linearizable|slow|soak|upgrade.*)::/))";

struct Suite {
    name: &'static str,
    passed: bool,
    time: Duration,
    /// The report of the failures, if later suites have pushed it off the screen.
    failures: Vec<String>,
}

/// How much of a suite's failures is repeated at the end.
const FAILURE_MAX_LINES: usize = 60;

/// Sets up, builds and runs all suites, also those after a failed one; fails if any failed.
pub(crate) fn run(nextest: &[String]) -> Result<()> {
    let started = Instant::now();
    let suites = if nextest.is_empty() {
        all_suites()?
    } else {
        build(&[])?;
        vec![suite("chosen tests", nextest_command(nextest))?]
    };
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

/// Sets up, builds and runs everything. The compiler takes the CPU time that the suites of the programs leave.
fn all_suites() -> Result<Vec<Suite>> {
    setup::run(Purpose::Build)?;
    let (built, installed) = both(build_suites_of_programs, || setup::run(Purpose::Test));
    installed.and(built)?;
    let listed = list_suites_of_programs()?;
    let compiling = || {
        // The console's program runs in browsers alone.
        let programs = build::program_flags(|package| {
            !["ballast-admin-ui", "ballast-bootstrap", "ballast-controller"].contains(&package)
        })?;
        compile(build::yielding_cargo("build").args(programs))
    };
    let failing_over = || early_suite("failover", listed_nextest(&listed, FAILOVER));
    let trying = || -> Result<[Option<Suite>; 3]> {
        let browser = browser_command().map(|it| early_suite("browser", it)).transpose()?;
        let long = early_suite("long", listed_nextest(&listed, &format!("{LONG} - {FAILOVER}")))?;
        Ok([browser, Some(long), package_suite()])
    };
    let (compiled, (failover, tried)) = both(compiling, || both(failing_over, trying));
    compiled?;
    let others = format!("--filterset=not ({FAILOVER} or {LONG})");
    let others = nextest_command(&["--lib", "--bins", "--tests", &others].map(str::to_owned));
    let mut doctests = build::cargo("test");
    doctests.args(HOST_PACKAGES).args(["--doc", "--quiet"]);
    let (others, doctests) =
        both(|| suite("unit and cluster", others), || suite("documentation", doctests));
    Ok(tried?.into_iter().flatten().chain([failover?, others?, doctests?]).collect())
}

/// The suites in `tests/` that start the programs.
const SUITES_OF_PROGRAMS: &str = "--test=suites";

/// Builds those suites, and every program that they start.
fn build_suites_of_programs() -> Result<()> {
    build::packages(Profile::Dev, demo::PACKAGES)?;
    let step = Step::start("building the suites that start programs (dev)");
    process::run(build::cargo("build").args(HOST_PACKAGES).arg(SUITES_OF_PROGRAMS))?;
    step.done();
    Ok(())
}

/// Writes down where they are. With that list nextest needs no cargo, which would wait for the compiler.
fn list_suites_of_programs() -> Result<PathBuf> {
    let mut list = build::cargo("nextest");
    list.arg("list").args(HOST_PACKAGES).arg(SUITES_OF_PROGRAMS);
    list.args(["--list-type=binaries-only", "--message-format=json"]);
    let file = Profile::Dev.folder().join("suites.json");
    fs::write(&file, process::output(&mut list)?)?;
    Ok(file)
}

/// Builds the suites besides what `cargo` names. They run the programs, and must not find older ones.
fn compile(cargo: &mut Command) -> Result<()> {
    let step = Step::start("building programs and suites (dev)");
    process::run(cargo.args(HOST_PACKAGES).args(["--lib", "--tests"]))?;
    step.done();
    Ok(())
}

/// How many tests run at once, where somebody says so.
const THREADS: &str = "NEXTEST_TEST_THREADS";

/// nextest with these arguments, over all that is built for this machine.
pub(crate) fn nextest_command(arguments: &[String]) -> Command {
    let mut command = nextest();
    command.args(HOST_PACKAGES).args(arguments);
    command
}

/// nextest for some tests of the suites that the file `listed` names.
fn listed_nextest(listed: &Path, filter: &str) -> Command {
    let mut command = nextest();
    command.arg("--binaries-metadata").arg(listed).args(["--filterset", filter]);
    // Others write to the terminal at the same time.
    command.env("NEXTEST_HIDE_PROGRESS_BAR", "1").env("NEXTEST_NO_INPUT_HANDLER", "1");
    command
}

fn nextest() -> Command {
    let mut command = build::cargo("nextest");
    command.args(["run", "--no-fail-fast"]);
    if let (None, Ok(cpus)) = (env::var_os(THREADS), thread::available_parallelism()) {
        // More than the CPUs: clusters wait for their clocks most of the time.
        command.env(THREADS, (cpus.get() + 3).to_string());
    }
    with_programs(command)
}

/// Packs the programs that were built for the suites, and tries the package, which only root can install.
fn package_suite() -> Option<Suite> {
    if !debian::is_root() {
        eprintln!("! the package was NOT tested: installing it requires root");
        // CI skips nothing.
        let failed =
            Suite { name: "package", passed: false, time: Duration::ZERO, failures: Vec::new() };
        return env::var_os("CI").map(|_| failed);
    }
    let step = Step::start("suite: package");
    let folder = Profile::Dev.folder();
    let programs = package::programs_in(&folder);
    let packed = package::pack(&programs, &folder.join("package"), Packing::QuickPackage);
    let outcome = packed.and_then(|package| package::try_out(&package));
    let time = step.elapsed();
    match &outcome {
        Ok(()) => step.done(),
        Err(error) => eprintln!("✗ suite: package: {error:#}"),
    }
    Some(Suite { name: "package", passed: outcome.is_ok(), time, failures: Vec::new() })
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

fn suite(name: &'static str, mut command: Command) -> Result<Suite> {
    let step = Step::start(format!("suite: {name}"));
    let passed = process::status(&mut command)?.success();
    Ok(finished(name, step, passed, Vec::new()))
}

/// Runs nextest or Playwright, and keeps its summary: the failed tests and their output.
fn early_suite(name: &'static str, command: Command) -> Result<Suite> {
    let step = Step::start(format!("suite: {name}"));
    let mut failures = Vec::new();
    let status = process::status_with_output(command, |line| {
        let starts_summary = ["Summary", "1) "].iter().any(|it| line.trim_start().starts_with(it));
        if !failures.is_empty() || starts_summary {
            failures.push(line.to_owned());
        }
    })?;
    Ok(finished(name, step, status.success(), failures))
}

fn finished(name: &'static str, step: Step, passed: bool, failures: Vec<String>) -> Suite {
    let time = step.elapsed();
    if passed {
        step.done();
    } else {
        eprintln!("✗ suite: {name}");
    }
    Suite { name, passed, time, failures }
}

fn report(suites: &[Suite], total: Duration) -> Result<()> {
    for suite in suites.iter().filter(|suite| !suite.passed && !suite.failures.is_empty()) {
        println!("\n✗ {}", suite.name);
        for (number, line) in suite.failures.iter().enumerate() {
            let names_a_test =
                ["FAIL", "TIMEOUT", "SIG"].iter().any(|it| line.trim().starts_with(it));
            if number < FAILURE_MAX_LINES || names_a_test || line.contains('›') {
                println!("{line}");
            }
        }
    }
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
