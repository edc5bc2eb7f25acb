//! Why an attempt to have a member answer came to nothing.

use std::io;

use ballast_telemetry::FailureReason;
use ballast_tls::TlsFault;

use crate::codec::Rule;
use crate::failure::Failure;
use crate::member::http2;
use crate::pump::PumpError;

/// What is told of messages of HTTP/2 that break a rule.
pub(super) const MALFORMED: Rule = Rule(&"malformed HTTP/2 message (RFC 9113 §8.1.1)");

/// Why an attempt came to nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AttemptError {
    /// The connection died before the first byte of a response: the request may be sent again on
    /// another.
    Repeatable,
    /// The member says that it has not looked at the request, which may be sent again (RFC 9113 §8.7).
    Unprocessed,
    /// It says so too, but some of the request has gone: only the client has all of it.
    Refused,
    /// The request shall be sent again, to another member if there is one: the pool's retry policy
    /// says so. The failure counts if that can't be done.
    Retry(Failure),
    /// The member refused a new connection in TLS.
    Tls {
        fault: TlsFault,
        /// Why, in a sentence.
        text: String,
        /// Whether another member may be asked: the request is still there, and this one has not acted
        /// on it, or doing so twice does no harm.
        is_repeatable: bool,
    },
    /// The request has failed.
    Failed(Failure),
}

impl AttemptError {
    /// Whether the member has closed the connection before its response was complete.
    pub(crate) fn is_closed_early(&self) -> bool {
        match self {
            Self::Repeatable => true,
            Self::Failed(failure) => failure.reason == FailureReason::UpstreamClosedEarly,
            _ => false,
        }
    }
}

impl From<FailureReason> for AttemptError {
    fn from(reason: FailureReason) -> Self {
        Self::Failed(reason.into())
    }
}

impl From<Failure> for AttemptError {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// What becomes of a response that breaks that rule.
pub(crate) fn broken_response(rule: Rule) -> Failure {
    Failure::of_rule(FailureReason::UpstreamProtocol, rule)
}

/// Whose fault it is that a request's body did not get through.
pub(crate) fn upload_failure(error: &PumpError) -> Failure {
    match error {
        PumpError::Framing(error) => {
            Failure::of_rule(FailureReason::BadRequestFraming, error.rule())
        }
        PumpError::Read(error) if is_malformed(error) => {
            Failure::of_rule(FailureReason::BadRequestFraming, MALFORMED)
        }
        PumpError::TooLarge => FailureReason::BodyTooLarge.into(),
        PumpError::Read(_) | PumpError::Truncated | PumpError::Write(_) => {
            FailureReason::ClientClosed.into()
        }
    }
}

/// Whose fault it is that a response's body did not get through.
pub(super) fn download_failure(error: &PumpError) -> Failure {
    match error {
        PumpError::Framing(error) => broken_response(error.rule()),
        PumpError::TooLarge => FailureReason::UpstreamProtocol.into(),
        PumpError::Read(error) if http2::Fault::of(error) == Some(http2::Fault::Protocol) => {
            broken_response(MALFORMED)
        }
        PumpError::Read(_) | PumpError::Truncated => FailureReason::UpstreamClosedEarly.into(),
        PumpError::Write(error) if is_malformed(error) => broken_response(MALFORMED),
        PumpError::Write(_) => FailureReason::ClientClosed.into(),
    }
}

/// Whether a stream of HTTP/2 could not be read or written as HTTP/1.1, rather than that its connection
/// failed. A socket has no such error.
fn is_malformed(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidData
}
