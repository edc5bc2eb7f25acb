//! One BFD session in asynchronous mode, without authentication or echo (RFC 5880). Times are in µs.
//!
//! ```text
//!        Down ◄──────── timeout, or the router is down ──────── Up
//!         │ └─────────────── the router is in Init ────────────► ▲
//!         └─ the router is in Down ─► Init ─ it is in Init or Up ┘
//! ```

use ballast_model::BfdSettings;
use ballast_model::bgp::BfdState;
use serde::{Deserialize, Serialize};

mod packet;

pub use packet::{Discard, Packet};

/// §6.8.3: the shortest transmit interval of a session that is not up.
const SLOW_INTERVAL_US: u32 = 1_000_000;
/// Diagnostic codes (§4.1).
const DETECTION_TIME_EXPIRED: u8 = 1;
const NEIGHBOR_SIGNALED_DOWN: u8 = 3;
const ADMINISTRATIVELY_DOWN: u8 = 7;

/// The state variables of §6.8.1. Another process on the same machine can continue with a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    state: BfdState,
    diagnostic: u8,
    discriminator: u32,
    multiplier: u8,
    interval_us: u32,
    /// The interval before the current poll sequence, which applies until the router confirms the new one.
    polled_from_us: Option<u32>,
    remote: Option<Packet>,
    received_at_us: u64,
    sent_at_us: Option<u64>,
    /// Share of the transmit interval that passes before the next packet.
    jitter_percent: u8,
    owes_final: bool,
    failure_count: u64,
}

impl Session {
    /// A session that is down. `discriminator` should be random.
    pub fn new(settings: BfdSettings, discriminator: u32) -> Self {
        Self {
            state: BfdState::Down,
            diagnostic: 0,
            discriminator: discriminator.max(1),
            multiplier: settings.multiplier,
            interval_us: settings.interval_ms * 1_000,
            polled_from_us: None,
            remote: None,
            received_at_us: 0,
            sent_at_us: None,
            jitter_percent: 100,
            owes_final: false,
            failure_count: 0,
        }
    }

    /// Changes the timers without taking the session down (§6.8.3).
    pub fn configure(&mut self, settings: BfdSettings) {
        let interval_us = settings.interval_ms * 1_000;
        if interval_us != self.interval_us && self.state == BfdState::Up {
            self.polled_from_us.get_or_insert(self.interval_us);
        }
        (self.interval_us, self.multiplier) = (interval_us, settings.multiplier);
    }

    /// Processes a datagram from the router (§6.8.6).
    ///
    /// # Errors
    /// Why it must be discarded.
    pub fn receive(&mut self, bytes: &[u8], now_us: u64) -> Result<(), Discard> {
        let packet = Packet::decode(bytes)?;
        if ![0, self.discriminator].contains(&packet.your_discriminator) {
            return Err(Discard::UnknownSession);
        }
        (self.remote, self.received_at_us) = (Some(packet), now_us);
        if packet.is_final {
            self.polled_from_us = None;
        }
        match (self.state, packet.state) {
            (BfdState::AdminDown, _) => return Ok(()),
            (BfdState::Init | BfdState::Up, BfdState::AdminDown) => {
                self.enter(BfdState::Down, NEIGHBOR_SIGNALED_DOWN);
            }
            (BfdState::Up, BfdState::Down) => self.fail(NEIGHBOR_SIGNALED_DOWN),
            (BfdState::Down, BfdState::Down) => self.enter(BfdState::Init, self.diagnostic),
            (BfdState::Down, BfdState::Init) | (BfdState::Init, BfdState::Init | BfdState::Up) => {
                self.enter(BfdState::Up, 0);
            }
            _ => {}
        }
        self.owes_final |= packet.is_poll;
        Ok(())
    }

    /// Checks the detection time, and returns a packet that is due. Call it until it returns none.
    pub fn poll(&mut self, now_us: u64, random: u8) -> Option<Packet> {
        if self.detection_at_us().is_some_and(|at_us| at_us <= now_us) {
            self.remote = None;
            if matches!(self.state, BfdState::Init | BfdState::Up) {
                self.fail(DETECTION_TIME_EXPIRED);
            }
        }
        if std::mem::take(&mut self.owes_final) {
            return Some(Packet { is_poll: false, is_final: true, ..self.packet() });
        }
        self.transmit_at_us().filter(|at_us| *at_us <= now_us)?;
        // §6.8.7: each interval is shortened by up to 25%.
        (self.sent_at_us, self.jitter_percent) = (Some(now_us), 75 + random % 26);
        Some(self.packet())
    }

    /// When [`Self::poll`] is due.
    pub fn next_poll_us(&self) -> Option<u64> {
        self.detection_at_us().into_iter().chain(self.transmit_at_us()).min()
    }

    /// Tells the router that the session ends on purpose, so that it does not take this for a failure (RFC 5882 §3.2).
    pub fn shut_down(&mut self) {
        self.enter(BfdState::AdminDown, ADMINISTRATIVELY_DOWN);
        self.sent_at_us = None;
    }

    /// Restarts the detection time, in a process that has just taken over the session.
    pub fn resume(&mut self, now_us: u64) {
        (self.received_at_us, self.sent_at_us) = (now_us, None);
    }

    /// The state of the session.
    pub fn state(&self) -> BfdState {
        self.state
    }

    /// How often the session has gone from up to down, other than administratively.
    pub fn failure_count(&self) -> u64 {
        self.failure_count
    }

    fn packet(&self) -> Packet {
        Packet {
            diagnostic: self.diagnostic,
            state: self.state,
            is_poll: self.polled_from_us.is_some(),
            is_final: false,
            is_demand: false,
            multiplier: self.multiplier,
            my_discriminator: self.discriminator,
            your_discriminator: self.remote.map_or(0, |it| it.my_discriminator),
            transmit_interval_us: self.desired_interval_us(),
            receive_interval_us: self.interval_us,
        }
    }

    fn desired_interval_us(&self) -> u32 {
        if self.state == BfdState::Up {
            self.interval_us
        } else {
            self.interval_us.max(SLOW_INTERVAL_US)
        }
    }

    fn transmit_at_us(&self) -> Option<u64> {
        let required_us = self.remote.map_or(1, |it| it.receive_interval_us);
        let is_on_demand = self.remote.is_some_and(|it| it.is_demand && it.state == BfdState::Up)
            && self.state == BfdState::Up
            && self.polled_from_us.is_none();
        if required_us == 0 || is_on_demand {
            return None;
        }
        let desired_us = self.desired_interval_us().min(self.polled_from_us.unwrap_or(u32::MAX));
        let interval_us =
            u64::from(desired_us.max(required_us)) * u64::from(self.jitter_percent) / 100;
        Some(self.sent_at_us.map_or(0, |at_us| at_us + interval_us))
    }

    /// §6.8.4.
    fn detection_at_us(&self) -> Option<u64> {
        let remote = self.remote?;
        let interval_us =
            remote.transmit_interval_us.max(self.interval_us).max(self.polled_from_us.unwrap_or(0));
        Some(self.received_at_us + u64::from(remote.multiplier) * u64::from(interval_us))
    }

    fn fail(&mut self, diagnostic: u8) {
        self.failure_count += u64::from(self.state == BfdState::Up);
        self.enter(BfdState::Down, diagnostic);
    }

    fn enter(&mut self, state: BfdState, diagnostic: u8) {
        (self.state, self.diagnostic, self.sent_at_us) = (state, diagnostic, None);
        // Leaving the slow interval is a change of timers.
        self.polled_from_us = (state == BfdState::Up).then_some(self.interval_us);
    }
}

#[cfg(test)]
mod tests;
