//! Finds the resources that use the cache or serve files.

use std::collections::BTreeSet;

use crate::base::kind::Kind;
use crate::base::resource::Resource;
use crate::config::Config;
use crate::spec::virtual_server::VirtualServerSpec;

impl Config {
    /// The virtual servers that have a cache, in their own filters or in a rule.
    pub fn caching_virtual_servers(&self) -> impl Iterator<Item = &Resource<VirtualServerSpec>> {
        let policies = self.policies.iter();
        let policies =
            policies.filter(|it| it.spec.rules.iter().any(|rule| rule.filters.cache.is_some()));
        let policies: BTreeSet<&str> = policies.map(|policy| policy.name.as_str()).collect();
        self.virtual_servers.iter().map(AsRef::as_ref).filter(move |server| {
            server.spec.http.filters.cache.is_some()
                || server.spec.policies.iter().any(|name| policies.contains(name.as_str()))
        })
    }
}

impl Config {
    /// The directories that enabled virtual servers and policies serve files from, each with the resource's kind and
    /// name.
    pub fn file_roots(&self) -> BTreeSet<(Kind, &str, &str)> {
        let servers = self.virtual_servers.iter().filter(|server| server.spec.enabled);
        let servers = servers.map(|it| (Kind::VirtualServer, &it.name, &it.spec.http.filters));
        let rules = self.policies.iter().flat_map(|policy| {
            policy.spec.rules.iter().map(|rule| (Kind::Policy, &policy.name, &rule.filters))
        });
        let roots = servers.chain(rules).flat_map(|(kind, name, filters)| {
            filters.directories().map(move |root| (kind, name.as_str(), root))
        });
        roots.collect()
    }
}
