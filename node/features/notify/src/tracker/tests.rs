use ballast_model::diagnostic::Shortage;
use ballast_model::diagnostic::{
    CertificateFault, CertificateProblem, ClusterProblem, ServingProblem, SiteProblem,
};
use serde_json::{Value, json};

use super::*;

const ROUND_MS: u64 = 5_000;

/// A tracker on a virtual clock, with a receiver.
pub(crate) struct Harness {
    pub(crate) tracker: Tracker,
    pub(crate) seen: Observation,
    spec: NotifierSpec,
    now_ms: u64,
    is_silenced: bool,
    is_receiver_down: bool,
    max_count: usize,
    failed_at_ms: Vec<u64>,
}

impl Harness {
    pub(crate) fn new(mut spec: Value) -> Self {
        spec["webhook"] = json!({});
        Self {
            tracker: Tracker::default(),
            seen: Observation::default(),
            spec: serde_json::from_value(spec).unwrap(),
            now_ms: 0,
            is_silenced: false,
            is_receiver_down: false,
            max_count: usize::MAX,
            failed_at_ms: Vec::new(),
        }
    }

    /// Runs for that long, and returns the messages that were delivered, as "Type resource, Type resource".
    pub(crate) fn run(&mut self, duration_s: u64) -> Vec<String> {
        let mut messages = Vec::new();
        for _ in 0..duration_s * 1_000 / ROUND_MS {
            let events = self.round();
            if events.is_empty() {
                continue;
            }
            let outcome = if self.is_receiver_down {
                self.failed_at_ms.push(self.now_ms);
                Outcome {
                    delivered_count: 0,
                    error: Some(DeliveryError::new(0, "lb1", "no".into())),
                    retry_after_s: 0,
                }
            } else {
                let text = |it: &Event| {
                    format!(
                        "{:?} {}",
                        it.kind,
                        it.resource.as_ref().map_or(&it.code, |it| &it.name)
                    )
                };
                messages.push(events.iter().map(text).collect::<Vec<_>>().join(", "));
                Outcome { delivered_count: events.len(), ..Outcome::default() }
            };
            self.tracker.record(&self.spec, (&events, outcome), self.now_ms, self.now_ms);
        }
        messages
    }

    fn round(&mut self) -> Vec<Event> {
        self.now_ms += ROUND_MS;
        self.seen.at_ms = self.now_ms;
        self.tracker.observe(&self.spec, &self.seen, self.is_silenced, self.now_ms);
        self.tracker.take(&self.spec, self.max_count, self.now_ms)
    }

    fn set_owners(&mut self, owners: &[(&str, u64)]) {
        let owner = |&(node, transitions_total): &(&str, u64)| Owner {
            node: node.to_owned(),
            reason: "a reason".to_owned(),
            started_at_ms: 1,
            transitions_total,
        };
        self.seen.owners.insert("vip".to_owned(), owners.iter().map(owner).collect());
    }

    fn status(&self) -> NotifierStatus {
        self.tracker.status("ops", &self.spec, self.now_ms)
    }
}

pub(crate) fn warning(site: &str) -> Diagnostic {
    SiteProblem::Unreachable { site: site.to_owned() }.into()
}

fn critical(site: &str, error_count: u64) -> Diagnostic {
    let (site, nodes) = (site.to_owned(), Vec::new());
    SiteProblem::ServerErrors { site, error_count, response_count: 1_000, nodes }.into()
}

fn expiring() -> Diagnostic {
    let fault = CertificateFault::Expiring { expires_in_s: 86_400 * 9 }.into();
    CertificateProblem { certificate: "shop-tls".to_owned(), fault, nodes: Vec::new() }.into()
}

const NOTHING: [&str; 0] = [];

#[test]
fn a_healthy_hour_with_blips_and_notices_sends_nothing() {
    let mut it = Harness::new(json!({}));
    it.set_owners(&[("lb1", 1)]);
    let notice = Diagnostic::from(SiteProblem::InMaintenance { site: "old".to_owned() });
    for _ in 0..60 {
        it.seen.problems = vec![notice.clone(), critical("shop", 100)];
        assert_eq!(it.run(20), NOTHING);
        it.seen.problems.pop();
        assert_eq!(it.run(40), NOTHING);
    }
    assert!(!it.tracker.is_active());
}

