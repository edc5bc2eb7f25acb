//! The three-way merge of a policy's rules, or of a site's routes or protections.
//!
//! Invariant: a change of either side is dropped only as the result of a reported conflict. A rule is merged as a whole,
//! because its condition and action make sense only together; only its name is independent.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::changes::{origins, unnamed};
use super::{STEM_MAX_CHARS, name, unused_name};

/// Whose version to keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Mine,
    Theirs,
}

/// What a conflict is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    /// The rule at this position of the common base.
    Rule(usize),
    Order,
}

/// The conflicts that the user has resolved.
pub(crate) type Choices = BTreeMap<Topic, Side>;

/// Changes that cannot both be kept.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Conflict {
    /// Both changed a rule, or one changed it and the other deleted it (`None`).
    Rule { at: usize, name: String, mine: Option<Value>, theirs: Option<Value> },
    /// The names of all rules, in the order that each choice results in.
    Order { mine: Vec<String>, theirs: Vec<String> },
}

/// The result of a merge.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Merge {
    /// Provisional until every conflict has a choice.
    pub(crate) rules: Vec<Value>,
    /// Includes the resolved ones.
    pub(crate) conflicts: Vec<Conflict>,
    /// Old and new names of own rules whose name the other side has taken.
    pub(crate) renamed: Vec<(String, String)>,
    /// For each own rule, its position in `rules`.
    pub(crate) positions: Vec<Option<usize>>,
}

/// Identifies a rule across the three versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Id {
    Base(usize),
    Theirs(usize),
    Mine(usize),
}

impl Conflict {
    pub(crate) fn topic(&self) -> Topic {
        match self {
            Self::Rule { at, .. } => Topic::Rule(*at),
            Self::Order { .. } => Topic::Order,
        }
    }
}

impl Merge {
    pub(crate) fn new(base: &[Value], mine: &[Value], theirs: &[Value], choices: &Choices) -> Self {
        let their_ids = ids(base, theirs, Id::Theirs);
        let their_rules: BTreeMap<Id, &Value> = their_ids.iter().copied().zip(theirs).collect();
        let their_names: BTreeMap<&str, Id> =
            theirs.iter().map(name).zip(their_ids.iter().copied()).collect();
        let mut my_ids = ids(base, mine, Id::Mine);
        // The same new rule on both sides is one rule, as after a save whose response was lost.
        let mut unpaired = their_names.clone();
        for (id, rule) in my_ids.iter_mut().zip(mine) {
            if let (Id::Mine(_), Some(twin @ Id::Theirs(at))) = (*id, unpaired.remove(name(rule)))
                && theirs[at] == *rule
            {
                *id = twin;
            }
        }
        let my_rules: BTreeMap<Id, &Value> = my_ids.iter().copied().zip(mine).collect();

        let mut merge = Self::default();
        let mut kept = BTreeMap::new();
        for id in my_ids.iter().chain(&their_ids).copied().collect::<BTreeSet<_>>() {
            let (mine, theirs) = (my_rules.get(&id).copied(), their_rules.get(&id).copied());
            let rule = match id {
                Id::Base(at) => merge.rule(at, &base[at], mine, theirs, choices),
                Id::Mine(_) | Id::Theirs(_) => mine.or(theirs).cloned(),
            };
            kept.extend(rule.map(|rule| (id, rule)));
        }
        merge.rename_clashes(&mut kept, &their_names);

        let surviving = |ids: Vec<Id>| -> Vec<Id> {
            ids.into_iter().filter(|id| kept.contains_key(id)).collect()
        };
        let order = match order(&surviving(my_ids.clone()), &surviving(their_ids)) {
            Ok(order) => order,
            Err([mine, theirs]) => {
                let names = |ids: &[Id]| ids.iter().map(|id| name(&kept[id]).to_owned()).collect();
                let conflict = Conflict::Order { mine: names(&mine), theirs: names(&theirs) };
                merge.conflicts.push(conflict);
                if choices.get(&Topic::Order) == Some(&Side::Mine) { mine } else { theirs }
            }
        };
        let positions: BTreeMap<_, _> = order.iter().zip(0..).collect();
        merge.positions = my_ids.iter().map(|id| positions.get(id).copied()).collect();
        merge.rules = order.iter().filter_map(|id| kept.remove(id)).collect();
        merge
    }

    /// Whether every conflict has a choice.
    pub(crate) fn is_resolved(&self, choices: &Choices) -> bool {
        self.conflicts.iter().all(|conflict| choices.contains_key(&conflict.topic()))
    }

