//! One BGP connection, from the OPEN message to its end: bytes in, bytes out.
//!
//! Invariant: both buffers are bounded, whatever the router sends or fails to read.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use ballast_model::bgp::BgpState;
use bytes::{Buf, Bytes, BytesMut};
use rustbgpd_fsm::{Action, Event, PeerConfig, SessionState, TimerType};
use rustbgpd_wire::notification::description;
use rustbgpd_wire::{
    Afi, Capability, DecodeError, MAX_MESSAGE_LEN, Message, NotificationMessage, Safi,
    decode_message, encode_message, peek_message_length,
};
use serde::{Deserialize, Serialize};

use crate::route::{Attributes, Routes};

mod update;

/// No more UPDATE messages are encoded while this much waits to be sent.
const OUTPUT_PAUSE_BYTES: usize = 64 * 1024;
const OUTPUT_MAX_BYTES: usize = 2 * OUTPUT_PAUSE_BYTES;
/// How long the router may take to send its OPEN message.
const OPEN_LIMIT_MS: u64 = 30_000;

/// The parameters of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parameters {
    /// The node's AS number.
    pub local_asn: u32,
    /// The router's AS number.
    pub remote_asn: u32,
    /// The node's BGP identifier.
    pub router_id: Ipv4Addr,
    /// The proposed hold time.
    pub hold_time_s: u16,
    /// The node's end of the connection, which is the next hop of its routes.
    pub local_address: IpAddr,
}

/// An established session, for another process to continue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    parameters: Parameters,
    /// The router's OPEN message.
    open: Vec<u8>,
    input: Vec<u8>,
    output: Vec<u8>,
    pub(crate) announced: Vec<IpAddr>,
}

/// A BGP session on a connection that is already open.
pub struct Session {
    parameters: Parameters,
    machine: rustbgpd_fsm::Session,
    open: Vec<u8>,
    input: BytesMut,
    output: BytesMut,
    hold_at_ms: Option<u64>,
    keepalive_at_ms: Option<u64>,
    /// What the router has. Without attributes, the route is due to be sent again.
    announced: BTreeMap<IpAddr, Option<Attributes>>,
    end: Option<String>,
}

impl Session {
    /// Starts a session by queueing the OPEN message.
    pub fn start(parameters: Parameters, now_ms: u64) -> Self {
        let family =
            (if parameters.local_address.is_ipv4() { Afi::Ipv4 } else { Afi::Ipv6 }, Safi::Unicast);
        let mut config =
            PeerConfig::new(parameters.local_asn, parameters.remote_asn, parameters.router_id);
        config.hold_time = parameters.hold_time_s;
        (config.families, config.required_families) = (vec![family], vec![family]);
        config.disable_ipv4_unicast = parameters.local_address.is_ipv6();
        let mut session = Self {
            parameters,
            machine: rustbgpd_fsm::Session::new(config),
            open: Vec::new(),
            input: BytesMut::new(),
            output: BytesMut::new(),
            hold_at_ms: None,
            keepalive_at_ms: None,
            announced: BTreeMap::new(),
            end: None,
        };
        session.handle(Event::ManualStart, now_ms);
        session.handle(Event::TcpConnectionConfirmed, now_ms);
        session.hold_at_ms = Some(now_ms + OPEN_LIMIT_MS);
        session
    }

    /// Continues another process's session. The router notices nothing but a repetition of the routes.
    pub fn restore(saved: Saved, now_ms: u64) -> Self {
        let mut session = Self::start(saved.parameters, now_ms);
        session.receive(&saved.open, now_ms);
        session.handle(Event::KeepaliveReceived, now_ms);
        (session.input, session.output) = (saved.input[..].into(), saved.output[..].into());
        session.send(&Message::Keepalive);
        session.announced = saved.announced.into_iter().map(|address| (address, None)).collect();
        session
    }

    /// The state for [`Self::restore`]; none unless the session is established.
    pub fn save(&self) -> Option<Saved> {
        (self.state() == BgpState::Established).then(|| Saved {
            parameters: self.parameters,
            open: self.open.clone(),
            input: self.input.to_vec(),
            output: self.output.to_vec(),
            announced: self.announced().collect(),
        })
    }

