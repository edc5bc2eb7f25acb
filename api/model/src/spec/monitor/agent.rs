//! How a member's agent is asked.
//!
//! Invariant: what is declared can be sent as it is.

use crate::base::settings::settings;

/// Longest text that an agent is sent, in bytes.
pub const AGENT_SEND_MAX_BYTES: usize = 256;

/// Settings for an HAProxy-compatible agent check. The agent is a small server on the monitor's `port` that responds to
/// each connection with one line and closes it. The line contains case-insensitive keywords separated by spaces, commas
/// or tabs: `up`; `down`, `stopped` or `fail` (all mark the member down); `ready`; `drain` (no new sessions); `maint`
/// (no sessions at all); a percentage of the configured weight, such as `75%`; and `maxconn:30` (requests in flight per
/// node; 0 restores the configured limit). Text after `#` is displayed as a message. Anything that the line does not
/// mention keeps its previous value.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct AgentProbe {
    /// String to send to the agent on connecting, such as the member's name and a newline. If omitted, nothing is sent.
    #[field(length = 1..=AGENT_SEND_MAX_BYTES)]
    pub send: Option<String>,
    /// Whether the probe fails if the agent is unreachable or its response is not understood. If false, the agent's
    /// last response stays in effect and the problem is reported in the member's status reason.
    pub required: bool,
}
