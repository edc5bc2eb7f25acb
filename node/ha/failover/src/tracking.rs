//! What this node sees of what traffic groups track: gateways, which it asks, and devices of further
//! networks, of which the VRRP thread knows whether they have a link.
//!
//! Invariant: what can't be looked at is unknown, never lost: it takes nothing from the node.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use ballast_model::diagnostic::{HaFault, Loss};
use ballast_model::{Config, TrackedPool};
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;

use crate::Inner;
use crate::engine::{GroupPublished, Published};
use crate::kernel::{Device, NeighbourSocket};
use crate::serving::routes::DefaultRoute;
use crate::wanted::has_subnet_of;

pub(crate) mod solicit;
mod verdict;

pub(crate) use verdict::{Sighting, Verdict};

/// How often a gateway is asked.
const ASK_INTERVAL: Duration = Duration::from_millis(500);
/// How long it may take to answer; less than the interval, so that answers belong to their question.
const ANSWER_LIMIT: Duration = Duration::from_millis(400);
/// How often it is looked which gateways are to be asked.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);
/// Most gateways that are asked.
pub(crate) const GATEWAY_MAX_COUNT: usize = 64;
/// Longest frame that is an answer, with options.
const FRAME_MAX_BYTES: usize = 256;
/// Frames that are read at a time.
const BURST_MAX_COUNT: usize = 256;

/// A gateway as seen from a device.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Target {
    pub(crate) device: String,
    pub(crate) gateway: IpAddr,
}

impl Target {
    /// A gateway of a group: on the interface that has its subnet, else on the primary one.
    pub(crate) fn new(gateway: IpAddr, group: &GroupPublished, devices: &[Device]) -> Self {
        let interfaces = group.layout.interfaces.iter();
        let mut own = interfaces.filter_map(|it| devices.iter().find(|d| d.index == it.index));
        let near = own.find(|device| has_subnet_of(device, gateway, &BTreeSet::new()));
        Self { device: near.map_or(&group.device, |device| &device.name).clone(), gateway }
    }
}

/// What is seen of the gateways that are asked, and of devices.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    gateways: BTreeMap<Target, Asked>,
    /// By the device's name.
    links: BTreeMap<String, Link>,
    /// By the pool's name and the share of it that should be up.
    pools: BTreeMap<(String, u8), Pool>,
    /// For IPv4, and for IPv6.
    pub(crate) routes: [DefaultRoute; 2],
    /// For IPv4 and IPv6, that clients got no reply over a route that another node does not share.
    pub(crate) misrouted: [Option<ballast_model::diagnostic::Hindrance>; 2],
}

#[derive(Debug)]
struct Asked {
    verdict: Verdict,
    /// Why it can't be asked, in a sentence.
    obstacle: Option<String>,
    /// Whether a group lists it, as opposed to a default route naming it.
    is_listed: bool,
    stop: CancellationToken,
}

#[derive(Debug)]
struct Link {
    is_up: bool,
    /// None: since it was seen first.
    since: Option<Instant>,
}

#[derive(Debug)]
struct Pool {
    up_percent: u8,
    /// Since when there is enough of it, or not; none: since it was seen first.
    since: Option<Instant>,
}

impl Seen {
    /// How a gateway is found from a device. The first question may be under way.
    pub(crate) fn gateway(&self, target: &Target, now: Instant) -> Sighting {
        let Some(asked) = self.gateways.get(target) else { return Sighting::Unknown };
        let (device, is_ipv6) = (target.device.clone(), target.gateway.is_ipv6());
        asked.verdict.sighting(now, &Loss::NoAnswer { device, is_ipv6 })
    }

    /// Whether the first verdict about a gateway is still to come, and will come.
    pub(crate) fn is_awaited(&self, target: &Target) -> bool {
        match self.gateways.get(target) {
            Some(asked) => asked.obstacle.is_none() && asked.verdict == Verdict::default(),
            None => self.gateways.len() < GATEWAY_MAX_COUNT,
        }
    }