    /// Processes bytes from the router.
    pub fn receive(&mut self, bytes: &[u8], now_ms: u64) {
        if self.end.is_none() {
            self.input.extend_from_slice(bytes);
        }
        while self.end.is_none() {
            let event = match peek_message_length(&self.input, MAX_MESSAGE_LEN) {
                Ok(Some(length)) if usize::from(length) <= self.input.len() => {
                    let frame = self.input.split_to(length.into()).freeze();
                    self.decode(&frame).unwrap_or_else(Event::DecodeError)
                }
                Ok(_) => return,
                Err(error) => Event::DecodeError(error),
            };
            self.handle(event, now_ms);
        }
    }

    /// Fires the timers that are due.
    pub fn tick(&mut self, now_ms: u64) {
        if self.hold_at_ms.take_if(|at_ms| *at_ms <= now_ms).is_some() {
            self.handle(Event::HoldTimerExpires, now_ms);
        }
        if self.keepalive_at_ms.take_if(|at_ms| *at_ms <= now_ms).is_some() {
            self.handle(Event::KeepaliveTimerExpires, now_ms);
        }
    }

    /// When [`Self::tick`] is due.
    pub fn next_tick_ms(&self) -> Option<u64> {
        self.hold_at_ms.into_iter().chain(self.keepalive_at_ms).min()
    }

    /// Queues the differences between `routes` and what the router has. Call it again after output was consumed.
    pub fn announce(&mut self, routes: &Routes) {
        let Some(negotiated) =
            self.machine.negotiated().filter(|_| self.state() == BgpState::Established)
        else {
            return;
        };
        let has_four_byte_asns = negotiated.four_octet_as;
        let withdrawn =
            self.announced.keys().filter(|it| !routes.contains_key(it)).map(|it| (*it, None));
        let changed = routes.iter().filter(|(address, attributes)| {
            address.is_ipv4() == self.parameters.local_address.is_ipv4()
                && self.announced.get(address).and_then(Option::as_ref) != Some(attributes)
        });
        let pending: Vec<_> =
            withdrawn.chain(changed.map(|(address, it)| (*address, Some(it)))).collect();
        for (address, attributes) in pending {
            if self.output.len() >= OUTPUT_PAUSE_BYTES {
                return;
            }
            match update::build(&self.parameters, has_four_byte_asns, address, attributes) {
                Ok(update) => self.send(&Message::Update(update)),
                Err(error) => {
                    return self.fail(format!("cannot encode the route for {address}: {error}"));
                }
            }
            match attributes {
                Some(attributes) => self.announced.insert(address, Some(attributes.clone())),
                None => self.announced.remove(&address),
            };
        }
    }

    /// Ends the session with the notification Administrative Shutdown.
    pub fn shut_down(&mut self, now_ms: u64) {
        self.handle(Event::ManualStop { reason: None }, now_ms);
    }

    /// Ends the session with the notification BFD Down (RFC 9384).
    pub fn bfd_down(&mut self, now_ms: u64) {
        self.fail(
            "BFD went down: the router's packets stopped, or it missed the node's".to_owned(),
        );
        self.handle(Event::BfdDown, now_ms);
    }

    /// The bytes to send.
    pub fn output(&self) -> &[u8] {
        &self.output
    }

    /// Removes bytes that were sent.
    pub fn consume(&mut self, count: usize) {
        self.output.advance(count);
    }

    /// Why the session has ended. The remaining output should still be sent.
    pub fn end(&self) -> Option<&str> {
        self.end.as_deref()
    }

    /// The state of the session.
    pub fn state(&self) -> BgpState {
        match self.machine.state() {
            _ if self.end.is_some() => BgpState::Idle,
            SessionState::OpenSent => BgpState::OpenSent,
            SessionState::OpenConfirm => BgpState::OpenConfirm,
            SessionState::Established => BgpState::Established,
            _ => BgpState::Idle,
        }
    }

    /// The addresses that are announced.
    pub fn announced(&self) -> impl Iterator<Item = IpAddr> {
        self.announced.keys().copied()
    }

