//! Compiles a virtual server's TLS termination settings.

use std::sync::Arc;

use ballast_mesh::Gate;
use ballast_model::{Config, Protocol, Resource, VirtualServerSpec};

use super::{Compiled, Compiler};
use crate::tls::{Certificate, TlsSettings};

impl Compiler {
    /// Builds the virtual server's TLS settings from its usable certificates.
    pub(super) fn compile_tls(
        &mut self,
        config: &Config,
        server: &Resource<VirtualServerSpec>,
        compiled: &mut Compiled,
    ) -> Result<(), String> {
        if !server.spec.protocol.ends_tls() || server.uid.starts_with(Gate::VIRTUAL_SERVER) {
            return Ok(());
        }
        let mut usable: Vec<Arc<Certificate>> = Vec::new();
        let mut is_awaited = false;
        for name in &server.spec.certificates {
            let Some(resource) = config.certificates.get(name) else { continue };
            match self.certificates.certificate(resource) {
                Ok(certificate) => usable.push(certificate),
                // Not an error: the CA may have to connect here first, and the status reports the pending order.
                Err(_) if resource.spec.is_awaited() => is_awaited = true,
                Err(error) => compiled.error = Some(error),
            }
        }
        // Keep serving the previous certificates until the first new one is issued.
        let has_former = compiled.tls.as_ref().is_some_and(TlsSettings::has_certificates);
        if usable.is_empty()
            && !server.spec.certificates.is_empty()
            && (!is_awaited || has_former || compiled.error.is_some())
        {
            let error = compiled.error.take();
            return Err(error.unwrap_or_else(|| match is_awaited {
                true => "its certificate has not been issued yet".to_owned(),
                false => "it has no certificate".to_owned(),
            }));
        }
        let alpn_protocols = alpn_protocols(&server.spec);
        let settings = server.spec.tls.clone().unwrap_or_default();
        let tls = match compiled.tls.take() {
            Some(tls) if tls.fits(&alpn_protocols, &settings) => tls,
            previous => {
                let (keys, uid) = (&self.ticket_keys, &server.uid);
                match TlsSettings::new(keys, uid, alpn_protocols, &settings) {
                    Ok(tls) => tls,
                    Err(error) => {
                        compiled.tls = previous;
                        return Err(error);
                    }
                }
            }
        };
        tls.set_certificates(&usable);
        if !usable.is_empty()
            && let Some(misfit) =
                tls.misfit(&usable, config.sites_on(&server.name).next().is_some())
        {
            compiled.error.get_or_insert(misfit);
        }
        compiled.tls = Some(tls);
        Ok(())
    }
}

/// The default ALPN protocols (RFC 7301), in order of preference.
pub(super) fn alpn_protocols(spec: &VirtualServerSpec) -> Vec<Vec<u8>> {
    let names: &[&str] = match spec.protocol {
        Protocol::Https if spec.http.http2 => &["h2", "http/1.1"],
        Protocol::Https => &["http/1.1"],
        _ => &[],
    };
    names.iter().map(|name| name.as_bytes().to_vec()).collect()
}
