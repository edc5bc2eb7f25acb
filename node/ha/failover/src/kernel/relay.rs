//! Passes what clients still send to the owner that they began with back to it, after an address has moved
//! here.
//!
//! A client learns of a move between two segments of a connection: it opened it with one node, and the
//! other one gets the request and resets what it does not know. So for a while a program in the kernel
//! looks at what comes for the address: a segment that begins nothing and is of no open connection here goes on to the node
//! before, as a frame to its hardware address. So does a QUIC packet whose connection ID names that node.
//!
//! In mode `nat`, a member's reply may arrive before its flow has been synced. Routed as it is, it would make the client
//! reset the connection. So TCP segments for other addresses can go to the previous owner too, which has the flow.
//!
//! Invariant: what belongs to an open connection of this node, or begins one, is never touched, and nothing is sent back to the
//! node that passed it on: two that do so at the same moment would have it go round. But under a flood of SYNs the kernel
//! knows nothing of connections that it answers with cookies: those have to begin anew.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use ballast_l4_packet::quic::{LONG_HEADER, OWN_FIRST_BYTE};

use super::Netlink;
use super::classifier::{
    ADD_VALUE, AND_VALUE, Attachment, BYTE, CALL, ETHERTYPE, EXIT, HALF, IP, JUMP, JUMP_EQUAL,
    JUMP_NULL, JUMP_UNEQUAL, Label, MOVE, MOVE_VALUE, STORE_WIDE, V6_BYTES, WORD, Writer, end_of,
    word,
};
use super::raw::Instruction;

/// Functions of the kernel that the program calls.
const SKB_STORE_BYTES: i32 = 9;
const REDIRECT: i32 = 23;
const SK_RELEASE: i32 = 86;
const SKC_LOOKUP_TCP: i32 = 99;
/// "Of this network namespace".
const CURRENT_NETNS: i32 = -1;
/// What is left of a connection that has ended (`TCP_TIME_WAIT`), a listening socket (`TCP_LISTEN`), and where `struct bpf_sock`
/// says so.
const TCP_TIME_WAIT: i32 = 6;
const TCP_LISTEN: i32 = 10;
const STATE_OFFSET: i16 = 72;

/// The last four bytes of the destination MAC address in a frame.
const RECEIVER_END: i16 = 2;
/// The sender's hardware address in a frame.
const SENDER: i16 = 6;
/// Headers of IPv4 without options, and of TCP.
const V4_BYTES: i16 = 20;
const TCP_BYTES: i16 = 20;
const TCP_FLAGS: i16 = 13;
const SYN: i32 = 2;
const ACK: i32 = 16;
const PROTOCOL_TCP: i32 = 6;
const PROTOCOL_UDP: i32 = 17;
const UDP_BYTES: i16 = 8;
/// How much further on the connection ID is in a long QUIC header than in a short one.
const LONG_HEADER_EXTRA_BYTES: i16 = 5;
/// Version 4, and five words of header.
const V4_WITHOUT_OPTIONS: i32 = 0x45;
/// The offset of a fragment, as it stands in the header.
const FRAGMENT: u16 = 0x1fff;

/// Where hardware addresses are put before they are written, from the end of the stack.
const MACS: i16 = -96;

/// Passes segments on for as long as it lives.
#[derive(Debug)]
pub struct Relay {
    _attachment: Attachment,
}

/// The two ends of a relay on a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ends {
    /// Hardware address of the device here.
    pub here: [u8; 6],
    /// Of the device of the node before.
    pub before: [u8; 6],
    /// The server ID in that node's QUIC connection IDs.
    pub quic_server_id: u16,
    /// Whether members send their replies through this node.
    pub is_gateway: bool,
}

impl Relay {
    /// Makes a device ready for [`Relay::start`], long before: where the kernel only knows filters, the first
    /// one's place costs what waits to be sent.
    ///
    /// # Errors
    /// As of [`Relay::start`].
    pub fn prepare(device: u32, netlink: &mut Netlink) -> io::Result<()> {
        Attachment::prepare(device, netlink)
    }

    /// Begins to pass on what comes to `device` for one of `addresses`, for `time` at the most.
    ///
    /// # Errors
    /// What the kernel said: without `CAP_BPF` and `CAP_NET_ADMIN`, before Linux 5.8, or before 6.6 on a device
    /// that was not prepared.
    pub fn start(
        device: u32,
        ends: Ends,
        addresses: &[IpAddr],
        time: Duration,
    ) -> io::Result<Self> {
        let program = program(device, ends, addresses, end_of(time)?);
        Ok(Self { _attachment: Attachment::new(device, &program)? })
    }

