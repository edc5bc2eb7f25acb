//! The wire format of flow sync messages.
//!
//! ```text
//! message  version u8 = 1 │ progress u8: 1 full sync in progress, 2 this message completes it │ process u64
//!          │ count u16 │ virtual servers… │ count u16 │ members… │ count u32 │ flows…
//! server   length u8 │ uid
//! member   4 or 6 u8 │ address │ port u16
//! flow     form u8 │ idle seconds u32 │ client │ destination
//!          │ unless it has ended: state u8 │ mode u8 │ server u16 │ member u16
//!          │ if it is translated: source │ the member's port u16
//!          │ if it began with a SYN cookie: sequence u32 │ time u32 │ window i8
//! client, destination, source    address │ port u16
//! ```
//! Integers are big-endian. Flows refer to virtual servers and members by their index within the message. A node
//! discards a message with an unknown version.
//!
//! A node announces support for persistence entries with an extra name among the virtual servers, which older nodes
//! ignore. Older nodes would reject a whole message that has such an entry, so they are sent none.
//!
//! Invariant: decoding untrusted input returns a message or an error, and allocates memory in proportion to the input
//! size.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use ballast_l4_packet::layout::{Address, CLIENT_PROTOCOL, FlowKey, flow_state, mode};

/// Maximum size of a message, in bytes.
pub(crate) const PART_MAX_BYTES: usize = 1024 * 1024;
/// Maximum encoded size of a flow, including a virtual server and a member that are new to the message.
pub(crate) const FLOW_MAX_BYTES: usize = 1 + 4 + 18 + 18 + 6 + 20 + 9 + 256 + 19;

const VERSION: u8 = 1;
/// No virtual server has this uid.
const HAS_PERSISTENCE: &str = "+persistence";
const HEAD_BYTES: usize = 1 + 1 + 8 + 2 + 1 + HAS_PERSISTENCE.len() + 2 + 4;
/// The encoded size of an IPv4 flow that has ended.
const FLOW_MIN_BYTES: usize = 1 + 4 + 6 + 6;
const TCP: u8 = 6;
const UDP: u8 = 17;

/// Bits of a flow's form.
mod form {
    pub(super) const IS_UDP: u8 = 1;
    pub(super) const IS_IPV4: u8 = 1 << 1;
    pub(super) const HAS_ENDED: u8 = 1 << 2;
    pub(super) const IS_TRANSLATED: u8 = 1 << 3;
    pub(super) const IS_SPLICED: u8 = 1 << 4;
    pub(super) const IS_PERSISTENCE: u8 = 1 << 5;
    pub(super) const ALL: u8 = (1 << 6) - 1;
}

/// Why a sync message cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FlowWireError {
    /// This node does not support the message's version.
    #[error("unsupported flow sync version {0}")]
    UnknownVersion(u8),
    /// The message is truncated.
    #[error("the flow sync message is truncated")]
    Short,
    /// The message has trailing bytes.
    #[error("the flow sync message has trailing data")]
    Long,
    /// The UID of a virtual server is not valid UTF-8.
    #[error("a virtual server UID is not valid UTF-8")]
    NoText,
    /// A field has an invalid value.
    #[error("unknown {0}")]
    Unknown(&'static str),
}

/// A flow as it is synced to peers, without any node-local index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SyncedFlow {
    /// The IP protocol number.
    pub(crate) protocol: u8,
    /// The addresses and ports of the client's packets.
    pub(crate) key: FlowKey,
    /// Arrival time of the latest packet, in seconds since this machine booted.
    pub(crate) seen_s: u32,
    /// The state of the flow, or `None` if it has ended.
    pub(crate) live: Option<LiveFlow>,
}

/// The synced state of a flow that has not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LiveFlow {
    /// The UID of the virtual server.
    pub(crate) service: Arc<str>,
    /// The member's configured address and port.
    pub(crate) member: SocketAddr,
    /// One of [`flow_state`].
    pub(crate) state: u8,
    /// One of [`mode`].
    pub(crate) mode: u8,
    pub(crate) translation: Option<Translation>,
    pub(crate) splice: Option<Splice>,
}

