//! Send/expect scripts for TCP health checks.

use super::udp::from_hex;
use super::{exclusive, validate_pattern};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// Most steps in one script.
pub const STEP_MAX_COUNT: usize = 16;
/// Longest string that one step sends or expects, in bytes.
pub const STEP_MAX_BYTES: usize = 4_096;
/// Replaced by the monitor's password in the text that a step sends.
pub const PASSWORD_PLACEHOLDER: &str = "${password}";

/// A send/expect script for a TCP health check.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct TcpProbe {
    /// Steps to run in order on one connection. If empty, the probe only connects.
    #[field(omit_default, count = 0..=STEP_MAX_COUNT)]
    pub steps: Vec<TcpStep>,
}

/// One step of a script. It sends data, waits for data, or does both in that order. It searches up to 16 KiB of the
/// data received since the last send or the previous match.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct TcpStep {
    /// String to send (1 to 4,096 bytes). No line ending is added. `${password}` is replaced with the monitor's
    /// password.
    pub send: Option<String>,
    /// Line to send, followed by CRLF (1 to 4,096 bytes). `${password}` is replaced with the monitor's password. Not
    /// allowed with `send`.
    pub send_line: Option<String>,
    /// Bytes to send, in hexadecimal (1 to 4,096 bytes). Bytes may be separated by spaces or colons. Not allowed with
    /// `send` or `send_line`.
    pub send_hex: Option<String>,
    /// String that the response must contain (1 to 4,096 bytes).
    pub expect: Option<String>,
    /// Bytes that the response must contain, in hexadecimal (1 to 4,096 bytes). Not allowed with `expect`.
    pub expect_hex: Option<String>,
    /// Regular expression that the response bytes must match, such as `^220 `. Not allowed with `expect` or
    /// `expect_hex`.
    pub expect_regex: Option<String>,
}

impl TcpProbe {
    pub(super) fn sends_password(&self) -> bool {
        let mut texts = self.steps.iter().filter_map(TcpStep::send_text);
        texts.any(|text| text.contains(PASSWORD_PLACEHOLDER))
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.within("steps", |errors| {
            for (i, step) in self.steps.iter().enumerate().take(STEP_MAX_COUNT) {
                errors.within(i, |errors| step.validate(errors));
            }
        });
    }
}

impl TcpStep {
    /// The text of `send`, or of `send_line` with its line ending.
    pub fn send_text(&self) -> Option<String> {
        self.send.clone().or_else(|| Some(format!("{}\r\n", self.send_line.as_ref()?)))
    }

    /// The decoded `send_hex`, if it is set and valid.
    pub fn send_bytes(&self) -> Option<Vec<u8>> {
        from_hex(self.send_hex.as_ref()?).ok()
    }

    /// The bytes of `expect` or `expect_hex`, if one is set and valid.
    pub fn expect_bytes(&self) -> Option<Vec<u8>> {
        match &self.expect {
            Some(text) => Some(text.as_bytes().to_vec()),
            None => from_hex(self.expect_hex.as_ref()?).ok(),
        }
    }

    fn validate(&self, errors: &mut FieldErrors) {
        if *self == Self::default() {
            let message =
                message!("monitor.empty_step", "must have something to send or to expect");
            errors.here("required", message);
        }
        exclusive(
            errors,
            &[("send", &self.send), ("send_line", &self.send_line), ("send_hex", &self.send_hex)],
        );
        exclusive(
            errors,
            &[
                ("expect", &self.expect),
                ("expect_hex", &self.expect_hex),
                ("expect_regex", &self.expect_regex),
            ],
        );
        for (field, text) in
            [("send", &self.send), ("send_line", &self.send_line), ("expect", &self.expect)]
        {
            if let Some(text) = text {
                errors.length(field, text.len(), 1, STEP_MAX_BYTES);
            }
        }
        for (field, hex) in [("send_hex", &self.send_hex), ("expect_hex", &self.expect_hex)] {
            match hex.as_deref().map(from_hex) {
                Some(Ok(bytes)) => errors.length(field, bytes.len(), 1, STEP_MAX_BYTES),
                Some(Err(why)) => errors.push(field, "invalid_hex", why.message()),
                None => {}
            }
        }
        validate_pattern(errors, "expect_regex", self.expect_regex.as_deref());
    }
}
