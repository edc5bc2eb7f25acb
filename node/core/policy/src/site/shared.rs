//! Applies the protection in a virtual server's `site_policies` to the paths that a site's routes rewrite to, and to what a
//! path with `PATH_INFO` runs.
//!
//! Invariant: an exception holds only if it holds for all of these paths, also where a rule makes it with `disable`.

use ballast_model::spec::policy::PolicyRule;
use ballast_model::{FilterName, Filters};

use super::SiteRefusal;
use super::path_info::{self, ANY_PATH, Reading};
use crate::compile::{CompiledPolicy, Rule, RuleAction};
use crate::decision::{Exclusion, Progress, Ruling, Verdict};
use crate::request::{RequestView, Subject};
use crate::rewritten::Rewritten;

/// How a rule changes the protection of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Guarding {
    /// The filters that protect, one bit each.
    enables: u8,
    disables: u8,
    /// Whether it protects by something other than a filter.
    is_gate: bool,
}

impl Guarding {
    pub(crate) fn of(rule: &PolicyRule) -> Self {
        let bits = |is_in: &dyn Fn(&Filters, FilterName) -> bool| {
            let names = FilterName::ALL.iter().filter(|name| name.protects());
            names.fold(0, |bits, name| bits << 1 | u8::from(is_in(&rule.filters, *name)))
        };
        Self {
            enables: bits(&|filters, name| filters.configured().any(|it| it == name)),
            disables: bits(&|filters, name| filters.disable.contains(&name)),
            is_gate: rule.is_gate(),
        }
    }
}

/// What the other paths of a request change about the virtual server's rules that match the path that the client sent.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// The rules that apply too.
    pub(crate) added: Vec<u32>,
    /// The rules that disable a filter which another of the paths needs. They do not apply.
    pub(crate) revoked: Vec<u32>,
}

/// The buffers for finding the [`Changes`].
#[derive(Debug, Default)]
pub(crate) struct SharedGuards {
    pub(crate) changes: Changes,
    progress: Progress,
    /// The path that is tested. Here, the variables of the virtual server's rules see it too.
    path: Rewritten,
}

impl SharedGuards {
    /// Notes what the path of `subject` needs beyond the rules of `base` that have `matched`. Returns the ruling of a rule
    /// that refuses it.
    pub(super) fn test<'p, R: RequestView>(
        &mut self,
        base: &'p CompiledPolicy,
        subject: Subject<'_, R>,
        matched: &[u32],
    ) -> Option<Ruling<'p>> {
        let Self { changes, progress, path } = self;
        let mut run = |subject: Subject<'_, R>| {
            progress.matched.clear();
            progress.variables.clear();
            let (verdict, denied_by) = base.run(subject, progress);
            progress.matched.extend(denied_by);
            (verdict, progress.matched.clone())
        };
        let matched = &matched[..matched.partition_point(|at| (*at as usize) < base.rules.len())];
        let subject = match subject.rewritten {
            None => subject,
            Some(rewritten) => {
                path.text.clone_from(&rewritten.text);
                path.finish(subject.requested().path, 0);
                let subject = path.apply(subject);
                if let Some(ruling) = changes.note(base, run(subject), [matched, &[], matched]) {
                    return Some(ruling);
                }
                subject
            }
        };
        path_info::readings(subject.path).find_map(|Reading { script, routed, bare, renamed }| {
            // What changes with the script's name is an exception for that very script.
            let (_, general) = run(Subject { path: &renamed, ..subject });
            let everywhere =
                [general.clone(), run(Subject { path: ANY_PATH, ..subject }).1].concat();
            let readings = [
                (script, &general, &*general),
                (&routed, &general, &general),
                (bare, &everywhere, &[]),
            ];
            readings.into_iter().find_map(|(path, exempt, revocable)| {
                changes.note(base, run(Subject { path, ..subject }), [matched, exempt, revocable])
            })
        })
    }
}

impl Changes {
    pub(super) fn clear(&mut self) {
        self.added.clear();
        self.revoked.clear();
    }

    /// Takes in the rules that were `found` for a path. Those that are `exempt` are not added, and only those that are
    /// `revocable` are revoked. Returns the ruling of a rule that refuses the request.
    fn note<'p>(
        &mut self,
        base: &'p CompiledPolicy,
        (verdict, found): (Verdict<'p>, Vec<u32>),
        [matched, exempt, revocable]: [&[u32]; 3],
    ) -> Option<Ruling<'p>> {
        if let Some(&at) = found.last().filter(|at| verdict.is_denial() && !exempt.contains(at)) {
            self.added.push(at);
            return Some((verdict, Some(at)));
        }
        let refuse = |at| {
            let cause = Exclusion::Site(SiteRefusal::Denied);
            Some((Verdict::Denied { rule: &base.rule(at).name, cause }, Some(at)))
        };
        // From the last rule, so that the filters that later ones disable are known.
        let (mut disabled, mut needed) = (0, 0);
        for &at in found.iter().rev() {
            let rule = base.rule(at);
            let enables = rule.guarding.enables & !disabled;
            disabled |= rule.guarding.disables;
            // A rule that chooses a pool protects that pool, which this request does not go to.
            if !matches!(rule.action, RuleAction::Continue | RuleAction::Stop) {
                continue;
            }
            needed |= enables;
            let is_known = [matched, exempt, &self.added].iter().any(|it| it.contains(&at));
            if (rule.guarding.is_gate || enables != 0) && !is_known {
                self.added.push(at);
                // Its rewrite would lead to a path that no protection has seen.
                if rule.rewrites() {
                    return refuse(at);
                }
            }
        }
        for &at in matched.iter().filter(|at| revocable.contains(at) && !found.contains(at)) {
            let rule = base.rule(at);
            if rule.guarding.disables & needed != 0 {
                self.revoked.push(at);
                // The request must not lose what else the rule does to protect or to route it.
                if rule.guarding.is_gate || rule.guarding.enables != 0 || rule.rewrites() {
                    return refuse(at);
                }
            }
        }
        None
    }
}

impl Rule {
    pub(super) fn rewrites(&self) -> bool {
        self.extras.as_ref().is_some_and(|it| it.rewrite.is_some())
    }
}
