//! Attaches the XDP program to interfaces.
//!
//! Invariant: a third-party XDP program is never replaced. Ours ends up in native mode on all devices or on none,
//! because a driver silently drops packets that it redirects to a device without native XDP. Attaching or detaching a
//! native program resets many NICs, so it happens only in this node's [`turn`], and a native program stays attached
//! even if it is not needed.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::os::fd::BorrowedFd;
use std::time::{Duration, Instant};

use ballast_model::status::{KernelDriver, KernelInterface};
use ballast_model::{Message, message};
use ballast_netlink::Link;

use crate::link;
use crate::options::Driver;
use crate::pins::{Hook, Pins};

pub(crate) mod ethtool;
pub(crate) mod offloads;
mod targets;
pub(crate) mod turn;
pub(crate) mod xdp_features;

pub(crate) use targets::{AttachTargets, Network, Spare, below, frames, no_ethernet};

/// How long a condition must persist before a device in use switches between native and generic XDP. The switch resets
/// many NICs, and routes change for a few seconds during a reset.
const SETTLE_TIME: Duration = Duration::from_secs(10);

/// Why a device does not have the XDP program yet.
pub(crate) fn queued() -> Message {
    message!(
        "kernel.attach_queued",
        "attaching the XDP program can reset the NIC, so this node waits until the other nodes have \
                 attached theirs"
    )
}

/// An interface that needs the XDP program but does not have it.
#[derive(Debug)]
pub(crate) struct Missing {
    pub(crate) name: String,
    pub(crate) why: Message,
}

/// The interfaces that have the XDP program or need it.
#[derive(Debug, Default)]
pub(crate) struct Attachments {
    attached: BTreeMap<u32, Attached>,
    /// The interfaces that need the XDP program but do not have it.
    missing: Vec<Missing>,
    /// Since when some devices have needed to switch between native and generic XDP.
    unsettled_since: Option<Instant>,
    /// Devices with a native program whose driver cannot exchange packets with the others, and why.
    limited: BTreeMap<u32, Message>,
    /// Devices that have refused the XDP program. They are retried without a turn, which would block the other nodes.
    refused: BTreeSet<u32>,
    /// Whether a device that is needed waits for this node's turn.
    is_queued: bool,
}

#[derive(Debug)]
struct Attached {
    name: String,
    link: link::Link,
    hook: Hook,
    /// Why the device cannot use native XDP.
    refusal: Option<Message>,
}

impl Attached {
    /// Detaches the XDP program, and removes the pinned link.
    fn end(self, interface: u32, pins: Option<&Pins>) {
        if let Err(error) = self.link.detach() {
            tracing::debug!(device = self.name, %error, "cannot detach the XDP program; it will be detached when its link is closed");
        }
        pins.into_iter().for_each(|pins| remove(&pins.link(interface, self.hook)));
    }
}

/// The program to attach, the XDP mode, and where to pin the link.
#[derive(Clone, Copy)]
pub(crate) struct AttachOptions<'a> {
    pub(crate) program: BorrowedFd<'a>,
    pub(crate) driver: Driver,
    pub(crate) pins: Option<&'a Pins>,
}

impl Attachments {
    /// Takes over the links that another process has pinned, and leaves their program in place.
    pub(crate) fn take_over(&mut self, pins: &Pins, links: &[Link]) {
        for (interface, hook) in pins.linked() {
            let path = pins.link(interface, hook);
            let name = links.iter().find(|link| link.index == interface).map(|it| it.name.clone());
            match (link::Link::open(&path), name) {
                (Ok(link), Some(name)) => {
                    let attached = Attached { name, link, hook, refusal: None };
                    self.attached.insert(interface, attached);
                }
                // The device was removed, so its link is defunct.
                _ => remove(&path),
            }
        }
    }

    /// Atomically replaces the program on every link.
    pub(crate) fn renew(&mut self, program: BorrowedFd<'_>, pins: &Pins) {
        // The update fails if the device was removed. Drop such links.
        let gone = self.attached.extract_if(.., |_, it| it.link.replace(program).is_err());
        gone.for_each(|(interface, it)| remove(&pins.link(interface, it.hook)));
    }

