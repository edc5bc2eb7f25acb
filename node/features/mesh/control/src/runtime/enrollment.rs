//! Gives a new sidecar its first certificate, for an enrollment token or a Kubernetes service account token.
//!
//! Invariant: a certificate leaves the node only after the workload is in the registry, so that it can be revoked.

use std::io;
use std::net::SocketAddr;

use ballast_clock::{now_ms, since_epoch};
use ballast_mesh::protocol::{
    Channel, ENROLLMENT_MAX_BYTES, Enrollment, FromNode, FromSidecar, Refusal, SILENCE_LIMIT,
};
use ballast_mesh::{Identity, Token, WorkloadId};
use ballast_model::mesh::{Credential, MeshChange, Registration, WorkloadState};
use ballast_model::{FieldErrors, Outcome, Rejection, State, validate};
use ballast_policy::jwt::JwtError;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;

use super::listener::Server;
use super::reaper;

/// Longest name of a workload, in bytes. It leaves room for a suffix.
const NAME_MAX_BYTES: usize = 100;
const INVALID_TOKEN: &str = "the enrollment token is unknown, expired, used up or deleted; create a new one with \
                             `ballastctl mesh token create SERVICE`";

type Refused = (Refusal, String);

/// Who a token says the sidecar is.
struct Applicant {
    service: String,
    name: String,
    credential: Credential,
}

pub(super) async fn serve(
    server: &Server,
    stream: TlsStream<TcpStream>,
    peer: SocketAddr,
) -> io::Result<()> {
    let mut channel = Channel::new(stream, ENROLLMENT_MAX_BYTES, SILENCE_LIMIT);
    let FromSidecar::Enroll(request) = timeout(SILENCE_LIMIT, channel.receive()).await??? else {
        return Err(io::ErrorKind::InvalidData.into());
    };
    let response = match enroll(server, &request, peer).await {
        Ok(chain_pem) => FromNode::Certificate(chain_pem),
        Err((refusal, reason)) => {
            tracing::warn!(target: "audit", source = %peer.ip(), reason, "workload enrollment refused");
            FromNode::Refused(refusal, reason)
        }
    };
    channel.send(&response).await
}

async fn enroll(
    server: &Server,
    request: &Enrollment,
    peer: SocketAddr,
) -> Result<String, Refused> {
    // The token may have been created a moment ago on another node.
    server.store.read_barrier().await.map_err(unavailable)?;
    let snapshot = server.store.snapshot();
    let config = &snapshot.state.config;
    let Applicant { service, name, credential } = match Token::parse(&request.token) {
        Some(token) => by_token(&snapshot.state, &token, request)?,
        None => by_service_account(server, &snapshot.state, request)?,
    };
    let name: String = name.chars().take(NAME_MAX_BYTES).collect();
    let mut errors = FieldErrors::default();
    validate::name(&mut errors, "name", &name);
    if let Some(error) = errors.into_vec().first() {
        return Err(invalid(format!("the workload's name {}", error.message)));
    }
    // A former primary must not get calls again just because it needed a new token.
    let drained = matches!(credential, Credential::Token(_))
        && snapshot.state.mesh.was_drained(&service, &name, peer.ip().to_canonical());
    let id = WorkloadId::random();
    let lifetime_s = config.mesh().map_or(0, |mesh| mesh.spec.certificate_lifetime_s.into());
    let authorities = server.traffic.mesh.authorities(config).map_err(unavailable)?;
    let chain_pem = authorities
        .issuing()
        .issue((&service, &name, id), &request.request_pem, since_epoch().as_secs(), lifetime_s)
        .map_err(invalid)?;
    retire_predecessor(server, &snapshot.state, (&service, &name), peer).await?;
    let change = MeshChange::Enroll {
        id: id.to_string(),
        service: service.clone(),
        name: name.clone(),
        credential: credential.clone(),
        drained,
    };
    match (super::propose(&server.store, change).await.map_err(unavailable)?, &credential) {
        (Outcome::Rejected { rejection: Rejection::AlreadyUsed }, Credential::Token(_)) => {
            Err(invalid(INVALID_TOKEN))
        }
        (Outcome::Rejected { rejection: Rejection::AlreadyUsed }, Credential::Pod(_)) => Err(
            invalid("this pod has been revoked; delete it, so that Kubernetes starts a new one"),
        ),
        (Outcome::Rejected { rejection }, _) => Err(invalid(rejection)),
        (Outcome::Applied { .. } | Outcome::Replayed { .. }, _) => {
            tracing::info!(target: "audit", service, workload = name, ?credential, source = %peer.ip(), "workload enrolled");
            Ok(chain_pem)
        }
    }
}

