//! CPU starvation: a worker that is waiting for a CPU is not treated as hung, and its clients are only delayed.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use ballast_model::TrafficGroupSpec;
use ballast_test_support::{Load, LoadOptions, process};
use ballast_tests_failover::{LIMIT, PORT, VRID, World};

/// How many times another process monopolizes the worker's CPU.
const ROUND_COUNT: usize = 5;

/// Keeps the thread `$0` off CPU 0 for longer than the timeout for hung workers. The thread's priority is lowered only
/// for that time; otherwise any other test would starve it too, for an unbounded time.
const HOG: &str =
    "renice -n 19 -p $0 && { timeout 0.9 sh -c 'while :; do :; done'; renice -n 0 -p $0; }";

/// The ID of a process's worker thread.
fn worker(pid: u32) -> Result<String> {
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let path = thread?.path();
        if fs::read_to_string(path.join("comm"))?.trim() == "worker-0" {
            let number = path.file_name().context("a thread has a number")?;
            return Ok(number.to_string_lossy().into_owned());
        }
    }
    anyhow::bail!("process {pid} has no worker")
}

async fn run(words: &[&str]) -> Result<()> {
    let mut command = Command::new(words[0]);
    command.args(&words[1..]);
    process::run(command, LIMIT).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_that_waits_for_a_cpu_loses_neither_its_addresses_nor_a_request() -> Result<()> {
    let world = World::start(1).await?;
    let vip = world.address(100);
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    for index in [0, 1] {
        world.wait_for_standby(index).await?;
    }
    let owner = world.wait_for_one_holder(vip).await?;
    let url = format!("http://{vip}:{PORT}/");
    let options = LoadOptions { connections: 16, rate: Some(400.0), ..LoadOptions::new(url) };
    let mut load = Load::start(&world.client, &options).await?;
    let thread = worker(world.cluster.nodes[owner].pid().context("it runs")?)?;
    run(&["taskset", "-p", "-c", "0", &thread]).await?;
    for _ in 0..ROUND_COUNT {
        run(&["nice", "-n", "-20", "taskset", "-c", "0", "sh", "-c", HOG, &thread]).await?;
        load.wait_for_requests(100).await?;
    }
    let report = load.stop().await?;
    ensure!(report.failed_count() == 0, "{report}");
    ensure!(report.longest_gap_ms > 400, "the worker never had to wait: {report:?}");
    ensure!(world.holders(vip)? == [owner], "{:?}", world.holders(vip)?);
    Ok(())
}
