//! Matching `Content-Type` against lists such as `text/html` and `image/*`.

use std::fmt;

use crate::request::split_once;

/// Media ranges: each is a type, and a subtype or `*`.
#[derive(Debug)]
pub(crate) struct MediaRanges(Vec<(Box<str>, Box<str>)>);

impl MediaRanges {
    pub(crate) fn new(ranges: &[String]) -> Self {
        let ranges = ranges.iter().filter_map(|range| range.split_once('/'));
        Self(ranges.map(|(kind, sub)| (kind.into(), sub.into())).collect())
    }

    /// Whether a `Content-Type` value is in one of the ranges. Parameters and case are ignored.
    pub(crate) fn contains(&self, value: &[u8]) -> bool {
        let named = value.split(|b| *b == b';').next().unwrap_or_default().trim_ascii();
        let Some((kind, sub)) = split_once(named, b'/') else { return false };
        self.0.iter().any(|(wanted_kind, wanted_sub)| {
            wanted_kind.as_bytes().eq_ignore_ascii_case(kind)
                && (&**wanted_sub == "*" || wanted_sub.as_bytes().eq_ignore_ascii_case(sub))
        })
    }
}

/// The content types that a rule's response edits are limited to.
#[derive(Debug)]
pub struct TypeLimit {
    only: MediaRanges,
    except: MediaRanges,
}

impl TypeLimit {
    /// Returns `None` if there is no limit.
    pub(crate) fn new(only: &[String], except: &[String]) -> Option<Self> {
        (!only.is_empty() || !except.is_empty())
            .then(|| Self { only: MediaRanges::new(only), except: MediaRanges::new(except) })
    }

    pub(crate) fn admits(&self, status: Option<u16>, content_type: Option<&[u8]>) -> bool {
        match content_type {
            Some(it) => {
                (self.only.0.is_empty() || self.only.contains(it)) && !self.except.contains(it)
            }
            // The headers of a 304 update a stored response (RFC 9111 §4.3.4), which may have any type.
            None => self.only.0.is_empty() && status != Some(304),
        }
    }
}

impl fmt::Display for TypeLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [only, except] = [&self.only, &self.except].map(|ranges| {
            let names = ranges.0.iter().map(|(kind, sub)| format!("{kind}/{sub}"));
            names.collect::<Vec<_>>().join(", ")
        });
        match (only.is_empty(), except.is_empty()) {
            (true, _) => write!(f, "unless the content type is {except}"),
            (false, true) => write!(f, "if the content type is {only}"),
            (false, false) => write!(f, "if the content type is {only}, but not {except}"),
        }
    }
}
