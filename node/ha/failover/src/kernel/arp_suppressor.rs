//! Suppresses ARP and neighbor discovery replies for addresses that this node keeps only to drain its clients. The
//! addresses already belong to another node, and neighbors must resolve them to that node.
//!
//! Invariant: requests for other addresses are never dropped. After the deadline nothing is dropped, even if this
//! process has died.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use super::classifier::{
    Attachment, BYTE, ETHERTYPE, EXIT, HALF, IP, JUMP, JUMP_EQUAL, JUMP_UNEQUAL, Label, MOVE_VALUE,
    V6_BYTES, WORD, Writer, end_of, word,
};
use super::raw::Instruction;

/// The verdict that drops a frame (`TC_ACT_SHOT`, linux/pkt_cls.h).
const DROP: i32 = 2;
/// Length of an ARP packet for IPv4 over Ethernet (RFC 826), and the offsets of its operation and target address.
const ARP_BYTES: i16 = 28;
const ARP_OPERATION: i16 = 6;
const ARP_TARGET: i16 = 24;
const ARP_REQUEST: u16 = 1;
/// Length of a neighbor solicitation (RFC 4861 §4.3), and the offset of its target address.
const SOLICITATION_BYTES: i16 = 24;
const SOLICITATION_TARGET: i16 = 8;
const SOLICITATION: i32 = 135;
const PROTOCOL_ICMPV6: i32 = 58;

/// Drops ARP requests and neighbor solicitations for a set of addresses while it exists.
#[derive(Debug)]
pub struct ArpSuppressor {
    _attachment: Attachment,
}

impl ArpSuppressor {
    /// Starts dropping the requests for `addresses` that arrive on `device`, for at most `time`.
    ///
    /// # Errors
    /// See [`Relay::start`](super::Relay::start).
    pub fn start(device: u32, addresses: &[IpAddr], time: Duration) -> io::Result<Self> {
        Ok(Self { _attachment: Attachment::new(device, &program(addresses, end_of(time)?))? })
    }
}

/// Assembles the program. Families without an address are omitted, because the verifier rejects unreachable code.
fn program(addresses: &[IpAddr], until: Duration) -> Vec<Instruction> {
    let mut code = Writer::until(until);
    code.expect_bytes(IP + ARP_BYTES);
    code.load(HALF, 3, 7, ETHERTYPE);
    let has_v6 = addresses.iter().any(IpAddr::is_ipv6);
    if has_v6 {
        code.jump(JUMP_EQUAL, 3, 0x86dd_u16.to_be().into(), Label::V6);
    }
    if addresses.iter().any(IpAddr::is_ipv4) {
        code.jump(JUMP_UNEQUAL, 3, 0x0806_u16.to_be().into(), Label::Pass);
        code.load(HALF, 3, 7, IP + ARP_OPERATION);
        code.jump(JUMP_UNEQUAL, 3, ARP_REQUEST.to_be().into(), Label::Pass);
        code.load(WORD, 3, 7, IP + ARP_TARGET);
        for address in addresses {
            if let IpAddr::V4(address) = address {
                code.jump(JUMP_EQUAL, 3, word(&address.octets()), Label::Act);
            }
        }
    }
    code.jump(JUMP, 0, 0, Label::Pass);
    if has_v6 {
        code.label(Label::V6);
        code.expect_bytes(IP + V6_BYTES + SOLICITATION_BYTES);
        code.load(BYTE, 3, 7, IP + 6);
        code.jump(JUMP_UNEQUAL, 3, PROTOCOL_ICMPV6, Label::Pass);
        code.load(BYTE, 3, 7, IP + V6_BYTES);
        code.jump(JUMP_UNEQUAL, 3, SOLICITATION, Label::Pass);
        code.jump_for_v6(IP + V6_BYTES + SOLICITATION_TARGET, addresses, Label::Act);
        code.jump(JUMP, 0, 0, Label::Pass);
    }
    code.label(Label::Act);
    code.put(MOVE_VALUE, 0, 0, 0, DROP);
    code.put(EXIT, 0, 0, 0, 0);
    code.label(Label::Pass);
    code.pass();
    code.finish()
}
