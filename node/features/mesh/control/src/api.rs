//! The API of the service mesh: its status, enrollment tokens, workloads, and explanations of calls.

pub(crate) mod ca;
mod drains;
pub(crate) mod explain;
mod problems;
mod status;
mod substitutes;
mod workloads;

use axum::http::{Method, StatusCode};
use ballast_api::base::constants::NOTE;
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::schema;
use ballast_api::changes::write;
use ballast_api::context::app::App;
use ballast_api::context::call::Call;
use ballast_api::context::route::{Access, Route};
use ballast_clock::now_ms;
use ballast_mesh::{Authorities, Token, rules};
use ballast_model::api::Page;
use ballast_model::mesh::{
    EnrollmentToken, MeshChange, MeshExplainRequest, MeshExplanation, MeshToken, MeshTokenRequest,
    Workload, WorkloadState, spiffe_id,
};
use ballast_model::{
    CommandBody, Config, FieldErrors, Kind, MeshAuthorization, MeshProtocol, MeshServiceSpec,
    Message, Resource, Role, Snapshot, message,
};

pub(crate) use problems::problems;

const BODY_MAX_BYTES: usize = 16 * 1024;
const TOKEN_VALID_MAX_S: u64 = 365 * 86_400;

pub(crate) fn routes() -> Vec<Route> {
    let [viewer, operator, editor] =
        [Role::Viewer, Role::Operator, Role::Editor].map(Access::AtLeast);
    let path = |rest: &str| format!("/api/v1/mesh-services/{{name}}/{rest}");
    let routes = [
        Route::new(Method::GET, "/api/v1/mesh", viewer, async |call| status::show(&call).await)
            .described("read_mesh_status", "Returns the services of the mesh, their workloads, the traffic between them, and denied calls")
            .answers("200", "The status", schema("MeshStatus")),
        Route::new(Method::POST, &path("explain"), viewer, async |call| explain(&call))
            .described("explain_mesh_call", "Explains whether a call to a mesh service is allowed, and which workloads can receive it")
            .without_effect()
            .reads(BODY_MAX_BYTES)
            .takes(schema("MeshExplainRequest"))
            .answers("200", "The explanation", schema("MeshExplanation")),
        Route::new(Method::GET, &path("tokens"), viewer, async |call| list_tokens(&call))
            .described("list_mesh_tokens", "Lists the unexpired enrollment tokens of a mesh service, without their secrets")
            .answers("200", "The tokens", schema("Page_MeshToken")),
        Route::new(Method::POST, &path("tokens"), editor, async |call| create_token(&call).await)
            .described("create_mesh_token", "Creates an enrollment token for the sidecars of a mesh service; it is shown only once")
            .with_parameters(NOTE)
            .reads(BODY_MAX_BYTES)
            .may_take(schema("MeshTokenRequest"))
            .answers("201", "The token", schema("MeshToken")),
        Route::new(Method::DELETE, &path("tokens/{id}"), editor, async |call| {
            change(&call, MeshChange::DeleteToken { service: call.name().to_owned(), id: call.path_part("id").to_owned() }).await
        })
        .described("delete_mesh_token", "Deletes an enrollment token; workloads that have enrolled with it are not affected")
        .with_parameters(NOTE)
        .answers_with("204", "The token was deleted", None),
        Route::new(Method::POST, &path("workloads/{workload}/drain"), operator, async |call| drains::set_drained(&call, true).await)
            .described("drain_workload", "Stops sending new calls to a workload")
            .with_parameters(&["force", "note"])
            .with_own_parameters(|name| {
                let schema = serde_json::json!({ "type": "boolean", "default": false });
                (name == "force").then_some((schema, "Drain it even if it is the last healthy workload in its pool"))
            })
            .answers_with("204", "The workload is drained", None),
        Route::new(Method::POST, &path("workloads/{workload}/enable"), operator, async |call| drains::set_drained(&call, false).await)
            .described("enable_workload", "Ends the drain of a workload, and waits up to 10 seconds for its sidecar to check the application")
            .with_parameters(NOTE)
            .answers_with("204", "The workload is enabled", None),
        Route::new(Method::POST, &path("workloads/{workload}/revoke"), editor, async |call| drains::revoke(&call).await)
        .described("revoke_workload", "Permanently cuts a workload off from the mesh, and deletes the token that it enrolled with")
        .with_parameters(NOTE)
        .answers_with("204", "The workload is revoked", None),
    ];
    routes.into_iter().map(Route::for_limited).chain(ca::routes()).collect()
}

