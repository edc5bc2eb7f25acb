//! Clients, path probes, status pollers and writers, which record what they see in a history.
//!
//! Invariant: path probes bypass Ballast, so they add nothing to the outcomes that a node judges by.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::Result;
use ballast_client::{Client, WriteOptions};
use ballast_model::diagnostic::Severity;
use ballast_model::{Diagnostic, Draft, MonitorKind, MonitorSpec};
use ballast_test_support::probe::{ProbeOptions, now_us};
use ballast_test_support::{Host, Load, LoadOptions, Origin, Probe};
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::{Interval, MissedTickBehavior, interval, timeout};

use crate::history::{Attempt, History, Member, Node, Problem, Site, Status};
use crate::layout::{MEMBERS, Mode, SITES, domain, site_of};
use crate::world::World;

const REQUEST_INTERVAL_MS: u64 = 100;
const PATH_INTERVAL_MS: u64 = 500;
/// Shorter than the first retransmission of a SYN, so that a probe tells about the moment when it began.
const PATH_TIMEOUT_MS: u64 = 950;
const STATUS_INTERVAL_MS: u64 = 1_000;
const WRITE_INTERVAL_MS: u64 = 4_000;
/// Timeout for a status or a write.
const CALL_LIMIT: Duration = Duration::from_secs(10);
/// More than the MTU, for requests and responses alike.
const PAYLOAD_BYTES: usize = 2_000;

/// The history so far, and its clock. Clones share them.
#[derive(Clone)]
pub(crate) struct Recorder {
    history: Arc<Mutex<History>>,
    start_us: u64,
}

/// Everything that observes a world, until it is dropped.
pub(crate) struct Observers {
    pub(crate) recorder: Recorder,
    mode: Mode,
    /// By site.
    clients: Vec<Probe>,
    /// By traffic node: the plain web server on its machine, and the clients' probe of it.
    fronts: Vec<(Origin, Probe)>,
    /// By member, then by traffic node.
    backs: Vec<Vec<Probe>>,
    pollers: JoinSet<()>,
    writers: JoinSet<()>,
}

impl Recorder {
    pub(crate) fn now_ms(&self) -> u64 {
        (now_us() - self.start_us) / 1_000
    }

    pub(crate) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn note(&self, text: String) {
        let at_ms = self.now_ms();
        self.history().notes.push((at_ms, text));
    }
}

impl Observers {
    /// Starts them. Clients give up on a request after `timeout_ms`.
    pub(crate) async fn start(world: &World, timeout_ms: u64) -> Result<Self> {
        let history = Arc::new(Mutex::new(empty_history(world)));
        let recorder = Recorder { history, start_us: now_us() };
        let (mut pollers, mut writers) = (JoinSet::new(), JoinSet::new());
        let path = format!("/?bytes={PAYLOAD_BYTES}&padding={}", "x".repeat(PAYLOAD_BYTES));
        let probe = |from: &Host, target: SocketAddr| {
            let (interval_ms, timeout_ms, path) = (PATH_INTERVAL_MS, PATH_TIMEOUT_MS, path.clone());
            Probe::start_with(
                from,
                &ProbeOptions { interval_ms, timeout_ms, path, ..ProbeOptions::new(target) },
            )
        };
        let traffic = (0..world.deployment.layout.traffic_count()).map(|node| world.host(node));
        let (mut fronts, mut backs, mut clients) = (Vec::new(), Vec::new(), Vec::new());
        for host in traffic.clone() {
            // The virtual servers have that port.
            host.port(world.target(0).port())?;
            let server = Origin::start(host).await?;
            let probe = probe(&world.client, server.http())?;
            fronts.push((server, probe));
        }
        for member in &world.members {
            backs.push(
                traffic.clone().map(|host| probe(host, member.http())).collect::<Result<_>>()?,
            );
        }
        for site in 0..SITES.len() {
            // With this delay, a request is in flight at every moment.
            let (target, path) =
                (world.target(site), format!("{path}&delay_ms={REQUEST_INTERVAL_MS}"));
            let keep_alive = LoadOptions {
                connections: 1,
                rate: Some(2.0),
                host_name: Some(domain(site)),
                timeout_ms,
                ..LoadOptions::new(format!("http://{target}{path}"))
            };
            pollers.spawn(poll_load(
                recorder.clone(),
                site,
                Load::start(&world.client, &keep_alive).await?,
            ));
            let options = ProbeOptions {
                target,
                interval_ms: REQUEST_INTERVAL_MS,
                timeout_ms,
                host_name: domain(site),
                path,
            };
            clients.push(Probe::start_with(&world.client, &options)?);
        }
        for (node, client) in world.clients.iter().enumerate() {
            pollers.spawn(poll_liveness(recorder.clone(), node, client.clone()));
            pollers.spawn(poll_status(recorder.clone(), node, client.clone()));
            writers.spawn(write(recorder.clone(), node, client.clone()));
        }
        Ok(Self { recorder, mode: world.deployment.mode, clients, fronts, backs, pollers, writers })
    }

