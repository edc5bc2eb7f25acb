//! What each node contributes to the security routes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use ballast_api::base::blocking::off_runtime;
use ballast_api::context::call::Call;
use ballast_api::peers::gather::gather;
use ballast_clock::now_ms;
use ballast_model::Cidr;
use ballast_model::security::{BanList, BanRequest, SecurityReport, WafEvent};
use ballast_security::{MatchGroup, SecurityStore};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Security;

const TIMEOUT: Duration = Duration::from_secs(2);
const BAN_MAX_COUNT: usize = 1_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Query {
    /// Names by UID.
    pub(super) servers: BTreeMap<String, String>,
    pub(super) search: Option<String>,
}

impl Query {
    fn uids(&self) -> BTreeSet<String> {
        self.servers.keys().cloned().collect()
    }

    fn network(&self) -> Option<Cidr> {
        self.search.as_ref()?.parse().ok()
    }
}

/// A function that any node can run on every traffic node, and its path below `/peer/v1/`.
pub(super) struct Procedure<Q, R>(&'static str, fn(&SecurityStore, &Q) -> R);

pub(super) static REPORT: Procedure<Query, SecurityReport> =
    Procedure("security/report", |store, query| store.report(&query.uids(), now_ms()));

pub(super) static GROUPS: Procedure<Query, Vec<(String, MatchGroup)>> =
    Procedure("security/groups", |store, query| store.groups(&query.uids()));

pub(super) static EVENTS: Procedure<Query, Vec<WafEvent>> =
    Procedure("security/events", |store, query| {
        let network = query.network();
        store.events(&query.uids(), |event| match network {
            Some(network) => event.client.parse().is_ok_and(|it| network.contains(it)),
            None => query.search.as_ref().is_none_or(|id| id.eq_ignore_ascii_case(&event.id)),
        })
    });

pub(super) static LARGE_BODIES: Procedure<Query, Vec<WafEvent>> =
    Procedure("security/large-bodies", |store, query| {
        store.events(&query.uids(), |event| event.matches.iter().any(|it| it.rule_id == 0))
    });

pub(super) static BANS: Procedure<Query, BanList> = Procedure("security/bans", |store, query| {
    let network = query.network();
    let keep = |banned: Cidr| {
        query.search.is_none() || network.is_some_and(|it| it.covers(banned) || banned.covers(it))
    };
    let mut bans: Vec<_> = query
        .servers
        .iter()
        .flat_map(|(uid, name)| store.bans.list((uid, name), keep, now_ms()))
        .collect();
    let total_count = bans.len() as u64;
    bans.sort_by_key(|ban| Reverse(ban.since_ms));
    bans.truncate(BAN_MAX_COUNT);
    BanList { bans, total_count }
});

pub(super) static BAN: Procedure<(String, BanRequest), Result<(), String>> =
    Procedure("security/ban", |store, (uid, ban)| {
        store.bans.set(uid, ban.network, ban.duration_s, now_ms())
    });

pub(crate) fn peer_router() -> Router<Option<Arc<SecurityStore>>> {
    REPORT
        .router()
        .merge(GROUPS.router())
        .merge(EVENTS.router())
        .merge(LARGE_BODIES.router())
        .merge(BANS.router())
        .merge(BAN.router())
}

impl<Q, R> Procedure<Q, R>
where
    Q: Clone + Serialize + DeserializeOwned + Send + Sync + 'static,
    R: Clone + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    fn router(&'static self) -> Router<Option<Arc<SecurityStore>>> {
        let handler =
            move |State(store), Json(query)| async move { Json(self.run(store, query).await) };
        Router::new().route(&format!("/{}", self.0), post(handler))
    }

    async fn run(&'static self, store: Option<Arc<SecurityStore>>, query: Q) -> Option<R> {
        off_runtime(move || store.map(|store| self.1(&store, &query))).await
    }

    /// This node's result, or `None` on a witness.
    pub(super) async fn here(&'static self, call: &Call, query: Q) -> Option<R> {
        self.run(call.app.features.get::<Security>().store.clone(), query).await
    }

    /// The results by node, and the nodes that gave none.
    pub(super) async fn gather(
        &'static self,
        call: &Call,
        query: &Q,
    ) -> (Vec<(String, R)>, Vec<String>) {
        let local = Ok(self.here(call, query.clone()).await);
        let (mut results, mut missing) = (Vec::new(), Vec::new());
        for (node, result) in gather(&call.app.store, (self.0, query), TIMEOUT, local).await {
            match result {
                Ok(Some(result)) => results.push((node, result)),
                _ => missing.push(node),
            }
        }
        (results, missing)
    }
}
