//! Warnings about cache settings that can serve one client's response to another, or that change requests.

use super::Warning;
use crate::base::kind::Kind;
use crate::config::AnyDraft;
use crate::message;
use crate::spec::filters::Filters;

/// Warns if the cache of a whole site or virtual server has an allow list for query parameters.
pub(super) fn removed_parameters(kind: Kind, name: &str, filters: &Filters) -> Option<Warning> {
    filters.cache.as_ref().filter(|cache| !cache.key.parameters.is_empty())?;
    let message = message!(
        "plan.cache_removes_parameters",
        "key.parameters removes all other query parameters from every GET request, which can break searches and \
         sign-in callbacks; set it only on the routes that need it"
    );
    Some(Warning::about("cache_removes_parameters", kind, name, message))
}

pub(super) fn warnings(draft: &AnyDraft) -> Vec<Warning> {
    let filters: Vec<&Filters> = match draft {
        AnyDraft::VirtualServer(draft) => vec![&draft.spec.http.filters],
        AnyDraft::Policy(draft) => draft.spec.rules.iter().map(|rule| &rule.filters).collect(),
        _ => return Vec::new(),
    };
    let caches = || filters.iter().filter_map(|filters| filters.cache.as_deref());
    let mut warnings = Vec::new();
    if let AnyDraft::VirtualServer(draft) = draft {
        warnings.extend(removed_parameters(
            Kind::VirtualServer,
            &draft.name,
            &draft.spec.http.filters,
        ));
    }
    let mut warn = |message| {
        warnings.push(Warning::about(
            "cache_shares_responses",
            draft.kind(),
            draft.name(),
            message,
        ));
    };
    if caches().any(|cache| cache.ignores_all_cookies() && cache.has_overrides()) {
        warn(message!(
            "plan.cache_overrides_with_cookies",
            "the cache has overrides and ignores all cookies, so pages of signed-in users are served to others; \
             use this only on routes whose responses are the same for everyone"
        ));
    } else if caches().any(|cache| cache.ignores_all_cookies() && !cache.default_ttl.is_empty()) {
        warn(message!(
            "plan.cache_ignores_cookies",
            "the cache ignores cookies, so pages of signed-in users are served to others unless \
             members mark them private or a rule disables the cache for them"
        ));
    }
    if caches().any(|cache| cache.overrides.strip_set_cookie) {
        warn(message!(
            "plan.cache_strips_cookies",
            "the cache stores responses without their cookies, so later visitors get no session and share any token \
             in the page; leave out the routes of sign-in pages and forms"
        ));
    }
    if caches().any(|cache| cache.key.ignore_host) {
        warn(message!(
            "plan.cache_ignores_host",
            "the cache key ignores the host, so if responses depend on the Host header, any \
             client can change what other clients receive"
        ));
    }
    warnings
}
