//! A stored response, and the rules for what may be stored and for how long (RFC 9111 §3, §4.1, §4.2).

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use ballast_http::{Headers, ResponseHead};
use ballast_model::spec::filters::cache::Cache;

use super::content::Content;
use super::control::{self, CacheControl};
use super::partition::CacheResult;
use super::query::QueryRules;
use super::request::{RequestFacts, credential_names};
use super::settings::{Settings, ttl_ms};
use super::targeted;
use super::vary::Vary;

/// Statuses that are stored with the member's lifetime, besides 2xx. Others need a configured lifetime, because errors
/// such as 400 often depend on parts of the request that are not in the key.
const STATUSES: [u16; 9] = [300, 301, 302, 303, 307, 308, 404, 410, 451];

/// Statuses that respond to a request's range or preconditions, and not to its URL.
const NEVER_STORED: [u16; 4] = [206, 304, 412, 416];

/// Every reason for which [`Entry::admit`] refuses a response.
pub(super) const OBSTACLES: [&str; 11] = [
    "authenticated",
    "cookies",
    "no-lifetime",
    "no-store",
    "private",
    "redirect",
    "set-cookie",
    "status",
    "stream",
    "vary",
    "x-accel-expires",
];

/// The headers by which responses are purged.
pub(super) const TAG_HEADERS: [&str; 2] = ["cache-tag", "surrogate-key"];

/// A stored response, or a slice of one. It never changes: revalidation creates a new one with the same content.
#[derive(Clone, Default)]
pub(super) struct Entry {
    pub(super) status: u16,
    /// Without `Age`.
    pub(super) headers: Headers,
    pub(super) content: Content,
    /// When a member last sent or confirmed it, in ms since the Unix epoch. It is 0 if that was before a restart.
    pub(super) fetched_ms: u64,
    /// When its age was 0, in ms since the Unix epoch.
    pub(super) created_ms: u64,
    pub(super) lifetime: Lifetime,
    pub(super) vary: Vary,
    /// Whether a request with cookies is known to get a response that can replace this one.
    pub(super) admits_cookies: bool,
    /// What its key leaves out, for purging by URL.
    pub(super) query: Arc<QueryRules>,
}

/// How long a response is fresh, and how much longer it may be served stale.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lifetime {
    pub(super) fresh_ms: u64,
    pub(super) while_revalidating_ms: u64,
    pub(super) on_error_ms: u64,
    pub(super) allows_max_stale: bool,
    /// A soft purge has ended its freshness. This does not depend on a worker's clock, which can be slightly behind.
    pub(super) is_purged: bool,
}

/// The request that a response was received for.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    pub(super) headers: &'a Headers,
    pub(super) facts: &'a RequestFacts,
    pub(super) sent_ms: u64,
}

