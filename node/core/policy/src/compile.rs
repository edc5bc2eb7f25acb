//! From what was declared to what can be evaluated.
//!
//! What validation has let through compiles; the errors here are for policies that have not been
//! validated, or that name a region that is gone.

use std::collections::BTreeMap;
use std::sync::Arc;

use ballast_model::Persistence;
use ballast_model::spec::policy::{
    self as spec, Action, PolicySpec, RegionSpec, RequestTimeouts, RequireJwt, Respond,
};
use ballast_model::spec::pool::cgi::FastCgiSettings;
use ballast_model::spec::site::RuleRole;
use rustc_hash::FxHashMap;

use crate::cidr::AddressSet;
use crate::condition::Condition;
use crate::decision::{Limit, Overrides};
use crate::edits::{self, HeaderEdit};
use crate::fields::SeenFields;
use crate::index::Index;
use crate::parameters::AuthFilters;
use crate::site::Site;
use crate::split::Split;
use crate::template::Scope;
use crate::variables::Assignment;
use crate::write::{Redirect, Rewrite};

/// Most memory that one compiled regular expression may take, in bytes. The cost that validation
/// allows stays far below.
pub(crate) const REGEX_MAX_BYTES: usize = 8 << 20;
/// What each thread may remember of where an expression has led it, in bytes: input can fill it.
pub(crate) const REGEX_CACHE_MAX_BYTES: usize = 256 << 10;

/// A policy that can be evaluated; immutable.
#[derive(Debug)]
pub struct CompiledPolicy {
    pub(crate) rules: Box<[Rule]>,
    pub(crate) index: Index,
    pools: Box<[Box<str>]>,
    fields: SeenFields,
    looks_at_paths: bool,
    /// Whether a rule requires a JWT or has an authentication filter.
    pub(crate) authenticates: bool,
    /// The response to a request whose variables are too large.
    pub(crate) too_large: Respond,
    /// The position of the first of `rules`. In a site, the virtual server's rules come before them.
    pub(crate) first_rule: u32,
    pub(crate) site: Option<Site>,
}

/// Which of [`CompiledPolicy::pools`] is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PoolIndex(pub u32);

/// Why a policy can't be compiled.
#[derive(Debug, thiserror::Error)]
pub enum CompileError {
    /// A regular expression that is none, or is too large.
    #[error("cannot compile regular expression {pattern:?}")]
    Regex {
        /// The expression.
        pattern: String,
        /// What is wrong with it.
        #[source]
        source: Box<regex::Error>,
    },
    /// A secret without a value.
    #[error(
        "secret {name:?} is missing or cannot be decrypted; set it again in the policy's secrets"
    )]
    Secret {
        /// Its name.
        name: String,
    },
    /// A template with a `$` that has no meaning.
    #[error("template {text:?} {why}")]
    Template {
        /// The template.
        text: String,
        /// What is wrong with it.
        why: String,
    },
    /// A region that does not exist.
    #[error("region {name:?} does not exist")]
    UnknownRegion {
        /// Its name.
        name: String,
    },
}

/// A region's name and what is in it.
pub(crate) type Region = (Box<str>, Arc<AddressSet>);

/// Regions by name, compiled once for all policies.
#[derive(Clone, Debug, Default)]
pub struct Regions(BTreeMap<Box<str>, Arc<AddressSet>>);

/// A compiled region; clones share it.
#[derive(Clone, Debug)]
pub struct CompiledRegion(Arc<AddressSet>);

impl CompiledRegion {
    /// Compiles a region with the networks that it has at that time, in ms since the Unix epoch.
    pub fn new(region: &RegionSpec, now_ms: u64) -> Self {
        let networks: Vec<_> = region.networks(now_ms).collect();
        Self(Arc::new(AddressSet::new(&networks)))
    }

    /// Whether `address` is in the region.
    pub fn contains(&self, address: std::net::IpAddr) -> bool {
        self.0.contains(address)
    }
}