    /// Whether every site has had requests in the last `length_ms`, and all that ended in that time succeeded.
    pub(crate) fn are_clients_served(&self, length_ms: u64) -> bool {
        let since_us = now_us() - length_ms * 1_000;
        self.clients.iter().all(|probe| {
            let attempts = probe.attempts_since(since_us);
            attempts.len() as u64 >= length_ms / REQUEST_INTERVAL_MS * 3 / 4
                && attempts.iter().all(|it| it.outcome.is_ok())
        })
    }

    pub(crate) async fn stop_writing(&mut self) {
        self.writers.shutdown().await;
    }

    /// Stops observing, and returns the history.
    pub(crate) async fn finish(mut self) -> History {
        self.stop_writing().await;
        self.pollers.shutdown().await;
        let mut history = std::mem::take(&mut *self.recorder.history());
        history.end_ms = self.recorder.now_ms();
        for (site, probe) in history.sites.iter_mut().zip(&self.clients) {
            site.requests = self.series(probe);
        }
        for (node, (_, probe)) in history.nodes.iter_mut().zip(&self.fronts) {
            node.front = self.series(probe);
        }
        for (member, probes) in
            history.sites.iter_mut().flat_map(|it| &mut it.members).zip(&self.backs)
        {
            member.paths = probes.iter().map(|probe| self.series(probe)).collect();
        }
        history
    }

    fn series(&self, probe: &Probe) -> Vec<Attempt> {
        let attempts = probe.attempts_since(0).into_iter().map(|attempt| {
            // A layer 4 virtual server has done its part when the member's response arrives, whatever its status.
            let failure = attempt
                .outcome
                .err()
                .filter(|it| self.mode == Mode::Proxy || !it.starts_with("HTTP/"));
            Attempt { at_ms: (attempt.begun_us - self.recorder.start_us) / 1_000, failure }
        });
        let mut attempts: Vec<_> = attempts.collect();
        attempts.sort_by_key(|it| it.at_ms);
        attempts
    }
}

/// The warnings and critical problems in a node's status, or none if it does not respond.
pub(crate) async fn problems(client: &Client) -> Option<Vec<Problem>> {
    let status = timeout(CALL_LIMIT, client.status()).await.ok()?.ok()?;
    // The lab's node.toml does not say whether the API should be reachable there.
    let counts =
        |it: &&Diagnostic| it.severity != Severity::Info && it.code != "api_on_floating_addresses";
    let problems = status.diagnostics.iter().filter(counts);
    Some(
        problems
            .map(|it| Problem {
                code: it.code.clone(),
                names: names(it),
                message: it.message.clone(),
            })
            .collect(),
    )
}

/// The names of the written resources that a node has.
pub(crate) async fn stored(client: &Client) -> Result<Vec<String>> {
    let monitors = timeout(CALL_LIMIT, client.list_all::<MonitorSpec>()).await??;
    Ok(monitors.into_iter().map(|it| it.name).collect())
}

