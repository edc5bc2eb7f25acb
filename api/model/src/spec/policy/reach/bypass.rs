//! Finds requests that reach what a rule protects without passing that rule.
//!
//! ```text
//! routing:  host a.test → pool      then   /admin → JWT       a.test/admin is routed first
//! rewrite:  /v1 → /api              and    /api/admin → JWT   /v1/admin matches no guard
//! ```
//!
//! This is a heuristic. Layouts that are usually meant as exceptions are not reported: an earlier rule for the
//! protected path or a part of it, for certain client addresses, or for CORS preflights. A rule for the
//! protected path is an exception only within the policy that authenticates.

use super::{Analysis, Paths, host_within};
use crate::spec::filters::{FilterName, Filters};
use crate::spec::policy::{
    Action, Condition, PathMatch, PathRewrite, Piece, PolicyRule, Rewrite, Template, Variable,
};

/// Most alternatives of one condition that are examined.
const TERM_MAX_COUNT: usize = 16;
/// The steps that building and examining one [`Term`] counts as.
const TERM_STEPS: usize = 100;
/// Stands for the virtual server's pool in [`pools`].
const DEFAULT_POOL: &str = "";

/// A way around a guard. Rules are given by their positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bypass {
    pub(crate) guard: usize,
    pub(crate) by: usize,
    pub(crate) cause: Cause,
}

/// How requests get around a guard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// An earlier rule sends them to a pool.
    Routing,
    /// A rule rewrites them to the protected path or host; conditions see the original request.
    Rewrite,
    /// A later rule replaces or disables the guard's filter, and with it the allow list.
    Replacement,
}

/// Conditions that all hold. Each is a single condition or a negation.
type Term<'a> = Vec<&'a Condition>;

/// Rules in order, and the pool for requests that none of them routes, if that is known.
#[derive(Clone, Copy)]
struct Rules<'a> {
    list: &'a [&'a PolicyRule],
    default_pool: Option<&'a str>,
}

impl Analysis {
    /// For each guard, the first rule of each [`Cause`] that bypasses it.
    pub(crate) fn bypasses(
        &mut self,
        list: &[&PolicyRule],
        default_pool: Option<&str>,
    ) -> Vec<Bypass> {
        if !self.spend(list.len()) || !list.iter().any(|rule| protects(rule)) {
            return Vec::new();
        }
        let rules = Rules { list, default_pool };
        let terms: Vec<_> = list.iter().map(|rule| terms_of(rule.when.as_ref())).collect();
        let mut found = Vec::new();
        for guard in (0..list.len()).filter(|at| protects(list[*at])) {
            for cause in [Cause::Routing, Cause::Rewrite, Cause::Replacement] {
                if !self.spend(list.len()) {
                    return found;
                }
                let is_candidate = |by: &usize| match cause {
                    Cause::Routing => *by < guard && !pools(list[*by]).is_empty(),
                    Cause::Rewrite => list[*by].rewrite.is_some(),
                    Cause::Replacement => *by > guard && drops_allow_list(list[*by], list[guard]),
                };
                let by = (0..list.len()).filter(is_candidate).find(|by| {
                    let bypass = Bypass { guard, by: *by, cause };
                    let mut pairs =
                        terms[guard].iter().flat_map(|a| terms[*by].iter().map(move |b| (a, b)));
                    pairs.any(|(guarded, matched)| {
                        self.spend(1)
                            && match cause {
                                Cause::Routing => {
                                    self.routes_around(rules, bypass, guarded, matched)
                                }
                                Cause::Replacement => self.overrides(rules, *by, guarded, matched),
                                Cause::Rewrite => {
                                    self.rewrites_into(rules, bypass, guarded, matched)
                                }
                            }
                    })
                });
                found.extend(by.map(|by| Bypass { guard, by, cause }));
            }
        }
        found
    }