impl<'a> FromIterator<(&'a str, CompiledRegion)> for Regions {
    fn from_iter<I: IntoIterator<Item = (&'a str, CompiledRegion)>>(regions: I) -> Self {
        Self(regions.into_iter().map(|(name, region)| (name.into(), region.0)).collect())
    }
}

impl Regions {
    /// Compiles regions, with all their networks.
    pub fn new<'a>(regions: impl IntoIterator<Item = (&'a str, &'a RegionSpec)>) -> Self {
        regions.into_iter().map(|(name, region)| (name, CompiledRegion::new(region, 0))).collect()
    }

    pub(crate) fn find(&self, names: &[String]) -> Result<Vec<Region>, CompileError> {
        let find = |name: &String| match self.0.get_key_value(name.as_str()) {
            Some((name, region)) => Ok((name.clone(), Arc::clone(region))),
            None => Err(CompileError::UnknownRegion { name: name.clone() }),
        };
        names.iter().map(find).collect()
    }
}

/// A compiled rule: no larger than a line of the cache, since of many rules each is a miss. What few
/// rules have, and what the index mostly answers, stands apart.
#[derive(Debug)]
pub(crate) struct Rule {
    pub(crate) name: Box<str>,
    pub(crate) when: Option<Box<Condition>>,
    /// Whether the index finds it exactly when its condition holds.
    pub(crate) is_settled: bool,
    pub(crate) guarding: crate::site::Guarding,
    pub(crate) auth: AuthFilters,
    pub(crate) extras: Option<Box<Extras>>,
    pub(crate) action: RuleAction,
}

/// What a rule does besides its action.
#[derive(Debug)]
pub(crate) struct Extras {
    pub(crate) allow_sources: Option<AddressSet>,
    pub(crate) deny_regions: Vec<Region>,
    pub(crate) limits: Vec<Limit>,
    pub(crate) require_jwt: Option<RequireJwt>,
    pub(crate) request_edits: Vec<HeaderEdit>,
    pub(crate) response_edits: Vec<HeaderEdit>,
    pub(crate) rewrite: Option<Rewrite>,
    pub(crate) mirror: Option<(PoolIndex, u8)>,
    pub(crate) persistence: Option<Persistence>,
    pub(crate) timeouts: RequestTimeouts,
    pub(crate) queue_priority: Option<i8>,
    pub(crate) variables: Vec<Assignment>,
    pub(crate) overrides: Overrides,
    pub(crate) fastcgi: Option<Arc<FastCgiSettings>>,
}

/// A compiled [`Action`].
#[derive(Debug)]
pub(crate) enum RuleAction {
    Continue,
    Pool(PoolIndex),
    Split(Box<Split>),
    Redirect(Box<Redirect>),
    Respond(Box<Respond>),
    Close,
    Stop,
    /// The routes of a site start over with the rewritten path.
    Rematch,
}

impl CompiledPolicy {
    /// Compiles a policy that validation has let through.
    ///
    /// # Errors
    /// A region that does not exist; a regular expression or template that validation would have
    /// refused.
    pub fn compile(policy: &PolicySpec, regions: &Regions) -> Result<Self, CompileError> {
        Self::compile_after(None, policy, &[], regions)
    }

