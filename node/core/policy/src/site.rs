//! Evaluates a site: the virtual server's `site_policies`, then the site's routes and protections.
//!
//! ```text
//! site_policies ──► routes ──► rematch? ──► final rewrite
//!       │             ▲           │               │
//!       │             └───────────┤               │
//!   requested path           each new path    member's path ──► protections that match any of them
//! ```
//!
//! Invariant: which protections apply depends only on the paths that a request has had, and never on their order or on
//! the route that serves it. The virtual server's rules that protect are tested against the same paths. The decision lists them between the virtual server's rules and the routes.

use std::sync::Arc;

use ballast_model::limits::SITE_REMATCH_MAX_COUNT;
use ballast_model::spec::policy::script_paths;
use ballast_model::spec::site::{Maintenance, RuleRole, SiteRules};

use crate::cidr::AddressSet;
use crate::compile::{CompileError, CompiledPolicy, Regions, RuleAction};
use crate::decision::{Decision, Exclusion, Progress, Ruling, Verdict};
use crate::request::{RequestView, Subject};
use crate::rewritten::Rewritten;

mod path_info;
mod scripted;
mod shared;

pub(crate) use shared::Guarding;
use shared::SharedGuards;

/// Why a site refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SiteRefusal {
    /// A protection with `deny` matches.
    Denied,
    /// The site is disabled.
    Disabled,
    /// The site could not be compiled.
    Failed,
    /// The site is in maintenance.
    Maintenance {
        /// The value of `Retry-After`.
        retry_after_s: Option<u32>,
    },
    /// The site requires a client certificate, and the request came over plain HTTP.
    NeedsTls,
    /// Routing started over too often, or with a path that is too long.
    RewriteLoop,
}

impl SiteRefusal {
    /// The status of the response.
    pub fn status(self) -> u16 {
        match self {
            Self::Denied | Self::NeedsTls => 403,
            Self::Disabled => 404,
            Self::RewriteLoop => 500,
            Self::Failed | Self::Maintenance { .. } => 503,
        }
    }

    /// The cause, for logs and explanations.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Denied => "the protection denies all matching requests",
            Self::Disabled => "the site is disabled",
            Self::Failed => "the site's configuration could not be applied",
            Self::Maintenance { .. } => "the site is in maintenance",
            Self::NeedsTls => "the site requires a client certificate, which needs HTTPS",
            Self::RewriteLoop => "routes rewrite the request in a loop",
        }
    }
}

/// Makes a site refuse its requests.
#[derive(Debug)]
pub struct Closure {
    refusal: SiteRefusal,
    exempt: Option<AddressSet>,
}

impl Closure {
    /// Refuses all requests.
    pub fn new(refusal: SiteRefusal) -> Self {
        Self { refusal, exempt: None }
    }

    /// Refuses all requests except those of the clients that may work on the site.
    pub fn of_maintenance(maintenance: &Maintenance) -> Self {
        Self {
            refusal: SiteRefusal::Maintenance { retry_after_s: maintenance.retry_after_s },
            exempt: Some(AddressSet::new(&maintenance.allow_sources)),
        }
    }
}

/// What the policy of a site has in addition to its rules.
#[derive(Debug)]
pub(crate) struct Site {
    /// Stands in for a rule's name when the site as a whole refuses a request.
    key: Box<str>,
    base: Option<Arc<CompiledPolicy>>,
    /// For each protection, whether it has an exception. Protections are the first rules.
    pub(crate) protections: Box<[bool]>,
    /// The positions of the rules that protect routes, in order.
    of_routes: Box<[u32]>,
    closure: Option<Box<Closure>>,
}

/// The buffers for evaluating sites.
#[derive(Debug, Default)]
pub(crate) struct SiteScratch {
    /// What the routes are matched against after a rematch.
    current: Rewritten,
    next: Rewritten,
    literal: Rewritten,
    unescaped: Rewritten,
    /// The positions of the protections that apply.
    pub(crate) protecting: Vec<u32>,
    pub(crate) shared: SharedGuards,
}

