//! Settings of virtual servers that pass datagrams on.

use crate::base::limits::TIMEOUT_MAX_MS;
use crate::base::message::Message;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// Settings for the `udp` protocol. Datagrams from one client port to one address form a session, which is served by
/// one member. A session counts as a connection for all connection limits.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UdpSettings {
    /// Idle timeout for a session after the member has responded, in milliseconds. Traffic in either direction resets
    /// it.
    #[field(default = DEFAULT_IDLE_TIMEOUT_MS, range = 100..=TIMEOUT_MAX_MS)]
    pub idle_timeout_ms: u64,
    /// Idle timeout for a session before the member has responded, in milliseconds. If omitted, it is `idle_timeout_ms`
    /// capped at 5 seconds, because UDP source addresses can be spoofed.
    #[field(range = 100..=TIMEOUT_MAX_MS, since = PROTOCOL_SETTINGS)]
    pub first_answer_timeout_ms: Option<u64>,
    /// Number of response datagrams expected for each client datagram. Once they have been forwarded, the session ends
    /// and the next datagram is load balanced again. Use 1 for DNS. Use 0 for one-way protocols such as syslog: each
    /// datagram is balanced separately and responses are dropped. The kernel modes allow only 0. If omitted, sessions
    /// end only by idle timeout.
    #[field(range = 0..=1_000_000)]
    pub responses: Option<u32>,
    /// Whether a packet goes to the member that its QUIC connection ID names (QUIC-LB), so that a QUIC connection
    /// keeps its member when the client's address changes. Members need a `quic_server_id`. Sessions that name no
    /// available member are balanced as usual.
    #[field(since = OPERATIONS)]
    pub quic_lb: bool,
}

/// Longest silence of a session whose member has not answered yet, in ms, where nothing else is declared:
/// who sends in others' names must not hold a port of the node for as long as a client that is there.
const UNANSWERED_MAX_MS: u64 = 5_000;
const DEFAULT_IDLE_TIMEOUT_MS: u64 = 30_000;

impl UdpSettings {
    /// Longest silence of a session, in ms.
    pub fn silence_max_ms(&self, is_answered: bool) -> u64 {
        if is_answered {
            return self.idle_timeout_ms;
        }
        self.first_answer_timeout_ms.unwrap_or(self.idle_timeout_ms.min(UNANSWERED_MAX_MS))
    }

    /// Whether clients get no answers, so that each datagram is a session.
    pub fn is_one_way(&self) -> bool {
        self.responses == Some(0)
    }

    /// What `idle_timeout_ms` promises and does not keep, in a sentence.
    pub(crate) fn warning(&self) -> Option<Message> {
        let is_meant = self.idle_timeout_ms != DEFAULT_IDLE_TIMEOUT_MS && !self.is_one_way();
        let holds = self.silence_max_ms(false) >= self.idle_timeout_ms;
        (is_meant && !holds && self.first_answer_timeout_ms.is_none()).then(|| {
            message!(
                "virtual_server.udp_idle_timeout",
                "udp.idle_timeout_ms ({timeout_ms} ms) applies only after a member \
                 has responded; until then, a session ends after {unanswered_ms} ms \
                 of inactivity unless udp.first_answer_timeout_ms is set",
                timeout_ms = self.idle_timeout_ms,
                unanswered_ms = UNANSWERED_MAX_MS
            )
        })
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        if self.responses.is_some() {
            errors.require(!self.quic_lb, "responses", "not_allowed", || {
                message!(
                    "virtual_server.responses_with_quic_lb",
                    "cannot be used with quic_lb, because it would end sessions during a QUIC connection"
                )
            });
        }
    }
}
