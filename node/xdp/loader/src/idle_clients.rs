//! Makes idle clients of a dead member send a packet, so that `on_member_down: reset` reaches them too.
//!
//! Both ends of a connection are reset when its client sends the next packet. A client that only listens sends
//! none, and the node can't send an acceptable RST because it tracks no sequence numbers. So it sends an ACK outside the
//! client's window, which the client must answer with an ACK of its own (RFC 9293 §3.10.7.4).
//!
//! Invariant: a flow gets at most one segment in each round of ageing, and none once its member has been down for
//! [`PROMPT_MAX_MS`].

use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;

use ballast_l4_packet::layout::{Flow, FlowKey, flow_flags, flow_state};
use ballast_l4_packet::packet::protocol::TCP;
use ballast_model::OnMemberDown;
use rustc_hash::FxHashSet;
use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType, ipproto};

use crate::image::Image;

/// How long after a member went down its clients are prompted, in ms. One that has not answered by then is gone.
const PROMPT_MAX_MS: u64 = 60_000;
const TCP_HEADER_BYTES: u8 = 20;
const HOP_LIMIT: u8 = 64;
const ACK: u8 = 0x10;

/// The clients to prompt in one round of ageing.
#[derive(Debug, Default)]
pub(crate) struct IdleClients {
    /// Places and generations of the members whose connections are reset.
    members: FxHashSet<(u32, u32)>,
    /// Raw sockets for IPv4 and IPv6; open only while there are such members.
    sockets: [Option<OwnedFd>; 2],
}

impl IdleClients {
    pub(crate) fn new(image: &Image) -> Self {
        let (pools, now_ms) = (image.pools(), ballast_clock::now_ms());
        let resetting = pools.all().filter(|it| it.1.spec().on_member_down == OnMemberDown::Reset);
        let members =
            resetting.flat_map(|(uid, ..)| pools.members_of(uid)).filter(|(member, ..)| {
                let state = &member.state;
                state.is_reset(now_ms)
                    && now_ms.saturating_sub(state.health.report().since_ms) < PROMPT_MAX_MS
            });
        let members: FxHashSet<_> =
            members.map(|(_, index, generation)| (index, generation)).collect();
        if members.is_empty() {
            return Self::default();
        }
        Self { members, sockets: [AddressFamily::INET, AddressFamily::INET6].map(raw_socket) }
    }

    /// Prompts the client of this flow if its member is one of them. For a copy, that is left to the node that forwards it.
    pub(crate) fn prompt(
        &self,
        protocol: u8,
        key: &FlowKey,
        flow: &Flow,
        is_copy: impl Fn() -> bool,
    ) {
        if self.members.is_empty()
            || protocol != TCP
            || flow.flags & flow_flags::LOCAL != 0
            || !matches!(flow.state, flow_state::OPEN | flow_state::CLOSING)
            || !self.members.contains(&(flow.member, flow.generation))
            || is_copy()
        {
            return;
        }
        let client = SocketAddr::new(key.source.into(), u16::from_be(key.source_port));
        let server = SocketAddr::new(key.destination.into(), u16::from_be(key.destination_port));
        let Some(socket) = &self.sockets[usize::from(client.is_ipv6())] else { return };
        let Some(packet) = stray_ack(server, client) else { return };
        let to = SocketAddr::new(client.ip(), 0);
        if let Err(error) = rustix::net::sendto(socket, &packet, SendFlags::DONTWAIT, &to) {
            tracing::debug!(%client, %error, "sending an ACK to an idle client failed");
        }
    }
}

/// `IPPROTO_RAW` sends packets with their own IP header, and receives nothing.
fn raw_socket(family: AddressFamily) -> Option<OwnedFd> {
    match rustix::net::socket_with(
        family,
        SocketType::RAW,
        SocketFlags::CLOEXEC,
        Some(ipproto::RAW),
    ) {
        Ok(socket) => Some(socket),
        Err(rustix::io::Errno::AFNOSUPPORT) => None,
        Err(error) => {
            tracing::warn!(%error, "opening a raw socket failed; idle clients of a down member are not reset");
            None
        }
    }
}

/// An IP packet with an ACK whose sequence numbers are 0. Linux fills in the checksum of the IPv4 header.
fn stray_ack(from: SocketAddr, to: SocketAddr) -> Option<Vec<u8>> {
    let (mut packet, addresses) = match (from.ip(), to.ip()) {
        (IpAddr::V4(from), IpAddr::V4(to)) => (
            vec![0x45, 0, 0, 20 + TCP_HEADER_BYTES, 0, 0, 0x40, 0, HOP_LIMIT, TCP, 0, 0],
            [from.octets(), to.octets()].concat(),
        ),
        (IpAddr::V6(from), IpAddr::V6(to)) => (
            vec![0x60, 0, 0, 0, 0, TCP_HEADER_BYTES, TCP, HOP_LIMIT],
            [from.octets(), to.octets()].concat(),
        ),
        _ => return None,
    };
    let mut segment = [0; TCP_HEADER_BYTES as usize];
    segment[..2].copy_from_slice(&from.port().to_be_bytes());
    segment[2..4].copy_from_slice(&to.port().to_be_bytes());
    segment[12..16].copy_from_slice(&[(TCP_HEADER_BYTES / 4) << 4, ACK, 0xff, 0xff]);
    // The pseudo-header has the same sum in both families (RFC 9293 §3.1).
    let summed = [&addresses[..], &[0, TCP, 0, TCP_HEADER_BYTES], &segment].concat();
    let sum: u32 =
        summed.as_chunks::<2>().0.iter().map(|it| u32::from(u16::from_be_bytes(*it))).sum();
    let sum = (sum & 0xffff) + (sum >> 16);
    let checksum = !(((sum & 0xffff) + (sum >> 16)) as u16);
    segment[16..18].copy_from_slice(&checksum.to_be_bytes());
    packet.extend(addresses);
    packet.extend(segment);
    Some(packet)
}
