//! Names and links the monitors of a pool while members fail their health checks.
//!
//! A member's status does not say which monitor failed, so a response is attributed only if the pool has just one.

use std::collections::BTreeSet;

use ballast_model::Kind;
use ballast_model::status::Health;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use crate::components::ObjectLink;
use crate::heed::heed;
use crate::i18n::either;
use crate::index::reference;
use crate::live::Live;
use crate::session::Session;
use crate::troubles::check::{Unexpected, describe, unexpected_status};

/// Passive health checks take a member out without any monitor failing.
const EJECTED: &str = "member_ejected";

/// One line per monitor; nothing while no member is down.
pub(crate) fn failing_checks(pool: String) -> AnyView {
    let (live, pool) = (Live::here(), StoredValue::new(pool));
    let failures = Memo::new(move |_| {
        live.status.with(|status| {
            let nodes = status.iter().flat_map(|it| &it.nodes).filter_map(|it| it.status.as_ref());
            let members = nodes.flat_map(|node| &node.members);
            let down =
                members.filter(|it| it.health == Health::Down && it.pool == *pool.read_value());
            let failed = down.filter_map(|it| it.diagnostic.as_deref());
            failed.filter(|it| it.code != EJECTED).map(unexpected_status).collect::<BTreeSet<_>>()
        })
    });
    let monitors = Memo::new(move |_| {
        if failures.with(BTreeSet::is_empty) {
            return Vec::new();
        }
        live.declared.with(|declared| {
            let mut pools = declared.iter().flat_map(|declared| &declared.pools);
            let found = pools.find(|it| it.name == *pool.read_value());
            found.map(|it| it.spec.monitors.clone()).unwrap_or_default()
        })
    });
    let unexpected = Memo::new(move |_| {
        let is_attributable = monitors.with(Vec::len) == 1;
        failures.with(|all| all.iter().flatten().next().cloned()).filter(|_| is_attributable)
    });
    view! {
        <Show when=move || monitors.with(|it| !it.is_empty())>
            <ul class="failing-checks" aria-label=either("Health checks", "健康检查")>
                <For each=move || monitors.get() key=String::clone children=move |name| line(name, unexpected) />
            </ul>
        </Show>
    }
    .into_any()
}

fn line(name: String, unexpected: Memo<Option<Unexpected>>) -> AnyView {
    let (live, session) = (Live::here(), Session::here());
    let (resource, name) = (reference(Kind::Monitor, &name), StoredValue::new(name));
    let revision = Memo::new(move |_| {
        live.index.with(|index| index.find(Kind::Monitor, &name.read_value()).map(|it| it.revision))
    });
    let spec = RwSignal::new(None::<Value>);
    Effect::new(move |_| {
        heed(revision);
        // A scoped account may not see the monitor, and each denied request would enter the audit trail.
        if revision.get_untracked().is_none() {
            return;
        }
        let (client, name) = (session.client(), name.get_value());
        spawn_local(async move {
            // On failure the link is shown without a description.
            if let Ok(monitor) = client.get_value(Kind::Monitor, &name).await {
                spec.try_set(monitor.get("spec").cloned());
            }
        });
    });
    let text = move || {
        let check = describe(&spec.get()?, unexpected.get().as_ref());
        Some(format!("{}{check}", either(": ", "：")))
    };
    view! { <li><ObjectLink resource />{text}</li> }.into_any()
}
