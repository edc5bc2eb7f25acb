//! Offers to convert a virtual server's host rules into sites.

use std::sync::Arc;

use ballast_client::{Method, Request};
use ballast_model::{Diagnostic, Kind, Problem};
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde::Deserialize;
use serde_json::Value;

use super::Site;
use crate::components::{Button, Failure, Look, Said};
use crate::editor::Editor;
use crate::i18n::tr;
use crate::pages::changes::ReviewDialog;
use crate::session::explain;
use crate::writing::BulkChange;

/// The response of the API.
#[derive(Clone, Deserialize)]
struct Conversion {
    declaration: Value,
    differences: Vec<Diagnostic>,
}

/// The card, if the virtual server has host rules and the user may change it.
pub(super) fn draw(site: Site) -> AnyView {
    let editor = Editor::here();
    let is_offered = Memo::new(move |_| {
        let has_hosts = |name: &String| {
            site.live.index.with(|it| !it.host_names(Kind::Policy, name).is_empty())
        };
        site.server.with(|server| server.iter().flat_map(|it| &it.spec.policies).any(has_hosts))
            && editor.may_change(Kind::VirtualServer, &site.name.read_value())
    });
    let outcome = RwSignal::new(None::<Result<Conversion, Problem>>);
    let wanted = RwSignal::new(None::<BulkChange>);
    let convert = move || {
        let (client, name) = (site.session.client(), site.name.get_value());
        spawn_local(async move {
            let request =
                Request::api(Method::GET, [Kind::VirtualServer.plural(), &name, "conversion"]);
            let result = client.send(&request).await.and_then(|it| it.json::<Conversion>());
            outcome.try_set(Some(result.map_err(|error| explain(&error))));
        });
    };
    let result = move || {
        match outcome.get() {
        None => view! { <div class="button-row start"><Button text=tr!("Convert to sites…") press=convert /></div> }.into_any(),
        Some(Err(problem)) => view! { <Failure title=tr!("Could not convert the rules") problem /> }.into_any(),
        Some(Ok(conversion)) => preview(conversion, outcome, wanted),
    }
    };
    view! {
        <Show when=move || is_offered.get()>
            <section class="card stack">
                <h2>{tr!("Host rules")}</h2>
                <p class="quiet">
                    {tr!("As a site, each host has its own protection, status and metrics. Nothing changes until you review and apply the result.")}
                </p>
                {result}
            </section>
        </Show>
        <ReviewDialog wanted />
    }
    .into_any()
}

fn preview(
    Conversion { declaration, differences }: Conversion,
    outcome: RwSignal<Option<Result<Conversion, Problem>>>,
    wanted: RwSignal<Option<BulkChange>>,
) -> AnyView {
    let has_sites = declaration[Kind::Site.field()].as_array().is_some_and(|it| !it.is_empty());
    let summary = match (has_sites, differences.is_empty()) {
        (false, _) => tr!("No host can be converted."),
        (true, true) => tr!("No request gets another result."),
        (true, false) => tr!("Check these differences first:"),
    };
    let lines = differences
        .into_iter()
        .map(|diagnostic| view! { <li><Said diagnostic /></li> })
        .collect_view();
    let declaration = Arc::new(declaration);
    // The result is used once, because the policies in it go out of date.
    let review = move || {
        wanted.set(Some(BulkChange::Declaration(Arc::clone(&declaration))));
        outcome.set(None);
    };
    view! {
        <p>{summary}</p>
        <ul>{lines}</ul>
        <div class="button-row start">
            <Button look=Look::Primary text=tr!("Review changes…") press=review disabled=Signal::stored(!has_sites) />
        </div>
    }
    .into_any()
}
