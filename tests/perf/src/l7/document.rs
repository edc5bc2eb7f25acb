//! Writes the results of `bench l7` into the manual, as tables and a chart.

use std::fmt::Write;
use std::fs;
use std::path::Path;

use anyhow::Result;

use super::latency::P99_RATIO;
use super::{FLOOR, PACED_RATIO, PACKAGED, PACKAGED_RATIO, PEER_RATIO};
use crate::document::write_section;
use crate::report::Report;

/// The chart's path, relative to the document.
const CHART: &str = "images/performance.svg";

const COLUMNS: [(&str, &str); 6] = [
    ("ballast", "Ballast"),
    (PACKAGED, "Packaged"),
    ("haproxy", "HAProxy"),
    ("nginx", "nginx"),
    ("caddy", "Caddy"),
    (FLOOR, "Floor"),
];

/// Replaces the sections `l7` and `latency`, if the report has rows for them.
pub(super) fn write(path: &Path, report: &Report) -> Result<()> {
    let setup = format!(
        "{} rounds on {}: {}.\n",
        report.rounds,
        report.machine,
        report.versions.join(", ")
    );
    if !rows_with(report, PEER_RATIO).is_empty() {
        fs::write(path.with_file_name(CHART), chart(report)?)?;
        let image = format!("![Ballast's CPU time relative to the better peer]({CHART})\n\n");
        write_section(
            path,
            "l7",
            &(image + &setup + &cpu_table(report)? + &other_results(report)?),
        )?;
    }
    if !rows_with(report, P99_RATIO).is_empty() {
        write_section(path, "latency", &(setup + &latency_table(report)?))?;
    }
    Ok(())
}

/// Starts a table, and returns the subjects that have a column.
fn header(
    text: &mut String,
    rows: &[&Report],
    first: &str,
    last: &[&str],
) -> Result<Vec<&'static str>> {
    let is_measured =
        |(name, _): &(&str, &str)| rows.iter().any(|row| row.subjects.contains_key(*name));
    let (names, titles): (Vec<_>, Vec<_>) = COLUMNS.into_iter().filter(is_measured).unzip();
    let titles = [&titles[..], last].concat();
    writeln!(
        text,
        "\n| Row | {first} | {} |\n|---|---|{}",
        titles.join(" | "),
        "---:|".repeat(titles.len())
    )?;
    Ok(names)
}

fn rows_with<'a>(report: &'a Report, ratio: &str) -> Vec<&'a Report> {
    report.rows.iter().filter(|row| row.ratios.contains_key(ratio)).collect()
}

fn value(row: &Report, subject: &str, metric: &str) -> Option<f64> {
    row.subjects.get(subject)?.get(metric).copied()
}

/// A ratio with its confidence interval.
fn ratio(row: &Report, name: &str) -> String {
    let Some(ratio) = row.ratios.get(name) else { return "–".to_owned() };
    let interval = row.intervals.get(name).map(|(low, high)| format!(" ({low:.2}–{high:.2})"));
    format!("**{ratio:.2}**{}", interval.unwrap_or_default())
}

fn cpu_table(report: &Report) -> Result<String> {
    let (mut text, rows) = (String::new(), rows_with(report, PEER_RATIO));
    let ratios =
        [("Ballast / better peer", PEER_RATIO), ("Packaged / better peer", PACKAGED_RATIO)];
    let ratios: Vec<_> = ratios.iter().filter(|it| !rows_with(report, it.1).is_empty()).collect();
    let titles: Vec<_> = ratios.iter().map(|it| it.0).collect();
    let subjects = header(&mut text, &rows, "Unit", &titles)?;
    for row in rows {
        let Some((metric, unit)) = &row.shown else { continue };
        write!(text, "| `{}` | {} |", row.bench, unit.trim_end_matches(" CPU per request"))?;
        for subject in &subjects {
            match value(row, subject, metric) {
                Some(value) => write!(text, " {value:.*} |", usize::from(value < 100.0))?,
                None => text.push_str(" – |"),
            }
        }
        for (_, name) in &ratios {
            write!(text, " {} |", ratio(row, name))?;
        }
        text.push('\n');
    }
    Ok(text)
}

fn latency_table(report: &Report) -> Result<String> {
    let (mut text, rows) =
        ("\nLatency in µs, as p50 / p99 / p99.9:\n".to_owned(), rows_with(report, P99_RATIO));
    let subjects = header(&mut text, &rows, "Requests/s", &["p99 / better peer"])?;
    for row in rows {
        let rate = value(row, "ballast", "requests_per_s").unwrap_or_default();
        write!(text, "| {} | {rate:.0} |", row.bench)?;
        for subject in &subjects {
            match ["p50_us", "p99_us", "p999_us"].map(|metric| value(row, subject, metric)) {
                [Some(p50), Some(p99), Some(p999)] => {
                    write!(text, " {p50:.0} / {p99:.0} / {p999:.0} |")?;
                }
                _ => text.push_str(" – |"),
            }
        }
        writeln!(text, " {} |", ratio(row, P99_RATIO))?;
    }
    text.push('\n');
    for row in report.rows.iter().filter(|row| row.bench.starts_with("busy")) {
        let done = |(name, title)| {
            let [changes, scrapes] =
                ["changes_per_s", "scrapes_per_s"].map(|it| value(row, name, it));
            Some(format!("{title} {:.0} and {:.0}", changes?, scrapes?))
        };
        let done: Vec<_> = COLUMNS.into_iter().filter_map(done).collect();
        writeln!(
            text,
            "- {}: changes and scrapes completed per second: {}",
            row.bench,
            done.join(", ")
        )?;
    }
    Ok(text)
}

