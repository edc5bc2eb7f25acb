use std::collections::BTreeMap;

use ballast_model::measurements::{
    KEPT_MS, Mark, MarkBody, MeasuredPoint, MeasuredTimes, Measurements,
};
use ballast_model::status::Health;
use ballast_model::{Kind, ResourceRef};
use serde_json::{Value, json};

use super::marks::{TimelineEvent, What, ticks, timeline_events};
use super::panels::{Panel, Unit, csv, facts, panels, recent_errors};
use super::parts::{Part, parts, settled, shortlist};
use super::view::{HOUR_MS, Period, View};
use crate::index::Index;
use crate::rates::{Meter, Subject};

/// 2026-12-01T10:00:00Z.
const NOW_MS: u64 = 1_796_119_200_000;
const DAY_MS: u64 = 24 * HOUR_MS;

fn read(query: &str) -> View {
    let pairs: BTreeMap<_, _> = query.split('&').filter_map(|pair| pair.split_once('=')).collect();
    View::read(&|name| pairs.get(name).map(|value| value.replace("%2F", "/")))
}

#[test]
fn view_round_trips_through_the_url() {
    let member = Subject::Member { pool: "web".to_owned(), member: "10.0.0.1:80".to_owned() };
    let view = View::new(member).on(Some("lb1".to_owned())).at(Period::Last(7 * DAY_MS));
    assert_eq!(view.path(), "/measurements?pool=web&member=10.0.0.1:80&node=lb1&last=7d");
    let past = View::new(Subject::Pool("a/b".to_owned())).at(Period::Between(5, 9));
    assert_eq!(past.path(), "/measurements?pool=a%2Fb&since_ms=5&until_ms=9");
    for view in [view, past, View::new(Subject::All), View::new(Subject::VirtualServer("x".into()))]
    {
        let path = view.path();
        let query = path.split_once('?').map_or("", |(_, query)| query);
        assert_eq!(read(query), view, "{path}");
    }
}

#[test]
fn invalid_url_parameters_are_ignored() {
    for query in [
        "last=",
        "last=h",
        "last=1y",
        "last=-3h",
        "last=99999999999999999999d",
        "last=3ü",
        "since_ms=9&until_ms=5",
        "since_ms=1&until_ms=18446744073709551615",
        "member=a",
    ] {
        assert_eq!(read(query), View::new(Subject::All), "{query}");
    }
    assert_eq!(read("last=9999d").period, Period::Last(KEPT_MS));
    assert_eq!(read("last=1s").period, Period::Last(5 * 60 * 1_000));
}

#[test]
fn time_range_can_be_shifted_and_zoomed() {
    let hour = Period::Last(HOUR_MS);
    assert_eq!(hour.later(NOW_MS), None);
    let earlier = hour.earlier(NOW_MS).unwrap();
    let half_ms = HOUR_MS / 2;
    assert_eq!(earlier, Period::Between(NOW_MS - 3 * half_ms, NOW_MS - half_ms));
    assert_eq!(earlier.later(NOW_MS), Some(hour), "now goes on");
    assert_eq!(hour.wider(NOW_MS), Some(Period::Last(2 * HOUR_MS)));
    assert_eq!(hour.closer(None, NOW_MS), Some(Period::Last(half_ms)));
    let around = hour.closer(Some(NOW_MS - half_ms), NOW_MS).unwrap();
    assert_eq!(around, Period::Between(NOW_MS - 3 * half_ms / 2, NOW_MS - half_ms / 2));
}

#[test]
fn time_range_respects_retention_and_resolution() {
    let month = Period::Last(KEPT_MS);
    assert_eq!((month.earlier(NOW_MS), month.wider(NOW_MS)), (None, None));
    let oldest = Period::Between(NOW_MS - KEPT_MS, NOW_MS - KEPT_MS + DAY_MS);
    let Some(Period::Between(since_ms, _)) = oldest.wider(NOW_MS) else { panic!() };
    assert_eq!(since_ms, NOW_MS - KEPT_MS);
    assert_eq!(Period::Last(5 * 60 * 1_000).closer(None, NOW_MS), None);
    // Data this old only has 5-minute steps.
    let old = Period::Between(NOW_MS - 5 * DAY_MS, NOW_MS - 5 * DAY_MS + 3 * HOUR_MS);
    assert_eq!(old.closer(None, NOW_MS), None);
    let at_ms = NOW_MS - 5 * DAY_MS;
    let chosen = Period::chosen(at_ms + 10, at_ms, NOW_MS).ends(NOW_MS);
    assert_eq!(chosen.1 - chosen.0, 2 * HOUR_MS);
}