    /// Attaches the XDP program where it is needed. `may_reset` requests the turn for a change that can reset a NIC.
    pub(crate) fn follow(
        &mut self,
        (targets, spare): (&AttachTargets, &Spare),
        means: AttachOptions<'_>,
        network: Network<'_>,
        may_reset: &mut dyn FnMut() -> bool,
    ) {
        let links = network.links;
        let is_there = |interface: u32| links.iter().any(|link| link.index == interface);
        let gone = self.attached.extract_if(.., |interface, attached| {
            let is_kept = spare.keeps_native && attached.hook == Hook::Native;
            !(targets.interfaces.contains(interface) || is_kept) || !is_there(*interface)
        });
        gone.for_each(|(interface, attached)| attached.end(interface, means.pins));
        self.refused.retain(|interface| is_there(*interface));
        self.missing =
            targets.refused.iter().map(|(name, why)| missing(name, why.clone())).collect();
        let wanted = links.iter().filter(|link| targets.interfaces.contains(&link.index));
        let new: Vec<_> = wanted.filter(|link| !self.attached.contains_key(&link.index)).collect();
        let redirects = targets.interfaces.len() > 1;
        let mut added = BTreeSet::new();
        self.is_queued = false;
        for link in new {
            let is_auto = means.driver == Driver::Auto;
            let follows = is_auto && self.has(Hook::Generic);
            let is_native = !follows && means.driver != Driver::Generic;
            let will_refuse = link.xdp_program.is_some() || self.refused.contains(&link.index);
            if is_native && !will_refuse && !may_reset() {
                self.is_queued = true;
                self.missing.push(missing(&link.name, queued()));
                continue;
            }
            let is_asked = is_auto && !follows && redirects;
            match is_asked.then(|| xdp_features::redirect_limit(link, links, false)).flatten() {
                Some(limit) => self.put_generic(link, means, limit),
                None => self.put(link, means, follows),
            }
            added.insert(link.index);
        }
        self.add_spare(spare, means, links, may_reset);
        self.find_limited(targets, network);
        if means.driver == Driver::Auto {
            self.settle(means, links, &added, may_reset);
        }
    }

    /// Attaches the XDP program natively to devices that may be needed later. A failure is not reported as an error.
    fn add_spare(
        &mut self,
        spare: &Spare,
        means: AttachOptions<'_>,
        links: &[Link],
        may_reset: &mut dyn FnMut() -> bool,
    ) {
        if means.driver == Driver::Generic || self.has(Hook::Generic) || self.has(Hook::Following) {
            return;
        }
        for link in links.iter().filter(|link| spare.interfaces.contains(&link.index)) {
            let is_known =
                self.attached.contains_key(&link.index) || self.refused.contains(&link.index);
            if !is_known && may_reset() {
                let missing_count = self.missing.len();
                self.put(link, AttachOptions { driver: Driver::Native, ..means }, false);
                self.missing.truncate(missing_count);
            }
        }
    }

    /// Asks the kernel which drivers cannot redirect, if more than one device is in use.
    fn find_limited(&mut self, targets: &AttachTargets, network: Network<'_>) {
        let links = network.links.iter().filter(|link| {
            targets.interfaces.contains(&link.index) && self.hook(link.index) == Some(Hook::Native)
        });
        let matters = targets.interfaces.len() > 1 && !self.has(Hook::Generic);
        let limited = links.filter(|_| matters).filter_map(|link| {
            let is_up = network.devices.iter().any(|it| it.index == link.index && it.up);
            Some((link.index, xdp_features::redirect_limit(link, network.links, is_up)?))
        });
        self.limited = limited.collect();
    }

    /// Converges all devices on the same XDP mode. The `new` devices have no traffic to lose, so they switch
    /// immediately.
    fn settle(
        &mut self,
        means: AttachOptions<'_>,
        links: &[Link],
        new: &BTreeSet<u32>,
        may_reset: &mut dyn FnMut() -> bool,
    ) {
        let is_due = self.unsettled_since.is_some_and(|since| since.elapsed() >= SETTLE_TIME);
        let is_urgent = !self.limited.is_empty() && new.iter().any(|it| self.hook(*it).is_some());
        let is_settled = (is_due || is_urgent) && self.is_unsettled() && may_reset();
        for link in links.iter().filter(|_| is_settled) {
            if let Some(limit) = self.limited.remove(&link.index) {
                self.put_generic(link, means, limit);
            }
        }
        for link in links.iter().filter(|_| is_settled) {
            if self.hook(link.index) == Some(Hook::Following) && !self.has(Hook::Generic) {
                self.put(link, means, false);
            }
        }
        if self.has(Hook::Generic) || self.has(Hook::Following) {
            for link in links.iter().filter(|link| is_settled || new.contains(&link.index)) {
                if self.hook(link.index) == Some(Hook::Native) {
                    self.put(link, means, true);
                }
            }
        }
        let since = self.unsettled_since.unwrap_or_else(Instant::now);
        self.unsettled_since = self.is_unsettled().then_some(since);
    }

