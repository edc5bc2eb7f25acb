//! Compiles the protections and routes of a site.

use std::sync::Arc;

use ballast_filters::Layer;
use ballast_model::Sealed;
use ballast_model::spec::site::{RuleRole, SiteRules};
use ballast_policy::{Closure, CompiledPolicy};

use super::{PolicySet, PolicyStore, open};
use crate::filters::Inputs;

impl PolicyStore {
    /// The rules of the site with that `key`, after those of `base`. None if no request needs any.
    pub(crate) fn site_set(
        &self,
        inputs: Inputs<'_>,
        (key, mut rules, secrets): (&str, SiteRules, Option<&Sealed>),
        base: Option<&Arc<PolicySet>>,
        closure: Option<Closure>,
    ) -> Result<Option<Arc<PolicySet>>, String> {
        if rules.roles.is_empty() && base.is_none() && closure.is_none() {
            return Ok(None);
        }
        if secrets.is_some() {
            rules.policy.rules = rules.policy.rules_with(&open(secrets, inputs.unseal));
        }
        rules.policy.rules.iter_mut().for_each(|rule| rule.name = format!("{key}/{}", rule.name));
        let (shared, regions) =
            (base.map(|it| Arc::clone(&it.policy)), self.regions_of(&rules.policy));
        let policy = CompiledPolicy::compile_site(key, shared, &rules, closure, &regions);
        let policy = policy.map_err(|error| error.to_string())?;
        let mut set =
            self.assemble(inputs, (&rules.policy, policy), |at| match rules.roles[at] {
                // A site has fewer than 2^16 rules.
                RuleRole::Protection { .. } | RuleRole::RouteProtection => {
                    Layer::Protection(at as u16)
                }
                _ => Layer::Site,
            })?;
        set.parts = Box::new([(key.into(), base.map_or(0, |it| it.policy.rule_count()))]);
        if let Some(base) = base {
            // The configuration may have moved on since `base` was compiled, and lack some of its pools.
            let own = set.policy.pools().iter().skip(base.pools.len());
            let own = own.filter_map(|name| inputs.pools.get(&**name));
            set.pools = base.pools.iter().chain(own).cloned().collect();
            set.secret_parameters.extend(base.secret_parameters.iter().cloned());
            set.base = Some(Arc::clone(base));
        }
        Ok(Some(Arc::new(set)))
    }
}
