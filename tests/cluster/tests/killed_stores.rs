//! Repeatedly kills store processes with SIGKILL, and checks that no acknowledged write is lost. `kill.rs` does the
//! same with full nodes, which take much longer to start.
//!
//! It runs forty rounds, or `BALLAST_STORE_KILL_ROUNDS`. They are spread over concurrent clusters, because most of a
//! round is spent waiting for a new leader.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ballast_model::{NodeRole, Origin};
use ballast_raft_store::identity::{self, InitOptions, JoinOptions};
use ballast_raft_store::{Listen, SnapshotPolicy, Store, StoreConfig};
use ballast_test_support::{programs, wait_for};
use futures_util::future::try_join_all;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::time::timeout;

const ROUND_COUNT: usize = 40;
/// One cluster runs for every this many rounds, within the bounds below.
const ROUNDS_PER_CLUSTER: usize = 400;
const CLUSTER_MIN_COUNT: usize = 4;
const CLUSTER_MAX_COUNT: usize = 16;
const NODE_COUNT: usize = 3;
/// A long run prints its progress after every this many rounds.
const PROGRESS_ROUNDS: usize = 500;
/// Writes requested from each store per round. The test waits for fewer, so some are in flight when a store is killed.
const WRITES_PER_ROUND: u32 = 6;
const LIMIT: Duration = Duration::from_secs(60);

/// The value that each node has written, by node name.
type Values = BTreeMap<String, u64>;

/// A node that is killed and started again.
struct Node {
    name: String,
    directory: TempDir,
    address: SocketAddr,
    running: Option<Running>,
    /// The last write that was acknowledged.
    acknowledged: u64,
}

struct Running {
    child: Child,
    stdin_pipe: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_stores_lose_no_acknowledged_write() -> Result<()> {
    let round_count = match std::env::var("BALLAST_STORE_KILL_ROUNDS") {
        Ok(text) => text.parse().context("BALLAST_STORE_KILL_ROUNDS is a number of rounds")?,
        Err(_) => ROUND_COUNT,
    };
    let cluster_count =
        (round_count / ROUNDS_PER_CLUSTER).clamp(CLUSTER_MIN_COUNT, CLUSTER_MAX_COUNT);
    let (started, done) = (Instant::now(), Cell::new(0));
    let run = async |number: usize| {
        let mut nodes = form().await.context("forming a cluster")?;
        for round in (number..round_count).step_by(cluster_count) {
            kill_some(&mut nodes, round).await.with_context(|| format!("round {round}"))?;
            done.set(done.get() + 1);
            if done.get() % PROGRESS_ROUNDS == 0 {
                println!("{} of {round_count} in {} s", done.get(), started.elapsed().as_secs());
            }
        }
        anyhow::Ok(())
    };
    try_join_all((0..cluster_count).map(run)).await?;
    ensure!(done.get() == round_count, "{} of {round_count} rounds were made", done.get());
    Ok(())
}

/// Starts writes on all nodes, kills some nodes midway, and restarts them. They must have every acknowledged write.
async fn kill_some(nodes: &mut [Node], round: usize) -> Result<()> {
    for node in &mut *nodes {
        node.request_writes(WRITES_PER_ROUND).await?;
    }
    // Kill after a different number of writes in each round.
    let waited = round % WRITES_PER_ROUND as usize;
    let witness = round % nodes.len();
    for _ in 0..waited {
        nodes[witness].next_write().await?;
    }
    // Cycle through every non-empty subset of the nodes.
    let chosen = round % ((1 << nodes.len()) - 1) + 1;
    let is_victim = |number: usize| chosen & (1 << number) != 0;
    for (number, node) in nodes.iter_mut().enumerate() {
        if is_victim(number) {
            node.kill().await?;
        }
    }
    let acknowledged: Values =
        nodes.iter().map(|node| (node.name.clone(), node.acknowledged)).collect();
    for (number, node) in nodes.iter_mut().enumerate() {
        if is_victim(number) {
            node.start()?;
        }
    }
    for (number, node) in nodes.iter_mut().enumerate() {
        if is_victim(number) {
            let held = node.initial_values().await?;
            for (name, value) in &acknowledged {
                let has = held.get(name).copied().unwrap_or(0);
                ensure!(has >= *value, "{name} was acknowledged {value}, {} has {has}", node.name);
            }
        }
    }
    // Let the surviving nodes finish, so that their writes are not mistaken for those of the next round.
    for (number, node) in nodes.iter_mut().enumerate() {
        if !is_victim(number) {
            let left = WRITES_PER_ROUND as usize - if number == witness { waited } else { 0 };
            for _ in 0..left {
                node.next_write().await?;
            }
        }
    }
    Ok(())
}

impl Node {
    fn start(&mut self) -> Result<()> {
        let mut command = Command::new(programs::find("ballast-store")?);
        command.arg(self.directory.path()).arg(self.address.to_string());
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut command = tokio::process::Command::from(command);
        let mut child = command.kill_on_drop(true).spawn()?;
        let stdin_pipe = child.stdin.take().context("its input is a pipe")?;
        let output = BufReader::new(child.stdout.take().context("its output is a pipe")?).lines();
        self.running = Some(Running { child, stdin_pipe, output });
        Ok(())
    }

