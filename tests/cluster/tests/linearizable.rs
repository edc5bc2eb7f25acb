//! Concurrent reads and writes through all nodes are linearizable, even while leaders are killed, paused and
//! partitioned.
//!
//! Each fault is injected once, or repeatedly for `BALLAST_LINEARIZABLE_S` seconds, which `cargo xtask sweep` sets.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ballast_client::{Client, ClientError, WriteOptions};
use ballast_model::{Draft, Kind, PoolSpec, Resource};
use ballast_test_support::cluster::READY_LIMIT;
use ballast_test_support::lab;
use ballast_test_support::linearizable::{Action, Recorder, check};
use ballast_test_support::{Cluster, Host, Lab, Node, Segment, wait_for};
use ballast_tests_cluster::{ELECTION_LIMIT, value_of, wait_writable};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

const CLIENT_COUNT: usize = 6;
/// Each register is a pool whose description holds the value. Every second one is changed with compare-and-swap.
const REGISTER_COUNT: usize = 4;
/// Number of distinct values for unconditional writes. It is small, so that most values are written repeatedly.
const VALUE_COUNT: u64 = 4;
/// Minimum interval between two calls of a client.
const PACE: Duration = Duration::from_millis(5);
/// Timeout of a call. A write that times out may or may not take effect.
const CALL_LIMIT: Duration = Duration::from_secs(2);
/// Number of calls that must complete during a fault, and again after it.
const CALLS_PER_FAULT: u64 = 60;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Pause,
    Partition,
}

/// State shared by the clients of a round.
struct Round {
    clients: Vec<Client>,
    registers: Vec<(String, Recorder)>,
    /// Generates unique values.
    next_value: AtomicU64,
    answered_count: AtomicU64,
    stop: AtomicBool,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_reads_and_writes_are_linearizable_under_leader_faults() -> Result<()> {
    let seconds = match std::env::var("BALLAST_LINEARIZABLE_S") {
        Ok(text) => text.parse().context("BALLAST_LINEARIZABLE_S is a number of seconds")?,
        Err(_) => 0,
    };
    let lab = Lab::new()?;
    let mut cluster = Cluster::three_nodes(&lab).await?;
    let started = Instant::now();
    for number in 0_u64.. {
        run_round(&lab, &mut cluster, number).await.with_context(|| format!("round {number}"))?;
        if started.elapsed() >= Duration::from_secs(seconds) {
            break;
        }
        println!("{} s: {} rounds passed", started.elapsed().as_secs(), number + 1);
    }
    Ok(())
}

/// Runs clients against new registers while each fault is injected once, then checks the history for linearizability.
async fn run_round(lab: &Lab, cluster: &mut Cluster, number: u64) -> Result<()> {
    let clients: Vec<Client> =
        (0..cluster.nodes.len()).map(|node| cluster.client_of(node).clone()).collect();
    let registers = (0..REGISTER_COUNT)
        .map(|register| (format!("register-{number}-{register}"), Recorder::default()));
    let round = Arc::new(Round {
        clients: clients.clone(),
        registers: registers.collect(),
        next_value: AtomicU64::new(VALUE_COUNT),
        answered_count: AtomicU64::new(0),
        stop: AtomicBool::new(false),
    });
    let mut tasks = JoinSet::new();
    for client in 0..CLIENT_COUNT {
        tasks.spawn(Arc::clone(&round).run_client(client));
    }
    for fault in [Fault::Kill, Fault::Pause, Fault::Partition] {
        // Partitions require network namespaces.
        if matches!(fault, Fault::Partition) && lab.kind() == lab::Kind::Loopback {
            continue;
        }
        round.wait_for_progress().await.context("before a fault")?;
        inject_fault(lab, cluster, fault, &round).await.with_context(|| format!("{fault:?}"))?;
        wait_writable(&clients).await.with_context(|| format!("after {fault:?}"))?;
    }
    round.wait_for_progress().await.context("after the last fault")?;
    round.stop.store(true, Ordering::Relaxed);
    while let Some(ended) = tasks.join_next().await {
        ended?;
    }
    for (name, recorder) in &round.registers {
        let operations = recorder.operations();
        check(&operations).with_context(|| format!("{name}, {} calls", operations.len()))?;
        clients[0].delete(Kind::Pool, name, &WriteOptions::new()).await?;
    }
    Ok(())
}

/// Injects a fault into the leader, and ends it once the other nodes have made progress.
async fn inject_fault(lab: &Lab, cluster: &mut Cluster, fault: Fault, round: &Round) -> Result<()> {
    let leader = cluster.leader().await?;
    match fault {
        Fault::Kill => {
            cluster.nodes[leader].sigkill()?;
            round.wait_for_progress().await?;
            cluster.nodes[leader].start()?;
            cluster.nodes[leader].wait_ready(READY_LIMIT).await
        }
        Fault::Pause => {
            cluster.nodes[leader].sigstop()?;
            let progress = round.wait_for_progress().await;
            cluster.nodes[leader].sigcont()?;
            progress
        }
        Fault::Partition => {
            let hosts: Vec<&Host> = cluster.nodes.iter().map(Node::host).collect();
            let others: Vec<&Host> =
                (0..hosts.len()).filter(|at| *at != leader).map(|at| hosts[at]).collect();
            lab.partition(Segment::Clients, &[hosts[leader]], &others)?;
            let progress = round.wait_for_progress().await;
            lab.heal()?;
            progress
        }
    }
}

impl Round {
    /// Waits until another [`CALLS_PER_FAULT`] calls have completed.
    async fn wait_for_progress(&self) -> Result<()> {
        let wanted = self.answered_count.load(Ordering::Relaxed) + CALLS_PER_FAULT;
        wait_for("clients to be answered", ELECTION_LIMIT, async || {
            self.answered_count.load(Ordering::Relaxed) >= wanted
        })
        .await
    }

