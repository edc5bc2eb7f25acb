use ballast_model::{ConsistentHash, MemberSpec, PoolSpec};

use super::*;
use crate::pick::tests::pool_of;

fn pool(weights: &[u16]) -> Arc<Pool> {
    let members = weights.iter().zip(0_u16..).map(|(weight, index)| {
        let [high, low] = index.to_be_bytes();
        MemberSpec { weight: *weight, ..MemberSpec::new(([10, 0, high, low], 80).into()) }
    });
    pool_of(PoolSpec { members: members.collect(), ..PoolSpec::default() })
}

fn shares(parts: &[u8]) -> Shares {
    Shares { parts: parts.into(), until_ms: None }
}

#[test]
fn table_size_depends_on_member_count_or_configuration() {
    let size = |count: usize| LookupTable::of(&pool(&vec![1; count]), None).unwrap().slot_count();
    assert_eq!((size(1), size(10), size(11), size(4_096)), (1_021, 1_021, 2_039, 524_287));
    let spec = PoolSpec {
        algorithm: Algorithm::ConsistentHash,
        consistent_hash: Some(ConsistentHash { table_size: 251, ..ConsistentHash::default() }),
        ..pool(&[1, 1]).spec().clone()
    };
    assert_eq!(LookupTable::of(&pool_of(spec), None).unwrap().slot_count(), 251);
    assert_eq!(LookupTable::of(&pool(&[0]), None), None);
    assert!(SLOT_COUNTS.iter().all(|count| (2..750).all(|divisor| count % divisor != 0)));
}

#[test]
fn an_unchanged_pool_keeps_its_table() {
    let first = LookupTable::of(&pool(&[1, 2]), None).unwrap();
    let again = LookupTable::of(&pool(&[1, 2]), Some(&first)).unwrap();
    assert!(Arc::ptr_eq(&first, &again));
    let other = LookupTable::of(&pool(&[1, 3]), Some(&first)).unwrap();
    assert_ne!(first.hash(), other.hash());
}

#[test]
fn only_an_unavailable_members_slots_move_and_they_are_spread_out() {
    let table = LookupTable::of(&pool(&[1; 5]), None).unwrap();
    let all = table.slots(&shares(&[16; 5]));
    let some = table.slots(&shares(&[16, 16, 0, 16, 16]));
    let mut gained = [0_usize; 5];
    for (before, after) in all.iter().zip(&some) {
        assert!(*before == 2 || before == after);
        gained[usize::from(*after)] += usize::from(*before == 2);
    }
    assert!(gained[2] == 0 && [0, 1, 3, 4].iter().all(|index| gained[*index] > 20), "{gained:?}");
}

#[test]
fn a_growing_share_only_adds_slots() {
    let table = LookupTable::of(&pool(&[1; 3]), None).unwrap();
    let slots = |part| table.slots(&shares(&[16, part, 16]));
    let mut before = slots(0);
    assert!(before.iter().all(|index| *index != 1));
    for part in 1..=WHOLE_SHARE {
        let now = slots(part);
        assert!(before.iter().zip(&now).all(|(before, now)| before == now || *now == 1));
        before = now;
    }
}

#[test]
fn last_available_member_gets_all_slots() {
    let table = LookupTable::of(&pool(&[1; 500]), None).unwrap();
    let mut parts = vec![0; 500];
    assert!(table.slots(&shares(&parts)).is_empty());
    parts[77] = 16;
    assert!(table.slots(&shares(&parts)).iter().all(|index| *index == 77));
}
