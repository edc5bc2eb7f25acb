//! Handles IP fragments, of which only the first carries the ports. It also handles whole packets that need the full
//! parser or a checksum over their payload.
//!
//! Invariant: the network stack gets all fragments of a datagram or none, unless they are reordered or their entry is
//! evicted.

use crate::forward::{forward, served};
use crate::layout::{Drop, FragmentKey, FragmentPorts};
use crate::packet::{Packet, marks};
use crate::verdict::{Fate, Verdict};
use crate::world::World;

/// The entry in `FRAGMENTS` for a datagram that is passed to the network stack.
const LEFT_TO_KERNEL: FragmentPorts = FragmentPorts { source_port: 0, destination_port: 0 };

/// Processes a fragment, or a whole packet that needs the full parser or a checksum over its payload.
#[inline(always)]
pub fn fragment<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(settings) = world.settings() else { return Verdict::PASS };
    let mut packet = Packet::default();
    if packet.read(frame).is_none() {
        return Verdict::PASS;
    }
    if !packet.has(marks::FIRST_FRAGMENT | marks::LATER_FRAGMENT) {
        return finalize(forward(frame, world, &mut packet));
    }
    if !packet.has(marks::LATER_FRAGMENT) {
        if packet.read_ports(frame).is_none() {
            return Verdict::PASS;
        }
    } else if let Some(ports) = world.fragment(&key_of(&packet)) {
        if ports == LEFT_TO_KERNEL {
            return Verdict::PASS;
        }
        (packet.key.source_port, packet.key.destination_port) =
            (ports.source_port, ports.destination_port);
    } else {
        world.count_drop(0, Drop::Fragment as u32);
        return Verdict::PASS;
    }
    if packet.has(marks::FIRST_FRAGMENT | marks::LATER_FRAGMENT)
        && !world.spend(settings.budget_per_s)
        && let Some(served) = served(world, settings, &packet)
    {
        world.count_drop(served.at, Drop::Budget as u32);
        return Drop::Budget.into();
    }
    let verdict = forward(frame, world, &mut packet);
    if packet.has(marks::FIRST_FRAGMENT) {
        let (source_port, destination_port) = (packet.key.source_port, packet.key.destination_port);
        let is_left = verdict.fate == Fate::Pass;
        let ports = FragmentPorts { source_port, destination_port };
        world.store_fragment(&key_of(&packet), if is_left { &LEFT_TO_KERNEL } else { &ports });
    }
    finalize(verdict)
}

/// The key of the datagram that a fragment belongs to. It is rebuilt for each use, because the BPF stack has no room
/// for it.
#[inline(always)]
pub(crate) fn key_of(packet: &Packet) -> FragmentKey {
    FragmentKey {
        source: packet.key.source,
        destination: packet.key.destination,
        id: packet.id,
        protocol: packet.protocol.into(),
    }
}

/// Finalizes a verdict. If the payload could not be summed here either, the packet is shorter than its header says.
#[inline(always)]
fn finalize(verdict: Verdict) -> Verdict {
    if verdict.fate == Fate::Fragment { Drop::Malformed.into() } else { verdict }
}
