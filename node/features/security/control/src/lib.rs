//! The control plane of the WAF and of bans: rule sets, events, proposed exclusions and the security report.

#![forbid(unsafe_code)]

mod api;
mod upkeep;

use std::sync::Arc;

use axum::Router;
use ballast_api::base::failure::Answer;
use ballast_api::changes::prepare::in_spec;
use ballast_api::context::app::App;
use ballast_api::context::feature::{ObservedField, Problems, Selector};
use ballast_api::context::route::Route;
use ballast_api::{Feature, TaskGroup};
use ballast_clock::now_ms;
use ballast_model::plan::Warning;
use ballast_model::security::{
    BanList, BanReport, BanRequest, SecurityReport, WafEventList, WafProposalList,
};
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{AnyDraft, Config, FieldErrors, Kind, State};
use ballast_security::SecurityStore;
use ballast_telemetry::Metrics;
use futures_util::future::BoxFuture;
use serde_json::json;
use utoipa::OpenApi;

use crate::api::{overrides, rule_sets, warnings};

/// The WAF and bans.
pub struct Security {
    /// None on a witness.
    pub store: Option<Arc<SecurityStore>>,
}

impl Feature for Security {
    fn routes(&self) -> Vec<Route> {
        api::routes().into_iter().map(|route| route.tagged("security")).collect()
    }

    fn schemas(&self) -> utoipa::openapi::OpenApi {
        #[derive(OpenApi)]
        #[openapi(components(schemas(
            BanList,
            BanReport,
            BanRequest,
            SecurityReport,
            WafEventList,
            WafProposalList
        )))]
        struct Schemas;
        Schemas::openapi()
    }

    fn peer_routes(&self) -> Router {
        api::peer_router().with_state(self.store.clone())
    }

    fn spawn(&self, _app: &Arc<App>, tasks: &mut TaskGroup) {
        if let Some(store) = &self.store {
            tasks.spawn("security", |stop| upkeep::maintain(Arc::clone(store), stop));
        }
    }

    fn prepare<'a>(
        &'a self,
        _app: &'a App,
        config: &'a Config,
        draft: &'a mut AnyDraft,
        errors: &'a mut FieldErrors,
    ) -> BoxFuture<'a, Answer<()>> {
        Box::pin(async move {
            match draft {
                AnyDraft::WafRuleSet(draft) => rule_sets::prepare(config, draft, errors).await,
                AnyDraft::VirtualServer(draft) => in_spec(draft, errors, |spec, errors| {
                    errors.within("security", |it| {
                        rule_sets::check_exclusions(&spec.security.waf_exclusions, it);
                    });
                }),
                AnyDraft::Site(draft) => in_spec(draft, errors, |spec, errors| {
                    rule_sets::check_exclusions(&spec.waf_exclusions, errors);
                }),
                _ => {}
            }
            Ok(())
        })
    }

    fn warnings(&self, config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
        let mut all = overrides::warnings(config, is_edited);
        all.extend(warnings::of_servers(self.store.as_deref(), config, is_edited));
        all
    }

    fn report(&self, status: &mut NodeStatus) {
        if let Some(store) = &self.store {
            status.waf_rule_sets = store.rule_sets.statuses();
            status.defenses = store.statuses(now_ms());
        }
    }

    fn limit_status(&self, status: &mut NodeStatus, sees: Selector<'_>) {
        status.waf_rule_sets.retain(|it| sees(Kind::WafRuleSet, &it.name));
        status.defenses.retain(|it| sees(Kind::VirtualServer, &it.virtual_server));
    }

    fn observed(&self) -> &'static [ObservedField] {
        &[ObservedField {
            kind: Kind::WafRuleSet,
            name: "rule_set",
            schema: "WafRuleSetStatus",
            find: |status, name| json!(status.waf_rule_sets.iter().find(|it| it.name == name)),
        }]
    }

    fn problems<'a>(
        &'a self,
        _app: &'a App,
        state: &'a State,
        nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        Box::pin(async move {
            Problems { outages: api::problems(&state.config, nodes), ..Problems::default() }
        })
    }

    fn write_metrics(&self, metrics: &mut Metrics, _state: &State, _status: &NodeStatus) {
        if let Some(store) = &self.store {
            store.write_metrics(metrics, now_ms());
        }
    }
}
