//! How a sidecar gets its identity: from its state directory, or from the cluster for a token.

use std::convert::Infallible;
use std::io::Read;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail, ensure};
use ballast_mesh::protocol::{
    ENROLLMENT_MAX_BYTES, Enrollment, FromNode, FromSidecar, HEARTBEAT_INTERVAL, SILENCE_LIMIT,
};
use ballast_mesh::{Credentials, KeyRequest, Token};
use tokio::time::{sleep, timeout};

use super::Sidecar;
use super::control::{Refused, connect};
use super::state_dir::{Received, StateDir, StoredIdentity};
use crate::command::Arguments;

/// A token, and the CA that the cluster must show before it gets the token.
pub(super) struct Ticket {
    token: String,
    pub(super) ca_fingerprint: String,
}

impl Ticket {
    /// Kubernetes keeps replacing its tokens, so only the CA identifies such a ticket.
    fn id(&self) -> String {
        Token::parse(&self.token).map_or_else(|| self.ca_fingerprint.clone(), |it| it.id)
    }
}

/// Whether the sidecar was given a ticket for another CA. One that is left over from before a rotation does not count, because
/// the restore of an old backup makes it valid again, and the other workloads would refuse the certificate.
pub(super) fn has_ticket_for_other_ca(sidecar: &Sidecar) -> bool {
    !has_retired_ticket(sidecar)
        && read_ticket(&sidecar.arguments)
            .is_ok_and(|it| Some(it.ca_fingerprint) != sidecar.credentials.ca_fingerprint())
}

/// Whether its ticket is left over from before a rotation.
pub(super) fn has_retired_ticket(sidecar: &Sidecar) -> bool {
    let retired = sidecar.state_dir.read::<StoredIdentity>().and_then(|it| it.retired_ticket);
    read_ticket(&sidecar.arguments).is_ok_and(|it| Some(it.id()) == retired)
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
        // A machine that gets another host name keeps its address, which a copy cannot have at the same time.
        let is_renamed = || arguments.name.is_none() && stored.ip.is_some_and(is_own_address);
        let is_copy = stored.name != name(arguments) && ticket.is_ok() && !is_renamed();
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
    let (mut channel, local) = connect(&Arc::default(), ticket.ca_fingerprint, server).await?;
    sidecar.local_ip.set(Some(local));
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
    let mut unsaved = sidecar.unsaved_identity.lock().await;
    let earlier_ca = sidecar.credentials.ca_fingerprint();
    sidecar.credentials.set(&chain_pem, &key_pem)?;
    let ca = sidecar.credentials.ca_fingerprint();
    let retired_ticket = match ca == earlier_ca {
        true => {
            unsaved.take().or_else(|| sidecar.state_dir.read()).and_then(|it| it.retired_ticket)
        }
        false => read_ticket(&sidecar.arguments)
            .ok()
            .filter(|it| Some(&it.ca_fingerprint) != ca.as_ref())
            .map(|it| it.id()),
    };
    let (name, ip) = (name(&sidecar.arguments), sidecar.local_ip.get());
    *unsaved = Some(StoredIdentity { name, ip, chain_pem, key_pem, retired_ticket });
    drop(unsaved);
    save(sidecar).await;
    Ok(())
}

/// Tries again to store an identity that could not be stored.
pub(super) async fn keep_saving(sidecar: &Sidecar) -> Infallible {
    loop {
        sleep(HEARTBEAT_INTERVAL).await;
        save(sidecar).await;
    }
}

/// Stores the identity, unless that is done. After a failure, the sidecar's `save_error` is set until a later call succeeds.
pub(super) async fn save(sidecar: &Sidecar) {
    let mut unsaved = sidecar.unsaved_identity.lock().await;
    let Some(identity) = &*unsaved else { return };
    let error = sidecar.state_dir.write(identity).await.err();
    let error = error.map(|it| format!("its certificate would be lost at a restart: {it:#}"));
    match &error {
        None => *unsaved = None,
        Some(error) if sidecar.save_error.borrow().is_none() => tracing::error!("{error}"),
        Some(_) => {}
    }
    sidecar.save_error.replace(error);
}

/// Whether this machine has `ip`. Loopback addresses do not count, because every machine has them.
fn is_own_address(ip: IpAddr) -> bool {
    let any = if ip.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        IpAddr::from(Ipv6Addr::UNSPECIFIED)
    };
    // This only selects a route. Binding to `ip` would prove nothing, because `ip_nonlocal_bind` allows any address.
    let source =
        UdpSocket::bind((any, 0)).and_then(|it| it.connect((ip, 9)).and_then(|()| it.local_addr()));
    !ip.is_loopback() && source.is_ok_and(|it| it.ip() == ip)
}

fn name(arguments: &Arguments) -> String {
    arguments
        .name
        .clone()
        .unwrap_or_else(|| rustix::system::uname().nodename().to_string_lossy().into_owned())
}
