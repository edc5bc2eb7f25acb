//! Draws the service graph. The tables below it have the same facts for screen readers.

use ballast_model::mesh::MeshStatus;
use ballast_model::spec::mesh_service::is_ingress;
use ballast_model::{INGRESS, Kind};
use leptos::prelude::*;

use super::calls::look;
use super::{Page, choices, quiet};
use crate::components::SelectField;
use crate::i18n::{say, tr};
use crate::kind;
use crate::mesh::layout::{
    LABEL_HEIGHT, LABEL_WIDTH, Layout, Link, NODE_HEIGHT, NODE_WIDTH, Route,
};
use crate::mesh::{self, EdgeState};

/// With more edges than this, only those that need attention have a label.
const LABELED_MAX_COUNT: usize = 20;
/// With more edges than this, only those that need attention are drawn.
const DRAWN_MAX_COUNT: usize = 120;
/// The longest name that fits in a box.
const NAME_MAX_CHARS: usize = 16;

pub(super) fn section(page: Page) -> AnyView {
    let names = Memo::new(move |_| page.status.with(mesh::names));
    Effect::new(move |_| {
        if page.selected.with(|it| !it.is_empty() && !names.read().contains(it)) {
            page.selected.set(String::new());
        }
    });
    // A browser ignores the `selected` attribute of an option that the user has chosen before.
    let clicks = RwSignal::new(0_u32);
    let select = move |(_, names): (u32, Vec<String>)| {
        let choices = [vec![(String::new(), say!("All services"))], choices(names)].concat();
        view! { <SelectField label=tr!("Focus on") value=page.selected choices /> }
    };
    let links = Memo::new(move |_| links(&page.status.read(), &page.selected.read()));
    let layout = Memo::new(move |_| {
        let is_whole = page.status.with(|it| it.edges.len() <= DRAWN_MAX_COUNT);
        let is_shown =
            |name: &String| page.shows(name) && (is_whole || !page.selected.read().is_empty());
        let names: Vec<_> = names.get().into_iter().filter(is_shown).collect();
        Layout::new(&names, &links.read())
    });
    let hint = move || match page.status.with(|it| it.edges.len()) {
        _ if !page.selected.read().is_empty() => tr!(
            "The page shows this service, its callers and the services that it calls. Click it again to show all."
        ),
        count if count > DRAWN_MAX_COUNT => tr!(
            "This mesh is too large to draw, so only problems are shown. Select a service to see its calls."
        ),
        count if count > LABELED_MAX_COUNT => {
            tr!("Only problems are labeled. Click a service to see the figures of its calls.")
        }
        _ => tr!("Click a service to focus on it."),
    };
    let title = tr!("Diagram of the calls between services");
    let legend = tr!(
        "Each arrow shows calls per second, the share of errors, and the p50 / p99 latency over the last 30 seconds."
    );
    view! {
        <div class="mesh-form">
            <For each=move || [(clicks.get(), names.get())] key=Clone::clone children=select />
            <p class="quiet">{hint}</p>
        </div>
        <div class="mesh-graph" role="group" aria-label=title tabindex="0">
            <svg role="img" aria-label=title width=move || layout.read().width height=move || layout.read().height>
                <g>{move || layout.get().routes.into_iter().map(|it| edge(page, it)).collect_view()}</g>
                <g>{move || layout.get().nodes.into_iter().map(|(name, at)| node(page, name, at, clicks)).collect_view()}</g>
            </svg>
        </div>
        {quiet(legend)}
    }
    .into_any()
}

fn links(status: &MeshStatus, selected: &str) -> Vec<Link> {
    let count = if selected.is_empty() { status.edges.len() } else { 0 };
    let edges = status.edges.iter();
    let edges = edges.filter(|it| selected.is_empty() || it.from == selected || it.to == selected);
    let links = edges.map(|edge| Link {
        from: edge.from.clone(),
        to: edge.to.clone(),
        has_label: count <= LABELED_MAX_COUNT || EdgeState::of(edge, status).needs_attention(),
    });
    let limit = if selected.is_empty() { DRAWN_MAX_COUNT } else { usize::MAX };
    links.filter(|it| count <= DRAWN_MAX_COUNT || it.has_label).take(limit).collect()
}

