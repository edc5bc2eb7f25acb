//! What this node says of its traffic groups: status and metrics.

use std::sync::PoisonError;
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::diagnostic::{HaFault, Hindrance};
use ballast_model::ha::{
    GroupInterface, GroupState, GroupStatus, HaStatus, TakeoverWait, TrackedState, TrackedStatus,
    WaitKind,
};
use ballast_model::{Availability, Diagnostic};
use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::families::{self, FamilyDescription};
use ballast_vrrp::Idle;

use crate::Ha;
use crate::control::{Judgements, group_state};
use crate::engine::{GroupPublished, Published, TAKEOVER_MAX_COUNT, Wait};
use crate::standing::Tracked;
use crate::tracking::{GATEWAY_MAX_COUNT, targets};
use crate::wanted::Interface;

impl Ha {
    /// What this node says of high availability.
    pub fn status(&self) -> HaStatus {
        let published = self.0.published.load();
        let judgements = self.0.judgements.load();
        let scheduling = self.0.scheduling.load();
        let snapshot = self.0.snapshot.load();
        let own = snapshot.state.config.nodes.get(&self.0.node_name);
        let mut faults: Vec<_> = scheduling.problem().into_iter().collect();
        let refused = published.problems.iter().cloned();
        faults.extend(refused.map(|error| HaFault::KernelRefused { error }));
        if let Some(Err(error)) = scheduling.realtime.clone() {
            faults.push(HaFault::NotRealtime { error });
        }
        let seen = self.0.seen.lock().unwrap_or_else(PoisonError::into_inner);
        faults.extend(seen.obstacles());
        drop(seen);
        let gateway_count = targets(&snapshot.state.config, &published).len();
        if gateway_count > GATEWAY_MAX_COUNT {
            let watched_count = GATEWAY_MAX_COUNT;
            faults.push(HaFault::GatewaysNotWatched { gateway_count, watched_count });
        }
        let mut diagnostics: Vec<_> = faults.into_iter().map(Diagnostic::from).collect();
        diagnostics.extend(self.0.serving_problems());
        diagnostics.extend(self.0.hooks.problems(&self.0.node_name));
        diagnostics.extend(self.0.management.problem(&self.0.node_name, &published));
        let node_called = |id| self.0.named(id);
        let groups = published.groups.iter();
        let groups = groups.map(|group| group_status(group, &judgements, &node_called));
        HaStatus {
            availability: own.map_or(Availability::Available, |own| own.spec.availability),
            held_down: judgements.held_down.clone(),
            realtime: matches!(scheduling.realtime, Some(Ok(()))),
            memory_locked: scheduling.memory_locked,
            groups: groups.collect(),
            has_duplicate_address: self.0.has_duplicate_address(),
            heartbeats: self.0.heartbeat_statuses(),
            problems: diagnostics.iter().map(|it| it.message.clone()).collect(),
            diagnostics,
        }
    }

    /// Writes the metrics of everything here.
    pub fn write_metrics(&self, metrics: &mut Metrics) {
        let published = self.0.published.load();
        let states = [GroupState::Active, GroupState::Backup, GroupState::Initialize];
        let mut family = metrics.family(families::HA_GROUP_STATE);
        for group in &published.groups {
            for state in states {
                let is = u8::from(group_state(group.view.state) == state);
                family.sample(&[("group", &group.name), ("state", state.as_str())], is);
            }
        }
        let mut family = metrics.family(families::HA_GROUP_PRIORITY);
        for group in &published.groups {
            family.sample(&[("group", &group.name)], group.view.priority);
        }
        let mut family = metrics.family(families::HA_GROUP_WITHOUT_STANDBY);
        for group in &published.groups {
            let is = group.owned_since.is_some() && self.0.lacks_standby(&group.name);
            family.sample(&[("group", &group.name)], u8::from(is));
        }
        let mut family = metrics.family(families::HA_INTERFACE_FAULTS);
        for group in &published.groups {
            let is_primary_down = !group.link_up || group.missing.is_some();
            let count = group.layout.faults().count() + usize::from(is_primary_down);
            family.sample(&[("group", &group.name)], count);
        }
        self.0.hooks.write_metrics(metrics);
        write_tracked(metrics, &self.0.judgements.load());
        write_counters(metrics, &published);
        metrics.single(
            families::HA_LATENESS_MAX,
            Duration::from_micros(published.late_max_us).as_secs_f64(),
        );
        metrics.single(families::HA_UNKNOWN_VRID_TOTAL, published.unknown_vrid_total);
        metrics.single(families::HA_THREAD_FAILURES_TOTAL, self.0.scheduling.load().failures_total);
        metrics.single(families::HA_DEVICE_LOOKUPS_TOTAL, published.lookups_total);
    }
}

