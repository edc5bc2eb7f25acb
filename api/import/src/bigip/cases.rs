//! Keeps the conditions and values of long chains of branches small, by leaving out the cases that cannot occur.

use crate::context::Context;
use crate::policy::{Cond, Expr, Field, Part, Pattern};

/// Larger pairs of conditions are not compared.
const COMPARISON_MAX_COUNT: usize = 50_000;

/// Whether the two are known never to hold together.
pub(super) fn is_disjoint(a: &Cond, b: &Cond) -> bool {
    a.measure().0.saturating_mul(b.measure().0) <= COMPARISON_MAX_COUNT && excludes(a, b)
}

fn excludes(a: &Cond, b: &Cond) -> bool {
    match (a, b) {
        (Cond::Any(list), other) | (other, Cond::Any(list)) => {
            list.iter().all(|it| excludes(it, other))
        }
        (Cond::All(list), other) | (other, Cond::All(list)) => {
            list.iter().any(|it| excludes(it, other))
        }
        (Cond::Not(_), _) | (_, Cond::Not(_)) => a.and(b) == Cond::FALSE,
        (
            Cond::Match { subject, patterns, .. },
            Cond::Match { subject: theirs, patterns: others, .. },
        ) => {
            let is_path = |subject: &Expr, patterns: &[Pattern]| {
                let is_plain = |it: &Pattern| matches!(it, Pattern::Exact(it) | Pattern::Prefix(it) if !it.contains('?'));
                matches!(
                    subject.parts(),
                    [Part::Field(Field::Path)]
                        | [Part::Field(Field::Path), Part::Field(Field::QuerySuffix)]
                ) && patterns.iter().all(is_plain)
            };
            (subject == theirs || is_path(subject, patterns) && is_path(theirs, others))
                && patterns.iter().all(|own| others.iter().all(|it| differ(own, it)))
        }
        _ => *a == Cond::FALSE || *b == Cond::FALSE,
    }
}

/// Whether no value matches both patterns, in any case.
fn differ(a: &Pattern, b: &Pattern) -> bool {
    use Pattern::{Exact, Prefix, Suffix};
    let unequal = |(a, b): (u8, u8)| !a.eq_ignore_ascii_case(&b);
    match (a, b) {
        (Exact(a), Exact(b)) => !a.eq_ignore_ascii_case(b),
        (Exact(a), Prefix(b)) | (Prefix(b), Exact(a)) if a.len() < b.len() => true,
        (Exact(a) | Prefix(a), Exact(b) | Prefix(b)) => a.bytes().zip(b.bytes()).any(unequal),
        (Exact(a) | Suffix(a), Exact(b) | Suffix(b)) => {
            a.bytes().rev().zip(b.bytes().rev()).any(unequal)
        }
        _ => false,
    }
}

/// `cond`, except where one of `earlier` holds.
pub(super) fn excluding(cx: &mut Context<'_>, cond: &Cond, earlier: &[Cond]) -> Cond {
    let size = cond.measure().0;
    let mut overlaps = |it: &&Cond| {
        cx.spend(size.saturating_mul(it.measure().0).min(COMPARISON_MAX_COUNT) / 4 + 1)
            && !is_disjoint(cond, it)
    };
    cond.and(&Cond::any(earlier.iter().filter(&mut overlaps).cloned()).not())
}

/// `cond` without the negations that follow from the rest of it.
pub(super) fn pruned(cond: &Cond) -> Cond {
    let all = cond.conjuncts();
    let positive = Cond::all(all.iter().filter(|it| !matches!(it, Cond::Not(_))).cloned());
    let follows = |it: &Cond| matches!(it, Cond::Not(inner) if is_disjoint(&positive, inner));
    Cond::all(all.iter().filter(|it| !follows(it)).cloned())
}

/// The value for the requests for which `cond` holds.
pub(super) fn given(value: &Expr, cond: &Cond) -> Expr {
    let [Part::Choice { name, arms, otherwise }] = value.parts() else { return value.clone() };
    let arms = arms.iter().filter(|it| !is_disjoint(cond, &it.0)).map(|(when, then)| {
        (if is_disjoint(cond, &when.not()) { Cond::TRUE } else { when.clone() }, then.clone())
    });
    Expr::choice(name, arms.collect(), otherwise.clone())
}

/// The arms of a value, of which the first whose condition holds applies. The last always holds.
pub(super) fn arms(value: &Expr) -> Vec<(Cond, Expr)> {
    match value.parts() {
        [Part::Choice { arms, otherwise, .. }] => {
            arms.iter().cloned().chain([(Cond::TRUE, otherwise.clone())]).collect()
        }
        _ => vec![(Cond::TRUE, value.clone())],
    }
}

/// Changes a value for some requests. Repeated changes make one flat choice.
pub(super) fn assign(name: &str, old: &mut Expr, cond: &Cond, value: Expr) {
    if given(old, cond) != value {
        let arms = [(cond.clone(), value)].into_iter().chain(arms(old));
        *old = Expr::choice(name, arms.collect(), Expr::default());
    }
}
