use ballast_model::ResourceRef;
use ballast_model::measurements::{
    Mark, MarkBody, MeasuredPoint, MeasuredTimes, Measurements, MembersHealth,
};

use super::*;

const START_MS: u64 = 1_700_000_000_000;

/// Four steps of 10 s; the third is a gap.
fn measured() -> Measurements {
    let point = |step: u64, requests: u64, failed: u64| MeasuredPoint {
        at_ms: START_MS + step * 10_000,
        known_ms: 10_000,
        node_count: 2,
        requests,
        failed,
        connections: 2.5,
        sent_bytes: requests * 20_480,
        latency: (requests > 0).then_some(MeasuredTimes {
            mean_us: 1_000,
            p50_us: 900,
            p95_us: 4_000,
            p99_us: 20_000,
        }),
        members: Some(MembersHealth { count: 3.0, up: 2.0, went_down: 0 }),
        ..MeasuredPoint::default()
    };
    let changed = vec![ResourceRef { kind: Kind::Pool, name: "web".to_owned() }];
    let body = MarkBody::Config { index: 141, actor: "ada".to_owned(), note: None, changed };
    Measurements {
        since_ms: START_MS,
        until_ms: START_MS + 40_000,
        step_ms: 10_000,
        points: vec![point(0, 50, 0), point(1, 100, 5), point(3, 0, 0)],
        total: Some(MeasuredPoint {
            latency: Some(MeasuredTimes { p99_us: 18_000, ..MeasuredTimes::default() }),
            ..point(0, 150, 5)
        }),
        marks: vec![Mark { at_ms: START_MS + 12_000, diagnostic: None, body }],
        missing: Vec::new(),
    }
}

#[test]
fn charts_show_gaps_and_what_changed() {
    let text = render::charts(&measured(), false);
    let line = |name: &str| {
        let mut lines = text.lines();
        lines.find(|line| line.starts_with(name)).unwrap_or_else(|| panic!("{name}: {text}"))
    };
    assert_eq!(line("requests/s"), "requests/s   ▅█ ▁  0, max 10");
    assert_eq!(line("failed/s"), "failed/s     ▁█ ▁  0, max 0.50");
    assert_eq!(line("p99"), "p99          ██    20.0 ms, max 20.0 ms, overall 18.0 ms");
    assert_eq!(line("sent"), "sent         ▅█ ▁  0 B/s, max 200 KiB/s");
    assert_eq!(line("members up"), "members up   ██ █  2, max 2");
    assert!(text.contains("\n              ^\n"), "{text}");
    assert!(text.ends_with("2023-11-14T22:13:32Z  pools/web changed by ada (index 141)\n"));
}

#[test]
fn a_table_has_a_row_for_each_step() {
    let text = render::table(&measured());
    let rows: Vec<Vec<&str>> =
        text.lines().take(5).map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(rows[0][..2], ["TIME", "REQUESTS/S"]);
    assert_eq!(rows[2][..4], ["2023-11-14T22:13:30Z", "10.00", "0.50", "2.50"]);
    assert_eq!(rows[3][..3], ["2023-11-14T22:13:40Z", "-", "-"]);
}

#[test]
fn empty_period_is_reported_as_no_data() {
    let empty = Measurements { points: Vec::new(), marks: Vec::new(), ..measured() };
    assert!(render::charts(&empty, false).contains("no data for this period"));
}
