//! Creates and deletes TXT records by dynamic DNS update (RFC 2136) over TCP, signed with TSIG (RFC 8945).
//!
//! Invariant: only a response with a valid signature counts as success, and an update touches only its own value.

use std::fs;

use anyhow::{Context, Result, anyhow, bail, ensure};
use ballast_clock::since_epoch;
use ballast_model::message;
use ballast_raft_store::connect;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hickory_proto::op::{Message, Query, ResponseCode, update_message};
use hickory_proto::rr::rdata::TXT;
use hickory_proto::rr::rdata::tsig::TsigError;
use hickory_proto::rr::{Name, RData, RecordSet, RecordType, TSigner};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::Action;
use crate::settings::Rfc2136Server;

/// The record's TTL, in s. Short, so that a CA's resolver does not keep the values of a previous order.
const TTL_S: u32 = 30;
/// The clock skew that signatures allow, in s (RFC 8945 §10).
const FUDGE_S: u16 = 300;
/// Longest CNAME chain that is followed.
const CNAME_MAX_COUNT: usize = 8;

/// Creates or deletes the TXT record `name` with `value`. Both are idempotent (RFC 2136 §3.4.2).
pub(super) async fn update(
    server: &Rfc2136Server,
    action: Action,
    name: &str,
    value: &str,
) -> Result<()> {
    let session = Session { address: &server.server, signer: signer(server).await? };
    let mut name = Name::from_ascii(server.record_name.as_deref().unwrap_or(name))?;
    name.set_fqdn(true);
    let (name, zone) = session.locate(name).await?;
    let mut records = RecordSet::with_ttl(name, RecordType::TXT, TTL_S);
    records.add_rdata(RData::TXT(TXT::try_from(value.to_owned())?));
    let request = match action {
        Action::Present => update_message::append(records, zone.clone(), false, false),
        Action::Cleanup => update_message::delete_by_rdata(records, zone.clone(), false),
    };
    let code = session.exchange(request).await?.response_code;
    ensure!(
        code == ResponseCode::NoError,
        message!(
            "acme.dns_update_rejected",
            "the server rejected the update of zone {zone} ({code}); allow the key to update TXT records there",
            zone,
            code
        )
    );
    Ok(())
}

/// An error of [`update`] as a message. Errors of the DNS library have no key.
pub(super) fn to_message(error: anyhow::Error) -> ballast_model::Message {
    error.downcast().unwrap_or_else(|error| format!("{error:#}").into())
}

/// Reads the secret each time, so a replaced file needs no reload.
async fn signer(server: &Rfc2136Server) -> Result<TSigner> {
    let path = server.key_secret_file.clone();
    let text = tokio::task::spawn_blocking(move || fs::read_to_string(path)).await?;
    let path = server.key_secret_file.display();
    let text = text.map_err(|error| {
        message!("acme.tsig_secret_unreadable", "cannot read {path}: {error}", path, error)
    })?;
    let secret = STANDARD.decode(text.trim()).ok().filter(|secret| !secret.is_empty());
    let secret = secret.with_context(|| {
        message!(
            "acme.tsig_secret_invalid",
            "{path} must contain only the base64 TSIG secret",
            path
        )
    })?;
    let name = Name::from_ascii(&server.key_name)?.to_lowercase();
    Ok(TSigner::new(secret, server.key_algorithm.into(), name, FUDGE_S)?)
}

struct Session<'a> {
    address: &'a str,
    signer: TSigner,
}

impl Session<'_> {
    /// Follows CNAMEs from `name` as far as this server knows them. Returns the final name and its zone.
    async fn locate(&self, mut name: Name) -> Result<(Name, Name)> {
        for _ in 0..=CNAME_MAX_COUNT {
            let mut query = Message::query();
            query.add_query(Query::query(name.clone(), RecordType::SOA));
            let response = self.exchange(query).await?;
            let alias = response.answers.iter().find_map(|record| match &record.data {
                RData::CNAME(target) if record.name == name => Some(target.0.clone()),
                _ => None,
            });
            if let Some(alias) = alias {
                name = alias;
                continue;
            }
            let mut records = response.answers.iter().chain(&response.authorities);
            let soa =
                records.find(|it| it.record_type() == RecordType::SOA && it.name.zone_of(&name));
            return match soa {
                Some(soa) => Ok((name, soa.name.clone())),
                None => Err(not_authoritative(&name, response.response_code)),
            };
        }
        bail!(message!(
            "acme.cname_chain_too_long",
            "the CNAME chain is longer than {max} names",
            max = CNAME_MAX_COUNT
        ))
    }

    /// Sends a signed request and returns the verified response.
    async fn exchange(&self, mut request: Message) -> Result<Message> {
        let verifier = request.finalize(&self.signer, since_epoch().as_secs())?;
        let bytes = request.to_vec()?;
        let mut stream = connect(self.address).await.map_err(|error| {
            message!("acme.dns_connect_failed", "cannot connect: {error}", error)
        })?;
        // RFC 1035 §4.2.2: each message follows its length.
        let length = u16::try_from(bytes.len())?.to_be_bytes();
        stream.write_all(&[&length[..], &bytes].concat()).await?;
        let length = stream
            .read_u16()
            .await
            .map_err(|error| message!("acme.dns_no_response", "no response: {error}", error))?;
        let mut bytes = vec![0; length.into()];
        stream.read_exact(&mut bytes).await.map_err(|error| {
            message!("acme.dns_truncated", "the response is truncated: {error}", error)
        })?;
        let response = Message::from_vec(&bytes).map_err(|error| {
            message!("acme.dns_malformed", "the response is malformed: {error}", error)
        })?;
        let (key, code) = (self.signer.signer_name(), response.response_code);
        match response.signature().map(|signature| signature.data.error) {
            Some(None) => {}
            Some(Some(TsigError::BadTime)) => {
                bail!(message!(
                    "acme.tsig_bad_time",
                    "the server's clock differs from this node's by more than {seconds} s \
                     (BADTIME)",
                    seconds = FUDGE_S
                ))
            }
            Some(Some(error)) => {
                bail!(message!(
                    "acme.tsig_key_rejected",
                    "the server rejected TSIG key {key} ({error}); check its name, algorithm \
                     and secret",
                    key,
                    error = format!("{error:?}")
                ))
            }
            None => bail!(message!(
                "acme.dns_unsigned_response",
                "the server sent an unsigned response ({code}); check that it is the zone's \
                 primary and knows TSIG key {key}",
                code,
                key
            )),
        }
        let verified = verifier
            .context(message!("acme.dns_unsigned_request", "the request was not signed"))?
            .verify(&bytes);
        verified.map_err(|error| {
            message!(
                "acme.tsig_bad_signature",
                "the response's TSIG signature is invalid: {error}",
                error
            )
        })?;
        Ok(response)
    }
}

fn not_authoritative(name: &Name, code: ResponseCode) -> anyhow::Error {
    anyhow!(message!(
        "acme.dns_not_authoritative",
        "the server is not authoritative for {name} ({code}); specify the zone's primary server",
        name,
        code
    ))
}