    /// For each rule that authenticates, the first rule of an earlier policy that routes some of its requests.
    /// `policies` names the policy of each rule.
    pub(crate) fn routed_by_earlier_policy(
        &mut self,
        list: &[&PolicyRule],
        policies: &[&str],
    ) -> Vec<Bypass> {
        let rules = Rules { list, default_pool: None };
        let services = list.iter().filter_map(|rule| rule.filters.forward_auth.as_ref());
        let services: Vec<_> = services.map(|it| it.pool.as_str()).collect();
        let mut found = Vec::new();
        for (guard, rule) in list.iter().enumerate() {
            if rule.require_jwt.is_none() && !rule.filters.authenticates() {
                continue;
            }
            if !self.spend(guard) {
                break;
            }
            let (own, guarded) = (pools(rule), terms_of(rule.when.as_ref()));
            let is_candidate = |by: &usize| {
                let other = pools(list[*by]);
                // The sign-in pages must be open, and a guard with its own pool protects only that pool.
                policies[*by] != policies[guard]
                    && other.iter().any(|pool| !services.contains(pool))
                    && (own.is_empty() || overlap(&own, &other))
            };
            let by = (0..guard).filter(is_candidate).find(|by| {
                let terms = terms_of(list[*by].when.as_ref());
                terms.iter().filter(|term| term.iter().copied().all(is_for_anyone)).any(|matched| {
                    guarded.iter().any(|guarded| {
                        let request = self.join(guarded.iter().chain(matched).copied());
                        request
                            .is_some_and(|it| self.unguarded_route(rules, &it, rule) == Some(*by))
                    })
                })
            });
            found.extend(by.map(|by| Bypass { guard, by, cause: Cause::Routing }));
        }
        found
    }

    /// Whether the rule at `by` runs for guarded requests, and is not just an exception for some of them.
    fn overrides(
        &mut self,
        rules: Rules<'_>,
        by: usize,
        guarded: &Term<'_>,
        matched: &Term<'_>,
    ) -> bool {
        let Some(request) = self.join(guarded.iter().chain(matched).copied()) else { return false };
        let [guarded, matched] =
            [guarded, matched].map(|term| Condition::All(term.iter().copied().cloned().collect()));
        let is_exception = self.implies(&matched, &guarded) && !self.implies(&guarded, &matched);
        let mut finals = rules.list[..by].iter().filter(|rule| !rule.action.is_continue());
        !is_exception
            && !finals.any(|rule| self.matches_all(rule, &request))
            && !self.is_exhausted()
    }

    fn routes_around(
        &mut self,
        rules: Rules<'_>,
        Bypass { guard, by, .. }: Bypass,
        guarded: &Term<'_>,
        matched: &Term<'_>,
    ) -> bool {
        let Some(path) = path_of(guarded).map(Paths::around) else { return false };
        let is_broader = |condition: &&Condition| match condition {
            Condition::Path(other) => Paths::within(other)
                .is_some_and(|other| other.covers(&path) && !path.covers(&other)),
            other => is_for_anyone(other),
        };
        if path.is_everything() || !matched.iter().all(is_broader) {
            return false;
        }
        // Another host with its own pool is another site. A canary by header or cookie is the same site.
        let [own, other] =
            [guard, by].map(|at| match (&rules.list[at].action, rules.default_pool) {
                (Action::Stop, Some(pool)) => vec![pool],
                _ => pools(rules.list[at]),
            });
        let is_by_host = matched.iter().any(|it| matches!(it, Condition::Host(_)));
        if is_by_host && !own.is_empty() && !overlap(&own, &other) {
            return false;
        }
        let Some(request) = self.join(guarded.iter().chain(matched).copied()) else { return false };
        self.unguarded_route(rules, &request, rules.list[guard]) == Some(by)
    }

