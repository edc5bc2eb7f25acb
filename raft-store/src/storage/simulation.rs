//! Simulates three Raft members on this crate's storage, with a virtual network, clock and disk. Power failures and
//! network partitions are all generated from one seed.
//!
//! Invariant: a member never forgets its vote, and all members have every acknowledged entry in the same order.

#![expect(clippy::result_large_err, reason = "openraft decides what its errors hold")]

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use openraft::error::{RPCError, RaftError, RemoteError, Unreachable};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{BasicNode, Config, RaftLogReader, SnapshotPolicy};
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::StorageError;
use super::backend::{Backend, Batch, Change, Pair, Tree, Visit};
use super::flushes::Flushes;
use super::log::{self, LogStore};
use super::machine::{Published, StateMachine};
use super::snapshot_file::{SnapshotFiles, encode_state};
use super::writer::{Sequence, Writer};
use crate::raft::{EncodedCommand, Raft, TypeConfig};

const MEMBERS: [u64; 3] = [1, 2, 3];
/// Number of faults in each run.
const FAULT_COUNT: u64 = 10;
/// Maximum flush latency, in ms.
const FLUSH_MAX_MS: u64 = 30;
/// Number of runs that the real storage must pass, and number of runs within which each injected bug must be found.
const SEED_COUNT: u64 = 20;
const BUG_SEED_COUNT: u64 = 60;
/// Time limit for the members to converge after the last fault, in virtual time.
const RECOVERY_LIMIT: Duration = Duration::from_secs(60);

/// A bug that is injected into the disk or the code that writes to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    AcknowledgesBeforeFlush,
    ForgetsVote,
    KeepsOverwrittenEntries,
    /// A leader reports entries as committed before they are on its own disk.
    ReportsCommitBeforeFlush,
}

/// Steele and others, "Fast splittable pseudorandom number generators" (2014).
struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % limit
    }
}

type Trees = [BTreeMap<Vec<u8>, Vec<u8>>; 3];

/// The contents of a machine's disk.
#[derive(Default)]
struct Platter {
    /// What reads return, including unflushed writes.
    seen: Trees,
    /// What survives a power failure.
    durable: Trees,
    unflushed: Vec<Batch>,
    /// Number of power failures so far.
    outages: u64,
}

/// A process's handle to a disk. `outages` is the number of power failures before that process started.
#[derive(Clone)]
struct Disk {
    platter: Arc<Mutex<Platter>>,
    outages: u64,
    bug: Option<Bug>,
}

fn write(trees: &mut Trees, batch: &Batch) {
    let tree = &mut trees[batch.tree as usize];
    for change in &batch.changes {
        match change {
            Change::Insert(key, value) => drop(tree.insert(key.clone(), value.clone())),
            Change::Remove(key) => drop(tree.remove(key)),
        }
    }
}

impl Disk {
    fn platter(&self) -> MutexGuard<'_, Platter> {
        self.platter.lock().unwrap()
    }

    /// Locks the disk for writing. Fails if the power was lost after this handle's process started.
    fn platter_with_power(&self) -> Result<MutexGuard<'_, Platter>, StorageError> {
        let platter = self.platter();
        if platter.outages == self.outages {
            return Ok(platter);
        }
        Err(StorageError::io("write", io::Error::other("the power is off")))
    }

    /// Simulates a power failure. A random prefix of the unflushed writes survives.
    fn lose_power(&mut self, random: &mut Random) {
        let mut platter = self.platter.lock().unwrap();
        let unflushed = std::mem::take(&mut platter.unflushed);
        let kept = match self.bug {
            Some(Bug::AcknowledgesBeforeFlush) => 0,
            _ => usize::try_from(random.below(unflushed.len() as u64 + 1)).unwrap(),
        };
        for batch in &unflushed[..kept] {
            write(&mut platter.durable, batch);
        }
        platter.seen = platter.durable.clone();
        platter.outages += 1;
        self.outages = platter.outages;
    }
}

impl Backend for Disk {
    fn get(&self, tree: Tree, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        Ok(self.platter().seen[tree as usize].get(key).cloned())
    }

    fn scan(&self, tree: Tree, from: &[u8], visit: &mut Visit<'_>) -> Result<(), StorageError> {
        let pairs = self.platter().seen[tree as usize].clone();
        for (key, value) in pairs.range(from.to_vec()..) {
            if !visit(key, value)? {
                break;
            }
        }
        Ok(())
    }

    fn last(&self, tree: Tree) -> Result<Option<Pair>, StorageError> {
        let platter = self.platter();
        let last = platter.seen[tree as usize].last_key_value();
        Ok(last.map(|(key, value)| (key.clone(), value.clone())))
    }

