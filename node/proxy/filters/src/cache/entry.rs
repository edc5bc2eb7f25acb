//! A stored response, and the rules for what may be stored and for how long (RFC 9111 §3, §4.1, §4.2).

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use ballast_http::{Headers, ResponseHead};
use ballast_model::spec::filters::cache::Cache;
use bytes::Bytes;

use super::control::{self, CacheControl};
use super::key;
use super::partition::CacheResult;
use super::request::{RequestFacts, accepted_codings, coding_bit};

/// Statuses that are stored with the member's lifetime. Others need an entry in `default_ttl`, because errors such as
/// 400 often depend on parts of the request that are not in the key.
const STATUSES: [u16; 12] = [200, 203, 204, 300, 301, 302, 303, 307, 308, 404, 410, 451];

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

/// The most header names in `Vary`.
const VARY_MAX_COUNT: usize = 32;

/// The filter's settings, with what is derived from them.
#[derive(Debug)]
pub(super) struct Settings {
    pub(super) cache: Cache,
    /// A hash of the settings that decide what is stored. It is part of the key, so that a response is never served
    /// under settings that would not have stored it.
    pub(super) fingerprint: u64,
    pub(super) ignored_parameters: Arc<[String]>,
    pub(super) shares_despite_cookies: bool,
    pub(super) max_object_bytes: usize,
}

impl Settings {
    pub(super) fn new(cache: &Cache, node_max_bytes: usize) -> Self {
        let mut hasher = DefaultHasher::new();
        (&cache.key, &cache.default_ttl, cache.ignore_cookies, &cache.ignore_cookie_names)
            .hash(&mut hasher);
        let keys = |name| cache.key.headers.iter().any(|it| it.eq_ignore_ascii_case(name));
        Self {
            cache: cache.clone(),
            fingerprint: hasher.finish(),
            ignored_parameters: cache.key.ignore_parameters.as_slice().into(),
            shares_despite_cookies: cache.ignore_cookies || keys("cookie"),
            // One response must not displace most of the cache.
            max_object_bytes: (cache.max_object_bytes as usize).min(node_max_bytes / 4),
        }
    }

    fn default_ttl_ms(&self, status: u16) -> Option<u64> {
        let mut entries = self.cache.default_ttl.iter();
        let entry = entries.find(|it| it.statuses.iter().any(|range| range.contains(status)))?;
        Some(u64::from(entry.ttl_s) * 1_000)
    }
}

/// A stored response. It never changes: revalidation creates a new one with the same body.
#[derive(Debug, Default)]
pub(super) struct Entry {
    pub(super) status: u16,
    /// Without `Age`.
    pub(super) headers: Headers,
    pub(super) body: Bytes,
    /// When its age was 0, in ms since the Unix epoch.
    pub(super) created_ms: u64,
    pub(super) lifetime: Lifetime,
    pub(super) vary: Vary,
    /// Whether a request with cookies is known to get a response that can replace this one.
    pub(super) admits_cookies: bool,
    /// What its key leaves out, for purging by URL.
    pub(super) ignored_parameters: Arc<[String]>,
}

/// How long a response is fresh, and how much longer it may be served stale.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lifetime {
    pub(super) fresh_ms: u64,
    pub(super) while_revalidating_ms: u64,
    on_error_ms: u64,
    pub(super) allows_max_stale: bool,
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
        let control = CacheControl::parse(headers);
        let is_public = control.public || control.s_maxage_ms.is_some();
        let default_ms = settings.default_ttl_ms(*status);
        let is_known = STATUSES.contains(status) || default_ms.is_some();
        let obstacles = [
            (control.no_store || origin.facts.control.no_store, "no-store"),
            (control.private, "private"),
            (headers.contains("set-cookie"), "set-cookie"),
            (origin.facts.needs_public && !is_public, "authenticated"),
            (!is_known || NEVER_STORED.contains(status), "status"),
            (is_stream(headers), "stream"),
            (is_unkeyed_redirect(settings, origin.facts, response), "redirect"),
            (accel_expires_ms(headers, now_ms) == Some(0), "x-accel-expires"),
        ];
        if let Some((_, detail)) = obstacles.into_iter().find(|(applies, _)| *applies) {
            return Err(detail);
        }
        // Applications rarely mark pages for a session as private, so cookies require explicit permission.
        let may_be_personal = origin.facts.has_cookies && !is_public;
        let unusable =
            if may_be_personal && default_ms.is_some() { "cookies" } else { "no-lifetime" };
        let default_ms = default_ms.filter(|_| !may_be_personal);
        let lifetime =
            Lifetime::of(&settings.cache, &control, headers, default_ms, now_ms).ok_or(unusable)?;
        if lifetime.fresh_ms == 0 {
            let has_validator = headers.contains("etag") || headers.contains("last-modified");
            let is_useful =
                has_validator || lifetime.while_revalidating_ms + lifetime.on_error_ms > 0;
            if may_be_personal || !is_useful {
                return Err(if is_useful { "cookies" } else { "no-lifetime" });
            }
        }
        // With `Age`, another cache sent the response, and the transit time counts too (RFC 9111 §4.2.3).
        let created_ms = match headers.list("age").next().and_then(control::seconds_as_ms) {
            Some(age_ms) => origin.sent_ms.saturating_sub(age_ms),
            None => now_ms,
        };
        let vary = Vary::new(headers, origin.headers).ok_or("vary")?;
        let mut stored = Headers::new();
        stored.extend_from(headers.view(), |field| !field.name.is_hop_by_hop());
        // RFC 9111 §3.1
        for name in ["age", "trailer", "proxy-authenticate", "proxy-authentication-info"] {
            stored.remove(name);
        }
        if !stored.contains("date") {
            let now = UNIX_EPOCH + Duration::from_millis(now_ms);
            stored.append("Date", httpdate::fmt_http_date(now));
        }
        Ok(Self {
            status: *status,
            // The copy has no spare capacity.
            headers: stored.clone(),
            body: Bytes::new(),
            created_ms,
            lifetime,
            vary,
            admits_cookies: origin.facts.has_cookies || is_public,
            ignored_parameters: Arc::clone(&settings.ignored_parameters),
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
        headers.retain(|name, _| !updates.clone().any(|(new, _)| new.eq_ignore_ascii_case(name)));
        updates.for_each(|(name, value)| headers.append(name, value));
        ResponseHead { status: self.status, headers }
    }

    pub(super) fn age_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.created_ms)
    }

    /// The result of serving it without revalidation.
    pub(super) fn result_at(&self, now_ms: u64) -> CacheResult {
        if self.age_ms(now_ms) < self.lifetime.fresh_ms {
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
        let fields = self.vary.fields.iter();
        let vary =
            fields.map(|field| size_of::<VaryField>() + field.name.len() + field.values.len());
        size_of::<Self>() + self.headers.capacity_bytes() + vary.sum::<usize>()
    }
}

