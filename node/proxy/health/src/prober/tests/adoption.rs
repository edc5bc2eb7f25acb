//! Results that come from the old process.

use ballast_model::diagnostic::MemberProblem;

use super::*;

#[tokio::test(start_paused = true)]
async fn inherited_failure_stands_until_every_monitor_has_a_result() {
    let mut fixture = Fixture::new(10);
    fixture.members.not_tried.store(true, SeqCst);
    fixture.put_monitor("fast", |_| {}).await;
    fixture.put_monitor("slow", |spec| spec.port = Some(9)).await;
    fixture.put_pool("pool", &["fast", "slow"], 1..=1).await;
    fixture.prober.inherit(&found(&fixture, Health::Down));
    fixture.pass(100).await;
    assert!(!fixture.prober.statuses()[0].reason.contains("reported by"));
    let mut events = fixture.prober.events();
    fixture.members.silent_from.store(9, SeqCst);
    fixture.members.not_tried.store(false, SeqCst);
    fixture.pass(5_000).await;
    assert!(fixture.prober.statuses()[0].reason.starts_with("monitor slow: broken"));
    assert!(events.try_recv().is_err(), "it was down throughout");
}

#[tokio::test(start_paused = true)]
async fn old_process_passes_on_what_it_adopted_but_not_an_ejection() {
    let mut fixture = Fixture::new(10);
    fixture.members.not_tried.store(true, SeqCst);
    fixture.put_monitor("tcp", |_| {}).await;
    fixture.put_pool("pool", &["tcp"], 1..=2).await;
    let mut known = found(&fixture, Health::Down);
    known.iter_mut().for_each(|status| status.last_probe_us = None);
    let ejected = MemberProblem::Ejected { error: String::new(), until_ms: 0 };
    known[1].diagnostic = Some(Box::new(ejected.into()));
    fixture.prober.inherit(&known);
    fixture.pass(100).await;
    assert_eq!([0, 1].map(|it| fixture.health("pool", it)), [Health::Down, Health::Checking]);
}
