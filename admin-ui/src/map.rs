//! The whole configuration as sites: a virtual server, what decides about its requests, the pools that these reach, and
//! their members.
//!
//! A pool that several sites share stands in each of them, so that every path can be read from its beginning to its end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ballast_model::status::ClusterStatus;
use ballast_model::{Diagnostic, Kind, Resource, ResourceRef};

use crate::declared::{Declared, PoolView};
use crate::index::Index;
use crate::list::bad_count;
use crate::summary::{Condition, Counts, Reports, ServerState, counts, server_state, unserved};

/// Most members of a pool that are drawn one by one.
const MEMBER_MAX_COUNT: usize = 12;

/// A virtual server with all that is behind it; without a name: pools that no virtual server reaches.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Site {
    pub(crate) name: String,
    pub(crate) state: ServerState,
    /// Why clients are turned away, where they are.
    pub(crate) refusal: Option<Diagnostic>,
    /// Where it listens.
    pub(crate) addresses: String,
    /// Its policies that send nothing to a pool.
    pub(crate) policies: Vec<String>,
    pub(crate) ways: Vec<Way>,
}

/// How requests get to a pool.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Way {
    /// The policy that sends them there; none: the virtual server itself.
    pub(crate) policy: Option<String>,
    pub(crate) pool: Arc<Pool>,
}

/// A pool, as all sites show it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pool {
    pub(crate) name: String,
    pub(crate) counts: Counts,
    /// Those first that don't answer; of many only some.
    pub(crate) members: Vec<(String, Condition)>,
    /// How many there are besides.
    pub(crate) more_count: usize,
    /// What a search looks through, in lower case.
    text: String,
}

impl Site {
    /// Whether clients are turned away, or could be soon. What nobody reaches does no harm.
    pub(crate) fn is_unhealthy(&self) -> bool {
        self.refusal.is_some()
            || self.state == ServerState::NotListening
            || (!self.name.is_empty() && self.ways.iter().any(|way| way.pool.is_unhealthy()))
    }

    /// The worse, the smaller.
    fn rank(&self) -> u8 {
        match self.state {
            _ if self.refusal.is_some() => 0,
            ServerState::NotListening => 1,
            _ if self.is_unhealthy() => 2,
            _ if self.name.is_empty() => 4,
            _ => 3,
        }
    }

    /// Whether every word is in it, in lower case.
    fn holds(&self, words: &[&str]) -> bool {
        let own = format!("{}\n{}\n{}", self.name, self.addresses, self.policies.join("\n"));
        let own = own.to_lowercase();
        let is_on_way = |word: &str| {
            self.ways.iter().any(|way| {
                let policy = way.policy.as_ref().map(|policy| policy.to_lowercase());
                way.pool.text.contains(word) || policy.is_some_and(|policy| policy.contains(word))
            })
        };
        words.iter().all(|word| own.contains(word) || is_on_way(word))
    }
}

impl Pool {
    /// Whether a member does not answer, or there is none.
    pub(crate) fn is_unhealthy(&self) -> bool {
        bad_count(&self.counts) > 0 || self.counts.is_empty()
    }

    fn new(name: &str, spec: &PoolView, reports: &Reports<'_>) -> Self {
        let rows = reports.members(name, spec);
        let mut text = name.to_lowercase();
        for row in &rows {
            text.push_str(&format!("\n{}\n{}", row.name, row.spec.endpoint()).to_lowercase());
        }
        let counts = counts(&rows);
        let mut members: Vec<_> = rows.into_iter().map(|row| (row.name, row.condition)).collect();
        let is_well = |condition| !matches!(condition, Condition::Down | Condition::Partial);
        members.sort_by_key(|(_, condition)| is_well(*condition));
        let more_count = members.len().saturating_sub(MEMBER_MAX_COUNT);
        members.truncate(MEMBER_MAX_COUNT);
        Self { name: name.to_owned(), counts, members, more_count, text }
    }
}