fn point(step: u64, responses: &[(&str, u64)], failures: &[(&str, u64)]) -> MeasuredPoint {
    let counts = |counts: &[(&str, u64)]| -> BTreeMap<String, u64> {
        counts.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
    };
    MeasuredPoint {
        at_ms: step * 10_000,
        known_ms: 10_000,
        requests: responses.iter().map(|(_, count)| count).sum(),
        responses: counts(responses),
        failed: failures.iter().map(|(_, count)| count).sum(),
        failures: counts(failures),
        latency: Some(MeasuredTimes { mean_us: 1, p50_us: 2_000, p95_us: 5_000, p99_us: 9_000 }),
        ..MeasuredPoint::default()
    }
}

fn measured(points: Vec<MeasuredPoint>) -> Measurements {
    Measurements { until_ms: 40_000, step_ms: 10_000, points, ..Measurements::default() }
}

fn find<'a>(panels: &'a [Panel], title: &str) -> &'a Panel {
    let found = panels.iter().find(|panel| panel.title == title);
    found.unwrap_or_else(|| panic!("no {title} in {panels:?}"))
}

#[test]
fn charts_show_rates_gaps_and_reasons() {
    let reasons = [("a", 1), ("b", 2), ("c", 3), ("d", 4), ("e", 50), ("f", 1)];
    let measured = measured(vec![
        point(0, &[("2xx", 90), ("5xx", 10)], &[]),
        point(2, &[("2xx", 20)], &reasons),
    ]);
    let panels = panels(&measured, &Subject::All, &|code| code.to_uppercase());
    let requests = find(&panels, "Requests per second");
    assert_eq!(requests.lines[0].values, [Some(10.0), None, Some(2.0), None]);
    assert_eq!(requests.summary(), "Requests per second: Requests 2.0, peak 10");
    let errors = find(&panels, "Errors per second");
    assert_eq!(errors.lines[0].values, [Some(1.0), None, Some(0.0), None]);
    let failures = find(&panels, "Failures per second, by reason");
    let names: Vec<_> = failures.lines.iter().map(|line| line.name.as_str()).collect();
    assert_eq!(names, ["E", "D", "C", "B", "other reasons"]);
    assert_eq!(failures.lines[4].values[2], Some(0.2));
    let times = find(&panels, "Response time");
    assert_eq!(times.scale().ticks, [2_000.0, 5_000.0, 10_000.0]);
    assert_eq!(times.unit.tick(2_000.0), "2\u{a0}ms");
    // Charts are identified by title, so titles must be unique.
    let titles: std::collections::BTreeSet<_> = panels.iter().map(|panel| panel.title).collect();
    assert_eq!(titles.len(), panels.len());
}

#[test]
fn charts_export_as_csv() {
    let measured = measured(vec![point(0, &[("2xx", 90)], &[])]);
    let mut panels = panels(&measured, &Subject::Pool("web".to_owned()), &str::to_owned);
    panels.truncate(1);
    panels[0].lines[0].name = "a \"b\"".to_owned();
    let text = csv(&panels, &["first".to_owned(), "second".to_owned()]);
    let expected = "time,\"Requests per second: a \"\"b\"\"\"\r\nfirst,9\r\nsecond,";
    assert_eq!(text, expected);
}

#[test]
fn successful_tcp_connections_are_not_errors() {
    let tcp = measured(vec![point(0, &[("none", 50)], &[("upstream_refused", 1)])]);
    let panels = panels(&tcp, &Subject::VirtualServer("db".to_owned()), &str::to_owned);
    assert!(panels.iter().all(|panel| panel.title != "Errors per second"));
    let facts = facts(&tcp.points[0]);
    assert_eq!((facts[1].name, facts[1].value.as_str()), ("Failures", "2.0 %"));
    assert_eq!(recent_errors(&tcp), None);
}

#[test]
fn recent_5xx_responses_are_reported_above_a_threshold() {
    let good = || point(0, &[("2xx", 900)], &[]);
    assert_eq!(recent_errors(&measured(vec![])), None);
    assert_eq!(recent_errors(&measured(vec![good(), point(1, &[("5xx", 4)], &[])])), None);
    let some = recent_errors(&measured(vec![good(), point(1, &[("5xx", 20)], &[])])).unwrap();
    assert_eq!((some.share.as_str(), some.is_grave), ("2.1 %", false));
    let dead = recent_errors(&measured(vec![good(), point(90, &[("5xx", 20)], &[])])).unwrap();
    assert_eq!((dead.share.as_str(), dead.is_grave), ("100 %", true), "what was is over");
}

#[test]
fn axis_labels_omit_insignificant_digits() {
    let ticks = [(Unit::PerS, 200.0), (Unit::PerS, 0.5), (Unit::Number, 0.0), (Unit::Time, 5e6)];
    let ticks = ticks.map(|(unit, value)| unit.tick(value));
    assert_eq!(ticks, ["200", "0.5", "0", "5\u{a0}s"]);
    assert_eq!(Unit::BitsPerS.tick(2e6), "2.0 Mbit/s");
}

