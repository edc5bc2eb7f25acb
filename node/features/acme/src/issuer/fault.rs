//! Classifies ACME errors, and turns them into actionable messages.

use std::fmt::Display;

use ballast_model::{Message, message};
use ballastd_outbound::HttpError;
use hyper::StatusCode;
use instant_acme::{Error, Problem};

/// The namespace prefix of ACME error types (RFC 8555 §6.7).
const KIND_PREFIX: &str = "urn:ietf:params:acme:error:";

/// Why a certificate could not be obtained.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// The order can be resumed later.
    Interrupted(Message),
    /// The order is unusable, or none was created.
    Refused(Message),
    /// Another node has advanced the order, or the configuration has changed. There is nothing to report.
    Superseded,
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        match error {
            Error::Api(problem) if is_transient_problem(&problem) => {
                Self::Interrupted(problem_message(&problem))
            }
            Error::Api(problem) => Self::Refused(problem_message(&problem)),
            Error::Timeout(_) => Self::Interrupted(message!(
                "acme.order_timeout",
                "timed out waiting for the CA; the order will be retried"
            )),
            Error::Other(error) => {
                let why = error
                    .downcast_ref()
                    .map_or_else(|| Message::verbatim(&error), HttpError::to_message);
                Self::Interrupted(message!(
                    "acme.request_failed",
                    "request to the CA failed: {why}",
                    why
                ))
            }
            // An overloaded CA may return a problem document where the client expects another object.
            Error::Json(error) => Self::Interrupted(message!(
                "acme.invalid_response",
                "invalid response from the CA: {error}",
                error
            )),
            error => Self::Refused(message!(
                "acme.invalid_response",
                "invalid response from the CA: {error}",
                error
            )),
        }
    }
}

/// Whether the error means that the CA no longer knows the order.
pub(super) fn is_unknown_order(error: &Error) -> bool {
    match error {
        Error::Api(problem) => !is_transient_problem(problem),
        // Some CAs respond without a problem document.
        Error::Other(error) => matches!(
            error.downcast_ref::<HttpError>(),
            Some(HttpError::Status(StatusCode::NOT_FOUND))
        ),
        _ => false,
    }
}

/// Whether the CA did not respond at all.
pub(super) fn is_no_response(error: &Error) -> bool {
    let Error::Other(error) = error else { return false };
    !matches!(error.downcast_ref::<HttpError>(), Some(HttpError::Status(_)))
}

/// Whether the error is transient, so that the order remains usable.
pub(super) fn is_transient_problem(problem: &Problem) -> bool {
    matches!(kind(problem), Some("badNonce" | "rateLimited" | "serverInternal"))
}

/// The error type without its prefix, such as `rateLimited`.
pub(super) fn kind(problem: &Problem) -> Option<&str> {
    problem.r#type.as_deref()?.strip_prefix(KIND_PREFIX)
}

