//! The cache key.
//!
//! ```text
//! partition ID | hash of the decoded target | client's host | 0 | client's target | 0 | all else that selects the response
//! ```
//! Keys are ordered, so all keys of a URL are adjacent, however it is percent-encoded. Fields after the target have a tag
//! and a length, so no value can imitate another. Values that can be secrets are hashed, because keys are stored on disk.

use aws_lc_rs::digest::SHA256;
use ballast_http::{Headers, RequestHead, is_same_to_applications};

use super::partition::Partition;
use super::query::decode;
use super::request::RequestFacts;
use super::settings::Settings;
use super::store::CacheStore;
use crate::{Context, Destination};

/// The partition ID and the hash, which are valid only in this process.
const PREFIX_BYTES: usize = 2 * size_of::<u64>();

/// Between the target and the tagged fields: the fingerprint of the settings, the port, and three flags.
const FIXED_BYTES: usize = 8 + 2 + 3;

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

#[derive(Clone, Debug)]
pub(super) struct Key {
    pub(super) bytes: Vec<u8>,
    /// The hash of the partition and target, which selects the shard.
    pub(super) url_hash: u64,
}

impl Key {
    /// The start that all keys for `target` share. The query rules have been applied to it.
    pub(super) fn of_target(store: &CacheStore, partition: &Partition, target: &[u8]) -> Self {
        let url_hash = store.hash((partition.id, &*decode(target)));
        let mut bytes = Vec::with_capacity(target.len() + 140);
        bytes.extend_from_slice(&partition.id.to_be_bytes());
        bytes.extend_from_slice(&url_hash.to_be_bytes());
        Self { bytes, url_hash }
    }

    /// The key that has this [`portable`] part.
    pub(super) fn restore(store: &CacheStore, partition: &Partition, portable: &[u8]) -> Self {
        let target = portable.split(|byte| *byte == 0).nth(1).unwrap_or_default();
        let mut key = Self::of_target(store, partition, target);
        key.bytes.extend_from_slice(portable);
        key
    }

    /// The key of a slice of this key's response.
    pub(super) fn of_slice(&self, content_id: u64, index: u64) -> Self {
        let parts = [&self.bytes[..], b"S", &content_id.to_be_bytes(), &index.to_be_bytes()];
        Self { bytes: parts.concat(), url_hash: self.url_hash }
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
        let (client, ignores_host) = (&cx.client.request, settings.cache.key.ignore_host);
        let (target, authority) = (settings.query.of_client(&client.target), client.authority());
        let mut key = Self::of_target(store, partition, &target);
        key.push_host(if ignores_host { b"" } else { host_of(authority) });
        key.bytes.extend_from_slice(&target);
        key.bytes.push(0);
        key.bytes.extend_from_slice(&settings.fingerprint);
        key.bytes.extend_from_slice(&cx.client.local.port().to_be_bytes());
        key.bytes.extend(
            [cx.client.scheme == "https", facts.needs_public, facts.is_overridden].map(u8::from),
        );
        if !ignores_host {
            key.push(b'a', authority);
        }
        if let Destination::Pool(pool) = &cx.destination {
            key.push(b'p', pool.as_bytes());
        }
        key.push_routing_headers(&head.headers, authority);
        let secrets_start = key.bytes.len();
        if head.target != client.target {
            let rewritten = settings.query.of_member(&head.target);
            if rewritten != target {
                key.push(b't', &rewritten);
            }
        }
        let record = cx.dependencies.borrow();
        if !record.choices().is_empty() {
            key.push(b's', record.choices());
        }
        if facts.is_per_user {
            key.push(b'u', record.identities());
        }
        key.push_configured(settings, &head.headers, &client.headers);
        if key.bytes.len() > secrets_start {
            let hash: [u8; 24] = digest(&key.bytes[secrets_start..]);
            key.bytes.truncate(secrets_start);
            key.push(b'#', &hash);
        }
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
    let mut parts = portable(key).split(|byte| *byte == 0);
    let host = parts.next().unwrap_or_default();
    (parts.next().unwrap_or_default(), host)
}

/// The pool in a key.
pub(super) fn pool_of(key: &[u8]) -> Option<&[u8]> {
    let fields = portable(key).splitn(3, |byte| *byte == 0).nth(2)?;
    let mut rest = fields.get(FIXED_BYTES..)?;
    loop {
        let (&[tag, a, b, c, d], after) = rest.split_first_chunk()?;
        let (value, after) = after.split_at_checked(u32::from_be_bytes([a, b, c, d]) as usize)?;
        match tag {
            b'a' => rest = after,
            b'p' => return Some(value),
            _ => return None,
        }
    }
}

/// The content ID in the key of a slice.
pub(super) fn content_id_of(slice_key: &[u8]) -> Option<u64> {
    let (rest, _index) = slice_key.split_last_chunk::<8>()?;
    rest.last_chunk().copied().map(u64::from_be_bytes)
}

/// The part of a key that is the same in every process.
pub(super) fn portable(key: &[u8]) -> &[u8] {
    key.get(PREFIX_BYTES..).unwrap_or_default()
}

/// The first `N` bytes of a SHA-256 hash.
pub(super) fn digest<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let hash = aws_lc_rs::digest::digest(&SHA256, bytes);
    std::array::from_fn(|i| hash.as_ref()[i])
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

/// Whether `query` has one of the `ignored` parameters.
pub(super) fn has_ignored(query: &[u8], ignored: &[String]) -> bool {
    query.split(|byte| *byte == b'&').any(|pair| is_ignored(pair, ignored))
}

/// Whether the name of a `name=value` pair matches one of `patterns`.
pub(super) fn is_ignored(pair: &[u8], patterns: &[String]) -> bool {
    // Some frameworks also split a query at a semicolon, which could hide a significant parameter.
    !pair.contains(&b';') && matches_name(name_of(pair), patterns)
}

pub(super) fn matches_name(name: &[u8], patterns: &[String]) -> bool {
    patterns.iter().any(|pattern| match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix.as_bytes()),
        None => name == pattern.as_bytes(),
    })
}

pub(super) fn name_of(pair: &[u8]) -> &[u8] {
    pair.split(|byte| *byte == b'=').next().unwrap_or_default()
}
