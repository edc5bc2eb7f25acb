//! Finds the resources that use the cache or serve files.

use std::collections::BTreeSet;

use super::{Config, Frontend};
use crate::base::kind::Kind;
use crate::base::resource::Resource;
use crate::spec::filters::Filters;
use crate::spec::virtual_server::VirtualServerSpec;

impl Config {
    /// The virtual servers that have a cache, in their own filters or in a rule.
    pub fn caching_virtual_servers(&self) -> impl Iterator<Item = &Resource<VirtualServerSpec>> {
        let policies = self.caching_policies();
        self.virtual_servers.iter().map(AsRef::as_ref).filter(move |server| {
            server.spec.http.filters.cache.is_some()
                || server.spec.policies.iter().any(|name| policies.contains(name.as_str()))
        })
    }

    /// The virtual servers and sites that have a cache.
    pub fn caching_frontends(&self) -> impl Iterator<Item = Frontend<'_>> {
        let policies = self.caching_policies();
        let sites = self.sites.iter().filter(move |site| {
            let mut shared = self.servers_of(&site.spec).flat_map(|it| &it.spec.site_policies);
            site.spec.route_filters().any(|filters| filters.cache.is_some())
                || (!policies.is_empty() && shared.any(|name| policies.contains(name.as_str())))
        });
        self.caching_virtual_servers().map(Frontend::of).chain(sites.map(|it| Frontend::of(it)))
    }

    fn caching_policies(&self) -> BTreeSet<&str> {
        let policies = self.policies.iter();
        let policies =
            policies.filter(|it| it.spec.rules.iter().any(|rule| rule.filters.cache.is_some()));
        policies.map(|policy| policy.name.as_str()).collect()
    }

    /// The directories that enabled virtual servers, enabled sites and policies serve files from, each with the
    /// resource's kind and name.
    pub fn file_roots(&self) -> BTreeSet<(Kind, &str, &str)> {
        let servers = self.virtual_servers.iter().filter(|server| server.spec.enabled);
        let servers = servers.map(|it| (Kind::VirtualServer, &it.name, &it.spec.http.filters));
        let rules = self.policies.iter().flat_map(|policy| {
            policy.spec.rules.iter().map(|rule| (Kind::Policy, &policy.name, &rule.filters))
        });
        let sites = self.sites.iter().filter(|site| site.spec.enabled).flat_map(|site| {
            site.spec.route_filters().map(|filters| (Kind::Site, &site.name, filters))
        });
        let all = servers.chain(rules).chain(sites);
        let roots = all.flat_map(|(kind, name, filters): (Kind, &String, &Filters)| {
            filters.directories().map(move |root| (kind, name.as_str(), root))
        });
        roots.collect()
    }
}
