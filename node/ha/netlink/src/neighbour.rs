//! The kernel's neighbour table (ARP and NDP).
//!
//! Invariant: permanent entries are never modified.

use std::io;
use std::net::IpAddr;

use netlink_packet_core::{NLM_F_CREATE, NLM_F_REPLACE};
use netlink_packet_route::neighbour::{
    NeighbourAttribute, NeighbourExtFlags, NeighbourFlags, NeighbourMessage,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};

use crate::{Netlink, decode};

const NEIGHBOUR_HEADER_BYTES: usize = 12;
/// From `linux/neighbour.h`.
const NDA_FLAGS_EXT: u16 = 15;
const NTF_EXT_MANAGED: u32 = 1;

/// An entry of the neighbour table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Neighbour {
    /// Index of the interface that leads to the neighbour.
    pub interface: u32,
    /// The neighbour's IP address.
    pub address: IpAddr,
    /// Whether its MAC address is resolved.
    pub is_known: bool,
    /// Its MAC address, while that is known.
    pub mac: Option<[u8; 6]>,
    /// Whether the entry is static (`NUD_PERMANENT`).
    pub is_permanent: bool,
    /// Whether the kernel keeps the entry resolved (`NTF_EXT_MANAGED`).
    pub is_managed: bool,
}

impl Netlink {
    /// Lists all IPv4 and IPv6 neighbours.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub fn neighbours(&mut self) -> io::Result<Vec<Neighbour>> {
        let mut neighbours = Vec::new();
        for family in [AddressFamily::Inet, AddressFamily::Inet6] {
            let mut message = NeighbourMessage::default();
            message.header.family = family;
            let answers = self.list(&RouteNetlinkMessage::GetNeighbour(message))?;
            neighbours.extend(answers.iter().filter_map(|answer| neighbour(&answer.body)));
        }
        Ok(neighbours)
    }

    /// Starts resolving a neighbour's MAC address now (`NTF_USE`). With `for_good`, Linux 5.16 and later also keep the
    /// entry resolved (`NTF_EXT_MANAGED`). Do not call this for a permanent entry, which would become a dynamic one.
    ///
    /// # Errors
    /// Returns the kernel's error, for example if the process lacks `CAP_NET_ADMIN`.
    pub fn seek_neighbour(
        &mut self,
        interface: u32,
        address: IpAddr,
        for_good: bool,
    ) -> io::Result<()> {
        let mut message = NeighbourMessage::default();
        message.header.family =
            if address.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
        message.header.ifindex = interface;
        message.header.flags = NeighbourFlags::Use;
        message.attributes.push(NeighbourAttribute::Destination(address.into()));
        if for_good {
            message.attributes.push(NeighbourAttribute::ExtFlags(NeighbourExtFlags::Managed));
        }
        let request = RouteNetlinkMessage::NewNeighbour(message);
        self.tell(&request, NLM_F_CREATE | NLM_F_REPLACE)
    }
}

fn neighbour(body: &[u8]) -> Option<Neighbour> {
    let family = i32::from(*body.first()?);
    let interface = decode::read_u32(body, 4)?;
    let state = u16::from_ne_bytes(*body.get(8..)?.first_chunk()?);
    let attributes = body.get(NEIGHBOUR_HEADER_BYTES..)?;
    let find = |wanted| decode::attributes(attributes).find(|(kind, _)| *kind == wanted);
    let (_, address) = find(libc::NDA_DST)?;
    let known = libc::NUD_PERMANENT
        | libc::NUD_NOARP
        | libc::NUD_REACHABLE
        | libc::NUD_PROBE
        | libc::NUD_STALE
        | libc::NUD_DELAY;
    Some(Neighbour {
        interface,
        address: decode::ip(family, address)?,
        is_known: state & known != 0,
        mac: find(libc::NDA_LLADDR).and_then(|(_, mac)| mac.try_into().ok()),
        is_permanent: state & libc::NUD_PERMANENT != 0,
        is_managed: find(NDA_FLAGS_EXT)
            .and_then(|(_, flags)| decode::read_u32(flags, 0))
            .is_some_and(|flags| flags & NTF_EXT_MANAGED != 0),
    })
}
