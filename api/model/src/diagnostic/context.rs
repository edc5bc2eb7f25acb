//! Optional parameters that many codes share: the key of an `error`, and the health check behind a failure.
//!
//! Invariant: they are not fields of the typed problems, so reports of older nodes, which lack them, parse all the same.

use serde::Deserialize;
use serde_json::Value;

use super::phrase::{Phrase, list};
use super::{Awaited, CheckFailure, Diagnostic, areas, short};
use crate::base::catalog::Catalog;
use crate::base::message::MessageKey;

const ERROR_KEY: &str = "error_key";
const MONITOR: &str = "monitor";
const REQUEST: &str = "request";
const STANDBY: &str = "standby";

/// How much of a health check's path is quoted.
const PATH_MAX_CHARS: usize = 100;

impl Diagnostic {
    /// The message in a catalog's language. Returns `None` if the code is unknown, as with a problem from a newer node.
    pub fn translate(&self, catalog: &Catalog) -> Option<String> {
        let mut this = self.clone();
        if let Some(error) = self.error_key().and_then(|key| catalog.message(&key)) {
            this.parameters.insert("error".to_owned(), short(&error).into());
        }
        let mut phrase = areas::phrase(&this).unwrap_or_else(|| Phrase::Message(self.to_message()));
        if let Some((request, failure)) = self.request().zip(self.read()) {
            phrase = with_request(request, &failure, phrase.translate(catalog)?.into());
        }
        if let Some(monitor) = self.monitor() {
            phrase = with_monitor(monitor, phrase.translate(catalog)?.into());
        }
        phrase.translate(catalog)
    }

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
        self.message = with_monitor(monitor, (&self.message).into()).english();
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
            Some(
                failure @ (CheckFailure::HttpStatus { .. }
                | CheckFailure::HttpBody { .. }
                | CheckFailure::TimedOut { awaited: Awaited::Response, .. }
                | CheckFailure::ConnectionReset { after_ms: Some(_), .. }
                | CheckFailure::ConnectionClosed { .. }
                | CheckFailure::NoResponse { .. }
                | CheckFailure::OtherProtocol { .. }
                | CheckFailure::NotPassedOn { .. }
                | CheckFailure::UnexpectedAnswer { .. }),
            ) => with_request(&request, &failure, (&self.message).into()).english(),
            _ => return,
        };
        self.parameters.insert(REQUEST.to_owned(), request.into());
    }

    /// The request of a failed HTTP health check, as in `GET /health`.
    pub fn request(&self) -> Option<&str> {
        self.parameters.get(REQUEST).and_then(Value::as_str)
    }
}

fn with_monitor(monitor: &str, text: Phrase) -> Phrase {
    phrase!("monitor {monitor}: {text}", monitor, text)
}

fn with_request(request: &str, failure: &CheckFailure, text: Phrase) -> Phrase {
    match failure {
        CheckFailure::HttpStatus { status, took_ms, expected } => phrase!(
            "{request} returned {status}, expected {expected} (took {took_ms} ms)",
            request,
            status,
            expected = list(expected),
            took_ms
        ),
        _ => phrase!("{request}: {text}", request, text),
    }
}

#[cfg(test)]
mod tests;