    /// Whether a device has a link, for how long.
    pub(crate) fn link(&self, device: &str, now: Instant) -> Sighting {
        let Some(link) = self.links.get(device) else { return Sighting::Unknown };
        let lasts = link.since.map_or(Duration::MAX, |since| now.saturating_duration_since(since));
        if link.is_up {
            Sighting::Well { lasts }
        } else {
            Sighting::Lost { lasts, loss: Loss::NoLink { device: device.to_owned() } }
        }
    }

    /// Takes in which of the devices that matter have a link.
    pub(crate) fn note_links(
        &mut self,
        config: &Config,
        node: &str,
        devices: &[Device],
        now: Instant,
    ) {
        let Some(own) = config.nodes.get(node).filter(|_| !devices.is_empty()) else { return };
        let mut links = BTreeMap::new();
        for interface in &own.spec.interfaces {
            let is_up = devices.iter().any(|device| device.name == interface.device && device.up);
            let since = match self.links.get(&interface.device) {
                None => None,
                Some(link) if link.is_up == is_up => link.since,
                Some(_) => Some(now),
            };
            links.insert(interface.device.clone(), Link { is_up, since });
        }
        self.links = links;
    }

    /// Whether enough members of a pool are up, for how long.
    pub(crate) fn pool(&self, pool: &TrackedPool, now: Instant) -> Sighting {
        let wanted_percent = pool.up_min_percent;
        let Some(seen) = self.pools.get(&(pool.pool.clone(), wanted_percent)) else {
            return Sighting::Unknown;
        };
        let lasts = seen.since.map_or(Duration::MAX, |since| now.saturating_duration_since(since));
        if seen.up_percent >= wanted_percent {
            Sighting::Well { lasts }
        } else {
            let loss = Loss::MembersDown { up_percent: seen.up_percent, wanted_percent };
            Sighting::Lost { lasts, loss }
        }
    }

    /// Takes in how much of each tracked pool is up; none where that is unknown.
    pub(crate) fn note_pools(
        &mut self,
        config: &Config,
        up_percent: impl Fn(&str) -> Option<u8>,
        now: Instant,
    ) {
        let mut pools = BTreeMap::new();
        let groups = config.vrrp_groups();
        for tracked in groups.flat_map(|group| &group.spec.tracking.pools) {
            let Some(up_percent) = up_percent(&tracked.pool) else { continue };
            let wanted = tracked.up_min_percent;
            let key = (tracked.pool.clone(), wanted);
            let since = match self.pools.get(&key) {
                None => None,
                Some(seen) if (seen.up_percent >= wanted) == (up_percent >= wanted) => seen.since,
                Some(_) => Some(now),
            };
            pools.insert(key, Pool { up_percent, since });
        }
        self.pools = pools;
    }

    /// What keeps gateways from being asked.
    pub(crate) fn obstacles(&self) -> Vec<HaFault> {
        let obstacles =
            self.gateways.iter().filter(|it| it.1.is_listed).filter_map(|(target, asked)| {
                let (gateway, error) = (target.gateway.to_string(), asked.obstacle.clone()?);
                Some(HaFault::GatewayNotWatched { gateway, error })
            });
        obstacles.collect()
    }
}

/// The gateways that the groups on this node track, from the devices that the groups are on.
pub(crate) fn targets(config: &Config, published: &Published) -> Vec<Target> {
    let mut targets = Vec::new();
    for running in &published.groups {
        let Some(group) = config.traffic_groups.get(&running.name) else { continue };
        for gateway in &group.spec.tracking.gateways {
            targets.push(Target::new(gateway.address, running, &published.devices));
        }
    }
    targets.sort();
    targets.dedup();
    targets
}

/// Asks every gateway that is tracked until the node stops; each on its own.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut looks = interval(LOOK_INTERVAL);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while inner.next_round(looks.tick()).await {
        let snapshot = inner.snapshot.load();
        let mut targets = targets(&snapshot.state.config, &inner.published.load());
        targets.truncate(GATEWAY_MAX_COUNT);
        let listed_count = targets.len();
        let mut seen = inner.seen.lock().unwrap_or_else(PoisonError::into_inner);
        targets.extend(seen.routes.iter().filter_map(|it| it.gateway.clone()));
        seen.gateways.retain(|target, asked| {
            let is_kept = targets.contains(target);
            if !is_kept {
                asked.stop.cancel();
            }
            is_kept
        });
        // In reverse, so that a listed gateway has the last word.
        for (at, target) in targets.into_iter().enumerate().rev() {
            let is_listed = at < listed_count;
            if let Some(asked) = seen.gateways.get_mut(&target) {
                asked.is_listed = is_listed;
                continue;
            }
            let stop = inner.stop.child_token();
            inner.tasks.spawn(ask_again_and_again(
                Arc::clone(&inner),
                target.clone(),
                stop.clone(),
            ));
            let asked = Asked { verdict: Verdict::default(), obstacle: None, is_listed, stop };
            seen.gateways.insert(target, asked);
        }
    }
}

