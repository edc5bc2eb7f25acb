//! Certificates from Secrets, and CAs from ConfigMaps.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::objects::Reference;
use crate::output::local_name;
use crate::{Context, Fault, Id, Kind, List};

/// One reference to a Secret. Each gets its own certificate resource, limited to its hosts, so that other names in the
/// certificate cannot displace another team's.
#[derive(Clone, Copy)]
pub(crate) struct Usage<'a> {
    pub(crate) user: &'a Id,
    /// Tells the references of one user apart.
    pub(crate) part: &'a str,
    pub(crate) hosts: &'a [&'a str],
}

impl Context<'_> {
    pub(crate) fn secret_text(&self, secret: &Id, key: &str) -> Option<String> {
        String::from_utf8(STANDARD.decode(self.cluster.data.get(secret)?.spec.data.get(key)?).ok()?)
            .ok()
    }

    /// The chain that Ballast has for the `tls` section of an Ingress.
    pub(crate) fn previous_chain(&self, secret: &Id, user: &Id) -> Option<&String> {
        self.memory.chains.get(&self.name(secret, &local_name(user, "")))
    }

    /// Adds the certificate in a Secret, and returns its name. Ballast checks the chain and the key.
    pub(crate) fn certificate(
        &mut self,
        secret: &Id,
        Usage { user, part, hosts }: Usage<'_>,
        reason: &'static str,
    ) -> Result<String, Fault> {
        if !self.cluster.data.contains_key(secret) {
            return Err(Fault(reason, format!("{secret} does not exist")));
        }
        let names = (!hosts.is_empty() && !hosts.contains(&"")).then_some(hosts);
        let part = local_name(user, part);
        let field = |key| self.secret_text(secret, key).filter(|it| !it.is_empty());
        let current = match field("tls.crt").zip(field("tls.key")) {
            Some((chain, key)) => self.put(
                List::Certificates,
                secret,
                &part,
                json!({"chain_pem": chain, "private_key_pem": key, "server_names": names}),
            ),
            None => Err(format!("{secret} has no PEM data in tls.crt and tls.key")),
        };
        let name = current.or_else(|why| {
            // Ballast keeps its private key if none is sent.
            let kept = self.memory.chains.get(&self.name(secret, &part)).and_then(|chain| {
                self.put(
                    List::Certificates,
                    secret,
                    &part,
                    json!({"chain_pem": chain, "server_names": names}),
                )
                .ok()
            });
            if kept.is_some() {
                self.warn(
                    user,
                    Fault(reason, format!("{why}; the previous certificate stays in use")),
                );
            }
            kept.ok_or(Fault(reason, why))
        })?;
        let key = (List::Certificates, name);
        self.report_problems(&key, user);
        Ok(key.1)
    }

    /// The PEM of the valid references, and the first invalid one. `reason` is for a reference to another kind.
    pub(crate) fn ca_bundle(
        &self,
        from: &Id,
        references: &[Reference],
        reason: &'static str,
    ) -> (Option<String>, Option<Fault>) {
        let read = |reference| {
            let id = self.cluster.resolve(from, reference, Kind::ConfigMap, reason)?;
            let pem = self.cluster.data.get(&id).and_then(|it| it.spec.data.get("ca.crt"));
            let missing = || {
                Fault(
                    "InvalidCACertificateRef",
                    format!("{id} does not exist, or has no certificate in ca.crt"),
                )
            };
            pem.filter(|it| it.contains("-----BEGIN CERTIFICATE-----")).cloned().ok_or_else(missing)
        };
        let results: Vec<_> = references.iter().map(read).collect();
        (
            results.iter().flatten().cloned().reduce(|a, b| format!("{a}\n{b}")),
            results.into_iter().find_map(Result::err),
        )
    }
}
