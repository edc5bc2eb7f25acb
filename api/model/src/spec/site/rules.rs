//! A site's protections, filters and routes as policy rules, so that one engine evaluates sites and policies.

use std::collections::{HashMap, HashSet};

use super::rollout::{Rollout, RolloutState};
use super::{Protection, Route, SiteSpec};
use crate::spec::policy::{Action, KeyPart, PolicyRule, PolicySpec};
use crate::spec::pool::cgi::FastCgiSettings;

/// The name of the rules that stand for a site's own `filters`. It is not valid as the name of a route.
const FILTERS_RULE: &str = "(filters)";
/// The same for the rule that splits the requests of the site's own pool during a rollout.
const ROLLOUT_RULE: &str = "(rollout)";

/// The rules of a site: first its protections, and then its routes, each after the protections that name it.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SiteRules {
    /// The rules.
    pub policy: PolicySpec,
    /// What each of them stands for.
    pub roles: Vec<RuleRole>,
    /// The position of a promoted rollout's split. Its stable pool keeps its sessions, although it has no share.
    pub promoted: Option<usize>,
    /// The position of an active rollout's split. Its first pool is the canary, and its second the stable pool.
    pub canary: Option<usize>,
    /// When the rollout of that split was started, in ms since the Unix epoch.
    pub rollout_started_at_ms: Option<u64>,
}

/// What a rule of a site stands for.
#[derive(Clone, Debug, PartialEq)]
pub enum RuleRole {
    /// A protection. An action other than `continue` means that it denies.
    Protection {
        /// Whether its condition is a list of `when` and the negation of `except`.
        has_exception: bool,
    },
    /// A protection of the route that follows, or of the requests that are left. It is evaluated in order, like a route.
    RouteProtection,
    /// A route.
    Route {
        /// The settings that replace those of a FastCGI pool.
        fastcgi: Option<Box<FastCgiSettings>>,
    },
    /// A route after which routing starts over.
    Rematch,
}

impl SiteSpec {
    /// Its protections and enabled routes, as rules.
    pub fn rules(&self) -> SiteRules {
        let mut filters = self.filters.clone();
        let everywhere = Protection::take_from(&mut filters, FILTERS_RULE);
        let mut protections: Vec<_> = self.protections.iter().collect();
        protections.sort_by_key(|it| (stage(it), &it.name));
        let of_routes: Vec<_> = protections.extract_if(.., |it| it.depends_on_routes()).collect();
        let mut by_route = HashMap::<&str, Vec<&Protection>>::new();
        let is_final = |it: &&Route| it.enabled && it.action != Action::Continue;
        for protection in &of_routes {
            let exempt: HashSet<_> = protection.except_routes.iter().collect();
            let others = self
                .routes
                .iter()
                .filter(|_| !exempt.is_empty())
                .filter(is_final)
                .map(|it| &it.name);
            for name in protection.routes.iter().chain(others.filter(|it| !exempt.contains(it))) {
                by_route.entry(name).or_default().push(protection);
            }
        }
        // These protect the requests that no route serves.
        let has_rest = !self.routes.iter().filter(is_final).any(|it| it.when.is_none());
        let last = of_routes.iter().filter(|it| has_rest && !it.except_routes.is_empty());
        let last = last.map(|it| (it.to_rule_for(None), RuleRole::RouteProtection));
        protections.extend(Some(&everywhere).filter(|it| !it.is_empty()));
        let protections = protections.into_iter().map(|protection| {
            let mut rule = protection.to_rule();
            rule.widen_script_paths();
            (rule, RuleRole::Protection { has_exception: protection.except.is_some() })
        });
        let own = (!filters.is_empty()).then(|| {
            let rule = PolicyRule { filters, ..PolicyRule::new(FILTERS_RULE, None) };
            (rule, RuleRole::Route { fastcgi: None })
        });
        let routes = self.routes.iter().filter(|route| route.enabled).flat_map(|route| {
            let mut rule = route.to_rule();
            rule.cover_path_info();
            let protections = by_route.get(route.name.as_str()).into_iter().flatten();
            let protections = protections
                .map(|it| (it.to_rule_for(rule.when.as_ref()), RuleRole::RouteProtection));
            let role = match route.rematch {
                true => RuleRole::Rematch,
                false => RuleRole::Route { fastcgi: route.fastcgi.clone() },
            };
            Vec::from_iter(protections).into_iter().chain([(rule, role)])
        });
        let (rules, roles) = protections.chain(own).chain(routes).chain(last).unzip();
        let mut rules = SiteRules {
            policy: PolicySpec::new(rules),
            roles,
            promoted: None,
            canary: None,
            rollout_started_at_ms: None,
        };
        self.rollout.iter().for_each(|rollout| rules.add_rollout(rollout));
        rules
    }
}

impl SiteRules {
    fn add_rollout(&mut self, rollout: &Rollout) {
        let (Some(split), rules) = (rollout.split(), &mut self.policy.rules) else { return };
        if rollout.settings.route.is_none() {
            rules.push(PolicyRule::new(ROLLOUT_RULE, None));
            self.roles.push(RuleRole::Route { fastcgi: None });
        }
        let name = rollout.settings.route.as_deref().unwrap_or(ROLLOUT_RULE);
        let mut all = rules.iter().zip(&self.roles);
        let target = all
            .position(|(rule, role)| rule.name == name && matches!(role, RuleRole::Route { .. }));
        if let Some(position) = target {
            rules[position].action = split;
            self.promoted = (rollout.state == RolloutState::Promoted).then_some(position);
            self.canary = rollout.state.is_active().then_some(position);
            self.rollout_started_at_ms = rollout.started_at_ms;
        }
    }
}

/// Limits that count every request come before the token checks, and limits by a claim after them.
fn stage(protection: &Protection) -> u8 {
    let mut key = protection.rate_limits.iter().flat_map(|limit| &limit.key);
    match protection.require_jwt {
        Some(_) => 1,
        None if key.any(|part| matches!(part, KeyPart::Claim(_))) => 2,
        None => 0,
    }
}
