//! Loads the host names when a page needs them, and keeps them current.

use ballast_client::{Client, ClientError, ListQuery};
use ballast_model::Kind;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use super::Hosts;
use crate::live::Live;
use crate::session::Session;
use crate::subscribe::subscribe;

async fn load(client: &Client) -> Result<Hosts, ClientError> {
    let sites = client.list_all_as::<Value>(Kind::Site, ListQuery::default()).await?;
    let policies = client.list_all_as::<Value>(Kind::Policy, ListQuery::default()).await?;
    let certificates = client.list_all_as::<Value>(Kind::Certificate, ListQuery::default()).await?;
    Ok(Hosts::new(&sites, &policies, &certificates))
}

/// The host names, reloaded whenever a site, policy or certificate changes. Empty until the first response.
pub(crate) fn watch() -> RwSignal<Hosts> {
    let (session, live) = (Session::here(), Live::here());
    let hosts = RwSignal::new(Hosts::default());
    let revisions = Memo::new(move |_| {
        live.index.with(|index| {
            [Kind::Site, Kind::Policy, Kind::Certificate].map(|kind| {
                let revision = |name: &String| index.find(kind, name).map(|it| it.revision);
                index.names(kind).iter().filter_map(revision).collect::<Vec<_>>()
            })
        })
    });
    Effect::new(move |_| {
        subscribe(revisions);
        let (client, requested) = (session.client(), revisions.get_untracked());
        spawn_local(async move {
            // The frame already reports lost connections and expired sessions.
            let Ok(loaded) = load(&client).await else { return };
            if revisions.try_get_untracked() == Some(requested) {
                hosts.try_set(loaded);
            }
        });
    });
    hosts
}
