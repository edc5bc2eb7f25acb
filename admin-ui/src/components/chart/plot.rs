//! A time series chart. Hovering shows the values at that time in every chart on the page, and dragging across a time
//! range zooms in on it.
//!
//! For accessibility, the legend gives each value as text, and the chart has a one-sentence summary.

use leptos::ev::PointerEvent;
use leptos::prelude::*;
use web_sys::Element;

use super::frame::Frame;
use crate::measured::marks::Tick;
use crate::measured::panels::Panel;
use crate::plot::{HEIGHT, grid, line};

/// Minimum length of a drag that zooms, in steps. A shorter one counts as a click.
const DRAG_MIN_COUNT: usize = 2;

/// The `pointerType` of touch input.
const TOUCH: &str = "touch";

/// The SVG paths and labels of a chart.
#[derive(Clone, Debug, Default, PartialEq)]
struct ChartPaths {
    summary: String,
    grid: String,
    /// The value axis labels, each with its offset from the top in percent.
    ticks: Vec<(f64, String)>,
    /// CSS class and path of each line. The most important one comes last, so that it is drawn on top.
    lines: Vec<(&'static str, String)>,
    area: Option<(&'static str, String)>,
}

/// The chart among `panels` that has this title.
#[component]
pub(crate) fn Chart(frame: Frame, panels: Memo<Vec<Panel>>, title: &'static str) -> impl IntoView {
    let panel = Memo::new(move |_| {
        panels.with(|panels| panels.iter().find(|panel| panel.title == title).cloned())
    });
    let picture =
        Memo::new(move |_| panel.with(|panel| panel.as_ref().map(picture).unwrap_or_default()));
    let ticks = move || {
        let tick = |(top, text): (f64, String)| {
            view! { <span style:top=format!("{top:.1}%")>{text}</span> }
        };
        picture.with(|picture| picture.ticks.clone()).into_iter().map(tick).collect_view()
    };
    let times = move || {
        let time = |(left, text): (f64, String)| {
            view! { <span style:left=format!("{left:.2}%")>{text}</span> }
        };
        frame.axis.with(|axis| axis.times.clone()).into_iter().map(time).collect_view()
    };
    view! {
        <figure class="chart" aria-label=title>
            <figcaption>{title}</figcaption>
            <div class="chart-plot">
                <div class="chart-values" aria-hidden="true">
                    {ticks}
                </div>
                {drawing(frame, picture)}
                <div class="chart-marks" aria-hidden="true">{move || marks(frame)}</div>
                <div class="chart-times" aria-hidden="true">
                    {times}
                </div>
            </div>
            <ul class="chart-legend">{move || legend(frame, panel)}</ul>
        </figure>
    }
}

/// Event markers under the time axis. The list below the charts has the same events as text.
fn marks(frame: Frame) -> Option<AnyView> {
    let mark = |tick: &Tick| {
        let group = if tick.texts.len() > 1 { " group" } else { "" };
        let (class, left) = (format!("{}{group}", tick.what.class()), format!("{:.2}%", tick.left));
        view! { <span class=class title=tick.title() style:left=left></span> }
    };
    let all = || frame.axis.with(|axis| axis.marks.iter().map(mark).collect_view().into_any());
    frame.shows_marks.get().then(all)
}

/// The legend: each line with its value at the selected step.
fn legend(frame: Frame, panel: Memo<Option<Panel>>) -> AnyView {
    let step = frame.step();
    panel.with(|panel| {
        let lines =
            panel.iter().flat_map(|panel| panel.lines.iter().map(|line| (panel.unit, line)));
        let lines = lines.map(|(unit, line)| {
            let value = match step {
                Some(step) => line.values.get(step).copied().flatten(),
                None => line.last(),
            };
            let value = value.map_or_else(|| "–".to_owned(), |value| unit.show(value));
            view! {
                <li>
                    <svg class="chart-key" viewBox="0 0 20 8" aria-hidden="true" focusable="false">
                        <path class=line.class d="M0 4H20" />
                    </svg>
                    {line.name.clone()}
                    " "
                    <strong>{value}</strong>
                </li>
            }
        });
        lines.collect_view().into_any()
    })
}

fn picture(panel: &Panel) -> ChartPaths {
    let scale = panel.scale();
    let step_count = panel.lines.first().map_or(0, |line| line.values.len());
    let lines = panel.lines.iter().rev();
    let area = panel.lines.first().filter(|_| panel.has_area);
    ChartPaths {
        summary: panel.summary(),
        grid: grid(&scale, step_count),
        ticks: scale.ticks.iter().map(|tick| (scale.y(*tick), panel.unit.tick(*tick))).collect(),
        lines: lines.map(|it| (it.class, line(&scale, &it.values, false))).collect(),
        area: area.map(|it| (it.class, line(&scale, &it.values, true))),
    }
}

/// The SVG element and its pointer handlers.
fn drawing(frame: Frame, picture: Memo<ChartPaths>) -> AnyView {
    let count = Memo::new(move |_| frame.axis.with(|axis| axis.count));
    let lines = move || {
        let path = |(class, d): (&'static str, String)| view! { <path class=class d=d /> };
        picture.with(|picture| {
            let area = picture.area.clone();
            let area = area.map(|(class, d)| view! { <path class=format!("area {class}") d=d /> });
            view! {
                <path class="chart-grid" d=picture.grid.clone() />
                {area}
                {picture.lines.iter().cloned().map(path).collect_view()}
            }
        })
    };
    let moment = move || frame.step().map(|step| format!("M{step}.5 0V{HEIGHT}"));
    let drawn = move || {
        let (a, b) = frame.drawn.get()?;
        let (first, end) = (a.min(b), a.max(b) + 1);
        Some(format!("M{first} 0H{end}V{HEIGHT}H{first}Z"))
    };
    view! {
        <svg
            viewBox=move || format!("0 0 {} {HEIGHT}", count.get().max(1))
            preserveAspectRatio="none"
            role="img"
            aria-label=move || picture.with(|picture| picture.summary.clone())
            on:pointermove=move |event| moved(frame, &event)
            on:pointerdown=move |event| pressed(frame, &event)
            on:pointerup=move |_| released(frame)
            on:pointerleave=move |_| frame.hovered.set(None)
            on:pointercancel=move |_| {
                frame.drawn.set(None);
                frame.hovered.set(None);
            }
        >
            <path class="chart-gap" d=move || frame.axis.with(|axis| axis.gaps.clone()) />
            {lines}
            <path class="chart-drawn" d=drawn />
            <path class="chart-moment" d=moment />
        </svg>
    }
    .into_any()
}

/// The step under the pointer.
fn step_at(frame: Frame, event: &PointerEvent) -> Option<(Element, usize)> {
    let plot = event_target::<Element>(event).closest("svg").ok().flatten()?;
    let area = plot.get_bounding_client_rect();
    let part = (f64::from(event.client_x()) - area.left()) / area.width().max(1.0);
    let count = frame.axis.with_untracked(|axis| axis.count);
    let step = (part.clamp(0.0, 1.0) * count as f64) as usize;
    Some((plot, step.min(count.checked_sub(1)?)))
}

fn moved(frame: Frame, event: &PointerEvent) {
    let Some((_, step)) = step_at(frame, event) else { return };
    if frame.hovered.get_untracked() != Some(step) {
        frame.hovered.set(Some(step));
    }
    if event.pointer_type() == TOUCH {
        frame.hold(step);
    }
    if let Some((first, last)) = frame.drawn.get_untracked()
        && last != step
    {
        frame.drawn.set(Some((first, step)));
    }
}

fn pressed(frame: Frame, event: &PointerEvent) {
    let Some((plot, step)) = step_at(frame, event) else { return };
    frame.hovered.set(Some(step));
    // Touch also scrolls the page, so it only pins a step and never selects a range.
    if event.pointer_type() == TOUCH {
        frame.hold(step);
    } else if event.button() == 0 {
        // Capture the pointer to follow it outside the chart. This fails only if the pointer no longer exists.
        let _ = plot.set_pointer_capture(event.pointer_id());
        frame.drawn.set(Some((step, step)));
    }
}

fn released(frame: Frame) {
    let Some((a, b)) = frame.drawn.get_untracked() else { return };
    frame.drawn.set(None);
    if a.abs_diff(b) >= DRAG_MIN_COUNT {
        frame.zoom(a.min(b), a.max(b));
    } else {
        frame.pin(b);
    }
}