#[test]
fn a_problem_is_sent_once_whatever_its_numbers_and_then_its_recovery() {
    let mut it = Harness::new(json!({}));
    it.seen.problems = vec![critical("shop", 100)];
    assert_eq!(it.run(30), NOTHING);
    assert_eq!(it.run(5), ["Problem shop"]);
    for error_count in 101..200 {
        it.seen.problems = vec![critical("shop", error_count)];
        assert_eq!(it.run(10), NOTHING);
    }
    it.seen.problems.clear();
    assert_eq!(it.run(30), NOTHING);
    assert_eq!(it.run(86_400), ["Recovery shop"]);
    assert!(!it.tracker.is_active());
}

#[test]
fn problems_that_begin_together_are_one_message_with_the_critical_ones_first() {
    let mut it = Harness::new(json!({}));
    it.seen.problems = vec![warning("a")];
    it.run(10);
    it.seen.problems.push(critical("b", 1));
    assert_eq!(it.run(600), ["Problem b, Problem a"]);
}

#[test]
fn a_flapping_problem_is_sent_once_and_is_not_resolved() {
    let (mut it, mut messages) = (Harness::new(json!({})), Vec::new());
    for _ in 0..50 {
        it.seen.problems = vec![warning("shop")];
        messages.extend(it.run(20));
        it.seen.problems.clear();
        messages.extend(it.run(10));
    }
    assert_eq!(messages, ["Problem shop"]);
}

#[test]
fn unresolved_problems_are_repeated_and_expiring_certificates_only_daily() {
    let mut it = Harness::new(json!({}));
    it.seen.problems = vec![warning("shop")];
    assert_eq!(it.run(9 * 3_600), ["Problem shop", "Reminder shop", "Reminder shop"]);

    let mut it = Harness::new(json!({}));
    it.seen.problems = vec![expiring()];
    assert_eq!(it.run(25 * 3_600), ["Problem shop-tls", "Reminder shop-tls"]);

    let mut it = Harness::new(json!({ "repeat_interval_s": 0 }));
    it.seen.problems = vec![warning("shop")];
    assert_eq!(it.run(9 * 3_600), ["Problem shop"]);
}

#[test]
fn filters_select_by_severity_and_event() {
    for (spec, expected) in [
        (json!({ "min_severity": "critical" }), &["Problem b, Failover vip", "Recovery b"][..]),
        (json!({ "events": ["certificates"] }), &["Problem shop-tls"]),
        (json!({ "events": ["failovers"] }), &["Failover vip"]),
        (json!({ "events": ["problems"] }), &["Problem b, Problem a"]),
    ] {
        let mut it = Harness::new(spec);
        it.set_owners(&[("lb1", 1)]);
        it.run(5);
        it.set_owners(&[("lb2", 1)]);
        it.seen.problems = vec![warning("a"), critical("b", 1), expiring()];
        let mut messages = it.run(60);
        it.seen.problems.clear();
        messages.extend(it.run(600));
        assert_eq!(messages, expected);
        assert!(!it.tracker.is_active());
    }
}

#[test]
fn a_site_without_requests_or_in_maintenance_has_not_recovered() {
    let (sites, nodes) = (vec!["shop".to_owned()], Vec::new());
    let shop = || [(Kind::Site, "shop".to_owned())].into();
    let cause = Shortage::PoolDown { pool: "web".to_owned() }.into();
    let outage = SiteProblem::Unserved { sites, is_total: true, nodes, cause };
    for problem in [outage.into(), critical("shop", 1)] {
        let mut it = Harness::new(json!({}));
        it.seen.problems = vec![problem];
        assert_eq!(it.run(60), ["Problem shop"]);
        (it.seen.problems, it.seen.idle, it.seen.paused) = (Vec::new(), shop(), shop());
        assert_eq!(it.run(9 * 3_600), NOTHING);
        (it.seen.idle, it.seen.paused) = Default::default();
        assert_eq!(it.run(60), ["Recovery shop"]);
    }
}