    fn rewrites_into(
        &mut self,
        rules: Rules<'_>,
        Bypass { guard, by, .. }: Bypass,
        guarded: &Term<'_>,
        matched: &Term<'_>,
    ) -> bool {
        let Some(rewrite) = &rules.list[by].rewrite else { return false };
        let Some(original) = before_rewrite(guarded, rewrite) else { return false };
        let Some(request) = self.join(original.iter().chain(matched.iter().copied())) else {
            return false;
        };
        let route = self.unguarded_route(rules, &request, rules.list[guard]);
        let Some(route) = route.filter(|route| *route >= by) else { return false };
        let direct = Condition::All(guarded.iter().copied().cloned().collect());
        let direct = (rules.list.iter())
            .position(|rule| !pools(rule).is_empty() && self.matches_all(rule, &direct));
        let pools_at = |at: Option<usize>| match at.and_then(|at| rules.list.get(at)) {
            Some(rule) if rule.action != Action::Stop => pools(rule),
            _ => rules.default_pool.into_iter().collect(),
        };
        let (reached, protected) = (pools_at(Some(route)), pools_at(direct));
        if reached.is_empty() == protected.is_empty() {
            return reached.is_empty() || overlap(&reached, &protected);
        }
        // One of both is an unknown default pool. Stripping a prefix usually mounts another application.
        !rewrite.path.as_ref().and_then(prefixes).is_some_and(|(_, to)| to.is_empty())
    }

    /// The requests that match all of `conditions`; none if there are known to be none.
    fn join<'a>(&mut self, conditions: impl Iterator<Item = &'a Condition>) -> Option<Condition> {
        let term: Term<'_> = conditions.collect();
        if !self.spend(TERM_STEPS) {
            return None;
        }
        let all = Condition::All(term.iter().copied().cloned().collect());
        let is_empty = term.iter().any(|one| match one {
            Condition::Not(other) => self.implies(&all, other),
            _ => term.iter().any(|other| self.excludes(one, other)),
        });
        (!is_empty).then_some(all)
    }

    /// The position of the rule that sends `request` to a pool, or the number of rules for the default pool. None if the
    /// request is answered, or checked as `guard` would check it.
    fn unguarded_route(
        &mut self,
        rules: Rules<'_>,
        request: &Condition,
        guard: &PolicyRule,
    ) -> Option<usize> {
        for (at, rule) in rules.list.iter().enumerate() {
            let is_match = self.matches_all(rule, request);
            if self.is_exhausted() || (is_match && replaces(rule, guard)) {
                return None;
            }
            if is_match && !rule.action.is_continue() {
                return (!pools(rule).is_empty()).then_some(at);
            }
        }
        Some(rules.list.len())
    }

    fn matches_all(&mut self, rule: &PolicyRule, request: &Condition) -> bool {
        self.spend(1) && rule.when.as_ref().is_none_or(|when| self.implies(request, when))
    }
}

fn protects(rule: &PolicyRule) -> bool {
    is_access_control(rule) || defenses(rule).contains(&true)
}

/// Whether the rule has a rate limit, a WAF and a challenge.
fn defenses(rule: &PolicyRule) -> [bool; 3] {
    [!rule.rate_limits.is_empty(), rule.filters.waf.is_some(), rule.filters.challenge.is_some()]
}

/// Whether the rule decides who gets access. A rate limit does not.
fn is_access_control(rule: &PolicyRule) -> bool {
    rule.require_jwt.is_some()
        || rule.filters.authenticates()
        || !rule.allow_sources.is_empty()
        || !rule.deny_regions.is_empty()
        || rule.action == Action::Close
        || matches!(&rule.action, Action::Respond(it) if matches!(it.status, 401 | 403 | 404))
}

/// Whether any client can send an ordinary request that matches the condition.
fn is_for_anyone(condition: &Condition) -> bool {
    match condition {
        Condition::Method(list) => list.iter().any(|it| !it.eq_ignore_ascii_case("OPTIONS")),
        Condition::Source(list) => list.iter().any(|it| it.prefix_length() == 0),
        Condition::Region(_) | Condition::ClientCertificate(_) | Condition::Port(_) => false,
        _ => true,
    }
}

