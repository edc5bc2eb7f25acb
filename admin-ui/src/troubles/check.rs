//! Describes the health check behind a member that is down.

use ballast_model::Diagnostic;
use serde_json::Value;

use crate::i18n::say;

/// An HTTP status that a monitor did not expect, and the statuses that it expects.
pub(crate) type Unexpected = (u64, String);

/// The status that failed a check, if that is what `diagnostic` reports.
pub(crate) fn unexpected_status(diagnostic: &Diagnostic) -> Option<Unexpected> {
    if diagnostic.code != "http_status_unexpected" {
        return None;
    }
    let status = diagnostic.parameters.get("status")?.as_u64()?;
    let expected = diagnostic.parameters.get("expected")?.as_array()?;
    Some((status, expected.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(", ")))
}

/// What the monitor with this `spec` sends and, if known, what it got back.
pub(crate) fn describe(spec: &Value, unexpected: Option<&Unexpected>) -> String {
    let text = |pointer| spec.pointer(pointer).and_then(Value::as_str);
    let check = match text("/type").unwrap_or_default() {
        "http" | "https" => {
            let method = text("/http/method").unwrap_or("GET");
            format!("{method} {}", text("/http/path").unwrap_or("/"))
        }
        other => {
            let protocol = other.to_uppercase().replace("GRPC", "gRPC");
            say!("{protocol} check", "{protocol} 检查")
        }
    };
    match unexpected {
        Some((status, expected)) => say!(
            "{check} returned {status}, expected {expected}",
            "{check} 返回 {status}，预期为 {expected}"
        ),
        None => check,
    }
}

#[cfg(test)]
mod tests {
    use ballast_model::diagnostic::CheckFailure;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_failed_check_names_its_request_and_the_response() {
        let expected = vec!["200-399".to_owned()];
        let failure = CheckFailure::HttpStatus { status: 404, took_ms: 21, expected };
        let unexpected = unexpected_status(&failure.into());
        let spec = json!({"type": "http", "http": {"path": "/health"}});
        assert_eq!(
            describe(&spec, unexpected.as_ref()),
            "GET /health returned 404, expected 200-399"
        );
        assert_eq!(describe(&json!({"type": "tcp"}), None), "TCP check");
    }
}
