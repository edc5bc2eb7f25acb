//! Applies the protection in a virtual server's `site_policies` to the paths that a site's routes rewrite to.

use super::SiteRefusal;
use crate::compile::{CompiledPolicy, Rule, RuleAction};
use crate::decision::{Exclusion, Progress, Ruling, Verdict};
use crate::request::{RequestView, Subject};
use crate::rewritten::Rewritten;

/// The virtual server's rules that apply to a request only because of a rewrite.
#[derive(Debug, Default)]
pub(crate) struct SharedGuards {
    pub(crate) positions: Vec<u32>,
    progress: Progress,
    /// The path that is tested. Here, the variables of the virtual server's rules see it too.
    path: Rewritten,
}

impl SharedGuards {
    /// Notes the rules of `base` that protect `rewritten` and have not `matched` yet. Returns the ruling of one that
    /// refuses it.
    pub(super) fn test<'p, R: RequestView>(
        &mut self,
        base: &'p CompiledPolicy,
        rewritten: Subject<'_, R>,
        matched: &[u32],
    ) -> Option<Ruling<'p>> {
        self.progress.matched.clear();
        self.progress.variables.clear();
        self.path.text.clone_from(&rewritten.rewritten?.text);
        self.path.finish(rewritten.requested().path, 0);
        let (verdict, denied_by) = base.run(self.path.apply(rewritten), &mut self.progress);
        if verdict.is_denial() {
            let at = denied_by.or(self.progress.matched.last().copied());
            self.positions.extend(at);
            return Some((verdict, at));
        }
        for &at in &self.progress.matched {
            let rule = base.rule(at);
            // A rule that chooses a pool protects that pool, which this request does not go to.
            let applies =
                rule.protects && matches!(rule.action, RuleAction::Continue | RuleAction::Stop);
            if !applies || matched.contains(&at) || self.positions.contains(&at) {
                continue;
            }
            self.positions.push(at);
            // Its rewrite would lead to a path that no protection has seen.
            if rule.rewrites() {
                let cause = Exclusion::Site(SiteRefusal::Denied);
                return Some((Verdict::Denied { rule: &rule.name, cause }, Some(at)));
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