/// Every site: those first that turn clients away.
pub(crate) fn sites(
    declared: &Declared,
    index: &Index,
    status: Option<&ClusterStatus>,
) -> Vec<Site> {
    let reports = Reports::new(status);
    let refusals = status.map(unserved).unwrap_or_default();
    let pool = |pool: &Resource<PoolView>| {
        (pool.name.clone(), Arc::new(Pool::new(&pool.name, &pool.spec, &reports)))
    };
    let pools: BTreeMap<String, Arc<Pool>> = declared.pools.iter().map(pool).collect();
    let mut reached = BTreeSet::new();
    let mut sites = Vec::with_capacity(declared.virtual_servers.len() + 1);
    for server in &declared.virtual_servers {
        let listeners = reports.listeners(server);
        let (ways, policies) = ways(index, &server.name, &pools);
        reached.extend(ways.iter().map(|way| way.pool.name.clone()));
        let addresses: Vec<_> = listeners.iter().map(|it| it.address.as_str()).collect();
        sites.push(Site {
            name: server.name.clone(),
            state: server_state(&server.spec, &listeners),
            refusal: refusals.get(&server.name).filter(|_| server.spec.enabled).cloned(),
            addresses: addresses.join(", "),
            policies,
            ways,
        });
    }
    let unused = pools.values().filter(|pool| !reached.contains(&pool.name));
    let ways: Vec<_> = unused.map(|pool| Way { policy: None, pool: Arc::clone(pool) }).collect();
    if !ways.is_empty() {
        sites.push(Site {
            name: String::new(),
            state: ServerState::Disabled,
            refusal: None,
            addresses: String::new(),
            policies: Vec::new(),
            ways,
        });
    }
    sites.sort_by(|a, b| (a.rank(), &a.name).cmp(&(b.rank(), &b.name)));
    sites
}

/// The ways from a virtual server to pools, and its policies that lead to none.
fn ways(
    index: &Index,
    server: &str,
    pools: &BTreeMap<String, Arc<Pool>>,
) -> (Vec<Way>, Vec<String>) {
    let uses = |kind: Kind, name: &str| {
        index.find(kind, name).map(|item| item.uses.clone()).unwrap_or_default()
    };
    let to_pools = |kind: Kind, name: &str, policy: Option<&str>| {
        let mut used = uses(kind, name);
        for script in used.clone().iter().filter(|used| used.kind == Kind::Script) {
            let more = uses(Kind::Script, &script.name).into_iter();
            used.extend(more.filter(|it| !used.contains(it)).collect::<Vec<_>>());
        }
        let used = used.into_iter().filter(|used| used.kind == Kind::Pool);
        let way = |used: ResourceRef| {
            let pool = pools.get(&used.name).cloned();
            let gone = || Arc::new(Pool { name: used.name.clone(), ..Pool::default() });
            Way { policy: policy.map(str::to_owned), pool: pool.unwrap_or_else(gone) }
        };
        used.map(way).collect::<Vec<_>>()
    };
    let mut without = Vec::new();
    let mut ways = Vec::new();
    for policy in uses(Kind::VirtualServer, server) {
        if policy.kind == Kind::Policy {
            let of_policy = to_pools(Kind::Policy, &policy.name, Some(&policy.name));
            if of_policy.is_empty() {
                without.push(policy.name);
            }
            ways.extend(of_policy);
        }
    }
    ways.extend(to_pools(Kind::VirtualServer, server, None));
    (ways, without)
}

/// The names of the sites that hold every word of `search`, or only those of them that are unhealthy.
pub(crate) fn shown(sites: &[Site], search: &str, only_unhealthy: bool) -> Vec<String> {
    let search = search.to_lowercase();
    let words: Vec<&str> = search.split_whitespace().collect();
    let is_shown = |site: &&Site| (!only_unhealthy || site.is_unhealthy()) && site.holds(&words);
    sites.iter().filter(is_shown).map(|site| site.name.clone()).collect()
}

#[cfg(test)]
mod tests;
