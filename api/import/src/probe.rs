//! HTTP health checks that are given as the text of a request.

use serde_json::{Value, json};

use crate::context::{Context, Id};
use crate::directive::is_in;

/// Fills the `http` settings of a monitor from a request such as `GET / HTTP/1.1\r\nHost: example.com`.
pub(crate) fn http_request(cx: &mut Context<'_>, id: Id, text: &str, http: &mut Value) {
    let mut lines = text.lines().map(str::trim);
    let mut words = lines.next().unwrap_or_default().split_whitespace();
    cx.converted(id);
    method(cx, id, words.next().unwrap_or("GET"), http);
    if let Some(path) = words.next().filter(|it| it.starts_with('/') && *it != "/") {
        http["path"] = json!(path);
    }
    for (name, value) in lines.filter_map(|line| line.split_once(':')) {
        header(cx, id, name, value.trim(), http);
    }
}

pub(crate) fn method(cx: &mut Context<'_>, id: Id, method: &str, http: &mut Value) {
    let method = method.to_ascii_uppercase();
    http["method"] = if is_in("HEAD OPTIONS", &method) { json!(method) } else { Value::Null };
    if !is_in("GET HEAD OPTIONS", &method) {
        cx.differs(
            id,
            note!(
                "Monitors cannot send {}, so this one sends GET. Check that the members accept it.",
                method
            ),
        );
    }
}

pub(crate) fn header(cx: &mut Context<'_>, id: Id, name: &str, value: &str, http: &mut Value) {
    match name.to_ascii_lowercase().as_str() {
        "host" if !value.is_empty() => http["host"] = json!(value),
        "host" | "connection" | "user-agent" | "accept" => {}
        _ => cx.differs(id, note!("Monitors send no custom headers, so `{}` is left out. Check that the members accept that.", name)),
    }
}

/// The first and last of each run of status codes that `accepts` holds for.
pub(crate) fn status_runs(accepts: impl Fn(u16) -> bool) -> Vec<(u16, u16)> {
    let codes: Vec<u16> = (200..600).filter(|it| accepts(*it)).collect();
    codes
        .chunk_by(|a, b| a + 1 == *b)
        .filter_map(|run| Some((*run.first()?, *run.last()?)))
        .collect()
}

/// The status codes that `accepts` holds for, as a monitor lists them.
pub(crate) fn statuses(accepts: impl Fn(u16) -> bool) -> Value {
    let range =
        |(first, last)| if first == last { format!("{first}") } else { format!("{first}-{last}") };
    let ranges: Vec<_> = status_runs(accepts).into_iter().map(range).collect();
    if ranges.is_empty() || ranges == ["200-399"] { Value::Null } else { json!(ranges) }
}

/// Whether a status is in a list such as `200`, `200-299`.
pub(crate) fn is_listed<'a>(mut ranges: impl Iterator<Item = &'a str>, status: u16) -> bool {
    ranges.any(|range| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        (first.parse().unwrap_or(u16::MAX)..=last.parse().unwrap_or(0)).contains(&status)
    })
}
