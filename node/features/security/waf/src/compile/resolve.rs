//! Replaces names with positions, once all rules are known: markers, excluded rules and `TX` variables.

use std::sync::Arc;

use super::Diagnostic;
use crate::rule::{Control, RuleBits, Skip};
use crate::rule_set::{INBOUND_SCORE, OUTBOUND_SCORE, RuleSet};
use crate::variable::{Kind, Selector};

/// The CRS 3.3 rule that adds `DURATION` to a random number.
const SAMPLING_RULE: u32 = 901_420;

pub(super) fn resolve(
    set: &mut RuleSet,
    mut markers: Vec<(String, usize)>,
) -> Result<(), Diagnostic> {
    // `skipAfter` also accepts a rule ID.
    markers.extend(set.rules.iter().enumerate().map(|(at, rule)| (rule.id.to_string(), at + 1)));
    let kept: Vec<_> = (0..set.rules.len()).filter(|at| !set.rules[*at].links.is_empty()).collect();
    markers.iter_mut().for_each(|marker| marker.1 = kept.partition_point(|at| *at < marker.1));
    set.rules.retain(|rule| !rule.links.is_empty());
    for (index, rule) in set.rules.iter().enumerate() {
        set.phases[usize::from(rule.phase) - 1].push(index);
        set.positions.insert(rule.id, index);
    }
    resolve_skips(set, &markers)?;
    resolve_exclusions(set);
    resolve_variables(set);
    let slots = |names: &[&str]| {
        [1, 2, 3, 4].map(|level| set.symbols.slot(format!("{}{level}", set.name(names))))
    };
    set.score_slots = [slots(&INBOUND_SCORE), slots(&OUTBOUND_SCORE)];
    Ok(())
}

fn resolve_skips(set: &mut RuleSet, markers: &[(String, usize)]) -> Result<(), Diagnostic> {
    for phase in &set.phases {
        for (position, &index) in phase.iter().enumerate() {
            let rule = &mut set.rules[index];
            rule.next = match &rule.skip {
                None => position + 1,
                Some(Skip::Count(count)) => count.saturating_add(position + 1).min(phase.len()),
                Some(Skip::After(name)) => {
                    let marker = markers.iter().find(|it| it.1 > index && it.0 == *name);
                    let missing =
                        || Diagnostic::at(rule, format!("no `SecMarker {name}` follows this rule"));
                    let (_, end) = marker.ok_or_else(missing)?;
                    phase.partition_point(|index| index < end)
                }
            };
        }
    }
    Ok(())
}

fn resolve_exclusions(set: &mut RuleSet) {
    for index in 0..set.rules.len() {
        let mut controls = std::mem::take(&mut set.rules[index].controls);
        for control in &mut controls {
            if let Control::Exclude(selector, exclusion) = control {
                Arc::make_mut(exclusion).rules = RuleBits::of(&set.rules, selector);
            }
        }
        set.rules[index].controls = controls;
    }
}

fn resolve_variables(set: &mut RuleSet) {
    for rule in &set.rules {
        for target in rule.links.iter().flat_map(|link| &link.targets) {
            if let (Kind::Tx, Selector::Name(name)) = (target.variable.kind, &target.selector) {
                set.symbols.intern(name);
            }
            if target.variable.name == "DURATION" && rule.id != SAMPLING_RULE {
                set.notices.push(Diagnostic::at(rule, "DURATION is always 0"));
            }
        }
    }
    let targets = set.rules.iter_mut().flat_map(|it| &mut it.links).flat_map(|it| &mut it.targets);
    for target in targets.filter(|target| target.variable.kind == Kind::Tx) {
        let names = &set.symbols.names;
        target.slots = match &target.selector {
            Selector::Name(name) => set.symbols.slot(name).into_iter().collect(),
            selector => {
                (0..names.len()).filter(|it| selector.selects(names[*it].as_bytes())).collect()
            }
        };
    }
}
