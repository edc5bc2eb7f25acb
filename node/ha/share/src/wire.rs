//! Messages between nodes as bytes.
//!
//! ```text
//! message      version u8 = 1 │ boot u64 │ number u64 │ count u16 │ sections…
//!              │ count u32 │ consumptions, as let through… │ count u32 │ consumptions, as owed…
//!              version u8 = 2: the same │ length u32 │ flows, as `ballast-l4-kernel` writes them
//! section      length u8 │ pool uid │ count u32 │ records…
//! record       client u128 │ member [u8; 16] │ stamp u64 │ node u64 │ idle ms u32 │ timeout ms u32
//! consumption  key u128 │ charge ns u64 │ tolerance ns u64
//! answer       version u8 = 1 │ boot u64 │ bits u8: 1 wants all, 2 understands version 2, 4 wants all flows
//! ```
//! Numbers are big-endian. A node that gets a version that it does not know refuses the message: what one node
//! does not understand of the other, it does not learn for as long as an update takes. Version 2 is sent to nodes that
//! have said that they understand it, and only where there are flows to tell.
//!
//! Invariant: bytes from outside give a message or an error, and no more memory than they have bytes.

use ballast_balance::{ClientKey, MemberKey, TableRecord, Version};
use ballast_policy::limiter::Consumption;

/// The largest message, in bytes, without flows.
pub(crate) const MESSAGE_MAX_BYTES: usize = 1024 * 1024;
/// The largest part of flows in a message, in bytes.
pub const FLOWS_MAX_BYTES: usize = 1024 * 1024;
/// Most records in a message.
pub(crate) const RECORD_MAX_COUNT: usize = 8_192;
/// Most consumptions in a message, of both kinds together.
pub(crate) const CONSUMPTION_MAX_COUNT: usize = 8_192;
/// Most sections in a message.
pub(crate) const SECTION_MAX_COUNT: usize = 1_024;

const VERSION: u8 = 1;
/// That of a message with flows.
const FLOWS_VERSION: u8 = 2;
const RECORD_BYTES: usize = 56;
const CONSUMPTION_BYTES: usize = 32;
/// Stamps are ms since the Unix epoch: what is above is no clock, and would end the order of versions.
const STAMP_MAX: u64 = 1 << 62;

/// What is wrong with a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WireError {
    /// It is of a version that this node does not know.
    #[error("unsupported state sync version {0}")]
    UnknownVersion(u8),
    /// It ends too early.
    #[error("the state sync message is truncated")]
    Short,
    /// There are bytes behind it.
    #[error("the state sync message has trailing data")]
    Long,
    /// It says that there is more of something than may be.
    #[error("the state sync message has too many {0}")]
    TooMany(&'static str),
    /// A pool's uid is no text.
    #[error("a pool UID is not valid UTF-8")]
    NoText,
    /// A stamp is no time.
    #[error("a timestamp is out of range")]
    NoStamp,
}

/// What a node tells another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Message {
    /// Which process tells it.
    pub(crate) boot: u64,
    /// Counts the messages of that process to this node; one that is sent again has the same number.
    pub(crate) number: u64,
    pub(crate) sections: Vec<Section>,
    /// What limits let through since the last message.
    pub(crate) consumptions: Vec<Consumption>,
    /// What keys of limits owe by all that was let through.
    pub(crate) owed: Vec<Consumption>,
}

/// Of one pool.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Section {
    pub(crate) pool_uid: String,
    pub(crate) records: Vec<TableRecord>,
}

/// What a node says to a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Answer {
    /// Which process has it.
    pub(crate) boot: u64,
    /// It lacks something: it is to be sent everything but flows.
    pub(crate) wants_all: bool,
    /// It understands messages with flows.
    pub(crate) takes_flows: bool,
    /// It lacks flows: it is to be sent all of them.
    pub(crate) wants_flows: bool,
}

impl Message {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        bytes.extend(self.boot.to_be_bytes());
        bytes.extend(self.number.to_be_bytes());
        // What is sent is kept within the limits: see `Outbox`.
        bytes.extend((self.sections.len() as u16).to_be_bytes());
        for section in &self.sections {
            bytes.push(section.pool_uid.len() as u8);
            bytes.extend(section.pool_uid.as_bytes());
            bytes.extend((section.records.len() as u32).to_be_bytes());
            for record in &section.records {
                bytes.extend(record.client.0.to_be_bytes());
                bytes.extend(record.member.to_bytes());
                bytes.extend(record.version.stamp.to_be_bytes());
                bytes.extend(record.version.node_id.to_be_bytes());
                bytes.extend(record.idle_ms.to_be_bytes());
                bytes.extend(record.timeout_ms.to_be_bytes());
            }
        }
        for consumptions in [&self.consumptions, &self.owed] {
            bytes.extend((consumptions.len() as u32).to_be_bytes());
            for consumption in consumptions {
                bytes.extend(consumption.key.to_be_bytes());
                bytes.extend(consumption.charge_ns.to_be_bytes());
                bytes.extend(consumption.tolerance_ns.to_be_bytes());
            }
        }
        bytes
    }

    /// The same with flows behind it, where there are any.
    pub(crate) fn encode_with(&self, flows: &[u8]) -> Vec<u8> {
        debug_assert!(flows.len() <= FLOWS_MAX_BYTES);
        let mut bytes = self.encode();
        if !flows.is_empty() {
            bytes[0] = FLOWS_VERSION;
            bytes.extend((flows.len() as u32).to_be_bytes());
            bytes.extend(flows);
        }
        bytes
    }

    /// # Errors
    /// What is wrong with the bytes; flows are not expected.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let mut reader = Reader::of(bytes)?;
        let message = reader.message()?;
        reader.end()?;
        Ok(message)
    }

    /// A message, and the flows behind it; none are no bytes.
    ///
    /// # Errors
    /// What is wrong with the bytes.
    pub(crate) fn decode_with(bytes: &[u8]) -> Result<(Self, &[u8]), WireError> {
        let Some((&FLOWS_VERSION, rest)) = bytes.split_first() else {
            return Ok((Self::decode(bytes)?, &[]));
        };
        let mut reader = Reader(rest);
        let message = reader.message()?;
        let length = reader.count(FLOWS_MAX_BYTES, 1, "bytes of flows")?;
        if length < reader.0.len() { Err(WireError::Long) } else { Ok((message, reader.0)) }
    }

    /// Whether it tells nothing but that there is a sender.
    pub(crate) fn is_empty(&self) -> bool {
        self.record_count() == 0 && self.consumptions.is_empty() && self.owed.is_empty()
    }

    /// How many records are in it.
    pub(crate) fn record_count(&self) -> usize {
        self.sections.iter().map(|section| section.records.len()).sum()
    }
}