    fn write(&self, mut batch: Batch) -> Result<(), StorageError> {
        let mut platter = self.platter_with_power()?;
        // The simulation never purges, so every removal is a truncation by a new leader.
        if self.bug == Some(Bug::KeepsOverwrittenEntries) && batch.tree == Tree::Log {
            batch.changes.retain(|change| matches!(change, Change::Insert(..)));
        }
        write(&mut platter.seen, &batch);
        platter.unflushed.push(batch);
        Ok(())
    }

    fn flush(&self) -> Result<(), StorageError> {
        let mut platter = self.platter_with_power()?;
        if self.bug == Some(Bug::AcknowledgesBeforeFlush) {
            return Ok(());
        }
        for batch in std::mem::take(&mut platter.unflushed) {
            if self.bug != Some(Bug::ForgetsVote) || batch.tree != Tree::Vote {
                write(&mut platter.durable, &batch);
            }
        }
        Ok(())
    }
}

/// The state that all members share.
struct World {
    random: Mutex<Random>,
    members: Mutex<BTreeMap<u64, Raft>>,
    /// The partitioned member, or 0 if there is no partition.
    cut_off: AtomicU64,
}

impl World {
    fn below(&self, limit: u64) -> u64 {
        self.random.lock().unwrap().below(limit)
    }

    fn member(&self, id: u64) -> Option<Raft> {
        self.members.lock().unwrap().get(&id).cloned()
    }

    async fn pause(&self, limit_ms: u64) {
        let pause_ms = self.below(limit_ms);
        sleep(Duration::from_millis(pause_ms)).await;
    }

    /// The members that believe they are the leader.
    fn leaders(&self) -> Vec<u64> {
        let members = self.members.lock().unwrap();
        let leads = |id: u64, raft: &Raft| raft.metrics().borrow().current_leader == Some(id);
        members.iter().filter(|(id, raft)| leads(**id, raft)).map(|(id, _)| *id).collect()
    }
}

#[derive(Clone)]
struct Network {
    world: Arc<World>,
    from: u64,
    flushes: Flushes,
}

struct Connection {
    world: Arc<World>,
    from: u64,
    to: u64,
    flushes: Flushes,
}

type Error<E = openraft::error::Infallible> = RPCError<u64, BasicNode, RaftError<u64, E>>;

impl Connection {
    /// Returns the target member after a random delay. One message in 50 is lost.
    async fn reach(&self) -> Result<Raft, Unreachable> {
        self.world.pause(10).await;
        let cut_off = self.world.cut_off.load(Ordering::Relaxed);
        let is_lost = [self.from, self.to].contains(&cut_off) || self.world.below(50) == 0;
        let member = self.world.member(self.to).filter(|_| !is_lost);
        member.ok_or_else(|| Unreachable::new(&io::Error::other("lost")))
    }

    fn answer<T, E: std::error::Error + 'static>(
        &self,
        answer: Result<T, RaftError<u64, E>>,
    ) -> Result<T, Error<E>> {
        answer.map_err(|error| match error {
            RaftError::Fatal(fatal) => Unreachable::new(&fatal).into(),
            error => RemoteError::new(self.to, error).into(),
        })
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, to: u64, _node: &BasicNode) -> Connection {
        let (world, flushes) = (Arc::clone(&self.world), self.flushes.clone());
        Connection { world, from: self.from, to, flushes }
    }
}

impl RaftNetwork<TypeConfig> for Connection {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, Error> {
        // Wait for the local flush, as the real transport does.
        if let Some(committed) = rpc.leader_commit {
            let flushed = self.flushes.reached(committed.index).await;
            flushed.map_err(|e| Unreachable::new(&e))?;
        }
        let member = self.reach().await?;
        self.answer(member.append_entries(rpc).await)
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, Error<openraft::error::InstallSnapshotError>> {
        let member = self.reach().await?;
        self.answer(member.install_snapshot(rpc).await)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        _option: RPCOption,
    ) -> Result<VoteResponse<u64>, Error> {
        let member = self.reach().await?;
        self.answer(member.vote(rpc).await)
    }
}

/// A member's machine.
struct Machine {
    id: u64,
    disk: Disk,
    folder: TempDir,
    /// The term of the last stored vote at the time of the power failure.
    voted_term: u64,
    running: Option<(LogStore, Published)>,
}

fn open(
    disk: &Disk,
    folder: &Path,
    world: &Arc<World>,
) -> Result<(LogStore, StateMachine, u64), StorageError> {
    let backend: Arc<dyn Backend> = Arc::new(disk.clone());
    let sequence = Sequence::open(backend.as_ref(), &folder.join("sequence"))?;
    let found = log::verify(backend.as_ref())?;
    let machine = StateMachine::open(SnapshotFiles::open(folder.join("snapshots"))?)?;
    machine.check_against(&found)?;
    let voted_term = found.vote.map_or(0, |vote| vote.leader_id.term);
    let world = Arc::clone(world);
    let latency = move || Duration::from_millis(world.below(FLUSH_MAX_MS));
    let writer = Writer::start_on_runtime(Arc::clone(&backend), sequence, latency);
    let log = LogStore::new(backend, writer, found.sizes);
    let machine = machine.behind(log.flushes());
    Ok((log, machine, voted_term))
}

impl Machine {
    fn new(id: u64, bug: Option<Bug>) -> Self {
        let disk = Disk { platter: Arc::default(), outages: 0, bug };
        Self { id, disk, folder: TempDir::new().unwrap(), voted_term: 0, running: None }
    }

