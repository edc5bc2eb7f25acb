//! The loaded XDP program. Keeps its maps in sync with the configuration and the runtime state.
//!
//! Invariant: only applying a configuration blocks the thread for long. Flows are scanned in batches, and the longer it
//! takes to poll the counters, the less often they are polled.

use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ballast_balance::{Member, PoolMap};
use ballast_l4_packet::layout::{Flow, FlowKey, SAMPLE_MAX_BYTES, Settings, flow_flags};
use ballast_model::packets::FiveTuple;
use ballast_model::{Message, Mode, Snapshot, Transport};
use tokio::task::JoinHandle;

use crate::ageing::{self, Round, Step};
use crate::attach::turn::AttachTurn;
use crate::attach::{self, Attachments};
use crate::image::changes::Changes;
use crate::image::listeners::protocol;
use crate::image::pools::Conditions;
use crate::image::{Image, ImageInputs, Served};
use crate::maps::{ByMember, Maps};
use crate::network::Network;
use crate::options::KernelOptions;
use crate::ownership::Ownership;
use crate::pins::Pins;
use crate::program::Program;
use crate::routes::{NextHop, Reachability};
use crate::shortfall::Shortfall;
use crate::store::{FlowStore, monotonic_s};
use crate::tally::Tally;
use crate::upkeep::Upkeep;
use crate::watch::{Counters, Watch};

pub(crate) mod connections;
mod devices;
mod gating;
pub(crate) mod handshakes;
mod leaving;
mod limits;
mod loading;
mod outcomes;
mod report;
pub(crate) mod sysctls;

use devices::Recovery;
use gating::Gating;
use handshakes::Handshakes;
use loading::SetAside;
pub(crate) use loading::{LoadError, sweep};
pub(crate) use report::unserved;
use sysctls::{Needs, Sysctls};

/// Interval between polls of the members and counters.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between rebuilds of `BLOCKS` after network lists have changed.
const BLOCK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the neighbour table is checked for stale return hops.
const NEIGHBOUR_INTERVAL: Duration = Duration::from_millis(500);
/// Minimum time that a removed member keeps its index, because a peer may be about to sync its flows.
const MEMBER_GRACE: Duration = Duration::from_secs(3);
/// Polling may use 1/50 of the thread's time. Ageing may use 1/20, unless it is falling behind.
const POLL_SHARE: u32 = 50;
const AGEING_SHARE: u32 = 20;
/// Per-CPU limit on the ICMP errors and fragments that are processed each second.
const BUDGET_PER_S: u32 = 20_000;

/// The loaded XDP program, with its maps and links.
pub(crate) struct Forwarding {
    program: Program,
    pub(crate) maps: Arc<Maps>,
    pins: Option<Pins>,
    events: JoinHandle<()>,
    pub(crate) image: Image,
    network: Network,
    attachments: Attachments,
    /// Set while this node's links come back from a reset.
    recovery: Option<Recovery>,
    /// Why devices that have the XDP program lose packets.
    device_errors: Vec<Message>,
    pub(crate) shortfall: Option<Shortfall>,
    sysctls: Sysctls,
    needed_sysctls: Needs,
    handshakes: Handshakes,
    gating: Gating,
    /// The uids of the pools whose tables do not reflect the latest ejections yet.
    ejections_changed: HashSet<String>,
    /// The index of the configuration for which the interfaces were last selected.
    attached_index: u64,
    settings: Settings,
    watch: Watch,
    tally: Tally,
    round: Option<Round>,
    round_number: u64,
    /// Two earlier rounds, which ended at least [`MEMBER_GRACE`] apart, and when the later one did.
    grace_rounds: (u64, u64, Instant),
    /// Whether the next round skips the pause.
    is_round_urgent: bool,
    ownership: Ownership,
    /// The pools that the kernel should forward to, but that this node has no route to.
    pub(crate) unrouted_pools: Arc<HashSet<String>>,
    upkeep: Upkeep,
    /// Errors about entries that did not fit in the maps, or could not be written.
    problems: Vec<String>,
    /// Persistent warnings, for example about why the XDP program cannot be pinned.
    notes: Vec<String>,
    /// By index into `SERVICES`: the number of drops from port exhaustion, and when that number last increased.
    port_shortages: std::collections::HashMap<u32, (u64, Instant)>,
    due: Due,
    /// Whether another process had attached its program.
    has_predecessor: bool,
    set_aside: SetAside,
    /// Whether all tail call programs are loaded, and this program has replaced the previous one.
    is_fully_loaded: bool,
}

