use std::ops::Range;

use super::Property::{NothingLost, Served, Status as Reported};
use super::*;
use crate::history::{Attempt, Member, Node, Owners, Planned, Problem, Site, Status};

const END_MS: u64 = 200_000;

fn series() -> Vec<Attempt> {
    (0..END_MS).step_by(100).map(|at_ms| Attempt { at_ms, failure: None }).collect()
}

/// Two nodes and two sites with two members each, where nothing fails.
fn healthy() -> History {
    let member = Member { paths: vec![series(), series()], ..Member::default() };
    let site = |name: &str| Site {
        name: name.to_owned(),
        requests: series(),
        members: vec![member.clone(), member.clone()],
        ..Site::default()
    };
    let statuses = (0..END_MS).step_by(1_000).map(|at_ms| Status { at_ms, problems: Vec::new() });
    let node = Node {
        front: series(),
        liveness: series(),
        statuses: statuses.collect(),
        ..Node::default()
    };
    History {
        sites: vec![site("shop"), site("blog")],
        nodes: vec![node.clone(), node],
        ..History::default()
    }
}

/// Fails every `nth` attempt in a range of seconds.
fn fail(series: &mut [Attempt], seconds: Range<u64>, nth: usize) {
    let during = series.iter_mut().filter(|it| seconds.contains(&(it.at_ms / 1_000)));
    during.step_by(nth).for_each(|it| it.failure = Some("timeout".to_owned()));
}

/// Makes a member of a site unreachable for these nodes.
fn cut(history: &mut History, (site, member): (usize, usize), nodes: &[usize]) {
    for node in nodes {
        fail(&mut history.sites[site].members[member].paths[*node], 0..200, 1);
    }
}

fn report(history: &mut History, site: &str, seconds: Range<u64>) {
    let problem = Problem {
        code: "site_failing".to_owned(),
        names: vec![site.to_owned()],
        ..Problem::default()
    };
    let statuses =
        history.nodes[1].statuses.iter_mut().filter(|it| seconds.contains(&(it.at_ms / 1_000)));
    statuses.for_each(|it| it.problems.push(problem.clone()));
}

fn violated(history: &History) -> Vec<Property> {
    check(history, &Rules::PROMISED).iter().map(|it| it.property).collect()
}

/// One member of the shop fails for all nodes, and so does every `nth` request.
fn with_a_bad_member(seconds: Range<u64>, nth: usize) -> History {
    let mut history = healthy();
    cut(&mut history, (0, 0), &[0, 1]);
    fail(&mut history.sites[0].requests, seconds, nth);
    history
}

/// Every request to the shop fails, and the status says so.
fn with_an_outage(seconds: Range<u64>) -> History {
    let mut history = healthy();
    fail(&mut history.sites[0].requests, seconds.clone(), 1);
    report(&mut history, "shop", seconds);
    history
}

#[test]
fn a_healthy_history_passes() {
    assert_eq!(violated(&healthy()), []);
}

#[test]
fn a_tenth_of_the_clients_failing_for_15_s_must_be_reported() {
    assert_eq!(violated(&with_a_bad_member(20..40, 9)), [Reported]);
    assert_eq!(violated(&with_a_bad_member(20..40, 20)), []);
    assert_eq!(violated(&with_a_bad_member(20..34, 2)), []);
}

#[test]
fn the_report_must_be_timely_lasting_and_about_that_site() {
    for (site, seconds, expected) in [
        ("shop", 34..60, [].as_slice()),
        ("shop", 40..60, &[Reported]),
        ("shop", 25..45, &[Reported]),
        ("blog", 25..60, &[Reported]),
    ] {
        let mut history = with_a_bad_member(20..60, 2);
        report(&mut history, site, seconds.clone());
        assert_eq!(violated(&history), expected, "{site} {seconds:?}");
    }
}

#[test]
fn a_reported_outage_that_has_ended_does_not_count_toward_the_next() {
    let mut history = with_a_bad_member(20..31, 2);
    fail(&mut history.sites[0].requests, 33..37, 2);
    assert_eq!(violated(&history), [Reported]);
    report(&mut history, "shop", 23..31);
    assert_eq!(violated(&history), []);
}

#[test]
fn an_ignored_code_is_no_report() {
    let mut history = with_a_bad_member(20..60, 2);
    report(&mut history, "shop", 25..60);
    assert_eq!(
        check(&history, &Rules { ignored_codes: OUTCOME_CODES, ..Rules::PROMISED }).len(),
        1
    );
}