#[test]
fn matching_reports_from_several_nodes_are_merged() {
    let down = |at_ms, node: &str| {
        let (node, pool, member) = (node.to_owned(), "web".to_owned(), "web-1".to_owned());
        let reason = "connection refused".to_owned();
        Mark {
            at_ms,
            diagnostic: None,
            body: MarkBody::Health { node, pool, member, health: Health::Down, reason },
        }
    };
    let changed: Vec<_> = ["a", "b", "c", "d"]
        .map(|name| ResourceRef { kind: Kind::Pool, name: name.to_owned() })
        .into();
    let body = MarkBody::Config { index: 141, actor: "ada".to_owned(), note: None, changed };
    let change = Mark { at_ms: 2_500, diagnostic: None, body };
    let marks = [down(1_000, "lb1"), change, down(3_000, "lb2"), down(4_000, "lb1")];
    let found = timeline_events(&marks);
    let told: Vec<_> = found.iter().map(|it| (it.what, it.nodes.join(" "))).collect();
    let expected = [(What::Down, "lb1"), (What::Changed, ""), (What::Down, "lb1 lb2")];
    assert_eq!(told, expected.map(|(what, nodes)| (what, nodes.to_owned())));
    assert_eq!(found[1].text, "ada changed pool a, pool b, pool c and 1 more");
    assert_eq!(found[1].path, "/changes/141");
}

#[test]
fn a_virtual_server_links_to_every_pool_that_serves_it() {
    let item = |kind: Kind, name: &str, uses: Value| {
        let at = json!({ "kind": kind, "name": name, "revision": 1, "updated_at_ms": 1 });
        let Value::Object(mut item) = at else { panic!() };
        item.insert("uses".to_owned(), uses);
        Value::Object(item)
    };
    let items = json!([
        item(Kind::Pool, "search", json!([])),
        item(Kind::Pool, "spare", json!([])),
        item(Kind::Pool, "web", json!([])),
        item(Kind::Policy, "routes", json!([{ "kind": "pool", "name": "search" }])),
        item(
            Kind::VirtualServer,
            "shop",
            json!([{ "kind": "policy", "name": "routes" }, { "kind": "pool", "name": "web" }])
        ),
    ]);
    let told = serde_json::from_value(json!({ "index": 1, "items": items })).unwrap();
    let (index, meter) = (Index::new(told), Meter::default());
    let names = |of: &Subject| -> Vec<String> {
        parts(of, &index, None, &meter).into_iter().map(|part| part.name).collect()
    };
    assert_eq!(names(&Subject::All), ["shop"]);
    assert_eq!(names(&Subject::VirtualServer("shop".to_owned())), ["search", "web"]);
}

#[test]
fn links_keep_their_order_until_a_significant_change() {
    let part = |name: &str, is_bad| Part {
        of: Subject::All,
        name: name.to_owned(),
        is_bad,
        is_busy: false,
    };
    let before = [part("a", false), part("b", false)];
    let busier = vec![part("b", false), part("a", false)];
    assert_eq!(settled(Some(&before), busier.clone()), before);
    assert_eq!(settled(None, busier.clone()), busier);
    for news in [
        vec![part("b", true), part("a", false)],
        vec![part("a", false), part("c", false)],
        vec![part("a", false)],
    ] {
        assert_eq!(settled(Some(&before), news.clone()), news);
    }
}

#[test]
fn a_busy_virtual_server_gets_a_shortcut_among_hundreds() {
    let part = |name: String, is_bad, is_busy| Part { of: Subject::All, name, is_bad, is_busy };
    let many = |is_bad| (0..300).map(|i| part(format!("s{i}"), is_bad, false)).collect::<Vec<_>>();
    let shop = part("shop".to_owned(), false, true);
    assert!(shortlist([many(true), vec![shop.clone()]].concat()).contains(&shop));
    let now = shortlist([vec![shop.clone()], many(false)].concat());
    assert!(settled(Some(&shortlist(many(false))), now).contains(&shop));
}

#[test]
fn close_events_share_a_tick_with_the_colour_of_the_worst() {
    let event = |at_ms, what| TimelineEvent {
        cause: None,
        at_ms,
        what,
        text: String::new(),
        why: String::new(),
        nodes: Vec::new(),
        resource: None,
        path: String::new(),
    };
    let events = [
        event(1_500, What::Changed),
        event(1_120, What::Up),
        event(1_110, What::Down),
        event(1_100, What::Changed),
        event(900, What::Moved),
    ];
    let ticks = ticks(&events, 1_000, 2_000);
    let found: Vec<_> = ticks.iter().map(|it| (it.left, it.what, it.texts.len())).collect();
    assert_eq!(found, [(10.0, What::Down, 3), (50.0, What::Changed, 1)]);
}
