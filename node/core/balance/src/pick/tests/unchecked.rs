//! Members of which no monitor has said anything yet.

use ballast_model::{MonitorKind, MonitorSpec};

use super::*;

/// A pool with a monitor, and what becomes of it.
struct Watched {
    registry: PoolRegistry,
    config: Config,
}

impl Watched {
    fn new(members: &[(&str, u8)]) -> Self {
        let monitor = AnyDraft::Monitor(Draft::new("tcp", MonitorSpec::new(MonitorKind::Tcp)));
        let config = Config::default().edited(&[Edit::put(monitor, "uid-m")], 1, 1).unwrap();
        let registry = PoolRegistry::new(2, PersistenceKey::new(&[3; 32]), || 0);
        let mut watched = Self { registry, config };
        watched.declare(members);
        watched
    }

    /// Members by name and the end of their address.
    fn declare(&mut self, members: &[(&str, u8)]) -> Arc<Pool> {
        let members = members.iter().map(|(name, last)| MemberSpec {
            name: Some((*name).to_owned()),
            ..MemberSpec::new((Ipv4Addr::new(10, 0, 0, *last), 80).into())
        });
        let monitors = vec!["tcp".to_owned()];
        let spec = PoolSpec { members: members.collect(), monitors, ..PoolSpec::default() };
        let edit = Edit::put(AnyDraft::Pool(Draft::new("pool", spec)), "uid");
        let index = self.config.pools.iter().map(|pool| pool.revision).max().unwrap_or(1) + 1;
        self.config = self.config.edited(&[edit], index, index).unwrap();
        self.registry.reconcile(&self.config, 0);
        self.pool()
    }

    fn pool(&self) -> Arc<Pool> {
        Arc::clone(self.registry.pool("pool").unwrap())
    }
}

fn counts(pool: &Pool) -> Vec<usize> {
    Picker::new(1).counts(pool, 60)
}

/// The member that a client gets which belongs to the one at `index`, and whether it is its own.
fn own(pool: &Pool, index: usize) -> (u32, bool) {
    let persistent = Some(pool.members()[index].key());
    let input = PickInput { persistent, ..Picker::new(1).input() };
    let picked = pool.pick(&mut PickState::default(), &input).unwrap();
    (picked.index, picked.persistent)
}

/// The first to be found up got everything, and the clients of all others.
#[test]
fn members_that_begin_together_serve_until_they_are_found_down() {
    let pool = Watched::new(&[("a", 1), ("b", 2), ("c", 3)]).pool();
    assert_eq!(counts(&pool), [20, 20, 20]);
    set_health(&pool, 0, Health::Up);
    // One of its two monitors has said that it is up.
    set_health(&pool, 1, Health::Checking);
    assert_eq!(counts(&pool), [20, 20, 20]);
    assert_eq!(
        (pool.members()[2].state.health.current(), own(&pool, 2)),
        (Health::Checking, (2, true))
    );
    assert_eq!(pool.up_percent(), Some(33), "nothing is known of the others");
    set_health(&pool, 2, Health::Down);
    assert_eq!(counts(&pool), [30, 30, 0]);
    assert!(!own(&pool, 2).1);
}

#[test]
fn member_that_joins_others_waits_for_its_first_check_but_for_its_own_clients() {
    let mut watched = Watched::new(&[("a", 1), ("b", 2)]);
    (0..2).for_each(|index| set_health(&watched.pool(), index, Health::Up));
    // One is new, one has moved.
    let pool = watched.declare(&[("a", 1), ("b", 20), ("c", 3)]);
    assert_eq!(counts(&pool), [60, 0, 0]);
    assert_eq!(own(&pool, 1), (1, true));
    set_health(&pool, 1, Health::Up);
    set_health(&pool, 2, Health::Down);
    assert_eq!(counts(&pool), [30, 30, 0]);
}

#[test]
fn members_that_replace_all_others_begin_together() {
    let mut watched = Watched::new(&[("a", 1), ("b", 2)]);
    (0..2).for_each(|index| set_health(&watched.pool(), index, Health::Up));
    let pool = watched.declare(&[("c", 3), ("d", 4)]);
    set_health(&pool, 0, Health::Up);
    assert_eq!(counts(&pool), [30, 30]);
}

#[test]
fn a_third_attempt_goes_to_a_member_that_has_responded() {
    for algorithm in ALGORITHMS {
        let (pool, mut picker) = (pool(algorithm, &[1; 8]), Picker::new(1));
        let mut third = || {
            let input = PickInput { exclude: &[0, 1], ..picker.input() };
            pool.pick(&mut PickState::default(), &input).unwrap().index
        };
        assert!(third() > 1, "none has responded yet");
        pool.members()[5].state.begin(0).unwrap().responded(200, 500);
        assert!((0..50).all(|_| third() == 5), "{algorithm:?}");
    }
}