/// The next deadline of each periodic task.
#[derive(Debug)]
struct Due {
    poll: Instant,
    ageing: Instant,
    /// The deadline for ageing if the next round is urgent.
    urgent_ageing: Instant,
    neighbours: Instant,
    attach: Instant,
    blocks: Instant,
}

/// A configuration, with everything that is needed to apply it.
#[derive(Clone, Copy)]
pub(crate) struct ApplyContext<'a> {
    pub(crate) options: &'a KernelOptions,
    pub(crate) snapshot: &'a Snapshot,
    pub(crate) pools: &'a PoolMap,
    pub(crate) store: &'a FlowStore,
    pub(crate) turn: &'a AttachTurn,
    /// Whether a node that has no predecessor is applying its first configuration.
    pub(crate) is_starting: bool,
}

impl Forwarding {
    /// Applies a configuration. `local` lists the UDP sessions that stay with user-space workers.
    pub(crate) fn follow(&mut self, context: ApplyContext<'_>, local: &[FiveTuple]) {
        self.look_up_routes(&members(context));
        self.renew_ownership(context);
        let was_any_deleted = self.image.is_any_deleted();
        let (changes, mut problems) = {
            let inputs = inputs(context, &self.network, &self.watch, self.round_number);
            self.image.follow(&inputs)
        };
        self.leave_to_workers(local);
        self.update_gate(context);
        problems.extend(self.write(&changes));
        let stale = self.image.take_stale_lists();
        if !stale.is_empty()
            && let Err(error) = self.maps.remove_lists(&stale)
        {
            tracing::warn!(%error, "cannot remove unused networks from the eBPF maps");
        }
        let is_new = |problem: &&String| !self.problems.contains(problem);
        problems.iter().filter(is_new).for_each(|problem| tracing::warn!("{problem}"));
        self.problems = problems;
        self.note_names(context);
        self.refresh_leaving(context);
        if self.image.is_any_deleted() && !was_any_deleted {
            // Restart the round, so that it also removes the deleted virtual servers' flows that it has already passed.
            self.round = None;
            self.due.ageing = Instant::now();
        }
        // Pool updates are frequent and need no reattachment. Route changes are monitored separately.
        if std::mem::replace(&mut self.attached_index, context.snapshot.index)
            != context.snapshot.index
        {
            self.sweep_scans();
            self.attach(context);
        }
        self.note_unrouted_pools();
    }

    /// Finds the pools without a route to any member. Unless they have monitors, nothing else would cause a failover.
    fn note_unrouted_pools(&mut self) {
        let routes = &self.network.routes;
        let lacks_route = |it: &Arc<Member>| {
            let address = it.address.ip();
            routes.to(address) == Reachability::Unreachable && !routes.is_local(address)
        };
        let pools = self.image.pools().all().map(|(_, pool, _)| pool);
        let unrouted =
            pools.filter(|it| !it.members().is_empty() && it.members().iter().all(lacks_route));
        self.unrouted_pools = Arc::new(unrouted.map(|it| it.name().to_owned()).collect());
    }

    fn look_up_routes(&mut self, members: &HashSet<IpAddr>) {
        if let Err(error) = self.network.add_members(members) {
            tracing::warn!(%error, "route lookup for members failed");
        }
    }

    /// Publishes the mapping between map indexes and names. Without virtual servers there are no flows to sync.
    fn note_names(&self, context: ApplyContext<'_>) {
        let is_used = !self.image.is_empty() || is_wanted(context.snapshot);
        context.store.note_names(Some(&self.image), is_used);
    }

    /// Updates which floating addresses the node holds.
    fn renew_ownership(&mut self, context: ApplyContext<'_>) {
        let ownership = Ownership::of(&context.snapshot.state.config, &self.network.devices);
        if ownership.has_gained(&self.ownership) {
            self.tally.take_over();
            self.round.iter_mut().for_each(|round| round.tally.take_over());
        }
        self.is_round_urgent |= ownership != self.ownership;
        self.ownership = ownership;
    }

    /// Whether other nodes hold all addresses of this part of a virtual server.
    fn is_served_elsewhere(&self, served: &Served) -> bool {
        served.part.addresses.iter().all(|it| self.ownership.is_held_elsewhere(*it))
    }

    /// Schedules an immediate poll, because members have changed.
    pub(crate) fn poll_now(&mut self) {
        self.due.poll = Instant::now();
    }

