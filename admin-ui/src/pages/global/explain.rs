//! Explains which addresses a resolver gets for a global name.

use ballast_model::gslb::{DnsExplainRequest, DnsExplanation, ExplainedTarget};
use ballast_model::{Cidr, Kind};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::{share_bar, state_badge};
use crate::components::{Button, Failure, Look, SelectField, Table, TextField};
use crate::i18n::{self, say, tr};
use crate::session::{self, Session};
use crate::{format, kind};

pub(super) fn card(names: Vec<String>) -> AnyView {
    let (session, title) = (Session::here(), tr!("Explain a response"));
    let name = RwSignal::new(names.first().cloned().unwrap_or_default());
    let (source, record) = (RwSignal::new(String::new()), RwSignal::new("A".to_owned()));
    let (error, result) = (RwSignal::new(None), RwSignal::new(None));
    let submit = move |event: leptos::ev::SubmitEvent| {
        event.prevent_default();
        let parsed = source.get_untracked().trim().parse::<Cidr>().ok();
        let invalid = || tr!("Enter an IP address or a network.").to_owned();
        error.set(parsed.is_none().then(invalid));
        let Some(network) = parsed else { return };
        let request =
            DnsExplainRequest { source: network.address(), ipv6: record.get_untracked() == "AAAA" };
        let name = name.get_untracked();
        spawn_local(async move {
            let explanation = session.client().explain_dns(&name, &request).await;
            result.try_set(Some(explanation.map_err(|it| session::explain(&it))));
        });
    };
    let outcome = move || {
        result.get().map(|result| match result {
            Ok(explanation) => outcome(&explanation),
            Err(problem) => view! { <Failure title problem /> }.into_any(),
        })
    };
    let options =
        |texts: Vec<String>| texts.into_iter().map(|it| (it.clone(), it)).collect::<Vec<_>>();
    let (names, records) = (options(names), options(vec!["A".to_owned(), "AAAA".to_owned()]));
    view! {
        <section class="card stack" aria-label=title>
            <h2>{title}</h2>
            <form class="security-form" on:submit=submit novalidate>
                <SelectField label=format::sentence(kind::one(Kind::GlobalName)) value=name choices=names />
                <TextField label=tr!("Resolver or client subnet") value=source error />
                <SelectField label=tr!("Record type") value=record choices=records />
                <Button look=Look::Primary submit=true text=tr!("Explain") />
            </form>
            <div class="stack" role="status">{outcome}</div>
        </section>
    }
    .into_any()
}

fn outcome(explanation: &DnsExplanation) -> AnyView {
    let addresses: Vec<_> = explanation.addresses.iter().map(ToString::to_string).collect();
    let (addresses, why) = (addresses.join(", "), i18n::phrase(explanation.reason.describe()));
    let sentence = match &explanation.site {
        Some(site) => say!(
            "The resolver gets {addresses} at location {site}, because {why}.",
            addresses,
            site,
            why
        ),
        None if addresses.is_empty() => {
            say!("The resolver gets no address: {why}.", why)
        }
        None => say!("The resolver gets {addresses}: {why}.", addresses, why),
    };
    let row = |target: &ExplainedTarget| {
        view! {
            <tr>
                <th scope="row">{target.site.clone()}</th>
                <td>{state_badge(target.state)}</td>
                <td>{target.region.clone()}</td>
                <td class="number">{target.distance_km.map(|it| format!("{} km", format::count(it.into())))}</td>
                <td class="number">{target.rtt_us.map(|it| format::duration(it.into()))}</td>
                <td>{share_bar(target.share_percent.into())}</td>
            </tr>
        }
    };
    let rows = explanation.targets.iter().map(row).collect_view();
    let heads = vec![
        (tr!("Location" @ "global DNS"), ""),
        (tr!("State"), ""),
        (tr!("Region"), ""),
        (tr!("Distance"), "number"),
        (tr!("Round-trip time"), "number"),
        (tr!("Share of such queries"), ""),
    ];
    let note = explanation.ignored_as_subnet.then(|| tr!("This holds for a resolver at that address. As a client subnet it is unroutable, so the resolver's address is used."));
    view! { <p>{sentence} " " {note}</p> <Table caption=tr!("Ranking of the locations") heads>{rows}</Table> }
        .into_any()
}
