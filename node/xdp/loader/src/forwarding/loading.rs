//! Loads and unloads the XDP program, and takes over another process's pinned maps and links, including its flows.
//!
//! Invariant: while the maps are pinned, an interface that had the XDP program is never without one.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use ballast_l4_packet::packet::protocol::{TCP, UDP};
use ballast_model::{Message, message};
use tokio::runtime::Handle;

use super::{ApplyContext, BUDGET_PER_S, Due, Forwarding, Gating, Handshakes, Needs, Sysctls};
use crate::attach::Attachments;
use crate::events::{self, Consumers};
use crate::image::Image;
use crate::maps::fit;
use crate::maps::flows::{self, Flows};
use crate::network::Network;
use crate::ownership::Ownership;
use crate::pins::{self, NoPins, Pins};
use crate::program::{Loaded, Program};
use crate::requirements;
use crate::tally::Tally;
use crate::upkeep::Upkeep;
use crate::watch::Watch;

/// Why the XDP program cannot be loaded.
#[derive(Debug)]
pub(crate) struct LoadError {
    pub(crate) why: Message,
    /// Whether the error is transient, because another process is about to release the XDP program.
    pub(crate) is_transient: bool,
}

impl From<String> for LoadError {
    fn from(error: String) -> Self {
        let why = message!("kernel.load_failed", "cannot load the XDP program: {error}", error);
        Self { why, is_transient: false }
    }
}

/// The previous process's flow table, if it had a different size.
pub(super) type SetAside = Option<Flows>;

impl Forwarding {
    /// Loads the XDP program, reusing any pinned maps. Nothing is forwarded until [`follow`](Self::follow) is called.
    pub(crate) fn load(
        context: ApplyContext<'_>,
        consumers: Consumers,
        runtime: &Handle,
    ) -> Result<Self, LoadError> {
        if let Some(missing) = requirements::missing() {
            return Err(LoadError { why: missing, is_transient: false });
        }
        let options = context.options;
        let (pins, notes) = open_pins(options.pin_dir.as_deref())?;
        let (loaded, set_aside) = load(options.flow_max_count, pins.as_ref())?;
        let (program, mut maps, ring) = loaded;
        if let Some(pins) = &pins {
            let kept = maps.keep_names(&pins.maps());
            kept.map_err(|error| format!("cannot pin the name map: {error}"))?;
        }
        let read = |error: io::Error| format!("cannot read the eBPF maps: {error}");
        let image = Image::new(maps.read_previous().map_err(read)?);
        let mut settings = maps.settings().map_err(read)?;
        settings.cookie_key = options.cookie_key;
        settings.budget_per_s = BUDGET_PER_S;
        settings.sampled_service = 0;
        let network =
            Network::open().map_err(|error| format!("cannot open a netlink socket: {error}"))?;
        let events = events::listen(runtime, ring, consumers);
        let events =
            events.map_err(|error| format!("cannot read the event ring buffer: {error}"))?;
        let now = Instant::now();
        let mut forwarding = Self {
            program,
            maps: Arc::new(maps),
            pins,
            events,
            image,
            network,
            attachments: Attachments::default(),
            recovery: None,
            device_errors: Vec::new(),
            shortfall: None,
            unrouted_pools: Arc::default(),
            sysctls: Sysctls::default(),
            needed_sysctls: Needs::default(),
            handshakes: Handshakes::default(),
            gating: Gating::default(),
            ejections_changed: HashSet::new(),
            attached_index: 0,
            settings,
            watch: Watch::default(),
            tally: Tally::default(),
            round: None,
            round_number: 0,
            grace_rounds: (0, 0, now),
            is_round_urgent: false,
            ownership: Ownership::default(),
            upkeep: Upkeep::default(),
            problems: Vec::new(),
            notes,
            port_shortages: HashMap::new(),
            due: Due {
                poll: now,
                ageing: now,
                urgent_ageing: now,
                neighbours: now,
                attach: now,
                blocks: now,
            },
            has_predecessor: false,
            set_aside,
            is_fully_loaded: false,
        };
        forwarding.renew_network(context);
        forwarding.set_clock();
        forwarding.take_over();
        if let Some(note) = forwarding.attachments.mismatch(options.driver) {
            tracing::warn!("{note}");
            forwarding.notes.push(note);
        }
        context.store.set_maps(Some(Arc::clone(&forwarding.maps)));
        Ok(forwarding)
    }

    /// Takes over another process's links. Its program keeps running on the shared maps until ours is fully loaded.
    fn take_over(&mut self) {
        let Some(pins) = &self.pins else { return };
        self.set_aside.iter().for_each(|old| copy_flows(old, &self.maps.flows, false));
        self.attachments.take_over(pins, &self.network.links);
        self.has_predecessor = self.attachments.is_any();
    }

    /// Whether virtual servers are being served, by this program or by the previous process's.
    pub(crate) fn is_ready(&self) -> bool {
        (self.has_predecessor || self.program.is_ready()) && !self.attachments.is_queued()
    }

