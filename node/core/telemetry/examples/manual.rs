//! Prints the tables of the manual that are made from the code, each between the markers that it has in `docs/`.
//! `cargo xtask fix` puts them there.

use std::fmt::Write;

use ballast_model::{diagnostic, limits};
use ballast_telemetry::access_log::format::Plain;
use ballast_telemetry::prometheus::families;
use ballast_telemetry::reason::Side;
use ballast_telemetry::{FailureReason, Phase};

fn main() {
    print!("{}", section("metrics", &metrics()));
    print!("{}", section("access-log", &access_log()));
    print!("{}", section("reasons", &reasons()));
    print!("{}", section("limits", &limits()));
    print!("{}", section("problems", &problems()));
}

fn section(name: &str, tables: &[Table]) -> String {
    let tables: Vec<_> = tables.iter().map(Table::text).collect();
    format!("<!-- {name}: begin -->\n\n{}\n<!-- {name}: end -->\n", tables.join("\n"))
}

/// A table below its heading, if it has one.
struct Table {
    heading: Option<&'static str>,
    columns: &'static [&'static str],
    rows: Vec<Vec<String>>,
}

impl Table {
    fn text(&self) -> String {
        let mut text = self.heading.map(|heading| format!("## {heading}\n\n")).unwrap_or_default();
        let mut line = |cells: &[&str]| {
            // Writing to a `String` can't fail.
            let _infallible = writeln!(text, "| {} |", cells.join(" | "));
        };
        line(self.columns);
        line(&vec!["---"; self.columns.len()]);
        for row in &self.rows {
            line(&row.iter().map(String::as_str).collect::<Vec<_>>());
        }
        text
    }
}

fn code(text: &str) -> String {
    format!("`{text}`")
}

fn problems() -> Vec<Table> {
    let tables = diagnostic::AREAS.iter().map(|area| Table {
        heading: Some(area.title),
        columns: &["Code", "Severity", "Description", "Parameters"],
        rows: area
            .codes()
            .map(|known| {
                let parameters: Vec<_> = known.parameters.iter().map(|name| code(name)).collect();
                let severity = known.severity.as_str().to_owned();
                vec![code(known.code), severity, known.meaning(), parameters.join(", ")]
            })
            .collect(),
    });
    tables.collect()
}

fn metrics() -> Vec<Table> {
    let tables = families::GROUPS.iter().map(|group| Table {
        heading: Some(group.title),
        columns: &["Metric", "Type", "Labels", "Description"],
        rows: group
            .families
            .iter()
            .map(|family| {
                let labels: Vec<_> = family.labels.iter().map(|label| code(label)).collect();
                let kind = family.kind.as_str().to_owned();
                vec![code(family.name), kind, labels.join(", "), family.help.to_owned()]
            })
            .collect(),
    });
    tables.collect()
}

fn access_log() -> Vec<Table> {
    let plain = Plain::NAMED.iter().map(|(name, field)| vec![code(name), field.about().to_owned()]);
    let phases = Phase::ALL.iter().map(|phase| {
        vec![code(&format!("{}_us", phase.as_str())), format!("{} The unit is µs.", phase.about())]
    });
    vec![Table {
        heading: None,
        columns: &["Field", "Description"],
        rows: plain.chain(phases).collect(),
    }]
}

fn reasons() -> Vec<Table> {
    let sides = [
        (Side::Client, "Caused by the client"),
        (Side::Configuration, "Caused by the configuration"),
        (Side::Member, "Caused by the member"),
        (Side::Node, "Caused by the node"),
    ];
    let tables = sides.map(|(side, heading)| {
        let reasons = FailureReason::ALL.iter().filter(|reason| reason.side() == side);
        let row = |reason: &FailureReason| {
            vec![
                code(reason.code()),
                reason.answer().to_owned(),
                reason.about().to_owned(),
                reason.advice().to_owned(),
            ]
        };
        let mut rows: Vec<_> = reasons.map(row).collect();
        rows.sort();
        let columns = &["Reason", "Response", "Cause", "What to do"];
        Table { heading: Some(heading), columns, rows }
    });
    tables.into()
}

fn limits() -> Vec<Table> {
    let tables = limits::GROUPS.iter().map(|(title, limits)| Table {
        heading: Some(*title),
        columns: &["Limit", "Value"],
        rows: limits
            .iter()
            .map(|limit| vec![limit.about.trim_end_matches('.').to_owned(), grouped(limit.value)])
            .collect(),
    });
    tables.collect()
}

/// The number with a comma between groups of three digits.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}