    /// The same as [`Relay::start`] by the means of kernels before 6.6, which those after have as well.
    ///
    /// # Errors
    /// As there.
    pub fn start_filter(
        device: u32,
        ends: Ends,
        addresses: &[IpAddr],
        time: Duration,
    ) -> io::Result<Self> {
        let program = program(device, ends, addresses, end_of(time)?);
        Ok(Self { _attachment: Attachment::new_filter(device, &program)? })
    }
}

impl Writer {
    /// Leaves frames alone that come from that hardware address.
    fn expect_others_than(&mut self, sender: [u8; 6]) {
        self.load(WORD, 3, 7, SENDER);
        // Behind what compares the rest.
        self.put(JUMP_UNEQUAL, 3, 0, 2, word(&sender));
        self.load(HALF, 3, 7, SENDER + 4);
        let rest = u16::from_ne_bytes([sender[4], sender[5]]);
        self.jump(JUMP_EQUAL, 3, rest.into(), Label::Pass);
    }

    /// Decides on everything but TCP: passes on QUIC packets for that server, and leaves the rest alone. Register 8 has the
    /// protocol, whose header is at `at`. The first 20 bytes from there are in reach.
    fn expect_tcp_or_act_on_quic(&mut self, at: i16, server_id: u16) {
        let [high, low] = server_id.to_be_bytes();
        let quic = at + UDP_BYTES;
        let to_tcp = self.jump_ahead(JUMP_EQUAL, 8, PROTOCOL_TCP);
        self.jump(JUMP_UNEQUAL, 8, PROTOCOL_UDP, Label::Pass);
        self.load(BYTE, 3, 7, quic);
        self.put(AND_VALUE, 3, 0, 0, LONG_HEADER.into());
        let to_long = self.jump_ahead(JUMP_UNEQUAL, 3, 0);
        for (jump, id_at) in [(to_long, quic + 1), (to_tcp, quic + 1 + LONG_HEADER_EXTRA_BYTES)] {
            for (offset, byte) in (id_at..).zip([OWN_FIRST_BYTE, high, low]) {
                self.load(BYTE, 3, 7, offset);
                self.jump(JUMP_UNEQUAL, 3, byte.into(), Label::Pass);
            }
            self.jump(JUMP, 0, 0, Label::Act);
            self.land(jump);
        }
    }

    /// Handles a frame that is not for a floating address: looks up a TCP segment that was sent to this device and begins no
    /// connection. `protocol` and `tcp` are offsets, and the last two arguments are those of [`Self::look_up`].
    fn look_up_reply(
        &mut self,
        ends: Ends,
        (protocol, tcp): (i16, i16),
        offset: i16,
        word_count: i16,
    ) {
        if !ends.is_gateway {
            return self.jump(JUMP, 0, 0, Label::Pass);
        }
        self.load(WORD, 3, 7, RECEIVER_END);
        self.jump(JUMP_UNEQUAL, 3, word(&ends.here[2..]), Label::Pass);
        self.load(BYTE, 3, 7, protocol);
        self.jump(JUMP_UNEQUAL, 3, PROTOCOL_TCP, Label::Pass);
        self.load(BYTE, 3, 7, tcp + TCP_FLAGS);
        self.put(AND_VALUE, 3, 0, 0, SYN | ACK);
        self.jump(JUMP_EQUAL, 3, SYN, Label::Pass);
        self.look_up(offset, word_count);
    }

    /// Leaves segments alone that begin a connection.
    fn expect_no_syn(&mut self, tcp: i16) {
        self.load(BYTE, 3, 7, tcp + TCP_FLAGS);
        self.put(AND_VALUE, 3, 0, 0, SYN);
        self.jump(JUMP_UNEQUAL, 3, 0, Label::Pass);
    }

    /// Looks for the socket of a connection whose addresses and ports are in that many words.
    fn look_up(&mut self, offset: i16, word_count: i16) {
        self.put(MOVE, 1, 6, 0, 0);
        self.put(MOVE, 2, 7, 0, 0);
        self.put(ADD_VALUE, 2, 0, 0, offset.into());
        self.put(MOVE_VALUE, 3, 0, 0, i32::from(4 * word_count));
        self.put(MOVE_VALUE, 4, 0, 0, CURRENT_NETNS);
        self.put(MOVE_VALUE, 5, 0, 0, 0);
        self.put(CALL, 0, 0, 0, SKC_LOOKUP_TCP);
        self.jump(JUMP, 0, 0, Label::Found);
    }
}

