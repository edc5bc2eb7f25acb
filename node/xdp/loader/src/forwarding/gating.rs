//! Keeps the gate up to date with the configuration and the bans.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use ballast_l4_packet::layout::flow_state;
use ballast_l4_packet::packet::protocol::TCP;

use super::{ApplyContext, Forwarding};
use crate::gate::{Gate, Inputs};
use crate::maps::gate::Content;
use crate::store::monotonic_s;

/// How often counters are read, ended scans are removed, and a failed write is retried.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// During an attack, the gate takes at most one part in this many of the thread's time.
const TIME_SHARE: u32 = 10;

#[derive(Debug, Default)]
pub(super) struct Gating {
    pub(super) gate: Gate,
    pub(super) problem: Option<String>,
    /// The configuration index, ban version and unbound virtual servers of `written`. `None` forces an update.
    pub(super) version: Option<(u64, u64, Vec<String>)>,
    written: Content,
    was_used: bool,
    paused_until: Option<Instant>,
    swept_at: Option<Instant>,
}

impl Forwarding {
    /// Does what is due.
    pub(super) fn maintain_gate(&mut self, context: ApplyContext<'_>) {
        let began = Instant::now();
        if self.gating.paused_until.is_some_and(|until| began < until) {
            return;
        }
        if self.gating.was_used
            && self.gating.swept_at.is_none_or(|at| at.elapsed() >= SWEEP_INTERVAL)
        {
            self.gating.swept_at = Some(began);
            self.gating.version.take_if(|_| self.gating.problem.is_some());
            if let Err(error) =
                self.gating.gate.collect(&self.maps.gate, context.options.defenses.as_deref())
            {
                tracing::debug!(%error, "cannot read the counters of bans and server names");
            }
            self.sweep_scans();
        }
        self.update_gate(context);
        self.gating.paused_until =
            Some(Instant::now() + (began.elapsed() * TIME_SHARE).min(SWEEP_INTERVAL));
    }

    /// Writes the maps, if their inputs have changed.
    pub(super) fn update_gate(&mut self, context: ApplyContext<'_>) {
        let defenses = context.options.defenses.as_ref();
        let (bans, unbound) = defenses.map(|it| (it.version(), it.unbound())).unwrap_or_default();
        let version = (context.snapshot.index, bans, unbound);
        if self.gating.version.as_ref() == Some(&version) {
            return;
        }
        let content = self.gating.gate.content(&Inputs {
            config: &context.snapshot.state.config,
            bans: defenses.map(|it| it.bans()).unwrap_or_default(),
            unbound: &version.2,
            own_addresses: self
                .network
                .devices
                .iter()
                .flat_map(|it| &it.addresses)
                .map(|it| it.address)
                .collect(),
        });
        self.gating.version = Some(version);
        let problem = self
            .write_gate(content)
            .err()
            .map(|it| format!("cannot enforce bans and server names in XDP: {it}"));
        if let Some(problem) = problem.as_ref().filter(|_| self.gating.problem.is_none()) {
            tracing::warn!("{problem}");
        }
        self.gating.problem = problem;
    }

    fn write_gate(&mut self, content: Content) -> Result<(), String> {
        let (gating, is_needed) = (&mut self.gating, !content.targets.is_empty());
        gating.was_used |= is_needed;
        if is_needed == gating.written.targets.is_empty() {
            self.program.set_gate(is_needed)?;
        }
        let old = std::mem::replace(&mut gating.written, content);
        self.maps
            .gate
            .write(&old, &gating.written, gating.problem.is_some())
            .map_err(|error| error.to_string())
    }

    /// A scan that misses some of its connection's data would stall it, so those go too.
    pub(super) fn sweep_scans(&self) {
        if !self.gating.was_used {
            return;
        }
        let filtered = self.image.served().filter(|it| {
            it.left.is_none() && it.resource.spec.packet_settings().server_names.is_some()
        });
        let (indexes, now_s) = (filtered.map(|it| it.index).collect::<HashSet<_>>(), monotonic_s());
        let swept = self.maps.gate.retain_scans(|key| {
            self.maps.flows.get(TCP, key).ok().flatten().is_some_and(|flow| {
                flow_state::is_active(flow.state)
                    && indexes.contains(&flow.service)
                    && !self.ownership.is_elsewhere(key, &flow, now_s)
            })
        });
        if let Err(error) = swept {
            tracing::debug!(%error, "cannot remove ended server name scans");
        }
    }
}
