//! Applies the protection in a virtual server's `site_policies` to the paths that a site's routes rewrite to, and to what a
//! path with `PATH_INFO` runs.

use super::SiteRefusal;
use super::path_info::{self, Reading};
use crate::compile::{CompiledPolicy, Rule, RuleAction};
use crate::decision::{Exclusion, Progress, Ruling, Verdict};
use crate::request::{RequestView, Subject};
use crate::rewritten::Rewritten;

/// The virtual server's rules that apply to a request, but not to the path that the client sent.
#[derive(Debug, Default)]
pub(crate) struct SharedGuards {
    pub(crate) positions: Vec<u32>,
    progress: Progress,
    /// The path that is tested. Here, the variables of the virtual server's rules see it too.
    path: Rewritten,
}

impl SharedGuards {
    /// Notes the rules of `base` that protect the path of `subject` and have not `matched` yet. Returns the ruling of one
    /// that refuses it.
    pub(super) fn test<'p, R: RequestView>(
        &mut self,
        base: &'p CompiledPolicy,
        subject: Subject<'_, R>,
        matched: &[u32],
    ) -> Option<Ruling<'p>> {
        let Self { positions, progress, path } = self;
        let mut run = |subject: Subject<'_, R>| {
            progress.matched.clear();
            progress.variables.clear();
            let (verdict, denied_by) = base.run(subject, progress);
            progress.matched.extend(denied_by);
            (verdict, progress.matched.clone())
        };
        let subject = match subject.rewritten {
            None => subject,
            Some(rewritten) => {
                path.text.clone_from(&rewritten.text);
                path.finish(subject.requested().path, 0);
                let subject = path.apply(subject);
                if let Some(ruling) = note(base, run(subject), [matched, &[]], positions) {
                    return Some(ruling);
                }
                subject
            }
        };
        path_info::readings(subject.path).find_map(|Reading { script, routed, renamed }| {
            let (_, exempt) = run(Subject { path: &renamed, ..subject });
            [script, &routed].into_iter().find_map(|path| {
                note(base, run(Subject { path, ..subject }), [matched, &exempt], positions)
            })
        })
    }
}

/// Adds the rules that were `found` for a path and protect it to `positions`, unless they are `matched` or `exempt`. Returns
/// the ruling of one that refuses the request.
fn note<'p>(
    base: &'p CompiledPolicy,
    (verdict, found): (Verdict<'p>, Vec<u32>),
    [matched, exempt]: [&[u32]; 2],
    positions: &mut Vec<u32>,
) -> Option<Ruling<'p>> {
    if let Some(&at) = found.last().filter(|at| verdict.is_denial() && !exempt.contains(at)) {
        positions.push(at);
        return Some((verdict, Some(at)));
    }
    for at in found {
        let rule = base.rule(at);
        // A rule that chooses a pool protects that pool, which this request does not go to.
        let applies =
            rule.protects && matches!(rule.action, RuleAction::Continue | RuleAction::Stop);
        if !applies || [matched, exempt, positions].iter().any(|it| it.contains(&at)) {
            continue;
        }
        positions.push(at);
        // Its rewrite would lead to a path that no protection has seen.
        if rule.rewrites() {
            let cause = Exclusion::Site(SiteRefusal::Denied);
            return Some((Verdict::Denied { rule: &rule.name, cause }, Some(at)));
        }
    }
    None
}

impl Rule {
    pub(super) fn rewrites(&self) -> bool {
        self.extras.as_ref().is_some_and(|it| it.rewrite.is_some())
    }
}
