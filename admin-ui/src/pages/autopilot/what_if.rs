//! The form for a what-if question, and its answer.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use ballast_model::simulation::{
    PoolTuning, SimulationReport, SimulationRequest, Verdict, milliseconds_text,
};
use ballast_model::{Algorithm, RetryCause, RetryPolicy};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;

use super::{Asked, Page, charts, recommendations, said, verdict};
use crate::components::{Button, Look, SelectField, TextField};
use crate::format;
use crate::i18n::{say, tr};
use crate::pages::algorithm_text;

/// Algorithms that do not depend on keys, which are not recorded.
const ALGORITHMS: [Algorithm; 7] = [
    Algorithm::Adaptive,
    Algorithm::LeastConnections,
    Algorithm::LeastTime,
    Algorithm::P2c,
    Algorithm::PeakEwma,
    Algorithm::Random,
    Algorithm::RoundRobin,
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Keep,
    Drain,
    Lose,
}

/// A number that may be left empty.
#[derive(Clone, Copy)]
struct Number {
    text: RwSignal<String>,
    error: RwSignal<Option<String>>,
}

#[derive(Clone, Copy)]
struct Form {
    fates: RwSignal<BTreeMap<String, Fate>>,
    traffic: Number,
    add_count: Number,
    connection_limit: Number,
    timeout: Number,
    algorithm: RwSignal<Option<Algorithm>>,
    attempt_count: RwSignal<Option<u32>>,
}

pub(super) fn card(page: Page) -> AnyView {
    let (title, form, asked) = (tr!("What if"), Form::new(), Asked::new());
    let ask = move |headroom: bool| {
        let Some(request) = form.request().map(|it| SimulationRequest { headroom, ..it }) else {
            return;
        };
        let (client, name) = (page.session.client(), page.name.get_value());
        asked.start(page, async move {
            let report = client.simulate(&name, &request).await?;
            page.prediction_count.try_update(|count| *count += 1);
            Ok((request, report))
        });
    };
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        ask(false);
    };
    let unchanged = tr!("As now");
    let algorithms: Vec<_> = [(None, unchanged)]
        .into_iter()
        .chain(ALGORITHMS.map(|it| (Some(it), algorithm_text(it))))
        .collect();
    let retries = vec![
        (None, unchanged),
        (Some(1), tr!("None" @ "retries")),
        (Some(2), tr!("1, also on 502–504")),
        (Some(3), tr!("2, also on 502–504")),
    ];
    // Any input clears the answer, which belongs to the earlier question.
    view! {
        <section class="card stack" aria-label=title>
            <h2>{title}</h2>
            <form class="stack" on:submit=submit on:input=move |_| asked.result.set(None) novalidate>
                {members(page, form)}
                <div class="twin-form">
                    {form.traffic.field(tr!("Traffic (multiple)"), "1")}
                    {form.add_count.field(tr!("Members to add"), "0")}
                    <SelectField label=tr!("Algorithm") value=form.algorithm choices=algorithms />
                    <SelectField label=tr!("Retries") value=form.attempt_count choices=retries />
                    {form.connection_limit.field(tr!("Connection limit"), unchanged)}
                    {form.timeout.field(tr!("Response timeout (ms)"), unchanged)}
                </div>
                <div class="button-row">
                    <Button look=Look::Primary submit=true busy=asked.is_busy text=tr!("Simulate") />
                    <Button disabled=asked.is_busy text=tr!("Find headroom") press=move || ask(true) />
                </div>
            </form>
            {asked.view(tr!("The simulation failed"), move |(request, report)| answer(page, request, report))}
        </section>
    }
    .into_any()
}

/// A choice for each member, including those from DNS.
fn members(page: Page, form: Form) -> AnyView {
    let names = Memo::new(move |_| {
        page.live.status.with(|status| {
            let members = status
                .iter()
                .flat_map(|it| &it.nodes)
                .filter_map(|it| it.status.as_ref())
                .flat_map(|it| &it.members);
            members
                .filter(|it| it.pool == *page.name.read_value())
                .map(|it| it.member.clone())
                .collect::<BTreeSet<_>>()
        })
    });
    let field = move |name: String| {
        let fate = RwSignal::new(
            form.fates.with_untracked(|fates| fates.get(&name).copied()).unwrap_or(Fate::Keep),
        );
        let label = name.clone();
        Effect::new(move |_| {
            form.fates.update_untracked(|fates| fates.insert(name.clone(), fate.get()));
        });
        let choices = vec![
            (Fate::Keep, tr!("Keep")),
            (Fate::Drain, tr!("Drain")),
            (Fate::Lose, tr!("Crash")),
        ];
        view! { <SelectField label value=fate choices /> }
    };
    let fields = move || {
        let names = names.get();
        form.fates.update_untracked(|fates| fates.retain(|name, _| names.contains(name)));
        names.into_iter().map(field).collect_view()
    };
    view! { <div class="twin-form twin-members" role="group" aria-label=tr!("Members")>{fields}</div> }.into_any()
}

