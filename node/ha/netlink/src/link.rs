//! Lists network devices with their kind, VLAN tag and attached XDP program.

use std::io;

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::LinkMessage;

use crate::{Netlink, decode};

const LINK_HEADER_BYTES: usize = 16;
/// The attributes nested in `IFLA_XDP` that hold a program ID (linux/if_link.h): for any mode, and for native, generic
/// and offloaded XDP.
const XDP_PROGRAM_IDS: std::ops::RangeInclusive<u16> = 4..=7;

/// The attributes nested in a VLAN's `IFLA_INFO_DATA` (linux/if_link.h): the VLAN ID and the tag protocol ID (TPID).
const VLAN_ID: u16 = 1;
const VLAN_PROTOCOL: u16 = 5;

/// The properties of a network device that matter for XDP.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Link {
    /// The interface index.
    pub index: u32,
    /// The interface name.
    pub name: String,
    /// The link kind, such as `veth`, `vlan` or `bridge`. It is empty for a physical device.
    pub kind: String,
    /// The lower device, for kinds such as `vlan` and `macvlan`.
    pub parent: Option<u32>,
    /// The bond or bridge that the device is a port of.
    pub master: Option<u32>,
    /// For kind `vlan`: the IEEE 802.1Q tag that its frames carry on the lower device, in network byte order.
    pub vlan_tag: Option<[u8; 4]>,
    /// The MAC address, or all zeros if there is none.
    pub mac: [u8; 6],
    /// The MTU, in bytes.
    pub mtu: u32,
    /// Whether the device is administratively up.
    pub is_up: bool,
    /// Whether it is the loopback device.
    pub is_loopback: bool,
    /// Whether its packets have no Ethernet header, as with WireGuard, PPP and IP tunnels.
    pub lacks_ethernet: bool,
    /// ID of the attached XDP program.
    pub xdp_program: Option<u32>,
}

impl Netlink {
    /// Lists all network devices.
    ///
    /// # Errors
    /// Returns the kernel's error, or [`io::ErrorKind::Interrupted`] if devices change faster than they can be dumped.
    pub fn links(&mut self) -> io::Result<Vec<Link>> {
        let request = RouteNetlinkMessage::GetLink(LinkMessage::default());
        let answers = self.list(&request)?.into_iter();
        let links = answers.filter(|answer| answer.kind == libc::RTM_NEWLINK);
        Ok(links.filter_map(|answer| link(&answer.body)).collect())
    }
}

fn link(body: &[u8]) -> Option<Link> {
    if i32::from(*body.first()?) == libc::AF_BRIDGE {
        return None;
    }
    let flags = decode::read_u32(body, 8)?.cast_signed();
    let hardware = u16::from_ne_bytes(*body.get(2..)?.first_chunk()?);
    let mut link = Link {
        lacks_ethernet: !matches!(hardware, libc::ARPHRD_ETHER | libc::ARPHRD_LOOPBACK),
        index: decode::read_u32(body, 4)?,
        is_up: flags & libc::IFF_UP != 0,
        is_loopback: flags & libc::IFF_LOOPBACK != 0,
        ..Link::default()
    };
    let mut parent = None;
    for (kind, value) in decode::attributes(body.get(LINK_HEADER_BYTES..)?) {
        match kind {
            libc::IFLA_IFNAME => link.name = decode::text(value),
            libc::IFLA_ADDRESS => link.mac = value.try_into().unwrap_or_default(),
            libc::IFLA_MTU => link.mtu = decode::read_u32(value, 0).unwrap_or(0),
            libc::IFLA_LINK => parent = decode::read_u32(value, 0),
            libc::IFLA_MASTER => link.master = decode::read_u32(value, 0),
            libc::IFLA_LINKINFO => {
                for (kind, value) in decode::attributes(value) {
                    match kind {
                        libc::IFLA_INFO_KIND => link.kind = decode::text(value),
                        libc::IFLA_INFO_DATA => link.vlan_tag = vlan_tag(value),
                        _ => {}
                    }
                }
            }
            libc::IFLA_XDP => {
                let programs =
                    decode::attributes(value).filter(|(kind, _)| XDP_PROGRAM_IDS.contains(kind));
                let mut ids = programs.filter_map(|(_, value)| decode::read_u32(value, 0));
                link.xdp_program = ids.find(|id| *id != 0);
            }
            _ => {}
        }
    }
    // For a veth, `IFLA_LINK` is the peer, which may be in another namespace.
    link.parent = parent.filter(|_| link.kind != "veth");
    link.vlan_tag = link.vlan_tag.filter(|_| link.kind == "vlan");
    (!link.name.is_empty()).then_some(link)
}

fn vlan_tag(data: &[u8]) -> Option<[u8; 4]> {
    let find = |wanted| {
        let (_, value) = decode::attributes(data).find(|(kind, _)| *kind == wanted)?;
        value.first_chunk::<2>().copied()
    };
    let id = u16::from_ne_bytes(find(VLAN_ID)?).to_be_bytes();
    let protocol = find(VLAN_PROTOCOL).unwrap_or([0x81, 0x00]);
    Some([protocol[0], protocol[1], id[0], id[1]])
}

#[cfg(test)]
mod tests;
