//! Which responses a purge matches.

use std::borrow::Cow;
use std::collections::HashSet;

use ballast_model::cache::{PurgeRequest, split_url};
use percent_encoding::percent_decode;

use super::entry::Entry;
use super::key;

/// A compiled [`PurgeRequest`]. Targets are compared after percent-decoding, so that any spelling matches.
#[derive(Debug, Default)]
pub(super) struct Purge {
    is_all: bool,
    urls: Vec<Url>,
    prefixes: Vec<Url>,
    /// In lowercase.
    tags: HashSet<Vec<u8>>,
}

#[derive(Debug)]
struct Url {
    host: Option<Vec<u8>>,
    target: Vec<u8>,
    decoded: Vec<u8>,
}

impl Purge {
    pub(super) fn all() -> Self {
        Self { is_all: true, ..Self::default() }
    }

    pub(super) fn new(request: &PurgeRequest) -> Self {
        Self {
            is_all: request.all,
            urls: request.urls.iter().filter_map(|url| Url::parse(url)).collect(),
            prefixes: request.prefixes.iter().filter_map(|url| Url::parse(url)).collect(),
            tags: request.tags.iter().map(|tag| tag.as_bytes().to_ascii_lowercase()).collect(),
        }
    }

    pub(super) fn matches(&self, key: &[u8], entry: &Entry) -> bool {
        self.is_all || self.matches_url(key, entry) || self.matches_tag(entry)
    }

    fn matches_url(&self, key: &[u8], entry: &Entry) -> bool {
        let (target, host) = key::url_of(key);
        let target = decode(target);
        let is_on_host = |url: &&Url| {
            host.is_empty() || url.host.as_ref().is_none_or(|it| it.eq_ignore_ascii_case(host))
        };
        let is_same = |url: &Url| {
            if entry.ignored_parameters.is_empty() || !url.target.contains(&b'?') {
                return url.decoded == *target;
            }
            let mut keyed = Vec::new();
            key::push_target(&mut keyed, &url.target, &entry.ignored_parameters);
            decode(&keyed) == target
        };
        self.urls.iter().filter(is_on_host).any(is_same)
            || self.prefixes.iter().filter(is_on_host).any(|it| target.starts_with(&it.decoded))
    }

    fn matches_tag(&self, entry: &Entry) -> bool {
        let lines =
            entry.headers.get_all("cache-tag").chain(entry.headers.get_all("surrogate-key"));
        let mut tags = lines.flat_map(|line| line.split(|byte| b", \t".contains(byte)));
        !self.tags.is_empty() && tags.any(|tag| self.tags.contains(&tag.to_ascii_lowercase()))
    }
}

impl Url {
    fn parse(url: &str) -> Option<Self> {
        let (authority, target) = split_url(url)?;
        let root = if target.starts_with('/') { "" } else { "/" };
        let target = [root, target].concat().into_bytes();
        let host = authority.map(|it| key::host_of(it.as_bytes()).to_vec());
        Some(Self { host, decoded: decode(&target).into_owned(), target })
    }
}

fn decode(target: &[u8]) -> Cow<'_, [u8]> {
    percent_decode(target).into()
}
