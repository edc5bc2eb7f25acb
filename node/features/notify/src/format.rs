//! Turns events into lines of text. `webhook` wraps them in each vendor's format.
//!
//! Invariant: text from the status cannot start a line, mention anyone or add markup.

use aws_lc_rs::digest::{SHA256, digest};
use ballast_model::diagnostic::Severity;
use ballast_model::spec::notifier::WebhookFormat;
use ballast_model::words::counted;
use ballast_model::{NotifierSpec, hex};
use chrono::{DateTime, SecondsFormat};

use crate::event::{Event, EventType};

pub(crate) mod webhook;

const LINE_MAX_BYTES: usize = 1_200;
const NAME_MAX_BYTES: usize = 64;
const SUBJECT_MAX_BYTES: usize = 200;
/// The room that is kept for the line that counts the omitted events.
const OMISSION_MAX_BYTES: usize = 64;
/// The bytes that a format may add around each line.
const LINE_OVERHEAD_BYTES: usize = 64;

/// The events of one attempt, and where they come from.
pub(crate) struct Notification<'a> {
    pub(crate) cluster: &'a str,
    pub(crate) cluster_uid: &'a str,
    pub(crate) node: &'a str,
    pub(crate) notifier: &'a str,
    /// In ms since the Unix epoch.
    pub(crate) at_ms: u64,
    pub(crate) events: &'a [Event],
}

/// What a receiver interprets even in plain text.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Markup {
    None,
    /// `<!channel>` and `<url|text>`. Slack decodes three HTML entities.
    Slack,
    /// `<@user>`, `<at>` and `<a>`, which cannot be escaped.
    Tags,
    /// The `{{DATE(…)}}` functions of Adaptive Cards, and `<at>`.
    Card,
}

/// How many events one attempt can carry. Messages for people end with the number of events that do not fit.
pub(crate) fn event_max_count(spec: &NotifierSpec) -> usize {
    match spec.webhook.as_ref().map(|it| it.format) {
        // Each is a request, and an integration key allows about 120 a minute.
        Some(WebhookFormat::Pagerduty) => 10,
        Some(WebhookFormat::Json) => 100,
        _ => usize::MAX,
    }
}

impl Notification<'_> {
    /// Such as "Ballast prod: 2 problems, 1 failover".
    pub(crate) fn title(&self, markup: Markup) -> String {
        let counts = [
            (EventType::Problem, "problem", "problems"),
            (EventType::Failover, "failover", "failovers"),
            (EventType::Recovery, "recovery", "recoveries"),
            (EventType::Reminder, "unresolved problem", "unresolved problems"),
            (EventType::Test, "test", "tests"),
        ];
        let counts = counts.into_iter().filter_map(|(kind, one, many)| {
            let count = self.events.iter().filter(|it| it.kind == kind).count() as u64;
            (count > 0).then(|| counted(count, one, many))
        });
        let cluster = escape(self.cluster, markup, NAME_MAX_BYTES);
        format!("Ballast {cluster}: {}", counts.collect::<Vec<_>>().join(", "))
    }

    /// The title and the most urgent event.
    pub(crate) fn subject(&self) -> String {
        let first = self.events.first().map_or("", |it| &it.message);
        clip(&format!("{} - {first}", self.title(Markup::None)), SUBJECT_MAX_BYTES)
    }

    /// A line for each event, as far as they fit into `max_bytes`.
    pub(crate) fn lines(&self, markup: Markup, max_bytes: usize) -> Vec<String> {
        let (mut lines, mut used_bytes) = (Vec::new(), OMISSION_MAX_BYTES);
        for event in self.events {
            let message = escape(&event.message, markup, LINE_MAX_BYTES);
            let line = format!("[{}] {message} ({})", label(event), start(event));
            used_bytes += line.len() + LINE_OVERHEAD_BYTES;
            if used_bytes > max_bytes {
                let count = self.events.len() - lines.len();
                lines.push(format!("... and {count} more; see ballastctl status"));
                break;
            }
            lines.push(line);
        }
        lines
    }

    /// An opaque ID for an event's key, which is the same on all nodes and differs between clusters.
    pub(crate) fn id(&self, key: &str) -> String {
        let hash = digest(&SHA256, format!("{} {key}", self.cluster_uid).as_bytes());
        hex::encode(&hash.as_ref()[..16])
    }
}

/// `text` on one line of at most `max_bytes`.
pub(crate) fn clip(text: &str, max_bytes: usize) -> String {
    escape(text, Markup::None, max_bytes)
}

/// A time in the format of RFC 3339.
fn utc(at_ms: u64) -> String {
    let at = i64::try_from(at_ms).ok().and_then(DateTime::from_timestamp_millis);
    at.unwrap_or_default().to_rfc3339_opts(SecondsFormat::Secs, true)
}

fn label(event: &Event) -> &'static str {
    match (event.kind, event.severity) {
        (EventType::Failover, _) => "FAILOVER",
        (EventType::Recovery, _) => "RESOLVED",
        (EventType::Test, _) => "TEST",
        (_, Severity::Critical) => "CRITICAL",
        (_, Severity::Warning) => "WARNING",
        (_, Severity::Info) => "INFO",
    }
}

fn start(event: &Event) -> String {
    let word = match event.kind {
        EventType::Problem | EventType::Reminder => "since",
        EventType::Recovery => "began",
        EventType::Failover | EventType::Test => "at",
    };
    format!("{word} {}", utc(event.since_ms))
}

fn escape(text: &str, markup: Markup, max_bytes: usize) -> String {
    const ELLIPSIS: &str = "...";
    let (mut escaped, mut buffer, mut cut) = (String::new(), [0; 4], 0);
    for c in text.chars() {
        // Line separators, and the controls that reverse the direction of text.
        let is_layout = matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        escaped.push_str(match (markup, c) {
            _ if c.is_control() || is_layout => " ",
            (Markup::Slack, '&') => "&amp;",
            (Markup::Slack, '<') => "&lt;",
            (Markup::Slack, '>') => "&gt;",
            (Markup::Tags | Markup::Card, '<') => "＜",
            (Markup::Card, '{') if escaped.ends_with('{') => " {",
            _ => c.encode_utf8(&mut buffer),
        });
        if escaped.len() > max_bytes {
            escaped.truncate(cut);
            return escaped + ELLIPSIS;
        }
        if escaped.len() + ELLIPSIS.len() <= max_bytes {
            cut = escaped.len();
        }
    }
    escaped
}

#[cfg(test)]
pub(crate) mod tests;
