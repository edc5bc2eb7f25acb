//! The cache key.
//!
//! ```text
//! partition ID | client's target | 0 | client's host | 0 | everything else that selects the response
//! ```
//! Keys are ordered, so all keys of a URL are adjacent. Fields after the host have a tag and a length, so no value can
//! imitate another.

use ballast_http::{Headers, RequestHead, is_same_to_applications};

use super::entry::Settings;
use super::partition::Partition;
use super::request::RequestFacts;
use super::store::CacheStore;
use crate::{Context, Destination};

const ID_BYTES: usize = size_of::<u64>();

/// Frameworks build URLs or choose handlers from these headers, without listing them in `Vary`. They are part of the
/// key, so a client that forges one poisons only its own entry.
const ROUTING_HEADERS: [&[u8]; 14] = [
    b"x-forwarded-host",
    b"x-forwarded-port",
    b"x-forwarded-prefix",
    b"x-forwarded-proto",
    b"x-forwarded-protocol",
    b"x-forwarded-scheme",
    b"x-forwarded-server",
    b"x-forwarded-ssl",
    b"x-host",
    b"x-http-method",
    b"x-http-method-override",
    b"x-method-override",
    b"x-original-url",
    b"x-rewrite-url",
];

#[derive(Debug)]
pub(super) struct Key {
    pub(super) bytes: Vec<u8>,
    /// The hash of the partition and target, which selects the shard.
    pub(super) url_hash: u64,
}

impl Key {
    /// The start that all keys for `target` share.
    pub(super) fn of_target(
        store: &CacheStore,
        partition: &Partition,
        target: &[u8],
        ignored_parameters: &[String],
    ) -> Self {
        let mut bytes = Vec::with_capacity(target.len() + 120);
        bytes.extend_from_slice(&partition.id.to_be_bytes());
        push_target(&mut bytes, target, ignored_parameters);
        bytes.push(0);
        Self { url_hash: store.hash(&bytes[..]), bytes }
    }

    /// Appends the host. An empty one stands for all hosts.
    pub(super) fn push_host(&mut self, host: &[u8]) {
        self.bytes.extend(host.iter().map(u8::to_ascii_lowercase));
        self.bytes.push(0);
    }

    /// The key of a request. `head` is the request as the member gets it.
    pub(super) fn new(
        store: &CacheStore,
        partition: &Partition,
        settings: &Settings,
        cx: &Context<'_>,
        head: &RequestHead,
        facts: &RequestFacts,
    ) -> Self {
        let (client, ignored) = (&cx.client.request, &settings.ignored_parameters);
        let mut key = Self::of_target(store, partition, &client.target, ignored);
        let authority = client.authority();
        if settings.cache.key.ignore_host {
            key.push_host(b"");
        } else {
            key.push_host(host_of(authority));
            key.push(b'a', authority);
        }
        key.bytes.extend_from_slice(&settings.fingerprint.to_be_bytes());
        key.bytes.extend_from_slice(&cx.client.local.port().to_be_bytes());
        key.bytes.extend([u8::from(cx.client.scheme == "https"), u8::from(facts.needs_public)]);
        if let Destination::Pool(pool) = &cx.destination {
            key.push(b'p', pool.as_bytes());
        }
        if head.target != client.target {
            let mut target = Vec::new();
            push_target(&mut target, &head.target, ignored);
            key.push(b't', &target);
        }
        let record = cx.dependencies.borrow();
        if !record.choices().is_empty() {
            key.push(b's', record.choices());
        }
        if facts.is_per_user {
            key.push(b'u', record.identities());
        }
        key.push_routing_headers(&head.headers, authority);
        key.push_configured(settings, &head.headers, &client.headers);
        key
    }

