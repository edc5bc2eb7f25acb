//! Finds the sites from labels that bypass access controls through a pool that does not name their service.
//!
//! They are only reported. If they were withdrawn, any team could take one offline by listing its address in a protected pool.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::Config;
use ballast_model::diagnostic::DiscoveryProblem;
use ballast_model::status::MemberStatus;

use super::is_own;

/// One problem for each such site. `members` are those of one node, because container addresses may differ between nodes.
pub(crate) fn problems(
    config: &Config,
    members: &[MemberStatus],
) -> BTreeMap<String, DiscoveryProblem> {
    let open = config
        .sites
        .iter()
        .filter(|it| is_own(&it.labels) && it.spec.enabled && !it.spec.has_guards());
    let open: BTreeMap<_, _> = open.map(|it| (&it.spec.pool, it)).collect();
    if open.is_empty() {
        return BTreeMap::new();
    }
    let guarded = config.guarded();
    let protected: BTreeSet<_> = guarded.iter().flat_map(|it| &it.pools).collect();
    let mut pools = BTreeMap::<_, Vec<_>>::new();
    for member in members.iter().filter(|it| protected.contains(&it.pool)) {
        pools.entry(&member.address).or_default().push(&member.pool);
    }
    let exposed = members.iter().filter_map(|member| {
        let (site, others) = (open.get(&member.pool)?, pools.get(&member.address)?);
        let shared = config.shared_guards(&site.spec);
        let pool = others.iter().find(|pool| {
            guarded.iter().any(|it| it.pools.contains(**pool) && it.exceeds(&shared))
        })?;
        let (name, address, pool) = (site.name.clone(), member.address.clone(), (*pool).clone());
        Some((name.clone(), DiscoveryProblem::SiteExposes { name, address, pool }))
    });
    exposed.collect()
}
