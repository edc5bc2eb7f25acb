//! A re-enabled member gets traffic only after checks that started afterwards have passed.

use ballast_balance::{Member, NoMember, PickInput, PickState, Pool};
use ballast_model::MemberState;

use super::*;

impl Fixture {
    /// A pool of members that are up, with the default `rise` of 2 and a minute between checks.
    async fn deployed(member_count: u16, change: impl FnOnce(&mut PoolSpec)) -> Self {
        let mut fixture = Self::new(10);
        fixture.put_monitor("tcp", |monitor| monitor.interval_ms = 60_000).await;
        fixture.put_pool("pool", &["tcp"], 1..=member_count).await;
        let mut draft = fixture.config.pools.get("pool").unwrap().to_draft();
        change(&mut draft.spec);
        fixture.edit(Edit::put(AnyDraft::Pool(draft), "uid-pool")).await;
        fixture.pass(100).await;
        fixture
    }

    /// Sets the state of the first member.
    async fn set(&mut self, admin_state: AdminState) {
        let state = MemberState { admin_state, drain_until_ms: None };
        self.edit(Edit::set_member("pool", "127.0.0.1:1", state)).await;
    }

    fn pool(&self) -> &Pool {
        self.registry.pool("pool").unwrap()
    }

    fn first(&self) -> &Member {
        &self.pool().members()[0]
    }

    /// The member for a new client, or for one with a session on the first member.
    fn pick(&self, has_session: bool) -> Result<u32, NoMember> {
        let persistent = has_session.then(|| self.first().key());
        let client = [192, 0, 2, 1].into();
        let input = PickInput { client, key: None, random: 0, now_ms: 0, persistent, exclude: &[] };
        self.pool().pick(&mut PickState::default(), &input).map(|picked| picked.index)
    }

    /// Whether the first member gets new clients in the kernel modes.
    fn has_share(&self) -> bool {
        self.pool().shares(0, |_| false).parts[0] > 0
    }
}

#[tokio::test(start_paused = true)]
async fn rise_checks_start_at_once_and_must_pass_first() {
    for out in [AdminState::Disabled, AdminState::Draining, AdminState::ForcedOffline] {
        let mut fixture = Fixture::deployed(2, |_| {}).await;
        fixture.set(out).await;
        fixture.set(AdminState::Enabled).await;
        fixture.pass(50).await;
        let status = &fixture.prober.statuses()[0];
        assert_eq!((status.health, status.admin_state), (Health::Checking, AdminState::Enabled));
        assert_eq!(status.diagnostic.as_ref().unwrap().code, "member_rechecking");
        assert!(status.reason.ends_with("1 of 2 checks passed"), "{}", status.reason);
        assert_eq!((fixture.pick(false), fixture.has_share()), (Ok(1), false));
        // Enabling a member takes away no session that it serves.
        assert_eq!(fixture.pick(true), Ok(u32::from(out == AdminState::ForcedOffline)));
        assert_eq!(fixture.pool().up_percent(), Some(100), "tracking must not fail over");
        let changes = fixture.pool().member_changes();
        fixture.pass(400).await;
        assert_eq!((fixture.health("pool", 0), fixture.has_share()), (Health::Up, true));
        assert!(fixture.pool().member_changes() > changes, "the kernel's tables follow");
        fixture.pass(10_000).await;
        assert_eq!(fixture.probed(1).len(), 3, "then the monitor's interval applies again");
    }
}

#[tokio::test(start_paused = true)]
async fn a_broken_member_stays_out_even_below_the_panic_threshold() {
    let mut fixture = Fixture::deployed(2, |pool| pool.panic_threshold_percent = Some(90)).await;
    fixture.set(AdminState::Draining).await;
    fixture.set_failing(1, true);
    fixture.set(AdminState::Enabled).await;
    fixture.pass(50).await;
    assert_eq!((fixture.health("pool", 0), fixture.has_share()), (Health::Down, false));
    assert_eq!((fixture.pick(false), fixture.pick(true)), (Ok(1), Ok(1)));
    fixture.set_failing(1, false);
    fixture.pass(140_000).await;
    assert!(fixture.has_share());
}