fn other_results(report: &Report) -> Result<String> {
    let mut text = "\n".to_owned();
    let is_shown = |name: &str| name.ends_with("peer") || name.ends_with("floor");
    for bar in report.bars.iter().filter(|bar| !is_shown(&bar.name)) {
        if !(bar.holds && bar.name.ends_with("failed requests")) {
            writeln!(text, "- {}: {:.2}", bar.name, bar.value)?;
        }
    }
    if report.bars.iter().all(|bar| bar.holds || !bar.name.ends_with("failed requests")) {
        text.push_str("- No request failed\n");
    }
    for ratio in report.rows.iter().filter_map(|row| row.ratios.get(PACED_RATIO)) {
        writeln!(text, "- two-workers: CPU per request vs one worker, at equal load: {ratio:.2}")?;
    }
    for row in report.rows.iter().filter(|row| row.bench == "gzip") {
        let size = |(name, title)| {
            Some(format!("{title} {:.1} KiB", value(row, name, "bytes_per_request")? / 1024.0))
        };
        let sizes: Vec<_> = COLUMNS.into_iter().filter_map(size).collect();
        writeln!(text, "- gzip: response size with headers: {}", sizes.join(", "))?;
    }
    Ok(text)
}

/// A bar for each ratio to the better peer, with its confidence interval.
fn chart(report: &Report) -> Result<String> {
    /// The ratio at the right edge.
    const MAX: f64 = 2.0;
    const LINE: usize = 20;
    let x = |ratio: f64| 130.0 + ratio.min(MAX) * 240.0;
    let (mut body, mut y) = (String::new(), 0);
    for (title, name) in [("CPU time", PEER_RATIO), ("p99 latency", P99_RATIO)] {
        if rows_with(report, name).is_empty() {
            continue;
        }
        y += LINE + 10;
        writeln!(
            body,
            r#"<text x="10" y="{y}" font-weight="bold">{title}, relative to the better peer (lower is better)</text>"#
        )?;
        let top = y + 5;
        for row in rows_with(report, name) {
            y += LINE;
            let ratio = row.ratios[name];
            let (low, high) = row.intervals.get(name).copied().unwrap_or((ratio, ratio));
            let color = match (high < 1.0, low > 1.0) {
                (true, _) => "#4f8fd6",
                (_, true) => "#e0913a",
                _ => "#b8bec6",
            };
            writeln!(
                body,
                r##"<text x="122" y="{y}" text-anchor="end">{}</text><path d="M130 {middle}H{:.0}" stroke="{color}" stroke-width="14"/><path d="M{:.0} {middle}H{:.0}" stroke="#222"/><text x="620" y="{y}">{ratio:.2}</text>"##,
                row.bench,
                x(ratio),
                x(low),
                x(high),
                middle = y - 4
            )?;
        }
        let (one, label) = (x(1.0), y + LINE);
        writeln!(
            body,
            r##"<path d="M{one} {top}V{}" stroke="#222" stroke-dasharray="3"/><text x="{one}" y="{label}" text-anchor="middle">1.0</text>"##,
            y + 6
        )?;
        y = label;
    }
    y += LINE + 10;
    writeln!(
        body,
        r#"<text x="10" y="{y}">Blue: Ballast is better. Orange: worse. Gray: undecided. Lines are 95% confidence intervals.</text>"#
    )?;
    Ok(format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"670\" height=\"{}\" font-family=\"sans-serif\" font-size=\"13\">\n\
         <rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n{body}</svg>\n",
        y + 10
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Bar;

    #[test]
    fn a_row_shows_its_subjects_interval_and_failures() {
        let mut row = Report::new("close", 1);
        row.shown = Some(("us".to_owned(), "µs CPU per request".to_owned()));
        row.ratios.insert(PEER_RATIO.to_owned(), 1.25);
        row.intervals.insert(PEER_RATIO.to_owned(), (1.2, 1.3));
        row.bars.push(Bar::at_most("CPU vs the better peer", 1.25, 1.0));
        row.bars.push(Bar::at_most("failed requests", 3.0, 0.0));
        for (subject, us) in [("ballast", 25.0), ("nginx", 20.0)] {
            row.subjects.insert(subject.to_owned(), [("us".to_owned(), us)].into());
        }
        let mut report = Report::new("l7", 1);
        report.add_row(row);
        let table = cpu_table(&report).unwrap();
        assert!(
            table.ends_with("| `close` | µs | 25.0 | 20.0 | **1.25** (1.20–1.30) |\n"),
            "{table}"
        );
        let checks = other_results(&report).unwrap();
        assert!(
            checks.contains("close: failed requests: 3") && !checks.contains("No request"),
            "{checks}"
        );
        assert!(chart(&report).unwrap().contains(">1.25</text>"));
    }
}
