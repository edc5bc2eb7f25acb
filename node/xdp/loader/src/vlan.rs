//! Has network cards leave VLAN tags in their frames. Most take them off unless they are told not to, and the program
//! would send answers into another VLAN.
//!
//! Invariant: no other setting of a card is changed.
#![expect(unsafe_code, reason = "settings of cards are reached by ioctl(2)")]

use std::collections::HashMap;
use std::io;

use ballast_model::{Message, message};
use ballast_netlink::Link;

use crate::attach::{AttachTargets, Network};

/// Commands, and the flag that `ethtool` calls `rxvlan` (linux/ethtool.h).
const GET_FLAGS: u32 = 0x25;
const SET_FLAGS: u32 = 0x26;
const TAKES_TAGS_OFF: u32 = 1 << 8;

/// Has the program see the tags of the VLANs that virtual servers use. Returns those of which it can't, with the reason.
pub(crate) fn show_all(network: Network<'_>, targets: &AttachTargets) -> HashMap<u32, Message> {
    let mut shown = HashMap::new();
    let vlans = network.vlans().into_iter().filter(|(_, below)| targets.interfaces.contains(below));
    let hidden = vlans.filter_map(|(vlan, below)| {
        let device = network.links.iter().find(|link| link.index == below)?;
        let shown = shown.entry(below).or_insert_with(|| show_tags(device, network.links));
        Some((vlan, shown.clone().err()?))
    });
    hidden.collect()
}

/// Has a program at this device see tags; or says why it can't, and what to do.
fn show_tags(device: &Link, links: &[Link]) -> Result<(), Message> {
    let cards = match device.kind.as_str() {
        "bridge" => {
            return Err(message!(
                "kernel.bridge_hides_vlans",
                "a bridge hides VLAN tags from the XDP program; create the VLAN on the NIC, and the bridge on top \
                 of the VLAN"
            ));
        }
        "bond" | "team" => links.iter().filter(|link| link.master == Some(device.index)).collect(),
        _ => vec![device],
    };
    cards.into_iter().try_for_each(|Link { name, .. }| {
        leave_tags(name).map_err(|error| {
            message!("kernel.vlan_stripping_stuck", "{name} strips VLAN tags before the XDP program sees them, and `ethtool -K {name} rxvlan off` \
                 failed: {error}", name, error)
        })
    })
}

fn leave_tags(card: &str) -> io::Result<()> {
    let flags = ethtool(card, GET_FLAGS, 0)?;
    if flags & TAKES_TAGS_OFF == 0 {
        return Ok(());
    }
    ethtool(card, SET_FLAGS, flags & !TAKES_TAGS_OFF)?;
    // Drivers may keep a setting without an error.
    if ethtool(card, GET_FLAGS, 0)? & TAKES_TAGS_OFF != 0 {
        return Err(io::ErrorKind::Unsupported.into());
    }
    tracing::info!(device = card, "disabled VLAN tag stripping (rxvlan off)");
    Ok(())
}

/// Gives a card a command with one number (`struct ethtool_value`); returns the number that it answers.
fn ethtool(card: &str, command: u32, number: u32) -> io::Result<u32> {
    let mut value = [command, number];
    // SAFETY: both commands read and write these two numbers.
    unsafe { crate::attach::ethtool::call(card, &mut value)? };
    Ok(value[1])
}
