//! Certificates from Secrets, and CAs from ConfigMaps.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::objects::Reference;
use crate::{Context, Fault, Id, Kind, List};

impl Context<'_> {
    pub(crate) fn secret_text(&self, secret: &Id, key: &str) -> Option<String> {
        String::from_utf8(STANDARD.decode(self.cluster.data.get(secret)?.spec.data.get(key)?).ok()?)
            .ok()
    }

    /// Adds the certificate in a Secret, and returns its name. Ballast checks the chain and the key.
    pub(crate) fn certificate(
        &mut self,
        secret: &Id,
        reason: &'static str,
    ) -> Result<String, Fault> {
        let field = |key| self.secret_text(secret, key);
        let missing = || {
            Fault(
                reason,
                format!("{secret} does not exist, or has no PEM data in tls.crt and tls.key"),
            )
        };
        let (chain, key) = field("tls.crt")
            .zip(field("tls.key"))
            .filter(|it| !it.0.is_empty() && !it.1.is_empty())
            .ok_or_else(missing)?;
        self.put(
            List::Certificates,
            secret,
            "",
            json!({"chain_pem": chain, "private_key_pem": key}),
        )
        .map_err(|why| Fault(reason, why))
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
