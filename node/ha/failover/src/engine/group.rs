//! One traffic group on this node: its machine, and what carries its effects out.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use ballast_vrrp::wire::{self, Datagram, DropReason, Received, Signature, Verifier};
use ballast_vrrp::{
    ConfigError, Effect, GroupMachine, Input, LEAVING_PRIORITY, NodeId, Note, Reason, Standing,
    State, Time, Transition, Unable,
};

use super::Shell;
use super::grace::{Grace, Neighbour};
use super::owner::Claims;
use super::recorder::Recorder;
use super::refusal::Refusal;
use super::virtual_mac::Homes;
use crate::kernel;
use crate::wanted::GroupPlan;

mod action;
mod addresses;
mod foreign;
mod leases;
mod ownership;
mod published;
mod sending;

use action::Action;
use foreign::ForeignOwner;
use ownership::Ownership;
pub(crate) use published::{Counters, Published};

/// What the thread tells the control side; lost where that side is too slow.
#[derive(Debug)]
pub(crate) enum Report {
    Transition {
        group: String,
        transition: Transition,
        steps: Vec<Step>,
        at: Time,
    },
    /// Another node owns the group now, and its addresses are still here.
    Left(Left),
    Note {
        group: String,
        note: Note,
    },
    /// The configuration of that index is carried out.
    Applied {
        index: u64,
    },
}

/// Addresses whose clients are to finish with the owner before.
#[derive(Debug)]
pub(crate) struct Left {
    pub(crate) group: String,
    pub(crate) addresses: Vec<IpAddr>,
    /// The owner now.
    pub(crate) to: NodeId,
}

/// Something that was done, and how long after the decision.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) what: Action,
    pub(crate) after: Duration,
    pub(crate) error: Option<String>,
}

/// How much longer a new process listens if it hears no owner, in ms. Advertisements may be blocked, and the reports that
/// kept the old process from taking over arrive only after the upgrade.
const UPGRADE_LISTEN_MS: u32 = 5_000;

/// What started a group in this process.
#[derive(Clone, Copy)]
pub(crate) enum Beginning {
    Startup,
    Upgrade,
    /// A change of the configuration, which the other nodes may learn of later.
    Change,
}

/// A group that runs here.
pub(crate) struct Running {
    name: String,
    plan: GroupPlan,
    homes: Homes,
    /// Devices with virtual MACs that were set up.
    raised: BTreeSet<u32>,
    machine: GroupMachine,
    recorder: Recorder,
    /// As the control side sees the node; none before it said so.
    standing: Option<Standing>,
    /// Why the group can't run on the devices that there are.
    missing: Option<String>,
    refusal: Refusal,
    /// The device and prefix length that each address was added with: the kernel needs both to remove it.
    added: BTreeMap<IpAddr, (u32, u8)>,
    ownership: Ownership,
    heard: Vec<Received>,
    claims: Claims,
    grace: Grace,
    /// Who has just asked this node to take over.
    owner_before: Option<NodeId>,
    beginning: Beginning,
    foreign: ForeignOwner,
    /// What the brake allowed at the last standing.
    may_volunteer: bool,
    counters: Counters,
    is_changed: bool,
}

impl Running {
    pub(crate) fn start(
        name: String,
        plan: GroupPlan,
        homes: Homes,
        standing: Option<Standing>,
        beginning: Beginning,
        shell: &mut Shell,
    ) -> Result<Self, ConfigError> {
        let machine = GroupMachine::new(plan.machine.clone(), kernel::monotonic())?;
        let link_up = plan.link_up;
        let mut running = Self {
            name,
            plan,
            homes,
            raised: BTreeSet::new(),
            recorder: Recorder::new(&machine),
            machine,
            standing,
            missing: None,
            refusal: Refusal::default(),
            added: BTreeMap::new(),
            ownership: Ownership::default(),
            heard: Vec::new(),
            claims: Claims::default(),
            grace: Grace::default(),
            owner_before: None,
            beginning,
            foreign: ForeignOwner::default(),
            may_volunteer: false,
            counters: Counters::default(),
            is_changed: true,
        };
        running.prepare_relays(shell);
        running.give_standing(shell);
        running.handle(if link_up { Input::LinkUp } else { Input::LinkDown }, shell);
        Ok(running)
    }