    fn push_routing_headers(&mut self, headers: &Headers, authority: &[u8]) {
        headers.get_all("host").filter(|it| *it != authority).for_each(|it| self.push(b'h', it));
        for (name, value) in headers.iter() {
            if name.first().is_some_and(|first| first.eq_ignore_ascii_case(&b'x')) {
                let is_same = |known: &&[u8]| is_same_to_applications(name, known);
                if let Some(place) = ROUTING_HEADERS.iter().position(is_same) {
                    self.push(place as u8, if value == authority { b"\n" } else { value });
                }
            } else if name.eq_ignore_ascii_case(b"forwarded") {
                let pairs = value.split(|byte| b",;".contains(byte)).map(<[u8]>::trim_ascii);
                let is_address =
                    |pair: &[u8]| pair.get(..4).is_some_and(|it| it.eq_ignore_ascii_case(b"for="));
                pairs.filter(|pair| !is_address(pair)).for_each(|pair| self.push(b'f', pair));
            }
        }
    }

    fn push_configured(&mut self, settings: &Settings, forwarded: &Headers, original: &Headers) {
        for name in &settings.cache.key.headers {
            self.push(b'H', b"");
            let length = self.bytes.len();
            values(forwarded, name.as_bytes()).for_each(|value| self.push(b'v', value));
            // A rule or filter may have removed the header.
            if self.bytes.len() == length {
                values(original, name.as_bytes()).for_each(|value| self.push(b'o', value));
            }
        }
        for name in &settings.cache.key.cookies {
            self.push(b'C', b"");
            for (tag, headers) in [(b'v', forwarded), (b'o', original)] {
                let pairs = headers.get_all("cookie").flat_map(|it| it.split(|b| *b == b';'));
                for pair in pairs.filter(|pair| name_of(pair).trim_ascii() == name.as_bytes()) {
                    self.push(tag, pair.trim_ascii());
                }
            }
        }
    }

    fn push(&mut self, tag: u8, value: &[u8]) {
        let [a, b, c, d] = (value.len() as u32).to_be_bytes();
        self.bytes.extend_from_slice(&[tag, a, b, c, d]);
        self.bytes.extend_from_slice(value);
    }
}

/// The target and host in a key.
pub(super) fn url_of(key: &[u8]) -> (&[u8], &[u8]) {
    let mut parts = key.get(ID_BYTES..).unwrap_or_default().split(|byte| *byte == 0);
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}

/// An authority without its port and trailing dot.
pub(super) fn host_of(authority: &[u8]) -> &[u8] {
    let host = match authority.iter().rposition(|byte| !byte.is_ascii_digit()) {
        Some(colon) if authority[colon] == b':' => &authority[..colon],
        _ => authority,
    };
    host.strip_suffix(b".").unwrap_or(host)
}

/// The values of the header `name`, in every spelling that applications treat alike.
pub(super) fn values<'a>(headers: &'a Headers, name: &[u8]) -> impl Iterator<Item = &'a [u8]> {
    let fields = headers.iter().filter(move |(other, _)| is_same_to_applications(other, name));
    fields.map(|(_, value)| value)
}

/// Appends `target` without the query parameters that match `ignored`.
pub(super) fn push_target(out: &mut Vec<u8>, target: &[u8], ignored: &[String]) {
    let mark = if ignored.is_empty() { None } else { target.iter().position(|b| *b == b'?') };
    let Some(mark) = mark else { return out.extend_from_slice(target) };
    out.extend_from_slice(&target[..mark]);
    let kept =
        target[mark + 1..].split(|byte| *byte == b'&').filter(|pair| !is_ignored(pair, ignored));
    for (i, pair) in kept.enumerate() {
        out.push(if i == 0 { b'?' } else { b'&' });
        out.extend_from_slice(pair);
    }
}

/// Whether [`push_target`] leaves out a parameter of `query`.
pub(super) fn has_ignored(query: &[u8], ignored: &[String]) -> bool {
    query.split(|byte| *byte == b'&').any(|pair| is_ignored(pair, ignored))
}

/// Whether the name of a `name=value` pair matches one of `patterns`.
pub(super) fn is_ignored(pair: &[u8], patterns: &[String]) -> bool {
    // Some frameworks also split a query at a semicolon, which could hide a significant parameter.
    !pair.contains(&b';')
        && patterns.iter().any(|pattern| match pattern.strip_suffix('*') {
            Some(prefix) => name_of(pair).starts_with(prefix.as_bytes()),
            None => name_of(pair) == pattern.as_bytes(),
        })
}

fn name_of(pair: &[u8]) -> &[u8] {
    pair.split(|byte| *byte == b'=').next().unwrap_or_default()
}
