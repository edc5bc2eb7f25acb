//! What kind of device a network device is, and what runs on it.

use std::io;

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::LinkMessage;

use crate::{Netlink, decode};

const LINK_HEADER_BYTES: usize = 16;
/// Attributes within `IFLA_XDP` that hold the number of a program (linux/if_link.h): of any mode, of the driver, generic,
/// of the hardware.
const XDP_PROGRAM_IDS: std::ops::RangeInclusive<u16> = 4..=7;

/// Attributes within `IFLA_INFO_DATA` of a VLAN (linux/if_link.h): its number, and the type that announces it.
const VLAN_ID: u16 = 1;
const VLAN_PROTOCOL: u16 = 5;

/// A device, as programs that look at packets see it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Link {
    /// Its number.
    pub index: u32,
    /// Its name.
    pub name: String,
    /// Such as `veth`, `vlan` or `bridge`; empty for hardware.
    pub kind: String,
    /// The device that it is on top of, as those of kind `vlan` and `macvlan` are.
    pub parent: Option<u32>,
    /// The bond or bridge that it is a part of.
    pub master: Option<u32>,
    /// For kind `vlan`: what stands in front of its packets on the device below (IEEE 802.1Q), in the order of the
    /// network.
    pub vlan_tag: Option<[u8; 4]>,
    /// Its hardware address; zeros where it has none.
    pub mac: [u8; 6],
    /// Largest packet, in bytes.
    pub mtu: u32,
    /// Whether it is set up.
    pub is_up: bool,
    /// Whether it is the loopback device.
    pub is_loopback: bool,
    /// Whether its packets have no Ethernet header, as those of WireGuard, PPP and IP tunnels.
    pub lacks_ethernet: bool,
    /// Number of the XDP program that runs on it.
    pub xdp_program: Option<u32>,
}

impl Netlink {
    /// Every device.
    ///
    /// # Errors
    /// What the kernel said; [`io::ErrorKind::Interrupted`] when devices change faster than they can be read.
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
    // For a veth it is the other end, which may be in another namespace.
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