#[tokio::test(start_paused = true)]
async fn clients_of_the_only_member_wait_for_its_checks() {
    for (fail_open, afterwards) in [(false, Err(NoMember::AllDown)), (true, Ok(0))] {
        let mut fixture = Fixture::deployed(1, |pool| pool.fail_open = fail_open).await;
        fixture.set(AdminState::ForcedOffline).await;
        fixture.members.silent_from.store(1, SeqCst);
        fixture.set(AdminState::Enabled).await;
        assert_eq!(fixture.pick(false), Err(NoMember::Rechecking));
        assert_eq!(fixture.pool().why_unserved(0), None);
        fixture.pass(SILENCE_MS + 50).await;
        assert_eq!(fixture.pick(false), afterwards);
    }
}

#[tokio::test(start_paused = true)]
async fn older_results_and_those_of_other_nodes_do_not_count() {
    let mut fixture = Fixture::deployed(2, |_| {}).await;
    let (found, epoch) = (fixture.prober.statuses(), fixture.first().state.health.epoch());
    let report = fixture.first().state.health.report();
    fixture.set(AdminState::ForcedOffline).await;
    fixture.members.silent_from.store(1, SeqCst);
    fixture.set(AdminState::Enabled).await;
    assert!(!fixture.first().state.set_checked_health(report, epoch, false));
    fixture.prober.adopt("other", &found);
    fixture.pass(50).await;
    assert_eq!((fixture.health("pool", 0), fixture.has_share()), (Health::Checking, false));
}

#[tokio::test(start_paused = true)]
async fn without_monitors_nothing_is_waited_for() {
    let mut fixture = Fixture::deployed(2, |_| {}).await;
    fixture.set(AdminState::ForcedOffline).await;
    fixture.set_failing(1, true);
    fixture.set(AdminState::Enabled).await;
    fixture.put_pool("pool", &[], 1..=2).await;
    assert!(fixture.has_share(), "removing the monitors ends the wait");
    fixture.set(AdminState::ForcedOffline).await;
    fixture.set(AdminState::Enabled).await;
    assert!(fixture.has_share());
}

#[tokio::test(start_paused = true)]
async fn slow_start_begins_when_the_checks_pass() {
    let mut fixture = Fixture::deployed(2, |pool| pool.slow_start_s = 3_600).await;
    fixture.set(AdminState::ForcedOffline).await;
    // The fixture enables it at time 0, and the checks pass at the present time.
    fixture.set(AdminState::Enabled).await;
    fixture.pass(400).await;
    assert_eq!(*fixture.pool().shares(now_ms(), |_| false).parts, [1, 16]);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_verified_keeps_its_traffic_and_is_up_only_after_new_checks() {
    for is_broken in [false, true] {
        let fixture = Fixture::deployed(1, |_| {}).await;
        let shown = || fixture.prober.statuses()[0].health;
        fixture.set_failing(1, is_broken);
        fixture.prober.verify("pool".to_owned(), "127.0.0.1:1".to_owned()).await;
        assert_eq!(shown(), Health::Checking);
        fixture.pass(50).await;
        assert_eq!(shown(), Health::Checking, "one check is less than `rise`");
        assert_eq!((fixture.pick(false), fixture.has_share()), (Ok(0), true));
        fixture.pass(10_000).await;
        assert_eq!(shown(), if is_broken { Health::Checking } else { Health::Up });
        assert_eq!(fixture.probed(1).len(), if is_broken { 2 } else { 3 });
        fixture.pass(140_000).await;
        assert_eq!(shown(), if is_broken { Health::Down } else { Health::Up });
    }
}

#[tokio::test(start_paused = true)]
async fn a_probe_that_began_before_a_verification_does_not_count() {
    let fixture = Fixture::deployed(1, |_| {}).await;
    for _ in 0..2 {
        fixture.prober.verify("pool".to_owned(), "127.0.0.1:1".to_owned()).await;
        fixture.pass(1).await;
    }
    fixture.pass(10_000).await;
    assert_eq!(fixture.probed(1).len(), 4, "the first, the one in progress, and `rise` more");
    assert_eq!(fixture.prober.statuses()[0].health, Health::Up);
}
