use super::*;
use crate::diagnostic::ClusterProblem;
use crate::message;

fn not_found() -> CheckFailure {
    CheckFailure::HttpStatus { status: 404, took_ms: 21, expected: vec!["200-399".to_owned()] }
}

#[test]
fn a_failed_check_names_its_monitor_and_request() {
    let mut failure = Diagnostic::from(not_found());
    assert_eq!((failure.monitor(), failure.request()), (None, None));
    failure.set_request("GET", "/health?token=hunter2");
    failure.set_monitor("blog");
    assert_eq!(
        failure.message,
        "monitor blog: GET /health returned 404, expected 200-399 (took 21 ms)"
    );
    assert_eq!((failure.monitor(), failure.request()), (Some("blog"), Some("GET /health")));
    assert_eq!(failure.read(), Some(not_found()));
}

#[test]
fn a_request_that_was_never_sent_is_not_named() {
    let refused =
        Diagnostic::from(CheckFailure::ConnectionRefused { address: "10.0.0.1:80".to_owned() });
    let mut named = refused.clone();
    named.set_request("GET", "/health");
    assert_eq!(named, refused);
}

#[test]
fn a_long_path_is_truncated() {
    let mut failure = Diagnostic::from(not_found());
    failure.set_request("GET", &"é".repeat(4_096));
    assert_eq!(failure.request(), Some(&*format!("GET {}…", "é".repeat(PATH_MAX_CHARS))));
}

#[test]
fn the_key_of_an_error_is_optional() {
    let error = message!("test.timeout", "timed out after {ms} ms", ms = 5);
    let problem = ClusterProblem::NodeSilent { node: "lb2".to_owned(), error: error.text };
    let plain = Diagnostic::from(problem.clone()).with_error_key(None);
    assert!(!plain.parameters.contains_key(ERROR_KEY));
    let keyed = plain.with_error_key(error.key.as_deref());
    assert_eq!(keyed.error_key().as_ref(), error.key.as_deref());
    assert_eq!(keyed.read(), Some(problem));
}
