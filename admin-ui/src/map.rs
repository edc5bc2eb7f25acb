//! The configuration as a map of sites. A site is a virtual server, its policies, the pools that they route to, and
//! the members of those pools.
//!
//! A pool that several sites share appears in each of them, so that every path can be read from start to end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ballast_model::status::ClusterStatus;
use ballast_model::{Diagnostic, Kind, Resource, ResourceRef};

use crate::declared::{Declared, PoolView};
use crate::index::Index;
use crate::list::bad_count;
use crate::summary::{Condition, Counts, Reports, ServerState, counts, server_state, unserved};

/// Maximum number of a pool's members to show individually.
const MEMBER_MAX_COUNT: usize = 12;

/// A virtual server and everything behind it. The site with an empty name holds the pools that no virtual server uses.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Site {
    pub(crate) name: String,
    pub(crate) state: ServerState,
    /// Why it cannot serve clients, if it cannot.
    pub(crate) refusal: Option<Diagnostic>,
    /// Its listen addresses.
    pub(crate) addresses: String,
    /// Its policies that do not route to any pool.
    pub(crate) policies: Vec<String>,
    pub(crate) ways: Vec<PoolRoute>,
}

/// A route from a virtual server to a pool.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PoolRoute {
    /// The policy that routes requests to the pool, or `None` if the virtual server does so directly.
    pub(crate) policy: Option<String>,
    pub(crate) pool: Arc<Pool>,
}

/// A pool as shown on the map, shared by all sites that use it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pool {
    pub(crate) name: String,
    pub(crate) counts: Counts,
    /// Up to [`MEMBER_MAX_COUNT`] members, with the failing ones first.
    pub(crate) members: Vec<(String, Condition)>,
    /// The number of members that are not listed.
    pub(crate) more_count: usize,
    /// The searchable text, in lowercase.
    text: String,
}

impl Site {
    /// Whether the site is failing to serve clients or is at risk of it. Unused pools do not count.
    pub(crate) fn is_unhealthy(&self) -> bool {
        self.refusal.is_some()
            || self.state == ServerState::NotListening
            || (!self.name.is_empty() && self.ways.iter().any(|way| way.pool.is_unhealthy()))
    }

    /// The sort rank. Worse states have a lower rank.
    fn rank(&self) -> u8 {
        match self.state {
            _ if self.refusal.is_some() => 0,
            ServerState::NotListening => 1,
            _ if self.is_unhealthy() => 2,
            _ if self.name.is_empty() => 4,
            _ => 3,
        }
    }

    /// Whether the site matches all of `words`, which are in lowercase.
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
    /// Whether the pool has a failing member, or no members at all.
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
        let is_well = |condition: Condition| !condition.is_bad();
        members.sort_by_key(|(_, condition)| is_well(*condition));
        let more_count = members.len().saturating_sub(MEMBER_MAX_COUNT);
        members.truncate(MEMBER_MAX_COUNT);
        Self { name: name.to_owned(), counts, members, more_count, text }
    }
}

/// All sites, starting with those that cannot serve clients.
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
    let ways: Vec<_> =
        unused.map(|pool| PoolRoute { policy: None, pool: Arc::clone(pool) }).collect();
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

/// The routes from a virtual server to pools, and its policies that do not route to any pool.
fn ways(
    index: &Index,
    server: &str,
    pools: &BTreeMap<String, Arc<Pool>>,
) -> (Vec<PoolRoute>, Vec<String>) {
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
            PoolRoute { policy: policy.map(str::to_owned), pool: pool.unwrap_or_else(gone) }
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
    let sites =
        index.used_by(Kind::VirtualServer, server).into_iter().filter(|it| it.kind == Kind::Site);
    let direct = sites.flat_map(|site| to_pools(Kind::Site, &site.name, None));
    let mut seen = BTreeSet::new();
    ways.extend(
        direct
            .chain(to_pools(Kind::VirtualServer, server, None))
            .filter(|it| seen.insert(it.pool.name.clone())),
    );
    (ways, without)
}

/// The names of the sites that match every word of `search`. With `only_unhealthy`, healthy sites are left out.
pub(crate) fn shown(sites: &[Site], search: &str, only_unhealthy: bool) -> Vec<String> {
    let search = search.to_lowercase();
    let words: Vec<&str> = search.split_whitespace().collect();
    let is_shown = |site: &&Site| (!only_unhealthy || site.is_unhealthy()) && site.holds(&words);
    sites.iter().filter(is_shown).map(|site| site.name.clone()).collect()
}

#[cfg(test)]
mod tests;
