//! How the configuration of other locations differs from this cluster's.

use ballast_model::gslb::{
    DifferenceState, GlobalSiteStatus, GslbSummary, LocationDifference, SiteLink,
};
use leptos::prelude::*;

use crate::components::{Badge, Table, Tone};
use crate::i18n::tr;
use crate::kind;

pub(super) fn badge(site: &GlobalSiteStatus) -> AnyView {
    let (tone, text) = match site.link {
        SiteLink::Local | SiteLink::ThirdParty => return "–".into_any(),
        _ if !site.compared => (Tone::Neutral, tr!("Not compared")),
        _ if site.differences.is_empty() => (Tone::Good, tr!("Same as here")),
        _ if site.differences.iter().any(|it| it.overdue) => (Tone::Warning, tr!("Differs")),
        _ => (Tone::Neutral, tr!("Just changed")),
    };
    view! { <Badge tone text /> }.into_any()
}

/// It is hidden while all locations agree.
pub(super) fn card(summary: Memo<GslbSummary>) -> AnyView {
    let all = Memo::new(move |_| {
        let summary = summary.read();
        let all = summary
            .sites
            .iter()
            .flat_map(|site| site.differences.iter().map(|it| (site.site.clone(), it.clone())));
        all.collect::<Vec<_>>()
    });
    let card = move || {
        let rows = Some(all.get()).filter(|it| !it.is_empty())?.into_iter().map(row).collect_view();
        let title = tr!("Differences between locations");
        let heads =
            vec![(tr!("Resource"), ""), (tr!("Location" @ "global DNS"), ""), (tr!("State"), "")];
        Some(view! {
            <section class="card stack" aria-label=title>
                <h2>{title}</h2>
                <p class="quiet">{tr!("The console changes only this cluster. Make the same change at every location.")}</p>
                <Table caption=title heads>{rows}</Table>
            </section>
        })
    };
    card.into_any()
}

fn row((site, difference): (String, LocationDifference)) -> AnyView {
    let LocationDifference { kind, name, state, .. } = difference;
    let title = kind::title(kind, &name);
    let resource = match state {
        DifferenceState::MissingHere => title.into_any(),
        _ => view! { <a href=kind::path(kind, &name)>{title}</a> }.into_any(),
    };
    let text = match state {
        DifferenceState::Different => tr!("Has different settings there"),
        DifferenceState::MissingHere => tr!("Missing in this cluster"),
        DifferenceState::MissingThere => tr!("Missing at that location"),
    };
    view! { <tr><th scope="row">{resource}</th><td>{site}</td><td>{text}</td></tr> }.into_any()
}