#[test]
fn the_takeover_of_an_isolated_node_is_not_sent_when_it_returns() {
    let [mut isolated, mut connected] = [(); 2].map(|()| Harness::new(json!({})));
    for it in [&mut isolated, &mut connected] {
        it.set_owners(&[("lb2", 1)]);
        it.run(5);
    }
    isolated.is_receiver_down = true;
    isolated.set_owners(&[("lb1", 1)]);
    assert_eq!([isolated.run(65), connected.run(60)], [NOTHING; 2]);
    connected.tracker.merge(isolated.tracker);
    assert_eq!(connected.run(600), NOTHING);
}

#[test]
fn a_stricter_filter_does_not_resolve_a_problem() {
    let mut it = Harness::new(json!({}));
    it.seen.problems = vec![warning("shop")];
    assert_eq!(it.run(60), ["Problem shop"]);
    it.spec.min_severity = NotifierSeverity::Critical;
    assert_eq!(it.run(5 * 3_600), NOTHING);
    it.seen.problems.clear();
    assert_eq!(it.run(60), ["Recovery shop"]);
}

#[test]
fn retries_back_off_and_a_problem_that_ended_meanwhile_is_still_reported() {
    let mut it = Harness::new(json!({}));
    it.is_receiver_down = true;
    it.seen.problems = vec![warning("a"), warning("b")];
    it.run(600);
    let pauses: Vec<_> = it.failed_at_ms.windows(2).map(|it| (it[1] - it[0]) / 1_000).collect();
    assert_eq!(pauses[..8], [5, 5, 10, 20, 35, 65, 120, 120]);
    assert_eq!(it.status().failure_count as usize, it.failed_at_ms.len());
    it.seen.problems.remove(0);
    it.run(60);
    it.is_receiver_down = false;
    it.tracker.retry_now();
    assert_eq!(it.run(5), ["Problem b, Recovery a"]);
    assert_eq!((it.status().failure_count, it.status().open_count), (0, 1));
}

#[test]
fn what_a_partial_delivery_left_is_sent_next() {
    let mut it = Harness::new(json!({ "group_wait_s": 0 }));
    it.seen.problems = ["a", "b", "c", "d"].map(warning).into();
    it.max_count = 2;
    let events = it.round();
    let error = Some(DeliveryError::new(0, "lb1", "429".into()));
    it.tracker.record(
        &it.spec,
        (&events, Outcome { delivered_count: 1, error, retry_after_s: 0 }),
        0,
        it.now_ms,
    );
    assert_eq!(it.run(60), ["Problem b, Problem c", "Problem d"]);
}

#[test]
fn an_attempt_whose_outcome_is_lost_is_repeated_after_its_lease() {
    let mut it = Harness::new(json!({ "group_wait_s": 0 }));
    it.seen.problems = vec![warning("shop")];
    assert_eq!(it.round().len(), 1);
    assert_eq!(it.run(25), NOTHING);
    assert_eq!(it.run(60), ["Problem shop"]);
}

#[test]
fn silence_sends_nothing_and_afterward_only_what_still_holds() {
    let mut it = Harness::new(json!({}));
    it.set_owners(&[("lb1", 1)]);
    it.seen.problems = vec![warning("before")];
    assert_eq!(it.run(60), ["Problem before"]);
    it.is_silenced = true;
    it.set_owners(&[("lb2", 1)]);
    it.seen.problems = vec![warning("passing"), warning("lasting")];
    assert_eq!(it.run(600), NOTHING);
    it.seen.problems.remove(0);
    assert_eq!(it.run(5), NOTHING);
    assert!(it.status().silenced);
    it.is_silenced = false;
    assert_eq!(it.run(600), ["Problem lasting, Recovery before"]);
}

#[test]
fn a_failover_is_a_change_of_the_sole_owner() {
    let mut it = Harness::new(json!({ "group_wait_s": 0 }));
    for (owners, is_failover) in [
        (&[("lb1", 1)][..], false),
        (&[], false),
        (&[("lb1", 1), ("lb2", 1)], false),
        (&[("lb1", 1)], false),
        (&[("lb2", 3)], true),
        // It left and returned between two observations.
        (&[("lb2", 5)], true),
    ] {
        it.set_owners(owners);
        assert_eq!(it.run(60).len(), usize::from(is_failover), "{owners:?}");
    }
}

