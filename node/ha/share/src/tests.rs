//! Nodes whose messages are lost, repeated and late, without a network.

use std::sync::atomic::AtomicU64;

use ballast_balance::{Known, MemberKey, PersistenceKey, PoolRegistry, TableRecord};
use ballast_model::config::AnyDraft;
use ballast_model::{Config, Draft, Edit, PoolSpec};
use ballast_policy::SharedLimiter;
use ballast_policy::limiter::{Admission, Rate};
use proptest::prelude::*;

use super::*;
use crate::outbox::Outbox;

#[derive(Debug)]
pub(crate) struct Counted {
    pub(crate) limiter: SharedLimiter,
    pub(crate) absorbed_ns: AtomicU64,
}

impl Default for Counted {
    fn default() -> Self {
        Self { limiter: SharedLimiter::new(64), absorbed_ns: AtomicU64::new(0) }
    }
}

/// On a clock that stands still.
impl Limits for Counted {
    fn passed_count(&self) -> u64 {
        self.limiter.counts().passed_count
    }

    fn publish(&self, from: usize, max_count: usize, out: &mut Vec<Consumption>) -> usize {
        self.limiter.publish(from, max_count, out)
    }

    fn dump(&self, from: usize, max_count: usize, out: &mut Vec<Consumption>) -> usize {
        self.limiter.dump(from, max_count, 1, out)
    }

    fn absorb(&self, consumption: &Consumption) {
        self.absorbed_ns.fetch_add(consumption.charge_ns, Relaxed);
        self.limiter.absorb(consumption, 1);
    }

    fn merge(&self, owed: &Consumption) {
        self.limiter.merge(owed, 1);
    }
}

/// A node with the pool `pool`, and what it tells the other one.
pub(crate) struct Side {
    pub(crate) inner: Arc<Inner>,
    pub(crate) table: Arc<PersistenceTable>,
    pub(crate) limits: Arc<Counted>,
    outbox: Outbox,
    pools: watch::Sender<PoolMap>,
}

pub(crate) fn side(node_id: u64, pool: &str) -> Side {
    let edit =
        Edit::put(AnyDraft::Pool(Draft::new(pool, PoolSpec::default())), format!("u-{pool}"));
    let config = Config::default().edited(&[edit], 1, 1).unwrap();
    let mut registry = PoolRegistry::new(1, PersistenceKey::new(&[3; 32]).of_node(node_id), || 0);
    registry.reconcile(&config, 0);
    let table = Arc::clone(registry.pool(pool).unwrap().persistence_table());
    let (pools, receiver) = watch::channel(registry.pools());
    let limits = Arc::new(Counted::default());
    let share = Share::new(node_id * 100, receiver, Arc::<Counted>::clone(&limits), None);
    Side { inner: share.0, table, limits, outbox: Outbox::default(), pools }
}

pub(crate) fn known(client: u8) -> Known {
    let client = ballast_balance::ClientKey(u128::from(client) << 120 | u128::from(client));
    Known { client, timeout_ms: 3_600_000 }
}

impl Side {
    pub(crate) fn take_changes(&self, now_ms: u64) -> (Vec<TableRecord>, Vec<Consumption>) {
        let (mut records, mut consumptions) = (Vec::new(), Vec::new());
        while self.table.take_changes(100, now_ms, &mut records) {}
        assert_eq!(self.limits.publish(0, 100, &mut consumptions), 0);
        (records, consumptions)
    }

    fn gather(&mut self, now_ms: u64) {
        if self.inner.has_inherited.swap(false, Relaxed) {
            self.outbox.want_all();
        }
        let (records, consumptions) = self.take_changes(now_ms);
        self.outbox.push_records(&"u-pool".into(), &records, now_ms);
        self.outbox.push_consumptions(&consumptions, now_ms);
    }

    fn next(&mut self, now_ms: u64) -> Option<Message> {
        let (boot, table) = (self.inner.boot, &self.table);
        let tables = || vec![("u-pool".into(), Arc::clone(table))];
        self.outbox.next(boot, now_ms, false, &*self.limits, tables)
    }

