//! Warns of `*` in a path condition. Other products treat it as a wildcard, but here it matches only itself.

use super::Warning;
use crate::base::kind::Kind;
use crate::config::AnyDraft;
use crate::message;
use crate::spec::policy::{Condition, PathMatch};

/// How many conditions of a policy get a warning.
const NAMED_MAX_COUNT: usize = 10;

pub(super) fn warnings(draft: &AnyDraft) -> Vec<Warning> {
    let AnyDraft::Policy(policy) = draft else { return Vec::new() };
    let mut warnings = Vec::new();
    for rule in &policy.spec.rules {
        let Some(when) = &rule.when else { continue };
        when.visit("", &mut |_, condition| {
            let Condition::Path(
                PathMatch::Exact(path) | PathMatch::Prefix(path) | PathMatch::PrefixIgnoreCase(path),
            ) = condition
            else {
                return;
            };
            if path.contains('*') && warnings.len() < NAMED_MAX_COUNT {
                let message = message!(
                    "plan.path_wildcard",
                    "rule {rule} matches the * in {path} literally; to match everything below a path, use a \
                     prefix without *, and for other patterns a regular expression",
                    rule = rule.name,
                    path
                );
                warnings.push(Warning::about("path_wildcard", Kind::Policy, &policy.name, message));
            }
        });
    }
    warnings
}