#[test]
fn a_problem_is_not_resolved_because_its_node_stopped_reporting() {
    let mut it = Harness::new(json!({}));
    it.seen.problems =
        vec![ClusterProblem::DiskFull { node: "lb2".to_owned() }.into(), warning("a")];
    assert_eq!(it.run(60), ["Problem lb2, Problem a"]);
    it.seen.problems.clear();
    it.seen.silent_nodes.insert("lb2".to_owned());
    it.seen.is_blind = true;
    assert_eq!(it.run(600), NOTHING);
    it.seen.is_blind = false;
    assert_eq!(it.run(600), ["Recovery a"]);
    it.seen.silent_nodes.clear();
    assert_eq!(it.run(600), ["Recovery lb2"]);
}

#[test]
fn queues_are_bounded_and_warnings_leave_room_for_critical_problems() {
    let mut it = Harness::new(json!({}));
    it.is_receiver_down = true;
    it.seen.problems = (0..300).map(|i| warning(&format!("w{i}"))).collect();
    for round in 0..=110 {
        it.set_owners(&[(["lb1", "lb2"][round % 2], 1)]);
        it.run(5);
    }
    it.seen.problems.push(critical("shop", 1));
    it.run(60);
    assert_eq!(
        (it.status().pending_count, it.status().dropped_count),
        (250 + 1 + 1 + 100, 50 + 10)
    );
    it.is_receiver_down = false;
    assert!(it.run(300)[0].starts_with("Problem shop, Problem notifier_overflow, Problem w"));
}

#[test]
fn failing_requests_are_neither_sent_nor_resolved_during_the_outage_that_causes_them() {
    let outage = |site: &str| {
        let cause = Shortage::PoolDown { pool: site.to_owned() }.into();
        Diagnostic::from(SiteProblem::Unserved {
            sites: vec![site.to_owned()],
            is_total: true,
            nodes: Vec::new(),
            cause,
        })
    };
    let mut it = Harness::new(json!({}));
    it.seen.problems = vec![critical("shop", 900), outage("blog"), critical("blog", 900)];
    assert_eq!(it.run(60), ["Problem shop, Problem blog"]);
    it.seen.problems = vec![outage("shop"), outage("blog")];
    assert_eq!(it.run(120), ["Problem shop"]);
    it.seen.problems.clear();
    assert_eq!(it.run(60), ["Recovery shop, Recovery blog, Recovery shop"]);
}

#[test]
fn a_receiver_can_ask_for_a_longer_pause() {
    let mut it = Harness::new(json!({}));
    it.seen.problems = vec![critical("shop", 900)];
    let error = Some(DeliveryError::new(0, "lb1", "429".into()));
    it.tracker.record(
        &it.spec,
        (&[], Outcome { delivered_count: 0, error, retry_after_s: 100 }),
        0,
        it.now_ms,
    );
    assert_eq!(it.run(90), NOTHING);
    assert_eq!(it.run(20), ["Problem shop"]);
}

#[test]
fn one_team_cannot_crowd_out_another_and_what_is_left_out_is_reported() {
    let mut it = Harness::new(json!({}));
    it.seen.problems = (0..600).map(|at| critical(&format!("web{at}"), 900)).collect();
    it.seen.teams = vec![Some("web".to_owned()); 600];
    it.seen.problems.push(warning("pay"));
    let sent = it.run(120).join(", ");
    assert!(sent.contains("Problem pay") && sent.contains("Problem notifier_overflow"), "{sent}");
    assert_eq!(it.status().dropped_count, 500);
}

#[test]
fn an_outage_keeps_its_identity_when_it_reaches_another_site() {
    let key = |sites: &[&str], pool: &str| {
        let (sites, cause) = (
            sites.iter().map(|it| (*it).to_owned()).collect(),
            Shortage::PoolDown { pool: pool.to_owned() }.into(),
        );
        key_of(&SiteProblem::Unserved { sites, is_total: true, nodes: Vec::new(), cause }.into())
    };
    assert_eq!(key(&["shop"], "web"), key(&["blog", "shop"], "web"));
    assert_ne!(key(&["shop"], "web"), key(&["shop"], "db"));
}