/// The member side of a NAT flow. Ports are in network byte order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Translation {
    /// The source address that the member sees.
    pub(crate) source: Address,
    /// The source port that the member sees.
    pub(crate) source_port: u16,
    /// The destination port on the member.
    pub(crate) member_port: u16,
}

/// The offsets between the two halves of a connection that began with a SYN cookie.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Splice {
    pub(crate) sequence_delta: u32,
    pub(crate) timestamp_delta: u32,
    pub(crate) window_shift: i8,
}

/// The progress of a full sync.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Progress {
    /// No full sync is in progress.
    #[default]
    None,
    /// More messages of the full sync follow.
    Partial,
    /// This message completes the full sync.
    Done,
}

/// One flow sync message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SyncMessage {
    /// The process that the message is addressed to.
    pub(crate) process: u64,
    pub(crate) progress: Progress,
    pub(crate) flows: Vec<SyncedFlow>,
    /// Whether its sender understands persistence entries.
    pub(crate) has_persistence: bool,
}

/// Encodes a message, one flow at a time.
pub(crate) struct MessageWriter {
    now_s: u32,
    /// Whether persistence entries are left out.
    pub(crate) skips_persistence: bool,
    services: HashMap<Arc<str>, u16>,
    service_bytes: Vec<u8>,
    members: HashMap<SocketAddr, u16>,
    member_bytes: Vec<u8>,
    flow_count: u32,
    flow_bytes: Vec<u8>,
}

impl MessageWriter {
    /// Creates an empty writer. `now_s` is the current time on the clock of `seen_s`.
    pub(crate) fn new(now_s: u32) -> Self {
        Self {
            now_s,
            skips_persistence: false,
            services: HashMap::new(),
            service_bytes: Vec::new(),
            members: HashMap::new(),
            member_bytes: Vec::new(),
            flow_count: 0,
            flow_bytes: Vec::new(),
        }
    }

    /// The number of flows that are guaranteed to fit.
    pub(crate) fn room_count(&self) -> usize {
        let used = self.service_bytes.len() + self.member_bytes.len() + self.flow_bytes.len();
        let by_bytes = PART_MAX_BYTES.saturating_sub(HEAD_BYTES + used) / FLOW_MAX_BYTES;
        let names = (self.services.len() + 1).max(self.members.len());
        by_bytes.min(usize::from(u16::MAX) - names)
    }

    /// Adds a flow. The caller must have checked that there is room.
    pub(crate) fn push(&mut self, flow: &SyncedFlow) {
        debug_assert!(self.room_count() > 0);
        let SyncedFlow { protocol, key, seen_s, live } = flow;
        if self.skips_persistence && *protocol == CLIENT_PROTOCOL {
            return;
        }
        let translation = live.as_ref().and_then(|live| live.translation);
        let splice = live.as_ref().and_then(|live| live.splice);
        let is_ipv4 = key.source.is_ipv4()
            && key.destination.is_ipv4()
            && translation.is_none_or(|translation| translation.source.is_ipv4());
        let bits = [
            (*protocol == UDP, form::IS_UDP),
            (*protocol == CLIENT_PROTOCOL, form::IS_PERSISTENCE),
            (is_ipv4, form::IS_IPV4),
            (live.is_none(), form::HAS_ENDED),
            (translation.is_some(), form::IS_TRANSLATED),
            (splice.is_some(), form::IS_SPLICED),
        ];
        self.flow_count += 1;
        self.flow_bytes.push(bits.iter().filter(|(is_set, _)| *is_set).map(|(_, bit)| bit).sum());
        self.flow_bytes.extend(self.now_s.saturating_sub(*seen_s).to_be_bytes());
        self.place(is_ipv4, &key.source, key.source_port);
        self.place(is_ipv4, &key.destination, key.destination_port);
        let Some(live) = live else { return };
        let (service, member) = (self.service(&live.service), self.member(live.member));
        self.flow_bytes.extend([live.state, live.mode]);
        self.flow_bytes.extend(service.to_be_bytes());
        self.flow_bytes.extend(member.to_be_bytes());
        if let Some(Translation { source, source_port, member_port }) = translation {
            self.place(is_ipv4, &source, source_port);
            self.flow_bytes.extend(member_port.to_ne_bytes());
        }
        if let Some(Splice { sequence_delta, timestamp_delta, window_shift }) = splice {
            self.flow_bytes.extend(sequence_delta.to_be_bytes());
            self.flow_bytes.extend(timestamp_delta.to_be_bytes());
            self.flow_bytes.extend(window_shift.to_be_bytes());
        }
    }