    /// Whether a device should change between native and generic XDP.
    fn is_unsettled(&self) -> bool {
        let wrong = if self.has(Hook::Generic) { Hook::Native } else { Hook::Following };
        self.has(wrong) || !self.limited.is_empty()
    }

    fn hook(&self, interface: u32) -> Option<Hook> {
        self.attached.get(&interface).map(|attached| attached.hook)
    }

    /// Whether a device runs the XDP program as generic XDP.
    pub(crate) fn is_generic(&self, interface: u32) -> bool {
        self.hook(interface).is_some_and(|hook| hook != Hook::Native)
    }

    /// Whether a device that is needed waits for this node's turn.
    pub(crate) fn is_queued(&self) -> bool {
        self.is_queued
    }

    /// The devices that lose packets to or from other NICs, with the reason.
    pub(crate) fn redirect_faults(&self) -> HashMap<u32, Message> {
        let faults = self.limited.iter().filter_map(|(interface, limit)| {
            let name = &self.attached.get(interface)?.name;
            Some((
                *interface,
                message!(
                    "kernel.needs_generic_xdp",
                    "{name} needs generic XDP (kernel.driver): {limit}",
                    name,
                    limit
                ),
            ))
        });
        faults.collect()
    }

    /// Attaches the XDP program as generic XDP because of a limit of the driver.
    fn put_generic(&mut self, link: &Link, means: AttachOptions<'_>, limit: Message) {
        self.put(link, AttachOptions { driver: Driver::Generic, ..means }, false);
        if let Some(attached) = self.attached.get_mut(&link.index) {
            attached.refusal = Some(limit);
        }
    }

    /// Whether any device runs the XDP program in this mode.
    pub(crate) fn has(&self, hook: Hook) -> bool {
        self.attached.values().any(|attached| attached.hook == hook)
    }

    /// Attaches or reattaches the XDP program to a device, or records why that failed. `follows` forces generic XDP
    /// because another device uses it.
    fn put(&mut self, link: &Link, means: AttachOptions<'_>, follows: bool) {
        let (name, pins) = (link.name.clone(), means.pins);
        if let Some(before) = self.attached.remove(&link.index) {
            before.end(link.index, pins);
        }
        let driver = if follows { Driver::Generic } else { means.driver };
        let mut attached = match attach(link, means.program, driver) {
            Ok(attached) => attached,
            Err(error) => {
                self.refused.insert(link.index);
                return self.missing.push(missing(&name, error));
            }
        };
        self.refused.remove(&link.index);
        if follows {
            attached.hook = Hook::Following;
        }
        if let Some(Err(error)) =
            pins.map(|it| attached.link.pin(&it.link(link.index, attached.hook)))
        {
            tracing::warn!(device = name, %error, "cannot pin the XDP link; forwarding on this interface stops when the process exits");
        }
        let native = attached.hook == Hook::Native;
        tracing::info!(device = name, native, "XDP program attached");
        self.attached.insert(link.index, attached);
    }

    /// Detaches the XDP program from all devices.
    pub(crate) fn detach(&mut self, pins: Option<&Pins>) {
        for (interface, attached) in std::mem::take(&mut self.attached) {
            attached.end(interface, pins);
        }
    }

    /// The interfaces that need the XDP program but do not have it.
    pub(crate) fn missing(&self) -> &[Missing] {
        &self.missing
    }

    /// Describes a link from an earlier process that does not match `driver`. Replacing it would interrupt traffic.
    pub(crate) fn mismatch(&self, driver: Driver) -> Option<String> {
        let (unwanted_is_native, mode) = match driver {
            Driver::Auto => return None,
            Driver::Native => (false, "generic"),
            Driver::Generic => (true, "native"),
        };
        let mut attached = self.attached.values();
        let name = &attached.find(|it| (it.hook == Hook::Native) == unwanted_is_native)?.name;
        Some(format!("{name} still uses {mode} XDP; restart the node to apply kernel.driver"))
    }

