//! Which responses a purge matches.

use std::collections::{HashMap, HashSet};

use ballast_http::Headers;
use ballast_model::cache::{PurgeRequest, split_url};

use super::entry::{Entry, TAG_HEADERS};
use super::key;
use super::query::decode;

/// Followed by the name of a pool, it is a tag of every response from that pool.
pub const POOL_TAG: &str = "ballast.lb/pool=";

/// A compiled [`PurgeRequest`]. Targets are compared after percent-decoding, so that any spelling matches.
#[derive(Debug, Default)]
pub(super) struct Purge {
    is_all: bool,
    pub(super) is_soft: bool,
    /// By their decoded path.
    urls: HashMap<Vec<u8>, Vec<Url>>,
    prefixes: Vec<Url>,
    /// In lowercase.
    tags: HashSet<Vec<u8>>,
    /// From the tags that start with [`POOL_TAG`].
    pools: HashSet<Vec<u8>>,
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
        let mut urls = HashMap::<_, Vec<_>>::new();
        for url in request.urls.iter().filter_map(|url| Url::parse(url)) {
            urls.entry(path_of(&url.decoded).to_vec()).or_default().push(url);
        }
        Self {
            is_all: request.all,
            is_soft: request.soft,
            urls,
            prefixes: request.prefixes.iter().filter_map(|url| Url::parse(url)).collect(),
            tags: request.tags.iter().map(|tag| tag.as_bytes().to_ascii_lowercase()).collect(),
            pools: request
                .tags
                .iter()
                .filter_map(|it| Some(it.strip_prefix(POOL_TAG)?.into()))
                .collect(),
        }
    }

    /// The targets that it names, unless it can also match others.
    pub(super) fn targets(&self) -> Option<impl Iterator<Item = &[u8]>> {
        let is_exact = !self.is_all && self.prefixes.is_empty() && self.tags.is_empty();
        is_exact.then(|| self.urls.values().flatten().map(|url| &url.target[..]))
    }

    pub(super) fn matches(&self, key: &[u8], entry: &Entry) -> bool {
        self.is_all
            || self.matches_url(key, entry)
            || self.matches_tag(entry)
            || self.matches_pool(key)
    }

    fn matches_url(&self, key: &[u8], entry: &Entry) -> bool {
        let (target, host) = key::url_of(key);
        let target = decode(target);
        let is_on_host = |url: &&Url| {
            host.is_empty() || url.host.as_ref().is_none_or(|it| it.eq_ignore_ascii_case(host))
        };
        let is_same = |url: &Url| decode(&entry.query.of_client(&url.target)) == target;
        // A changed query cannot be compared with a prefix, so any query on the same path matches.
        let is_below = |prefix: &Url| {
            target.starts_with(&prefix.decoded)
                || (entry.query.changes_queries() && path_of(&prefix.decoded) == path_of(&target))
        };
        self.urls.get(path_of(&target)).into_iter().flatten().filter(is_on_host).any(is_same)
            || self.prefixes.iter().filter(is_on_host).any(is_below)
    }

    fn matches_pool(&self, key: &[u8]) -> bool {
        !self.pools.is_empty() && key::pool_of(key).is_some_and(|it| self.pools.contains(it))
    }

    fn matches_tag(&self, entry: &Entry) -> bool {
        !self.tags.is_empty()
            && tags_of(&entry.headers).any(|tag| self.tags.contains(&tag.to_ascii_lowercase()))
    }
}

pub(super) fn tags_of(headers: &Headers) -> impl Iterator<Item = &[u8]> {
    let lines = TAG_HEADERS.iter().flat_map(|name| headers.get_all(name));
    lines.flat_map(|line| line.split(|byte| b", \t".contains(byte)))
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

fn path_of(target: &[u8]) -> &[u8] {
    target.split(|byte| *byte == b'?').next().unwrap_or_default()
}
