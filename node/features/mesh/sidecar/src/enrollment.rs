//! How a sidecar gets its identity: from its state directory, or from the cluster for a token.

use std::io::Read;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail, ensure};
use ballast_mesh::protocol::{
    ENROLLMENT_MAX_BYTES, Enrollment, FromNode, FromSidecar, SILENCE_LIMIT,
};
use ballast_mesh::{Credentials, KeyRequest, Token};
use tokio::time::timeout;

use super::Sidecar;
use super::control::{Refused, connect};
use super::state_dir::{Received, StateDir, StoredIdentity};
use crate::command::Arguments;

/// A token, and the CA that the cluster must show before it gets the token.
pub(super) struct Ticket {
    token: String,
    pub(super) ca_fingerprint: String,
}

/// Loads the stored identity and configuration. Without an identity, it checks that the sidecar can enroll.
pub(super) fn resume(
    arguments: &Arguments,
    state_dir: &StateDir,
    credentials: &Credentials,
) -> Result<Received> {
    let stored = state_dir.read::<StoredIdentity>();
    let ticket = read_ticket(arguments);
    let stored = stored.filter(|stored| {
        let is_copy = stored.name != name(arguments) && ticket.is_ok();
        if is_copy {
            tracing::warn!(
                stored = stored.name,
                "the state directory belongs to a workload with another name; enrolling again"
            );
        }
        !is_copy
    });
    if stored.is_none_or(|it| credentials.set(&it.chain_pem, &it.key_pem).is_err()) {
        return ticket.map(|_| Received::default());
    }
    let identity = credentials.identity().context("the stored certificate has no identity")?;
    let service = identity.service().unwrap_or_default();
    ensure!(
        arguments.service.as_deref().is_none_or(|wanted| wanted == service),
        "the state directory {} belongs to service {service}; empty it, or use another",
        arguments.state_dir.display()
    );
    tracing::info!(identity = identity.spiffe_id, "using the stored identity");
    Ok(state_dir.read().unwrap_or_default())
}

/// Reads the token file, again for each attempt: Kubernetes replaces it before the token expires.
pub(super) fn read_ticket(arguments: &Arguments) -> Result<Ticket> {
    let path = arguments.token_file.as_ref().context(
        "this sidecar has to enroll, which needs --token-file; create a token with `ballastctl mesh token create SERVICE`",
    )?;
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path)
        .and_then(|file| file.take(ENROLLMENT_MAX_BYTES as u64 / 2).read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read the token file {}", path.display()))?;
    // Tokens are ASCII, so this drops line ends, quotes, a byte order mark, and the zeros of UTF-16.
    let token: String = bytes
        .into_iter()
        .filter(|it| it.is_ascii_alphanumeric() || b"._-".contains(it))
        .map(char::from)
        .collect();
    if let Some(Token { ca_fingerprint, .. }) = Token::parse(&token) {
        return Ok(Ticket { token, ca_fingerprint });
    }
    ensure!(
        token.starts_with("eyJ"),
        "{} does not contain a complete enrollment token (blsm_...) or a Kubernetes service account token",
        path.display()
    );
    match (&arguments.service, &arguments.ca_fingerprint) {
        (Some(_), Some(ca_fingerprint)) => {
            Ok(Ticket { token, ca_fingerprint: ca_fingerprint.clone() })
        }
        _ => bail!("a Kubernetes service account token needs --service and --ca-fingerprint"),
    }
}

/// Enrolls at one node.
pub(super) async fn enroll(sidecar: &Sidecar, server: SocketAddr, ticket: Ticket) -> Result<()> {
    let (mut channel, _) = connect(&Arc::default(), ticket.ca_fingerprint, server).await?;
    let KeyRequest { key_pem, request_pem } = KeyRequest::generate()?;
    let (service, name) = (sidecar.arguments.service.clone(), name(&sidecar.arguments));
    channel
        .send(&FromSidecar::Enroll(Enrollment { token: ticket.token, service, name, request_pem }))
        .await?;
    match timeout(2 * SILENCE_LIMIT, channel.receive()).await??? {
        FromNode::Certificate(chain_pem) => install(sidecar, chain_pem, key_pem).await?,
        FromNode::Refused(refusal, reason) => return Err(Refused(refusal, reason).into()),
        _ => return Err(anyhow!("unexpected response to the enrollment")),
    }
    tracing::info!(identity = sidecar.credentials.identity().map(|it| it.spiffe_id), "enrolled");
    Ok(())
}

/// Starts using a new certificate, and stores it.
pub(super) async fn install(sidecar: &Sidecar, chain_pem: String, key_pem: String) -> Result<()> {
    sidecar.credentials.set(&chain_pem, &key_pem)?;
    let stored = StoredIdentity { name: name(&sidecar.arguments), chain_pem, key_pem };
    if let Err(error) = sidecar.state_dir.write(&stored).await {
        tracing::error!("{error:#}; the certificate is in use, but will be lost at a restart");
    }
    Ok(())
}

fn name(arguments: &Arguments) -> String {
    arguments
        .name
        .clone()
        .unwrap_or_else(|| rustix::system::uname().nodename().to_string_lossy().into_owned())
}