impl CompiledPolicy {
    /// Compiles the rules of a site, which run after `base`. `key` names the site in verdicts.
    ///
    /// # Errors
    /// See [`compile`](Self::compile).
    pub fn compile_site(
        key: &str,
        base: Option<Arc<Self>>,
        rules: &SiteRules,
        closure: Option<Closure>,
        regions: &Regions,
    ) -> Result<Self, CompileError> {
        let mut policy =
            Self::compile_after(base.as_deref(), &rules.policy, &rules.roles, regions)?;
        let rollout = rules.promoted.or(rules.canary).and_then(|it| policy.rules.get_mut(it));
        if let Some(RuleAction::Split(split)) = rollout.map(|rule| &mut rule.action) {
            split.keeps_sessions = rules.promoted.is_some();
            split.has_canary = rules.canary.is_some();
            split.epoch = rules.rollout_started_at_ms.unwrap_or_default();
        }
        let protections = rules.roles.iter().map_while(|role| match role {
            RuleRole::Protection { has_exception } => Some(*has_exception),
            _ => None,
        });
        let (protections, closure) = (protections.collect(), closure.map(Box::new));
        let roles = rules.roles.iter().zip(policy.first_rule..);
        let of_routes =
            roles.filter(|it| *it.0 == RuleRole::RouteProtection).map(|it| it.1).collect();
        policy.site = Some(Site { key: key.into(), base, protections, of_routes, closure });
        Ok(policy)
    }

    /// The virtual server's rules that run before those of a site.
    pub(crate) fn base(&self) -> Option<&Self> {
        self.site.as_ref()?.base.as_deref()
    }

