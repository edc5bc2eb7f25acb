//! The steps of a site: the virtual server's rules, the protections, and each pass through the routes.

use ballast_model::limits::SITE_REMATCH_MAX_COUNT;

use super::{Explanation, Outcome, Step, text, why_not};
use crate::compile::{CompiledPolicy, Rule, RuleAction};
use crate::condition::Condition;
use crate::decision::Scratch;
use crate::request::{RequestView, Subject};
use crate::rewritten::Rewritten;
use crate::site::Site;
use crate::variables::Variables;

impl CompiledPolicy {
    pub(super) fn explain_site<R: RequestView>(
        &self,
        site: &Site,
        subject: Subject<'_, R>,
        told: &mut Explanation,
    ) {
        let variables = &mut Variables::default();
        let decided = self.base().and_then(|base| base.explain_rules(0, subject, variables, told));
        let is_excluded =
            |rule: &Rule| rule.extras.as_ref().is_some_and(|it| it.exclusion(&subject).is_some());
        let is_routed = match decided.map(|(_, rule)| (&rule.action, is_excluded(rule))) {
            None | Some((RuleAction::Stop, false)) => false,
            Some((RuleAction::Pool(_) | RuleAction::Split(_), false)) => true,
            Some(_) => return,
        };
        self.explain_protections(site, subject, told);
        let mut rewritten: Option<Rewritten> = None;
        for _ in (0..=SITE_REMATCH_MAX_COUNT).filter(|_| !is_routed) {
            let seen = rewritten.as_ref().map_or(subject, |it| it.apply(subject));
            let variable_count = variables.count();
            let decided = self.explain_rules(site.protections.len(), seen, variables, told);
            let Some((at, Rule { action: RuleAction::Rematch, .. })) = decided else { return };
            let mut next = Rewritten::default();
            self.rewrite(&[at], Subject { variables, ..seen }, &mut next);
            variables.start_over(variable_count, at, self.first_rule);
            if let Some(Step { outcome: Outcome::Matched { does }, .. }) = told.steps.last_mut() {
                does.last_mut()
                    .into_iter()
                    .for_each(|it| *it += &format!(" with {:?}", text(&next.text)));
            }
            if next.is_too_long() {
                return;
            }
            rewritten = Some(next);
        }
    }

    fn explain_protections<R: RequestView>(
        &self,
        site: &Site,
        subject: Subject<'_, R>,
        told: &mut Explanation,
    ) {
        let mut scratch = Scratch::default();
        self.evaluate(subject.request, &mut scratch);
        for at in &scratch.site.shared.changes.added {
            let (rule, position) = (self.rule(*at), *at as usize);
            let mut does = self.does(rule, &subject);
            does.insert(0, "applies to the path that the member gets".to_owned());
            told.steps.retain(|step| step.position != position);
            told.steps.push(Step {
                position,
                rule: rule.name.to_string(),
                tried: true,
                outcome: Outcome::Matched { does },
            });
        }
        let revoked = |step: &&mut Step| {
            scratch.site.shared.changes.revoked.contains(&(step.position as u32))
        };
        for step in told.steps.iter_mut().filter(revoked) {
            let why = "its exception does not hold for the path that the member gets".to_owned();
            step.outcome = Outcome::Failed { condition: "/when".to_owned(), why };
        }
        let protections = self.rules.iter().zip(&site.protections).zip(self.first_rule..);
        for ((rule, has_exception), at) in protections {
            let decoded = &mut Vec::new();
            let failure = match rule.when.as_deref() {
                Some(Condition::All(parts)) if *has_exception && parts.len() == 2 => {
                    why_not(&parts[0], "/when", &subject, decoded).or_else(|| {
                        let is_exempt = !parts[1].matches(&subject, decoded);
                        is_exempt
                            .then(|| ("/except".to_owned(), "the request is exempt".to_owned()))
                    })
                }
                when => when.and_then(|when| why_not(when, "/when", &subject, decoded)),
            };
            let outcome = match failure {
                Some((condition, why)) if !scratch.site.protecting.contains(&at) => {
                    Outcome::Failed { condition, why }
                }
                failure => {
                    let mut does = self.does(rule, &subject);
                    does.pop_if(|_| {
                        matches!(rule.action, RuleAction::Continue) && !rule.decides(&subject)
                    });
                    if failure.is_some() {
                        does.insert(0, "applies to the path that the member gets".to_owned());
                    }
                    Outcome::Matched { does }
                }
            };
            told.steps.push(Step {
                position: at as usize,
                rule: rule.name.to_string(),
                tried: true,
                outcome,
            });
        }
    }
}