#[test]
fn less_traffic_is_no_recovery() {
    let mut it = Harness::new(json!({"min_severity": "critical"}));
    it.seen.problems = vec![critical("shop", 1_000)];
    assert_eq!(it.run(60), ["Problem shop"]);
    for (error_count, expected) in [(7, &NOTHING[..]), (1, &["Recovery shop"])] {
        let (site, nodes) = ("shop".to_owned(), Vec::new());
        it.seen.problems =
            vec![SiteProblem::Degraded { site, error_count, response_count: 7, nodes }.into()];
        assert_eq!(it.run(120), expected);
    }
}

#[test]
fn the_last_failures_of_an_outage_are_no_new_problem() {
    for (length_s, expected) in
        [(50, &["Recovery shop"][..]), (150, &["Recovery shop", "Problem shop", "Recovery shop"])]
    {
        let mut it = Harness::new(json!({}));
        it.seen.problems = vec![critical("shop", 1_000)];
        assert_eq!(it.run(60), ["Problem shop"]);
        let (site, nodes) = ("shop".to_owned(), Vec::new());
        it.seen.problems =
            vec![SiteProblem::Degraded { site, error_count: 5, response_count: 23, nodes }.into()];
        let mut sent = it.run(length_s);
        it.seen.problems.clear();
        sent.extend(it.run(120));
        assert_eq!(sent, expected);
    }
}

#[test]
fn an_outage_is_not_resolved_while_its_clients_fail_for_another_reason() {
    let (sites, nodes) = (vec!["shop".to_owned()], Vec::new());
    let cause = Shortage::PoolDown { pool: "web".to_owned() }.into();
    let mut it = Harness::new(json!({}));
    it.seen.problems = vec![SiteProblem::Unserved { sites, is_total: true, nodes, cause }.into()];
    assert_eq!(it.run(60), ["Problem shop"]);
    it.seen.problems = vec![critical("shop", 1_000)];
    assert_eq!(it.run(120), ["Problem shop"]);
    it.seen.problems.clear();
    assert_eq!(it.run(60), ["Recovery shop, Recovery shop"]);
}

#[test]
fn a_failing_member_has_not_recovered_until_its_pool_serves_someone() {
    let (pool, member, nodes) = ("web".to_owned(), "m".to_owned(), Vec::new());
    let failing =
        ServingProblem::MemberFailing { pool, member, failure_count: 9, is_monitored: true, nodes };
    let mut it = Harness::new(json!({}));
    it.seen.problems = vec![failing.into()];
    assert_eq!(it.run(60), ["Problem web"]);
    (it.seen.problems, it.seen.idle) = (Vec::new(), [(Kind::Pool, "web".to_owned())].into());
    assert_eq!(it.run(600), NOTHING);
    it.seen.idle.clear();
    assert_eq!(it.run(60), ["Recovery web"]);
}

#[test]
fn a_certificate_that_expires_has_not_recovered() {
    let mut it = Harness::new(json!({}));
    it.seen.problems = vec![expiring()];
    assert_eq!(it.run(60), ["Problem shop-tls"]);
    let code = "certificate_expired".to_owned();
    it.seen.problems = vec![Diagnostic { code, severity: Severity::Critical, ..expiring() }];
    assert_eq!(it.run(120), ["Problem shop-tls"]);
    it.seen.problems.clear();
    assert_eq!(it.run(60), ["Recovery shop-tls, Recovery shop-tls"]);
}

fn set_latest(it: &mut Harness, failed_count: u64) {
    let latest = ballast_model::status::Outcomes::new(5, failed_count);
    it.seen.latest.insert((Kind::Site, "shop".to_owned()), latest);
}

#[test]
fn no_recovery_is_sent_while_the_latest_requests_fail_again() {
    let mut it = Harness::new(json!({}));
    it.seen.problems = vec![critical("shop", 1_000)];
    assert_eq!(it.run(60), ["Problem shop"]);
    it.seen.problems.clear();
    assert_eq!(it.run(25), NOTHING);
    set_latest(&mut it, 3);
    assert_eq!(it.run(10), NOTHING);
    set_latest(&mut it, 0);
    assert_eq!(it.run(25), NOTHING);
    assert_eq!(it.run(15), ["Recovery shop"]);
}