fn edge(page: Page, route: Route) -> AnyView {
    let Route { link: Link { from, to, has_label }, line, arrow, label: (x, y) } = route;
    let ends = format!("{from} → {to}");
    let found = Memo::new(move |_| {
        let status = page.status.read();
        let edge = status.edges.iter().find(|it| it.from == from && it.to == to).cloned();
        let edge = edge.unwrap_or_default();
        (EdgeState::of(&edge, &status), edge)
    });
    let lines = Memo::new(move |_| {
        let (state, edge) = found.get();
        let (rate, errors) =
            (mesh::rate(edge.calls_per_s), mesh::share(edge.errors_per_s, edge.calls_per_s));
        let mark = match state {
            EdgeState::Denied => "✕ ",
            EdgeState::Failing | EdgeState::Logged | EdgeState::NoRule => "! ",
            EdgeState::Active | EdgeState::Idle => "",
        };
        let denied = (state == EdgeState::Denied && edge.denied_per_s > 0.0)
            .then(|| format!(" · {}", mesh::share(edge.denied_per_s, edge.calls_per_s)));
        let state = (state != EdgeState::Active)
            .then(|| format!("{mark}{}{}", look(state).2, denied.unwrap_or_default()));
        let figures =
            (edge.calls_per_s > 0.0).then(|| say!("{rate} · {errors} errors", rate, errors));
        [state, figures, mesh::latency(&edge)].into_iter().flatten().collect::<Vec<_>>()
    });
    let class = move || match found.read().0 {
        EdgeState::Denied => "mesh-edge denied",
        EdgeState::Failing => "mesh-edge failing",
        EdgeState::Logged | EdgeState::NoRule => "mesh-edge unruled",
        EdgeState::Active => "mesh-edge active",
        EdgeState::Idle => "mesh-edge idle",
    };
    let label = move || {
        let lines = has_label.then_some(lines.get())?;
        let height = (14 * i32::try_from(lines.len()).ok()? + 6).min(LABEL_HEIGHT);
        let top = y - height / 2;
        let text = |(i, text): (i32, String)| {
            view! { <text x={x + LABEL_WIDTH / 2} y={top + 14 * i}>{text}</text> }
        };
        Some(view! {
            <rect x=x y=top width=LABEL_WIDTH height=height rx="4" />
            {(1..).zip(lines).map(text).collect_view()}
        })
    };
    view! {
        <g class=class>
            <title>{move || format!("{ends}\n{}", lines.read().join("\n"))}</title>
            <path class="mesh-line" d=line />
            <path class="mesh-arrow" d=arrow />
            <g>{label}</g>
        </g>
    }
    .into_any()
}

fn node(page: Page, name: String, (x, y): (i32, i32), clicks: RwSignal<u32>) -> AnyView {
    let short = match name.chars().count() > NAME_MAX_CHARS {
        true => name.chars().take(NAME_MAX_CHARS - 1).chain(['…']).collect(),
        false => name.clone(),
    };
    let (title, name) = (name.clone(), StoredValue::new(name));
    let state = Memo::new(move |_| {
        let (status, name) = (page.status.read(), name.get_value());
        let service = status.services.iter().find(|it| it.name == name);
        match service.map(|it| (it.healthy_count, it.running_count)) {
            None if name == INGRESS => ("outside", say!("Virtual servers")),
            None if is_ingress(&name) => ("outside", kind::one(Kind::Site).to_owned()),
            None if page.live.scope.read().is_unlimited() => ("outside", say!("Deleted")),
            None => ("outside", say!("Outside your scope")),
            Some((_, 0)) => ("empty", say!("No workloads")),
            Some((healthy, running)) => {
                let text = say!("{healthy}/{running} healthy", healthy, running);
                match healthy {
                    0 => ("down", format!("✕ {text}")),
                    _ if healthy < running => ("partial", format!("! {text}")),
                    _ => ("up", text),
                }
            }
        }
    });
    let is_selected = move || page.selected.get() == name.get_value();
    let class = move || {
        format!("mesh-node is-{}{}", state.read().0, if is_selected() { " selected" } else { "" })
    };
    let click = move |_| {
        page.selected.set(if is_selected() { String::new() } else { name.get_value() });
        clicks.update(|count| *count += 1);
    };
    let middle = x + NODE_WIDTH / 2;
    view! {
        <g class=class on:click=click>
            <title>{title}</title>
            <rect x=x y={y - NODE_HEIGHT / 2} width=NODE_WIDTH height=NODE_HEIGHT rx="8" />
            <text class="mesh-name" x=middle y={y - 3}>{short}</text>
            <text class="mesh-health" x=middle y={y + 14}>{move || state.get().1}</text>
        </g>
    }
    .into_any()
}