    fn running(&mut self) -> Result<&mut Running> {
        self.running.as_mut().context("it runs")
    }

    async fn request_writes(&mut self, count: u32) -> Result<()> {
        Ok(self.running()?.stdin_pipe.write_all(format!("{count}\n").as_bytes()).await?)
    }

    /// Reads the next line of output. Returns `None` once the process has exited.
    async fn line(&mut self) -> Result<Option<String>> {
        let name = self.name.clone();
        let line = timeout(LIMIT, self.running()?.output.next_line()).await;
        Ok(line.with_context(|| format!("{name} says nothing"))??)
    }

    async fn next_write(&mut self) -> Result<()> {
        let line = self.line().await?.context("it has ended by itself")?;
        self.record_write(&line)
    }

    fn record_write(&mut self, line: &str) -> Result<()> {
        let value = line.strip_prefix("wrote ").with_context(|| format!("it said {line:?}"))?;
        self.acknowledged = value.parse()?;
        Ok(())
    }

    /// Kills the process. Every write that it had printed by then counts as acknowledged.
    async fn kill(&mut self) -> Result<()> {
        self.running()?.child.kill().await?;
        while let Some(line) = self.line().await? {
            self.record_write(&line)?;
        }
        self.running = None;
        Ok(())
    }

    /// Reads the first line of output, which lists all values in the cluster.
    async fn initial_values(&mut self) -> Result<Values> {
        let line = self.line().await?.context("it did not start")?;
        let words = line.strip_prefix("has").with_context(|| format!("it said {line:?}"))?;
        let words: Vec<_> = words.split_whitespace().collect();
        let pairs = words.as_chunks::<2>().0.iter();
        let pairs = pairs.map(|pair| anyhow::Ok((pair[0].to_owned(), pair[1].parse()?)));
        pairs.collect()
    }
}

/// Forms a cluster of three nodes and starts their processes.
async fn form() -> Result<Vec<Node>> {
    let (mut nodes, mut stores) = (Vec::<Node>::new(), Vec::<Store>::new());
    for number in 0..NODE_COUNT {
        let (name, directory) = (format!("node-{number}"), TempDir::new()?);
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        match stores.first() {
            None => {
                let options = InitOptions {
                    cluster_name: "killed".to_owned(),
                    node_name: name.clone(),
                    role: NodeRole::Traffic,
                    cluster_address: address.to_string(),
                    api_addresses: Vec::new(),
                    admin_password: None,
                };
                identity::init(directory.path(), &options)?;
            }
            Some(first) => {
                let origin = Origin { actor: "test".to_owned(), ..Origin::default() };
                let token = first.create_join_token(NodeRole::Traffic, origin, None).await?;
                let options = JoinOptions {
                    node_name: name.clone(),
                    cluster_address: address.to_string(),
                    api_addresses: Vec::new(),
                    listen: None,
                };
                let through = nodes[0].address.to_string();
                identity::join(directory.path(), &token.text, &through, &options).await?;
            }
        }
        let config = StoreConfig {
            identity: identity::load(directory.path())?,
            state_dir: directory.path().to_owned(),
            listen: Listen::Address(address),
            snapshots: SnapshotPolicy::default(),
        };
        stores.push(Store::open(config, axum::Router::new()).await?);
        nodes.push(Node { name, directory, address, running: None, acknowledged: 0 });
        let is_voter = async || stores[0].status().voters.len() == nodes.len();
        wait_for("the new node to vote", LIMIT, is_voter).await?;
    }
    for store in stores {
        store.shutdown().await;
    }
    for node in &mut nodes {
        node.start()?;
    }
    for node in &mut nodes {
        node.initial_values().await?;
    }
    Ok(nodes)
}