    /// Compiles rules that follow those of `base`. `roles` is empty unless they are a site's.
    pub(crate) fn compile_after(
        base: Option<&Self>,
        policy: &PolicySpec,
        roles: &[RuleRole],
        regions: &Regions,
    ) -> Result<Self, CompileError> {
        let mut pools = Pools::default();
        base.iter().flat_map(|it| it.pools()).for_each(|name| _ = pools.index(name));
        // A policy has fewer than 2^32 rules.
        let first_rule = base.map_or(0, |it| it.rules.len() as u32);
        let rules = policy.rules.iter().enumerate().map(|(i, rule)| {
            let scope = Scope { rule: first_rule + i as u32, path_regex: rule.path_regex() };
            Rule::compile(rule, roles.get(i), scope, regions, &mut pools)
        });
        let mut rules = rules.collect::<Result<Box<[Rule]>, _>>()?;
        // The index must not find protections, which are checked apart from the routes.
        let never = spec::Condition::Any(Vec::new());
        let (index, settled) =
            Index::new(policy.rules.iter().enumerate().map(|(i, rule)| match roles.get(i) {
                Some(RuleRole::Protection { .. }) => Some(&never),
                _ => rule.when.as_ref(),
            }));
        let last_rule = (first_rule + rules.len() as u32).saturating_sub(1);
        for (rule, is_settled) in rules.iter_mut().zip(settled) {
            rule.is_settled = is_settled;
            rule.extras
                .iter_mut()
                .flat_map(|it| &mut it.limits)
                .for_each(|it| it.last_rule = last_rule);
        }
        Ok(Self {
            rules,
            index,
            first_rule,
            site: None,
            pools: pools.names.into(),
            fields: base.map(|it| it.fields.clone()).unwrap_or_default().with(&policy.rules),
            looks_at_paths: policy.looks_at_paths() || base.is_some_and(Self::looks_at_paths),
            authenticates: policy
                .rules
                .iter()
                .any(|it| it.require_jwt.is_some() || it.filters.authenticates()),
            too_large: Respond {
                body: "policy variables are too large\n".into(),
                ..Respond::new(431)
            },
        })
    }

    /// The rule at a position that a decision of this policy holds.
    pub(crate) fn rule(&self, at: u32) -> &Rule {
        match (at.checked_sub(self.first_rule), self.base()) {
            (None, Some(base)) => &base.rules[at as usize],
            (own, _) => &self.rules[own.unwrap_or(at) as usize],
        }
    }

    /// The number of its rules, including those that come before a site's.
    pub fn rule_count(&self) -> usize {
        self.first_rule as usize + self.rules.len()
    }

    /// Whether a rule goes by paths, or changes them.
    pub fn looks_at_paths(&self) -> bool {
        self.looks_at_paths
    }

    /// The header fields that it looks at.
    pub fn fields(&self) -> &SeenFields {
        &self.fields
    }

    /// Keeps clients from sending `name`, an identity header of the virtual server's own filters, to members.
    pub fn reserve_header(&mut self, name: &str) {
        self.fields.reserve(name);
    }

    /// The names of the pools that its decisions speak of, each once.
    pub fn pools(&self) -> &[Box<str>] {
        &self.pools
    }

    /// The name of a pool.
    pub fn pool(&self, index: PoolIndex) -> &str {
        self.pools.get(index.0 as usize).map_or("", |name| name)
    }
}

#[derive(Default)]
pub(crate) struct Pools {
    names: Vec<Box<str>>,
    by_name: FxHashMap<Box<str>, PoolIndex>,
}

impl Pools {
    pub(crate) fn index(&mut self, name: &str) -> PoolIndex {
        if let Some(index) = self.by_name.get(name) {
            return *index;
        }
        // Fewer than 2^32: each takes memory in the declaration.
        let index = PoolIndex(self.names.len() as u32);
        self.names.push(name.into());
        self.by_name.insert(name.into(), index);
        index
    }
}

