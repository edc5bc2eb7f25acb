//! Why an attempt failed, and whose fault that is.

use std::io;

use ballast_telemetry::FailureReason;
use ballast_tls::TlsFault;

use crate::codec::Rule;
use crate::codec::endpoint::TransferError;
use crate::session::failure::Failure;
use crate::upstream::http2;

/// The log detail for a malformed HTTP/2 message.
pub(super) const MALFORMED: Rule = Rule(&"malformed HTTP/2 message (RFC 9113 §8.1.1)");

/// Why an attempt failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AttemptError {
    /// The connection failed before the first byte of a response, and the request may be sent again.
    Repeatable,
    /// The member did not process the request, and it can be sent again (RFC 9113 §8.7).
    Unprocessed,
    /// The member did not process the request, but only the client still has the whole body.
    Refused,
    /// The pool's retry policy asks for another attempt. The failure applies if there is none.
    Retry(Failure),
    /// The member rejected a new connection during the TLS handshake.
    Tls {
        fault: TlsFault,
        /// The cause, for the member's status.
        text: String,
        /// Whether the request may be sent to another member.
        is_repeatable: bool,
    },
    /// The request has failed.
    Failed(Failure),
}

impl AttemptError {
    /// Whether the member closed the connection before its response was complete.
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

/// The failure for a response that violates `rule`.
pub(crate) fn broken_response(rule: Rule) -> Failure {
    Failure::of_rule(FailureReason::UpstreamProtocol, rule)
}

/// The failure for a request body that was not transferred.
pub(crate) fn upload_failure(error: &TransferError) -> Failure {
    match error {
        TransferError::Framing(rule) => Failure::of_rule(FailureReason::BadRequestFraming, *rule),
        TransferError::Read(error) if is_malformed(error) => {
            Failure::of_rule(FailureReason::BadRequestFraming, MALFORMED)
        }
        TransferError::TooLarge => FailureReason::BodyTooLarge.into(),
        TransferError::Filter => Failure::with_status(FailureReason::FilterFailed, 500),
        TransferError::Read(_) | TransferError::Truncated | TransferError::Write(_) => {
            FailureReason::ClientClosed.into()
        }
    }
}

/// The failure for a response body that was not transferred.
pub(crate) fn download_failure(error: &TransferError) -> Failure {
    match error {
        TransferError::Framing(rule) => broken_response(*rule),
        TransferError::TooLarge => FailureReason::UpstreamProtocol.into(),
        TransferError::Filter => Failure::with_status(FailureReason::FilterFailed, 502),
        TransferError::Read(error) if http2::Fault::of(error) == Some(http2::Fault::Protocol) => {
            broken_response(MALFORMED)
        }
        TransferError::Read(_) | TransferError::Truncated => {
            FailureReason::UpstreamClosedEarly.into()
        }
        TransferError::Write(error) if is_malformed(error) => broken_response(MALFORMED),
        TransferError::Write(_) => FailureReason::ClientClosed.into(),
    }
}

/// Whether a codec rejected the message. Sockets never return this kind of error.
fn is_malformed(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidData
}