fn write_counters(metrics: &mut Metrics, published: &Published) {
    type Count = fn(&GroupPublished) -> u64;
    let counters: [(&'static FamilyDescription, Count); 5] = [
        (families::HA_TRANSITIONS_TOTAL, |g| g.counters.transitions_total),
        (families::HA_ADVERTS_SENT_TOTAL, |g| g.counters.sent_total),
        (families::HA_ADVERTS_RECEIVED_TOTAL, |g| g.counters.received_total),
        (families::HA_ANNOUNCEMENTS_TOTAL, |g| g.counters.announcements_total),
        (families::HA_KERNEL_FAILURES_TOTAL, |g| g.counters.failures_total),
    ];
    for (family, count) in counters {
        let mut family = metrics.family(family);
        for group in &published.groups {
            family.sample(&[("group", &group.name)], count(group));
        }
    }
    let mut family = metrics.family(families::HA_ADVERTS_DROPPED_TOTAL);
    for group in &published.groups {
        for (reason, count) in &group.counters.dropped_total {
            family.sample(&[("group", &group.name), ("reason", reason)], count);
        }
    }
}

fn interface_status(interface: &Interface) -> GroupInterface {
    let addresses = interface.addresses.iter().map(ToString::to_string).collect();
    GroupInterface::new(interface.name.clone(), interface.link_up, addresses)
}

fn tracked_status(tracked: &Tracked) -> TrackedStatus {
    TrackedStatus {
        kind: tracked.kind,
        name: tracked.name.clone(),
        state: tracked.state,
        since_ms: tracked.since_ms,
        weight: tracked.weight,
        reason: tracked.reason.as_ref().map(ToString::to_string),
    }
}

fn write_tracked(metrics: &mut Metrics, judgements: &Judgements) {
    let mut family = metrics.family(families::HA_TRACKED_FAILED);
    for (group, judgement) in &judgements.groups {
        for tracked in &judgement.tracked {
            let (kind, name) = (tracked.kind.as_str(), tracked.name.as_str());
            let is_failed = u8::from(tracked.state == TrackedState::Failed);
            family.sample(&[("group", group), ("kind", kind), ("name", name)], is_failed);
        }
    }
}

/// What a backup waits for, with the reason where that is amiss.
fn wait_status(
    wait: Wait,
    node_called: &dyn Fn(u64) -> String,
) -> (TakeoverWait, Option<Hindrance>) {
    let passing = |kind, message: &str, left: Option<Duration>| {
        let ends_in_ms = left.map(|left| u64::try_from(left.as_millis()).unwrap_or(u64::MAX));
        (TakeoverWait { kind, message: message.to_owned(), ends_in_ms }, None)
    };
    let hindered = |kind, hindrance: Hindrance| {
        let message = hindrance.to_string();
        (TakeoverWait { kind, message, ends_in_ms: None }, Some(hindrance))
    };
    match wait {
        Wait::Braked => {
            let takeover_count = TAKEOVER_MAX_COUNT;
            hindered(WaitKind::Brake, Hindrance::TakeoverPaused { takeover_count })
        }
        Wait::Failback { left } if left > crate::serving::FAILBACK_SUSPENDED / 2 => passing(
            WaitKind::Failback,
            "the node is preferred, but no other node can connect to it; check its firewall",
            None,
        ),
        Wait::Failback { left } => {
            let message = "the node is preferred and is waiting for the failback delay";
            passing(WaitKind::Failback, message, Some(left))
        }
        Wait::Listening => passing(
            WaitKind::Listening,
            "the node is listening for advertisements from an existing owner",
            None,
        ),
        Wait::Vetoed { by } => {
            hindered(WaitKind::Veto, Hindrance::OwnerNotHeard { owner: node_called(by) })
        }
    }
}

/// Why a node takes no part in a group at all.
fn unable(group: &GroupPublished, judged: Option<&Hindrance>) -> Option<Hindrance> {
    let missing = group.missing.clone().map(|error| Hindrance::NotRunnable { error });
    let device = || group.device.clone();
    let idle = || {
        Some(match group.view.idle? {
            // Where nothing else says why, such as before the node was judged.
            Idle::Unable(unable) => Hindrance::NotRunnable { error: unable.to_string() },
            Idle::LinkDown => Hindrance::NoLink { device: device() },
            Idle::NoSource(_) => Hindrance::NoAddress { device: device() },
            Idle::ShutDown => Hindrance::NodeStopping {},
        })
    };
    missing.or_else(|| judged.cloned()).or_else(idle)
}

fn group_status(
    group: &GroupPublished,
    judgements: &Judgements,
    node_called: &dyn Fn(u64) -> String,
) -> GroupStatus {
    let view = &group.view;
    let judgement = judgements.groups.get(&group.name);
    let unable = unable(group, judgement.and_then(|judgement| judgement.unable.as_ref()));
    let clash = view.vrid_in_use.map(|clash| clash.by).or(group.foreign_owner);
    let clash = clash.map(|by| Hindrance::VridTaken { by: by.to_string() });
    let tracked = judgement.into_iter().flat_map(|judgement| judgement.degraded.iter().cloned());
    let degraded: Vec<_> = group.layout.faults().chain(tracked).collect();
    let (wait, waits_for) = match group.wait {
        Some(wait) => {
            let (wait, waits_for) = wait_status(wait, node_called);
            (Some(wait), waits_for)
        }
        None => (None, None),
    };
    let now_ms = now_ms();
    let state = group_state(view.state);
    GroupStatus {
        group: group.name.clone(),
        state,
        since_ms: now_ms.saturating_sub(view.state_lasts_us / 1_000),
        reason: view.reason.map(|reason| reason.as_str().to_owned()).unwrap_or_default(),
        priority: if state == GroupState::Initialize { 0 } else { view.priority },
        manual: view.is_manual,
        unable: unable.as_ref().map(ToString::to_string),
        degraded: degraded.iter().map(ToString::to_string).collect(),
        clash: clash.as_ref().map(ToString::to_string),
        wait,
        diagnostics: unable
            .into_iter()
            .chain(clash)
            .chain(degraded)
            .chain(waits_for)
            .map(Diagnostic::from)
            .collect(),
        tracked: judgement
            .map(|j| j.tracked.iter().map(tracked_status).collect())
            .unwrap_or_default(),
        device: Some(group.device.clone()),
        interfaces: group.layout.interfaces.iter().map(interface_status).collect(),
        addresses: group.held.iter().map(ToString::to_string).collect(),
        heard: group.heard.as_ref().map(|(name, _)| name.clone()),
        heard_priority: group.heard.as_ref().map(|(_, priority)| *priority),
        unheard_owner: group.unheard.clone(),
        transitions_total: group.counters.transitions_total,
        adverts_sent_total: group.counters.sent_total,
        adverts_received_total: group.counters.received_total,
        announcements_total: group.counters.announcements_total,
        dropped_total: group
            .counters
            .dropped_total
            .iter()
            .map(|(reason, count)| ((*reason).to_owned(), *count))
            .collect(),
    }
}