    /// The node's end of the connection.
    pub fn local_address(&self) -> IpAddr {
        self.parameters.local_address
    }

    fn decode(&mut self, frame: &Bytes) -> Result<Event, DecodeError> {
        Ok(match decode_message(&mut frame.clone(), MAX_MESSAGE_LEN)? {
            Message::Open(open) => {
                let asn = open.four_byte_as();
                if asn != self.parameters.remote_asn {
                    let expected = self.parameters.remote_asn;
                    self.fail(format!("the router has AS number {asn}, but asn is {expected}"));
                }
                self.open = frame.to_vec();
                Event::OpenReceived(open)
            }
            Message::Update(update) => {
                // Routes are ignored, so only the errors for which RFC 7606 resets the session matter.
                let has_four_byte_asns =
                    self.machine.negotiated().is_some_and(|it| it.four_octet_as);
                update.parse_revised(
                    has_four_byte_asns,
                    self.parameters.is_internal(),
                    false,
                    &[],
                )?;
                Event::UpdateReceived
            }
            Message::Notification(notification) => {
                self.fail(format!("{ENDED_BY_ROUTER}: {}", describe(&notification)));
                Event::NotificationReceived(notification)
            }
            Message::RouteRefresh(_) => {
                self.announced.values_mut().for_each(|attributes| *attributes = None);
                Event::UpdateReceived
            }
            _ => Event::KeepaliveReceived,
        })
    }

    fn handle(&mut self, event: Event, now_ms: u64) {
        for action in self.machine.handle_event(event) {
            match action {
                Action::SendOpen(mut open) => {
                    // Without graceful restart, routers drop a crashed node's routes at once.
                    open.capabilities.retain(|it| {
                        matches!(
                            it,
                            Capability::MultiProtocol { .. }
                                | Capability::FourOctetAs { .. }
                                | Capability::RouteRefresh
                        )
                    });
                    self.send(&Message::Open(open));
                }
                Action::SendKeepalive => self.send(&Message::Keepalive),
                Action::SendNotification(notification) => {
                    self.fail(format!("the node ended the session: {}", describe(&notification)));
                    self.send(&Message::Notification(notification));
                }
                Action::StartTimer(timer, after_s) => {
                    self.set_timer(timer, Some(now_ms + u64::from(after_s) * 1_000));
                }
                Action::StopTimer(timer) => self.set_timer(timer, None),
                Action::CloseTcpConnection => self.fail("the session has ended".to_owned()),
                _ => {}
            }
        }
    }

    fn set_timer(&mut self, timer: TimerType, at_ms: Option<u64>) {
        match timer {
            TimerType::Hold => self.hold_at_ms = at_ms,
            TimerType::Keepalive => self.keepalive_at_ms = at_ms,
            _ => {}
        }
    }

    fn send(&mut self, message: &Message) {
        match encode_message(message) {
            Ok(_) if self.output.len() >= OUTPUT_MAX_BYTES => {
                self.fail("the router does not read its messages".to_owned());
            }
            Ok(bytes) => self.output.extend_from_slice(&bytes),
            Err(error) => self.fail(format!("cannot encode a message: {error}")),
        }
    }

    /// The first reason is the most specific one.
    fn fail(&mut self, why: String) {
        self.end.get_or_insert(why);
    }
}

impl Parameters {
    fn is_internal(&self) -> bool {
        self.local_asn == self.remote_asn
    }
}

/// How the reason starts if the router has sent a NOTIFICATION.
pub(crate) const ENDED_BY_ROUTER: &str = "the router ended the session";

fn describe(notification: &NotificationMessage) -> String {
    let (code, subcode) = (notification.code.as_u8(), notification.subcode);
    let hint = match (code, subcode) {
        (2, 2) => "; local_asn must be the AS number that the router expects",
        (2, 6) => "; check hold_time_s",
        (2, 7) => "; enable this address family for the neighbor on the router",
        (2, 11) => "; BGP roles are not supported, so the router must not require them",
        _ => "",
    };
    format!("{} ({code}/{subcode}){hint}", description(notification.code, subcode))
}

#[cfg(test)]
mod tests;
