//! What a probe by UDP sends, and which answer is good.
//!
//! Invariant: what is declared fits one datagram that no link on the way has to cut up.

use crate::base::settings::settings;
use crate::base::validate::{FieldErrors, StaticMessage, static_message};
use crate::message;
use crate::spec::policy::syntax::Regex;

/// Largest datagram that is sent, in bytes: what an Ethernet frame takes.
pub const UDP_PROBE_MAX_BYTES: usize = 1_472;

/// Settings for a UDP health check, which sends one datagram and checks the response.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct UdpProbe {
    /// Payload to send, as a string. If both `send` and `send_hex` are omitted, an empty datagram is sent.
    #[field(length = 0..=UDP_PROBE_MAX_BYTES)]
    pub send: Option<String>,
    /// Payload to send, in hexadecimal (up to 1,472 bytes). Bytes may be separated by spaces or colons. Not allowed
    /// with `send`.
    pub send_hex: Option<String>,
    /// Whether the member must respond. If false, the probe also passes when nothing arrives within `timeout_ms`; it
    /// fails only on an ICMP port or host unreachable error, or on a response that does not match `expect`.
    #[field(default = true)]
    pub answer_required: bool,
    /// Regular expression that the response bytes must match, such as `^\x00\x01` or `OK`. It can match anywhere in the
    /// response. If omitted, any response passes.
    pub expect: Option<String>,
}

impl UdpProbe {
    /// What is sent.
    ///
    /// # Errors
    /// A sentence on what is wrong with `send_hex`.
    pub fn payload(&self) -> Result<Vec<u8>, &'static str> {
        match (&self.send, &self.send_hex) {
            (Some(text), _) => Ok(text.as_bytes().to_vec()),
            (None, Some(hex)) => from_hex(hex).map_err(|error| error.text),
            (None, None) => Ok(Vec::new()),
        }
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        let both = self.send.is_some() && self.send_hex.is_some();
        errors.require(!both, "send_hex", "not_allowed", || {
            message!(
                "field.mutually_exclusive",
                "must not be set together with {field}",
                field = "send"
            )
        });
        if let Some(hex) = &self.send_hex {
            match from_hex(hex) {
                Ok(bytes) => {
                    errors.require(
                        bytes.len() <= UDP_PROBE_MAX_BYTES,
                        "send_hex",
                        "out_of_range",
                        || {
                            message!(
                                "field.too_long",
                                "must not exceed {max} bytes",
                                max = UDP_PROBE_MAX_BYTES
                            )
                        },
                    );
                }
                Err(why) => errors.push("send_hex", "invalid_hex", why.message()),
            }
        }
        if let Some(pattern) = &self.expect
            && let Err(why) = Regex::read(pattern)
        {
            errors.push("expect", "invalid_regex", why);
        }
    }
}

pub(crate) fn from_hex(text: &str) -> Result<Vec<u8>, StaticMessage> {
    let is_between = |c: &char| c.is_ascii_whitespace() || *c == ':';
    let digits = text.chars().filter(|c| !is_between(c)).map(|c| c.to_digit(16));
    let digits: Option<Vec<u32>> = digits.collect();
    let digits = digits
        .ok_or(static_message!("monitor.invalid_hex", "must contain only hexadecimal digits"))?;
    if !digits.len().is_multiple_of(2) {
        return Err(static_message!("monitor.odd_hex", "must have an even number of digits"));
    }
    // Each digit is below 16, so that two make a byte.
    Ok(digits.as_chunks::<2>().0.iter().map(|pair| (pair[0] * 16 + pair[1]) as u8).collect())
}