    async fn start(&mut self, world: &Arc<World>) -> Result<(), String> {
        let id = self.id;
        let (mut log, machine, voted_term) = open(&self.disk, self.folder.path(), world)
            .map_err(|e| format!("member {id} can't open its store: {e}"))?;
        if voted_term < self.voted_term {
            return Err(format!("member {id} forgot that it voted in term {}", self.voted_term));
        }
        log.lay_down_lead(id).await.map_err(|e| format!("member {id} keeps its lead: {e}"))?;
        // Use a fixed timeout per member instead of a random one, so that the seed determines the whole run.
        let election_timeout_min = 200 + 60 * id;
        let config = Config {
            heartbeat_interval: 50,
            election_timeout_min,
            election_timeout_max: election_timeout_min + 1,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(30),
            max_in_snapshot_log_to_keep: 1_000_000,
            ..Config::default()
        };
        let config = Arc::new(config.validate().map_err(|e| e.to_string())?);
        let running = (log.clone(), machine.published().clone());
        let flushes = match self.disk.bug {
            Some(Bug::ReportsCommitBeforeFlush) => Flushes::default(),
            _ => log.flushes(),
        };
        let network = Network { world: Arc::clone(world), from: id, flushes };
        let raft = Raft::new(id, config, network, log, machine).await;
        let raft = raft.map_err(|e| format!("member {id} does not start: {e}"))?;
        world.members.lock().unwrap().insert(id, raft);
        self.running = Some(running);
        Ok(())
    }