    /// Whether the XDP program is attached to any device.
    pub(crate) fn is_any(&self) -> bool {
        !self.attached.is_empty()
    }

    /// The status of each interface.
    pub(crate) fn status(&self) -> Vec<KernelInterface> {
        let slow = self.attached.values().find(|attached| attached.hook == Hook::Generic);
        let follows = slow.map(|Attached { name, .. }| {
            message!("kernel.follows_generic_xdp", "{name} uses generic XDP, and native drivers cannot redirect packets to such an interface", name)
        });
        let attached = self.attached.values().map(|attached| {
            let (driver, why) = match attached.hook {
                Hook::Native => (KernelDriver::Native, &None),
                Hook::Generic => (KernelDriver::Generic, &attached.refusal),
                Hook::Following => (KernelDriver::Generic, &follows),
            };
            let error =
                why.as_ref().map(|why| format!("using generic XDP, which is slower: {why}"));
            KernelInterface { name: attached.name.clone(), driver, error }
        });
        let missing = self.missing.iter().map(|Missing { name, why }| KernelInterface {
            name: name.clone(),
            error: Some(why.to_string()),
            ..Default::default()
        });
        attached.chain(missing).collect()
    }
}

fn missing(name: &str, why: Message) -> Missing {
    Missing { name: name.to_owned(), why }
}

/// Attaches the XDP program to a device, in the fastest mode that `driver` allows and the device supports.
fn attach(link: &Link, program: BorrowedFd<'_>, driver: Driver) -> Result<Attached, Message> {
    let attached =
        |made, hook, refusal| Attached { name: link.name.clone(), link: made, hook, refusal };
    let native = match driver {
        Driver::Generic => None,
        Driver::Auto | Driver::Native => Some(link::Link::create(program, link.index, true)),
    };
    let refusal = match native {
        Some(Ok(made)) => return Ok(attached(made, Hook::Native, None)),
        Some(Err(error)) if driver == Driver::Native || is_taken(&error) => {
            return Err(why(link, &error));
        }
        Some(Err(error)) => Some(why(link, &error)),
        None => None,
    };
    let made = link::Link::create(program, link.index, false).map_err(|error| why(link, &error))?;
    Ok(attached(made, Hook::Generic, refusal))
}

fn is_taken(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EBUSY | libc::EEXIST))
}

/// Explains why attaching failed, and how to fix it.
fn why(link: &Link, error: &io::Error) -> Message {
    let Link { name, mtu, .. } = link;
    match error.raw_os_error() {
        Some(libc::EBUSY | libc::EEXIST) => match link.xdp_program {
            Some(id) => message!(
                "kernel.other_program_with_id",
                "another XDP program (ID {id}) is attached and was not replaced; detach it (ip link set dev \
                 {name} xdp off), or list other interfaces in kernel.interfaces",
                id,
                name
            ),
            None => message!(
                "kernel.other_program",
                "another XDP program is attached and was not replaced; detach it (ip link set dev {name} xdp \
                 off), or list other interfaces in kernel.interfaces",
                name
            ),
        },
        Some(libc::EPERM | libc::EACCES) => {
            message!("kernel.attach_denied", "the process needs CAP_NET_ADMIN and CAP_BPF")
        }
        Some(libc::EOPNOTSUPP) => message!(
            "kernel.driver_unsupported",
            "the driver does not support XDP, at least with its current settings"
        ),
        Some(libc::EINVAL | libc::ERANGE) => message!(
            "kernel.driver_rejected",
            "the driver rejects XDP with its current settings; common causes are the MTU ({mtu}), large \
                 receive offload (ethtool -K {name} lro off), and more than half of the channels being in use \
                 (ethtool -L {name} combined N)",
            mtu,
            name
        ),
        Some(libc::ENOMEM | libc::ENOSPC) => message!(
            "kernel.driver_out_of_resources",
            "the driver does not have enough queues or memory for XDP (ethtool -L {name})",
            name
        ),
        _ => Message::verbatim(error),
    }
}

fn remove(path: &std::path::Path) {
    if let Err(error) = std::fs::remove_file(path) {
        tracing::debug!(path = %path.display(), %error, "cannot remove a pinned XDP link");
    }
}

#[cfg(test)]
mod tests;