    /// Lets that many requests of one key through, of three in an hour.
    pub(crate) fn let_through(&self, count: usize) {
        let passed = (0..count).map(|_| self.limits.limiter.check(5, Rate::new(3, 3_600, 3), 1));
        assert!(passed.eq(std::iter::repeat_n(Admission::Passed, count)));
    }

    /// What keys of limits owe.
    pub(crate) fn owed(&self) -> Vec<Consumption> {
        let mut owed = Vec::new();
        assert_eq!(self.limits.dump(0, 100, &mut owed), 0);
        owed
    }

    pub(crate) fn content(&self) -> Vec<(u128, MemberKey, ballast_balance::Version)> {
        let mut records = Vec::new();
        let end = self.table.dump(Default::default(), 10_000, 0, &mut records);
        assert_eq!(end, None);
        let mut content: Vec<_> =
            records.iter().map(|r| (r.client.0, r.member, r.version)).collect();
        content.sort_unstable();
        content
    }
}

/// One message there, and its answer back; either may be lost, and what arrives may arrive twice.
fn pass(from: &mut Side, to: &Side, id: u64, fate: u8, now_ms: u64) {
    from.gather(now_ms);
    let Some(message) = from.next(now_ms) else { return };
    let message = Message::decode(&message.encode()).unwrap();
    let is_lost = fate & 1 == 1;
    if !is_lost {
        let answer = to.inner.take_in(id, &message, now_ms);
        if fate & 4 == 4 {
            to.inner.take_in(id, &message, now_ms);
        }
        if fate & 2 == 0 {
            from.outbox.answered(answer, now_ms);
            return;
        }
    }
    from.outbox.failed(false, now_ms);
}

proptest! {
    #[test]
    fn two_nodes_end_with_the_same_whatever_is_lost_on_the_way(
        steps in prop::collection::vec((any::<bool>(), 0..20_u8, 0..4_u8, 0..8_u8), 1..80),
    ) {
        let mut sides = [side(1, "pool"), side(2, "pool")];
        let mut now_ms = 1_700_000_000_000;
        for (is_second, client, number, fate) in steps {
            now_ms += 200;
            let at = usize::from(is_second);
            let member = MemberKey::from_bytes([number; 16]);
            sides[at].table.put(known(client), member, now_ms);
            let [one, other] = &mut sides;
            pass(one, other, 1, fate, now_ms);
            pass(other, one, 2, fate >> 1, now_ms);
        }
        for _ in 0..20 {
            now_ms += 1_000;
            let [one, other] = &mut sides;
            pass(one, other, 1, 0, now_ms);
            pass(other, one, 2, 0, now_ms);
        }
        prop_assert_eq!(sides[0].content(), sides[1].content());
        prop_assert_eq!(sides[0].outbox.counts(now_ms).lag_ms, 0);
    }
}

#[test]
fn what_limits_let_through_counts_once_however_often_it_arrives() {
    let (mut one, other) = (side(1, "pool"), side(2, "pool"));
    pass(&mut one, &other, 1, 0, 900);
    one.let_through(1);
    // It arrives, the answer is lost, it arrives again twice.
    pass(&mut one, &other, 1, 2, 1_000);
    pass(&mut one, &other, 1, 4, 1_600);
    assert_eq!(other.limits.absorbed_ns.load(Relaxed), 1_200_000_000_000);
    assert_eq!(other.inner.received.consumptions.load(Relaxed), 1);
    assert_eq!(other.owed(), one.owed());
}

