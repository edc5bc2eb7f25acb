//! Keeps the XDP program attached to the right devices, one node at a time, and those devices fit for it.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use ballast_model::{Message, message};
use ballast_netlink::Netlink;

use super::{ApplyContext, Forwarding, POLL_INTERVAL, POLL_SHARE};
use crate::attach::{self, AttachTargets, offloads};
use crate::obstacles::Obstacles;
use crate::pins::Hook;
use crate::shortfall::Shortfall;
use crate::vlan;

/// How often the XDP program is attached again where it could not be.
const ATTACH_INTERVAL: Duration = Duration::from_secs(5);
/// How often the ports of bridges and bonds are checked for receive offloads.
const OFFLOAD_INTERVAL: Duration = Duration::from_secs(1);
/// How long all links must be up before the next node may reset its NICs.
const LINK_STABLE_TIME: Duration = Duration::from_secs(1);
/// The longest wait for links that do not come back.
const LINK_LIMIT: Duration = Duration::from_secs(20);

/// This node's turn after it has made its change: the other nodes wait until its links are back.
#[derive(Debug)]
pub(super) struct Recovery {
    /// The devices that had a carrier before.
    devices: Vec<u32>,
    began: Instant,
    up_since: Instant,
}

impl Forwarding {
    /// Attaches the XDP program where it should be.
    pub(super) fn attach(&mut self, context: ApplyContext<'_>) {
        let (ApplyContext { options, snapshot, turn, .. }, began) = (context, Instant::now());
        let (mut used, default_interfaces) =
            (self.network.used(), self.network.default_interfaces());
        // Announced addresses are on the loopback interface, but their packets come from the routers.
        let peers = snapshot.state.config.bgp_peers.iter().filter(|it| it.spec.enabled);
        used.extend(self.network.toward(&peers.map(|it| it.spec.address).collect::<Vec<_>>()));
        let servers = snapshot.state.config.virtual_servers.iter();
        let served = servers.filter(|it| it.spec.enabled && it.spec.mode.forwards_packets());
        let served: Vec<IpAddr> = served.flat_map(|it| it.spec.addresses.iter().copied()).collect();
        let network = attach::Network {
            links: &self.network.links,
            devices: &self.network.devices,
            served: &served,
            used: &used,
            default_interfaces: &default_interfaces,
        };
        let targets = AttachTargets::wanted(&options.interfaces, network);
        let spare = attach::Spare::of(options, network);
        let (program, pins) = (self.program.entry(), self.pins.as_ref());
        let means = attach::AttachOptions { program, driver: options.driver, pins };
        let mut is_requested = false;
        let mut may_reset = || {
            is_requested = true;
            // A node that has just started owns no address.
            if context.is_starting {
                turn.seize();
            }
            let is_granted = turn.request();
            if is_granted {
                let devices =
                    network.devices.iter().filter(|it| it.up).map(|it| it.index).collect();
                self.recovery = Some(Recovery { devices, began, up_since: began });
            }
            is_granted
        };
        self.attachments.follow((&targets, &spare), means, network, &mut may_reset);
        if !is_requested && self.recovery.is_none() {
            turn.release();
        }
        // Turning rxvlan off resets some NICs too.
        let is_queued = self.attachments.is_queued();
        let mut hidden = if is_queued { HashMap::new() } else { vlan::show_all(network, &targets) };
        let (faults, is_any_stacked) = self.check_devices();
        hidden.extend(network.links.iter().filter_map(|link| {
            let below = attach::below(link.index, network.links)?;
            Some((link.index, faults.get(&link.index).or(faults.get(&below.index))?.clone()))
        }));
        let missing = self.attachments.missing();
        // The process before may hold the interfaces for a moment still.
        let is_waiting = options.is_successor && missing.len() > targets.refused.len();
        let unlisted =
            message!("kernel.unlisted", "this interface is not listed in kernel.interfaces");
        let mut obstacles = Obstacles::new(network, &self.network.routes);
        obstacles.note_unlisted(&network.unlisted(&options.interfaces), &unlisted);
        obstacles.note_hidden(&hidden);
        obstacles.note_missing(missing, self.attachments.has(Hook::Native));
        let changes = self.image.obstruct(&obstacles);
        self.write_and_report(&changes);
        // A wait for the turn or for the previous process ends by itself, and must not cause a failover.
        self.shortfall = Shortfall::of(&self.image).filter(|_| !is_queued && !is_waiting);
        self.device_errors = faults.into_values().collect();
        self.device_errors.sort_by(|one, other| one.text.cmp(&other.text));
        self.renew_sysctls();
        let least = match () {
            () if is_waiting || is_requested => POLL_INTERVAL,
            () if is_any_stacked => OFFLOAD_INTERVAL,
            () => ATTACH_INTERVAL,
        };
        // The time that a NIC's reset took says nothing about the cost of the next pass.
        let cost = if is_requested { Duration::ZERO } else { began.elapsed() * POLL_SHARE };
        self.due.attach = Instant::now() + cost.clamp(least, ATTACH_INTERVAL);
        if let Some(recovery) = self.recovery.as_mut().filter(|_| is_requested) {
            recovery.up_since = Instant::now();
        }
    }

    /// Whether removing the XDP program would reset a NIC, or it is to stay for another reason.
    pub(crate) fn stays_attached(&self, context: ApplyContext<'_>) -> bool {
        context.options.attach_at_start || self.attachments.has(Hook::Native)
    }

    /// Ends this node's turn once it could take over from the next node.
    pub(super) fn recover(&mut self, context: ApplyContext<'_>) {
        let is_ready = self.is_ready();
        let Some(recovery) = &mut self.recovery else { return };
        let mut down = self.network.devices.iter().filter(|device| !device.up);
        if down.any(|device| recovery.devices.contains(&device.index)) {
            recovery.up_since = Instant::now();
        }
        let is_stable = recovery.up_since.elapsed() >= LINK_STABLE_TIME;
        if is_ready && (is_stable || recovery.began.elapsed() >= LINK_LIMIT) {
            self.recovery = None;
            context.turn.release();
        }
    }

    /// Why packets are lost on devices that have the XDP program, and whether any of them has ports to watch.
    fn check_devices(&self) -> (HashMap<u32, Message>, bool) {
        let generic =
            self.network.links.iter().filter(|link| self.attachments.is_generic(link.index));
        let stacked: Vec<_> =
            generic.filter(|it| offloads::is_stacked(it)).map(|it| it.index).collect();
        let mut faults = self.attachments.redirect_faults();
        if !stacked.is_empty() {
            // The cached list is not renewed when a device becomes a port.
            let fresh = Netlink::open().and_then(|mut netlink| netlink.links());
            faults.extend(offloads::turn_off_below(
                &stacked,
                fresh.as_ref().unwrap_or(&self.network.links),
            ));
        }
        (faults, !stacked.is_empty())
    }
}
