//! The maps of the [gate](crate::gate). Only `SCANS` is pinned; each process fills the others for its own program.

use super::{Address, NetworkData};
use crate::server_name::Scanner;

/// Connections that have not named their server yet.
pub const SCAN_MAX_COUNT: u32 = 262_144;
/// Entries of `BANS`, and of `NAMES`.
pub const ENTRY_MAX_COUNT: u32 = 262_144;

/// In a value of `TARGETS`: the virtual server's number in the gate's maps.
pub const NUMBER_MASK: u32 = 0xffff;
/// In a value of `TARGETS`: it has bans.
pub const HAS_BANS: u32 = 1 << 16;
/// In a value of `TARGETS`: it filters by server name.
pub const HAS_NAMES: u32 = 1 << 17;
/// In a value of `TARGETS`: its connections are sockets, not flows.
pub const IS_PROXIED: u32 = 1 << 18;

/// The element of `GATED`: a bit for the hash of each address in `TARGETS`. It spares other traffic that lookup.
pub type AddressBits = [u64; 64];

/// The word and the bit of an address in [`AddressBits`].
#[inline(always)]
pub const fn address_bit(address: &Address) -> (usize, u64) {
    let hash = address.multiplied();
    ((hash >> 26) as usize, 1 << ((hash >> 20) % 64))
}

/// A key of `BANS`. Each family has its own lists, because `::/16` would cover the IPv4 addresses.
#[inline(always)]
pub const fn ban_key(number: u32, is_exempt: bool, is_ipv4: bool, address: Address) -> NetworkData {
    NetworkData { list: number << 2 | (is_exempt as u32) << 1 | is_ipv4 as u32, address }
}

/// A key of `NAMES`: the virtual server's number, and a name's hash.
pub type NameKey = [u64; 2];

/// A value of `SCANS`.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scan {
    /// It stays after it is done only if the connection was refused.
    pub scanner: Scanner,
    /// The sequence number of the client's first byte.
    pub first_sequence: u32,
    /// The tail calls spent on the current packet.
    pub run_count: u32,
}

/// An index in [`GateCounts`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GateCount {
    /// SYNs from clients that are not banned.
    Syn,
    /// SYNs from banned clients.
    BannedSyn,
    /// All packets from banned clients.
    Banned,
    /// Connections that were reset for their server name.
    DeniedName,
    /// Connections that were reset for having none.
    MissingName,
    /// Segments that could not be scanned in order.
    Unscanned,
}

/// An element of `GATE_COUNTS`, for each virtual server and CPU.
pub type GateCounts = [u64; GateCount::Unscanned as usize + 1];
