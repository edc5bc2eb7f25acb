//! The twin's past predictions, beside what then happened.

use ballast_model::simulation::{Prediction, PredictionState, Scorecard, milliseconds_text};
use leptos::prelude::*;

use super::{Asked, Page, charts, said};
use crate::components::{Badge, Table, Tone, clock_to_s};
use crate::i18n::{either, say};

/// How often the score is read again, in ms.
const REFRESH_MS: u64 = 5_000;

pub(super) fn card(page: Page) -> AnyView {
    let (title, asked) = (either("Track record", "预测记录"), Asked::new());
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
            {asked.view(either("Could not load the predictions", "无法读取预测记录"), table)}
        </section>
    }
    .into_any()
}

fn table(score: &Scorecard) -> AnyView {
    let (hits, count) = (score.within_range_count, score.scored_count);
    let summary = match score.p50_error_percent.zip(score.p99_error_percent) {
        Some((p50, p99)) => say!(
            "{hits} of {count} measured results were in the predicted range. The median error was {p50:.0}% for p50 and {p99:.0}% for p99.",
            "{count} 个实测结果中有 {hits} 个在预测范围内。p50 的误差中位数为 {p50:.0}%，p99 为 {p99:.0}%。"
        ),
        None => either(
            "A prediction is scored once the pool has run as its question described.",
            "服务器池按问题所描述的状态运行后，对应的预测会被评分。",
        )
        .to_owned(),
    };
    let rows = score.predictions.iter().map(row).collect_view();
    let heads = vec![
        (either("Time", "时间"), ""),
        (either("Question", "问题"), ""),
        (either("Predicted p99", "预测 p99"), "number"),
        (either("Measured p99", "实测 p99"), "number"),
        (either("Result", "结果"), ""),
    ];
    let table = (!score.predictions.is_empty())
        .then(|| view! { <Table caption=either("Predictions", "预测") heads>{rows}</Table> });
    view! { <p class="quiet">{summary}</p> {table} }.into_any()
}

fn row(it: &Prediction) -> AnyView {
    let (tone, text) = match (it.state, it.is_within_range()) {
        (PredictionState::Pending, _) => (Tone::Neutral, either("Has not happened", "尚未发生")),
        (PredictionState::Verifying, _) => (Tone::Accent, either("Verifying", "验证中")),
        (PredictionState::Confirmed, _) => (Tone::Good, either("Confirmed", "已确认")),
        (PredictionState::RolledBack, _) => (Tone::Bad, either("Rolled back", "已回滚")),
        (PredictionState::Scored, Some(true)) => (Tone::Good, either("In range", "在范围内")),
        (PredictionState::Scored, _) => (Tone::Warning, either("Out of range", "超出范围")),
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
