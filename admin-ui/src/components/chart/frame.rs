//! What the charts of a page share: their axis, what happened meanwhile, and the moment whose values they tell.

use leptos::prelude::*;
use leptos_router::NavigateOptions;
use leptos_router::hooks::use_navigate;
use web_sys::js_sys::Date;

use super::past::Past;
use crate::format::f64_of;
use crate::live::clock;
use crate::measured::marks::{Tick, happenings, ticks};
use crate::measured::panels::steps;
use crate::measured::view::{Period, View};
use crate::plot::{gaps, moments};

/// Most moments that stand below a chart.
const MOMENT_MAX_COUNT: i64 = 7;

/// The frame of all charts of a page.
#[derive(Clone, Copy)]
pub(crate) struct Frame {
    pub(crate) past: Past,
    pub(crate) axis: Memo<Axis>,
    /// The step that the pointer is at.
    pub(super) hovered: RwSignal<Option<usize>>,
    /// The moment that was chosen to stay, in ms since the Unix epoch.
    pub(crate) pinned: RwSignal<Option<u64>>,
    /// The steps over which the pointer is being drawn: where it began, and where it is.
    pub(super) drawn: RwSignal<Option<(usize, usize)>>,
    /// Whether charts show event markers.
    pub(super) shows_marks: RwSignal<bool>,
    go: Callback<String>,
}

/// The steps of charts, with all that is drawn the same way in each.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Axis {
    pub(crate) since_ms: u64,
    pub(crate) step_ms: u64,
    pub(crate) count: usize,
    /// Steps that nobody has measured.
    pub(super) gaps: String,
    /// Event markers.
    pub(super) marks: Vec<Tick>,
    /// What stands below, and how far from the left, in percent.
    pub(super) times: Vec<(f64, String)>,
}

impl Axis {
    /// When a step begins, in ms since the Unix epoch.
    pub(crate) fn at_ms(&self, step: usize) -> u64 {
        self.since_ms + step as u64 * self.step_ms
    }

    /// The step in which a moment lies.
    pub(crate) fn step(&self, at_ms: u64) -> Option<usize> {
        let step = at_ms.checked_sub(self.since_ms)?.checked_div(self.step_ms)?;
        usize::try_from(step).ok().filter(|step| *step < self.count)
    }
}

impl Frame {
    /// The frame for charts of these measurements.
    pub(crate) fn new(past: Past) -> Self {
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

    /// Shows something else.
    pub(crate) fn show(self, view: &View) {
        self.go.run(view.path());
    }

    /// The step whose values are told; none: the newest.
    pub(crate) fn step(self) -> Option<usize> {
        let pinned = || self.axis.with(|axis| axis.step(self.pinned.get()?));
        self.hovered.get().or_else(pinned)
    }

    /// Whether a moment lies in the step whose values are told.
    pub(crate) fn is_at(self, at_ms: u64) -> bool {
        let step = self.step();
        step.is_some() && self.axis.with(|axis| axis.step(at_ms)) == step
    }

    /// Keeps telling the values of a step.
    pub(crate) fn hold(self, step: usize) {
        self.pinned.set(Some(self.axis.with_untracked(|axis| axis.at_ms(step))));
    }

    /// The same; a second time, it lets go of the step.
    pub(super) fn pin(self, step: usize) {
        let at_ms = self.axis.with_untracked(|axis| axis.at_ms(step));
        self.pinned.update(|pinned| *pinned = (*pinned != Some(at_ms)).then_some(at_ms));
    }

    /// Shows these steps alone, larger.
    pub(super) fn zoom(self, first: usize, last: usize) {
        let (since_ms, until_ms) =
            self.axis.with_untracked(|axis| (axis.at_ms(first), axis.at_ms(last + 1)));
        let now_ms = self.past.live.now_ms.get_untracked();
        let period = Period::chosen(since_ms, until_ms, now_ms);
        self.show(&self.past.view.with_untracked(|view| view.at(period)));
    }
}

fn axis(past: Past) -> Option<Axis> {
    past.with(|measured| {
        let known: Vec<_> = steps(measured).iter().map(Option::is_some).collect();
        let count = known.len();
        let (since_ms, step_ms) = (measured.since_ms, measured.step_ms.max(1));
        let until_ms = since_ms + count as u64 * step_ms;
        let place = |at_ms: u64| f64_of(at_ms.saturating_sub(since_ms)) / f64_of(step_ms);
        let times = moments(since_ms, until_ms, MOMENT_MAX_COUNT, &offset_ms).into_iter();
        let times = times.map(|(at_ms, is_midnight)| {
            (place(at_ms) * 100.0 / count.max(1) as f64, short_time(at_ms, is_midnight))
        });
        Axis {
            since_ms,
            step_ms,
            count,
            gaps: gaps(&known),
            marks: ticks(&happenings(&measured.marks), since_ms, until_ms),
            times: times.collect(),
        }
    })
}

/// How much later it is here than in UTC, in ms.
fn offset_ms(at_ms: u64) -> i64 {
    let minutes = Date::new(&f64_of(at_ms).into()).get_timezone_offset();
    -(minutes as i64) * 60 * 1_000
}

/// A moment as it stands below a chart: midnight is a new day.
fn short_time(at_ms: u64, is_midnight: bool) -> String {
    let at = Date::new(&f64_of(at_ms).into());
    if is_midnight {
        format!("{:02}-{:02}", at.get_month() + 1, at.get_date())
    } else {
        format!("{:02}:{:02}", at.get_hours(), at.get_minutes())
    }
}

/// A moment to the second, with the date where that is not today's.
pub(crate) fn clock_to_s(at_ms: u64) -> String {
    clock(at_ms / 1_000 * 1_000).trim_end_matches(".000").to_owned()
}
