//! The API of BGP peers, global load balancing and GeoIP regions.

use axum::http::{Method, StatusCode};
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::schema;
use ballast_api::changes::prepare::seal_if_changed;
use ballast_api::context::app::App;
use ballast_api::context::call::Call;
use ballast_api::context::route::{Access, Route};
use ballast_api::peers::reports::reports;
use ballast_api::scope;
use ballast_model::gslb::DnsExplainRequest;
use ballast_model::{
    BgpPeerSpec, Config, Draft, FieldErrors, Kind, NodeRole, RegionSpec, Role, message,
};

use crate::GlobalRouting;

/// The largest request, in bytes.
const BODY_MAX_BYTES: usize = 1024 * 1024;

pub(crate) fn routes() -> [Route; 1] {
    let (path, viewer) = ("/api/v1/global-names/{name}/explain", Access::AtLeast(Role::Viewer));
    let summary =
        "Explains which addresses a resolver gets for a global name, without affecting counters";
    [Route::new(Method::POST, path, viewer, async |call| explain(&call))
        .described("explain_global_name", summary)
        .for_limited()
        .without_effect()
        .reads(BODY_MAX_BYTES)
        .takes(schema("DnsExplainRequest"))
        .answers("200", "The explanation", schema("DnsExplanation"))]
}

/// Encrypts the password of a BGP peer. An invalid one is left for validation to report.
pub(crate) fn seal_password(app: &App, config: &Config, draft: &mut Draft<BgpPeerSpec>) {
    if let Some(password) = draft.spec.password.take_if(|it| BgpPeerSpec::is_valid_password(it)) {
        let stored =
            config.bgp_peers.get(&draft.name).and_then(|it| it.spec.password_sealed.clone());
        draft.spec.password_sealed =
            Some(seal_if_changed(app.store.keys(), password.0.as_bytes(), stored));
    }
}

fn explain(call: &Call) -> Answer {
    let (request, name): (DnsExplainRequest, _) = (call.json()?, call.name());
    let snapshot = call.snapshot();
    let config = &snapshot.state.config;
    if config.global_names.get(name).is_none()
        || !scope::sees(call.scope(), config, Kind::GlobalName, name)
    {
        return Err(Failure::missing(Kind::GlobalName, name));
    }
    let task = call.app.features.get::<GlobalRouting>().task.as_ref();
    let Some(mut explanation) = task.and_then(|it| it.gslb.explain(name, &request)) else {
        let detail = message!(
            "api.no_dns_here",
            "this node is a witness or has not applied the global name yet; ask a traffic node"
        );
        return Err(Failure::new(409, "not_able", "Cannot explain", detail));
    };
    for target in &mut explanation.targets {
        target.region.take_if(|region| !scope::sees(call.scope(), config, Kind::Region, region));
    }
    failure::json(StatusCode::OK, &explanation)
}

/// Refuses a region that a node could not resolve, because that node would give up its addresses.
pub(crate) async fn check_region(
    app: &App,
    config: &Config,
    draft: &Draft<RegionSpec>,
    errors: &mut FieldErrors,
) {
    let spec = &draft.spec;
    let is_known = config.regions.get(&draft.name).is_some_and(|it| {
        (&it.spec.countries, &it.spec.continents, &it.spec.asns)
            == (&spec.countries, &spec.continents, &spec.asns)
    });
    if !spec.uses_geoip() || is_known {
        return;
    }
    let reports = reports(app, config).await;
    let nodes = reports
        .iter()
        .filter_map(|it| it.status.as_ref())
        .filter(|it| it.role == NodeRole::Traffic);
    let lacking: Vec<_> = nodes
        .filter(|it| !spec.is_resolved_by(&it.geoip_databases))
        .map(|it| it.name.as_str())
        .collect();
    if !lacking.is_empty() {
        errors.of(ballast_model::ResourceRef { kind: Kind::Region, name: draft.name.clone() }, |errors| {
            let message = message!(
                "region.database_missing",
                "uses countries, continents or AS numbers that no GeoIP database on {nodes} has; set geoip.databases in \
                 node.toml, and reload",
                nodes = lacking.join(", ")
            );
            errors.push("spec", "not_allowed", message);
        });
    }
}
