//! Sets the persistence cookie on responses, and removes it from requests.
//!
//! Invariant: by default, no response that a shared cache may store carries the cookie.

use ballast_balance::persistence::CookieValue;
use ballast_balance::{CookieCodec, CookieName, CookieTag};
use ballast_http::{Field, FieldName, Headers, HeadersRef};
use ballast_model::Persistence;
use ballast_model::spec::virtual_server::{CacheableResponses, PersistenceCookie, SameSite};

use super::{needs_tag, setting};
use crate::routing::Routing;
use crate::session::Session;
use crate::upstream::Chosen;

/// Headers that override `Cache-Control` for CDNs (RFC 9213).
const CDN_HEADERS: [&str; 2] = ["cdn-cache-control", "surrogate-control"];

/// A cookie that names a client's member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnCookie<'a> {
    pub(crate) name: CookieName<'a>,
    /// `Max-Age`, in seconds; 0 makes a session cookie.
    pub(crate) ttl_s: u64,
    pub(crate) options: Option<&'a PersistenceCookie>,
}

/// The cookie that records a split's choice. Only clients of a canary, and those that have cookies for other pools, need it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SplitCookie {
    pub(super) tag: CookieTag,
    /// Masks its value.
    pub(super) epoch: u64,
    /// Whether the client already has it, for the pool that was chosen.
    pub(super) is_current: bool,
}

/// Adds the persistence cookie to a response, if one is due. The response consists of `fields` of `raw`, and `added`.
#[inline]
pub(crate) fn add_cookie<'a>(
    (raw, fields, added): (&[u8], &mut Vec<Field>, &mut Headers),
    session: &'a Session,
    routing: Option<&Routing<'a>>,
    chosen: &Chosen,
) {
    let Persistence::Cookie { name, ttl_s } = setting(session, routing) else { return };
    let split = routing.and_then(|routing| routing.affinity.split_cookie);
    let is_new = !chosen.is_persistent || split.is_some_and(|split| !split.is_current);
    // The cookie is refreshed on each response, so that its TTL acts as an idle timeout.
    if !is_new && *ttl_s == 0 {
        return;
    }
    let options = session.server.http.persistence_cookie.as_ref();
    let handling = options.map(|options| options.cacheable_responses).unwrap_or_default();
    if handling != CacheableResponses::Unchanged
        && is_cacheable([HeadersRef { bytes: raw, fields }, added.view()])
    {
        if !is_new || handling == CacheableResponses::OmitCookie {
            return;
        }
        make_private(raw, fields, added);
    }
    let tag = needs_tag(session, routing).then(|| chosen.pool.cookie_tag());
    let key = chosen.member.key();
    let of_split = split.map(|split| (Some(split.tag), key.masked(split.epoch)));
    for (tag, key) in std::iter::once((tag, key)).chain(of_split) {
        let cookie = OwnCookie { name: CookieName { name, tag }, ttl_s: *ttl_s, options };
        cookie.add_to(added, &CookieCodec::encode(key), session.facts.scheme == "https");
    }
}

/// Removes the persistence cookies from a request, if the virtual server hides them from members.
#[inline]
pub(crate) fn strip_cookies<'a>(
    headers: &mut Headers,
    session: &'a Session,
    routing: Option<&Routing<'a>>,
) {
    if session.server.http.persistence_cookie.as_ref().is_some_and(|options| options.strip) {
        // A rule may use another cookie, or none, while browsers still send the virtual server's.
        for persistence in [&session.server.persistence, setting(session, routing)] {
            if let Persistence::Cookie { name, .. } = persistence {
                strip(headers, name);
            }
        }
    }
}

