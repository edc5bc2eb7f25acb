//! Service discovery from Consul, Docker and Podman (ADR 44).
//!
//! ```text
//! source ──► feed ──► listing ──► members of each service ──► pools      on every traffic node
//!                        └──────► claims of labels ──► sites in the log  on the leader
//! ```

#![forbid(unsafe_code)]

mod feed;
mod listing;
mod members;
mod problems;
mod relay;
mod removed;
mod sites;
mod sources;
mod stored;
mod token;
mod unlisted;
mod watcher;

use std::sync::Arc;

use axum::Router;
use ballast_api::base::failure::{Answer, Failure};
use ballast_api::context::app::App;
use ballast_api::context::feature::{ObservedField, Problems, Selector};
use ballast_api::{Feature, TaskGroup};
use ballast_model::discovery::DiscoveryStatus;
use ballast_model::plan::Warning;
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{AnyDraft, Config, Edit, FieldErrors, Kind, State, message};
use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::families;
use futures_util::future::BoxFuture;
use serde_json::json;
use utoipa::OpenApi;

pub use crate::watcher::Watcher;

/// Service discovery.
pub struct Discovery {
    /// None on a witness.
    pub watcher: Option<Arc<Watcher>>,
}

impl Discovery {
    /// What the labels that this node sees ask for.
    fn claims(&self) -> sites::Claims {
        sites::claims(self.watcher.as_ref().map(|it| it.statuses()).unwrap_or_default().iter())
    }
}

impl Feature for Discovery {
    fn schemas(&self) -> utoipa::openapi::OpenApi {
        #[derive(OpenApi)]
        #[openapi(components(schemas(DiscoveryStatus)))]
        struct Schemas;
        Schemas::openapi()
    }

    fn peer_routes(&self) -> Router {
        sites::task::peer_router(self.watcher.clone())
            .merge(relay::peer_router(self.watcher.clone()))
    }

    fn spawn(&self, app: &Arc<App>, tasks: &mut TaskGroup) {
        if let Some(watcher) = self.watcher.clone() {
            let app = Arc::clone(app);
            tasks.spawn("discovery relay", |stop| async move {
                stop.run_until_cancelled(relay::run(&app, &watcher)).await;
            });
        }
        let app = Arc::clone(app);
        tasks.spawn("sites from labels", |stop| async move {
            stop.run_until_cancelled(sites::task::run(&app)).await;
        });
    }

    fn prepare<'a>(
        &'a self,
        app: &'a App,
        config: &'a Config,
        draft: &'a mut AnyDraft,
        errors: &'a mut FieldErrors,
    ) -> BoxFuture<'a, Answer<()>> {
        Box::pin(async move {
            sites::managed::keep(config, draft);
            match draft {
                AnyDraft::DiscoverySource(draft) => {
                    token::seal(app.store.keys(), config, draft, errors)
                }
                _ => Ok(()),
            }
        })
    }

    fn check_change(&self, before: &State, after: &Config) -> Answer<()> {
        if before.config.discovery_sources.is_empty() || before.config.sites.is_same(&after.sites) {
            return Ok(());
        }
        let claims = self.claims();
        let Some(site) = sites::deleted_in_vain(&before.config, after, &claims) else {
            return Ok(());
        };
        let detail = message!(
            "discovery.site_still_claimed",
            "a container still asks for site {site}, which would be created again without your settings; remove the container \
             first, or set enabled to false",
            site
        );
        Err(Failure::new(409, "not_able", "Managed by a controller", detail))
    }

    fn check_deletion(&self, config: &Config, deletion: &Edit) -> Answer<()> {
        match sites::warnings::published_by(config, deletion, self.claims()) {
            Some(detail) => {
                Err(Failure::new(409, "not_able", "The deletion would publish a site", detail))
            }
            None => Ok(()),
        }
    }

    fn warnings(&self, config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
        let sources =
            config.discovery_sources.iter().filter(|it| is_edited(Kind::DiscoverySource, &it.name));
        let revoked = sources.flat_map(|it| {
            [sites::warnings::no_longer_allowed, sites::warnings::moved]
                .map(|warn| warn(config, &it.name))
        });
        let revoked = revoked.flatten().chain(sites::warnings::given_to_teams(config, is_edited));
        let withdrawn = sites::warnings::withdrawn(config, is_edited).into_iter();
        let withdrawn = withdrawn.chain(sites::warnings::published(config, &self.claims()));
        let feeds = self.watcher.as_ref().map(|it| it.feeds()).unwrap_or_default();
        let warnings =
            revoked.chain(withdrawn).chain(unlisted::warnings(config, &feeds, is_edited));
        warnings.chain(sites::warnings::unprotected(config, is_edited)).collect()
    }

    fn report(&self, status: &mut NodeStatus) {
        status.discovery = self.watcher.as_ref().map(|it| it.statuses()).unwrap_or_default();
    }

    fn limit_status(&self, status: &mut NodeStatus, sees: Selector<'_>) {
        status.discovery.retain(|it| sees(Kind::DiscoverySource, &it.name));
        for source in &mut status.discovery {
            source.services.retain(|it| sees(Kind::Pool, &it.pool));
            source.sites.clear();
            source.available.clear();
        }
    }

    fn observed(&self) -> &'static [ObservedField] {
        &[ObservedField {
            kind: Kind::DiscoverySource,
            name: "discovery",
            schema: "DiscoveryStatus",
            find: |status, name| json!(status.discovery.iter().find(|it| it.name == name)),
        }]
    }

    fn problems<'a>(
        &'a self,
        _app: &'a App,
        state: &'a State,
        nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        Box::pin(async move { problems::all(state, nodes) })
    }

    fn write_metrics(&self, metrics: &mut Metrics, _state: &State, _status: &NodeStatus) {
        let sources = self.watcher.as_ref().map(|it| it.statuses()).unwrap_or_default();
        let mut family = metrics.family(families::DISCOVERY_FAILING);
        for it in &sources {
            family.sample(&[("source", &it.name)], u64::from(it.error.is_some()));
        }
        let services = || sources.iter().flat_map(|it| &it.services);
        let mut family = metrics.family(families::DISCOVERY_MEMBERS);
        for it in services() {
            family.sample(&[("pool", &it.pool), ("service", &it.service)], it.member_count as u64);
        }
        let mut family = metrics.family(families::DISCOVERY_EMPTY);
        for it in services() {
            family.sample(&[("pool", &it.pool), ("service", &it.service)], u64::from(it.is_empty));
        }
    }
}