    /// Decides on a request of a site. After a rematch, `subject` has the new path.
    pub(crate) fn run_site<'p, 'd, R: RequestView>(
        &'p self,
        site: &'p Site,
        subject: &mut Subject<'d, R>,
        progress: &mut Progress,
        scratch: &'d mut SiteScratch,
    ) -> Ruling<'p> {
        let requested = *subject;
        let mut ruling = (Verdict::Default, None);
        if let Some(base) = &site.base {
            ruling = base.run(requested, progress);
            if !matches!(ruling.0, Verdict::Default | Verdict::Pool(_) | Verdict::Split(_)) {
                return ruling;
            }
        }
        let SiteScratch { current, next, literal, unescaped, protecting, shared } = scratch;
        protecting.clear();
        shared.changes.clear();
        let base = site.base.as_deref().filter(|it| it.looks_at_paths());
        let mut refused = base.and_then(|base| shared.test(base, requested, &progress.matched));
        if !matches!(ruling.0, Verdict::Default) && !site.of_routes.is_empty() {
            self.find_route_protections(site, requested, protecting);
        }
        let mut protect = |subject: Subject<'_, R>, decoded: &mut Vec<u8>| {
            if !site.protections.is_empty() {
                self.find_protections(site, subject, literal, decoded, protecting);
            }
        };
        protect(requested, &mut progress.decoded);
        let (start, mut rematch_count) = (progress.matched.len(), 0);
        // A pool that the virtual server's rules choose takes the place of the routes.
        while matches!(ruling.0, Verdict::Default) {
            let seen = if rematch_count == 0 { requested } else { current.apply(requested) };
            let variable_count = progress.variables.count();
            ruling = self.run(seen, progress);
            let last = progress.matched[start..].last().copied();
            let Some(at) = last.filter(|at| matches!(self.rule(*at).action, RuleAction::Rematch))
            else {
                break;
            };
            progress.matched.truncate(start);
            self.rewrite(&[at], Subject { variables: &progress.variables, ..seen }, next);
            if rematch_count == SITE_REMATCH_MAX_COUNT || next.is_too_long() {
                *next = Rewritten::default();
                let cause = Exclusion::Site(SiteRefusal::RewriteLoop);
                ruling = (Verdict::Denied { rule: &self.rule(at).name, cause }, Some(at));
                break;
            }
            progress.variables.start_over(variable_count, at, self.first_rule);
            std::mem::swap(current, next);
            rematch_count += 1;
            for path in current.readings(unescaped).map(|it| it.apply(requested)) {
                protect(path, &mut progress.decoded);
                refused = refused.or_else(|| shared.test(base?, path, &progress.matched));
            }
        }
        if rematch_count > 0 {
            *subject = current.apply(requested);
        }
        let Progress { matched, variables, decoded, .. } = progress;
        let is_forwarded =
            matches!(ruling.0, Verdict::Default | Verdict::Pool(_) | Verdict::Split(_));
        // The virtual server's own rewrites may lead to what it protects.
        let base = base.filter(|_| matched[start..].iter().any(|at| self.rule(*at).rewrites()));
        if (!site.protections.is_empty() || base.is_some())
            && is_forwarded
            && self.rewrite(matched, Subject { variables, ..*subject }, next)
        {
            for path in next.readings(unescaped).map(|it| it.apply(requested)) {
                protect(path, decoded);
                refused = refused.or_else(|| shared.test(base?, path, matched));
            }
        }
        match refused {
            // The log and `explain` name the last rule.
            Some((verdict @ (Verdict::Respond(_) | Verdict::Close), at)) => {
                matched.extend(at);
                return (verdict, None);
            }
            Some(ruling) => return ruling,
            None => {}
        }
        let shared::Changes { added, revoked } = &mut shared.changes;
        if site.closure.is_none() && protecting.is_empty() && added.is_empty() && revoked.is_empty()
        {
            return ruling;
        }
        protecting.sort_unstable();
        added.sort_unstable();
        // The routes stay in the decision, so that their error pages and CORS headers apply.
        self.refusal(site, protecting, &requested).unwrap_or_else(|| {
            matched.splice(start..start, added.iter().chain(&*protecting).copied());
            matched.retain(|at| !revoked.contains(at));
            ruling
        })
    }

    /// Writes the path and query after the rewrites of the `matched` rules. Returns false if they change neither.
    pub(crate) fn rewrite<R: RequestView>(
        &self,
        matched: &[u32],
        subject: Subject<'_, R>,
        result: &mut Rewritten,
    ) -> bool {
        let decision =
            Decision { policy: self, subject, matched, denied_by: None, verdict: Verdict::Default };
        let is_rewritten = decision.rewritten_target(&mut result.text);
        if is_rewritten {
            result.finish(subject.requested().path, self.first_rule);
        }
        is_rewritten
    }

    /// Adds the protections of the route that would serve a request if the virtual server's rules had not chosen a pool.
    /// A route that would refuse it counts as one.
    fn find_route_protections<R: RequestView>(
        &self,
        site: &Site,
        requested: Subject<'_, R>,
        found: &mut Vec<u32>,
    ) {
        let (mut progress, mut current, mut next) =
            (Progress::default(), Rewritten::default(), Rewritten::default());
        for rematch_count in 0..=SITE_REMATCH_MAX_COUNT {
            let seen = if rematch_count == 0 { requested } else { current.apply(requested) };
            progress.matched.clear();
            let (verdict, denied_by) = self.run(seen, &mut progress);
            let Some(last) = denied_by.or(progress.matched.last().copied()) else { return };
            let refuses = matches!(verdict, Verdict::Respond(it) if matches!(it.status, 401 | 403));
            for at in progress.matched.iter().chain([&last]) {
                if (site.of_routes.binary_search(at).is_ok() || refuses && *at == last)
                    && !found.contains(at)
                {
                    found.push(*at);
                }
            }
            if !matches!(self.rule(last).action, RuleAction::Rematch) {
                return;
            }
            self.rewrite(&[last], Subject { variables: &progress.variables, ..seen }, &mut next);
            if next.is_too_long() {
                break;
            }
            std::mem::swap(&mut current, &mut next);
        }
        // A rewrite loop has no route, and its last rule refuses the request.
        found.extend(progress.matched.last());
    }

    /// Adds the protections that match `subject` to `found`.
    fn find_protections<R: RequestView>(
        &self,
        site: &Site,
        subject: Subject<'_, R>,
        literal: &mut Rewritten,
        decoded: &mut Vec<u8>,
        found: &mut Vec<u32>,
    ) {
        // Rules see `/public;x/a` as `/public/a`, but most members take `public;x` for another segment.
        let has_parameters = subject.written().contains(&b';');
        if has_parameters {
            literal.text =
                subject.written().split(|b| *b == b';').collect::<Vec<_>>().join(&b"%3B"[..]);
            literal.text.extend(subject.query().iter().flat_map(|query| b"?".iter().chain(*query)));
            literal.finish(subject.requested().path, self.first_rule);
        }
        let has_path_info = script_paths(subject.path).next().is_some();
        for ((rule, has_exception), at) in
            self.rules.iter().zip(&site.protections).zip(self.first_rule..)
        {
            let applies = rule.when.as_deref().is_none_or(|when| {
                when.matches(&subject, decoded)
                    || has_parameters && when.matches(&literal.apply(subject), decoded)
                    || has_path_info
                        && path_info::protects_script(when, *has_exception, subject, decoded)
            });
            if applies && !found.contains(&at) {
                found.push(at);
            }
        }
    }

    /// The refusal of a request that no credentials can change, if there is one.
    fn refusal<'p, R: RequestView>(
        &'p self,
        site: &'p Site,
        protecting: &[u32],
        subject: &Subject<'_, R>,
    ) -> Option<Ruling<'p>> {
        if let Some(Closure { refusal, exempt }) = site.closure.as_deref()
            && !exempt.as_ref().is_some_and(|it| it.contains(subject.request.source()))
        {
            return Some((
                Verdict::Denied { rule: &site.key, cause: Exclusion::Site(*refusal) },
                None,
            ));
        }
        protecting.iter().find_map(|at| {
            let rule = self.rule(*at);
            let cause = match rule.action {
                RuleAction::Continue => rule.extras.as_ref()?.exclusion(subject)?,
                _ => Exclusion::Site(SiteRefusal::Denied),
            };
            Some((Verdict::Denied { rule: &rule.name, cause }, Some(*at)))
        })
    }
}

#[cfg(test)]
mod tests;
