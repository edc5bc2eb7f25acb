//! Optional parameters that many codes share: the key of an `error`, and the health check behind a failure.
//!
//! Invariant: they are not fields of the typed problems, so reports of older nodes, which lack them, parse all the same.

use serde::Deserialize;
use serde_json::Value;

use super::{Awaited, CheckFailure, Diagnostic};
use crate::base::message::MessageKey;

const ERROR_KEY: &str = "error_key";
const MONITOR: &str = "monitor";
const REQUEST: &str = "request";
const STANDBY: &str = "standby";

/// How much of a health check's path is quoted.
const PATH_MAX_CHARS: usize = 100;

impl Diagnostic {
    /// Adds the key of the `error` parameter, so that the console can translate it.
    #[must_use]
    pub fn with_error_key(mut self, key: Option<&MessageKey>) -> Self {
        if let Some(key) = key.and_then(|key| serde_json::to_value(key).ok()) {
            self.parameters.insert(ERROR_KEY.to_owned(), key);
        }
        self
    }

    /// The key of the `error` parameter. Text from other programs and from older nodes has none.
    pub fn error_key(&self) -> Option<MessageKey> {
        MessageKey::deserialize(self.parameters.get(ERROR_KEY)?).ok()
    }

    /// Names the monitor that reported this.
    pub fn set_monitor(&mut self, monitor: &str) {
        self.message = format!("monitor {monitor}: {}", self.message);
        self.parameters.insert(MONITOR.to_owned(), monitor.into());
    }

    /// The monitor that reported this.
    pub fn monitor(&self) -> Option<&str> {
        self.parameters.get(MONITOR).and_then(Value::as_str)
    }

    /// Sets whether this failed check means only that a healthy member has another role.
    pub fn set_standby(&mut self, is_standby: bool) {
        match is_standby {
            true => self.parameters.insert(STANDBY.to_owned(), true.into()),
            false => self.parameters.remove(STANDBY),
        };
    }

    /// Whether this failed check means only that a healthy member has another role.
    pub fn is_standby(&self) -> bool {
        self.parameters.get(STANDBY) == Some(&Value::Bool(true))
    }

    /// Names the request of a failed HTTP health check, unless the check failed before it was sent. The query is left
    /// out: it may hold a token, and reasons are logged.
    pub fn set_request(&mut self, method: &str, target: &str) {
        let path = target.split('?').next().unwrap_or_default();
        let request = match path.char_indices().nth(PATH_MAX_CHARS) {
            Some((end, _)) => format!("{method} {}…", &path[..end]),
            None => format!("{method} {path}"),
        };
        self.message = match self.read() {
            Some(CheckFailure::HttpStatus { status, took_ms, expected }) => {
                let expected = expected.join(", ");
                format!("{request} returned {status}, expected {expected} (took {took_ms} ms)")
            }
            Some(
                CheckFailure::HttpBody { .. }
                | CheckFailure::TimedOut { awaited: Awaited::Response, .. }
                | CheckFailure::ConnectionReset { after_ms: Some(_), .. }
                | CheckFailure::ConnectionClosed { .. }
                | CheckFailure::NoResponse { .. }
                | CheckFailure::OtherProtocol { .. }
                | CheckFailure::NotPassedOn { .. }
                | CheckFailure::UnexpectedAnswer { .. },
            ) => format!("{request}: {}", self.message),
            _ => return,
        };
        self.parameters.insert(REQUEST.to_owned(), request.into());
    }

    /// The request of a failed HTTP health check, as in `GET /health`.
    pub fn request(&self) -> Option<&str> {
        self.parameters.get(REQUEST).and_then(Value::as_str)
    }
}

#[cfg(test)]
mod tests;