    async fn run_client(self: Arc<Self>, number: usize) {
        let mut ticks = interval(PACE);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for turn in number.. {
            ticks.tick().await;
            if self.stop.load(Ordering::Relaxed) {
                return;
            }
            let client = &self.clients[turn % self.clients.len()];
            // Each client cycles through all combinations of node and register.
            let register = turn / self.clients.len() % self.registers.len();
            let reads = (turn / 7).is_multiple_of(2);
            match (reads, register.is_multiple_of(2)) {
                (true, _) => drop(self.read(client, register).await),
                (false, true) => self.overwrite(client, register, turn).await,
                (false, false) => self.replace(client, register, turn).await,
            }
        }
    }

    /// Reads a register. Returns `None` if the read fails or the register is empty.
    async fn read(&self, client: &Client, register: usize) -> Option<Resource<PoolSpec>> {
        let (name, recorder) = &self.registers[register];
        let begun = recorder.begin();
        let pool = match timeout(CALL_LIMIT, client.get_fresh::<PoolSpec>(name)).await.ok()? {
            Ok(pool) => Some(pool),
            Err(error) if error.code() == Some("not_found") => None,
            Err(_) => return None,
        };
        recorder.answered(begun, Action::Read(pool.as_ref().and_then(value_of)));
        self.answered_count.fetch_add(1, Ordering::Relaxed);
        pool
    }

    async fn overwrite(&self, client: &Client, register: usize, turn: usize) {
        let value = turn as u64 % VALUE_COUNT;
        self.write(client, register, value, &WriteOptions::new(), Action::Write(value)).await;
    }

    /// Reads a register and does a compare-and-swap through another node. Creates it if the read finds nothing.
    async fn replace(&self, client: &Client, register: usize, turn: usize) {
        let new = self.next_value.fetch_add(1, Ordering::Relaxed);
        let seen = self.read(client, register).await;
        let Some((seen, old)) = seen.and_then(|pool| Some((pool.revision, value_of(&pool)?)))
        else {
            return self
                .write(client, register, new, &WriteOptions::new(), Action::Write(new))
                .await;
        };
        let options = WriteOptions::new().if_revision(seen);
        let client = &self.clients[(turn + 1) % self.clients.len()];
        self.write(client, register, new, &options, Action::Replace { old, new }).await;
    }

    async fn write(
        &self,
        client: &Client,
        register: usize,
        value: u64,
        options: &WriteOptions,
        action: Action,
    ) {
        let (name, recorder) = &self.registers[register];
        let draft = Draft::new(name, PoolSpec::default()).described(value.to_string());
        let begun = recorder.begin();
        let answer = timeout(CALL_LIMIT, client.put(&draft, options)).await;
        let seen = match (&answer, action) {
            (Ok(Ok(_)), _) => action,
            (Ok(Err(error)), Action::Replace { old, .. })
                if error.code() == Some("revision_mismatch") =>
            {
                Action::Refuse(old)
            }
            // This error means that nothing changed. If something did, a read returns a value that was never recorded.
            (Ok(Err(error)), _) if is_definite_failure(error) => return,
            _ => return recorder.unanswered(begun, action),
        };
        recorder.answered(begun, seen);
        self.answered_count.fetch_add(1, Ordering::Relaxed);
    }
}

fn is_definite_failure(error: &ClientError) -> bool {
    match error {
        ClientError::Transport { source, .. } => source.is_connect(),
        _ => error.code() == Some("no_quorum"),
    }
}