fn strip(headers: &mut Headers, name: &str) {
    let pairs = || headers.get_all("cookie").flat_map(|header| header.split(|byte| *byte == b';'));
    let is_ours = |pair: &[u8]| CookieCodec::read(pair, name).is_some();
    if !pairs().any(is_ours) {
        return;
    }
    let kept = pairs().map(<[u8]>::trim_ascii).filter(|pair| !pair.is_empty() && !is_ours(pair));
    let kept = kept.collect::<Vec<_>>().join(&b"; "[..]);
    headers.remove("cookie");
    if !kept.is_empty() {
        headers.append("Cookie", kept);
    }
}

impl OwnCookie<'_> {
    /// Adds the `Set-Cookie` field.
    pub(crate) fn add_to(self, headers: &mut Headers, value: &CookieValue, is_secure: bool) {
        headers.push_with(FieldName::Other, b"Set-Cookie", |bytes| {
            let mut push = |text: &str| bytes.extend_from_slice(text.as_bytes());
            push(self.name.name);
            if let Some(tag) = self.name.tag {
                push("-");
                push(str::from_utf8(tag.as_bytes()).unwrap_or_default());
            }
            push("=");
            push(value.as_str());
            push("; Path=/; HttpOnly");
            if let Some(domain) = self.options.and_then(|it| it.domain.as_ref()) {
                push("; Domain=");
                push(domain);
            }
            if self.ttl_s > 0 {
                push("; Max-Age=");
                push(itoa::Buffer::new().format(self.ttl_s));
            }
            let is_secure = is_secure || self.options.is_some_and(|it| it.always_secure);
            push(match self.options.map(|it| it.same_site) {
                Some(SameSite::Lax) => "; SameSite=Lax",
                Some(SameSite::Strict) => "; SameSite=Strict",
                _ if is_secure => "; SameSite=None",
                _ => "",
            });
            if is_secure {
                push("; Secure");
            }
        });
    }
}

/// Whether a shared cache may store the response, and has a basis for its lifetime (RFC 9111 §3 and §4.2).
fn is_cacheable(parts: [HeadersRef<'_>; 2]) -> bool {
    let has = |name| parts.iter().any(|headers| headers.get(name).is_some());
    let mut is_allowed = has("expires") || has("last-modified");
    for directive in directives(parts) {
        // `private="…"` covers only the fields that it lists.
        if directive.eq_ignore_ascii_case(b"private") || is_named(directive, &["no-store"]) {
            return CDN_HEADERS.into_iter().any(has);
        }
        is_allowed |= is_named(directive, &["public", "max-age", "s-maxage"]);
    }
    is_allowed || CDN_HEADERS.into_iter().any(has)
}

/// Replaces the directives that allow shared caching with `private`. Browsers can still cache the response.
fn make_private(raw: &[u8], fields: &mut Vec<Field>, added: &mut Headers) {
    let mut value = b"private".to_vec();
    for directive in directives([HeadersRef { bytes: raw, fields }, added.view()]) {
        if !is_named(directive, &["public", "private", "s-maxage"]) {
            value.extend_from_slice(b", ");
            value.extend_from_slice(directive);
        }
    }
    let is_kept =
        |name: &[u8]| !is_named(name, &["cache-control"]) && !is_named(name, &CDN_HEADERS);
    fields.retain(|field| is_kept(field.name_of(raw)));
    added.retain(|name, _| is_kept(name));
    added.append("Cache-Control", value);
}

/// The `Cache-Control` directives. Commas inside quotes don't separate them.
fn directives(parts: [HeadersRef<'_>; 2]) -> impl Iterator<Item = &[u8]> {
    let values = parts.into_iter().flat_map(|headers| headers.get_all("cache-control"));
    let directives = values.flat_map(|value| {
        let mut is_quoted = false;
        value.split(move |byte| {
            is_quoted ^= *byte == b'"';
            *byte == b',' && !is_quoted
        })
    });
    directives.map(<[u8]>::trim_ascii).filter(|directive| !directive.is_empty())
}

/// Whether the text before any `=` is one of `names`, ignoring case.
fn is_named(text: &[u8], names: &[&str]) -> bool {
    let name = text.split(|byte| *byte == b'=').next().unwrap_or_default();
    names.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
}
