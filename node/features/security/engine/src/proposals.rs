//! Turns match groups into the narrowest exclusions that are likely to hold for the next requests too.
//!
//! - Paths that differ in one segment are merged once three of them have matches for the same parameter.
//! - A parameter that trips three different rules is free text, and is excluded from all rules. Otherwise each new
//!   text would trip another one. A single attack trips several rules too, so it takes more than one client, and
//!   repeated requests that the application accepted.

use std::collections::{BTreeMap, btree_map::Entry};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use ballast_model::WafExclusion;
use ballast_model::security::{WafEvidence, WafProposal};

use crate::matches::{GROUP_RULE_MAX_COUNT, MatchGroup, Place};

const SIBLING_MIN_COUNT: usize = 3;
const FREE_TEXT_RULE_COUNT: usize = 3;
const FREE_TEXT_SUCCESS_COUNT: u64 = 3;
/// Deeper segments are never merged.
const SEGMENT_MAX_COUNT: usize = 8;

/// Proposes exclusions for the matches that `existing` does not cover.
pub fn propose(
    virtual_server: &str,
    mut groups: Vec<MatchGroup>,
    existing: &[WafExclusion],
) -> Vec<WafProposal> {
    // Matches that are excluded already still count as evidence for a wider exclusion.
    let mut open = Vec::new();
    for group in &groups {
        let exclusions = group.rules.keys().map(|id| group.place.exclusion(vec![*id]));
        open.extend(exclusions.filter(|it| !existing.iter().any(|known| known.covers(it))));
    }
    groups = merge(groups);
    for depth in (1..=SEGMENT_MAX_COUNT).rev() {
        let mut siblings = BTreeMap::<Place, usize>::new();
        groups
            .iter()
            .filter_map(|it| widen(&it.place, depth))
            .for_each(|it| *siblings.entry(it).or_default() += 1);
        for group in &mut groups {
            if let Some(wide) =
                widen(&group.place, depth).filter(|it| siblings[it] >= SIBLING_MIN_COUNT)
            {
                group.place = wide;
            }
        }
        groups = merge(groups);
    }
    let proposals = groups.into_iter().map(|group| proposal(virtual_server, group));
    proposals.filter(|proposal| open.iter().any(|it| proposal.exclusion.covers(it))).collect()
}

fn merge(groups: Vec<MatchGroup>) -> Vec<MatchGroup> {
    let mut merged = BTreeMap::<Place, MatchGroup>::new();
    for group in groups {
        match merged.entry(group.place.clone()) {
            Entry::Occupied(known) => known.into_mut().add(group),
            Entry::Vacant(free) => _ = free.insert(group),
        }
    }
    merged.into_values().collect()
}

/// The place with a wildcard at `depth`. A cookie or header is sent with every request, so it widens to all paths.
fn widen(place: &Place, depth: usize) -> Option<Place> {
    let target = place.target.as_deref().unwrap_or_default();
    // Allowing any `Content-Type` everywhere would let every body bypass the parsers.
    let is_ambient =
        target.strip_prefix("REQUEST_HEADERS:").is_some_and(|it| !it.starts_with("content-"));
    if is_ambient || target.starts_with("REQUEST_COOKIES") {
        return Some(Place { path: "/**".into(), ..place.clone() });
    }
    let mut segments: Vec<_> = place.path.split('/').collect();
    *segments.get_mut(depth)? = "*";
    Some(Place { path: segments.join("/"), ..place.clone() })
}

fn proposal(virtual_server: &str, group: MatchGroup) -> WafProposal {
    let MatchGroup { place, tally, success_count, last_at_ms, rules } = group;
    let target = place.target.as_deref().unwrap_or_default();
    let is_value = ["ARGS:", "REQUEST_COOKIES:"].iter().any(|it| target.starts_with(it));
    let blocking_count = rules.values().filter(|rule| !rule.0.is_shadow).count();
    let is_common = tally.clients.len() > 1 && success_count >= FREE_TEXT_SUCCESS_COUNT;
    let is_free_text = is_value
        && is_common
        && (blocking_count >= FREE_TEXT_RULE_COUNT || rules.len() > GROUP_RULE_MAX_COUNT);
    let rule_ids: Vec<_> = rules.keys().copied().filter(|_| !is_free_text).collect();
    let hash =
        BuildHasherDefault::<DefaultHasher>::new().hash_one((virtual_server, &place, &rule_ids));
    let evidence = rules.into_values().map(|(example, tally)| WafEvidence {
        example,
        request_count: tally.request_count,
        client_count: tally.clients.len() as u64,
    });
    WafProposal {
        id: format!("{hash:016x}"),
        virtual_server: virtual_server.to_owned(),
        exclusion: place.exclusion(rule_ids),
        request_count: tally.request_count,
        success_count,
        client_count: tally.clients.len() as u64,
        last_at_ms,
        evidence: evidence.collect(),
    }
}
