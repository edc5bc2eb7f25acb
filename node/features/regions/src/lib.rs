//! Loads the networks of regions from files and URLs.
//!
//! The node that receives a new source loads it, and refuses the change if that fails. Afterward the leader refreshes it.
//! The list is stored in the region, so it is replicated and backed up. A refresh is not an edit, and is not in the history.
//!
//! Invariant: a stored region with sources always has a complete list from those sources.

#![forbid(unsafe_code)]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::routing::post;
use axum::{Json, Router};
use ballast_api::changes::prepare::is_acceptable;
use ballast_api::context::app::App;
use ballast_api::context::call::Call;
use ballast_api::context::feature::{Problems, Selector};
use ballast_api::{Feature, TaskGroup};
use ballast_filters::files::Directories;
use ballast_model::diagnostic::ServingProblem;
use ballast_model::plan::Warning;
use ballast_model::spec::policy::LoadedNetworks;
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{
    AnyDraft, Cidr, Config, Draft, FieldErrors, Kind, Message, RegionSpec, ResourceRef, Role,
    State, message,
};
use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::families;
use futures_util::future::BoxFuture;

mod country;
mod fetch;
mod parse;
mod refresh;
mod secrets;

/// The path, below `/peer/v1`, at which the leader returns its [`Results`].
const PEER_PATH: &str = "region-refreshes";
const PEER_TIMEOUT: Duration = Duration::from_millis(1_500);

/// For each region's UID, the error of its last refresh, if that failed.
type Results = BTreeMap<String, Option<String>>;

/// The feature. Clones share their state.
#[derive(Clone)]
pub struct Regions {
    directories: Arc<Directories>,
    lacks_countries: bool,
    results: Arc<Mutex<Results>>,
}

impl Regions {
    /// Files are read only below `directories`. `lacks_countries` is set on a traffic node without a country database.
    pub fn new(directories: Arc<Directories>, lacks_countries: bool) -> Self {
        Self { directories, lacks_countries, results: Arc::default() }
    }

    fn results(&self) -> MutexGuard<'_, Results> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets `loaded` and `secrets_sealed` in a submitted region.
    async fn complete(
        &self,
        call: &Call,
        config: &Config,
        draft: &mut Draft<RegionSpec>,
        is_refused: bool,
    ) -> Result<(), Message> {
        let spec = &mut draft.spec;
        let submitted = spec.loaded.take();
        if spec.sources.is_empty() {
            return Ok(());
        }
        let stored = config.regions.get(&draft.name).filter(|it| call.scope().sees(&it.labels));
        let stored = stored.map(|it| &it.spec);
        // This comes before any comparison with the stored secrets, which would confirm a guess.
        let is_unchanged =
            stored.is_some_and(|it| it.sources == spec.sources && it.refresh_s == spec.refresh_s);
        if !call.scope().is_unlimited() && !is_unchanged {
            return Err(message!(
                "region.sources_need_full_scope",
                "cannot be set or changed by a scoped account; ask an administrator to share a region with this list"
            ));
        }
        if !is_acceptable(spec) {
            return Ok(());
        }
        secrets::seal(&call.app, spec, stored)?;
        // A backup brings its list, so it can be restored while the source is unavailable. The digest does not cover query
        // strings, but a backup that has them is restored without this step.
        let restored = submitted.filter(|it| {
            spec.secrets_sealed.is_none() && it.sources_digest == fetch::digest(&spec.sources)
        });
        let stored = stored.filter(|it| it.has_same_sources(spec));
        spec.loaded = stored
            .and_then(|it| it.loaded.clone())
            .or_else(|| Some(first_list(spec, restored?.cidrs)));
        // A viewer's region is never stored. Neither is that of a refused change, whose timeouts would add up.
        if spec.loaded.is_none() && !is_refused && call.has_role(Role::Editor) {
            let sources = secrets::reveal(&call.app, spec)?;
            let cidrs = fetch::load(&sources, &self.directories).await.map_err(|cause| {
                message!(
                    "region.load_failed",
                    "cannot be loaded on {node}: {cause}",
                    node = call.app.store.node_name(),
                    cause
                )
            })?;
            spec.loaded = Some(first_list(spec, cidrs));
        }
        Ok(())
    }
}

fn first_list(spec: &RegionSpec, cidrs: Vec<Cidr>) -> LoadedNetworks {
    LoadedNetworks {
        sources_digest: fetch::digest(&spec.sources),
        cidrs,
        refresh_revision: 0,
        edit_revision: 0,
    }
}

impl Feature for Regions {
    fn peer_routes(&self) -> Router {
        let own = self.clone();
        let list = move || std::future::ready(Json(own.results().clone()));
        Router::new().route(&format!("/{PEER_PATH}"), post(list))
    }

    fn spawn(&self, app: &Arc<App>, tasks: &mut TaskGroup) {
        let (app, own) = (Arc::clone(app), self.clone());
        tasks.spawn("region refresh", |stop| async move {
            stop.run_until_cancelled(refresh::run(&app, &own)).await;
            own.results().clear();
        });
    }

    fn load<'a>(
        &'a self,
        call: &'a Call,
        config: &'a Config,
        draft: &'a mut AnyDraft,
        errors: &'a mut FieldErrors,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let AnyDraft::Region(draft) = draft
                && let Err(why) =
                    Box::pin(self.complete(call, config, draft, !errors.is_empty())).await
            {
                let region = ResourceRef { kind: Kind::Region, name: draft.name.clone() };
                errors.of(region, |errors| errors.at("/spec/sources", "invalid_value", || why));
            }
        })
    }

    fn warnings(&self, config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
        if self.lacks_countries { country::warnings(config, is_edited) } else { Vec::new() }
    }

    fn problems<'a>(
        &'a self,
        app: &'a App,
        state: &'a State,
        nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        Box::pin(async move {
            let regions = || state.config.regions.iter().filter(|it| !it.spec.sources.is_empty());
            let leader_id = regions().next().and_then(|_| app.store.status().leader_id);
            let leader = nodes
                .iter()
                .filter_map(|it| it.status.as_ref())
                .find(|it| Some(it.node_id) == leader_id);
            // A missing or unreachable leader is a problem of its own.
            let Some(leader) = leader else { return Problems::default() };
            let mut results = self.results().clone();
            if leader.node_id != app.store.node_id() {
                results = app
                    .store
                    .peers()
                    .call(leader.node_id, PEER_PATH, &(), PEER_TIMEOUT)
                    .await
                    .unwrap_or_default();
            }
            let faults = regions().filter_map(|it| {
                let (node, error) = (leader.name.clone(), results.remove(&it.uid)??);
                Some(
                    ServingProblem::RegionRefreshFailed { region: it.name.clone(), node, error }
                        .into(),
                )
            });
            Problems { faults: faults.collect(), ..Problems::default() }
        })
    }

    fn write_metrics(&self, metrics: &mut Metrics, state: &State, _status: &NodeStatus) {
        let regions = || state.config.regions.iter().filter(|it| !it.spec.sources.is_empty());
        let mut family = metrics.family(families::REGION_LOADED_NETWORKS);
        for region in regions() {
            family.sample(&[("region", &region.name)], region.spec.loaded_cidrs().len() as u64);
        }
        let (mut family, results) =
            (metrics.family(families::REGION_REFRESH_FAILING), self.results());
        for (region, error) in regions().filter_map(|it| Some((it, results.get(&it.uid)?))) {
            family.sample(&[("region", &region.name)], u64::from(error.is_some()));
        }
    }
}
