//! The BFD control packet (RFC 5880 §4.1).

use ballast_model::bgp::BfdState;
use serde::{Deserialize, Serialize};

const LENGTH_BYTES: usize = 24;
const VERSION: u8 = 1;
const STATES: [BfdState; 4] = [BfdState::AdminDown, BfdState::Down, BfdState::Init, BfdState::Up];
const POLL: u8 = 0x20;
const FINAL: u8 = 0x10;
const AUTHENTICATION: u8 = 0x04;
const DEMAND: u8 = 0x02;
const MULTIPOINT: u8 = 0x01;

/// A control packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Packet {
    pub(super) diagnostic: u8,
    pub(super) state: BfdState,
    pub(super) is_poll: bool,
    pub(super) is_final: bool,
    pub(super) is_demand: bool,
    pub(super) multiplier: u8,
    pub(super) my_discriminator: u32,
    pub(super) your_discriminator: u32,
    pub(super) transmit_interval_us: u32,
    pub(super) receive_interval_us: u32,
}

/// Why a packet is discarded (§6.8.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discard {
    /// The router uses authentication, which is not supported.
    Authenticated,
    /// The version, length, multiplier, multipoint bit or a discriminator is invalid.
    Malformed,
    /// The packet is for another session.
    UnknownSession,
}

impl Packet {
    /// Parses a datagram.
    ///
    /// # Errors
    /// Why it must be discarded.
    pub fn decode(bytes: &[u8]) -> Result<Self, Discard> {
        let head: &[u8; LENGTH_BYTES] = bytes.first_chunk().ok_or(Discard::Malformed)?;
        let word =
            |at: usize| u32::from_be_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        let flags = head[1];
        let packet = Self {
            diagnostic: head[0] & 0x1f,
            state: STATES[usize::from(flags >> 6)],
            is_poll: flags & POLL != 0,
            is_final: flags & FINAL != 0,
            is_demand: flags & DEMAND != 0,
            multiplier: head[2],
            my_discriminator: word(4),
            your_discriminator: word(8),
            transmit_interval_us: word(12),
            receive_interval_us: word(16),
        };
        let is_valid = head[0] >> 5 == VERSION
            && (LENGTH_BYTES..=bytes.len()).contains(&usize::from(head[3]))
            && packet.multiplier != 0
            && flags & MULTIPOINT == 0
            && packet.my_discriminator != 0
            && (packet.your_discriminator != 0
                || matches!(packet.state, BfdState::AdminDown | BfdState::Down));
        match (is_valid, flags & AUTHENTICATION != 0) {
            (false, _) => Err(Discard::Malformed),
            (true, true) => Err(Discard::Authenticated),
            (true, false) => Ok(packet),
        }
    }

    /// The datagram. It asks for no echo packets.
    pub fn encode(&self) -> [u8; LENGTH_BYTES] {
        let state = (0..).zip(STATES).find(|it| it.1 == self.state).map_or(0, |it| it.0);
        let flags = state << 6
            | (u8::from(self.is_poll) * POLL)
            | (u8::from(self.is_final) * FINAL)
            | (u8::from(self.is_demand) * DEMAND);
        let mut bytes = [0; LENGTH_BYTES];
        bytes[..4].copy_from_slice(&[
            VERSION << 5 | self.diagnostic,
            flags,
            self.multiplier,
            LENGTH_BYTES as u8,
        ]);
        let words = [
            self.my_discriminator,
            self.your_discriminator,
            self.transmit_interval_us,
            self.receive_interval_us,
        ];
        for (chunk, word) in bytes[4..].as_chunks_mut::<4>().0.iter_mut().zip(words) {
            *chunk = word.to_be_bytes();
        }
        bytes
    }
}