async fn ask_again_and_again(inner: Arc<Inner>, target: Target, stop: CancellationToken) {
    let mut line = None;
    let mut ticks = interval(ASK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // Cancel-safe: both branches only wait.
        tokio::select! {
            () = stop.cancelled() => return,
            _ = ticks.tick() => {}
        }
        let devices = Arc::clone(&inner.published.load().devices);
        let device = devices.iter().find(|device| device.name == target.device);
        // Cancel-safe: a question that is given up leaves nothing behind.
        let answered = tokio::select! {
            () = stop.cancelled() => return,
            answered = ask(&mut line, device, target.gateway) => answered,
        };
        let mut seen = inner.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(asked) = seen.gateways.get_mut(&target).filter(|_| !stop.is_cancelled()) else {
            return;
        };
        match answered {
            Ok(is_answered) => {
                asked.verdict.note(is_answered, Instant::now());
                asked.obstacle = None;
            }
            Err(why) => asked.obstacle = Some(why),
        }
    }
}

/// A socket on a device, with what the device was when it was opened.
struct Line {
    device: u32,
    mac: [u8; 6],
    socket: NeighbourSocket,
}

/// Asks once; whether there was an answer. An error is of this node: it says nothing of the gateway.
async fn ask(
    line: &mut Option<Line>,
    device: Option<&Device>,
    gateway: IpAddr,
) -> Result<bool, String> {
    // Nothing is reached through a device that is away.
    let Some(device) = device.filter(|device| device.up) else { return Ok(false) };
    let question = solicit::question(device, gateway)?;
    let is_current = |line: &Line| line.device == device.index && line.mac == device.mac;
    if !line.as_ref().is_some_and(is_current) {
        let refused = |error: io::Error| {
            format!(
                "cannot open a packet socket on {}: {error}; the process needs CAP_NET_RAW",
                device.name
            )
        };
        let socket = NeighbourSocket::open(device, gateway).map_err(refused)?;
        *line = Some(Line { device: device.index, mac: device.mac, socket });
    }
    let Some(Line { socket, .. }) = line else { return Ok(false) };
    let answered = question_and_answer(socket, &question, gateway).await;
    if answered.is_err() {
        // The device goes or comes back; a socket of before may be of no use.
        *line = None;
    }
    Ok(answered.unwrap_or(false))
}

async fn question_and_answer(
    socket: &NeighbourSocket,
    question: &[u8],
    gateway: IpAddr,
) -> io::Result<bool> {
    // Late answers to earlier questions.
    is_answered(socket, gateway)?;
    socket.send(question)?;
    let mut buffer = [0; FRAME_MAX_BYTES];
    let answer = async {
        loop {
            let length = socket.next(&mut buffer).await?;
            if solicit::is_answer(&buffer[..length], gateway) {
                return Ok(true);
            }
        }
    };
    match timeout(ANSWER_LIMIT, answer).await {
        Ok(answered) => answered,
        // What came while this task had to wait for its turn came in time.
        Err(_) => is_answered(socket, gateway),
    }
}

/// Reads what waits; whether the gateway's answer was among it.
fn is_answered(socket: &NeighbourSocket, gateway: IpAddr) -> io::Result<bool> {
    let mut buffer = [0; FRAME_MAX_BYTES];
    let mut answered = false;
    for _ in 0..BURST_MAX_COUNT {
        let Some(length) = socket.receive(&mut buffer)? else { break };
        answered |= solicit::is_answer(&buffer[..length], gateway);
    }
    Ok(answered)
}

#[cfg(test)]
mod tests;
