//! `sweep`: what `test` does for minutes, for hours: the soak, leaders that fail under concurrent reads and writes,
//! SIGKILL, the properties with many more cases, and every fuzz target.

use std::process::Command;

use anyhow::{Result, bail};

use crate::build;
use crate::fuzz;
use crate::process::{self, Step};
use crate::test;

/// What users and `bench` build by itself. Beside the others a package may use features that it does not ask for.
const BUILT_ALONE: [&str; 6] = [
    "ballast-model",
    "ballast-client",
    "ballast-cli",
    "ballastd",
    "ballast-sidecar",
    "ballast-perf",
];
/// Cases of a property that has no number of its own; 256 in `test`.
const CASE_COUNT: &str = "20000";
/// The tests and seeds of the properties of combinations. Five run on a data plane, and two on a whole node.
const COMBINATIONS: [(&str, &str, &str); 2] = [
    ("a data plane", "not test(/^(teams|round_trips)::/)", "1000..5000"),
    ("a node", "test(/^(teams|round_trips)::/)", "1000..1200"),
];
/// Rounds in which stores alone are killed, for each of whole nodes: they take a tenth of the time.
const STORE_ROUNDS: u32 = 10;

/// Soaks for so many minutes, lets leaders fail for as long, then fuzzes for as long, all targets together, and kills
/// nodes in so many rounds; goes on after a failure, and fails then.
pub(crate) fn run(minutes: u32, kill_rounds: u32) -> Result<()> {
    test::build()?;
    let mut failed = Vec::new();
    let step = Step::start("packages that are built without the others");
    let alone = |package: &&str| process::run(build::cargo("check").args(["--package", package]));
    note(&mut failed, "packages alone", step, BUILT_ALONE.iter().try_for_each(alone));
    let step = Step::start(format!("soak of {minutes} minutes"));
    let mut soak = patient_nextest("test(/^soak::/)");
    soak.env("BALLAST_SOAK_S", (minutes * 60).to_string());
    note(&mut failed, "soak", step, process::run(&mut soak));
    let step = Step::start(format!("leaders that fail, for {minutes} minutes"));
    let mut linearizable = patient_nextest("test(/^linearizable::/)");
    linearizable.arg("--no-capture").env("BALLAST_LINEARIZABLE_S", (minutes * 60).to_string());
    note(&mut failed, "leaders that fail", step, process::run(&mut linearizable));
    let step = Step::start(format!("SIGKILL, {kill_rounds} rounds"));
    let mut kill = patient_nextest("test(/^kill::/)");
    kill.arg("--no-capture").env("BALLAST_KILL_ROUNDS", kill_rounds.to_string());
    note(&mut failed, "SIGKILL", step, process::run(&mut kill));
    let store_rounds = kill_rounds.saturating_mul(STORE_ROUNDS);
    let step = Step::start(format!("SIGKILL of stores, {store_rounds} rounds"));
    let mut stores = patient_nextest("test(/^killed_stores::/)");
    stores.arg("--no-capture").env("BALLAST_STORE_KILL_ROUNDS", store_rounds.to_string());
    note(&mut failed, "SIGKILL of stores", step, process::run(&mut stores));
    let step = Step::start(format!("properties, {CASE_COUNT} cases each"));
    let mut properties = patient_nextest(&packages_with_properties()?);
    properties.env("PROPTEST_CASES", CASE_COUNT);
    note(&mut failed, "properties", step, process::run(&mut properties));
    for (name, filter, seeds) in COMBINATIONS {
        let step = Step::start(format!("combinations on {name}, seeds {seeds}"));
        let mut command =
            patient_nextest(&format!("package(ballast-tests-combinations) and {filter}"));
        note(&mut failed, "combinations", step, process::run(command.env("BALLAST_SEEDS", seeds)));
    }
    let seconds = minutes * 60 / fuzz::TARGET_COUNT;
    let step = Step::start(format!("fuzzing, {seconds} s each"));
    note(&mut failed, "fuzzing", step, fuzz::run(None, seconds.max(1), false));
    if failed.is_empty() {
        return Ok(());
    }
    bail!("the sweep has found something: {}", failed.join("; "))
}

/// Runs these tests, however long they take.
fn patient_nextest(filter: &str) -> Command {
    let mut command = test::nextest("sweep");
    command.args(["--filterset", filter]);
    command
}

/// A filter for the tests of every package that uses proptest.
fn packages_with_properties() -> Result<String> {
    let users = ["--workspace", "--invert=proptest", "--depth=1", "--prefix=none"];
    let users = process::output(build::cargo("tree").args(users))?;
    let names = users.lines().skip(1).filter_map(|line| line.split(' ').next());
    Ok(names.map(|name| format!("package({name})")).collect::<Vec<_>>().join(" or "))
}

fn note(failed: &mut Vec<String>, name: &str, step: Step, result: Result<()>) {
    match result {
        Ok(()) => step.done(),
        Err(error) => {
            eprintln!("✗ {name}: {error:#}");
            failed.push(format!("{name}: {error:#}"));
        }
    }
}
