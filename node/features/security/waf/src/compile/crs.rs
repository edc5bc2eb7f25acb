//! Refuses a Core Rule Set that cannot block, or whose `crs-setup.conf` is missing or belongs to another major version.
//!
//! Without the file, every request gets 500. With the wrong one, settings such as the paranoia level are ignored.

use super::Diagnostic;
use crate::rule::{Name, Rule};
use crate::rule_set::RuleSet;

/// The rule that checks `tx.crs_setup_version` at run time.
const SETUP_CHECK_RULE: u32 = 901_001;
/// The rule that compares the anomaly score with the threshold.
const BLOCKING_RULE: u32 = 949_110;

pub(super) fn check(set: &RuleSet) -> Result<(), Diagnostic> {
    let Some(check) = set.rules.iter().find(|it| it.id == SETUP_CHECK_RULE) else { return Ok(()) };
    let Some((setup, version)) =
        set.rules.iter().find_map(|it| Some((it, setup_version(set, it)?)))
    else {
        let message = "CRS would refuse every request without its setup file; add crs-setup.conf or its .example";
        return Err(Diagnostic::at(check, message));
    };
    if set.rule_ids().all(|id| id != BLOCKING_RULE) {
        let message = "CRS would never block without rule 949110; add REQUEST-949-BLOCKING-EVALUATION.conf, and use \
                       mode detect to only record matches";
        return Err(Diagnostic::at(check, message));
    }
    let major =
        set.signatures.iter().find_map(|it| it.strip_prefix("OWASP_CRS/")?.split('.').next());
    match major.filter(|major| !version.starts_with(major)) {
        None => Ok(()),
        Some(major) => Err(Diagnostic::at(
            setup,
            format!(
                "this setup file is not for CRS {major}, which would ignore some of its settings; \
             replace it with a copy of the new crs-setup.conf.example"
            ),
        )),
    }
}

fn setup_version(set: &RuleSet, rule: &Rule) -> Option<String> {
    let wanted = set.symbols.slot("crs_setup_version")?;
    let mut assignments = rule.links.iter().flat_map(|link| &link.assignments);
    assignments
        .find(|it| matches!(it.name, Name::Slot(slot) if slot == wanted))?
        .value
        .constant(&set.symbols)
}
