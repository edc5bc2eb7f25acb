//! Automatic certificates (ACME): issuance status and renewal on demand.

use axum::http::{Method, StatusCode};
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::schema;
use ballast_api::changes::write;
use ballast_api::context::call::Call;
use ballast_api::context::route::{Access, Route};
use ballast_api::scope;
use ballast_clock::now_ms;
use ballast_model::issuance::{IssuanceReport, IssuanceStep};
use ballast_model::{CommandBody, Kind, Role, State, message};

/// Returns the routes for ACME certificates.
pub(crate) fn routes() -> Vec<Route> {
    let path = |rest: &str| format!("/api/v1/certificates/{{name}}/{rest}");
    let (viewer, operator) = (Access::AtLeast(Role::Viewer), Access::AtLeast(Role::Operator));
    vec![
        Route::new(Method::GET, &path("issuance"), viewer, async |call| read(&call).await)
            .described(
                "read_issuance",
                "Returns the issuance status of an ACME certificate: last renewal, next renewal \
                 and errors",
            )
            .for_limited()
            .with_parameters(&["fresh"])
            .answers("200", "The issuance status", schema("IssuanceReport")),
        Route::new(Method::POST, &path("renew"), operator, async |call| renew(&call).await)
            .described(
                "renew_certificate",
                "Starts renewing an ACME certificate regardless of when it expires; does not wait \
                 for issuance",
            )
            .for_limited()
            .with_parameters(&["dry_run", "note"])
            .answers("202", "The issuance status", schema("IssuanceReport")),
    ]
}

/// `GET /certificates/{name}/issuance`.
async fn read(call: &Call) -> Answer {
    let snapshot = match call.flag("fresh")? {
        true => call.app.fresh_snapshot().await?,
        false => call.app.snapshot(),
    };
    failure::json(StatusCode::OK, &report(call, &snapshot.state)?)
}

/// `POST /certificates/{name}/renew`.
async fn renew(call: &Call) -> Answer {
    let mut snapshot = call.app.snapshot();
    if snapshot.state.config.certificates.get(call.name()).is_none() {
        snapshot = call.app.fresh_snapshot().await?;
    }
    report(call, &snapshot.state)?;
    let (certificate, step) = (call.name().to_owned(), IssuanceStep::Ask);
    let body = CommandBody::NoteIssuance { certificate, known_order_url: None, step };
    let done = write::commit(call, body, Vec::new()).await?;
    Ok(done.note(failure::json(StatusCode::ACCEPTED, &report(call, &done.state)?)?))
}

/// Returns the issuance status of a certificate, if it is visible to the caller.
fn report(call: &Call, state: &State) -> Answer<IssuanceReport> {
    let name = call.name();
    if !scope::sees(call.scope(), &state.config, Kind::Certificate, name)
        || state.config.certificates.get(name).is_none()
    {
        return Err(Failure::missing(Kind::Certificate, name));
    }
    state.issuance_report(name, now_ms()).ok_or_else(|| {
        let detail = message!(
            "api.not_acme",
            "certificate {name} does not use ACME; to renew it, upload a new chain and key",
            name
        );
        Failure::new(409, "not_by_acme", "Not an ACME certificate", detail)
    })
}
