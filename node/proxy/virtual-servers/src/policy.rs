//! Compiled policies of virtual servers, with the pools, regions and token providers that they name.
//!
//! Work is done only for what changed: a region is compiled when its networks change, and virtual
//! servers with the same list of policies share what that list compiles to.
//!
//! Invariant: a [`PolicySet`] never changes. What it points to (pools, keys) changes in slots of its
//! own.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use ballast_filters::Layer;
use ballast_model::config::Table;
use ballast_model::spec::policy::Secrets;
use ballast_model::{
    Config, JwtProviderSpec, Kind, PolicySpec, RegionSpec, Resource, ScriptSpec, Sealed, Spec,
    WafRuleSetSpec,
};
use ballast_policy::{CompiledPolicy, CompiledRegion, PoolIndex, Regions};

use crate::filters::{CompiledFilters, Inputs};
use crate::slot::PoolSlot;

mod admit;
pub mod provider;
mod site;

pub use admit::Denied;
pub use provider::{ProviderMap, ProviderSlot};

/// The policies of a virtual server as one, or the rules of a site. Rules are called `policy/rule` or `site:NAME/rule`.
#[derive(Debug)]
pub struct PolicySet {
    policy: Arc<CompiledPolicy>,
    /// For a site, the virtual server's `site_policies`. Their rules have the first positions.
    base: Option<Arc<Self>>,
    /// Each policy's name, and the position of its first rule among all.
    parts: Box<[(Box<str>, usize)]>,
    /// In the order of [`CompiledPolicy::pools`].
    pools: Box<[Arc<PoolSlot>]>,
    providers: BTreeMap<String, Arc<ProviderSlot>>,
    /// By the position of their rule.
    filters: BTreeMap<usize, CompiledFilters>,
    /// Query parameters in which rules accept credentials.
    pub(crate) secret_parameters: BTreeSet<String>,
}

impl PolicySet {
    /// Whether any rule has filters.
    pub fn has_filters(&self) -> bool {
        !self.filters.is_empty() || self.base.as_ref().is_some_and(|it| !it.filters.is_empty())
    }

    /// Whether any rule has the browser challenge.
    pub(crate) fn has_challenge(&self) -> bool {
        self.filters.values().any(CompiledFilters::has_challenge)
            || self.base.as_deref().is_some_and(Self::has_challenge)
    }

    /// The filters of the rule at `position`.
    pub fn filters(&self, position: usize) -> Option<&CompiledFilters> {
        self.filters.get(&position).or_else(|| self.base.as_ref()?.filters.get(&position))
    }

    /// The rules.
    pub fn policy(&self) -> &CompiledPolicy {
        &self.policy
    }

    /// The pool that a decision speaks of.
    pub fn pool(&self, index: PoolIndex) -> Option<&Arc<PoolSlot>> {
        self.pools.get(index.0 as usize)
    }

    /// Every pool that a rule names.
    pub fn pools(&self) -> &[Arc<PoolSlot>] {
        &self.pools
    }

    /// The provider of tokens that a rule names.
    pub fn provider(&self, name: &str) -> Option<&Arc<ProviderSlot>> {
        self.providers.get(name).or_else(|| self.base.as_ref()?.providers.get(name))
    }

    /// The policy that has the rule of that position, and its position there.
    pub fn part(&self, position: usize) -> (&str, usize) {
        let at = self.parts.partition_point(|(_, start)| *start <= position);
        match at.checked_sub(1).and_then(|at| self.parts.get(at)) {
            Some((name, start)) => (name, position - start),
            None => self.base.as_ref().map_or(("", position), |base| base.part(position)),
        }
    }
}

/// Secrets that can't be decrypted stay unresolved, and compilation names the first.
fn open(sealed: Option<&Sealed>, unseal: &crate::tls::Unseal) -> Secrets {
    let opened = sealed.and_then(|sealed| unseal(sealed).ok());
    opened.and_then(|opened| Secrets::from_bytes(&opened)).unwrap_or_default()
}

