//! Renders a history for people: what was done, what clients got, which paths worked and what the status said. Pure.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::check::Violation;
use crate::history::{Attempt, History, Problem, Span, failures};

/// How much is shown before a violation, which covers the faults that led to it, and after it.
const BEFORE_MS: u64 = 25_000;
const AFTER_MS: u64 = 5_000;
/// Failures that are further apart than this are shown as separate outages.
const GAP_MS: u64 = 1_500;
const TEXT_MAX_CHARS: usize = 220;

/// A time, the kind of event, and its description.
type Line = (u64, &'static str, String);

/// The whole run.
pub fn whole(history: &History, violations: &[Violation]) -> String {
    render(history, violations, |_| true)
}

/// The parts of the run around the violations, or all of it if there are none.
pub fn excerpt(history: &History, violations: &[Violation]) -> String {
    let around = |it: &Violation| {
        Span::new(it.span.from_ms.saturating_sub(BEFORE_MS), it.span.to_ms + AFTER_MS)
    };
    render(history, violations, |at_ms| {
        violations.is_empty() || violations.iter().any(|it| around(it).contains(at_ms))
    })
}

fn render(history: &History, violations: &[Violation], is_shown: impl Fn(u64) -> bool) -> String {
    let mut lines = [causes(history), outages(history), problems(history)].concat();
    lines.extend(violations.iter().map(|it| (it.span.to_ms, "VIOLATION", it.to_string())));
    lines.sort_by_key(|(at_ms, ..)| *at_ms);
    let mut text = String::new();
    for (at_ms, kind, line) in lines.into_iter().filter(|(at_ms, ..)| is_shown(*at_ms)) {
        let line: String = line.replace('\n', " ").chars().take(TEXT_MAX_CHARS).collect();
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{:7.1} s  {kind:9} {line}", seconds(at_ms));
    }
    text
}

fn causes(history: &History) -> Vec<Line> {
    let mut lines = Vec::new();
    for (span, text) in &history.faults {
        lines.push((span.from_ms, "fault", text.clone()));
        lines.extend((span.to_ms <= history.end_ms).then(|| (span.to_ms, "healed", text.clone())));
    }
    for it in &history.actions {
        let result =
            it.error.as_ref().map_or("done".to_owned(), |error| format!("failed: {error}"));
        lines.push((
            it.span.from_ms,
            "action",
            format!("{}; at {:.1} s {result}", it.text, seconds(it.span.to_ms)),
        ));
    }
    lines.extend(
        history
            .owners
            .iter()
            .map(|it| (it.at_ms, "owners", format!("{}: {}", it.address, it.nodes.join(", ")))),
    );
    lines.extend(history.notes.iter().map(|(at_ms, text)| (*at_ms, "note", text.clone())));
    lines
}

fn outages(history: &History) -> Vec<Line> {
    let mut lines = Vec::new();
    let mut add = |kind, what: String, series: &[Attempt]| {
        let failed: Vec<_> = failures(series).collect();
        // An unresponsive node is asked only after each timeout.
        let gap_ms = if kind == "clients" { GAP_MS } else { 2 * GAP_MS };
        for outage in failed.chunk_by(|a, b| b.at_ms - a.at_ms <= gap_ms) {
            let span = Span::new(outage[0].at_ms, outage[outage.len() - 1].at_ms);
            let reasons: BTreeSet<_> =
                outage.iter().filter_map(|it| it.failure.as_deref()).collect();
            let (count, reasons) = (span.of(series).len(), Vec::from_iter(reasons).join("; "));
            let text = format!(
                "{what}: {} of {count} failed until {:.1} s ({reasons})",
                outage.len(),
                seconds(span.to_ms)
            );
            lines.push((span.from_ms, kind, text));
        }
    };
    for site in &history.sites {
        add("clients", site.name.clone(), &site.requests);
        add("clients", site.name.clone(), &site.keep_alive_failures);
        for member in &site.members {
            for (node, path) in history.nodes.iter().zip(&member.paths) {
                add("path", format!("{} to {}", node.name, member.name), path);
            }
        }
    }
    for node in &history.nodes {
        add("path", format!("clients to {}", node.name), &node.front);
        add("process", node.name.clone(), &node.liveness);
    }
    lines
}

/// When a problem first appears in any node's latest status, and when it is gone from all.
fn problems(history: &History) -> Vec<Line> {
    let all = history
        .nodes
        .iter()
        .enumerate()
        .flat_map(|(index, node)| node.statuses.iter().map(move |it| (index, it)));
    let mut all: Vec<_> = all.collect();
    all.sort_by_key(|(_, status)| status.at_ms);
    let key = |it: &Problem| format!("{} {}", it.code, it.names.first().map_or("", String::as_str));
    let (mut latest, mut lines) = (vec![BTreeSet::new(); history.nodes.len()], Vec::new());
    for (index, status) in all {
        let mut known: BTreeSet<String> = latest.iter().flatten().cloned().collect();
        for problem in status.problems.iter().filter(|it| known.insert(key(it))) {
            let text =
                format!("{}: {}: {}", history.nodes[index].name, problem.code, problem.message);
            lines.push((status.at_ms, "problem", text));
        }
        latest[index] = status.problems.iter().map(key).collect();
        let gone: Vec<_> = known
            .iter()
            .filter(|it| !latest.iter().any(|own| own.contains(*it)))
            .map(|it| it.trim())
            .collect();
        lines.extend((!gone.is_empty()).then(|| (status.at_ms, "cleared", gone.join(", "))));
    }
    lines
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1_000.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Property;
    use crate::history::{Node, Site, Status};

    #[test]
    fn an_excerpt_shows_what_led_to_a_violation_in_order() {
        let attempt =
            |at_ms, fails: bool| Attempt { at_ms, failure: fails.then(|| "timeout".to_owned()) };
        let requests = vec![attempt(60_500, true), attempt(61_000, false), attempt(61_500, true)];
        let problem = Problem {
            code: "node_silent".to_owned(),
            message: "no response".to_owned(),
            names: Vec::new(),
        };
        let statuses = vec![
            Status { at_ms: 62_000, problems: vec![problem] },
            Status { at_ms: 64_000, problems: Vec::new() },
        ];
        let history = History {
            sites: vec![Site { name: "shop".to_owned(), requests, ..Site::default() }],
            nodes: vec![Node { name: "node-1".to_owned(), statuses, ..Node::default() }],
            faults: vec![
                (Span::new(1_000, 2_000), "early".to_owned()),
                (Span::new(60_000, 63_000), "late".to_owned()),
            ],
            end_ms: 70_000,
            ..History::default()
        };
        let violation = Violation {
            property: Property::Served,
            span: Span::new(60_500, 61_500),
            text: "bad".to_owned(),
        };
        let expected = [
            "   60.0 s  fault     late",
            "   60.5 s  clients   shop: 2 of 3 failed until 61.5 s (timeout)",
            "   61.5 s  VIOLATION 60.5 s to 61.5 s: bad",
            "   62.0 s  problem   node-1: node_silent: no response",
            "   63.0 s  healed    late",
            "   64.0 s  cleared   node_silent",
        ];
        assert_eq!(excerpt(&history, &[violation]).lines().collect::<Vec<_>>(), expected);
        assert!(whole(&history, &[]).contains("early"));
    }
}