impl Entry {
    /// An entry without a body if the response may be stored, and otherwise the `detail` for `Cache-Status`.
    pub(super) fn admit(
        settings: &Settings,
        origin: Origin<'_>,
        response: &ResponseHead,
        now_ms: u64,
    ) -> Result<Self, &'static str> {
        let ResponseHead { status, headers } = response;
        let (standard, targeted) = (CacheControl::parse(headers), targeted::directives(headers));
        let mut control = targeted.unwrap_or(standard);
        // Here `no-store` is meant only for caches that do not know the status (RFC 9111 §5.2.2.3).
        control.no_store &=
            !(control.must_understand && (*status == 200 || STATUSES.contains(status)));
        let mut credentials: Vec<_> = credential_names(settings, origin.headers).collect();
        // A web server often adds a targeted header to all responses, including those that the application marks.
        if origin.facts.is_personal
            || (targeted.is_some() && (origin.facts.is_per_user || !credentials.is_empty()))
        {
            control.restrict(&standard);
        }
        let is_public = control.public || control.s_maxage_ms.is_some();
        let overrides = origin.facts.is_overridden.then_some(&settings.cache.overrides);
        control.no_store &= !overrides.is_some_and(|it| it.ignore_no_store);
        control.private &= !overrides.is_some_and(|it| it.ignore_private);
        let strips_cookies = overrides.is_some_and(|it| it.strip_set_cookie);
        let forced_ms = overrides.and_then(|it| ttl_ms(&it.ttl, *status));
        let default_ms = ttl_ms(&settings.cache.default_ttl, *status);
        let is_known = (200..300).contains(status)
            || STATUSES.contains(status)
            || forced_ms.or(default_ms).is_some();
        let accel_ms = accel_expires_ms(headers, now_ms);
        let obstacles = [
            (control.no_store || origin.facts.control.no_store, "no-store"),
            (control.private, "private"),
            (headers.contains("set-cookie") && !strips_cookies, "set-cookie"),
            (origin.facts.needs_public && !is_public, "authenticated"),
            (!is_known || NEVER_STORED.contains(status), "status"),
            (is_stream(headers), "stream"),
            (is_unkeyed_redirect(settings, origin.facts, response), "redirect"),
            (forced_ms.or(accel_ms) == Some(0), "x-accel-expires"),
        ];
        if let Some((_, detail)) = obstacles.into_iter().find(|(applies, _)| *applies) {
            return Err(detail);
        }
        // Applications rarely mark pages for a session as private, so cookies require explicit permission.
        let may_be_personal = origin.facts.has_cookies && !is_public;
        let unusable =
            if may_be_personal && default_ms.is_some() { "cookies" } else { "no-lifetime" };
        let default_ms = default_ms.filter(|_| !may_be_personal);
        let fresh_ms = if forced_ms.is_some() {
            (control.no_cache, control.must_revalidate, control.s_maxage_ms) = (false, false, None);
            forced_ms
        } else {
            control.no_cache |= targeted.is_none() && has_pragma(headers);
            let stated_ms = accel_ms.or(control.s_maxage_ms).or(control.max_age_ms);
            stated_ms.or_else(|| expires_ms(headers, now_ms)).or(default_ms)
        };
        let lifetime = Lifetime::of(&settings.cache, &control, fresh_ms).ok_or(unusable)?;
        if lifetime.fresh_ms == 0 {
            let has_validator = headers.contains("etag") || headers.contains("last-modified");
            let is_useful =
                has_validator || lifetime.while_revalidating_ms + lifetime.on_error_ms > 0;
            if may_be_personal || !is_useful {
                return Err(if is_useful { "cookies" } else { "no-lifetime" });
            }
        }
        // With `Age`, another cache sent the response, and the transit time counts too (RFC 9111 §4.2.3).
        let mut created_ms = match headers.list("age").next().and_then(control::seconds_as_ms) {
            Some(age_ms) if forced_ms.is_none() => origin.sent_ms.saturating_sub(age_ms),
            _ => now_ms,
        };
        if is_served_stale(headers) {
            created_ms = created_ms.min(now_ms.saturating_sub(lifetime.fresh_ms));
        }
        // A response for an API key varies by that key, unless it is public or the cache key identifies the user.
        if is_public || origin.facts.is_per_user {
            credentials.clear();
        }
        let vary = Vary::new(headers, origin.headers, &credentials).ok_or("vary")?;
        let mut stored = Headers::new();
        stored.extend_from(headers.view(), |field| !field.name.is_hop_by_hop());
        // RFC 9111 §3.1
        for name in ["age", "trailer", "proxy-authenticate", "proxy-authentication-info"] {
            stored.remove(name);
        }
        stored.remove("set-cookie");
        if !stored.contains("date") {
            let now = UNIX_EPOCH + Duration::from_millis(now_ms);
            stored.append("Date", httpdate::fmt_http_date(now));
        }
        Ok(Self {
            status: *status,
            // The copy has no spare capacity.
            headers: stored.clone(),
            content: Content::Missing,
            fetched_ms: now_ms,
            created_ms,
            lifetime,
            vary,
            admits_cookies: origin.facts.has_cookies || is_public,
            query: Arc::clone(&settings.query),
        })
    }

    /// The stored head, updated with the headers of a 304 response (RFC 9111 §3.2).
    pub(super) fn updated_head(&self, update: &Headers) -> ResponseHead {
        let describes_body = |name: &[u8]| {
            let names = ["content-encoding", "content-range", "content-type", "etag"];
            names.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
        };
        let updates = update.iter().filter(|(name, _)| !describes_body(name));
        let mut headers = self.headers.clone();
        headers.remove("date");
        headers.remove("cache-status");
        headers.retain(|name, _| !updates.clone().any(|(new, _)| new.eq_ignore_ascii_case(name)));
        updates.for_each(|(name, value)| headers.append(name, value));
        ResponseHead { status: self.status, headers }
    }

    /// Replaces the validators in `request` with its own. Returns false if it has none.
    pub(super) fn set_validators(&self, request: &mut Headers) -> bool {
        let validators = [("If-None-Match", "etag"), ("If-Modified-Since", "last-modified")]
            .map(|(name, validator)| (name, self.headers.get(validator)));
        let has_any = validators.iter().any(|(_, value)| value.is_some());
        for (name, value) in validators.into_iter().filter(|_| has_any) {
            request.remove(name);
            if let Some(value) = value {
                request.append(name, value);
            }
        }
        has_any
    }

    /// An entry for one of its slices. It has what a purge needs to remove it together with the response.
    pub(super) fn new_slice(&self) -> Self {
        let tags = TAG_HEADERS
            .iter()
            .flat_map(|name| self.headers.get_all(name).map(move |it| (name, it)));
        Self {
            status: 206,
            headers: tags.collect(),
            query: Arc::clone(&self.query),
            ..Self::default()
        }
    }

    pub(super) fn is_slice(&self) -> bool {
        self.status == 206
    }

    /// A copy that expires at `now_ms` at the latest, for a soft purge.
    pub(super) fn expired(&self, now_ms: u64) -> Self {
        // Its `Age` tells browsers and other caches that it has expired, even if their lifetime for it is longer.
        let (control, own_ms) = (CacheControl::parse(&self.headers), self.lifetime.fresh_ms);
        let expired_ms = now_ms.min(self.created_ms + own_ms);
        let fresh_ms =
            control.max_age_ms.max(control.s_maxage_ms).unwrap_or(0).max(own_ms).min(expired_ms);
        let lifetime = Lifetime { fresh_ms, is_purged: true, ..self.lifetime };
        Self { created_ms: expired_ms - fresh_ms, lifetime, ..self.clone() }
    }

    /// Whether its validators identify the exact bytes, so that parts of two responses can be joined (RFC 9110 §8.8.1).
    pub(super) fn has_strong_validator(&self) -> bool {
        let date_ms = |name| control::date_ms(&self.headers, name);
        self.status == 200
            && (self.headers.get("etag").is_some_and(|tag| !tag.starts_with(b"W/"))
                || date_ms("last-modified").is_some_and(|it| Some(it) < date_ms("date")))
    }

    /// Whether a response with `headers` is the same version of the resource, in the same coding.
    pub(super) fn is_same_version(&self, headers: &Headers) -> bool {
        let is_same = |name| self.headers.get(name) == headers.get(name);
        let has_strong_tag = headers.get("etag").is_some_and(|tag| !tag.starts_with(b"W/"));
        is_same("etag")
            && is_same("content-encoding")
            && (has_strong_tag || is_same("last-modified"))
    }

    pub(super) fn age_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.created_ms)
    }

    /// The result of serving it without revalidation.
    pub(super) fn result_at(&self, now_ms: u64) -> CacheResult {
        if self.age_ms(now_ms) < self.lifetime.fresh_ms && !self.lifetime.is_purged {
            CacheResult::Hit
        } else {
            CacheResult::Stale
        }
    }

    /// RFC 5861 §4.
    pub(super) fn is_usable_on_error(&self, now_ms: u64) -> bool {
        let Lifetime { fresh_ms, on_error_ms, .. } = self.lifetime;
        on_error_ms > 0 && self.age_ms(now_ms) < fresh_ms + on_error_ms
    }

    /// The memory that it uses, without the body.
    pub(super) fn head_bytes(&self) -> usize {
        size_of::<Self>() + self.headers.capacity_bytes() + self.vary.names.len()
    }
}

