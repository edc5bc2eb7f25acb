//! Turns receive offloads off on the devices below one that runs the XDP program as generic XDP.
//!
//! Linux skips GRO only on the device that has the generic program. The ports of a bridge or bond keep merging TCP
//! segments, and the XDP program would drop the merged packets as too large.
//!
//! Invariant: offloads are never turned back on, because that can reset a NIC.

use std::collections::{BTreeSet, HashMap};

use ballast_model::{Message, message};
use ballast_netlink::Link;

use super::ethtool;

/// The features that merge packets, with their names in `ethtool -K`.
const MERGING: [(&str, &str); 3] =
    [("rx-gro", "gro"), ("rx-lro", "lro"), ("rx-gro-hw", "rx-gro-hw")];

/// Turns the offloads off below these devices. Returns the devices for which that failed, with the reason.
pub(crate) fn turn_off_below(devices: &[u32], links: &[Link]) -> HashMap<u32, Message> {
    let failed = devices.iter().filter_map(|device| {
        let errors: Vec<_> = lower(*device, links).into_iter().filter_map(turn_off).collect();
        Some((*device, errors.into_iter().next()?))
    });
    failed.collect()
}

/// Whether other devices pass their packets up to this one, or may do so later.
pub(crate) fn is_stacked(link: &Link) -> bool {
    !matches!(link.kind.as_str(), "" | "veth")
}

fn turn_off(link: &Link) -> Option<Message> {
    let (name, mut failure) = (&link.name, None);
    for (feature, option) in MERGING {
        match ethtool::turn_off(name, feature) {
            Ok(true) => {
                tracing::info!(device = name, feature, "disabled receive offload for generic XDP");
            }
            Ok(false) => {}
            // The device was removed after it had been listed.
            Err(error) if error.raw_os_error() == Some(libc::ENODEV) => return None,
            Err(error) => {
                failure = Some(message!(
                    "kernel.offload_stuck",
                    "{name} merges TCP segments into packets that are too large to forward, and `ethtool -K {name} \
                 {option} off` failed: {error}",
                    name,
                    option,
                    error
                ));
            }
        }
    }
    failure
}

/// All devices below one: ports, the parent of a VLAN, and so on down to the NICs.
pub(crate) fn lower(device: u32, links: &[Link]) -> Vec<&Link> {
    let (mut found, mut seen, mut next) = (Vec::new(), BTreeSet::from([device]), vec![device]);
    while let Some(index) = next.pop() {
        let upper = links.iter().find(|link| link.index == index);
        let upper =
            upper.filter(|link| matches!(link.kind.as_str(), "vlan" | "macvlan" | "ipvlan"));
        let parent = upper.and_then(|link| link.parent);
        let below = links.iter().filter(|it| it.master == Some(index) || Some(it.index) == parent);
        for link in below.filter(|link| seen.insert(link.index)) {
            found.push(link);
            next.push(link.index);
        }
    }
    found
}

#[cfg(test)]
mod tests;
