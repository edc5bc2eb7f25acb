//! BGP and global load balancing. `task` drives both engines from what the node serves.

#![forbid(unsafe_code)]

mod api;
mod metrics;
mod pools;
mod problems;
mod task;
mod warnings;

use ballast_api::Feature;
use ballast_api::base::failure::Answer;
use ballast_api::context::app::App;
use ballast_api::context::feature::{ObservedField, Problems, Selector};
use ballast_api::context::route::Route;
use ballast_model::bgp::BgpStatus;
use ballast_model::diagnostic::RoutingProblem;
use ballast_model::gslb::{DnsExplainRequest, DnsExplanation, GslbStatus};
use ballast_model::plan::Warning;
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{AnyDraft, Config, FieldErrors, Kind, State};
use ballast_telemetry::Metrics;
use futures_util::future::BoxFuture;
use serde_json::json;
use utoipa::OpenApi;

pub use task::{Handover, Routing, Transfer};

/// BGP, global load balancing and GeoIP regions.
pub struct GlobalRouting {
    /// None on a witness.
    pub task: Option<Routing>,
}

impl Feature for GlobalRouting {
    fn routes(&self) -> Vec<Route> {
        api::routes().into_iter().map(|route| route.tagged("observation")).collect()
    }

    fn schemas(&self) -> utoipa::openapi::OpenApi {
        #[derive(OpenApi)]
        #[openapi(components(schemas(DnsExplainRequest, DnsExplanation)))]
        struct Schemas;
        Schemas::openapi()
    }

    fn prepare<'a>(
        &'a self,
        app: &'a App,
        config: &'a Config,
        draft: &'a mut AnyDraft,
        errors: &'a mut FieldErrors,
    ) -> BoxFuture<'a, Answer<()>> {
        Box::pin(async move {
            match draft {
                AnyDraft::BgpPeer(draft) => api::seal_password(app, config, draft),
                AnyDraft::Region(draft) => api::check_region(app, config, draft, errors).await,
                _ => {}
            }
            Ok(())
        })
    }

    fn warnings(&self, config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
        warnings::all(config, is_edited)
    }

    fn report(&self, status: &mut NodeStatus) {
        if let Some(task) = &self.task {
            (status.bgp, status.gslb) = (task.bgp_status(), task.gslb.status());
        }
    }

    fn limit_status(&self, status: &mut NodeStatus, sees: Selector<'_>) {
        if let Some(BgpStatus { routes, sessions }) = &mut status.bgp {
            routes.retain(|it| sees(Kind::TrafficGroup, &it.group));
            sessions.retain(|it| sees(Kind::BgpPeer, &it.peer));
            for session in sessions {
                session.announced.retain(|address| routes.iter().any(|it| it.address == *address));
            }
        }
        if let Some(GslbStatus { zones, sites, names, rejected_total }) = &mut status.gslb {
            zones.retain(|it| sees(Kind::DnsZone, &it.zone));
            sites.retain(|it| sees(Kind::GlobalSite, &it.site));
            for site in sites {
                site.differences.retain(|it| sees(it.kind, &it.name));
            }
            names.retain(|it| sees(Kind::GlobalName, &it.name));
            rejected_total.clear();
        }
    }

    fn observed(&self) -> &'static [ObservedField] {
        &[
            ObservedField {
                kind: Kind::BgpPeer,
                name: "session",
                schema: "BgpSessionStatus",
                find: |status, name| {
                    json!(status.bgp.iter().flat_map(|it| &it.sessions).find(|it| it.peer == name))
                },
            },
            ObservedField {
                kind: Kind::DnsZone,
                name: "zone",
                schema: "DnsZoneStatus",
                find: |status, name| {
                    json!(status.gslb.iter().flat_map(|it| &it.zones).find(|it| it.zone == name))
                },
            },
            ObservedField {
                kind: Kind::GlobalName,
                name: "global_name",
                schema: "GlobalNameStatus",
                find: |status, name| {
                    json!(status.gslb.iter().flat_map(|it| &it.names).find(|it| it.name == name))
                },
            },
            ObservedField {
                kind: Kind::GlobalSite,
                name: "site",
                schema: "GlobalSiteStatus",
                find: |status, name| {
                    json!(status.gslb.iter().flat_map(|it| &it.sites).find(|it| it.site == name))
                },
            },
        ]
    }

    fn problems<'a>(
        &'a self,
        app: &'a App,
        state: &'a State,
        nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        Box::pin(async move {
            let (outages, mut faults) = problems::problems(&state.config, nodes);
            let identity = app.store.identity();
            let retired = identity.retired_ca_fingerprints();
            for site in state.config.global_sites.iter() {
                if site.spec.ca_fingerprints.iter().any(|it| retired.contains(it)) {
                    let (site, fingerprint) =
                        (site.name.clone(), identity.ca_fingerprint_sha256().to_owned());
                    faults.push(RoutingProblem::RetiredCaListed { site, fingerprint }.into());
                }
            }
            Problems { outages, faults, ..Problems::default() }
        })
    }

    fn write_metrics(&self, metrics: &mut Metrics, _state: &State, status: &NodeStatus) {
        metrics::write(metrics, status);
    }
}