    /// Runs the periodic work that is due. Returns the next deadline, or an error if the XDP program failed to load.
    pub(crate) fn tick(&mut self, context: ApplyContext<'_>) -> Result<Instant, String> {
        self.complete()?;
        let now = Instant::now();
        if now >= self.due.poll {
            self.poll(context);
            self.due.poll = now + POLL_INTERVAL.max(now.elapsed() * POLL_SHARE);
        }
        if now >= self.due.attach {
            self.attach(context);
        }
        if self.is_round_urgent {
            self.due.ageing = self.due.ageing.min(self.due.urgent_ageing);
        }
        if now >= self.due.ageing {
            let begun = Instant::now();
            let step = self.age(context);
            // If ended flows fill the table, the kernel evicts established flows that are idle.
            let rest = begun.elapsed() * if step.is_behind { 1 } else { AGEING_SHARE };
            self.due.urgent_ageing = begun + rest;
            self.due.ageing =
                begun + if step.is_last { rest.max(self.round_pause()) } else { rest };
        }
        self.maintain_gate(context);
        self.upkeep.tick(&self.maps, &self.image, context.store);
        if now >= self.due.blocks {
            self.due.blocks = now + BLOCK_INTERVAL;
            let changes = self.image.rebuild_blocks();
            self.write_and_report(&changes);
        }
        Ok(self.due.poll.min(self.due.ageing))
    }

    /// Polls the members, the counters and the network.
    fn poll(&mut self, context: ApplyContext<'_>) {
        self.watch.ejected = self.handshakes.ejected().collect();
        let now_ms = ballast_clock::now_ms();
        if self.image.next_change_ms().is_some_and(|at_ms| at_ms <= now_ms) {
            // A temporary network in a region has expired.
            self.follow(context, &[]);
        }
        let has_route_changes = self.renew_network(context);
        if has_route_changes {
            self.note_unrouted_pools();
        }
        self.add_orphans(context);
        self.refresh_leaving(context);
        self.recover(context);
        self.sysctls.check(&self.needed_sysctls);
        let mut full = self.watch_load(now_ms);
        // Ejected members leave the lookup tables in the same way as members at their connection limit.
        self.watch.full.extend(self.handshakes.ejected());
        full.extend(self.ejections_changed.drain());
        let changes = {
            let inputs = inputs(context, &self.network, &self.watch, self.round_number);
            self.image.refresh(&inputs, |uid| has_route_changes || full.contains(uid))
        };
        self.write_and_report(&changes);
        self.network.keep_neighbours();
        let now = Instant::now();
        let is_nat = |served: &Served| served.resource.spec.mode == Mode::Nat;
        if now >= self.due.neighbours && self.image.served().any(is_nat) {
            self.is_round_urgent |= self.network.check_return_hops();
            self.due.neighbours = now + NEIGHBOUR_INTERVAL.max(now.elapsed() * POLL_SHARE);
        }
        self.set_clock();
    }

    /// Processes changes to devices and routes, and returns whether the route to any member changed.
    fn renew_network(&mut self, context: ApplyContext<'_>) -> bool {
        match self.network.is_stale() {
            Ok(false) => return false,
            Ok(true) => {}
            Err(error) => tracing::debug!(%error, "cannot read network change notifications"),
        }
        let mut members = members(context);
        members.extend(self.image.pools().leaving().map(|(_, it)| IpAddr::from(it.address)));
        let has_route_changes = self.network.renew(&members).unwrap_or_else(|error| {
            tracing::debug!(%error, "cannot read interfaces and routes");
            false
        });
        self.renew_ownership(context);
        if let Err(error) = self.maps.set_own_macs(&self.network.links) {
            let note =
                format!("writing the node's MAC addresses for the XDP program failed: {error}");
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
        }
        let frames = attach::frames(&self.network.links);
        if let Err(error) = self.maps.set_links(&frames) {
            let note = format!("cannot write the VLAN configuration for the XDP program: {error}");
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
        }
        self.gating.version = None;
        self.due.attach = Instant::now();
        has_route_changes
    }

    /// Turns SYN cookies on or off, and enforces connection limits. Returns the pools in which a member reached its
    /// limit or fell below it.
    fn watch_load(&mut self, now_ms: u64) -> HashSet<String> {
        let Ok((services, members)) = self.counters() else { return HashSet::new() };
        let counters = Counters { services: &services, members: &members };
        let mut runtime_states =
            self.watch.update_states(&self.image, &self.tally, counters, now_ms);
        if !self.program.is_ready() && !self.has_predecessor {
            // The programs for SYN cookies are not loaded yet.
            runtime_states
                .values_mut()
                .for_each(|runtime_state| runtime_state.asks_cookies = false);
        }
        let changes = self.image.update_states(&runtime_states);
        self.write_and_report(&changes);
        self.watch.limit(&self.image, &self.tally, &members)
    }