impl Lifetime {
    /// Returns `None` if the response has no lifetime.
    fn of(cache: &Cache, control: &CacheControl, fresh_ms: Option<u64>) -> Option<Self> {
        if control.no_cache {
            return Some(Self::default());
        }
        let fresh_ms = fresh_ms?;
        if control.must_revalidate {
            return Some(Self { fresh_ms, ..Self::default() });
        }
        // `s-maxage` implies `proxy-revalidate` (RFC 9111 §5.2.2.10), unless the response itself allows stale use.
        let allows_max_stale = control.s_maxage_ms.is_none();
        let configured_ms = |seconds: u32| match allows_max_stale && fresh_ms > 0 {
            true => u64::from(seconds) * 1_000,
            false => 0,
        };
        Some(Self {
            fresh_ms,
            while_revalidating_ms: control
                .stale_while_revalidate_ms
                .unwrap_or(configured_ms(cache.stale_while_revalidate_s)),
            on_error_ms: control.stale_if_error_ms.unwrap_or(configured_ms(cache.stale_if_error_s)),
            allows_max_stale,
            is_purged: false,
        })
    }
}

pub(super) fn is_redirect(status: u16) -> bool {
    (300..400).contains(&status)
}

/// Whether a redirect may depend on a part of the URL that the key leaves out. It could then redirect to itself.
fn is_unkeyed_redirect(settings: &Settings, facts: &RequestFacts, response: &ResponseHead) -> bool {
    let names_host = || {
        let location = response.headers.get("location").unwrap_or_default();
        !location.starts_with(b"/") || location.starts_with(b"//")
    };
    is_redirect(response.status)
        && (facts.has_ignored_parameters || (settings.cache.key.ignore_host && names_host()))
}

