//! State shared by the charts on a page: the time axis, the event markers and the selected step.

use leptos::prelude::*;
use leptos_router::NavigateOptions;
use leptos_router::hooks::use_navigate;
use web_sys::js_sys::Date;

use super::history::MetricsHistory;
use crate::format::f64_of;
use crate::live::clock;
use crate::measured::marks::{Tick, ticks, timeline_events};
use crate::measured::panels::steps;
use crate::measured::view::{Period, View};
use crate::plot::{gaps, time_ticks};

/// Maximum number of labels on the time axis.
const TIME_TICK_MAX_COUNT: i64 = 7;

/// The state that all charts on a page share.
#[derive(Clone, Copy)]
pub(crate) struct Frame {
    pub(crate) past: MetricsHistory,
    pub(crate) axis: Memo<Axis>,
    /// The step under the pointer.
    pub(super) hovered: RwSignal<Option<usize>>,
    /// The pinned time, in ms since the Unix epoch.
    pub(crate) pinned: RwSignal<Option<u64>>,
    /// The steps at which the current drag started and at which the pointer is now.
    pub(super) drawn: RwSignal<Option<(usize, usize)>>,
    /// Whether charts show event markers.
    pub(super) shows_marks: RwSignal<bool>,
    go: Callback<String>,
}

/// The time axis, and everything else that is drawn identically in each chart.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Axis {
    pub(crate) since_ms: u64,
    pub(crate) step_ms: u64,
    pub(crate) count: usize,
    /// The SVG path that covers the steps without data.
    pub(super) gaps: String,
    /// Event markers.
    pub(super) marks: Vec<Tick>,
    /// The axis labels, each with its offset from the left in percent.
    pub(super) times: Vec<(f64, String)>,
}

impl Axis {
    /// When a step begins, in ms since the Unix epoch.
    pub(crate) fn at_ms(&self, step: usize) -> u64 {
        self.since_ms + step as u64 * self.step_ms
    }

    /// The step that contains `at_ms`.
    pub(crate) fn step(&self, at_ms: u64) -> Option<usize> {
        let step = at_ms.checked_sub(self.since_ms)?.checked_div(self.step_ms)?;
        usize::try_from(step).ok().filter(|step| *step < self.count)
    }
}

impl Frame {
    /// Creates the shared state for charts of these metrics.
    pub(crate) fn new(past: MetricsHistory) -> Self {
        let navigate = use_navigate();
        let go = Callback::new(move |path: String| {
            navigate(&path, NavigateOptions { scroll: false, ..NavigateOptions::default() });
        });
        Self {
            past,
            axis: Memo::new(move |_| axis(past).unwrap_or_default()),
            hovered: RwSignal::new(None),
            pinned: RwSignal::new(None),
            drawn: RwSignal::new(None),
            shows_marks: RwSignal::new(true),
            go,
        }
    }

    /// Navigates to another view.
    pub(crate) fn show(self, view: &View) {
        self.go.run(view.path());
    }

    /// The step whose values the legends show. `None` means the newest.
    pub(crate) fn step(self) -> Option<usize> {
        let pinned = || self.axis.with(|axis| axis.step(self.pinned.get()?));
        self.hovered.get().or_else(pinned)
    }

    /// Whether `at_ms` is within the selected step.
    pub(crate) fn is_at(self, at_ms: u64) -> bool {
        let step = self.step();
        step.is_some() && self.axis.with(|axis| axis.step(at_ms)) == step
    }

    /// Pins a step, so that the legends keep showing its values.
    pub(crate) fn hold(self, step: usize) {
        self.pinned.set(Some(self.axis.with_untracked(|axis| axis.at_ms(step))));
    }

    /// Pins a step, or unpins it if it is already pinned.
    pub(super) fn pin(self, step: usize) {
        let at_ms = self.axis.with_untracked(|axis| axis.at_ms(step));
        self.pinned.update(|pinned| *pinned = (*pinned != Some(at_ms)).then_some(at_ms));
    }

    /// Zooms in on these steps.
    pub(super) fn zoom(self, first: usize, last: usize) {
        let (since_ms, until_ms) =
            self.axis.with_untracked(|axis| (axis.at_ms(first), axis.at_ms(last + 1)));
        let now_ms = self.past.live.now_ms.get_untracked();
        let period = Period::chosen(since_ms, until_ms, now_ms);
        self.show(&self.past.view.with_untracked(|view| view.at(period)));
    }
}

fn axis(past: MetricsHistory) -> Option<Axis> {
    past.with(|measured| {
        let known: Vec<_> = steps(measured).iter().map(Option::is_some).collect();
        let count = known.len();
        let (since_ms, step_ms) = (measured.since_ms, measured.step_ms.max(1));
        let until_ms = since_ms + count as u64 * step_ms;
        let place = |at_ms: u64| f64_of(at_ms.saturating_sub(since_ms)) / f64_of(step_ms);
        let times = time_ticks(since_ms, until_ms, TIME_TICK_MAX_COUNT, &offset_ms).into_iter();
        let times = times.map(|(at_ms, is_midnight)| {
            (place(at_ms) * 100.0 / count.max(1) as f64, short_time(at_ms, is_midnight))
        });
        Axis {
            since_ms,
            step_ms,
            count,
            gaps: gaps(&known),
            marks: ticks(&timeline_events(&measured.marks), since_ms, until_ms),
            times: times.collect(),
        }
    })
}

/// The offset of local time from UTC, in ms.
fn offset_ms(at_ms: u64) -> i64 {
    let minutes = Date::new(&f64_of(at_ms).into()).get_timezone_offset();
    -(minutes as i64) * 60 * 1_000
}

/// Formats an axis label: the date at midnight, otherwise the time of day.
fn short_time(at_ms: u64, is_midnight: bool) -> String {
    let at = Date::new(&f64_of(at_ms).into());
    if is_midnight {
        format!("{:02}-{:02}", at.get_month() + 1, at.get_date())
    } else {
        format!("{:02}:{:02}", at.get_hours(), at.get_minutes())
    }
}

/// Formats a time to the second, with the date unless it is today.
pub(crate) fn clock_to_s(at_ms: u64) -> String {
    clock(at_ms / 1_000 * 1_000).trim_end_matches(".000").to_owned()
}
