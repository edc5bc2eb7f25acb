//! One short schedule, with limits that a busy machine meets. `cargo xtask chaos` holds Ballast to the promised ones.

use anyhow::{Result, ensure};
use ballast_tests_chaos::check::{OUTCOME_CODES, Property, Rules, check};
use ballast_tests_chaos::layout::{Deployment, Layout, Mode};
use ballast_tests_chaos::run::{Plan, run};
use ballast_tests_chaos::schedule::Schedule;
use ballast_tests_chaos::timeline;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pair_reports_and_survives_overlapping_faults() -> Result<()> {
    let rules =
        Rules { report_ms: 28_000, recover_ms: 28_000, clear_ms: 120_000, ..Rules::PROMISED };
    let plan = Plan {
        deployment: Deployment { layout: Layout::Pair, mode: Mode::Proxy },
        // The faults outlast the limits, or the checks could not fail.
        schedule: Schedule::short(35_000),
        rules,
        client_timeout_ms: 10_000,
        is_automatic: true,
        log_dir: None,
    };
    let report = run(&plan, &|_| ()).await?;
    let timeline = timeline::whole(&report.history, &report.violations);
    ensure!(report.has_passed(), "{:?}\n{timeline}", report.error);
    ensure!(!report.history.writes.is_empty(), "no write was acknowledged\n{timeline}");

    let mut problems =
        report.history.nodes.iter().flat_map(|it| &it.statuses).flat_map(|it| &it.problems);
    ensure!(problems.any(|it| it.code == "clocks_apart"), "the clock did not jump\n{timeline}");
    let without_outcomes = check(&report.history, &Rules { ignored_codes: OUTCOME_CODES, ..rules });
    ensure!(without_outcomes.iter().any(|it| it.property == Property::Status), "{timeline}");
    Ok(())
}