fn answer(page: Page, request: &SimulationRequest, report: &SimulationReport) -> AnyView {
    let after = report.after.as_ref().filter(|_| request.changes_anything());
    let basis = report.recorded.map(|it| {
        let (count, rate) = (format::count(it.request_count), it.rate_per_s().round());
        let (p50, p99) = (milliseconds_text(it.p50_ms), milliseconds_text(it.p99_ms));
        say!("Based on {count} recorded requests at {rate}/s, with a measured p50 of {p50} ms and p99 of {p99} ms", count, rate, p50, p99)
    });
    let notes = basis
        .into_iter()
        .chain(report.notes.iter().map(said))
        .map(|text| view! { <li>{text}</li> })
        .collect_view();
    let settings_only = SimulationRequest {
        settings: request.settings.clone(),
        headroom: request.headroom,
        ..SimulationRequest::default()
    };
    let is_applicable =
        after.is_some() && *request == settings_only && report.verdict == Verdict::Predicted;
    view! {
        <div role="status">{verdict(report.verdict, &report.summary)}</div>
        {report.before.as_ref().map(|before| charts::figures(before, after))}
        {(!report.members.is_empty()).then(|| charts::members(&report.members, report.before.as_ref(), after))}
        <ul class="twin-notes quiet small">{notes}</ul>
        {is_applicable.then(|| recommendations::apply_button(page, settings_only.settings, after.map_or(0.0, |it| it.rate_per_s)))}
    }
    .into_any()
}

impl Form {
    fn new() -> Self {
        let number = || Number { text: RwSignal::new(String::new()), error: RwSignal::new(None) };
        Self {
            fates: RwSignal::new(BTreeMap::new()),
            traffic: number(),
            add_count: number(),
            connection_limit: number(),
            timeout: number(),
            algorithm: RwSignal::new(None),
            attempt_count: RwSignal::new(None),
        }
    }

    /// None if a field is invalid, which then shows why.
    fn request(self) -> Option<SimulationRequest> {
        let (traffic, add_count) = (self.traffic.read(0.1, 20.0), self.add_count.read(0, 256));
        let (limit, timeout) =
            (self.connection_limit.read(0, 1_000_000), self.timeout.read(10, 86_400_000));
        let named = |wanted: Fate| {
            self.fates.with_untracked(|all| {
                all.iter().filter(|it| *it.1 == wanted).map(|it| it.0.clone()).collect()
            })
        };
        let retry = self.attempt_count.get_untracked().map(|max_attempts| {
            let causes = vec![
                RetryCause::ConnectFailure,
                RetryCause::ResetBeforeResponse,
                RetryCause::Status,
            ];
            RetryPolicy { causes, max_attempts, ..RetryPolicy::default() }
        });
        Some(SimulationRequest {
            drain: named(Fate::Drain),
            lose: named(Fate::Lose),
            add_count: add_count?.unwrap_or(0),
            traffic_factor: traffic?.unwrap_or(1.0),
            settings: PoolTuning {
                algorithm: self.algorithm.get_untracked(),
                connection_limit: limit?,
                retry,
                ..PoolTuning::default()
            },
            response_timeout_ms: timeout?,
            ..SimulationRequest::default()
        })
    }
}

impl Number {
    fn field(self, label: &'static str, placeholder: &'static str) -> AnyView {
        view! { <TextField label value=self.text error=self.error placeholder /> }.into_any()
    }

    /// None if it is invalid, and `Some(None)` if it is empty.
    fn read<T: FromStr + PartialOrd + std::fmt::Display>(
        self,
        min: T,
        max: T,
    ) -> Option<Option<T>> {
        let text = self.text.get_untracked();
        let text = text.trim().trim_end_matches(['x', '×']);
        let value = if text.is_empty() {
            Some(None)
        } else {
            text.parse().ok().filter(|it| *it >= min && *it <= max).map(Some)
        };
        self.error
            .set(value.is_none().then(|| say!("Enter a number from {min} to {max}.", min, max)));
        value
    }
}