impl Rule {
    fn compile(
        rule: &spec::PolicyRule,
        role: Option<&RuleRole>,
        scope: Scope<'_>,
        regions: &Regions,
        pools: &mut Pools,
    ) -> Result<Self, CompileError> {
        let when =
            rule.when.as_ref().map(|when| Condition::compile(when, regions, pools)).transpose()?;
        let action = match &rule.action {
            _ if role == Some(&RuleRole::Rematch) => RuleAction::Rematch,
            Action::Continue => RuleAction::Continue,
            Action::Close => RuleAction::Close,
            Action::Stop => RuleAction::Stop,
            Action::Pool(name) => RuleAction::Pool(pools.index(name)),
            Action::Split(split) => {
                let index = |name: &str| pools.index(name);
                RuleAction::Split(Box::new(Split::new(&rule.name, split, index)))
            }
            Action::Redirect(redirect) => {
                RuleAction::Redirect(Box::new(Redirect::compile(redirect, scope)?))
            }
            Action::Respond(respond) => RuleAction::Respond(Box::new(respond.clone())),
        };
        // Named one by one, so that a new field can't be forgotten here.
        let spec::PolicyRule {
            filters: _,
            name: _,
            when: _,
            action: _,
            allow_sources,
            deny_regions,
            rate_limits,
            require_jwt,
            request_headers,
            response_headers,
            rewrite,
            mirror,
            persistence,
            timeouts,
            queue_priority,
            variables,
            body_max_bytes,
            access_log,
            keep_alive,
        } = rule;
        let fastcgi = match role {
            Some(RuleRole::Route { fastcgi }) => fastcgi.clone().map(Arc::from),
            _ => None,
        };
        let has_extras = !(allow_sources.is_empty()
            && fastcgi.is_none()
            && deny_regions.is_empty()
            && rate_limits.is_empty()
            && require_jwt.is_none()
            && request_headers.is_empty()
            && response_headers.is_empty()
            && rewrite.is_none()
            && mirror.is_none()
            && persistence.is_none()
            && timeouts.is_empty()
            && variables.is_empty()
            && body_max_bytes.is_none()
            && access_log.is_none()
            && keep_alive.is_none()
            && queue_priority.is_none());
        let extras =
            has_extras.then(|| Extras::compile(rule, scope, regions, pools)).transpose()?;
        let (when, extras) =
            (when.map(Box::new), extras.map(|it| Box::new(Extras { fastcgi, ..it })));
        Ok(Self {
            name: rule.name.as_str().into(),
            when,
            is_settled: false,
            guarding: crate::site::Guarding::of(rule),
            auth: AuthFilters::of(&rule.filters),
            extras,
            action,
        })
    }
}

impl Extras {
    fn compile(
        rule: &spec::PolicyRule,
        scope: Scope<'_>,
        regions: &Regions,
        pools: &mut Pools,
    ) -> Result<Self, CompileError> {
        let limits = rule.rate_limits.iter().enumerate();
        let variables = rule.variables.iter().map(|it| Assignment::compile(it, scope));
        Ok(Self {
            allow_sources: (!rule.allow_sources.is_empty())
                .then(|| AddressSet::new(&rule.allow_sources)),
            deny_regions: regions.find(&rule.deny_regions)?,
            limits: limits.map(|(i, limit)| Limit::new(rule, i, limit)).collect(),
            require_jwt: rule.require_jwt.clone(),
            request_edits: edits::compile(&rule.request_headers, scope)?,
            response_edits: edits::compile(&rule.response_headers, scope)?,
            rewrite: rule.rewrite.as_ref().map(|it| Rewrite::compile(it, scope)).transpose()?,
            mirror: rule.mirror.as_ref().map(|m| (pools.index(&m.pool), m.percent)),
            persistence: rule.persistence.clone(),
            timeouts: rule.timeouts,
            queue_priority: rule.queue_priority,
            fastcgi: None,
            variables: variables.collect::<Result<_, _>>()?,
            overrides: Overrides {
                body_max_bytes: rule.body_max_bytes,
                access_log: rule.access_log,
                keep_alive: rule.keep_alive,
            },
        })
    }
}

/// Compiles a regular expression: over bytes, with ASCII classes, in linear time.
pub(crate) fn regex(pattern: &str) -> Result<regex::bytes::Regex, CompileError> {
    let built = regex::bytes::RegexBuilder::new(pattern)
        .unicode(false)
        .size_limit(REGEX_MAX_BYTES)
        .dfa_size_limit(REGEX_CACHE_MAX_BYTES)
        .build();
    built.map_err(|error| CompileError::Regex {
        pattern: pattern.to_owned(),
        source: Box::new(error),
    })
}

#[cfg(test)]
mod tests;