    fn counters(&self) -> std::io::Result<(Vec<ballast_l4_packet::layout::Counts>, ByMember)> {
        let services = self.maps.counts(self.image.service_end())?;
        let has_limits = self.image.has_limits();
        let members = if has_limits {
            self.maps.member_counts(self.image.member_ranges())?
        } else {
            ByMember::default()
        };
        Ok((services, members))
    }

    /// The least time until the next round of ageing.
    fn round_pause(&self) -> Duration {
        let is_awaited = self.image.has_limits() || self.image.is_any_leaving();
        ageing::pause(self.tally.flow_count, self.maps.flows.max_count(), is_awaited)
    }

    /// Runs the next step of ageing.
    fn age(&mut self, context: ApplyContext<'_>) -> Step {
        let failed = Step { is_last: true, ..Step::default() };
        let mut round = match self.round.take() {
            Some(round) => round,
            None => {
                self.round_number += 1;
                self.is_round_urgent = false;
                match Round::begin(self.round_number, &self.maps, &self.image) {
                    Ok(mut round) => {
                        round.handshakes = self.handshakes.census();
                        round.stale_macs = self.network.return_hops.stale();
                        round
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot read the flow table");
                        return failed;
                    }
                }
            }
        };
        let tell = |ended| context.store.tell([ended]);
        let step = match round.step(&self.maps, &self.image, &self.ownership, monotonic_s(), tell) {
            Ok(step) => step,
            Err(error) => {
                tracing::warn!(%error, "cannot read the flow table");
                return failed;
            }
        };
        if !step.is_last {
            self.round = Some(round);
            return step;
        }
        self.network.return_hops.settle(&round.stale_macs);
        let (_, later, ended) = self.grace_rounds;
        if ended.elapsed() >= MEMBER_GRACE {
            self.grace_rounds = (later, round.number, Instant::now());
        }
        round.seen.grace_round = Some(self.grace_rounds.0);
        let changes = self.image.end_round(round.number, &round.seen);
        let has_name_changes =
            !changes.names.services.is_empty() || !changes.names.members.is_empty();
        self.write_and_report(&changes);
        if has_name_changes {
            self.note_names(context);
        }
        self.tally = round.tally;
        let counted = self.maps.counts(self.image.service_end());
        let counted =
            counted.and_then(|it| Ok((it, self.maps.member_counts(self.image.member_ranges())?)));
        if let Ok((services, members)) = counted {
            self.judge_handshakes(round.handshakes, (&services, &members));
            self.tally.close(services, members);
        }
        step
    }

    /// Inserts `LOCAL` flows, so that the packets of these UDP sessions still reach the workers that own them.
    fn leave_to_workers(&self, clients: &[FiveTuple]) {
        let mut by_address = std::collections::HashMap::<IpAddr, Vec<_>>::new();
        let is_udp = |served: &&Served| {
            served.resource.spec.protocol.transport() == Transport::Udp && served.left.is_none()
        };
        for served in self.image.served().filter(|_| !clients.is_empty()).filter(is_udp) {
            for address in &served.part.addresses {
                by_address.entry(*address).or_default().push(served);
            }
        }
        // A session at an address that has moved is stale: its client has another member by now.
        let clients =
            clients.iter().filter(|it| !self.ownership.is_held_elsewhere(it.destination.ip()));
        let flows = clients.filter_map(|client| {
            let servers = by_address.get(&client.destination.ip())?;
            let port = client.destination.port();
            let served = servers.iter().find(|served| served.resource.spec.has_port(port))?;
            let flow = Flow {
                service: served.index,
                seen_s: monotonic_s(),
                flags: flow_flags::LOCAL,
                ..Flow::default()
            };
            Some((key(client), flow))
        });
        let udp = protocol(Transport::Udp);
        let count =
            flows.filter(|(key, flow)| !self.maps.flows.enter(udp, key, flow, false)).count();
        if count > 0 {
            tracing::warn!(
                count,
                "cannot add some user-space UDP sessions to the flow table; they may move to other members"
            );
        }
    }

    /// Starts neighbour resolution for the next hops that the XDP program could not resolve.
    pub(crate) fn seek_neighbours(&mut self, hops: impl IntoIterator<Item = NextHop>) {
        hops.into_iter().for_each(|hop| self.network.seek(hop));
    }

