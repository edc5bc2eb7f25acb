//! Three nodes, of which the first one dies.

use ballast_balance::MemberKey;
use proptest::prelude::*;

use super::*;
use crate::tests::{Side, known, side};

struct Node {
    side: Side,
    outboxes: Outboxes,
}

fn three_nodes() -> [Node; 3] {
    [1, 2, 3].map(|node_id| {
        let others = [(1, "a"), (2, "b"), (3, "c")].into_iter().filter(|(id, _)| *id != node_id);
        let mut outboxes = Outboxes::new(0);
        outboxes.follow(&others.collect());
        Node { side: side(node_id, "pool"), outboxes }
    })
}

/// What becomes of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Answered,
    AnswerLost,
    Lost,
}

/// Each node tells each other one what there is; `fate` goes by the places of both.
fn tell(nodes: &mut [Node; 3], now_ms: u64, fate: impl Fn(usize, usize) -> Fate) {
    let receivers = nodes.each_ref().map(|node| Arc::clone(&node.side.inner));
    for (from, Node { side, outboxes }) in nodes.iter_mut().enumerate() {
        let uid: Arc<str> = "u-pool".into();
        let (records, consumptions) = side.take_changes(now_ms);
        outboxes.push_records(&uid, &records, now_ms);
        outboxes.push_consumptions(&consumptions, now_ms);
        let mut answers = Vec::new();
        for (node_id, outbox) in outboxes.iter_mut() {
            let tables = || vec![(Arc::clone(&uid), Arc::clone(&side.table))];
            let Some(message) = outbox.next(side.inner.boot, now_ms, false, &*side.limits, tables)
            else {
                continue;
            };
            let to = node_id as usize - 1;
            let fate = fate(from, to);
            let answer = (fate != Fate::Lost)
                .then(|| receivers[to].take_in(from as u64 + 1, &message, now_ms));
            answers.push((node_id, answer.filter(|_| fate == Fate::Answered)));
        }
        for (node_id, answer) in answers {
            outboxes.take_answer(node_id, answer, &mut side.inner.inbox(), now_ms);
        }
    }
}

/// Nothing reaches the first node, and nothing comes from it.
fn without_the_first(from: usize, to: usize) -> Fate {
    if from == 0 || to == 0 { Fate::Lost } else { Fate::Answered }
}

/// Nobody told it on.
#[test]
fn what_a_dead_node_told_one_other_is_known_to_all() {
    let mut nodes = three_nodes();
    (1_000..3_000).step_by(100).for_each(|now_ms| tell(&mut nodes, now_ms, |_, _| Fate::Answered));
    nodes[0].side.table.put(known(1), MemberKey::from_bytes([1; 16]), 3_000);
    nodes[0].side.let_through(2);
    let reaches_the_second =
        |from, to| if (from, to) == (0, 2) { Fate::Lost } else { Fate::Answered };
    tell(&mut nodes, 3_000, reaches_the_second);
    assert_ne!(nodes[1].side.content(), nodes[2].side.content());
    (3_100..9_000).step_by(100).for_each(|now_ms| tell(&mut nodes, now_ms, without_the_first));
    let [first, second, third] = &nodes;
    assert_eq!(third.side.content(), first.side.content());
    assert_eq!(third.side.owed(), first.side.owed());
    // At the beginning, and for the dead one: not for each message that does not reach it.
    assert_eq!(second.outboxes.counts(9_000)[1].full_count, 2);
}

/// A node that can't be told anything, such as one that is being updated, has its say as before.
#[test]
fn who_still_speaks_is_not_made_up_for() {
    let mut nodes = three_nodes();
    let deaf_first = |_, to| if to == 0 { Fate::Lost } else { Fate::Answered };
    for now_ms in (1_000..60_000).step_by(100) {
        nodes[0].side.table.put(known(1), MemberKey::from_bytes([1; 16]), now_ms);
        tell(&mut nodes, now_ms, deaf_first);
    }
    assert_eq!(nodes[2].side.content(), nodes[0].side.content());
    assert_eq!(nodes[1].outboxes.counts(60_000)[1].full_count, 1, "at the beginning");
}

fn fate() -> impl Strategy<Value = Fate> {
    prop_oneof![Just(Fate::Answered), Just(Fate::AnswerLost), Just(Fate::Lost)]
}

proptest! {
    #[test]
    fn those_that_are_left_end_with_the_same_whatever_was_lost(
        steps in prop::collection::vec(
            (0..3_usize, 0..20_u8, 0..4_u8, prop::array::uniform9(fate())),
            1..60,
        ),
    ) {
        let mut nodes = three_nodes();
        let mut now_ms = 1_700_000_000_000;
        for (node, client, number, fates) in steps {
            now_ms += 200;
            let member = MemberKey::from_bytes([number; 16]);
            nodes[node].side.table.put(known(client), member, now_ms);
            tell(&mut nodes, now_ms, |from, to| fates[from * 3 + to]);
        }
        for _ in 0..50 {
            now_ms += 200;
            tell(&mut nodes, now_ms, without_the_first);
        }
        prop_assert_eq!(nodes[1].side.content(), nodes[2].side.content());
    }
}
