//! Decides whether to compress for a proxy, which might store the response and ignore `Vary`.

use std::time::{Duration, UNIX_EPOCH};

use ballast_http::Headers;
use ballast_model::spec::filters::compression::ProxiedCondition;

use crate::Context;

/// Whether the conditions can prevent compression for this request.
pub(super) fn restricts(conditions: &[ProxiedCondition], request: &Headers) -> bool {
    !conditions.contains(&ProxiedCondition::Any) && request.contains("via")
}

pub(super) fn allows(
    conditions: &[ProxiedCondition],
    cx: &Context<'_>,
    response: &Headers,
) -> bool {
    let request = &cx.client.request.headers;
    let has_directive = |name: &[u8]| {
        let directives = response.list("cache-control");
        let mut names = directives.filter_map(|it| it.split(|byte| *byte == b'=').next());
        names.any(|other| other.eq_ignore_ascii_case(name))
    };
    !restricts(conditions, request)
        || conditions.iter().any(|condition| match condition {
            ProxiedCondition::Any => true,
            ProxiedCondition::Auth => request.contains("authorization"),
            ProxiedCondition::Expired => is_expired(response, cx.now_ms()),
            ProxiedCondition::NoCache => has_directive(b"no-cache"),
            ProxiedCondition::NoStore => has_directive(b"no-store"),
            ProxiedCondition::Private => has_directive(b"private"),
            ProxiedCondition::NoLastModified => !response.contains("last-modified"),
            ProxiedCondition::NoEtag => !response.contains("etag"),
        })
}

/// An invalid date is in the past (RFC 9111 §5.3).
fn is_expired(response: &Headers, now_ms: u64) -> bool {
    let time = |name: &str| httpdate::parse_http_date(response.get_str(name)?).ok();
    let date = time("date").unwrap_or(UNIX_EPOCH + Duration::from_millis(now_ms));
    response.contains("expires") && time("expires").is_none_or(|expires| expires <= date)
}