    /// Captures one in `of` packets of a virtual server, or stops the capture if `uid` is `None`.
    pub(crate) fn sample(&mut self, uid: Option<&str>, of: u32) -> Result<(), String> {
        let index = match uid {
            Some(uid) => {
                // Only one part can be captured. Prefer one whose clients come to this node.
                let parts =
                    self.image.served().filter(|it| it.resource.uid == uid && it.left.is_none());
                let served = parts.min_by_key(|it| (self.is_served_elsewhere(it), it.part.number));
                served.ok_or("the virtual server is not served by the kernel")?.index
            }
            None => 0,
        };
        self.settings.sampled_service = index;
        self.settings.sampled_of = of.max(1);
        self.settings.sampled_bytes = SAMPLE_MAX_BYTES as u32;
        self.maps.set_settings(&self.settings).map_err(|error| error.to_string())
    }

    /// Whether a packet capture is running.
    pub(crate) fn is_sampling(&self) -> bool {
        self.settings.sampled_service != 0
    }

    /// Updates the offset to Unix time, which nodes need to validate each other's SYN cookies.
    fn set_clock(&mut self) {
        let wall_s = u32::try_from(ballast_clock::since_epoch().as_secs()).unwrap_or(0);
        let offset_s = wall_s.wrapping_sub(monotonic_s());
        // Tolerate one second, because the two clocks are not read at the same instant.
        if self.settings.clock_offset_s.abs_diff(offset_s) > 1 {
            self.settings.clock_offset_s = offset_s;
            if let Err(error) = self.maps.set_settings(&self.settings) {
                tracing::warn!(%error, "cannot update the XDP program's clock offset");
            }
        }
    }

    fn write_and_report(&mut self, changes: &Changes) {
        for problem in self.write(changes) {
            if !self.problems.contains(&problem) {
                tracing::warn!("{problem}");
                self.problems.push(problem);
            }
        }
    }

    /// Writes changes to the maps, and updates the settings so that the XDP program sees them. Returns any errors.
    fn write(&mut self, changes: &Changes) -> Vec<String> {
        let mut problems = self.maps.write(changes);
        // Flows that the old tables gave have to be synced before a failover.
        self.is_round_urgent |= !changes.services.is_empty();
        let before = self.settings;
        if changes.has_listener_changes() {
            self.settings.listeners_epoch = self.settings.listeners_epoch.wrapping_add(1).max(1);
        }
        if changes.has_address_changes {
            self.image.enter_addresses(&mut self.settings);
        }
        if self.settings != before {
            let written = self.maps.set_settings(&self.settings);
            problems.extend(
                written
                    .err()
                    .map(|error| format!("cannot write the XDP program's settings: {error}")),
            );
        }
        problems
    }
}

/// Whether a virtual server is to be served by the kernel.
pub(crate) fn is_wanted(snapshot: &Snapshot) -> bool {
    let mut servers = snapshot.state.config.virtual_servers.iter();
    servers.any(|server| server.spec.enabled && server.spec.mode.forwards_packets())
}

/// Collects the inputs of the image.
fn inputs<'a>(
    context: ApplyContext<'a>,
    network: &'a Network,
    watch: &'a Watch,
    round: u64,
) -> ImageInputs<'a> {
    let now_ms = ballast_clock::now_ms();
    ImageInputs {
        config: &context.snapshot.state.config,
        pools: context.pools,
        conditions: Conditions {
            routes: &network.routes,
            full: &watch.full,
            ejected: &watch.ejected,
            now_ms,
            round,
        },
        node_id: context.options.node_id,
    }
}

/// The addresses of members that the kernel sends packets to.
fn members(context: ApplyContext<'_>) -> HashSet<IpAddr> {
    let servers = context.snapshot.state.config.virtual_servers.iter();
    let served = servers.filter(|it| it.spec.enabled && it.spec.mode.forwards_packets());
    let names = served.flat_map(|it| crate::image::services::pools(&it.spec));
    let names: HashSet<&str> = names.collect();
    let pools = names.into_iter().filter_map(|name| context.pools.get(name));
    pools.flat_map(|pool| pool.members()).map(|member| member.address.ip()).collect()
}

fn key(client: &FiveTuple) -> FlowKey {
    FlowKey {
        source: client.source.ip().into(),
        destination: client.destination.ip().into(),
        source_port: client.source.port().to_be(),
        destination_port: client.destination.port().to_be(),
    }
}
