//! Refuses rules that need DNS block lists, GeoIP or state between requests, unless they can never match.
//!
//! CRS 3.3 contains such rules, behind settings that are off by default. Refusing them always would refuse CRS, and
//! ignoring them would silently drop protection that a user has enabled.

use super::Diagnostic;
use crate::alphabet;
use crate::operator::Operator;
use crate::pattern::{Caches, GROUP_COUNT};
use crate::rule::{Change, Link, Name, Rule};
use crate::rule_set::{BLOCKING_LEVEL, DETECTION_LEVEL, METHODS, RuleSet, THRESHOLD};
use crate::template::Template;
use crate::variable::{Kind, Selector, Target};

/// For each `TX` variable, all values that it can be given, or `None` if they are not known.
pub(super) type Possible = Vec<Option<Vec<String>>>;

pub(super) fn check(set: &RuleSet) -> Result<(), Diagnostic> {
    let live = live_rules(set);
    let writes: Vec<_> =
        live.iter().flat_map(|it| &it.links).flat_map(|it| &it.external_writes).collect();
    // A variable that nothing writes is empty in ModSecurity too.
    let needs_state = |target: &&Target| {
        let is_read = |write: &&String| {
            let (collection, name) = write.split_once('.').unwrap_or_default();
            collection.eq_ignore_ascii_case(target.variable.name)
                && (name.contains("%{") || target.selector.selects(name.as_bytes()))
        };
        target.variable.kind == Kind::External
            && (target.variable.name == "GEO" || writes.iter().any(is_read))
    };
    for (rule, link) in live.iter().flat_map(|rule| rule.links.iter().map(move |it| (rule, it))) {
        if let Operator::External(name) = link.operator {
            let message =
                format!("unsupported operator `@{name}`; use a region in a policy instead");
            return Err(Diagnostic::at(rule, message));
        }
        if let Some(target) = reads(link).find(needs_state) {
            let message = format!(
                "the `{}` collection is not supported; use a rate limit or a script instead",
                target.variable.name
            );
            return Err(Diagnostic::at(rule, message));
        }
    }
    Ok(())
}

fn reads(link: &Link) -> impl Iterator<Item = &Target> {
    let templates = link.assignments.iter().map(|it| &it.value).chain(link.operator.argument());
    link.targets.iter().chain(templates.flat_map(Template::parts).filter_map(|part| match part {
        Template::Variable(target) => Some(&**target),
        _ => None,
    }))
}

/// The rules that are not always skipped and might match.
fn live_rules(set: &RuleSet) -> Vec<&Rule> {
    let (possible, mut live, caches) = (possible_values(set), Vec::new(), &mut Caches::default());
    for phase in &set.phases {
        let mut is_reached = vec![false; phase.len() + 1];
        is_reached[0] = true;
        for (position, rule) in phase.iter().map(|index| &set.rules[*index]).enumerate() {
            if !is_reached[position] {
                continue;
            }
            let results: Vec<_> =
                rule.links.iter().map(|it| result(set, it, &possible, caches)).collect();
            is_reached[position + 1] |= results.iter().any(|it| *it != Some(true));
            if !results.contains(&Some(false)) {
                is_reached[rule.next] = true;
                live.push(rule);
            }
        }
    }
    live
}

/// The link's result, if it is the same for all requests.
fn result(set: &RuleSet, link: &Link, possible: &Possible, caches: &mut Caches) -> Option<bool> {
    let ([target], []) = (&link.targets[..], &link.transforms[..]) else { return None };
    let ([slot], Selector::Name(_)) = (&target.slots[..], &target.selector) else {
        return None;
    };
    let values = possible[*slot].as_ref()?;
    let argument =
        link.operator.argument().map_or(Some(String::new()), |it| it.constant(&set.symbols))?;
    let mut matches = |value: &str| {
        let value = (value.as_bytes(), alphabet::traits(value.as_bytes()));
        matches!(link.operator, Operator::External(_))
            || link
                .operator
                .test(value, argument.as_bytes(), caches)
                .map_or(true, |it| it != link.is_negated)
    };
    match target.is_count {
        true => values.is_empty().then(|| matches("0")),
        false => values.iter().all(|value| !matches(value)).then_some(false),
    }
}

pub(super) fn possible_values(set: &RuleSet) -> Possible {
    let symbols = &set.symbols;
    let mut possible = vec![Some(Vec::new()); symbols.names.len()];
    let tunable =
        [&BLOCKING_LEVEL[..], &DETECTION_LEVEL, &THRESHOLD, &METHODS].map(|names| set.slot(names));
    (0..GROUP_COUNT).chain(tunable.into_iter().flatten()).for_each(|slot| possible[slot] = None);
    for assignment in set.rules.iter().flat_map(|it| &it.links).flat_map(|it| &it.assignments) {
        match (&assignment.name, assignment.change, assignment.value.constant(symbols)) {
            (_, Change::Unset, _) => {}
            (Name::Slot(slot), Change::Set, Some(value)) => {
                if let Some(values) = &mut possible[*slot] {
                    values.push(value);
                }
            }
            (Name::Slot(slot), ..) => possible[*slot] = None,
            (Name::Computed(name), ..) => {
                let prefix =
                    name.parts()[0].constant(symbols).unwrap_or_default().to_ascii_lowercase();
                let affected =
                    possible.iter_mut().zip(&symbols.names).filter(|it| it.1.starts_with(&prefix));
                affected.for_each(|(values, _)| *values = None);
            }
        }
    }
    possible
}
