//! Warnings about mesh rules that can never match.

use ballast_api::context::feature::Selector;
use ballast_model::plan::Warning;
use ballast_model::{Config, Kind, message};

/// Rules of edited services that name a further port. Its workloads make calls as the service that it belongs to.
pub(crate) fn ports_as_callers(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let edited = config.mesh_services.iter().filter(|it| is_edited(Kind::MeshService, &it.name));
    let warnings = edited.flat_map(|callee| {
        callee.spec.allow.iter().flat_map(|rule| &rule.from).filter_map(|port| {
            let service = config.mesh_services.get(port)?.spec.port_of.as_ref()?;
            let message = message!(
                "plan.mesh_port_as_caller",
                "the rule for {port} never matches, because it is a port of {service} and makes calls as that service; allow \
                 {service} instead",
                port,
                service
            );
            let warning =
                Warning::about("mesh_rule_unmatched", Kind::MeshService, &callee.name, message);
            Some(warning.naming(Kind::MeshService, port).naming(Kind::MeshService, service))
        })
    });
    warnings.collect()
}