impl Answer {
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        bytes.extend(self.boot.to_be_bytes());
        let bits = [self.wants_all, self.takes_flows, self.wants_flows];
        bytes.push(bits.iter().rev().fold(0, |bits, bit| bits << 1 | u8::from(*bit)));
        bytes
    }

    /// # Errors
    /// What is wrong with the bytes.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let mut reader = Reader::of(bytes)?;
        let boot = reader.u64()?;
        let [bits] = reader.take()?;
        reader.end()?;
        let is_set = |bit: u8| bits & bit != 0;
        let (wants_all, takes_flows, wants_flows) = (is_set(1), is_set(2), is_set(4));
        Ok(Self { boot, wants_all, takes_flows, wants_flows })
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    /// What stands behind the version.
    fn of(bytes: &'a [u8]) -> Result<Self, WireError> {
        match bytes.split_first() {
            Some((&VERSION, rest)) => Ok(Self(rest)),
            Some((version, _)) => Err(WireError::UnknownVersion(*version)),
            None => Err(WireError::Short),
        }
    }

    fn message(&mut self) -> Result<Message, WireError> {
        let mut message = Message { boot: self.u64()?, number: self.u64()?, ..Message::default() };
        let section_count = usize::from(u16::from_be_bytes(self.take()?));
        if section_count > SECTION_MAX_COUNT {
            return Err(WireError::TooMany("sections"));
        }
        let mut record_count = 0;
        for _ in 0..section_count {
            let section = self.section()?;
            record_count += section.records.len();
            if record_count > RECORD_MAX_COUNT {
                return Err(WireError::TooMany("records"));
            }
            message.sections.push(section);
        }
        message.consumptions = self.consumptions(CONSUMPTION_MAX_COUNT)?;
        message.owed = self.consumptions(CONSUMPTION_MAX_COUNT - message.consumptions.len())?;
        Ok(message)
    }

    fn take<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        let (taken, rest) = self.0.split_first_chunk().ok_or(WireError::Short)?;
        self.0 = rest;
        Ok(*taken)
    }

    fn u64(&mut self) -> Result<u64, WireError> {
        Ok(u64::from_be_bytes(self.take()?))
    }

    fn u32(&mut self) -> Result<u32, WireError> {
        Ok(u32::from_be_bytes(self.take()?))
    }

    /// A count of things of that size, which must be there.
    fn count(
        &mut self,
        max: usize,
        item_bytes: usize,
        what: &'static str,
    ) -> Result<usize, WireError> {
        let count = self.u32()? as usize;
        if count > max {
            return Err(WireError::TooMany(what));
        }
        if count * item_bytes > self.0.len() {
            return Err(WireError::Short);
        }
        Ok(count)
    }

    fn section(&mut self) -> Result<Section, WireError> {
        let [length] = self.take()?;
        let (uid, rest) = self.0.split_at_checked(length.into()).ok_or(WireError::Short)?;
        self.0 = rest;
        let pool_uid = std::str::from_utf8(uid).map_err(|_| WireError::NoText)?.to_owned();
        let count = self.count(RECORD_MAX_COUNT, RECORD_BYTES, "records")?;
        let records = (0..count).map(|_| self.record()).collect::<Result<_, _>>()?;
        Ok(Section { pool_uid, records })
    }

    fn consumptions(&mut self, max: usize) -> Result<Vec<Consumption>, WireError> {
        let count = self.count(max, CONSUMPTION_BYTES, "consumptions")?;
        let consumptions = (0..count).map(|_| {
            Ok(Consumption {
                key: u128::from_be_bytes(self.take()?),
                charge_ns: self.u64()?,
                tolerance_ns: self.u64()?,
            })
        });
        consumptions.collect()
    }

    fn record(&mut self) -> Result<TableRecord, WireError> {
        Ok(TableRecord {
            client: ClientKey(u128::from_be_bytes(self.take()?)),
            member: MemberKey::from_bytes(self.take()?),
            version: Version { stamp: self.stamp()?, node_id: self.u64()? },
            idle_ms: self.u32()?,
            timeout_ms: self.u32()?,
        })
    }

    fn stamp(&mut self) -> Result<u64, WireError> {
        let stamp = self.u64()?;
        if stamp > STAMP_MAX { Err(WireError::NoStamp) } else { Ok(stamp) }
    }

    fn end(&self) -> Result<(), WireError> {
        if self.0.is_empty() { Ok(()) } else { Err(WireError::Long) }
    }
}

#[cfg(test)]
mod tests;