fn secret_parameters(spec: &PolicySpec) -> BTreeSet<String> {
    let keys = spec.rules.iter().filter_map(|rule| rule.filters.api_key.as_ref()?.query.clone());
    let sources = spec.rules.iter().filter_map(|it| it.require_jwt.as_ref()?.token_from.as_ref());
    keys.chain(sources.filter_map(|source| source.query.clone())).collect()
}

/// What a set was compiled from.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SetSources {
    /// Uid and revision of each.
    policies: Vec<(String, u64)>,
    /// The same, and until when it has the networks that it has.
    regions: Vec<(String, u64, u64)>,
    providers: Vec<String>,
    program_revisions: Vec<u64>,
    /// The identity headers of the virtual server's own filters, which rules can disable.
    identity_headers: Vec<String>,
    pools: Vec<u64>,
}

/// Compiles policies, and keeps what is compiled for as long as it is used.
#[derive(Debug, Default)]
pub(crate) struct PolicyStore {
    /// By uid.
    names: BTreeMap<String, Names>,
    /// By name.
    regions: BTreeMap<String, KnownRegion>,
    /// By name.
    providers: BTreeMap<String, Arc<ProviderSlot>>,
    sets: BTreeMap<SetSources, Arc<PolicySet>>,
    /// What each list of policies is compiled from, as found while one configuration is compiled.
    found: BTreeMap<Vec<String>, SetSources>,
    source: Option<Source>,
}

/// A compiled region.
#[derive(Debug)]
struct KnownRegion {
    version: u64,
    /// When one of its networks leaves, in ms since the Unix epoch.
    until_ms: u64,
    compiled: CompiledRegion,
}

type Source = (
    Table<PolicySpec>,
    Table<RegionSpec>,
    Table<JwtProviderSpec>,
    Table<ScriptSpec>,
    Table<WafRuleSetSpec>,
);

/// What a policy names, so that ten thousand rules are walked once for each revision.
#[derive(Debug)]
struct Names {
    revision: u64,
    by_kind: BTreeSet<(Kind, String)>,
}

impl PolicyStore {
    /// Takes over regions and providers from `config`; returns whether virtual servers may need a new compilation.
    pub(crate) fn take_up(
        &mut self,
        config: &Config,
        now_ms: u64,
        unseal: &crate::tls::Unseal,
    ) -> bool {
        self.found.clear();
        let is_same = !self.is_due(now_ms)
            && self.source.as_ref().is_some_and(
                |(policies, regions, providers, scripts, rule_sets)| {
                    scripts.is_same(&config.scripts)
                        && rule_sets.is_same(&config.waf_rule_sets)
                        && policies.is_same(&config.policies)
                        && regions.is_same(&config.regions)
                        && providers.is_same(&config.jwt_providers)
                },
            );
        if is_same {
            return false;
        }
        self.compile_regions(config, now_ms);
        let mut providers = BTreeMap::new();
        for resource in config.jwt_providers.iter() {
            let known = self.providers.remove(&resource.name);
            let slot = match known.filter(|slot| slot.uid == resource.uid) {
                Some(slot) => slot,
                None => Arc::new(ProviderSlot::new(&resource.name, &resource.uid)),
            };
            slot.apply(resource.revision, &resource.spec, &**unseal);
            providers.insert(resource.name.clone(), slot);
        }
        self.providers = providers;
        let uids: BTreeSet<&str> = config.policies.iter().map(|p| p.uid.as_str()).collect();
        self.names.retain(|uid, _| uids.contains(uid.as_str()));
        self.source = Some((
            config.policies.clone(),
            config.regions.clone(),
            config.jwt_providers.clone(),
            config.scripts.clone(),
            config.waf_rule_sets.clone(),
        ));
        true
    }

    /// Whether a network has left its region since the last [`take_up`](Self::take_up).
    pub(crate) fn is_due(&self, now_ms: u64) -> bool {
        self.regions.values().any(|region| region.until_ms <= now_ms)
    }