    /// The number of flows written so far.
    pub(crate) fn flow_count(&self) -> usize {
        self.flow_count as usize
    }

    /// Returns the encoded message, addressed to `process`.
    pub(crate) fn finish(mut self, process: u64, progress: Progress) -> Arc<[u8]> {
        self.service(&HAS_PERSISTENCE.into());
        let progress = match progress {
            Progress::None => 0,
            Progress::Partial => 1,
            Progress::Done => 2,
        };
        let mut bytes = vec![VERSION, progress];
        bytes.extend(process.to_be_bytes());
        // `room_count` guarantees that both counts fit in a `u16`.
        bytes.extend((self.services.len() as u16).to_be_bytes());
        bytes.extend(self.service_bytes);
        bytes.extend((self.members.len() as u16).to_be_bytes());
        bytes.extend(self.member_bytes);
        bytes.extend(self.flow_count.to_be_bytes());
        bytes.extend(self.flow_bytes);
        debug_assert!(bytes.len() <= PART_MAX_BYTES);
        bytes.into()
    }

    /// Writes an address and a port. The port is already in network byte order.
    fn place(&mut self, is_ipv4: bool, address: &Address, port: u16) {
        let octets = address.octets();
        self.flow_bytes.extend(if is_ipv4 { &octets[12..] } else { &octets[..] });
        self.flow_bytes.extend(port.to_ne_bytes());
    }

    fn service(&mut self, uid: &Arc<str>) -> u16 {
        if let Some(at) = self.services.get(uid) {
            return *at;
        }
        let at = self.services.len() as u16;
        self.services.insert(Arc::clone(uid), at);
        // Real UIDs are far shorter than this limit.
        let uid = &uid.as_bytes()[..uid.len().min(usize::from(u8::MAX))];
        self.service_bytes.push(uid.len() as u8);
        self.service_bytes.extend(uid);
        at
    }

    fn member(&mut self, member: SocketAddr) -> u16 {
        if let Some(at) = self.members.get(&member) {
            return *at;
        }
        let at = self.members.len() as u16;
        self.members.insert(member, at);
        match member.ip() {
            IpAddr::V4(address) => {
                self.member_bytes.push(4);
                self.member_bytes.extend(address.octets());
            }
            IpAddr::V6(address) => {
                self.member_bytes.push(6);
                self.member_bytes.extend(address.octets());
            }
        }
        self.member_bytes.extend(member.port().to_be_bytes());
        at
    }
}

impl SyncMessage {
    /// Decodes a message. `now_s` is the current time on the local clock of `seen_s`.
    ///
    /// # Errors
    /// Fails if the bytes are not a valid message.
    pub(crate) fn decode(bytes: &[u8], now_s: u32) -> Result<Self, FlowWireError> {
        let mut reader = Reader(bytes);
        match reader.take()? {
            [VERSION] => {}
            [version] => return Err(FlowWireError::UnknownVersion(version)),
        }
        let progress = match reader.take()? {
            [0] => Progress::None,
            [1] => Progress::Partial,
            [2] => Progress::Done,
            [_] => return Err(FlowWireError::Unknown("sync progress value")),
        };
        let process = u64::from_be_bytes(reader.take()?);
        let service_count = u16::from_be_bytes(reader.take()?);
        let services = (0..service_count).map(|_| reader.uid()).collect::<Result<Vec<_>, _>>()?;
        let member_count = u16::from_be_bytes(reader.take()?);
        let members = (0..member_count).map(|_| reader.member()).collect::<Result<Vec<_>, _>>()?;
        let flow_count = u32::from_be_bytes(reader.take()?) as usize;
        if flow_count.saturating_mul(FLOW_MIN_BYTES) > reader.0.len() {
            return Err(FlowWireError::Short);
        }
        let flows = (0..flow_count).map(|_| reader.flow(now_s, &services, &members));
        let flows = flows.collect::<Result<_, _>>()?;
        if reader.0.is_empty() {
            let has_persistence = services.iter().any(|uid| **uid == *HAS_PERSISTENCE);
            Ok(Self { process, progress, flows, has_persistence })
        } else {
            Err(FlowWireError::Long)
        }
    }
}

struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn take<const N: usize>(&mut self) -> Result<[u8; N], FlowWireError> {
        let (taken, rest) = self.0.split_first_chunk().ok_or(FlowWireError::Short)?;
        self.0 = rest;
        Ok(*taken)
    }

    fn uid(&mut self) -> Result<Arc<str>, FlowWireError> {
        let [length] = self.take()?;
        let (uid, rest) = self.0.split_at_checked(length.into()).ok_or(FlowWireError::Short)?;
        self.0 = rest;
        Ok(std::str::from_utf8(uid).map_err(|_| FlowWireError::NoText)?.into())
    }

    fn member(&mut self) -> Result<SocketAddr, FlowWireError> {
        let address = match self.take()? {
            [4] => IpAddr::from(Ipv4Addr::from(self.take::<4>()?)),
            [6] => IpAddr::from(Ipv6Addr::from(self.take::<16>()?)),
            [_] => return Err(FlowWireError::Unknown("member address family")),
        };
        Ok(SocketAddr::new(address, u16::from_be_bytes(self.take()?)))
    }

    fn place(&mut self, is_ipv4: bool) -> Result<(Address, u16), FlowWireError> {
        let address = if is_ipv4 {
            Address::ipv4(u32::from_ne_bytes(self.take()?))
        } else {
            Address::from_octets(self.take()?)
        };
        Ok((address, u16::from_ne_bytes(self.take()?)))
    }

    fn flow(
        &mut self,
        now_s: u32,
        services: &[Arc<str>],
        members: &[SocketAddr],
    ) -> Result<SyncedFlow, FlowWireError> {
        let [bits] = self.take()?;
        if bits & !form::ALL != 0 {
            return Err(FlowWireError::Unknown("flow encoding"));
        }
        let is = |bit: u8| bits & bit != 0;
        let silent_s = u32::from_be_bytes(self.take()?);
        let (source, source_port) = self.place(is(form::IS_IPV4))?;
        let (destination, destination_port) = self.place(is(form::IS_IPV4))?;
        let live = if is(form::HAS_ENDED) {
            None
        } else {
            let [state, mode] = self.take()?;
            let is_known = state <= flow_state::CONNECTING
                && state != flow_state::CLOSED
                && (mode::NAT..=mode::GUE_TUNNEL).contains(&mode);
            let named = |places: [u8; 2]| usize::from(u16::from_be_bytes(places));
            let service = services.get(named(self.take()?)).filter(|_| is_known);
            let member = members.get(named(self.take()?));
            let (service, member) = service
                .zip(member)
                .ok_or(FlowWireError::Unknown("virtual server or member index"))?;
            let translation = if is(form::IS_TRANSLATED) {
                let (source, source_port) = self.place(is(form::IS_IPV4))?;
                let member_port = u16::from_ne_bytes(self.take()?);
                Some(Translation { source, source_port, member_port })
            } else {
                None
            };
            let splice = if is(form::IS_SPLICED) {
                Some(Splice {
                    sequence_delta: u32::from_be_bytes(self.take()?),
                    timestamp_delta: u32::from_be_bytes(self.take()?),
                    window_shift: i8::from_be_bytes(self.take()?),
                })
            } else {
                None
            };
            let (service, member) = (Arc::clone(service), *member);
            Some(LiveFlow { service, member, state, mode, translation, splice })
        };
        Ok(SyncedFlow {
            protocol: match bits & (form::IS_UDP | form::IS_PERSISTENCE) {
                0 => TCP,
                form::IS_UDP => UDP,
                _ => CLIENT_PROTOCOL,
            },
            key: FlowKey { source, destination, source_port, destination_port },
            seen_s: now_s.saturating_sub(silent_s),
            live,
        })
    }
}

#[cfg(test)]
mod tests;
