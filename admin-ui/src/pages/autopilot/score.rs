//! The twin's past predictions, beside what then happened.

use ballast_model::simulation::{Prediction, PredictionState, Scorecard, milliseconds_text};
use leptos::prelude::*;

use super::{Asked, Page, charts, said};
use crate::components::{Badge, Table, Tone, clock_to_s};
use crate::i18n::{say, tr};

/// How often the score is read again, in ms.
const REFRESH_MS: u64 = 5_000;

pub(super) fn card(page: Page) -> AnyView {
    let (title, asked) = (tr!("Track record"), Asked::new());
    let round =
        Memo::new(move |_| (page.live.now_ms.get() / REFRESH_MS, page.prediction_count.get()));
    Effect::new(move |_| {
        // Reading it also starts it; a memo that is only tracked never runs.
        round.with(|_| ());
        let (client, name) = (page.session.client(), page.name.get_value());
        asked.start(page, async move { client.predictions(&name).await });
    });
    view! {
        <section class="card stack twin-score" aria-label=title>
            <h2>{title}</h2>
            {asked.view(tr!("Could not load the predictions"), table)}
        </section>
    }
    .into_any()
}

fn table(score: &Scorecard) -> AnyView {
    let (hits, count) = (score.within_range_count, score.scored_count);
    let summary = match score.p50_error_percent.zip(score.p99_error_percent) {
        Some((p50, p99)) => say!(
            "{hits} of {count} measured results were in the predicted range. The median error was {p50}% for p50 and {p99}% for p99.",
            hits,
            count,
            p50 = format!("{p50:.0}"),
            p99 = format!("{p99:.0}")
        ),
        None => tr!("A prediction is scored once the pool has run as its question described.")
            .to_owned(),
    };
    let rows = score.predictions.iter().map(row).collect_view();
    let heads = vec![
        (tr!("Time"), ""),
        (tr!("Question"), ""),
        (tr!("Predicted p99"), "number"),
        (tr!("Measured p99"), "number"),
        (tr!("Result"), ""),
    ];
    let table = (!score.predictions.is_empty())
        .then(|| view! { <Table caption=tr!("Predictions") heads>{rows}</Table> });
    view! { <p class="quiet">{summary}</p> {table} }.into_any()
}

fn row(it: &Prediction) -> AnyView {
    let (tone, text) = match (it.state, it.is_within_range()) {
        (PredictionState::Pending, _) => (Tone::Neutral, tr!("Has not happened")),
        (PredictionState::Verifying, _) => (Tone::Accent, tr!("Verifying")),
        (PredictionState::Confirmed, _) => (Tone::Good, tr!("Confirmed")),
        (PredictionState::RolledBack, _) => (Tone::Bad, tr!("Rolled back")),
        (PredictionState::Scored, Some(true)) => (Tone::Good, tr!("In range")),
        (PredictionState::Scored, _) => (Tone::Warning, tr!("Out of range")),
    };
    view! {
        <tr>
            <td>{clock_to_s(it.at_ms)}</td>
            <td class="twin-text">{said(&it.question)}</td>
            <td class="number">{charts::time(it.p99_ms)}</td>
            <td class="number">{it.measured.map(|it| format!("{} ms", milliseconds_text(it.p99_ms)))}</td>
            <td class="twin-text"><Badge tone text /> " " {it.reason.as_ref().map(said)}</td>
        </tr>
    }
    .into_any()
}