    /// A region as it is now.
    pub(crate) fn region(&self, name: &str) -> Option<CompiledRegion> {
        self.regions.get(name).map(|known| known.compiled.clone())
    }

    /// A value that changes whenever [`region`](Self::region) does.
    pub(crate) fn region_version(&self, name: &str) -> Option<(u64, u64)> {
        self.regions.get(name).map(|known| (known.version, known.until_ms))
    }

    /// The providers of tokens, by name.
    pub(crate) fn providers(&self) -> ProviderMap {
        Arc::new(self.providers.clone())
    }

    /// What `policies` would be compiled from, on a virtual server whose own filters have these identity headers.
    pub(crate) fn sources<'a>(
        &mut self,
        config: &Config,
        policies: &[String],
        identity_headers: impl Iterator<Item = &'a str>,
        pools: &BTreeMap<String, Arc<PoolSlot>>,
    ) -> SetSources {
        let mut sources = SetSources::default();
        if policies.is_empty() {
            return sources;
        }
        sources.identity_headers = identity_headers.map(str::to_owned).collect();
        if let Some(found) = self.found.get(policies) {
            return SetSources { identity_headers: sources.identity_headers, ..found.clone() };
        }
        let mut named = BTreeSet::new();
        for policy in policies.iter().filter_map(|name| config.policies.get(name)) {
            sources.policies.push((policy.uid.clone(), policy.revision));
            named.extend(self.names(policy).iter().cloned());
        }
        self.add_named(
            config,
            named.iter().map(|(kind, name)| (*kind, &**name)),
            pools,
            &mut sources,
        );
        self.found.insert(policies.to_vec(), sources.clone());
        sources
    }

    /// Adds the versions of the resources that rules reference.
    pub(crate) fn add_named<'a>(
        &self,
        config: &Config,
        named: impl Iterator<Item = (Kind, &'a str)>,
        pools: &BTreeMap<String, Arc<PoolSlot>>,
        sources: &mut SetSources,
    ) {
        for (kind, name) in named {
            match kind {
                Kind::Pool => sources.pools.extend(pools.get(name).map(|slot| slot.id)),
                Kind::Region => {
                    let region = config.regions.get(name);
                    let (version, until_ms) = self.region_version(name).unwrap_or_default();
                    sources.regions.extend(region.map(|r| (r.uid.clone(), version, until_ms)));
                }
                Kind::WafRuleSet => {
                    sources
                        .program_revisions
                        .extend(config.waf_rule_sets.get(name).map(|it| it.revision));
                }
                Kind::Script => {
                    let Some(script) = config.scripts.get(name) else { continue };
                    sources.program_revisions.push(script.revision);
                    let slots = script.spec.pools.iter().filter_map(|name| pools.get(name));
                    sources.pools.extend(slots.map(|slot| slot.id));
                }
                Kind::JwtProvider => {
                    let provider = config.jwt_providers.get(name);
                    sources.providers.extend(provider.map(|p| p.uid.clone()));
                }
                _ => {}
            }
        }
    }

    /// The compiled `policies`; none if the list is empty.
    pub(crate) fn set(
        &mut self,
        inputs: Inputs<'_>,
        policies: &[String],
        sources: &SetSources,
    ) -> Result<Option<Arc<PolicySet>>, String> {
        let Inputs { config, unseal, .. } = inputs;
        if policies.is_empty() {
            return Ok(None);
        }
        if let Some(set) = self.sets.get(sources) {
            return Ok(Some(Arc::clone(set)));
        }
        let (mut rules, mut parts) = (Vec::new(), Vec::new());
        for policy in policies.iter().filter_map(|name| config.policies.get(name)) {
            parts.push((policy.name.as_str().into(), rules.len()));
            let secrets = open(policy.spec.secrets_sealed.as_ref(), unseal);
            rules.extend(policy.spec.rules_with(&secrets).into_iter().map(|mut rule| {
                // Rate limits and splits use the name as a key, so it must be unique.
                rule.name = format!("{}/{}", policy.name, rule.name);
                rule.cover_path_info();
                rule
            }));
        }
        let spec = PolicySpec::new(rules);
        let mut policy = CompiledPolicy::compile(&spec, &self.regions_of(&spec))
            .map_err(|error| error.to_string())?;
        sources.identity_headers.iter().for_each(|name| policy.reserve_header(name));
        let set = self.assemble(inputs, (&spec, policy), |_| Layer::Server)?;
        let set = Arc::new(PolicySet { parts: parts.into(), ..set });
        self.sets.insert(sources.clone(), Arc::clone(&set));
        Ok(Some(set))
    }

    /// The regions that `spec` references.
    fn regions_of(&self, spec: &PolicySpec) -> Regions {
        let named = spec.references().into_iter().filter(|it| it.target.kind == Kind::Region);
        let known = named.filter_map(|it| self.regions.get_key_value(&it.target.name));
        known.map(|(name, known)| (name.as_str(), known.compiled.clone())).collect()
    }

    /// Adds the filters, pools and providers to the compiled rules of `spec`. `layer` gets a rule's position in it.
    fn assemble(
        &self,
        inputs: Inputs<'_>,
        (spec, policy): (&PolicySpec, CompiledPolicy),
        layer: impl Fn(usize) -> Layer,
    ) -> Result<PolicySet, String> {
        let (mut filters, first_rule) = (BTreeMap::new(), policy.rule_count() - spec.rules.len());
        for (position, rule) in spec.rules.iter().enumerate() {
            let compiled = inputs.compile(&rule.filters, layer(position));
            let compiled = compiled.map_err(|error| format!("rule {}: {error}", rule.name))?;
            filters.extend(compiled.map(|compiled| (first_rule + position, compiled)));
        }
        let named = spec.references().into_iter().map(|reference| reference.target);
        let providers = named.filter(|target| target.kind == Kind::JwtProvider);
        let providers = providers.filter_map(|target| {
            let slot = Arc::clone(self.providers.get(&target.name)?);
            Some((target.name, slot))
        });
        Ok(PolicySet {
            base: None,
            parts: Box::default(),
            secret_parameters: secret_parameters(spec),
            // A configuration whose references don't hold is never committed: none is missing.
            pools: policy
                .pools()
                .iter()
                .filter_map(|name| inputs.pools.get(&**name).cloned())
                .collect(),
            providers: providers.collect(),
            policy: Arc::new(policy),
            filters,
        })
    }

    /// Drops what no virtual server uses any more.
    pub(crate) fn forget_unused(&mut self) {
        self.sets.retain(|_, set| Arc::strong_count(set) > 1);
    }

    fn names(&mut self, policy: &Resource<PolicySpec>) -> &BTreeSet<(Kind, String)> {
        let walk = || {
            let references = policy.spec.references().into_iter();
            let by_kind = references.map(|r| (r.target.kind, r.target.name)).collect();
            Names { revision: policy.revision, by_kind }
        };
        let names = self.names.entry(policy.uid.clone()).or_insert_with(walk);
        if names.revision != policy.revision {
            *names = walk();
        }
        &names.by_kind
    }

    fn compile_regions(&mut self, config: &Config, now_ms: u64) {
        let mut regions = BTreeMap::new();
        for region in config.regions.iter() {
            let known = self.regions.remove(&region.name);
            // A block without a quorum leaves the revision as it is.
            let mut hasher = DefaultHasher::new();
            (region.revision, &region.spec.temporary).hash(&mut hasher);
            let version = hasher.finish();
            let is_same = |known: &KnownRegion| known.version == version && known.until_ms > now_ms;
            let known = known.filter(is_same).unwrap_or_else(|| KnownRegion {
                version,
                until_ms: region.spec.next_change_ms(now_ms).unwrap_or(u64::MAX),
                compiled: CompiledRegion::new(&region.spec, now_ms),
            });
            regions.insert(region.name.clone(), known);
        }
        self.regions = regions;
    }
}