#[test]
fn no_report_is_expected_while_no_node_responds() {
    let mut history = with_a_bad_member(20..40, 1);
    for node in &mut history.nodes {
        node.statuses.retain(|it| !(20_000..40_000).contains(&it.at_ms));
        fail(&mut node.liveness, 20..40, 1);
    }
    assert_eq!(violated(&history), []);
}

#[test]
fn a_problem_must_clear() {
    for (until_s, expected) in [(100, [].as_slice()), (110, &[Reported])] {
        let mut history = with_a_bad_member(20..40, 2);
        report(&mut history, "shop", 25..until_s);
        assert_eq!(violated(&history), expected);
    }
}

#[test]
fn clients_must_be_served_within_10_s_if_a_node_could() {
    assert_eq!(violated(&with_an_outage(20..30)), []);
    let mut history = with_an_outage(20..31);
    fail(&mut history.nodes[0].front, 20..40, 1);
    assert_eq!(violated(&history), [Served]);
    let mut partial = healthy();
    fail(&mut partial.sites[0].requests, 20..33, 3);
    assert_eq!(violated(&partial), [Served]);
}

#[test]
fn the_time_starts_when_a_node_could_serve() {
    for (able_s, expected) in [(31, [].as_slice()), (27, &[Served])] {
        let mut history = with_an_outage(20..40);
        fail(&mut history.nodes[0].front, 20..40, 1);
        fail(&mut history.nodes[1].liveness, 20..able_s, 1);
        assert_eq!(violated(&history), expected);
    }
}

#[test]
fn each_fault_gets_the_full_time() {
    for (until_s, expected) in [(36, [].as_slice()), (38, &[Served])] {
        let mut history = with_an_outage(20..until_s);
        history.faults = [20_000, 26_000].map(|ms| (Span::new(ms, 50_000), String::new())).into();
        assert_eq!(violated(&history), expected);
    }
}

#[test]
fn one_working_member_must_serve_some_clients_unless_it_is_drained() {
    let mut history = with_an_outage(20..40);
    cut(&mut history, (0, 0), &[0, 1]);
    assert_eq!(violated(&history), [Served]);
    history.sites[0].members[1].drained.push(Span::new(10_000, 50_000));
    assert_eq!(violated(&history), []);
}

#[test]
fn no_failover_is_expected_to_a_node_that_would_fail_another_site() {
    let mut history = with_an_outage(20..40);
    [0, 1].into_iter().for_each(|member| cut(&mut history, (0, member), &[0]));
    assert_eq!(violated(&history), [Served]);
    [0, 1].into_iter().for_each(|member| cut(&mut history, (1, member), &[1]));
    assert_eq!(violated(&history), []);
}

#[test]
fn a_planned_action_loses_no_request_beyond_its_limit() {
    let action = Planned { span: Span::new(20_000, 22_000), ..Planned::default() };
    let mut history = History { actions: vec![action], ..healthy() };
    assert_eq!(violated(&history), []);
    history.sites[0].keep_alive_failures =
        vec![Attempt { at_ms: 25_000, failure: Some("reset".to_owned()) }];
    assert_eq!(violated(&history), [NothingLost]);
    history.actions[0].reset_count = 1;
    assert_eq!(violated(&history), []);
    fail(&mut history.sites[0].requests, 21..22, 10);
    assert_eq!(violated(&history), [NothingLost]);
    history.faults.push((Span::new(15_000, 21_000), String::new()));
    assert_eq!(violated(&history), []);
}

#[test]
fn every_node_has_every_acknowledged_write() {
    let mut history = History { writes: vec![(5, "a".to_owned())], ..healthy() };
    history.nodes[0].stored = ["a", "unacknowledged"].map(str::to_owned).into();
    assert_eq!(violated(&history), [NothingLost]);
    history.nodes[1].stored.insert("a".to_owned());
    assert_eq!(violated(&history), []);
}

#[test]
fn one_owner_remains() {
    for (count, is_shared, violation_count) in
        [(0, false, 1), (1, false, 0), (2, false, 1), (0, true, 1), (3, true, 0)]
    {
        let owners = Owners { nodes: vec![String::new(); count], is_shared, ..Owners::default() };
        assert_eq!(violated(&History { owners: vec![owners], ..healthy() }).len(), violation_count);
    }
}