impl Lifetime {
    /// Returns `None` if the response has no lifetime.
    fn of(
        cache: &Cache,
        control: &CacheControl,
        headers: &Headers,
        default_ms: Option<u64>,
        now_ms: u64,
    ) -> Option<Self> {
        let has_pragma = !headers.contains("cache-control")
            && headers.list("pragma").any(|it| it.eq_ignore_ascii_case(b"no-cache"));
        if control.no_cache || has_pragma {
            return Some(Self::default());
        }
        let expires_ms = headers.contains("expires").then(|| {
            // An invalid date is in the past (RFC 9111 §5.3).
            let expires_ms = control::date_ms(headers, "expires").unwrap_or(0);
            expires_ms.saturating_sub(control::date_ms(headers, "date").unwrap_or(now_ms))
        });
        let standard_ms = control.s_maxage_ms.or(control.max_age_ms).or(expires_ms);
        let fresh_ms = accel_expires_ms(headers, now_ms).or(standard_ms).or(default_ms)?;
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

/// The request headers that select a response, with their values (RFC 9111 §4.1).
#[derive(Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Vary {
    codings: Option<u8>,
    fields: Box<[VaryField]>,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct VaryField {
    name: Box<[u8]>,
    /// Each followed by a line feed.
    values: Box<[u8]>,
}

impl Vary {
    /// Returns `None` if the response cannot be reused.
    fn new(response: &Headers, request: &Headers) -> Option<Self> {
        let accepted = accepted_codings(request);
        let mut codings = None;
        // An encoded response varies by `Accept-Encoding` even if the member forgets to say so.
        for coding in response.list("content-encoding") {
            if !coding.eq_ignore_ascii_case(b"identity") {
                coding_bit(coding).filter(|bit| accepted & bit != 0)?;
                codings = Some(accepted);
            }
        }
        let mut fields = Vec::new();
        for name in response.list("vary") {
            if name == b"*" || !ballast_http::is_token(name) || fields.len() == VARY_MAX_COUNT {
                return None;
            } else if name.eq_ignore_ascii_case(b"accept-encoding") {
                codings = Some(accepted);
            } else {
                fields.push(VaryField::new(name, request));
            }
        }
        Some(Self { codings, fields: fields.into() })
    }

    /// The same headers with the values of another request.
    pub(super) fn of_request(&self, request: &Headers) -> Self {
        Self {
            codings: self.codings.map(|_| accepted_codings(request)),
            fields: self.fields.iter().map(|field| VaryField::new(&field.name, request)).collect(),
        }
    }

    pub(super) fn matches(&self, request: &Headers) -> bool {
        self.codings.is_none_or(|codings| codings == accepted_codings(request))
            && self.fields.iter().all(|field| {
                let mut values = key::values(request, &field.name);
                let rest = values.try_fold(&*field.values, |rest, it| {
                    rest.strip_prefix(it)?.strip_prefix(b"\n")
                });
                rest.is_some_and(<[u8]>::is_empty)
            })
    }
}

impl VaryField {
    fn new(name: &[u8], request: &Headers) -> Self {
        let values = key::values(request, name).flat_map(|value| value.iter().chain(b"\n"));
        Self { name: name.into(), values: values.copied().collect() }
    }
}
