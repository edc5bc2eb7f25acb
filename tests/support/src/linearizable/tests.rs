use super::Action::{Read, Refuse, Replace, Write};
use super::{Action, Operation, Recorder, check, take_effect};

/// A call from `begun` to `ended`.
fn call(begun: u64, ended: u64, action: Action) -> Operation {
    Operation { begun, ended: Some(ended), action }
}

fn unanswered(begun: u64, action: Action) -> Operation {
    Operation { begun, ended: None, action }
}

fn replace(old: u64, new: u64) -> Action {
    Replace { old, new }
}

#[test]
fn linearizable_histories_pass() {
    let histories: &[&[Operation]] = &[
        &[],
        &[call(0, 1, Read(None)), call(2, 3, Write(1)), call(4, 5, Read(Some(1)))],
        // Reads during a write may see the old value and then the new one.
        &[call(0, 9, Write(1)), call(1, 2, Read(None)), call(3, 4, Read(Some(1)))],
        // Concurrent writes may take effect in the opposite order from the one they began in.
        &[
            call(0, 9, Write(1)),
            call(1, 8, Write(2)),
            call(2, 3, Read(Some(2))),
            call(4, 5, Read(Some(1))),
        ],
        // A write with an unknown outcome may take effect late,
        &[unanswered(0, Write(1)), call(1, 2, Read(None)), call(3, 4, Read(Some(1)))],
        // or never,
        &[call(0, 1, Write(1)), unanswered(2, Write(2)), call(3, 4, Read(Some(1)))],
        // or after a later write.
        &[
            unanswered(0, Write(1)),
            call(1, 2, Write(2)),
            call(3, 4, Read(Some(2))),
            call(5, 6, Read(Some(1))),
        ],
        &[
            call(0, 1, Write(1)),
            call(2, 5, replace(1, 2)),
            call(3, 4, replace(2, 3)),
            call(6, 7, Refuse(1)),
        ],
        &[call(0, 1, Write(1)), unanswered(2, replace(1, 2)), call(3, 4, Refuse(1))],
    ];
    for history in histories {
        assert_eq!(check(history), Ok(()), "{history:?}");
    }
}

#[test]
fn non_linearizable_histories_are_rejected() {
    let histories: &[(&str, &[Operation])] = &[
        ("a stale read", &[call(0, 1, Write(1)), call(2, 3, Write(2)), call(4, 5, Read(Some(1)))]),
        ("a lost write", &[call(0, 1, Write(1)), call(2, 3, Read(None))]),
        (
            "a read that goes back",
            &[call(0, 9, Write(1)), call(1, 2, Read(Some(1))), call(3, 4, Read(None))],
        ),
        ("a value from nowhere", &[call(0, 1, Write(1)), call(2, 3, Read(Some(7)))]),
        (
            "two that replace the same",
            &[call(0, 1, Write(1)), call(2, 5, replace(1, 2)), call(3, 4, replace(1, 3))],
        ),
        ("a refusal without a reason", &[call(0, 1, Write(1)), call(2, 3, Refuse(1))]),
        (
            "an effect before the call",
            &[call(0, 1, Write(1)), call(2, 3, Read(Some(2))), unanswered(4, Write(2))],
        ),
        (
            "one call that takes effect twice",
            &[
                unanswered(0, Write(1)),
                call(1, 2, Read(Some(1))),
                call(3, 4, Write(2)),
                call(5, 6, Read(Some(1))),
            ],
        ),
    ];
    for (name, history) in histories {
        let violation = check(history).expect_err(name);
        assert!(!violation.stuck.is_empty(), "{name}: {violation}");
    }
}

/// A brute-force reference checker that tries every order of the calls.
fn is_linearizable(rest: &[Operation], held: Option<u64>) -> bool {
    let first_end = rest.iter().filter_map(|operation| operation.ended).min();
    let Some(first_end) = first_end else { return true };
    (0..rest.len()).any(|at| {
        let mut held = held;
        let mut others = rest.to_vec();
        let operation = others.remove(at);
        operation.begun < first_end
            && take_effect(&mut held, operation.action)
            && is_linearizable(&others, held)
    })
}

#[test]
fn checker_agrees_with_brute_force_search() {
    let mut state = 7_u64;
    let mut below = |limit: u64| {
        // Steele and others, "Fast splittable pseudorandom number generators" (2014).
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        ((mixed ^ (mixed >> 27)) >> 11) % limit
    };
    let (mut right_count, mut wrong_count) = (0, 0);
    for _ in 0..4_000 {
        let mut times: Vec<u64> = (0..12).collect();
        for at in (1..times.len()).rev() {
            times.swap(at, usize::try_from(below(at as u64 + 1)).unwrap());
        }
        let history: Vec<Operation> = times
            .chunks(2)
            .map(|pair| {
                let action = match below(5) {
                    0 => Read(None),
                    1 => Read(Some(below(3))),
                    2 => replace(below(3), below(3)),
                    3 => Refuse(below(3)),
                    _ => Write(below(3)),
                };
                let (begun, ended) = (pair[0].min(pair[1]), pair[0].max(pair[1]));
                let changes = matches!(action, Write(_) | Replace { .. });
                let is_answered = !changes || below(4) > 0;
                Operation { begun, ended: is_answered.then_some(ended), action }
            })
            .collect();
        let is_right = is_linearizable(&history, None);
        assert_eq!(check(&history).is_ok(), is_right, "{history:?}");
        *(if is_right { &mut right_count } else { &mut wrong_count }) += 1;
    }
    assert!(right_count > 100 && wrong_count > 100, "{right_count} right, {wrong_count} wrong");
}

#[test]
fn a_long_history_of_concurrent_writes_is_checked() {
    let recorder = Recorder::default();
    for round in 0..1_000 {
        let begun: Vec<u64> = (0..5).map(|_| recorder.begin()).collect();
        for (client, begun) in (0..).zip(begun) {
            recorder.answered(begun, Write(round * 5 + client));
        }
        recorder.answered(recorder.begin(), Read(Some(round * 5 + round % 5)));
    }
    let operations = recorder.operations();
    assert_eq!(operations.len(), 6_000);
    assert_eq!(check(&operations), Ok(()));
}
