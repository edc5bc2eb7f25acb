//! Finds the pools that clients reach only through access controls, however those are configured.

use std::collections::BTreeSet;

use super::guards::{hosts, is_guard, refuses};
use crate::base::kind::Kind;
use crate::base::resource::{ResourceRef, Spec};
use crate::config::Config;
use crate::spec::policy::PolicyRule;
use crate::spec::site::{SiteSpec, covers};
use crate::spec::virtual_server::{ConnectionAction, VirtualServerSpec};

mod routing;

/// Access controls that several sites can have in common: those of a virtual server, and the rules of its site policies. A
/// rule is identified by its position.
pub type SharedGuards = BTreeSet<(ResourceRef, usize)>;

/// A site or virtual server with access controls.
#[derive(Debug)]
#[non_exhaustive]
pub struct Guarded {
    /// The site or virtual server.
    pub user: ResourceRef,
    /// The pools that it sends clients to.
    pub pools: BTreeSet<String>,
    /// The resources that its access controls come from.
    pub sources: BTreeSet<ResourceRef>,
    has_own: bool,
    shared: SharedGuards,
}

impl Guarded {
    /// Whether it has an access control beyond those in `shared`.
    pub fn exceeds(&self, shared: &SharedGuards) -> bool {
        self.has_own || !self.shared.is_subset(shared)
    }
}

impl SiteSpec {
    /// Whether it has protections, or its own settings authenticate or refuse some clients in another way.
    pub fn has_guards(&self) -> bool {
        let mut routes = self.routes.iter().filter(|it| it.enabled);
        !self.protections.is_empty()
            || self.client_auth.is_some()
            || self.filters.authenticates()
            || routes
                .any(|it| it.filters.authenticates() || it.when.is_some() && refuses(&it.action))
    }

    /// The pools that its routes reserve for clients with certain addresses, regions or certificates.
    pub fn reserved_pools(&self) -> BTreeSet<String> {
        let routes = self.routes.iter().filter(|it| it.enabled);
        let mut pools =
            routing::reserved_pools(routes.map(|it| (it.when.as_ref(), &it.action)), &self.pool);
        let rollout =
            self.rollout.iter().find(|it| it.state.is_active() && pools.contains(&it.stable_pool));
        pools.extend(rollout.map(|it| it.settings.pool.clone()));
        pools
    }
}

impl Config {
    /// All sites and virtual servers with access controls.
    pub fn guarded(&self) -> Vec<Guarded> {
        let sites = self.sites.iter().filter_map(|site| {
            let (has_own, shared) = (site.spec.has_guards(), self.shared_guards(&site.spec));
            (has_own || !shared.is_empty())
                .then(|| self.entry(named(Kind::Site, &site.name), &site.spec, has_own, shared))
        });
        let servers = self.virtual_servers.iter().filter_map(|server| {
            let policies = server.spec.policies.iter().filter_map(|it| self.policies.get(it));
            let has_own = server.spec.http.filters.authenticates()
                || policies.flat_map(|it| &it.spec.rules).any(is_guard);
            let user = named(Kind::VirtualServer, &server.name);
            let shared: SharedGuards =
                admits_few(&server.spec).then(|| (user.clone(), 0)).into_iter().collect();
            (has_own || !shared.is_empty()).then(|| self.entry(user, &server.spec, has_own, shared))
        });
        sites.chain(servers).chain(self.guarded_by_routing()).collect()
    }

    /// The sites and virtual servers that reserve pools for some clients, each with only those pools.
    fn guarded_by_routing(&self) -> impl Iterator<Item = Guarded> {
        let sites = self
            .sites
            .iter()
            .map(|site| (named(Kind::Site, &site.name), &[][..], site.spec.reserved_pools()));
        let servers = self.virtual_servers.iter().flat_map(move |server| {
            let spec = &server.spec;
            [(&spec.policies[..], &spec.pool[..]), (&spec.site_policies[..], "")].map(
                |(names, default)| {
                    let policies = names.iter().filter_map(|it| self.policies.get(it));
                    let rules = policies
                        .flat_map(|it| &it.spec.rules)
                        .map(|it| (it.when.as_ref(), &it.action));
                    (
                        named(Kind::VirtualServer, &server.name),
                        names,
                        routing::reserved_pools(rules, default),
                    )
                },
            )
        });
        sites.chain(servers).filter(|it| !it.2.is_empty()).map(|(user, policies, pools)| {
            let policies = policies.iter().map(|it: &String| named(Kind::Policy, it));
            let sources = policies.chain([user.clone()]).collect();
            Guarded { user, pools, sources, has_own: true, shared: SharedGuards::new() }
        })
    }

    /// The access controls that `site` gets from its virtual servers.
    pub fn shared_guards(&self, site: &SiteSpec) -> SharedGuards {
        let overlaps = |host: &String| site.domains.iter().any(|it| covers(it, host));
        let applies = |rule: &PolicyRule| {
            is_guard(rule) && hosts(rule.when.as_ref()).is_none_or(|it| it.iter().any(overlaps))
        };
        let mut guards = SharedGuards::new();
        for server in site.virtual_servers.iter().filter_map(|it| self.virtual_servers.get(it)) {
            guards.extend(
                admits_few(&server.spec).then(|| (named(Kind::VirtualServer, &server.name), 0)),
            );
            for policy in server.spec.site_policies.iter().filter_map(|it| self.policies.get(it)) {
                let rules = policy.spec.rules.iter().enumerate().filter(|it| applies(it.1));
                guards.extend(rules.map(|it| (named(Kind::Policy, &policy.name), it.0)));
            }
        }
        guards
    }

    fn entry(
        &self,
        user: ResourceRef,
        spec: &impl Spec,
        has_own: bool,
        shared: SharedGuards,
    ) -> Guarded {
        let own: Vec<_> = spec.references().into_iter().map(|it| it.target).collect();
        let policies = own.iter().filter(|it| it.kind == Kind::Policy);
        let routed = policies.clone().filter_map(|it| self.policies.get(&it.name));
        let routed = routed.flat_map(|it| it.spec.references()).map(|it| it.target);
        let pools = routed.chain(own.iter().cloned()).filter(|it| it.kind == Kind::Pool);
        let servers = own.iter().filter(|it| it.kind == Kind::VirtualServer);
        let sources = policies.chain(servers).chain(shared.iter().map(|it| &it.0)).chain([&user]);
        Guarded {
            pools: pools.map(|it| it.name).collect(),
            sources: sources.cloned().collect(),
            user,
            has_own,
            shared,
        }
    }
}

/// Whether it asks for client certificates, or accepts only listed networks.
fn admits_few(server: &VirtualServerSpec) -> bool {
    server.tls.as_ref().is_some_and(|it| it.client_auth.is_some())
        || server
            .connection_rules
            .iter()
            .any(|it| it.matches_all() && it.action != ConnectionAction::Allow)
}

fn named(kind: Kind, name: &str) -> ResourceRef {
    ResourceRef { kind, name: name.to_owned() }
}