    /// Merges one rule of the base. `None` stands for a deleted rule.
    fn rule(
        &mut self,
        at: usize,
        base: &Value,
        mine: Option<&Value>,
        theirs: Option<&Value>,
        choices: &Choices,
    ) -> Option<Value> {
        if let Some(rule) = only_change(Some(base), mine, theirs) {
            return rule.cloned();
        }
        if let (Some(mine), Some(theirs)) = (mine, theirs)
            && let Some(new_name) = only_change(name(base), name(mine), name(theirs))
            && let Some(mut rule) =
                only_change(&unnamed(base), &unnamed(mine), &unnamed(theirs)).cloned()
        {
            rule["name"] = Value::from(new_name);
            return Some(rule);
        }
        let name = name(base).to_owned();
        self.conflicts.push(Conflict::Rule {
            at,
            name,
            mine: mine.cloned(),
            theirs: theirs.cloned(),
        });
        if choices.get(&Topic::Rule(at)) == Some(&Side::Mine) { mine } else { theirs }.cloned()
    }

    /// Where two rules have one name, the stored rule keeps it.
    fn rename_clashes(&mut self, kept: &mut BTreeMap<Id, Value>, their_names: &BTreeMap<&str, Id>) {
        let clashes = kept.iter().filter(|(id, rule)| {
            let owner = their_names.get(name(rule)).filter(|owner| owner != id);
            owner.and_then(|owner| kept.get(owner)).is_some_and(|other| name(other) == name(rule))
        });
        for id in clashes.map(|(id, _)| *id).collect::<Vec<_>>() {
            let old = name(&kept[&id]).to_owned();
            let stem: String = old.chars().take(STEM_MAX_CHARS).collect();
            let new = unused_name(kept.values(), &stem);
            kept.entry(id).and_modify(|rule| rule["name"] = Value::from(new.as_str()));
            self.renamed.push((old, new));
        }
    }
}

fn ids(base: &[Value], rules: &[Value], new: fn(usize) -> Id) -> Vec<Id> {
    let id = |(at, origin): (usize, Option<usize>)| origin.map_or(new(at), Id::Base);
    origins(base, rules).into_iter().enumerate().map(id).collect()
}

/// The changed value, unless both sides changed it differently.
fn only_change<T: Copy + PartialEq>(base: T, mine: T, theirs: T) -> Option<T> {
    if mine == base || mine == theirs { Some(theirs) } else { (theirs == base).then_some(mine) }
}

/// The order that honors both sides, or else the two orders to choose from.
///
/// It exists if at most one side moved rules, and the other side's new rules can stay below all rules that they were
/// below, and above all rules that they were above.
fn order(mine: &[Id], theirs: &[Id]) -> Result<Vec<Id>, [Vec<Id>; 2]> {
    let is_moved = |own: &[Id], other: &[Id]| {
        let other: BTreeSet<_> = other.iter().collect();
        !own.iter().filter(|id| matches!(id, Id::Base(_)) && other.contains(id)).is_sorted()
    };
    let (as_mine, fits_mine) = interleave(mine, theirs, Side::Theirs);
    let (as_theirs, fits_theirs) = interleave(theirs, mine, Side::Mine);
    // Where a rule that both added belongs is a decision of both.
    let in_mine: BTreeSet<_> = mine.iter().collect();
    let has_twin = theirs.iter().any(|id| matches!(id, Id::Theirs(_)) && in_mine.contains(id));
    match (is_moved(mine, theirs), is_moved(theirs, mine)) {
        _ if as_mine == as_theirs => Ok(as_mine),
        (true, false) if fits_mine && !has_twin => Ok(as_mine),
        (false, true) if fits_theirs && !has_twin => Ok(as_theirs),
        _ => Err([as_mine, as_theirs]),
    }
}

/// Inserts the rules that only `other` has into `frame`, and returns whether each kept its place relative to all others.
///
/// One that cannot goes above the rule that it preceded. Where both sides added rules at the same place, the stored ones
/// come first, so that they keep their traffic.
fn interleave(frame: &[Id], other: &[Id], other_side: Side) -> (Vec<Id>, bool) {
    let ranks: BTreeMap<Id, usize> = frame.iter().copied().zip(0..).collect();
    // For each rule of `other`: the rank of the next rule that `frame` has, and the lowest rank of all later ones.
    let mut later = vec![(frame.len(), frame.len()); other.len() + 1];
    for (at, id) in other.iter().enumerate().rev() {
        let (next, lowest) = later[at + 1];
        later[at] = ranks.get(id).map_or((next, lowest), |rank| (*rank, lowest.min(*rank)));
    }
    let (mut slots, mut earliest, mut fits) = (vec![Vec::new(); frame.len() + 1], 0, true);
    for (id, (next, latest)) in other.iter().zip(later) {
        if let Some(rank) = ranks.get(id) {
            earliest = earliest.max(rank + 1);
            continue;
        }
        fits &= earliest <= latest;
        let slot = match other_side {
            _ if earliest > latest => next,
            Side::Mine => latest,
            Side::Theirs => earliest,
        };
        slots[slot].push(*id);
    }
    let with_frame = |(at, slot): (usize, Vec<Id>)| slot.into_iter().chain(frame.get(at).copied());
    (slots.into_iter().enumerate().flat_map(with_frame).collect(), fits)
}

#[cfg(test)]
mod tests;
