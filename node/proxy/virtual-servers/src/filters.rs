//! Compiles the filters of a virtual server or rule, with the pools that they send subrequests to.

use std::collections::BTreeMap;
use std::sync::Arc;

use ballast_filters::{Environment, ErrorPageSet, FilterSet, Layer, Services};
use ballast_model::{Config, FilterName, Filters, Kind, VirtualServerSpec};

use crate::slot::PoolSlot;
use crate::tls::Unseal;

/// Compiled filters and the pools that their settings reference.
#[derive(Debug)]
pub struct CompiledFilters {
    /// The filters.
    pub set: FilterSet,
    pools: BTreeMap<String, Arc<PoolSlot>>,
}

impl CompiledFilters {
    pub(crate) fn has_challenge(&self) -> bool {
        FilterSet::enables(std::iter::once(&self.set), FilterName::Challenge)
    }

    /// A pool that the settings reference.
    pub fn pool(&self, name: &str) -> Option<&Arc<PoolSlot>> {
        self.pools.get(name)
    }
}

/// Everything that filters are compiled with.
#[derive(Clone, Copy)]
pub(crate) struct Inputs<'a> {
    pub(crate) config: &'a Config,
    pub(crate) pools: &'a BTreeMap<String, Arc<PoolSlot>>,
    pub(crate) services: &'a Services,
    pub(crate) unseal: &'a Unseal,
}

impl Inputs<'_> {
    /// Returns `None` for empty settings.
    pub(crate) fn compile(
        self,
        settings: &Filters,
        layer: Layer,
    ) -> Result<Option<CompiledFilters>, String> {
        if settings.is_empty() {
            return Ok(None);
        }
        let Self { config, services, .. } = self;
        let unseal = |sealed: &_| (self.unseal)(sealed).ok().map(|plain| plain.to_vec());
        let set = FilterSet::compile(
            settings,
            &Environment { config, services, unseal: &unseal, layer },
        )?;
        Ok(Some(CompiledFilters { set, pools: pools(config, settings, self.pools) }))
    }
}

/// The pages of the `error_pages` filter in `settings`.
pub(crate) fn error_pages(settings: &Filters, services: &Services) -> Option<Arc<ErrorPageSet>> {
    Some(Arc::new(ErrorPageSet::compile(settings.error_pages.as_ref()?, services)))
}

/// The slots of the pools that `settings` reference, directly or through scripts.
pub(crate) fn pools(
    config: &Config,
    settings: &Filters,
    all: &BTreeMap<String, Arc<PoolSlot>>,
) -> BTreeMap<String, Arc<PoolSlot>> {
    let mut pools = BTreeMap::new();
    let mut add =
        |name: &str| pools.extend(all.get(name).map(|it| (name.to_owned(), Arc::clone(it))));
    settings.visit_references(|_, kind, name| match kind {
        Kind::Pool => add(name),
        Kind::Script => {
            let script = config.scripts.get(name);
            script.iter().flat_map(|script| &script.spec.pools).for_each(|pool| add(pool));
        }
        _ => {}
    });
    pools
}

/// The revisions of the scripts and the WAF rule set that `server` itself references.
pub(crate) fn program_revisions(config: &Config, server: &VirtualServerSpec) -> Vec<u64> {
    let names = server.http.filters.lua.iter().flat_map(|lua| &lua.scripts);
    let names = names.chain(&server.connection_scripts);
    let rule_set =
        server.http.filters.waf.as_ref().and_then(|it| config.waf_rule_sets.get(&it.rule_set));
    let scripts = names.filter_map(|name| Some(config.scripts.get(name)?.revision));
    scripts.chain(rule_set.map(|it| it.revision)).collect()
}