/// The program. Families without an address have no part in it: the kernel takes no code that is never
/// reached.
fn program(device: u32, ends: Ends, addresses: &[IpAddr], until: Duration) -> Vec<Instruction> {
    let mut code = Writer::until(until);
    code.expect_bytes(IP + V4_BYTES + TCP_BYTES);
    code.expect_others_than(ends.before);
    code.load(HALF, 3, 7, ETHERTYPE);
    let has_v6 = addresses.iter().any(IpAddr::is_ipv6);
    if has_v6 {
        code.jump(JUMP_EQUAL, 3, 0x86dd_u16.to_be().into(), Label::V6);
    }
    if addresses.iter().any(IpAddr::is_ipv4) {
        code.jump(JUMP_UNEQUAL, 3, 0x0800_u16.to_be().into(), Label::Pass);
        of_v4(&mut code, addresses, ends);
    } else {
        code.jump(JUMP, 0, 0, Label::Pass);
    }
    if has_v6 {
        of_v6(&mut code, addresses, ends);
    }
    code.label(Label::Found);
    code.jump(JUMP_NULL, 0, 0, Label::Act);
    code.load(WORD, 8, 0, STATE_OFFSET);
    code.put(MOVE, 1, 0, 0, 0);
    code.put(CALL, 0, 0, 0, SK_RELEASE);
    // Clients come again by the same port, while the one before is still remembered here.
    code.jump(JUMP_EQUAL, 8, TCP_TIME_WAIT, Label::Act);
    code.jump(JUMP_UNEQUAL, 8, TCP_LISTEN, Label::Pass);
    code.label(Label::Act);
    // Some kernels let nobody write half of a place on the stack that was written.
    let mut macs = [0; 16];
    macs[..6].copy_from_slice(&ends.before);
    macs[6..12].copy_from_slice(&ends.here);
    for (offset, part) in [0, 8].into_iter().zip(macs.as_chunks().0) {
        code.load_wide(3, u64::from_ne_bytes(*part));
        code.put(STORE_WIDE, 10, 3, MACS + offset, 0);
    }
    code.put(MOVE, 1, 6, 0, 0);
    code.put(MOVE_VALUE, 2, 0, 0, 0);
    code.put(MOVE, 3, 10, 0, 0);
    code.put(ADD_VALUE, 3, 0, 0, MACS.into());
    code.put(MOVE_VALUE, 4, 0, 0, 12);
    code.put(MOVE_VALUE, 5, 0, 0, 0);
    code.put(CALL, 0, 0, 0, SKB_STORE_BYTES);
    code.put(MOVE_VALUE, 1, 0, 0, device.cast_signed());
    code.put(MOVE_VALUE, 2, 0, 0, 0);
    code.put(CALL, 0, 0, 0, REDIRECT);
    code.put(EXIT, 0, 0, 0, 0);
    code.label(Label::Pass);
    code.pass();
    code.finish()
}

fn of_v4(code: &mut Writer, addresses: &[IpAddr], ends: Ends) {
    code.load(BYTE, 3, 7, IP);
    code.jump(JUMP_UNEQUAL, 3, V4_WITHOUT_OPTIONS, Label::Pass);
    code.load(HALF, 3, 7, IP + 6);
    code.put(AND_VALUE, 3, 0, 0, FRAGMENT.to_be().into());
    code.jump(JUMP_UNEQUAL, 3, 0, Label::Pass);
    code.load(WORD, 3, 7, IP + 16);
    for address in addresses {
        if let IpAddr::V4(address) = address {
            code.jump(JUMP_EQUAL, 3, word(&address.octets()), Label::OursV4);
        }
    }
    code.look_up_reply(ends, (IP + 9, IP + V4_BYTES), IP + 12, 3);
    code.label(Label::OursV4);
    code.load(BYTE, 8, 7, IP + 9);
    code.expect_tcp_or_act_on_quic(IP + V4_BYTES, ends.quic_server_id);
    code.expect_no_syn(IP + V4_BYTES);
    code.look_up(IP + 12, 3);
}

fn of_v6(code: &mut Writer, addresses: &[IpAddr], ends: Ends) {
    code.label(Label::V6);
    code.expect_bytes(IP + V6_BYTES + TCP_BYTES);
    code.jump_for_v6(IP + 24, addresses, Label::OursV6);
    code.look_up_reply(ends, (IP + 6, IP + V6_BYTES), IP + 8, 9);
    code.label(Label::OursV6);
    code.load(BYTE, 8, 7, IP + 6);
    code.expect_tcp_or_act_on_quic(IP + V6_BYTES, ends.quic_server_id);
    code.expect_no_syn(IP + V6_BYTES);
    code.look_up(IP + 8, 9);
}
