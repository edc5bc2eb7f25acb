use serde_json::json;

use super::*;

const BASE: &str = "a b c d e";

/// Reads `name[:path][>pool]` for each rule. The path defaults to the name.
fn rules(text: &str) -> Vec<Value> {
    let rule = |word: &str| {
        let (word, pool) = word.split_once('>').unwrap_or((word, "web"));
        let (name, path) = word.split_once(':').unwrap_or((word, word));
        json!({ "name": name, "when": { "path": { "prefix": path } }, "action": { "pool": pool } })
    };
    text.split_whitespace().map(rule).collect()
}

fn merge(mine: &str, theirs: &str, choices: &Choices) -> Merge {
    Merge::new(&rules(BASE), &rules(mine), &rules(theirs), choices)
}

#[test]
fn independent_changes_are_all_kept() {
    for (mine, theirs, expected) in [
        ("a b>x c d e", "a b c d>y e", "a b>x c d>y e"),
        ("a b c>x d e", "b c d e", "b c>x d e"),
        ("a c d e", "a c d", "a c d"),
        ("e a b c d", "a b>y c d e", "e a b>y c d"),
        ("b a c d e", "a b c n d e", "b a c n d e"),
        ("n a b c d e", "a c b d e", "n a c b d e"),
        ("e a b c d", "e a n b c d", "e a n b c d"),
        ("a m b c d e", "a n b c d e", "a n m b c d e"),
        ("a b n c d e", "a b n c d e", "a b n c d e"),
        // A rename carries the other side's change with it.
        ("a b2:b c d e", "a b>y c d e", "a b2:b>y c d e"),
        ("a b:bb c d e", "a b2:b c d e", "a b2:bb c d e"),
        ("a b2:b>x c d e", "b a c d e", "b2:b>x a c d e"),
    ] {
        let merge = merge(mine, theirs, &Choices::new());
        assert_eq!(merge.conflicts, [], "{mine} | {theirs}");
        assert_eq!(merge.rules, rules(expected), "{mine} | {theirs}");
    }
}

#[test]
fn different_rules_with_one_name_both_survive() {
    for (mine, theirs, expected) in [
        ("a b c d e n:bob", "a b c d e n:alice", "a b c d e n:alice n-2:bob"),
        ("n:a b c d e", "a b c d e n", "n-2:a b c d e n"),
        ("a b c d e n", "n:a b c d e", "n:a b c d e n-2:n"),
    ] {
        let merge = merge(mine, theirs, &Choices::new());
        assert_eq!((merge.rules, merge.conflicts), (rules(expected), Vec::new()));
        assert_eq!(merge.renamed, [("n".to_owned(), "n-2".to_owned())]);
    }
}

#[test]
fn overlapping_changes_need_a_choice() {
    let b = Topic::Rule(1);
    for (topic, mine, theirs, if_mine, if_theirs) in [
        (b, "a b:bb c d e", "a b>y c d", "a b:bb c d", "a b>y c d"),
        (b, "a b>x c d e", "a c d e n", "a b>x c d e n", "a c d e n"),
        (b, "a c d e", "a b>y c d e", "a c d e", "a b>y c d e"),
        (b, "a m:b c d e", "a n:b c d e", "a m:b c d e", "a n:b c d e"),
        (b, "a m:b>x c d e", "a b>y c d e", "a m:b>x c d e", "a b>y c d e"),
        (Topic::Order, "a b d e c", "a b c n d e", "a b n d e c", "a b c n d e"),
        (Topic::Order, "a b c n d e", "a b d e c", "a b c n d e", "a b n d e c"),
        (Topic::Order, "a b d c>x e", "e a b c d", "a b d c>x e", "e a b c>x d"),
        (Topic::Order, "n a b c d e", "a b c d e n", "n a b c d e", "a b c d e n"),
    ] {
        let open = merge(mine, theirs, &Choices::new());
        let topics: Vec<_> = open.conflicts.iter().map(Conflict::topic).collect();
        assert_eq!(topics, [topic], "{mine} | {theirs}");
        assert!(!open.is_resolved(&Choices::new()));
        for (side, expected) in [(Side::Mine, if_mine), (Side::Theirs, if_theirs)] {
            let choices = Choices::from([(topic, side)]);
            let merge = merge(mine, theirs, &choices);
            assert!(merge.is_resolved(&choices));
            assert_eq!(merge.rules, rules(expected), "{mine} | {theirs} | {side:?}");
        }
    }
}

/// The base, and every list that results from one move, deletion or insertion, or from a move and an insertion.
fn edits(new: &'static str) -> Vec<Vec<&'static str>> {
    let base = vec!["a", "b", "c", "d"];
    let mut moved = BTreeSet::new();
    let mut all = Vec::new();
    for from in 0..base.len() {
        let mut without = base.clone();
        let rule = without.remove(from);
        moved.extend((0..base.len()).map(|to| [&without[..to], &[rule], &without[to..]].concat()));
        all.push(without);
    }
    for list in moved {
        all.extend((0..=list.len()).map(|to| [&list[..to], &[new], &list[to..]].concat()));
        all.push(list);
    }
    all
}

#[test]
fn without_a_conflict_every_rule_and_every_chosen_precedence_survives() {
    let base = ["a", "b", "c", "d"];
    let precedes = |list: &[&str], one: &str, other: &str| {
        let at = |rule: &str| list.iter().position(|it| *it == rule);
        Some(at(one)? < at(other)?)
    };
    let mut merged_count = 0;
    for mine in edits("m") {
        for theirs in edits("n") {
            let merge = {
                let [base, mine, theirs] =
                    [&base[..], &mine, &theirs].map(|it| rules(&it.join(" ")));
                Merge::new(&base, &mine, &theirs, &Choices::new())
            };
            let result: Vec<_> = merge.rules.iter().map(name).collect();
            for rule in ["a", "b", "c", "d", "m", "n"] {
                let count = [&mine, &theirs].iter().filter(|it| it.contains(&rule)).count();
                let expected = usize::from(count == if base.contains(&rule) { 2 } else { 1 });
                assert_eq!(result.iter().filter(|it| **it == rule).count(), expected);
            }
            if !merge.conflicts.is_empty() {
                continue;
            }
            merged_count += 1;
            for (at, one) in result.iter().enumerate() {
                for other in &result[at + 1..] {
                    for side in [&mine, &theirs] {
                        let is_overruled = precedes(side, one, other) == Some(false)
                            && precedes(&base, one, other) != Some(false);
                        assert!(!is_overruled, "{mine:?} | {theirs:?} gave {result:?}");
                    }
                }
            }
        }
    }
    assert!(merged_count > 1_000, "{merged_count}");
}
