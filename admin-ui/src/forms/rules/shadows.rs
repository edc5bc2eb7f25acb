//! Finds the rules of a policy that an earlier policy of a virtual server makes unreachable.

use std::collections::BTreeMap;

use ballast_model::spec::policy::reach::Analysis;
use serde_json::Value;

use super::{Parsed, name, of};
use crate::i18n::{say, tr};

/// Maximum virtual servers that a label names.
const NAMED_MAX_COUNT: usize = 3;

/// Maps each list of earlier policies to the virtual servers that evaluate it before this policy.
pub(crate) type Chains = BTreeMap<Vec<String>, Vec<String>>;

/// The rules of an earlier policy, by `policy/rule`.
#[derive(Debug)]
pub(crate) struct EarlierPolicy(Vec<(String, Parsed)>);

/// Maps each shadowing `policy/rule` to the virtual servers on which it shadows a rule.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Shadows(BTreeMap<String, Vec<String>>);

impl EarlierPolicy {
    pub(crate) fn new(document: &Value) -> Self {
        let policy = name(document);
        let rule = |rule| (format!("{policy}/{}", name(rule)), Parsed::new(rule));
        Self(of(document).iter().map(rule).collect())
    }
}

impl Shadows {
    /// One label for each shadowing rule.
    pub(crate) fn labels(&self) -> Vec<String> {
        let label = |(by, servers): (&String, &Vec<String>)| {
            let more_count = servers.len().saturating_sub(NAMED_MAX_COUNT);
            let mut on = servers[..servers.len() - more_count].join(tr!(", "));
            if more_count > 0 {
                on = say!("{on} and {more_count} more", on, more_count);
            }
            say!("Unreachable on {on}: shadowed by {by}", on, by)
        };
        self.0.iter().map(label).collect()
    }
}

/// Groups virtual servers, given as name and policies, by the policies that precede `policy`.
pub(crate) fn chains<'a>(
    policy: &str,
    servers: impl IntoIterator<Item = (&'a str, &'a [String])>,
) -> Chains {
    let mut chains = Chains::new();
    for (server, policies) in servers {
        if let Some(at @ 1..) = policies.iter().position(|it| it == policy) {
            chains.entry(policies[..at].to_vec()).or_default().push(server.to_owned());
        }
    }
    chains
}

/// The shadowed rules, by position. A policy that `find` does not know shadows nothing.
pub(crate) fn shadowed<'a>(
    rules: &[Value],
    chains: &Chains,
    find: impl Fn(&str) -> Option<&'a EarlierPolicy>,
) -> BTreeMap<usize, Shadows> {
    let mut found = BTreeMap::<usize, Shadows>::new();
    if chains.is_empty() {
        return found;
    }
    let own: Vec<_> = rules.iter().map(Parsed::new).collect();
    let mut analysis = Analysis::default();
    for (policies, servers) in chains {
        if analysis.is_exhausted() {
            break;
        }
        let earlier = policies.iter().filter_map(|name| find(name));
        let earlier: Vec<_> = earlier.flat_map(|policy| &policy.0).collect();
        let all = earlier.iter().map(|(_, rule)| rule).chain(&own);
        for (at, by) in analysis.unreachable(&all.map(Parsed::outline).collect::<Vec<_>>()) {
            if let (Some(at), Some((by, _))) = (at.checked_sub(earlier.len()), earlier.get(by)) {
                let on = found.entry(at).or_default().0.entry(by.clone()).or_default();
                on.extend_from_slice(servers);
            }
        }
    }
    found
}
