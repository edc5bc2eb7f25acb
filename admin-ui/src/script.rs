//! Scripts: syntax highlighting, the input of test runs and shared tables, and statistics across nodes.

pub(crate) mod highlight;

use std::collections::BTreeMap;

use ballast_model::script::{HandlerStatus, ScriptStatus};
use serde_json::Value;

use crate::i18n::tr;

/// The source that a new script starts with.
pub(crate) const EXAMPLE: &str = r#"function on_request()
  if request.header("X-Canary") == "1" then
    request.set_header("X-Track", "canary")
  end
end
"#;

/// A script's statistics, summed over nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) handlers: Vec<HandlerStatus>,
    /// Failed calls by cause, without the causes that have not occurred.
    pub(crate) errors: BTreeMap<String, u64>,
    pub(crate) refused_writes: u64,
}

impl Totals {
    pub(crate) fn of<'a>(nodes: impl Iterator<Item = &'a ScriptStatus>) -> Self {
        let mut totals = Self::default();
        for node in nodes {
            for handler in &node.handlers {
                match totals.handlers.iter_mut().find(|it| it.handler == handler.handler) {
                    Some(sum) => {
                        sum.calls_total = sum.calls_total.saturating_add(handler.calls_total);
                        sum.time_total_ns = sum.time_total_ns.saturating_add(handler.time_total_ns);
                    }
                    None => totals.handlers.push(handler.clone()),
                }
            }
            for (cause, count) in node.errors_total.iter().filter(|(_, count)| **count > 0) {
                *totals.errors.entry(cause.clone()).or_default() += count;
            }
            totals.refused_writes += node.refused_writes_total;
        }
        totals
    }
}

/// The mean time of a call, in microseconds with one decimal.
pub(crate) fn mean_time(handler: &HandlerStatus) -> String {
    match handler.time_total_ns.checked_div(handler.calls_total) {
        Some(ns) => format!("{}.{} µs", ns / 1_000, ns % 1_000 / 100),
        None => "–".to_owned(),
    }
}

/// The line that a translated compile error starts with.
pub(crate) fn error_line(message: &str) -> Option<usize> {
    let rest = message.strip_prefix("line ").or_else(|| message.strip_prefix(tr!("line ")))?;
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// The indentation before `caret` in its line. The caret counts UTF-16 code units, as browsers do.
pub(crate) fn indentation_at(source: &str, caret: usize) -> String {
    let before = String::from_utf16_lossy(&source.encode_utf16().take(caret).collect::<Vec<_>>());
    let line = before.rsplit('\n').next().unwrap_or_default();
    line.chars().take_while(|c| matches!(c, ' ' | '\t')).collect()
}

/// Parses one `Name: value` per line, and joins the values of a repeated header with line breaks.
/// Returns `None` if a line is not a header.
pub(crate) fn parse_headers(text: &str) -> Option<BTreeMap<String, String>> {
    let mut headers = BTreeMap::<String, String>::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once(':').filter(|(name, _)| !name.is_empty())?;
        let value = value.trim();
        headers
            .entry(name.trim().to_ascii_lowercase())
            .and_modify(|values| values.extend(["\n", value]))
            .or_insert_with(|| value.to_owned());
    }
    Some(headers)
}

/// An HTTP message as text.
pub(crate) fn message_text(start: &str, headers: &BTreeMap<String, String>, body: &str) -> String {
    let mut text = start.to_owned();
    for (name, values) in headers {
        for value in values.split('\n') {
            text.extend(["\n", name, ": ", value]);
        }
    }
    if !body.is_empty() {
        text.extend(["\n\n", body]);
    }
    text
}

/// A value for a shared table: a JSON number, boolean or string, or else the text itself.
pub(crate) fn parse_scalar(text: &str) -> Value {
    match serde_json::from_str(text) {
        Ok(value @ (Value::Bool(_) | Value::Number(_) | Value::String(_))) => value,
        _ => Value::from(text),
    }
}

#[cfg(test)]
mod tests;