/// Whether the member is a cache that has sent an expired response (RFC 9211 §2.4). No override may renew that.
fn is_served_stale(headers: &Headers) -> bool {
    let nearest = headers.list("cache-status").last().unwrap_or_default();
    nearest.split(|byte| *byte == b';').any(|it| it.trim_ascii().starts_with(b"ttl=-"))
}

fn has_pragma(headers: &Headers) -> bool {
    !headers.contains("cache-control")
        && headers.list("pragma").any(|it| it.eq_ignore_ascii_case(b"no-cache"))
}

fn expires_ms(headers: &Headers, now_ms: u64) -> Option<u64> {
    headers.contains("expires").then(|| {
        // An invalid date is in the past (RFC 9111 §5.3).
        let expires_ms = control::date_ms(headers, "expires").unwrap_or(0);
        expires_ms.saturating_sub(control::date_ms(headers, "date").unwrap_or(now_ms))
    })
}

/// The lifetime in nginx's `X-Accel-Expires`: seconds, or `@` and a Unix time. It is 0 for `off` and invalid values.
fn accel_expires_ms(headers: &Headers, now_ms: u64) -> Option<u64> {
    let value = headers.get("x-accel-expires")?;
    let lifetime_ms = match value.strip_prefix(b"@") {
        Some(time) => control::number(time).map(|time_s| {
            time_s.saturating_mul(1_000).saturating_sub(now_ms).min(control::SECONDS_MAX * 1_000)
        }),
        None => control::seconds_as_ms(value),
    };
    Some(lifetime_ms.unwrap_or(0))
}

/// Whether the response is a live stream, which later clients must not get a replay of.
fn is_stream(headers: &Headers) -> bool {
    let media_type = headers.get("content-type").unwrap_or_default();
    ["text/event-stream", "multipart/x-mixed-replace"].iter().any(|known| {
        media_type.get(..known.len()).is_some_and(|it| it.eq_ignore_ascii_case(known.as_bytes()))
    })
}