    pub(crate) fn state(&self) -> State {
        self.machine.state()
    }

    pub(crate) fn plan(&self) -> &GroupPlan {
        &self.plan
    }

    pub(crate) fn next_deadline(&self) -> Option<Time> {
        let others = self.refusal.until().into_iter().chain(self.grace.deadline());
        self.machine.next_deadline().into_iter().chain(others).min()
    }

    /// What is wrong with it here, in a sentence.
    pub(crate) fn problem(&self) -> Option<String> {
        self.refusal.why().map(|why| format!("traffic group {}: {why}", self.name))
    }

    /// Whether something happened that readers of the status wait for.
    pub(crate) fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.is_changed)
    }

    /// Applies a changed configuration or changed interfaces without giving the group up.
    pub(crate) fn set_plan(&mut self, plan: GroupPlan, homes: Homes, shell: &mut Shell) {
        self.homes = homes;
        if plan == self.plan {
            return;
        }
        let before = std::mem::replace(&mut self.plan, plan);
        let (was_up, is_other_machine) = (before.link_up, before.machine != self.plan.machine);
        if is_other_machine {
            // Other addresses are another question.
            self.refusal.end();
            self.give_standing(shell);
            self.handle(Input::ConfigChanged(Box::new(self.plan.machine.clone())), shell);
            for instance in self.plan.machine.instances.clone() {
                let (family, source) = (instance.family, Some(instance.source));
                self.handle(Input::AddressChanged { family, source }, shell);
            }
        }
        if self.plan.link_up != was_up {
            let link = if self.plan.link_up { Input::LinkUp } else { Input::LinkDown };
            self.handle(link, shell);
        }
        if self.plan.layout != before.layout {
            self.follow_layout(&before.layout, shell);
        }
    }

    pub(crate) fn set_standing(&mut self, standing: Standing, shell: &mut Shell) {
        if self.standing != Some(standing) {
            self.standing = Some(standing);
            self.give_standing(shell);
        }
    }

    pub(crate) fn set_missing(&mut self, missing: Option<String>, shell: &mut Shell) {
        let changes = missing.is_some() != self.missing.is_some();
        self.missing = missing;
        if changes {
            self.give_standing(shell);
        }
    }

    /// Tells the machine how fit the node is, all things considered.
    pub(crate) fn give_standing(&mut self, shell: &mut Shell) {
        let Some(mut standing) = self.standing else { return };
        if self.missing.is_some() && standing.unable.is_none() {
            standing.unable = Some(Unable::InterfaceMissing);
        }
        if self.refusal.until().is_some() && standing.unable.is_none() {
            standing.unable = Some(Unable::KernelRefused);
        }
        match self.beginning {
            Beginning::Startup => standing.begin_after_ms = 0,
            Beginning::Upgrade => standing.begin_after_ms = UPGRADE_LISTEN_MS,
            Beginning::Change => {}
        }
        self.may_volunteer = shell.may_volunteer();
        standing.may_volunteer &= self.may_volunteer;
        if shell.is_leaving || self.plan.layout.is_impaired() {
            // Others take over, and are there before this one lets go. If an interface is down on all nodes, the
            // group stays, and its other networks are still served.
            standing.priority = LEAVING_PRIORITY;
        }
        self.handle(Input::Standing(standing), shell);
    }

    /// Takes in a datagram; acted on by [`Running::act_on_heard`].
    pub(crate) fn hear(&mut self, datagram: &kernel::Datagram, verifier: &mut Verifier) {
        let is_guarded = self.plan.machine.signed && self.plan.peers.is_some();
        let datagram = Datagram {
            source: datagram.source,
            destination: datagram.destination,
            // Unicast peers may be some hops away; signatures guard there.
            hop_limit: (!is_guarded).then_some(datagram.hop_limit),
            payload: &datagram.payload,
        };
        let decoded = wire::decode(&datagram, Some(verifier));
        if self.plan.machine.foreign_routers.contains(&datagram.source) {
            let is_rival = match &decoded {
                Ok(_) => self.machine.state() == State::Active,
                Err(_) => true,
            };
            self.foreign.note(datagram.source, is_rival, kernel::monotonic());
        }
        match decoded {
            Ok(received) => {
                self.counters.received_total += 1;
                self.heard.push(received);
            }
            Err(reason) => self.count_drop(reason),
        }
    }

    pub(crate) fn act_on_heard(&mut self, shell: &mut Shell) {
        for received in std::mem::take(&mut self.heard) {
            self.tell_brake(shell);
            self.handle(Input::Advertisement(received), shell);
        }
    }

    /// Sends the owner's advertisement if it is due, and does nothing that takes long.
    pub(crate) fn advertise_if_due(&mut self, shell: &mut Shell) {
        let is_due = self.machine.next_deadline().is_some_and(|at| at <= kernel::monotonic());
        if is_due && self.machine.state() == State::Active {
            self.handle(Input::Tick, shell);
        }
    }

    /// Does what is due. The sockets were last read at `drained_at`, so a standby knows of no silence after that.
    pub(crate) fn tick(&mut self, drained_at: Time, shell: &mut Shell) {
        let gone = self.grace.expire(kernel::monotonic());
        self.is_changed |= !gone.is_empty();
        self.release_lingering(gone, shell);
        self.is_changed |= self.ownership.tick(kernel::monotonic());
        if self.refusal.has_paused(kernel::monotonic()) {
            self.give_standing(shell);
        }
        let known_until =
            if self.state() == State::Active { kernel::monotonic() } else { drained_at };
        if self.next_deadline().is_some_and(|deadline| deadline <= known_until) {
            self.tell_brake(shell);
            self.handle(Input::Tick, shell);
        }
    }

    /// Notes where another node is reached.
    pub(crate) fn note_neighbour(&mut self, node_id: NodeId, neighbour: Neighbour) {
        self.grace.note_neighbour(node_id, neighbour);
    }

    /// Takes the group over as an operator says, from that node where it is known.
    pub(crate) fn take_over(&mut self, from: Option<(NodeId, Neighbour)>, shell: &mut Shell) {
        self.owner_before = from.map(|(node_id, neighbour)| {
            self.grace.note_neighbour(node_id, neighbour);
            node_id
        });
        self.handle(Input::TakeOver, shell);
        self.owner_before = None;
    }

    /// Gives the group to that node, as an operator says.
    pub(crate) fn hand_over(&mut self, to: NodeId, shell: &mut Shell) {
        self.claims.expect_owner(to, kernel::monotonic());
        self.handle(Input::HandOver, shell);
    }

    /// The owner before has no clients any more. Whoever has still not heard of the move hears it now, while that node has
    /// the addresses.
    pub(crate) fn stop_relay(&mut self, to: NodeId, shell: &mut Shell) {
        if !self.grace.stop_relay(to) {
            return;
        }
        self.is_changed = true;
        if self.machine.state() == State::Active {
            let announced = self.announce(self.plan.machine.announce.repeat_count, shell);
            self.counters.failures_total += u64::from(announced.is_err());
        }
    }

    /// Lets addresses go whose clients have finished.
    pub(crate) fn stop_lingering(&mut self, shell: &mut Shell) {
        let left = self.grace.stop_lingering();
        self.is_changed |= !left.is_empty();
        self.release_lingering(left, shell);
    }

    /// Another group may have moved here a moment ago: the brake counts as it is when it matters.
    fn tell_brake(&mut self, shell: &mut Shell) {
        if self.may_volunteer != shell.may_volunteer() {
            self.give_standing(shell);
        }
    }

    /// The new owner where the group moves between two nodes that are both there, and this one keeps its addresses for a
    /// while; where it is the new owner, it passes on to the one before. `is_peer_heard`: by what a node of the
    /// cluster said.
    fn begin_grace(
        &mut self,
        effects: &[Effect],
        (is_peer_heard, is_leaving): (bool, bool),
        now: Time,
        steps: &mut Vec<Step>,
    ) -> Option<NodeId> {
        let moved = effects.iter().find_map(|effect| match effect {
            Effect::Notify(transition) => Some(transition),
            _ => None,
        });
        // A virtual MAC is reached at the new owner from the first frame on, and must be nowhere else.
        let moved = moved.filter(|_| self.plan.virtual_mac_alias.is_none())?;
        let heard = self.owner_before.or(moved.facts.heard.and_then(|heard| heard.node_id));
        if moved.from == State::Active {
            self.grace.leave_to(heard);
        }
        if moved.to == State::Active
            && moved.reason.leaves_owner_alive()
            && let Some(heard) = heard
            && let Some(begun) =
                self.grace.relay(heard, (&self.plan.layout, self.plan.is_gateway), now)
        {
            // Whoever may not, such as a process without CAP_BPF, takes over all the same.
            let error = begun.err().map(|error| error.to_string());
            let after = kernel::monotonic().since(now);
            steps.push(Step { what: Action::Relay, after, error });
        }
        let gives_in =
            matches!(moved.reason, Reason::HigherPriority | Reason::TieLost | Reason::CutOff);
        let is_left = is_peer_heard && moved.from == State::Active && gives_in;
        // Who comes back from a silence has had the addresses all the time: what is one too many goes at once.
        // A stopping node can be replaced by one that has just started, and has sent no heartbeat yet.
        heard.filter(|heard| is_left && (is_leaving || self.claims.is_new_owner(*heard, now)))
    }

    pub(crate) fn handle(&mut self, input: Input, shell: &mut Shell) {
        let now = kernel::monotonic();
        let was_active = self.machine.state() == State::Active;
        let mut effects = Vec::new();
        if matches!(input, Input::Shutdown) {
            let left = self.grace.end();
            self.release_lingering(left, shell);
        }
        let is_peer_heard = matches!(&input, Input::Advertisement(received)
            if matches!(received.signature, Signature::Good { .. }));
        let mut is_contested = false;
        if let Input::Heartbeat(report) = &input {
            self.claims.note(report, now);
            is_contested = report.state == State::Active;
        }
        self.recorder.begin(now, &input);
        self.machine.handle(now, input, &mut effects);
        self.recorder.end(&effects, &self.machine);
        is_contested |= effects.contains(&Effect::CountDrop(DropReason::LowerPriority));
        let interval_cs = self.plan.machine.interval_cs;
        self.ownership.note(self.machine.state(), is_contested, interval_cs, now);
        let is_noted = effects.iter().any(|effect| matches!(effect, Effect::Note(_)));
        let mut steps = Vec::new();
        let new_owner =
            self.begin_grace(&effects, (is_peer_heard, shell.is_leaving), now, &mut steps);
        let is_back = !was_active && self.machine.state() == State::Active;
        // Neighbours are to be answered again before they are told.
        let kept = if is_back { self.grace.stop_lingering() } else { Vec::new() };
        let mut transitions = Vec::new();
        let mut is_refused = false;
        for effect in effects {
            // Who does not have the addresses does not speak for them.
            if is_refused
                && matches!(effect, Effect::SendAdvertisement(_) | Effect::Announce { .. })
            {
                continue;
            }
            if let (Effect::RemoveAddresses(addresses), Some(to)) = (&effect, new_owner) {
                let devices = self.plan.layout.interfaces.iter().map(|it| it.index);
                self.grace.keep(&devices.collect::<Vec<_>>(), addresses, now);
                let left = Left { group: self.name.clone(), addresses: addresses.clone(), to };
                // Where it is lost, they stay for as long as they may.
                let _lost = shell.reports.try_send(Report::Left(left));
                continue;
            }
            let adds = matches!(effect, Effect::AddAddresses(_));
            let done = self.carry_out(effect, shell, &mut transitions);
            if let Some((what, result)) = done {
                // An owner that gets further addresses may lack some that it has: renewals tell.
                let is_answer = adds && !(was_active && result.is_ok());
                is_refused |= is_answer && self.is_refused(&result, was_active);
                let error = result.err().map(|error| error.to_string());
                self.counters.failures_total += u64::from(error.is_some());
                steps.push(Step { what, after: kernel::monotonic().since(now), error });
            }
        }
        self.release_lingering(kept, shell);
        let is_transition = !transitions.is_empty();
        for transition in transitions {
            self.is_changed = true;
            self.counters.transitions_total += 1;
            if transition.to == State::Active && transition.reason.is_voluntary() {
                shell.brake.note(now, &self.name, transition.reason);
            }
            let (group, steps) = (self.name.clone(), steps.clone());
            // A full channel loses the report, never the time.
            let _lost =
                shell.reports.try_send(Report::Transition { group, transition, steps, at: now });
        }
        if !self.raised.is_empty() {
            self.lower_unused(shell);
        }
        if is_transition {
            self.hand_out_recording(shell);
        } else if is_noted && let Ok(place) = shell.recordings.try_reserve() {
            place.send(self.recorder.copy(&self.name, now));
        }
        if is_refused {
            self.give_standing(shell);
        }
    }

    /// Hands out what led up to now, unless the disk is behind.
    pub(crate) fn hand_out_recording(&mut self, shell: &Shell) {
        if let Ok(place) = shell.recordings.try_reserve() {
            place.send(self.recorder.take(&self.name, kernel::monotonic(), &self.machine));
        }
    }

    fn carry_out(
        &mut self,
        effect: Effect,
        shell: &mut Shell,
        transitions: &mut Vec<Transition>,
    ) -> Option<(Action, io::Result<()>)> {
        match effect {
            Effect::AddAddresses(addresses) => {
                Some((Action::AddAddresses, self.add_addresses(&addresses, shell)))
            }
            Effect::RemoveAddresses(addresses) => {
                Some((Action::RemoveAddresses, self.remove_addresses(&addresses, shell)))
            }
            Effect::SendAdvertisement(advertisement) => {
                let is_release = advertisement.priority == 0;
                let sent = self.send(&advertisement, shell);
                Some((if is_release { Action::Release } else { Action::Advertise }, sent))
            }
            Effect::Announce { repeat_count } => {
                Some((Action::Announce, self.announce(repeat_count, shell)))
            }
            Effect::Notify(transition) => {
                transitions.push(transition);
                None
            }
            // The short wait after a failback is nothing to tell of.
            Effect::Note(Note::Braked { .. }) if shell.brake.is_open(kernel::monotonic()) => None,
            Effect::Note(note) => {
                self.is_changed = true;
                let _lost = shell.reports.try_send(Report::Note { group: self.name.clone(), note });
                None
            }
            Effect::CountDrop(reason) => {
                self.count_drop(reason);
                None
            }
        }
    }

    fn count_drop(&mut self, reason: DropReason) {
        *self.counters.dropped_total.entry(reason.as_str()).or_default() += 1;
    }
}

/// Does all, also after one failed; the first failure.
fn all(results: impl Iterator<Item = io::Result<()>>) -> io::Result<()> {
    let mut first = Ok(());
    for result in results {
        if first.is_ok() {
            first = result;
        }
    }
    first
}
