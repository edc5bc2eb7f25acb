//! What the adaptive algorithm has learned on each node, and its switches.

use ballast_model::adaptive::{
    AdaptiveMember, AdaptivePool, AdaptiveState, ArmResult, WeightCause, factor_text,
};
use ballast_model::simulation::{milliseconds_text, percent_text};
use ballast_model::{AdaptiveMode, Algorithm, Role};
use leptos::prelude::*;

use super::charts::bar;
use super::{Page, said};
use crate::components::{Button, Look, Table, clock_to_s};
use crate::format;
use crate::i18n::tr;

pub(super) fn card(page: Page) -> AnyView {
    let title = tr!("Learned weights");
    let is_adaptive = Memo::new(move |_| page.has(|spec| spec.algorithm == Algorithm::Adaptive));
    let nodes = Memo::new(move |_| {
        page.live.status.with(|status| {
            let nodes = status.iter().flat_map(|it| &it.nodes).filter_map(|it| it.status.as_ref());
            let own = nodes.filter_map(|node| {
                Some((
                    node.name.clone(),
                    node.adaptive_pools
                        .iter()
                        .find(|it| it.pool == *page.name.read_value())?
                        .clone(),
                ))
            });
            own.filter(|(_, it)| it.members.iter().any(|it| it.cause != WeightCause::Unmeasured))
                .collect::<Vec<_>>()
        })
    });
    let content = move || {
        let text = match (is_adaptive.get(), nodes.read().is_empty()) {
            (true, false) => {
                return nodes
                    .read()
                    .iter()
                    .map(|(name, pool)| node(name, pool))
                    .collect_view()
                    .into_any();
            }
            (true, true) if page.has(|spec| spec.adaptive.is_some_and(|it| it.frozen)) => {
                tr!("Learning is frozen, and the configured weights are in use.")
            }
            (true, true) => tr!("No node has had enough recent requests to learn from."),
            (false, _) => tr!(
                "With the Adaptive algorithm, the pool learns each member's latency and error rate, and sends less traffic to slow or failing members."
            ),
        };
        view! { <p class="quiet">{text}</p> }.into_any()
    };
    let settings = Memo::new(move |_| {
        page.pool.with(|pool| pool.as_ref().and_then(|it| it.spec.adaptive).unwrap_or_default())
    });
    let is_editable = Memo::new(move |_| page.may(Role::Editor));
    let is_operable = Memo::new(move |_| is_adaptive.get() && page.may(Role::Operator));
    let switches = move || {
        let settings = is_operable.get().then(|| settings.get())?;
        let button = |text: &'static str, look, edit: fn(&mut serde_json::Value)| {
            view! { <Button text look press=move || page.change(edit) /> }
        };
        let mode = match settings.mode {
            AdaptiveMode::Advise => button(tr!("Use the weights"), Look::Primary, |it| {
                it["adaptive"]["mode"] = "auto".into()
            }),
            AdaptiveMode::Auto => button(tr!("Advise only"), Look::default(), |it| {
                it["adaptive"]["mode"] = "advise".into()
            }),
        };
        let (text, look) = match settings.frozen {
            true => (tr!("Resume learning"), Look::Primary),
            false => (tr!("Freeze"), Look::default()),
        };
        let freeze = view! { <Button text look press=move || page.set_frozen(!settings.frozen) /> };
        Some(view! { <div class="button-row">{is_editable.get().then_some(mode)} {freeze}</div> })
    };
    view! {
        <section class="card stack" aria-label=title>
            <div class="twin-head"><h2>{title}</h2> {switches}</div>
            {content}
        </section>
    }
    .into_any()
}

fn node(name: &str, pool: &AdaptivePool) -> AnyView {
    let top = pool.members.iter().map(|it| it.weight).fold(1.0, f64::max);
    let rows = pool.members.iter().map(|member| row(member, pool.state, top)).collect_view();
    let heads = vec![
        (tr!("Member"), ""),
        (tr!("Learned weight"), ""),
        (tr!("Latency"), "number"),
        (tr!("Errors" @ "rate"), "number"),
        (tr!("Why"), ""),
    ];
    let arms =
        [(tr!("Learned weights"), pool.adaptive), (tr!("Plain P2C (control group)"), pool.holdout)];
    let arms = arms.iter().all(|(_, it)| it.request_count > 0).then(|| comparison(arms));
    view! {
        <p><strong>{name.to_owned()}</strong> " · " {said(&pool.sentence())}</p>
        <Table caption=tr!("Weights of the members") heads>{rows}</Table>
        {arms}
    }
    .into_any()
}

fn row(member: &AdaptiveMember, state: AdaptiveState, top: f64) -> AnyView {
    let tone = match member.cause {
        WeightCause::Failing | WeightCause::Stalled => "bad",
        WeightCause::Slow | WeightCause::Loaded | WeightCause::Agent => "warning",
        _ => "after",
    };
    let latency =
        (member.latency_ms > 0.0).then(|| format!("{} ms", milliseconds_text(member.latency_ms)));
    view! {
        <tr>
            <th scope="row">{member.member.clone()}</th>
            <td>{bar(member.weight / top, tone, format!("{} ×", factor_text(member.weight)))}</td>
            <td class="number">{latency}</td>
            <td class="number">{format!("{}%", percent_text(member.error_percent))}</td>
            <td class="twin-text">{said(&member.sentence(state, &clock_to_s(member.since_ms)))}</td>
        </tr>
    }
    .into_any()
}

fn comparison(arms: [(&'static str, ArmResult); 2]) -> AnyView {
    let top_ms = arms[0].1.p99_ms.max(arms[1].1.p99_ms);
    let row = |((name, it), tone): ((&'static str, ArmResult), &'static str)| {
        view! {
            <tr>
                <th scope="row">{name}</th>
                <td class="number">{format!("{} ms", milliseconds_text(it.p50_ms))}</td>
                <td>{bar(it.p99_ms / top_ms, tone, format!("{} ms", milliseconds_text(it.p99_ms)))}</td>
                <td class="number">{format!("{}%", percent_text(it.error_percent))}</td>
                <td class="number">{format::count(it.request_count)}</td>
            </tr>
        }
    };
    let rows = arms.into_iter().zip(["after", "before"]).map(row).collect_view();
    let heads = vec![
        (tr!("Balanced by"), ""),
        ("p50", "number"),
        ("p99", ""),
        (tr!("Errors" @ "rate"), "number"),
        (tr!("Recent requests"), "number"),
    ];
    view! { <Table caption=tr!("Measured gain") heads>{rows}</Table> }.into_any()
}
