//! Which query parameters are part of the cache key, and in which order.

use std::borrow::Cow;

use ballast_model::spec::filters::cache::CacheKey;
use percent_encoding::percent_decode;

use super::key::{is_ignored, matches_name, name_of};

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct QueryRules {
    pub(super) ignored: Vec<String>,
    /// If it is empty, all parameters are allowed.
    pub(super) allowed: Vec<String>,
    pub(super) is_sorted: bool,
}

impl QueryRules {
    pub(super) fn new(key: &CacheKey) -> Self {
        Self {
            ignored: key.ignore_parameters.clone(),
            allowed: key.parameters.clone(),
            is_sorted: key.sort_parameters || !key.parameters.is_empty(),
        }
    }

    /// The client's target as it appears in the key.
    pub(super) fn of_client<'a>(&self, target: &'a [u8]) -> Cow<'a, [u8]> {
        self.keyed(target, |pair| self.allows(pair))
    }

    /// The member's target as it appears in the key. Parameters that rules add count even if they are not listed.
    pub(super) fn of_member<'a>(&self, target: &'a [u8]) -> Cow<'a, [u8]> {
        self.keyed(target, |_| true)
    }

    /// Removes the parameters that are not allowed, so that a client cannot use them to change a shared response.
    pub(super) fn without_unlisted(&self, target: &[u8]) -> Vec<u8> {
        let keeps = |pair: &[u8]| self.allows(pair) || is_ignored(pair, &self.ignored);
        rebuild(target, keeps, false).into_owned()
    }

    pub(super) fn changes_queries(&self) -> bool {
        self.is_sorted || !self.ignored.is_empty()
    }

    fn keyed<'a>(&self, target: &'a [u8], keeps: impl Fn(&[u8]) -> bool) -> Cow<'a, [u8]> {
        if !self.changes_queries() {
            return target.into();
        }
        rebuild(target, |pair| keeps(pair) && !is_ignored(pair, &self.ignored), self.is_sorted)
    }

    fn allows(&self, pair: &[u8]) -> bool {
        let name = name_of(pair);
        self.allowed.is_empty()
            || matches_name(name, &self.allowed)
            || matches_name(&decode(name), &self.allowed)
    }
}

pub(super) fn decode(text: &[u8]) -> Cow<'_, [u8]> {
    percent_decode(text).into()
}

fn rebuild(target: &[u8], keeps: impl Fn(&[u8]) -> bool, is_sorted: bool) -> Cow<'_, [u8]> {
    let Some(mark) = target.iter().position(|byte| *byte == b'?') else { return target.into() };
    let query = &target[mark + 1..];
    let mut pairs: Vec<_> = query.split(|byte| *byte == b'&').filter(|it| keeps(it)).collect();
    // Some frameworks also split at a semicolon, which can hide a repeated name.
    if is_sorted && !query.contains(&b';') {
        pairs.sort_by_cached_key(|pair| sort_key(pair));
    }
    let start = &target[..mark + usize::from(!pairs.is_empty())];
    [start, &pairs.join(&b'&')].concat().into()
}

/// The order of a repeated parameter matters, so names that an application may treat as one keep their order. Examples
/// are `id`, `ID`, `%69d` and `id[]`.
fn sort_key(pair: &[u8]) -> Vec<u8> {
    let name = percent_decode(name_of(pair)).take_while(|byte| *byte != b'[');
    name.filter(|byte| !b"._+ ".contains(byte)).map(|byte| byte.to_ascii_lowercase()).collect()
}
