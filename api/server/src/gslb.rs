//! The API of global load balancing and GeoIP regions.

use axum::http::StatusCode;
use ballast_model::gslb::DnsExplainRequest;
use ballast_model::{Config, Draft, FieldErrors, Kind, NodeRole, RegionSpec, message};

use crate::App;
use crate::call::Call;
use crate::failure::{self, Answer, Failure};
use crate::{scope, status};

/// `POST /global-names/{name}/explain`.
pub(crate) fn explain(call: &Call) -> Answer {
    let (request, name): (DnsExplainRequest, _) = (call.json()?, call.name());
    let snapshot = call.snapshot();
    let config = &snapshot.state.config;
    if config.global_names.get(name).is_none()
        || !scope::sees(call.scope(), config, Kind::GlobalName, name)
    {
        return Err(Failure::missing(Kind::GlobalName, name));
    }
    let Some(mut explanation) = call.app.node.explain_dns(name, &request) else {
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
    let reports = status::reports(app, config).await;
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
