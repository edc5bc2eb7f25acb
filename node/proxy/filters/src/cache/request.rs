//! What the cache needs to know about a request.

use ballast_http::{Headers, Method, RequestHead};

use super::content::Content;
use super::control::CacheControl;
use super::entry::{Entry, is_redirect};
use super::key;
use super::partition::CacheResult;
use super::settings::Settings;
use crate::Context;

/// The content codings that `Accept-Encoding` is reduced to. Responses with another coding are not stored.
const CODINGS: [&[u8]; 4] = [b"gzip", b"br", b"zstd", b"deflate"];

/// Parts of the names of headers that only the member may recognize as credentials, such as `X-Api-Key`.
const CREDENTIAL_WORDS: [&str; 18] = [
    "auth",
    "token",
    "key",
    "session",
    "secret",
    "jwt",
    "password",
    "signature",
    "credential",
    "user",
    "email",
    "cert",
    "principal",
    "oidc",
    "ssl-client",
    "client-dn",
    "consumer",
    "group",
];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Handling {
    #[default]
    LookUp,
    /// A `GET` or `HEAD` that only a member can respond to.
    Bypass,
    /// Another safe method.
    OtherMethod,
    /// An unsafe method.
    Invalidate,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RequestFacts {
    pub(super) handling: Handling,
    pub(super) control: CacheControl,
    /// The request is authenticated, and the key does not contain all of its identities (RFC 9111 §3.5).
    pub(super) needs_public: bool,
    /// The request is authenticated, and the key contains all of its identities.
    pub(super) is_per_user: bool,
    /// The response may be for this client alone, so it says nothing about a stored one.
    pub(super) is_personal: bool,
    /// The member gets cookies that the response may depend on.
    pub(super) has_cookies: bool,
    /// The request is anonymous, and the cache has overrides.
    pub(super) is_overridden: bool,
    /// Responses that were fetched before this time may have been purged without this node's knowledge.
    pub(super) trusted_since_ms: u64,
    /// The key leaves out a part of the query.
    pub(super) has_ignored_parameters: bool,
    pub(super) is_conditional: bool,
    pub(super) has_range: bool,
    has_several_ranges: bool,
}

impl RequestFacts {
    /// `head` is the request as the member gets it.
    pub(super) fn read(settings: &Settings, cx: &Context<'_>, head: &RequestHead) -> Self {
        let mut facts = Self::default();
        if head.method != Method::GET && head.method != Method::HEAD {
            facts.handling =
                if head.method.is_safe() { Handling::OtherMethod } else { Handling::Invalidate };
            return facts;
        }
        let record = &mut *cx.dependencies.borrow_mut();
        let mut is_bypassed = cx.client.is_upgrade || cx.has_request_body() || record.is_rerouted();
        let (mut has_control, mut has_pragma) = (false, false);
        // A rule or filter may have removed the client's credentials, or added the same ones for all clients.
        for value in cx.client.request.headers.get_all("authorization") {
            record.identify("authorization", value);
        }
        for (name, value) in head.headers.iter() {
            let is = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
            has_control |= is("cache-control");
            has_pragma |= is("pragma") && value.eq_ignore_ascii_case(b"no-cache");
            if is("authorization") {
                record.identify("authorization", value);
            }
            facts.is_personal |= is("cookie");
            facts.has_cookies |= is("cookie") && has_significant_cookie(settings, cx, value);
            facts.has_range |= is("range");
            facts.has_several_ranges |= is("range") && value.contains(&b',');
            facts.is_conditional |= is("if-none-match") || is("if-modified-since");
            // Only the origin server evaluates these (RFC 9111 §4.3.2).
            is_bypassed |= is("if-match") || is("if-unmodified-since");
        }
        if is_bypassed {
            facts.handling = Handling::Bypass;
        }
        let ignored = &settings.query.ignored;
        facts.has_ignored_parameters = !ignored.is_empty()
            && [head, &cx.client.request]
                .iter()
                .any(|it| it.query().is_some_and(|query| key::has_ignored(query, ignored)));
        facts.control = match has_control {
            true => CacheControl::parse(&head.headers),
            false => CacheControl { no_cache: has_pragma, ..CacheControl::default() },
        };
        if settings.cache.ignore_request_directives {
            facts.control = CacheControl { no_store: facts.control.no_store, ..Default::default() };
        }
        if record.is_private() || !record.identities().is_empty() {
            let key = &settings.cache.key;
            let names_identity = |name: &String| {
                name.eq_ignore_ascii_case("authorization") || record.has_identity_in(name)
            };
            facts.is_per_user =
                !record.is_private() && (key.per_user || key.headers.iter().any(names_identity));
            facts.needs_public = !facts.is_per_user;
        }
        facts.is_personal |= facts.needs_public;
        facts.is_overridden = settings.has_overrides
            && !(facts.needs_public || facts.is_per_user || facts.has_cookies)
            && credential_names(settings, &cx.client.request.headers).next().is_none();
        facts
    }

    /// Whether `entry` applies to this request. A redirect's target usually depends on the whole query.
    pub(super) fn can_use(&self, entry: &Entry) -> bool {
        match entry.content {
            // The cache would send the whole file.
            Content::Sliced(_) => !self.has_several_ranges,
            _ => !(self.has_ignored_parameters && is_redirect(entry.status)),
        }
    }

    /// Whether `entry` can be served without contacting a member (RFC 9111 §4.2, §5.2.1).
    pub(super) fn accepts(&self, entry: &Entry, now_ms: u64) -> bool {
        let max_stale_ms = self.control.max_stale_ms.filter(|_| entry.lifetime.allows_max_stale);
        self.accepts_within(entry, max_stale_ms.unwrap_or(0), now_ms)
    }

    /// Whether `entry` can be served while this request refreshes it (RFC 5861 §3).
    pub(super) fn accepts_while_revalidating(&self, entry: &Entry, now_ms: u64) -> bool {
        (!self.has_cookies || entry.admits_cookies)
            && self.accepts_within(entry, entry.lifetime.while_revalidating_ms, now_ms)
    }

    /// Whether `entry` can be served in place of an error. A purge that is only suspected does not prevent that.
    pub(super) fn accepts_on_error(&self, entry: &Entry, now_ms: u64) -> bool {
        entry.is_usable_on_error(now_ms) || self.suspects(entry, now_ms)
    }

    /// Whether `entry` is fresh, but may have been purged without this node's knowledge.
    pub(super) fn suspects(&self, entry: &Entry, now_ms: u64) -> bool {
        entry.fetched_ms < self.trusted_since_ms && entry.result_at(now_ms) == CacheResult::Hit
    }

    fn accepts_within(&self, entry: &Entry, stale_ms: u64, now_ms: u64) -> bool {
        let age_ms = entry.age_ms(now_ms);
        !self.control.no_cache
            && entry.fetched_ms >= self.trusted_since_ms
            && (stale_ms > 0 || !entry.lifetime.is_purged)
            && self.control.max_age_ms.is_none_or(|max_ms| age_ms < max_ms)
            && age_ms + self.control.min_fresh_ms.unwrap_or(0) < entry.lifetime.fresh_ms + stale_ms
    }

    pub(super) fn forces_revalidation(&self) -> bool {
        self.control.no_cache || self.control.max_age_ms == Some(0)
    }
}

/// The names of the headers that may be credentials, and that are not in the key.
pub(super) fn credential_names<'a>(
    settings: &Settings,
    headers: &'a Headers,
) -> impl Iterator<Item = &'a [u8]> {
    headers.iter().map(|(name, _)| name).filter(|name| {
        let has = |word: &&str| {
            name.windows(word.len()).any(|it| it.eq_ignore_ascii_case(word.as_bytes()))
        };
        CREDENTIAL_WORDS.iter().any(has)
            && !["user-agent", "sec-fetch-user"].iter().any(has)
            && !settings.cache.key.headers.iter().any(|it| it.as_bytes().eq_ignore_ascii_case(name))
    })
}