/// Adds a workload to the registry that enrolled after the backup from which the cluster was restored. Its certificate is
/// the proof. Does nothing for any other. A pod enrolls again instead, so that a revocation covers its token.
pub(super) async fn readmit(
    server: &Server,
    (identity, name): (&Identity, String),
    peer: SocketAddr,
) -> Result<(), Refused> {
    let (snapshot, id) = (server.store.snapshot(), identity.workload.to_string());
    let state = &snapshot.state;
    let service = identity.service().and_then(|it| state.config.mesh_services.get(it));
    let service = service.filter(|it| it.spec.kubernetes.is_none() && it.spec.port_of.is_none());
    let is_entitled = !state.mesh.workloads.contains_key(&id)
        && state.mesh.restored.is_some_and(|it| identity.not_before_s < it.at_s)
        && identity.not_after_s > since_epoch().as_secs();
    let Some(service) = service.filter(|_| is_entitled).map(|it| &it.name) else { return Ok(()) };
    retire_predecessor(server, state, (service, &name), peer).await?;
    let is_revoked = state.mesh.is_revoked_since_restore(service, &name);
    let drained = is_revoked || state.mesh.was_drained(service, &name, peer.ip().to_canonical());
    // The history shows the name in the command.
    let name = server.store.snapshot().state.mesh.granted_name(service, &name, &id);
    let change = MeshChange::Enroll {
        id,
        service: service.clone(),
        drained,
        name: name.clone(),
        credential: Credential::Certificate,
    };
    if let Outcome::Applied { .. } =
        super::propose(&server.store, change).await.map_err(unavailable)?
    {
        tracing::info!(target: "audit", service, workload = name, source = %peer.ip(), "workload readmitted after a restore");
        // Only an entry makes the other sidecars refuse its certificate.
        if is_revoked {
            let change = MeshChange::Revoke { service: service.clone(), workload: name };
            super::propose(&server.store, change).await.map_err(unavailable)?;
        }
    }
    Ok(())
}

/// Marks the workload with this name as stopped if it ran on the same machine and is no longer connected. Otherwise it would
/// keep the name, so that a later drain or revocation would miss the sidecar that serves, or hold up a rotation as unreachable.
async fn retire_predecessor(
    server: &Server,
    state: &State,
    (service, name): (&str, &str),
    peer: SocketAddr,
) -> Result<(), Refused> {
    let holder = state.mesh.find(service, name).filter(|(_, it)| {
        (it.state().is_running() || it.state() == WorkloadState::Offline && it.is_cut_off())
            && it.registration.address.is_some_and(|it| it.ip() == peer.ip().to_canonical())
    });
    let Some((id, holder)) = holder else { return Ok(()) };
    let reports = reaper::reports(&server.store, state, Some(&server.traffic)).await;
    if !reaper::connected(&reports).contains(id) {
        let offline = Registration {
            state: WorkloadState::Offline,
            fault: None,
            ..holder.registration.clone()
        };
        let change = MeshChange::Register([(id.clone(), offline)].into());
        super::propose(&server.store, change).await.map_err(unavailable)?;
    }
    Ok(())
}

fn by_token(state: &State, token: &Token, request: &Enrollment) -> Result<Applicant, Refused> {
    let stored = state.mesh.tokens.get(&token.id);
    let stored =
        stored.filter(|it| it.secret_hash == token.secret_hash() && it.expires_at_ms > now_ms());
    let service = stored.ok_or_else(|| invalid(INVALID_TOKEN))?.service.clone();
    if let Some(wanted) = request.service.as_ref().filter(|it| **it != service) {
        return Err(invalid(format!(
            "the enrollment token is for service {service}, not {wanted:.128}"
        )));
    }
    Ok(Applicant {
        service,
        name: request.name.clone(),
        credential: Credential::Token(token.id.clone()),
    })
}

fn by_service_account(
    server: &Server,
    state: &State,
    request: &Enrollment,
) -> Result<Applicant, Refused> {
    let service = request.service.as_ref().and_then(|name| state.config.mesh_services.get(name));
    let Some((service, settings)) =
        service.and_then(|it| Some((&it.name, it.spec.kubernetes.as_ref()?)))
    else {
        return Err(invalid(
            "no mesh service of that name accepts Kubernetes service account tokens; set its `kubernetes` field",
        ));
    };
    let provider = server.traffic.providers.borrow().get(&settings.jwt_provider).cloned();
    let verifier = provider.as_ref().and_then(|it| it.verifier().clone());
    let (provider, verifier) =
        provider.zip(verifier).ok_or_else(|| unavailable("the JWT provider has no keys yet"))?;
    let claims = verifier.verify(request.token.as_bytes(), since_epoch().as_secs()).map_err(
        |error| match error {
            JwtError::UnknownKey => {
                provider.note_unknown_key();
                unavailable(
                    "the JWT provider does not have the key that signed the service account token",
                )
            }
            other => invalid(format!("the service account token is invalid: {other}")),
        },
    )?;
    let account = claims.subject().and_then(|it| it.strip_prefix("system:serviceaccount:"));
    let account = account.unwrap_or_default().replacen(':', "/", 1);
    if !settings.service_accounts.contains(&account) {
        return Err(invalid(format!(
            "service account {account:?} is not in kubernetes.service_accounts of service {service}"
        )));
    }
    let of_pod = |claim| claims.claim(claim).and_then(|it| it.as_str()).map(str::to_owned);
    let Some((name, uid)) = of_pod("/kubernetes.io/pod/name").zip(of_pod("/kubernetes.io/pod/uid"))
    else {
        return Err(invalid(
            "the service account token is not bound to a pod; use a projected token",
        ));
    };
    Ok(Applicant { service: service.clone(), name, credential: Credential::Pod(uid) })
}

fn invalid(reason: impl std::fmt::Display) -> Refused {
    (Refusal::Invalid, format!("{reason}"))
}

fn unavailable(reason: impl std::fmt::Display) -> Refused {
    (Refusal::Unavailable, format!("{reason}"))
}