/// It once granted the whole burst again.
#[test]
fn a_node_that_starts_again_knows_what_limits_have_let_through() {
    let (mut one, mut other) = (side(1, "pool"), side(2, "pool"));
    (1_000..3_000).step_by(100).for_each(|now_ms| pass(&mut one, &other, 1, 0, now_ms));
    one.let_through(1);
    // That is on its way while the other node starts again, and one more waits.
    pass(&mut one, &other, 1, 1, 3_000);
    one.let_through(1);
    other = side(2, "pool");
    Arc::get_mut(&mut other.inner).unwrap().boot = 7;
    // A third node is faster.
    one.owed().iter().for_each(|owed| other.limits.merge(owed));
    (3_500..6_000).step_by(100).for_each(|now_ms| pass(&mut one, &other, 1, 0, now_ms));
    assert_eq!(other.owed(), one.owed(), "once, though two nodes tell of it");
}

/// The same, with nobody else to tell it.
#[test]
fn a_node_that_starts_again_is_told_by_the_only_other_one() {
    let (mut one, mut other) = (side(1, "pool"), side(2, "pool"));
    one.let_through(2);
    (1_000..3_000).step_by(100).for_each(|now_ms| pass(&mut one, &other, 1, 0, now_ms));
    other = side(2, "pool");
    Arc::get_mut(&mut other.inner).unwrap().boot = 7;
    (3_000..6_000).step_by(100).for_each(|now_ms| pass(&mut one, &other, 1, 0, now_ms));
    assert_eq!(other.owed(), one.owed());
}

#[test]
fn a_node_that_was_cut_off_is_told_what_keys_owe() {
    let (mut one, other) = (side(1, "pool"), side(2, "pool"));
    (1_000..3_000).step_by(100).for_each(|now_ms| pass(&mut one, &other, 1, 0, now_ms));
    one.let_through(1);
    (3_000..9_000).step_by(100).for_each(|now_ms| pass(&mut one, &other, 1, 1, now_ms));
    assert_eq!(other.owed(), []);
    one.let_through(1);
    (9_000..11_000).step_by(100).for_each(|now_ms| pass(&mut one, &other, 1, 0, now_ms));
    assert_eq!(other.owed(), one.owed());
}

/// They were asked for before the pool was known, and never again.
#[test]
fn clients_of_a_pool_that_is_known_later_are_sent_again() {
    let (mut one, other) = (side(1, "pool"), side(2, "pool"));
    let pools = other.pools.send_replace(PoolMap::default());
    one.table.put(known(1), MemberKey::from_bytes([1; 16]), 10_000);
    for now_ms in (10_000..20_000).step_by(100) {
        if now_ms == 10_500 {
            assert!(other.inner.received.unknown.load(Relaxed) > 0);
            other.pools.send_replace(Arc::clone(&pools));
        }
        pass(&mut one, &other, 1, 0, now_ms);
    }
    assert_eq!(other.content(), one.content());
}

#[test]
fn a_pool_that_is_never_known_is_not_asked_for() {
    let (mut one, other) = (side(1, "pool"), side(2, "elsewhere"));
    one.table.put(known(1), MemberKey::from_bytes([1; 16]), 10_000);
    (10_000..20_000).step_by(100).for_each(|now_ms| pass(&mut one, &other, 1, 0, now_ms));
    // As it was news, and with everything.
    assert_eq!(other.inner.received.unknown.load(Relaxed), 2);
}

/// The node alone knew them.
#[test]
fn clients_that_came_during_an_upgrade_are_told_to_other_nodes() {
    let (old, mut new, other) = (side(1, "pool"), side(1, "pool"), side(2, "pool"));
    let (old_share, new_share) = (Share(old.inner), Share(Arc::clone(&new.inner)));
    old.table.put(known(1), MemberKey::from_bytes([1; 16]), now_ms());
    new_share.unpack(&old_share.pack().0).unwrap();
    (1_000..5_000).step_by(100).for_each(|now_ms| pass(&mut new, &other, 1, 0, now_ms));
    assert_eq!((other.content().len(), other.content()), (1, new.content()));

    old.table.put(known(2), MemberKey::from_bytes([2; 16]), now_ms());
    new_share.unpack(&old_share.pack_changes().0).unwrap();
    (5_000..9_000).step_by(100).for_each(|now_ms| pass(&mut new, &other, 1, 0, now_ms));
    assert_eq!((other.content().len(), other.content()), (2, new.content()));
}