fn has_significant_cookie(settings: &Settings, cx: &Context<'_>, header: &[u8]) -> bool {
    let is_in_key = |pair: &[u8]| {
        settings.cache.key.cookies.iter().any(|it| it.as_bytes() == key::name_of(pair))
    };
    let is_ignored = |pair: &[u8]| {
        // Some frameworks also split at commas or spaces, which could hide a session cookie.
        !pair.iter().any(|byte| b", \t".contains(byte))
            && key::is_ignored(pair, &settings.cache.ignore_cookie_names)
    };
    let mut pairs = header.split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
    !settings.shares_despite_cookies
        && pairs.any(|it| {
            !it.is_empty() && !is_ignored(it) && !is_in_key(it) && !cx.is_persistence_cookie(it)
        })
}

/// The bit for a content coding in [`accepted_codings`].
pub(super) fn coding_bit(coding: &[u8]) -> Option<u8> {
    CODINGS.iter().position(|known| coding.eq_ignore_ascii_case(known)).map(|place| 1 << place)
}

/// Normalizes `Accept-Encoding` to a set, so that order, weights and unknown codings create no variants.
pub(super) fn accepted_codings(request: &Headers) -> u8 {
    let bits = request.list("accept-encoding").filter_map(|element| {
        let mut parts = element.split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
        let bit = coding_bit(parts.next()?)?;
        let is_zero = |weight: &[u8]| weight.iter().skip(2).all(|byte| b"0.".contains(byte));
        (!parts.next().is_some_and(is_zero)).then_some(bit)
    });
    bits.fold(0, |all, bit| all | bit)
}
