//! Matches calls against the `allow` rules of a service.
//!
//! Invariant: a path that applications may read differently matches no prefix.

use ballast_model::MeshAllowRule;
use ballast_policy::normalize;

/// The method and target of an HTTP request. A TCP connection has none.
pub type Request<'a> = Option<(&'a [u8], &'a [u8])>;

/// The index of the first rule that allows the call.
pub fn find(rules: &[MeshAllowRule], caller: &str, request: Request<'_>) -> Option<usize> {
    rules.iter().position(|rule| {
        let has_method =
            |(method, _): (&[u8], _)| rule.methods.iter().any(|it| it.as_bytes() == method);
        let has_path = |(_, target): (_, &[u8])| is_below_any(path_of(target), &rule.path_prefixes);
        rule.applies_to(caller)
            && (rule.methods.is_empty() || request.is_some_and(has_method))
            && (rule.path_prefixes.is_empty() || request.is_some_and(has_path))
    })
}

/// A request target without its query.
pub fn path_of(target: &[u8]) -> &[u8] {
    target.split(|byte| *byte == b'?').next().unwrap_or(target)
}

fn is_below_any(path: &[u8], prefixes: &[String]) -> bool {
    let (mut buffer, mut prefix_buffer) = (Vec::new(), Vec::new());
    let normalized = normalize::path(path, &mut buffer);
    let is_below = |prefix: &String| {
        let prefix = normalize::path(prefix.as_bytes(), &mut prefix_buffer);
        let rest = normalized.strip_prefix(prefix.strip_suffix(b"/").unwrap_or(prefix));
        matches!(rest, Some([] | [b'/', ..]))
    };
    prefixes.iter().any(is_below) && !normalize::is_ambiguous(path)
}
