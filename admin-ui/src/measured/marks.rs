//! Events that may explain a chart, newest first. An event that several nodes reported is listed once.

use ballast_model::measurements::{Mark, MarkBody};
use ballast_model::status::Health;
use ballast_model::{Diagnostic, Kind, ResourceRef};

use crate::format::{f64_of, spaced};
use crate::i18n::{self, say};
use crate::index::reference;
use crate::kind;
use crate::past::{ChangeSelector, is_node};

/// Matching reports from different nodes within this interval count as one event, in ms.
const SAME_WITHIN_MS: u64 = 60_000;
/// Maximum number of resources to name for a change.
const NAMED_MAX_COUNT: usize = 3;
/// The API lists at most this many resources in a mark, and no total.
const LISTED_MAX_COUNT: usize = 20;
/// Events closer than this share a tick, in percent of the axis.
const TICK_SPACING: f64 = 3.0;
/// Most events in a tick's tooltip.
const TOOLTIP_MAX_COUNT: usize = 5;

/// A configuration change, a failover or a change in a member's health.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TimelineEvent {
    pub(crate) at_ms: u64,
    pub(crate) what: What,
    pub(crate) text: String,
    /// The comment of a change.
    pub(crate) why: String,
    /// Why a member's health changed, or why a traffic group failed over.
    pub(crate) cause: Option<Diagnostic>,
    /// The nodes that reported it. Empty for configuration changes.
    pub(crate) nodes: Vec<String>,
    /// The resource that the nodes reported on. `None` for configuration changes.
    pub(crate) resource: Option<ResourceRef>,
    /// The URL path of the page with the details.
    pub(crate) path: String,
}

/// The kind of an event.
///
/// Ordered by importance: a tick that groups several events takes the colour of the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum What {
    /// A member recovered.
    Up,
    /// The configuration was changed.
    Changed,
    /// A traffic group failed over to another node.
    Moved,
    /// A member went down.
    Down,
}

/// A marker on the time axis, for one event or several that are close together.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Tick {
    /// The position of the first event, in percent of the axis.
    pub(crate) left: f64,
    pub(crate) what: What,
    /// The events, oldest first.
    pub(crate) texts: Vec<String>,
}

impl Tick {
    /// The tooltip: one line per event.
    pub(crate) fn title(&self) -> String {
        let mut lines: Vec<_> = self.texts.iter().take(TOOLTIP_MAX_COUNT).cloned().collect();
        let more = self.texts.len() - lines.len();
        lines.extend((more > 0).then(|| say!("and {more} more", more)));
        lines.join("\n")
    }
}

impl What {
    /// The CSS class of its ticks.
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Changed => "chart-mark changed",
            Self::Down => "chart-mark down",
            Self::Moved => "chart-mark moved",
            Self::Up => "chart-mark up",
        }
    }
}

/// Converts marks to events, newest first.
pub(crate) fn timeline_events(marks: &[Mark]) -> Vec<TimelineEvent> {
    let mut found = Vec::<TimelineEvent>::new();
    for mark in marks {
        let next = timeline_event(mark);
        let lately = found
            .iter_mut()
            .rev()
            .take_while(|it| next.at_ms.saturating_sub(it.at_ms) <= SAME_WITHIN_MS);
        // Two reports from the same node are two separate events.
        let mut same = lately.filter(|it| it.what == next.what && it.text == next.text);
        match same.find(|it| next.nodes.iter().any(|node| !it.nodes.contains(node))) {
            Some(known) => known.nodes.extend(next.nodes),
            None => found.push(next),
        }
    }
    found.reverse();
    found
}

/// The ticks for `events`, which are newest first, on an axis from `since_ms` to `until_ms`.
pub(crate) fn ticks(events: &[TimelineEvent], since_ms: u64, until_ms: u64) -> Vec<Tick> {
    let mut ticks = Vec::<Tick>::new();
    for event in events.iter().rev().filter(|it| (since_ms..until_ms).contains(&it.at_ms)) {
        let left = f64_of(event.at_ms - since_ms) * 100.0 / f64_of(until_ms - since_ms);
        match ticks.last_mut().filter(|tick| left - tick.left < TICK_SPACING) {
            Some(tick) => {
                tick.what = tick.what.max(event.what);
                tick.texts.push(event.text.clone());
            }
            None => ticks.push(Tick { left, what: event.what, texts: vec![event.text.clone()] }),
        }
    }
    ticks
}

fn timeline_event(mark: &Mark) -> TimelineEvent {
    let (what, text, why, seen, path) = match &mark.body {
        MarkBody::Config { index, actor, note, changed } => {
            let names = changed.iter().take(NAMED_MAX_COUNT);
            let names: Vec<_> = names.map(|it| kind::title(it.kind, &it.name)).collect();
            let names = names.join(", ");
            let text = match changed.len().saturating_sub(NAMED_MAX_COUNT) {
                0 => say!("{actor} changed {names}", actor, names),
                more if changed.len() >= LISTED_MAX_COUNT => {
                    say!("{actor} changed {names} and at least {more} more", actor, names, more)
                }
                more => say!("{actor} changed {names} and {more} more", actor, names, more),
            };
            // A node's own comment is in English; the change's page has it translated.
            let is_readable = !is_node(actor) || i18n::is_english();
            let note = note.clone().filter(|_| is_readable).unwrap_or_default();
            (What::Changed, spaced(&text), note, None, ChangeSelector::Change(*index).path())
        }
        MarkBody::Ha { node, group, .. } => {
            let text = say!("{node} took over {group}", node, group);
            let seen = (node, reference(Kind::TrafficGroup, group));
            (What::Moved, text, String::new(), Some(seen), kind::list_path(Kind::TrafficGroup))
        }
        MarkBody::Health { node, pool, member, health, .. } => {
            let (what, text) = match health {
                Health::Down => (What::Down, say!("{member} of {pool} went down", member, pool)),
                _ => (What::Up, say!("{member} of {pool} recovered", member, pool)),
            };
            let seen = (node, reference(Kind::Pool, pool));
            (what, text, String::new(), Some(seen), kind::path(Kind::Pool, pool))
        }
    };
    let (nodes, resource) = match seen {
        Some((node, resource)) => (vec![node.clone()], Some(resource)),
        None => (Vec::new(), None),
    };
    TimelineEvent { at_ms: mark.at_ms, what, text, why, cause: cause(mark), nodes, resource, path }
}

fn cause(mark: &Mark) -> Option<Diagnostic> {
    let (MarkBody::Ha { reason, .. } | MarkBody::Health { reason, .. }) = &mark.body else {
        return None;
    };
    // The details of a passed check exist in English only, and add little to "recovered".
    let is_recovery = matches!(mark.body, MarkBody::Health { health: Health::Up, .. });
    let is_shown = !reason.is_empty() && (!is_recovery || i18n::is_english());
    let of_text = || is_shown.then(|| Diagnostic::text_only(reason));
    mark.diagnostic.as_deref().cloned().or_else(of_text)
}
