//! Applies the rules of a mesh service to the explanation of a virtual server's request.

use ballast_mesh::rules;
use ballast_model::explain::ExplainReport;
use ballast_model::spec::mesh_service::SITE_CALLER;
use ballast_model::{Config, INGRESS, MeshAuthorization, message};
use ballast_telemetry::FailureReason;

/// `target` is the request's path before any rewrite.
pub(crate) fn apply(config: &Config, (method, target): (&str, &str), report: &mut ExplainReport) {
    let pool = report.pool.as_ref().filter(|_| report.status.is_none());
    let Some(service) = pool.and_then(|it| config.mesh_service_of(it)) else { return };
    let caller = report.site.as_ref().map_or(INGRESS.to_owned(), |it| format!("{SITE_CALLER}{it}"));
    // A rewritten URL starts with its host.
    let rewritten = report.rewritten.as_ref().and_then(|it| it.get(it.find('/')?..));
    let request = (method.as_bytes(), rewritten.unwrap_or(target).as_bytes());
    if service.spec.authorization == MeshAuthorization::Enforce
        && rules::find(&service.spec.allow, &caller, Some(request)).is_none()
    {
        (report.status, report.reason) =
            (Some(403), Some(FailureReason::MeshDenied.code().to_owned()));
        report.set_why(message!(
            "explain.mesh_denied",
            "the sidecar denies the request, because no rule of the pool's mesh service allows it for {caller}",
            caller
        ));
    }
}