    async fn lose_power(&mut self, world: &World) {
        let member = world.members.lock().unwrap().remove(&self.id);
        let Some(member) = member else { return };
        let stored = log::verify(&self.disk).ok().and_then(|found| found.vote);
        self.voted_term = stored.map_or(0, |vote| vote.leader_id.term);
        self.disk.lose_power(&mut world.random.lock().unwrap());
        self.running = None;
        // Ignore the error: the member may have stopped already because its disk failed.
        drop(member.shutdown().await);
    }
}

/// The index and content of an acknowledged entry.
type Acknowledged = (u64, String);

fn command(number: u64) -> EncodedCommand {
    let command = serde_json::json!({
        "origin": { "actor": "simulation" },
        "at_ms": number,
        "body": { "type": "announce_format", "node_id": 1, "format": 1 },
    });
    serde_json::from_value(command).unwrap()
}

/// Writes concurrently through every member that believes it is the leader. Returns the acknowledged entries.
async fn write_some(world: Arc<World>, first: u64) -> Vec<Acknowledged> {
    let mut writes = JoinSet::new();
    for (leader, offset) in world.leaders().into_iter().zip((0..).step_by(100)) {
        let Some(member) = world.member(leader) else { continue };
        for number in 0..=world.below(8) {
            let (member, command) = (member.clone(), command(first + offset + number));
            writes.spawn(async move {
                let text = command.as_str().to_owned();
                let written = timeout(Duration::from_secs(1), member.client_write(command)).await;
                written.ok()?.ok().map(|written| (written.log_id.index, text))
            });
        }
    }
    let mut acknowledged = Vec::new();
    while let Some(written) = writes.join_next().await {
        acknowledged.extend(written.unwrap());
    }
    acknowledged
}

/// Runs one simulation.
///
/// # Errors
/// Describes the violation that was found.
async fn simulate(seed: u64, bug: Option<Bug>) -> Result<(), String> {
    let world = Arc::new(World {
        random: Mutex::new(Random(seed)),
        members: Mutex::default(),
        cut_off: AtomicU64::new(0),
    });
    let mut machines = MEMBERS.map(|id| Machine::new(id, bug));
    let outcome = run(&world, &mut machines).await;
    for machine in &mut machines {
        machine.lose_power(&world).await;
    }
    outcome
}

async fn run(world: &Arc<World>, machines: &mut [Machine]) -> Result<(), String> {
    for machine in machines.iter_mut() {
        machine.start(world).await?;
    }
    let all: BTreeMap<u64, BasicNode> =
        MEMBERS.iter().map(|id| (*id, BasicNode::new(id.to_string()))).collect();
    let first = world.member(1).ok_or("it runs")?;
    first.initialize(all).await.map_err(|e| e.to_string())?;
    let mut acknowledged = Vec::new();
    for fault in 1..=FAULT_COUNT {
        world.pause(600).await;
        let interrupted = tokio::spawn(write_some(Arc::clone(world), fault * 1_000));
        world.pause(100).await;
        let chosen = usize::try_from(world.below(3)).unwrap();
        match world.below(3) {
            0 => {
                let leader = world.leaders().first().copied();
                world.cut_off.store(leader.unwrap_or(1), Ordering::Relaxed);
            }
            1 => machines[chosen].lose_power(world).await,
            _ => {
                for machine in machines.iter_mut() {
                    machine.lose_power(world).await;
                }
            }
        }
        let writing = tokio::spawn(write_some(Arc::clone(world), fault * 1_000 + 500));
        world.pause(1_500).await;
        world.cut_off.store(0, Ordering::Relaxed);
        for machine in machines.iter_mut().filter(|machine| machine.running.is_none()) {
            machine.start(world).await?;
        }
        for writing in [interrupted, writing] {
            acknowledged.extend(writing.await.map_err(|e| e.to_string())?);
        }
    }
    let agreed = timeout(RECOVERY_LIMIT, agree(world)).await;
    let last = agreed.map_err(|_| "the members do not agree any more".to_owned())?;
    compare(machines, last, &acknowledged).await
}

/// Waits until every member has applied one more entry; returns its index.
async fn agree(world: &Arc<World>) -> u64 {
    let last = loop {
        let written = write_some(Arc::clone(world), 0).await;
        if let Some(last) = written.into_iter().map(|(index, _)| index).max() {
            break last;
        }
        sleep(Duration::from_millis(100)).await;
    };
    for id in MEMBERS {
        loop {
            let applied = world.member(id).and_then(|raft| raft.metrics().borrow().last_applied);
            if applied.is_some_and(|applied| applied.index >= last) {
                break;
            }
            sleep(Duration::from_millis(20)).await;
        }
    }
    last
}

/// Checks that every member has all acknowledged entries, and the same log and state.
async fn compare(
    machines: &[Machine],
    last: u64,
    acknowledged: &[Acknowledged],
) -> Result<(), String> {
    let mut first: Option<(Vec<String>, Vec<u8>)> = None;
    for Machine { id, running, .. } in machines {
        let (log, published) = running.as_ref().ok_or("it runs")?;
        let entries = log.clone().try_get_log_entries(0..=last).await;
        let entries = entries.map_err(|e| e.to_string())?;
        let log: Vec<String> =
            entries.iter().map(|entry| serde_json::to_string(entry).unwrap()).collect();
        for (index, text) in acknowledged {
            let entry = usize::try_from(*index).ok().and_then(|index| log.get(index));
            if !entry.is_some_and(|entry| entry.contains(text)) {
                return Err(format!("member {id} has lost entry {index}, which was acknowledged"));
            }
        }
        let (snapshot, history) = (published.snapshot.borrow(), published.history.read());
        let state = encode_state(&snapshot.state, &history).map_err(|e| e.to_string())?;
        let content = (log, state);
        if *first.get_or_insert_with(|| content.clone()) != content {
            return Err(format!("member {id} has another log or state than the first"));
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn acknowledged_writes_survive_power_failures_and_partitions() {
    for seed in 0..SEED_COUNT {
        let outcome = simulate(seed, None).await;
        assert_eq!(outcome, Ok(()), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn injected_bugs_are_detected() {
    let bugs = [
        Bug::AcknowledgesBeforeFlush,
        Bug::ForgetsVote,
        Bug::KeepsOverwrittenEntries,
        Bug::ReportsCommitBeforeFlush,
    ];
    for bug in bugs {
        let mut found = None;
        for seed in 0..BUG_SEED_COUNT {
            if let Err(why) = simulate(seed, Some(bug)).await {
                found = Some((seed, why));
                break;
            }
        }
        let (seed, why) = found.unwrap_or_else(|| panic!("{bug:?} is not found"));
        println!("{bug:?}, seed {seed}: {why}");
    }
}