/// Formats a problem document from the CA as a message.
pub(super) fn problem_message(problem: &Problem) -> Message {
    let no_reason = || message!("acme.no_reason", "no reason given");
    let detail = problem.detail.as_deref().map(|detail| detail.trim_end_matches('.'));
    let summary = match (detail, kind(problem).or(problem.r#type.as_deref()).map(keyed_kind)) {
        (Some(detail), Some(kind)) => message!("acme.problem", "{detail} ({kind})", detail, kind),
        (Some(detail), None) => Message::verbatim(detail),
        (None, Some(kind)) => kind,
        (None, None) => no_reason(),
    };
    if problem.subproblems.is_empty() {
        return summary;
    }
    let parts = problem.subproblems.iter().map(|part| {
        let why = part.detail.as_ref().map_or_else(no_reason, Message::verbatim);
        match &part.identifier {
            Some(name) => about(name.authorized(false), &why),
            None => why,
        }
    });
    Message::clauses(std::iter::once(summary).chain(parts))
}

/// An error type (RFC 8555 §6.7) with a message key. The CA's detail is in English, so translations explain the type.
fn keyed_kind(kind: &str) -> Message {
    match kind {
        "accountDoesNotExist" => {
            message!("acme.type_account_does_not_exist", "accountDoesNotExist")
        }
        "agreementRequired" => message!("acme.type_agreement_required", "agreementRequired"),
        "badCSR" => message!("acme.type_bad_csr", "badCSR"),
        "badNonce" => message!("acme.type_bad_nonce", "badNonce"),
        "badPublicKey" => message!("acme.type_bad_public_key", "badPublicKey"),
        "badSignatureAlgorithm" => {
            message!("acme.type_bad_signature_algorithm", "badSignatureAlgorithm")
        }
        "caa" => message!("acme.type_caa", "caa"),
        "compound" => message!("acme.type_compound", "compound"),
        "connection" => message!("acme.type_connection", "connection"),
        "dns" => message!("acme.type_dns", "dns"),
        "externalAccountRequired" => {
            message!("acme.type_external_account_required", "externalAccountRequired")
        }
        "incorrectResponse" => message!("acme.type_incorrect_response", "incorrectResponse"),
        "invalidContact" => message!("acme.type_invalid_contact", "invalidContact"),
        "malformed" => message!("acme.type_malformed", "malformed"),
        "orderNotReady" => message!("acme.type_order_not_ready", "orderNotReady"),
        "rateLimited" => message!("acme.type_rate_limited", "rateLimited"),
        "rejectedIdentifier" => message!("acme.type_rejected_identifier", "rejectedIdentifier"),
        "serverInternal" => message!("acme.type_server_internal", "serverInternal"),
        "tls" => message!("acme.type_tls", "tls"),
        "unauthorized" => message!("acme.type_unauthorized", "unauthorized"),
        "unsupportedContact" => message!("acme.type_unsupported_contact", "unsupportedContact"),
        "unsupportedIdentifier" => {
            message!("acme.type_unsupported_identifier", "unsupportedIdentifier")
        }
        "userActionRequired" => message!("acme.type_user_action_required", "userActionRequired"),
        other => Message::verbatim(other),
    }
}

/// Prefixes a reason with the name that it applies to.
pub(super) fn about(name: impl Display, why: &Message) -> Message {
    message!("acme.name_problem", "{name}: {why}", name, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_messages_include_the_detail_from_the_ca() {
        let problem = |text: &str| Error::Api(serde_json::from_str(text).unwrap());
        for (text, fault) in [
            (
                r#"{"type": "urn:ietf:params:acme:error:rejectedIdentifier", "detail": "No.",
                    "subproblems": [{"identifier": {"type": "dns", "value": "a.test"}, "detail": "Blocked"}]}"#,
                (false, "No (rejectedIdentifier); a.test: Blocked"),
            ),
            (
                r#"{"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many"}"#,
                (true, "too many (rateLimited)"),
            ),
            ("{}", (false, "no reason given")),
        ] {
            let (is_transient, why) = match Fault::from(problem(text)) {
                Fault::Interrupted(why) => (true, why),
                Fault::Refused(why) => (false, why),
                Fault::Superseded => panic!("unexpected fault for {text}"),
            };
            assert_eq!((is_transient, why.text.as_str()), fault);
            assert!(why.key.is_some(), "{why}");
        }
    }

    #[test]
    fn the_error_type_has_a_key_of_its_own() {
        let problem = r#"{"type": "urn:ietf:params:acme:error:connection", "detail": "refused"}"#;
        let key = problem_message(&serde_json::from_str(problem).unwrap()).key.unwrap();
        assert_eq!(key.parameters["kind"]["key"]["id"], "acme.type_connection");
    }

    #[test]
    fn error_status_counts_as_a_response() {
        let error = |error| Error::Other(Box::new(error));
        assert!(is_no_response(&error(HttpError::Broken)));
        assert!(!is_no_response(&error(HttpError::Status(StatusCode::NOT_FOUND))));
        assert!(!is_no_response(&Error::Unsupported("ARI")));
    }

    #[test]
    fn order_is_abandoned_only_if_the_ca_does_not_know_it() {
        let status = |status| Error::Other(Box::new(HttpError::Status(status)));
        let problem = |kind: &str| {
            let r#type = Some(format!("{KIND_PREFIX}{kind}"));
            Error::Api(Problem { r#type, detail: None, status: None, subproblems: Vec::new() })
        };
        assert!(is_unknown_order(&status(StatusCode::NOT_FOUND)));
        assert!(is_unknown_order(&problem("malformed")));
        assert!(!is_unknown_order(&status(StatusCode::BAD_GATEWAY)));
        assert!(!is_unknown_order(&problem("rateLimited")));
    }
}
