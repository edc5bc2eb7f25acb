//! Drill-down links to the components of the current subject, with failing ones first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ballast_model::Kind;
use ballast_model::status::{ClusterStatus, Health, NodeStatus};

use crate::index::Index;
use crate::rates::{Meter, Subject};
use crate::summary::{Reports, unserved};
use crate::virtual_server::problems::needed;

/// Maximum number of links.
const PART_MAX_COUNT: usize = 10;

/// A component of the current subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) of: Subject,
    pub(crate) name: String,
    /// Whether it has a problem.
    pub(crate) is_bad: bool,
    /// Whether it is a virtual server that has had traffic.
    pub(crate) is_busy: bool,
}

/// The components of `of`: the cluster's busiest virtual servers, a virtual server's pools, or a pool's members.
pub(crate) fn parts(
    of: &Subject,
    index: &Index,
    status: Option<&ClusterStatus>,
    meter: &Meter,
) -> Vec<Part> {
    let nodes = status.into_iter().flat_map(|status| &status.nodes);
    let nodes: Vec<_> = nodes.filter_map(|report| report.status.as_ref()).collect();
    let mut parts = match of {
        Subject::All => return busiest(index, status, meter),
        Subject::Member { .. } => Vec::new(),
        Subject::Pool(pool) => members(pool, &nodes),
        Subject::VirtualServer(name) => {
            let is_out = |pool: &str| {
                nodes.iter().any(|node| node.pool_outages.iter().any(|outage| outage.pool == pool))
            };
            let needed = needed(index, name).into_iter().filter(|it| it.kind == Kind::Pool);
            let part = |name: String| {
                let is_bad = is_out(&name);
                Part { of: Subject::Pool(name.clone()), name, is_bad, is_busy: false }
            };
            needed.map(|pool| part(pool.name)).collect()
        }
    };
    parts.sort_by_key(|part| !part.is_bad);
    parts.truncate(PART_MAX_COUNT);
    parts
}

/// Keeps the previous links unless `now` differs significantly. Links must not move under the pointer just because one
/// virtual server gets a few more requests than another.
pub(crate) fn settled(before: Option<&[Part]>, now: Vec<Part>) -> Vec<Part> {
    let of = |parts: &[Part], is_bad_only: bool| -> BTreeSet<String> {
        let wanted = parts.iter().filter(|part| part.is_bad || !is_bad_only);
        wanted.map(|part| part.name.clone()).collect()
    };
    // If the list is truncated, a change in which entries make the cut is not significant.
    let is_cut = now.len() >= PART_MAX_COUNT;
    let busy_count = |parts: &[Part]| parts.iter().filter(|part| part.is_busy).count();
    let same = before.filter(|before| {
        of(before, true) == of(&now, true)
            && busy_count(before) == busy_count(&now)
            && before.len() == now.len()
            && (is_cut || of(before, false) == of(&now, false))
    });
    same.map(<[Part]>::to_vec).unwrap_or(now)
}

fn members(pool: &str, nodes: &[&NodeStatus]) -> Vec<Part> {
    let mut members = BTreeMap::<&str, bool>::new();
    let seen = nodes.iter().flat_map(|node| &node.members).filter(|member| member.pool == pool);
    for member in seen {
        *members.entry(&member.member).or_default() |=
            member.health == Health::Down && !member.is_standby();
    }
    let part = |(name, is_bad): (&str, bool)| {
        let (pool, name) = (pool.to_owned(), name.to_owned());
        Part { of: Subject::Member { pool, member: name.clone() }, name, is_bad, is_busy: false }
    };
    members.into_iter().map(part).collect()
}

/// Virtual servers that cannot serve clients, then those with the most failures, then those with the most requests.
fn busiest(index: &Index, status: Option<&ClusterStatus>, meter: &Meter) -> Vec<Part> {
    let unserved = status.map(unserved).unwrap_or_default();
    let reports = Reports::new(status);
    let mut found: Vec<_> = index
        .names(Kind::VirtualServer)
        .into_iter()
        .map(|name| {
            let of = Subject::VirtualServer(name.clone());
            let rates = meter.rates(&of).unwrap_or_default();
            let is_bad = unserved.contains_key(&name);
            // Convert to integer thousandths, because floats do not implement `Ord`.
            let busy = [rates.failures, rates.requests].map(|rate| (rate * 1e3) as u64);
            // Rates need two samples, but the counter is available immediately.
            let total = reports.traffic(&name).requests_total;
            let is_busy = total > 0 || busy != [0, 0];
            (Reverse((is_bad, busy, total)), Part { of, name, is_bad, is_busy })
        })
        .collect();
    found.sort_by_key(|(order, _)| *order);
    shortlist(found.into_iter().map(|(_, part)| part).collect())
}

/// Truncates `ranked`, in which failing entries come first. Up to half of the slots go to healthy, busy ones.
pub(super) fn shortlist(ranked: Vec<Part>) -> Vec<Part> {
    let (mut parts, healthy): (Vec<_>, Vec<_>) = ranked.into_iter().partition(|part| part.is_bad);
    let busy_count = healthy.iter().filter(|part| part.is_busy).count();
    parts.truncate(PART_MAX_COUNT - busy_count.min(PART_MAX_COUNT / 2));
    parts.extend(healthy);
    parts.truncate(PART_MAX_COUNT);
    parts
}
