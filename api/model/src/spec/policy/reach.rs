//! Finds rules that never run, because an earlier rule with a final action matches all their requests.
//!
//! Invariant: a rule that can run is never reported. The reverse does not hold: most regular expressions are compared
//! as text, several earlier rules are not combined, and the work is bounded.

use std::collections::BTreeMap;

use super::{CertificateMatch, Cidr, Condition, FieldMatch, PolicyRule, ValueMatch};

mod bypass;
mod paths;

pub(crate) use bypass::{Bypass, Cause};
use paths::Paths;

/// Most comparisons for one [`Analysis`]; about 50 ms.
const STEP_MAX_COUNT: usize = 2_000_000;

/// What the analysis needs to know of a rule.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Outline<'a> {
    when: Option<&'a Condition>,
    is_final: bool,
    is_guard: bool,
}

impl<'a> Outline<'a> {
    /// `is_guard`: the rule keeps clients out. Those are examined first.
    pub fn new(when: Option<&'a Condition>, is_final: bool, is_guard: bool) -> Self {
        Self { when, is_final, is_guard }
    }
}

impl<'a> From<&'a PolicyRule> for Outline<'a> {
    fn from(rule: &'a PolicyRule) -> Self {
        Self::new(rule.when.as_ref(), !rule.action.is_continue(), rule.protects())
    }
}

impl PolicyRule {
    /// Whether it keeps clients out: by authentication, their address, a rate limit or an error response.
    pub fn is_guard(&self) -> bool {
        self.filters.authenticates() || self.is_gate()
    }

    /// Whether it restricts access by something other than a filter.
    pub fn is_gate(&self) -> bool {
        self.require_jwt.is_some()
            || !self.allow_sources.is_empty()
            || !self.deny_regions.is_empty()
            || !self.rate_limits.is_empty()
            || self.action == super::Action::Close
            || matches!(&self.action, super::Action::Respond(it) if it.status >= 400)
    }
}

/// Examines lists of rules within one budget of work.
#[derive(Debug)]
#[non_exhaustive]
pub struct Analysis {
    steps_left: usize,
}

impl Default for Analysis {
    fn default() -> Self {
        Self { steps_left: STEP_MAX_COUNT }
    }
}

/// Positions of final rules by the host pattern and the path that they require; empty stands for any.
type Index = BTreeMap<String, BTreeMap<String, Vec<usize>>>;

impl Analysis {
    /// Whether the budget is used up.
    pub fn is_exhausted(&self) -> bool {
        self.steps_left == 0
    }