    /// Replaces the previous process's program, once all tail call programs of this one are loaded.
    pub(super) fn complete(&mut self) -> Result<(), String> {
        let state = if self.is_fully_loaded { None } else { self.program.state() };
        let Some(state) = state else { return Ok(()) };
        state?;
        self.is_fully_loaded = true;
        let Some(pins) = &self.pins else { return Ok(()) };
        self.attachments.renew(self.program.entry(), pins);
        // Copy the flows that were created in the meantime.
        self.set_aside.take().iter().for_each(|old| copy_flows(old, &self.maps.flows, true));
        pins.remove_maps(false);
        self.program.drop_others(&pins.maps());
        Ok(())
    }

    /// Whether the XDP program and its maps outlive this process.
    pub(crate) fn is_pinned(&self) -> bool {
        self.pins.is_some()
    }

    /// Releases the XDP program. It keeps running if it is pinned and `keeps_serving` is set, and is removed otherwise.
    pub(crate) fn end(mut self, keeps_serving: bool) {
        if !keeps_serving {
            return self.remove();
        }
        // Finish loading now, because nothing loads the remaining programs later.
        if let Err(error) = self.program.finish().and_then(|()| self.complete()) {
            tracing::warn!(
                error,
                "the XDP program is left running although it was not fully loaded"
            );
        }
    }

    /// Abandons this program. The previous process's program, if any, stays attached.
    pub(crate) fn give_up(self) {
        if !self.has_predecessor {
            self.remove();
        }
    }

    fn remove(mut self) {
        self.attachments.detach(self.pins.as_ref());
        self.pins.iter().for_each(|pins| pins.remove_maps(true));
    }
}

impl Drop for Forwarding {
    fn drop(&mut self) {
        self.events.abort();
    }
}

/// Removes the pins that a killed process left behind, when no virtual server needs the XDP program any more.
/// Returns false if another process still holds them.
pub(crate) fn sweep(directory: &Path) -> bool {
    if !pins::is_there(directory) {
        return true;
    }
    let pins = Pins::open(directory);
    if let Ok(pins) = &pins {
        for (interface, hook) in pins.linked() {
            if let Err(error) = fs::remove_file(pins.link(interface, hook)) {
                tracing::warn!(interface, %error, "cannot detach the previous process's XDP program");
            }
        }
        pins.remove_maps(true);
    }
    !matches!(pins, Err(NoPins::Taken))
}

fn open_pins(directory: Option<&Path>) -> Result<(Option<Pins>, Vec<String>), LoadError> {
    let Some(directory) = directory else { return Ok((None, Vec::new())) };
    match Pins::open(directory) {
        Ok(pins) => Ok((Some(pins), Vec::new())),
        Err(NoPins::Taken) => Err(LoadError {
            why: message!(
                "kernel.held_by_other_process",
                "another process is using the XDP program pinned in {directory}; this process takes over when \
                 that one exits",
                directory = directory.display()
            ),
            is_transient: true,
        }),
        Err(NoPins::Impossible(why)) => {
            let note = format!(
                "cannot pin the XDP program, so connections will be lost when the process exits: {why}"
            );
            tracing::warn!("{note}");
            Ok((None, vec![note]))
        }
    }
}

/// Loads the XDP program with the pinned maps, or with new ones if those are incompatible.
fn load(flow_max_count: u32, pins: Option<&Pins>) -> Result<(Loaded, SetAside), String> {
    let Some(pins) = pins else {
        return Program::load(flow_max_count, None).map(|loaded| (loaded, None));
    };
    let maps = pins.maps();
    if !fit(&maps) {
        tracing::warn!(
            "the previous process's eBPF maps are incompatible; starting with an empty flow table"
        );
        pins.remove_maps(true);
        let made = fs::create_dir_all(&maps);
        made.map_err(|error| format!("{}: {error}", maps.display()))?;
    }
    let mut set_aside = Flows::pinned(&maps).ok();
    if set_aside.take_if(|old| old.max_count() == flow_max_count).is_none() {
        // Unpin the flow maps, including an incomplete set that a killed process left behind.
        flows::MAP_NAMES.iter().for_each(|name| drop(fs::remove_file(maps.join(name))));
    }
    Program::load(flow_max_count, Some(&maps)).map(|loaded| (loaded, set_aside))
}

/// Copies flows into a table of a different size. With `missing`, it skips flows that the new table already has.
fn copy_flows(old: &Flows, new: &Flows, missing: bool) {
    for protocol in [TCP, UDP] {
        let copied = old.for_each(protocol, |key, flow| {
            if !missing || new.get(protocol, &key).is_ok_and(|known| known.is_none()) {
                new.enter(protocol, &key, &flow, false);
            }
        });
        if let Err(error) = copied {
            tracing::warn!(%error, "cannot read the previous process's flow table");
        }
    }
}
