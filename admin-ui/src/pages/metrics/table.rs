//! The chart data as a table and as a CSV file. Both are built on demand.

use leptos::prelude::*;
use web_sys::js_sys::{Date, encode_uri_component};

use crate::components::{Frame, clock_to_s};
use crate::format::f64_of;
use crate::i18n::tr;
use crate::measured::panels::{Panel, csv};
use crate::subscribe::subscribe;

/// Renders the collapsible data table.
pub(super) fn draw(frame: Frame, panels: Memo<Vec<Panel>>) -> AnyView {
    let is_open = RwSignal::new(false);
    let is_late = Memo::new(move |_| frame.past.is_late());
    let content = move || {
        // Rebuild when the selection changes, but not for every new sample, which would disturb the reader.
        subscribe(is_late);
        is_open.get().then(|| panels.with_untracked(|panels| table(frame, panels)))
    };
    view! {
        <details
            class="in-numbers"
            on:toggle=move |_| is_open.update(|is_open| *is_open = !*is_open)
        >
            <summary>{tr!("Data table")}</summary>
            {content}
        </details>
    }
    .into_any()
}

fn table(frame: Frame, panels: &[Panel]) -> AnyView {
    let starts_ms: Vec<_> =
        frame.axis.with_untracked(|axis| (0..axis.count).map(|step| axis.at_ms(step)).collect());
    let heads = panels.iter().map(|panel| {
        let width = panel.lines.len().to_string();
        view! { <th scope="colgroup" colspan=width>{panel.title}</th> }
    });
    let names = panels.iter().flat_map(|panel| &panel.lines);
    let names = names.map(|line| view! { <th scope="col" class="number">{line.name.clone()}</th> });
    // Newest first, as in all other lists.
    let rows = starts_ms.iter().enumerate().rev().map(|(step, at_ms)| {
        let cell = |panel: &Panel| {
            let values = panel.lines.iter().map(|line| line.values.get(step).copied().flatten());
            let values = values.map(|value| {
                let text = value.map_or_else(|| "–".to_owned(), |value| panel.unit.show(value));
                view! { <td class="number">{text}</td> }
            });
            values.collect_view()
        };
        view! {
            <tr>
                <th scope="row">{clock_to_s(*at_ms)}</th>
                {panels.iter().map(cell).collect_view()}
            </tr>
        }
    });
    let moment = |at_ms: &u64| String::from(Date::new(&f64_of(*at_ms).into()).to_iso_string());
    let moments: Vec<_> = starts_ms.iter().map(moment).collect();
    let file = String::from(encode_uri_component(&csv(panels, &moments)));
    view! {
        <p>
            <a href=format!("data:text/csv;charset=utf-8,{file}") download="measurements.csv">
                {tr!("Download as CSV")}
            </a>
        </p>
        <div class="table-frame numbers-table" role="group" aria-label=tr!("Data table") tabindex="0">
            <table>
                <caption class="visually-hidden">{tr!("Data table")}</caption>
                <thead>
                    <tr>
                        <th scope="col" rowspan="2">
                            {tr!("Time")}
                        </th>
                        {heads.collect_view()}
                    </tr>
                    <tr>{names.collect_view()}</tr>
                </thead>
                <tbody>{rows.collect_view()}</tbody>
            </table>
        </div>
    }
    .into_any()
}