    /// For the position of each rule that never runs, the position of the first earlier rule that covers it.
    pub fn unreachable(&mut self, rules: &[Outline<'_>]) -> BTreeMap<usize, usize> {
        let catch_all = rules.iter().position(|rule| rule.is_final && rule.when.is_none());
        let mut index = Index::new();
        for (at, rule) in rules.iter().enumerate().take(catch_all.unwrap_or(rules.len())) {
            if let Some(when) = rule.when.filter(|_| rule.is_final) {
                let (hosts, path) = required(when);
                self.spend(hosts.len());
                for host in hosts {
                    index.entry(host).or_default().entry(path.clone()).or_default().push(at);
                }
            }
        }
        let mut order: Vec<_> = (0..rules.len()).collect();
        order.sort_by_key(|at| !rules[*at].is_guard);
        let covered = |at: usize| {
            let by = self.first_covering(&index, rules, at);
            Some((at, by.or(catch_all.filter(|all| *all < at))?))
        };
        order.into_iter().filter_map(covered).collect()
    }

    fn first_covering(&mut self, index: &Index, rules: &[Outline<'_>], at: usize) -> Option<usize> {
        if index.is_empty() || !self.spend(1) {
            return None;
        }
        let always = Condition::All(Vec::new());
        let later = rules[at].when.unwrap_or(&always);
        let (mut hosts, mut paths) = (vec![String::new()], vec![String::new()]);
        lookup_keys(later, &mut hosts, &mut paths);
        let mut first = None;
        for by_path in hosts.iter().filter_map(|host| index.get(host)) {
            self.spend(paths.len());
            for candidates in paths.iter().filter_map(|path| by_path.get(path)) {
                let end = first.unwrap_or(at);
                for candidate in candidates.iter().take_while(|it| **it < end) {
                    if self.is_exhausted() {
                        return first;
                    }
                    if rules[*candidate].when.is_some_and(|earlier| self.implies(later, earlier)) {
                        first = Some(*candidate);
                        break;
                    }
                }
            }
        }
        first
    }

    fn spend(&mut self, steps: usize) -> bool {
        self.steps_left = self.steps_left.saturating_sub(steps);
        !self.is_exhausted()
    }

    /// Whether every request that matches `narrow` is known to match `wide`.
    fn implies(&mut self, narrow: &Condition, wide: &Condition) -> bool {
        use Condition::{All, Any, Not, Path, Source};
        if !self.spend(1) {
            return false;
        }
        match (narrow, wide) {
            (_, Path(path)) if Paths::within(path).is_some_and(|it| it.is_everything()) => true,
            (_, Source(list)) if is_every_address(list) => true,
            (_, All(list)) => list.iter().all(|wide| self.implies(narrow, wide)),
            (Any(list), _) => list.iter().all(|narrow| self.implies(narrow, wide)),
            (All(list), _) if list.iter().any(|narrow| self.implies(narrow, wide)) => true,
            (_, Any(list)) => match alternatives(narrow) {
                Some(each) => each.iter().all(|narrow| self.implies(narrow, wide)),
                None => list.iter().any(|wide| self.implies(narrow, wide)),
            },
            (Not(narrow), Not(wide)) => self.implies(wide, narrow),
            (_, Not(other)) => self.excludes(narrow, other),
            _ => self.leaf_implies(narrow, wide),
        }
    }

    fn leaf_implies(&mut self, narrow: &Condition, wide: &Condition) -> bool {
        use Condition::{ContentType, Cookie, Header, Host, Method, Path, Query, Region, Source};
        match (narrow, wide) {
            (Host(narrow), Host(wide)) | (Condition::Sni(narrow), Condition::Sni(wide)) => {
                self.subset(narrow, wide, |a, b| host_within(a, b))
            }
            (Condition::Port(narrow), Condition::Port(wide)) => {
                self.subset(narrow, wide, |a, b| a == b)
            }
            (Condition::Scheme(_) | Condition::Uri(_), _) => narrow == wide,
            (Condition::PoolDown(narrow), Condition::PoolDown(wide)) => {
                narrow.pool == wide.pool && narrow.min_members <= wide.min_members
            }
            (Condition::ClientCertificate(narrow), Condition::ClientCertificate(wide)) => {
                *wide == CertificateMatch::default()
                    || (narrow.field == wide.field
                        && value_within(&narrow.as_field_match(), &wide.as_field_match()))
            }
            (Method(narrow), Method(wide)) => {
                self.subset(narrow, wide, |a, b| a.eq_ignore_ascii_case(b))
            }
            (ContentType(narrow), ContentType(wide)) => {
                self.subset(narrow, wide, |a, b| type_within(a, b))
            }
            (Region(narrow), Region(wide)) => self.subset(narrow, wide, |a, b| a == b),
            (Source(narrow), Source(wide)) => self.subset(narrow, wide, |a: &Cidr, b: &Cidr| {
                b.prefix_length() <= a.prefix_length() && b.contains(a.address())
            }),
            (Path(narrow), Path(wide)) => {
                narrow == wide
                    || Paths::within(wide).is_some_and(|wide| wide.covers(&Paths::around(narrow)))
            }
            (Header(narrow), Header(wide)) => {
                narrow.name.eq_ignore_ascii_case(&wide.name) && value_within(narrow, wide)
            }
            (Cookie(narrow), Cookie(wide)) | (Query(narrow), Query(wide)) => {
                narrow.name == wide.name && value_within(narrow, wide)
            }
            // This includes variables: a rule between the two may change them.
            _ => false,
        }
    }

    /// Whether no request is known to match both. `one` is a single condition.
    fn excludes(&mut self, one: &Condition, other: &Condition) -> bool {
        use Condition::{All, Any, Host, Method, Path};
        match (one, other) {
            (_, Any(list)) => list.iter().all(|other| self.excludes(one, other)),
            (_, All(list)) => list.iter().any(|other| self.excludes(one, other)),
            (Path(one), Path(other)) => {
                self.spend(1) && Paths::around(one).excludes(&Paths::around(other))
            }
            (Condition::Scheme(one), Condition::Scheme(other)) => one != other,
            (Condition::Port(one), Condition::Port(other)) => {
                self.spend(one.len() * other.len()) && !one.iter().any(|port| other.contains(port))
            }
            (Host(one), Host(other)) | (Method(one), Method(other)) => {
                let meet = |a: &str, b: &str| host_within(a, b) || host_within(b, a);
                self.spend(one.len() * other.len())
                    && !one.iter().any(|a| other.iter().any(|b| meet(a, b)))
            }
            _ => false,
        }
    }

    fn subset<T>(&mut self, narrow: &[T], wide: &[T], within: impl Fn(&T, &T) -> bool) -> bool {
        narrow.iter().all(|a| self.spend(wide.len()) && wide.iter().any(|b| within(a, b)))
    }
}

/// A list of several hosts or methods as one condition for each.
fn alternatives(condition: &Condition) -> Option<Vec<Condition>> {
    let (list, single): (_, fn(Vec<String>) -> Condition) = match condition {
        Condition::Host(list) => (list, Condition::Host),
        Condition::Method(list) => (list, Condition::Method),
        _ => return None,
    };
    (list.len() > 1).then(|| list.iter().map(|it| single(vec![it.clone()])).collect())
}

/// The keys of a final rule in the [`Index`].
fn required(when: &Condition) -> (Vec<String>, String) {
    let parts = match when {
        Condition::All(list) => list.as_slice(),
        single => std::slice::from_ref(single),
    };
    let (mut hosts, mut path) = (vec![String::new()], String::new());
    for part in parts {
        match part {
            Condition::Host(list) => {
                hosts = list.iter().map(|it| it.to_ascii_lowercase()).collect();
            }
            Condition::Path(wanted) => {
                path = Paths::within(wanted).map(|it| it.key()).unwrap_or_default();
            }
            _ => {}
        }
    }
    (hosts, path)
}

/// Adds the keys under which a rule that covers `when` can be in the [`Index`]. Such a rule covers every alternative,
/// so the first one is enough to find it.
fn lookup_keys(when: &Condition, hosts: &mut Vec<String>, paths: &mut Vec<String>) {
    match when {
        Condition::All(list) => list.iter().for_each(|it| lookup_keys(it, hosts, paths)),
        Condition::Any(list) => list.iter().take(1).for_each(|it| lookup_keys(it, hosts, paths)),
        Condition::Host(list) => {
            let host = list.first().map(|it| it.to_ascii_lowercase()).unwrap_or_default();
            hosts.extend(host.match_indices('.').map(|(dot, _)| format!("*{}", &host[dot..])));
            hosts.push(host);
        }
        Condition::Path(path) => paths.extend(Paths::around(path).parent_keys()),
        _ => {}
    }
}

fn is_every_address(networks: &[Cidr]) -> bool {
    let has_all = |is_v4| {
        networks.iter().any(|it| it.prefix_length() == 0 && it.address().is_ipv4() == is_v4)
    };
    has_all(true) && has_all(false)
}

fn host_within(narrow: &str, wide: &str) -> bool {
    match wide.strip_prefix('*') {
        Some(suffix) => narrow.to_ascii_lowercase().ends_with(&suffix.to_ascii_lowercase()),
        None => narrow.eq_ignore_ascii_case(wide),
    }
}

fn type_within(narrow: &str, wide: &str) -> bool {
    match wide.strip_suffix('*') {
        Some(prefix) => narrow.to_ascii_lowercase().starts_with(&prefix.to_ascii_lowercase()),
        None => narrow.eq_ignore_ascii_case(wide),
    }
}

fn value_within(narrow: &FieldMatch, wide: &FieldMatch) -> bool {
    if wide.count.is_some() {
        return narrow.count == wide.count && narrow.value() == wide.value();
    }
    match (narrow.value(), wide.value()) {
        (_, ValueMatch::Present) => true,
        (ValueMatch::Equals(value) | ValueMatch::Prefix(value), ValueMatch::Prefix(prefix)) => {
            value.starts_with(prefix)
        }
        (narrow, wide) => narrow == wide,
    }
}

#[cfg(test)]
mod tests;
