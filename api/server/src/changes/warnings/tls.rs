//! Warnings about the certificates and CRLs of virtual servers, and the client certificates of pools.

use std::collections::BTreeSet;

use ballast_model::plan::Warning;
use ballast_model::{Config, Kind, Message, VirtualServerSpec, message};
use ballast_tls::leaf;
use ballast_tls::revocation::{self, CrlMismatch};

/// Warnings about the virtual servers in `changed`.
pub(super) fn of_servers(config: &Config, changed: &BTreeSet<&str>) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for server in changed.iter().filter_map(|name| config.virtual_servers.get(name)) {
        let name = &server.name;
        let mut warn =
            |code, message| warnings.push(Warning::new(code, Kind::VirtualServer, name, message));
        // A new virtual server has no clients to lose.
        if server.created_at_ms != server.updated_at_ms && has_only_unissued(config, &server.spec) {
            let message = message!(
                "warning.certificate_not_issued",
                "virtual server {name} has no issued certificate yet; nodes serve the previous \
                 certificate only until they restart, so keep it in the list until the new one is \
                 issued",
                name
            );
            warn("certificate_not_issued", message);
        }
        for mismatch in crl_mismatches(&server.spec) {
            let message = match mismatch {
                CrlMismatch::WrongKey(ca) => message!(
                    "warning.crl_wrong_key",
                    "virtual server {name}: the CRL of CA {ca} is signed with another key, so all \
                     clients of that CA are refused",
                    name,
                    ca
                ),
                CrlMismatch::Missing(ca) => message!(
                    "warning.crl_missing",
                    "virtual server {name}: crl_pem has no CRL of CA {ca}, so the certificates \
                     that it issued are not checked for revocation",
                    name,
                    ca
                ),
                CrlMismatch::Revoked(ca) => message!(
                    "warning.ca_revoked",
                    "virtual server {name}: CA {ca} is revoked, so all clients of that CA are \
                     refused",
                    name,
                    ca
                ),
            };
            warn("crl_mismatch", message);
        }
    }
    warnings
}

/// Warnings about the pools whose members would reject their client certificate, if the pool or the certificate
/// `is_edited`.
pub(super) fn of_client_certificates(
    config: &Config,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let warnings = config.pools.iter().filter_map(|pool| {
        let name = pool.spec.tls.as_ref()?.client_certificate.as_deref()?;
        let is_new = is_edited(Kind::Pool, &pool.name) || is_edited(Kind::Certificate, name);
        let spec = &config.certificates.get(name).filter(|_| is_new)?.spec;
        let certificate = Message::resource(Kind::Certificate, name);
        let message = if spec.acme.is_some() {
            message!(
                "warning.client_certificate_from_acme",
                "{certificate} comes from ACME, and public CAs no longer include the clientAuth usage, so members \
                 may reject it; use a certificate from a private CA",
                certificate
            )
        } else if leaf::facts_of_pem(&spec.chain_pem)?.lacks_client_usage {
            message!(
                "warning.client_certificate_usage",
                "{certificate} lacks the clientAuth usage, so members will reject it; use a certificate that has it",
                certificate
            )
        } else {
            return None;
        };
        Some(Warning::about("client_certificate_usage", Kind::Pool, &pool.name, message).naming(Kind::Certificate, name))
    });
    warnings.collect()
}

fn has_only_unissued(config: &Config, spec: &VirtualServerSpec) -> bool {
    let mut certificates = spec.certificates.iter().filter_map(|it| config.certificates.get(it));
    spec.enabled && !spec.certificates.is_empty() && certificates.all(|it| it.spec.is_awaited())
}

fn crl_mismatches(spec: &VirtualServerSpec) -> Vec<CrlMismatch> {
    let Some(tls) = &spec.tls else { return Vec::new() };
    let settings = std::iter::once(tls).chain(tls.by_name.iter().map(|named| &named.tls));
    let auth = settings.filter_map(|tls| tls.client_auth.as_ref());
    let pairs: BTreeSet<_> =
        auth.filter_map(|it| Some((it.ca_pem.as_str(), it.crl_pem.as_deref()?))).collect();
    pairs.into_iter().flat_map(|(cas, crls)| revocation::mismatches(cas, crls)).collect()
}
