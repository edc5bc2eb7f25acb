//! Pools whose `failback` is false.

use super::*;
use crate::failback::ActiveMember;

/// One node's view of a pool.
struct Node {
    registry: PoolRegistry,
    config: Config,
    index: u64,
    now_ms: u64,
}

impl Node {
    fn new(node_id: u64, stored: Option<ActiveMember>) -> Self {
        let stored = stored.map(|active| ("uid".to_owned(), active)).into_iter().collect();
        let key = PersistenceKey::new(&[3; 32]).of_node(node_id).with_active_members(stored);
        let registry = PoolRegistry::new(1, key, || 0);
        let mut node = Self { registry, config: Config::default(), index: 0, now_ms: 10_000 };
        node.apply(|_| {});
        node
    }

    /// Members with priorities 3, 2 and 1, changed by `change`.
    fn apply(&mut self, change: impl FnOnce(&mut PoolSpec)) {
        let mut spec = spec(Algorithm::RoundRobin, &[1, 1, 1]);
        spec.members.iter_mut().zip([3, 2, 1]).for_each(|(member, it)| member.priority = it);
        (spec.priority_min_members, spec.failback) = (Some(1), false);
        change(&mut spec);
        self.index += 1;
        let edit = Edit::put(AnyDraft::Pool(Draft::new("pool", spec)), "uid");
        self.config = self.config.edited(&[edit], self.index, 1).unwrap();
        self.registry.reconcile(&self.config, self.now_ms);
    }

    fn pool(&self) -> &Pool {
        self.registry.pool("pool").unwrap()
    }

    fn update(&mut self) -> Option<ActiveMember> {
        self.now_ms += 2_000;
        self.pool().update_active_member(self.now_ms)
    }

    /// Sends a request; returns the index of its member.
    fn request(&self) -> u32 {
        let index = Picker::new(1).pick(self.pool()).unwrap();
        drop(self.pool().members()[index as usize].state.begin(0));
        index
    }

    /// The member fails while there is traffic, and recovers.
    fn outage(&mut self, index: usize) -> Option<ActiveMember> {
        set_health(self.pool(), index, Health::Down);
        self.request();
        let active = self.update();
        set_health(self.pool(), index, Health::Up);
        self.update();
        active
    }

    fn share_with(&self, other: &mut Self) {
        let mut records = Vec::new();
        self.pool().persistence_table().dump(Default::default(), 100, self.now_ms, &mut records);
        for record in records {
            other.pool().persistence_table().merge(&record, other.now_ms);
        }
        other.update();
    }
}

#[test]
fn the_standby_stays_active_until_it_fails() {
    let mut node = Node::new(1, None);
    assert_eq!((node.update(), node.request()), (None, 0));
    node.outage(0);
    assert_eq!(node.request(), 1);
    let codes = node.pool().statuses(0).map(|status| status.diagnostic.map(|it| it.code));
    assert_eq!(codes.collect::<Vec<_>>(), [Some("member_awaiting_failback".into()), None, None]);
    assert_eq!(*node.pool().shares(0, |_| false).parts, [0, WHOLE_SHARE, 0]);
    node.outage(1);
    assert_eq!(node.request(), 0, "the highest available group takes over");
}

#[test]
fn a_failed_check_on_a_node_without_traffic_changes_nothing() {
    let mut node = Node::new(1, None);
    set_health(node.pool(), 0, Health::Down);
    assert_eq!(node.update(), None);
    set_health(node.pool(), 0, Health::Up);
    assert_eq!(node.request(), 0);
}

#[test]
fn draining_the_standby_fails_back_even_without_traffic() {
    let mut node = Node::new(1, None);
    node.outage(0);
    node.apply(|spec| spec.members[1].admin_state = AdminState::Draining);
    node.update();
    node.apply(|_| {});
    assert_eq!(node.request(), 0);
}

#[test]
fn nodes_agree_on_the_latest_failover_and_remember_it_across_restarts() {
    let (mut one, mut two) = (Node::new(1, None), Node::new(2, None));
    let stored = one.outage(0);
    one.share_with(&mut two);
    assert_eq!(two.request(), 1, "it never saw the failure");
    let mut restarted = Node::new(1, stored);
    assert_eq!(restarted.request(), 1, "before the first update");

    // What the restarted node stored is outdated by now, and must not win.
    two.outage(1);
    restarted.update();
    restarted.share_with(&mut two);
    two.share_with(&mut restarted);
    assert_eq!((restarted.request(), two.request()), (0, 0));
}

#[test]
fn a_restarted_node_tells_a_running_one_of_the_failover_that_it_missed() {
    let stored = Node::new(1, None).outage(0);
    let (mut restarted, mut running, mut changes) =
        (Node::new(1, stored), Node::new(2, None), Vec::new());
    restarted.update();
    restarted.pool().persistence_table().take_changes(10, restarted.now_ms, &mut changes);
    for record in &changes {
        running.pool().persistence_table().merge(record, running.now_ms);
    }
    running.update();
    assert_eq!(running.request(), 1);
}

#[test]
fn only_turning_failback_on_forgets_the_active_member() {
    let mut node = Node::new(1, None);
    node.outage(0);
    node.pool().persistence_table().clear_until(node.now_ms, node.now_ms);
    node.apply(|spec| (spec.members[0].priority, spec.members[1].priority) = (2, 3));
    node.update();
    assert_eq!(node.request(), 1);
    node.apply(|_| {});
    assert_eq!(node.request(), 1);
    node.apply(|spec| spec.failback = true);
    node.apply(|_| {});
    assert_eq!((node.update(), node.request()), (None, 0));
}

#[test]
fn a_retry_reaches_the_standby_only_after_a_failover() {
    let retry = |node: &Node| {
        let input = PickInput { exclude: &[0], ..Picker::new(1).input() };
        node.pool().pick(&mut PickState::default(), &input).map(|picked| picked.index)
    };
    let mut node = Node::new(1, None);
    assert_eq!(retry(&node), Ok(1), "nothing else would detect the failure");
    node.apply(|spec| spec.outlier_ejection = Some(Default::default()));
    assert_eq!(retry(&node), Err(NoMember::AllTried));
    set_health(node.pool(), 0, Health::Down);
    assert_eq!(retry(&node), Ok(1));
}