/// The sites and virtual servers that a problem names. A pool of the same name does not count.
fn names(problem: &Diagnostic) -> Vec<String> {
    let subject =
        problem.resource.iter().filter(|it| ["site", "virtual_server"].contains(&it.kind.as_str()));
    let keys = ["site", "sites", "virtual_server", "virtual_servers"];
    let values = keys.into_iter().filter_map(|key| problem.parameters.get(key));
    let values =
        values.flat_map(|it| it.as_array().map_or(std::slice::from_ref(it), Vec::as_slice));
    subject
        .map(|it| it.name.as_str())
        .chain(values.filter_map(Value::as_str))
        .map(str::to_owned)
        .collect()
}

fn empty_history(world: &World) -> History {
    let sites = SITES.iter().enumerate().map(|(site, name)| {
        let own = MEMBERS.iter().enumerate().filter(|(member, _)| site_of(*member) == site);
        let members = own.map(|(_, name)| Member { name: (*name).to_owned(), ..Member::default() });
        Site { name: (*name).to_owned(), members: members.collect(), ..Site::default() }
    });
    let nodes =
        world.cluster.nodes.iter().map(|it| Node { name: it.name().to_owned(), ..Node::default() });
    History { sites: sites.collect(), nodes: nodes.collect(), ..History::default() }
}

fn every(interval_ms: u64) -> Interval {
    let mut ticks = interval(Duration::from_millis(interval_ms));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

async fn poll_load(recorder: Recorder, site: usize, mut load: Load) {
    let (mut ticks, mut seen) = (every(PATH_INTERVAL_MS / 2), std::collections::BTreeMap::new());
    loop {
        ticks.tick().await;
        let at_ms = recorder.now_ms();
        let report = match load.snapshot().await {
            Ok(report) => report,
            Err(error) => {
                return recorder.note(format!("the keep-alive client has stopped: {error:#}"));
            }
        };
        let new = report.failed.iter().filter(|(reason, count)| seen.get(*reason) != Some(*count));
        let new = new
            .map(|(reason, _)| Attempt { at_ms, failure: Some(format!("keep-alive: {reason}")) });
        recorder.history().sites[site].keep_alive_failures.extend(new);
        seen = report.failed;
    }
}

async fn poll_liveness(recorder: Recorder, node: usize, client: Client) {
    /// The longest hold-down after a start. A node that is still not ready then is expected to serve anyway.
    const START_LIMIT_MS: u64 = 30_000;
    let (mut ticks, mut unready_since_ms) = (every(PATH_INTERVAL_MS), None);
    loop {
        ticks.tick().await;
        let at_ms = recorder.now_ms();
        let response = timeout(Duration::from_secs(2), client.ready()).await;
        let is_unready = matches!(&response, Ok(Err(error)) if error.status().is_some());
        unready_since_ms = is_unready.then(|| unready_since_ms.unwrap_or(at_ms));
        let failure = match unready_since_ms {
            Some(since_ms) => (at_ms - since_ms < START_LIMIT_MS).then_some("starting or stopping"),
            None => (!matches!(response, Ok(Ok(_)))).then_some("no response"),
        };
        let failure = failure.map(str::to_owned);
        recorder.history().nodes[node].liveness.push(Attempt { at_ms, failure });
    }
}

async fn poll_status(recorder: Recorder, node: usize, client: Client) {
    let mut ticks = every(STATUS_INTERVAL_MS);
    loop {
        ticks.tick().await;
        if let Some(mut problems) = problems(&client).await {
            // Every write leaves the planes behind for a moment, which would fill the timeline.
            problems.retain(|it| it.code != "plane_behind");
            let at_ms = recorder.now_ms();
            recorder.history().nodes[node].statuses.push(Status { at_ms, problems });
        }
    }
}

/// Creates monitors that no pool uses, each with a new name.
async fn write(recorder: Recorder, node: usize, client: Client) {
    let (mut ticks, options) = (every(WRITE_INTERVAL_MS), WriteOptions::new());
    for number in 0..u64::MAX {
        ticks.tick().await;
        let draft =
            Draft::new(format!("write-{}-{number}", node + 1), MonitorSpec::new(MonitorKind::Tcp));
        if let Ok(Ok(_)) = timeout(CALL_LIMIT, client.put(&draft, &options)).await {
            let at_ms = recorder.now_ms();
            recorder.history().writes.push((at_ms, draft.name));
        }
    }
}
