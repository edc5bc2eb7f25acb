//! Checks PromQL against the list of metrics: names and labels must exist, and counters may only be used as rates.
//!
//! It parses only as much PromQL as these checks need. The tests validate the full syntax with `promtool`.

use ballast_telemetry::prometheus::MetricKind;
use ballast_telemetry::prometheus::families::{self, FamilyDescription};

/// Labels that Prometheus or its operators add to every scraped series, plus the bucket label of histograms.
const TARGET_LABELS: &[&str] = &["cluster", "instance", "job", "le"];
/// Keywords that can be followed by a list of labels.
const LISTS: &[&str] = &["by", "group_left", "group_right", "ignoring", "on", "without"];

/// The metrics and labels that a query refers to.
#[derive(Default)]
pub(crate) struct QueryRefs<'a> {
    /// Metric families, in order of appearance.
    pub(crate) families: Vec<&'static FamilyDescription>,
    /// Label names.
    labels: Vec<&'a str>,
}

impl<'a> QueryRefs<'a> {
    /// Parses a query. `records` are the names of the series that recording rules produce.
    ///
    /// # Errors
    /// If the query refers to an unknown metric or label, or uses a metric in a way that does not fit its type.
    pub(crate) fn read(query: &'a str, records: &[&str]) -> Result<Self, String> {
        let mut refs = Self::default();
        let (mut rest, mut before) = (query, "");
        let (mut is_in_braces, mut is_in_list) = (false, false);
        while let Some(first) = rest.chars().next() {
            let length = match first {
                '"' => 2 + rest[1..].find('"').ok_or("a text does not end")?,
                c if is_word_char(c) => rest.find(|c: char| !is_word_char(c)).unwrap_or(rest.len()),
                c => c.len_utf8(),
            };
            let (token, after) = rest.split_at(length);
            match first {
                '{' => is_in_braces = true,
                '}' => is_in_braces = false,
                '(' => is_in_list = LISTS.contains(&before),
                ')' => is_in_list = false,
                'a'..='z' | 'A'..='Z' | '_' if is_in_braces || is_in_list => {
                    refs.labels.push(token);
                }
                'a'..='z' | 'A'..='Z' => {
                    let read = &query[..query.len() - rest.len()];
                    let is_in_rate = read.ends_with("rate(") || read.ends_with("increase(");
                    refs.note(token, is_in_rate, records)?;
                }
                _ => {}
            }
            if !token.trim().is_empty() {
                before = token;
            }
            rest = after;
        }
        refs.check_labels()?;
        Ok(refs)
    }

    /// Checks and records a word outside of strings and label lists, if it is a metric name.
    fn note(&mut self, word: &str, is_in_rate: bool, records: &[&str]) -> Result<(), String> {
        let is_series = word.starts_with("ballast_") || word.starts_with("process_");
        if records.contains(&word) || !(is_series || word.contains(':')) {
            return Ok(());
        }
        let family = family_of(word).ok_or_else(|| format!("there is no metric {word}"))?;
        if (family.kind == MetricKind::Gauge) == is_in_rate {
            let kind = family.kind.as_str();
            return Err(format!(
                "{word} is a {kind}: counters and histograms are asked for their rate, gauges are not"
            ));
        }
        self.families.push(family);
        Ok(())
    }

    fn check_labels(&self) -> Result<(), String> {
        // The labels of recorded series are not declared anywhere.
        if self.families.is_empty() {
            return Ok(());
        }
        let is_known = |label: &str| {
            TARGET_LABELS.contains(&label)
                || self.families.iter().any(|family| family.labels.contains(&label))
        };
        match self.labels.iter().find(|label| !is_known(label)) {
            Some(label) => Err(format!("no metric there has the label {label}")),
            None => Ok(()),
        }
    }
}

/// Whether `c` can be part of a word. Names may contain colons, and Grafana variables start with a dollar sign.
fn is_word_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | ':' | '$' | '.')
}

/// Returns the metric family of a series. Histogram series have a suffix such as `_bucket`.
fn family_of(series: &str) -> Option<&'static FamilyDescription> {
    let mut all = families::GROUPS.iter().flat_map(|group| group.families).copied();
    all.find(|family| match family.kind {
        MetricKind::Counter | MetricKind::Gauge => family.name == series,
        MetricKind::Histogram => series
            .strip_prefix(family.name)
            .is_some_and(|rest| matches!(rest, "_bucket" | "_count" | "_sum")),
    })
}

/// Checks that a summary or legend refers only to labels that the results of its query have.
///
/// # Errors
/// Names the missing label.
pub(crate) fn check_text(text: &str, query: &str, refs: &QueryRefs<'_>) -> Result<(), String> {
    // An aggregation keeps the labels that it lists.
    let list = ["sum by (", "min by (", "max by (", "count by ("]
        .iter()
        .find_map(|start| query.strip_prefix(start)?.split_once(')').map(|(list, _)| list));
    let kept: Vec<&str> = match list {
        Some(list) => list.split(", ").collect(),
        None => {
            let of_families = refs.families.iter().flat_map(|family| family.labels).copied();
            of_families.chain(TARGET_LABELS.iter().copied()).collect()
        }
    };
    for rest in text.split("$labels.").skip(1) {
        let label = rest.split(|c: char| !is_word_char(c)).next().unwrap_or_default();
        // The labels of recorded series are not declared anywhere.
        if !refs.families.is_empty() && !kept.contains(&label) {
            return Err(format!("its text names the label {label}, which its results don't have"));
        }
    }
    Ok(())
}