/// Refuses to delete a service whose sidecars are running, which would revoke them for good, or to make it a port.
pub(crate) fn check_deletions(before: &ballast_model::State, after: &Config) -> Answer<()> {
    let mut running = before.mesh.workloads.values().filter(|it| it.state().is_running());
    let is_gone =
        |name: &str| after.mesh_services.get(name).is_none_or(|it| it.spec.port_of.is_some());
    let Some(workload) = running
        .find(|it| is_gone(&it.service) && before.config.mesh_services.get(&it.service).is_some())
    else {
        return Ok(());
    };
    let detail = message!(
        "mesh.service_has_workloads",
        "{service} cannot be deleted or become a port while its workload {workload} is running; stop or revoke its workloads first",
        service = Message::resource(Kind::MeshService, &workload.service),
        workload = workload.name
    );
    Err(Failure::new(409, "not_able", "The service has workloads", detail))
}

fn authorities(app: &App, config: &Config) -> Answer<Option<Authorities>> {
    let of_mesh = config
        .mesh()
        .map(|it| Authorities::of(&it.spec, |sealed| app.store.keys().open(sealed).ok()));
    of_mesh.transpose().map_err(Failure::internal)
}

/// The service in the path. `snapshot` has only what the caller sees.
fn service<'a>(call: &Call, snapshot: &'a Snapshot) -> Answer<&'a Resource<MeshServiceSpec>> {
    let service = snapshot.state.config.mesh_services.get(call.name());
    service.map(AsRef::as_ref).ok_or_else(|| Failure::missing(Kind::MeshService, call.name()))
}

/// The workload in the path.
fn workload<'a>(call: &Call, snapshot: &'a Snapshot) -> Answer<&'a Workload> {
    let (service, name) = (service(call, snapshot)?, call.path_part("workload"));
    let (owner, service) = (&service.spec.port_of, &service.name);
    snapshot.state.mesh.find(service, name).map(|(_, it)| it.as_ref()).ok_or_else(|| {
        let detail = match owner {
            Some(owner) => message!(
                "mesh.workload_of_port",
                "{service} is a port of mesh service {owner}, so its workloads belong to {owner}",
                service,
                owner
            ),
            None => message!(
                "mesh.no_such_workload",
                "mesh service {service} has no workload named {name}",
                service,
                name
            ),
        };
        Failure::new(404, "not_found", "Not found", detail)
    })
}

fn takes_calls(workload: &Workload) -> bool {
    workload.state() == WorkloadState::Healthy
        && workload.registration.fault.is_none()
        && !workload.is_out_of_service()
}

async fn change(call: &Call, change: MeshChange) -> Answer {
    let done = write::commit(call, CommandBody::ChangeMesh { change }, Vec::new()).await?;
    Ok(done.note(failure::no_content()))
}

fn shown(id: &str, token: &EnrollmentToken) -> MeshToken {
    let EnrollmentToken { service, expires_at_ms, single_use, .. } = token.clone();
    MeshToken { id: id.to_owned(), service, expires_at_ms, single_use, token: None }
}

fn list_tokens(call: &Call) -> Answer {
    let snapshot = call.snapshot();
    let service = service(call, &snapshot)?;
    let tokens = snapshot
        .state
        .mesh
        .tokens
        .iter()
        .filter(|(_, it)| it.service == service.name && it.expires_at_ms > now_ms());
    let items: Vec<_> = tokens.map(|(id, token)| shown(id, token)).collect();
    failure::page(&Page { total: items.len(), items, next_cursor: None })
}