#[test]
fn failures_that_have_ended_raise_no_new_warning() {
    let mut it = Harness::new(json!({}));
    let (site, nodes) = ("shop".to_owned(), Vec::new());
    it.seen.problems =
        vec![SiteProblem::Degraded { site, error_count: 5, response_count: 22, nodes }.into()];
    set_latest(&mut it, 0);
    assert_eq!(it.run(60), NOTHING);
    set_latest(&mut it, 1);
    assert_eq!(it.run(60), ["Problem shop"]);
}

#[test]
fn a_crash_loop_is_sent_although_no_single_outage_lasts_long_enough() {
    let (mut it, mut messages) = (Harness::new(json!({})), Vec::new());
    for _ in 0..4 {
        it.seen.problems = vec![critical("shop", 1_000)];
        messages.extend(it.run(20));
        it.seen.problems.clear();
        messages.extend(it.run(25));
    }
    assert_eq!(messages, ["Problem shop"]);
}

#[test]
fn an_outage_is_sent_again_when_it_reaches_another_site() {
    let mut it = Harness::new(json!({}));
    for (sites, count) in
        [(&["shop"][..], 1), (&["blog", "shop"], 1), (&["blog"], 0), (&["blog", "shop"], 0)]
    {
        let sites = sites.iter().map(|it| (*it).to_owned()).collect();
        let cause = Shortage::PoolDown { pool: "web".to_owned() }.into();
        it.seen.problems =
            vec![SiteProblem::Unserved { sites, is_total: true, nodes: Vec::new(), cause }.into()];
        assert_eq!(it.run(120).len(), count);
    }
}

#[test]
fn a_site_that_alternates_between_degraded_and_failing_is_sent() {
    let (site, nodes) = ("shop".to_owned(), Vec::new());
    let degraded = SiteProblem::Degraded { site, error_count: 5, response_count: 20, nodes };
    let (mut it, mut messages) = (Harness::new(json!({})), Vec::new());
    let phases = [vec![critical("shop", 20)], vec![degraded.into()], Vec::new(), Vec::new()];
    for problems in phases.iter().cycle().take(16) {
        it.seen.problems.clone_from(problems);
        messages.extend(it.run(10));
    }
    assert_eq!(messages, ["Problem shop"]);
}

#[test]
fn a_partition_resolves_no_outage_for_good() {
    let (sites, nodes) = (vec!["shop".to_owned()], vec!["lb1".to_owned()]);
    let cause = Shortage::PoolDown { pool: "web".to_owned() }.into();
    let [mut owner, mut standby] = [(); 2].map(|()| Harness::new(json!({})));
    owner.seen.problems =
        vec![SiteProblem::Unserved { sites, is_total: true, nodes, cause }.into()];
    assert_eq!(owner.run(60), ["Problem shop"]);
    (standby.tracker, standby.now_ms) = (owner.tracker.clone(), owner.now_ms);
    standby.seen.silent_nodes = ["lb1".to_owned()].into();
    standby.seen.idle = [(Kind::Site, "shop".to_owned())].into();
    assert_eq!(standby.run(120), NOTHING);
    // Some clients have reached the standby.
    standby.seen.idle.clear();
    assert_eq!(standby.run(60), ["Recovery shop"]);
    assert_eq!(owner.run(180), NOTHING);
    owner.tracker.merge(standby.tracker);
    assert_eq!(owner.run(60), ["Problem shop"]);
}

#[test]
fn the_wait_goes_on_when_monitors_confirm_a_failing_pool() {
    let (pool, sites) = (|| "web".to_owned(), vec!["shop".to_owned()]);
    let mut it = Harness::new(json!({}));
    let failing = ServingProblem::PoolFailing {
        pool: pool(),
        error_count: 10,
        response_count: 10,
        nodes: Vec::new(),
    };
    it.seen.problems = vec![failing.into()];
    assert_eq!(it.run(20), NOTHING);
    let cause = Shortage::PoolDown { pool: pool() }.into();
    it.seen.problems =
        vec![SiteProblem::Unserved { sites, is_total: true, nodes: Vec::new(), cause }.into()];
    assert_eq!(it.run(20), ["Problem shop"]);
}