/// For each authentication filter that `rule` configures: whether it has an allow list.
fn allow_lists(rule: &PolicyRule) -> [(FilterName, Option<bool>); 3] {
    let Filters { basic_auth, api_key, forward_auth, .. } = &rule.filters;
    [
        (FilterName::BasicAuth, basic_auth.as_ref().map(|it| it.allowed_users.is_some())),
        (FilterName::ApiKey, api_key.as_ref().map(|it| it.allowed_keys.is_some())),
        (FilterName::ForwardAuth, forward_auth.as_ref().map(|it| it.allowed_users.is_some())),
    ]
}

fn has_allow_list(rule: &PolicyRule) -> bool {
    allow_lists(rule).iter().any(|(_, has_list)| *has_list == Some(true))
}

/// Whether `rule` disables a filter for which `guard` has an allow list, or configures it without one.
fn drops_allow_list(rule: &PolicyRule, guard: &PolicyRule) -> bool {
    allow_lists(guard).into_iter().zip(allow_lists(rule)).any(|((name, had), (_, has))| {
        had == Some(true) && (has == Some(false) || rule.filters.disable.contains(&name))
    })
}

/// Whether `rule` checks requests well enough that they need not pass `guard`.
fn replaces(rule: &PolicyRule, guard: &PolicyRule) -> bool {
    if !is_access_control(guard) {
        return defenses(guard).into_iter().zip(defenses(rule)).all(|(wanted, has)| has || !wanted);
    }
    if !guard.allow_sources.is_empty() {
        return !rule.allow_sources.is_empty();
    }
    if has_allow_list(guard) && rule.filters.authenticates() {
        return has_allow_list(rule);
    }
    match (&rule.require_jwt, &guard.require_jwt) {
        (Some(has), Some(wanted)) if has.provider == wanted.provider => {
            wanted.scopes.iter().all(|scope| has.scopes.contains(scope))
                && wanted.claims.iter().all(|(name, claim)| has.claims.get(name) == Some(claim))
        }
        (Some(_), _) => true,
        (None, _) if rule.filters.authenticates() => true,
        (None, Some(_)) => false,
        (None, None) if guard.filters.authenticates() => false,
        (None, None) => {
            !guard.deny_regions.is_empty()
                && guard.deny_regions.iter().all(|region| rule.deny_regions.contains(region))
        }
    }
}

fn pools(rule: &PolicyRule) -> Vec<&str> {
    match &rule.action {
        Action::Pool(pool) => vec![pool],
        Action::Stop => vec![DEFAULT_POOL],
        Action::Split(split) => split.pools.iter().map(|it| it.pool.as_str()).collect(),
        Action::Continue | Action::Close | Action::Redirect(_) | Action::Respond(_) => Vec::new(),
    }
}

fn overlap(one: &[&str], other: &[&str]) -> bool {
    one.iter().any(|pool| other.contains(pool))
}

/// The first alternatives of a condition (its disjunctive normal form).
fn terms_of(when: Option<&Condition>) -> Vec<Term<'_>> {
    match when {
        None => vec![Vec::new()],
        Some(Condition::Any(list)) => {
            list.iter().flat_map(|it| terms_of(Some(it))).take(TERM_MAX_COUNT).collect()
        }
        Some(Condition::All(list)) => list.iter().fold(vec![Vec::new()], |terms, part| {
            let parts = terms_of(Some(part));
            let joined = terms.iter().flat_map(|a| parts.iter().map(move |b| [&a[..], b].concat()));
            joined.take(TERM_MAX_COUNT).collect()
        }),
        Some(single) => vec![vec![single]],
    }
}

fn path_of<'a>(term: &Term<'a>) -> Option<&'a PathMatch> {
    term.iter().find_map(|condition| match condition {
        Condition::Path(path) => Some(path),
        _ => None,
    })
}