async fn create_token(call: &Call) -> Answer {
    let MeshTokenRequest { valid_s, single_use } = call.json_or_default()?;
    let mut errors = FieldErrors::default();
    errors.range("valid_s", valid_s, 10, TOKEN_VALID_MAX_S);
    if !errors.is_empty() {
        return Err(Failure::invalid(errors));
    }
    let snapshot = call.fresh_snapshot().await?;
    let service = service(call, &snapshot)?;
    if let Some(parent) = &service.spec.port_of {
        let detail = message!(
            "mesh.token_for_port",
            "{name} is a port of {parent}; use a token of {parent}, and start its sidecars with --port {name}=PORT",
            name = service.name,
            parent
        );
        return Err(Failure::new(409, "not_able", "The service is a port", detail));
    }
    let authorities = ca::Current::of(&call.app, call.app.snapshot())?.authorities;
    let secret = Token::generate(authorities.newest().fingerprint());
    let token = EnrollmentToken {
        is_restored: false,
        service: service.name.clone(),
        ca_fingerprint: authorities.published().map(|_| secret.ca_fingerprint.clone()),
        secret_hash: secret.secret_hash(),
        expires_at_ms: now_ms() + valid_s * 1_000,
        single_use,
    };
    let created = MeshToken { token: Some(secret.text()), ..shown(&secret.id, &token) };
    let body = CommandBody::ChangeMesh { change: MeshChange::CreateToken { id: secret.id, token } };
    let done = write::commit(call, body, Vec::new()).await?;
    if !done.written {
        let detail = message!(
            "mesh.token_already_created",
            "a token was already created under this Idempotency-Key, and cannot be shown again; use a new key"
        );
        return Err(Failure::new(409, "not_able", "Token already created", detail));
    }
    Ok(done.note(failure::json(StatusCode::CREATED, &created)?))
}

fn explain(call: &Call) -> Answer {
    let (MeshExplainRequest { from, method, path }, snapshot) = (call.json()?, call.snapshot());
    let Resource { name, spec, .. } = service(call, &snapshot)?;
    // A port makes its calls as the service that it belongs to.
    let owner =
        snapshot.state.config.mesh_services.get(&from).and_then(|it| it.spec.port_of.clone());
    let from = owner.unwrap_or(from);
    let (method, path) = (
        method.map_or("GET".to_owned(), |it| it.to_ascii_uppercase()),
        path.unwrap_or("/".to_owned()),
    );
    let request =
        (spec.protocol == MeshProtocol::Http).then_some((method.as_bytes(), path.as_bytes()));
    let rule_index = rules::find(&spec.allow, &from, request);
    let calls =
        snapshot.state.config.mesh_services.get(&from).into_iter().flat_map(|it| &it.spec.calls);
    let mut workloads = Vec::new();
    for workload in snapshot.state.mesh.workloads.values().filter(|it| takes_calls(it)) {
        let own = workload.memberships(&snapshot.state.config).filter(|it| it.service == name);
        let note = if workload.registration.standby { " (standby)" } else { "" };
        workloads.extend(own.map(|it| format!("{}/{}{note}", it.pool, workload.name)));
    }
    workloads.sort();
    let trust_domain =
        call.app.snapshot().state.config.mesh().map(|it| it.spec.trust_domain.clone());
    let explanation = MeshExplanation {
        allowed: rule_index.is_some() || spec.authorization == MeshAuthorization::LogOnly,
        rule_index,
        caller_rules: spec.allow.iter().filter(|rule| rule.applies_to(&from)).cloned().collect(),
        ambiguous_path: request.is_some_and(|(_, target)| {
            ballast_policy::normalize::is_ambiguous(rules::path_of(target))
        }),
        spiffe_id: spiffe_id(&trust_domain.unwrap_or_default(), &from),
        local_port: calls.filter(|it| it.service == *name).map(|it| it.port).next(),
        workloads,
    };
    failure::json(StatusCode::OK, &explanation)
}
