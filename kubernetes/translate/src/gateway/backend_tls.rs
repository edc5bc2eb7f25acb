//! Applies BackendTLSPolicies to pools.
//!
//! Invariant: a backend with an invalid policy gets no traffic, never cleartext.

use serde_json::json;

use super::{Findings, Site};
use crate::backends::Backend;
use crate::cluster::Object;
use crate::objects::TlsPolicy;
use crate::output::stable_hash;
use crate::status::condition;
use crate::{Context, Fault, Kind};

/// The policies that compete for a backend, the winner first. Those for its port override those for the whole Service.
pub(super) fn policies<'a>(cx: &Context<'a>, backend: Backend<'_>) -> Vec<&'a Object<TlsPolicy>> {
    let id = &backend.service.id;
    let [for_port, for_service] = [Some(&backend.port.name), None].map(|section| {
        let near = cx.cluster.tls_policies.values().filter(|it| it.id.namespace == id.namespace);
        near.filter(|it| {
            it.spec.target_refs.iter().any(|it| {
                it.is(Kind::Service) && it.name == id.name && it.section_name.as_ref() == section
            })
        })
        .collect::<Vec<_>>()
    });
    let mut found = if for_port.is_empty() { for_service } else { for_port };
    found.sort_by_key(|it| &it.metadata.creation_timestamp);
    found
}

/// Adds a backend's pool, with TLS if a policy asks for it.
pub(super) fn pool<'a>(
    cx: &mut Context<'a>,
    site: &Site<'a>,
    backend: Backend<'_>,
    protocol: &str,
    findings: &mut Findings<'a>,
) -> Result<String, Fault> {
    let all = policies(cx, backend);
    let Some((policy, losers)) = all.split_first() else {
        return cx.pool(backend, protocol, json!({ "protocol": protocol }));
    };
    let validation = &policy.spec.validation;
    let (pem, unresolved) =
        cx.ca_bundle(&policy.id, &validation.ca_certificate_refs, "InvalidKind");
    let names = &validation.subject_alt_names;
    let result = if pem.is_none() && unresolved.is_some() {
        Err(Fault("NoValidCACertificate", format!("{} has no valid CA certificate", policy.id)))
    } else if !names.is_empty() && names.iter().all(|it| it.hostname != validation.hostname) {
        Err(Fault(
            "Invalid",
            format!(
                "subjectAltNames of {} must include its hostname; no other name is verified",
                policy.id
            ),
        ))
    } else {
        let certificate = site.client_certificate.clone()?;
        let variant = certificate.as_ref().map_or_else(
            || format!("{protocol}-tls"),
            |it| format!("{protocol}-{:x}", stable_hash(it)),
        );
        let tls = json!({"ca_pem": pem, "server_name": validation.hostname, "client_certificate": certificate});
        cx.pool(backend, &variant, json!({"protocol": protocol, "tls": tls}))
            .map_err(|it| Fault("Invalid", it.1))
    };
    let conditions = json!([
        condition("Accepted", result.as_ref().err()),
        condition("ResolvedRefs", unresolved.as_ref())
    ]);
    findings.tls_policies.entry(&policy.id).or_default().insert(&site.gateway.id, conditions);
    for loser in losers {
        let fault = Fault("Conflicted", format!("the older {} has the same target", policy.id));
        findings
            .tls_policies
            .entry(&loser.id)
            .or_default()
            .entry(&site.gateway.id)
            .or_insert_with(|| json!([condition("Accepted", Some(&fault))]));
    }
    result
}