/// What a request must match so that it matches `guarded` after `rewrite`; none if the rewrite does not lead there.
fn before_rewrite(guarded: &Term<'_>, rewrite: &Rewrite) -> Option<Vec<Condition>> {
    let (mut original, mut is_rewritten) = (Vec::new(), false);
    for condition in guarded {
        match (condition, &rewrite.path, rewrite.host.as_ref().and_then(literal)) {
            (Condition::Path(path), Some(rewrite), _) => {
                original.push(Condition::Path(original_path(path, rewrite)?));
                is_rewritten = true;
            }
            (Condition::Host(hosts), _, Some(host)) => {
                let name = host.split(':').next().unwrap_or(host);
                if !hosts.iter().any(|guarded| host_within(name, guarded)) {
                    return None;
                }
                is_rewritten = true;
            }
            _ => original.push((*condition).clone()),
        }
    }
    is_rewritten.then_some(original)
}

/// The paths that `rewrite` turns into paths of `guarded`.
fn original_path(guarded: &PathMatch, rewrite: &PathRewrite) -> Option<PathMatch> {
    // Paths that are exempt from a guard for everything are exempt on purpose.
    if Paths::around(guarded).is_everything() {
        return None;
    }
    let is_guarded = |target: PathMatch| {
        Paths::within(guarded).is_some_and(|paths| paths.covers(&Paths::around(&target)))
    };
    if let PathRewrite::Set(template) = rewrite
        && let Some(target) = literal(template)
    {
        let everything = PathMatch::Prefix("/".to_owned());
        return is_guarded(PathMatch::Exact(target.to_owned())).then_some(everything);
    }
    let (from, to) = prefixes(rewrite)?;
    if is_guarded(PathMatch::Prefix(format!("{to}/"))) {
        return Some(PathMatch::Prefix(format!("{from}/")));
    }
    let moved = |path: &str| {
        let rest = path.strip_prefix(to).filter(|it| it.is_empty() || it.starts_with('/'))?;
        Some(format!("{from}{rest}"))
    };
    Some(match guarded {
        PathMatch::Exact(path) => PathMatch::Exact(moved(path)?),
        PathMatch::Prefix(path) => PathMatch::Prefix(moved(path)?),
        PathMatch::PrefixIgnoreCase(path) => PathMatch::PrefixIgnoreCase(moved(path)?),
        PathMatch::Regex(pattern) => {
            PathMatch::Regex(format!("^{}", moved(pattern.strip_prefix('^')?)?))
        }
    })
}

/// The old and the new prefix without trailing slashes, if `rewrite` only replaces one by the other.
fn prefixes(rewrite: &PathRewrite) -> Option<(&str, &str)> {
    let (from, to) = match rewrite {
        PathRewrite::Prefix(prefix) => (prefix.from.as_str(), prefix.to.as_str()),
        PathRewrite::Set(template) => match template.pieces().ok()?[..] {
            [Piece::Literal(to), Piece::Variable(Variable::Path)] => ("", to),
            _ => return None,
        },
        PathRewrite::Regex(regex) => {
            let pattern = regex.pattern.strip_prefix('^')?;
            let is_literal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '_' | '-');
            let (from, rest) =
                pattern.split_at(pattern.find(|c| !is_literal(c)).unwrap_or(pattern.len()));
            let keeps_rest =
                matches!(rest.trim_end_matches('$'), "(.*)" | "(.+)" | "(/.*)" | "(/.*)?");
            match regex.to.pieces().ok()?[..] {
                [Piece::Literal(to)] if rest.is_empty() => (from, to),
                [Piece::Literal(to), Piece::Capture(1)] if keeps_rest => (from, to),
                [Piece::Capture(1)] if keeps_rest => (from, ""),
                _ => return None,
            }
        }
    };
    Some((from.trim_end_matches('/'), to.trim_end_matches('/')))
}

fn literal(template: &Template) -> Option<&str> {
    Some(template.as_str()).filter(|text| !text.contains('$'))
}

#[cfg(test)]
mod tests;
