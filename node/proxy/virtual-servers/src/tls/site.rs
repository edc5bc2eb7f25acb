//! What sites add to the TLS of a virtual server: certificates, client authentication and a minimum version.

use std::sync::Arc;

use ballast_model::spec::site::{SiteSpec, covers};
use ballast_model::{ServerTls, TlsVersion};

use super::tickets::TicketKeys;
use super::{SniTable, TlsProfile, TlsSettings, asks_some, profile};
use crate::server_names::ServerNames;

/// A profile of the virtual server, and what a site makes of it.
type Changed = (Arc<TlsProfile>, Arc<TlsProfile>);

impl TlsSettings {
    /// The profiles that `site` changes, on the virtual server `uid`.
    pub(crate) fn for_site(
        &self,
        site: &SiteSpec,
        tickets: (&Arc<TicketKeys>, &str),
    ) -> Result<Vec<Changed>, String> {
        let mut changed = Vec::<Changed>::new();
        if site.client_auth.is_none() && site.min_tls_version.is_none() {
            return Ok(changed);
        }
        let named = self.settings.by_name.iter();
        let named = named
            .flat_map(|it| it.server_names.iter().map(|name| (name.to_ascii_lowercase(), &it.tls)));
        let overlapping = named
            .filter(|(name, _)| site.domains.iter().any(|it| covers(it, name) || covers(name, it)));
        let bases = overlapping.map(|(name, settings)| (self.profiles.of(Some(&name)), settings));
        for (base, settings) in bases.chain([(self.profiles.of(None), &self.settings)]) {
            let mut own = ServerTls { by_name: Vec::new(), ..settings.clone() };
            if site.min_tls_version == Some(TlsVersion::Tls13) {
                (own.min_version, own.max_version) = (TlsVersion::Tls13, TlsVersion::Tls13);
            }
            own.client_auth = site.client_auth.clone().or(own.client_auth);
            let differs =
                own.min_version != settings.min_version || own.client_auth != settings.client_auth;
            if differs && !changed.iter().any(|(known, _)| Arc::ptr_eq(known, base)) {
                let has_same_clients = own.client_auth == settings.client_auth;
                let mut own = profile(
                    &own,
                    tickets,
                    &self.alpn_protocols,
                    &self.resolver,
                    asks_some(&self.settings),
                )?;
                own.base = has_same_clients.then(|| Arc::clone(base));
                changed.push((Arc::clone(base), Arc::new(own)));
            }
        }
        Ok(changed)
    }

    /// Replaces the certificates of the sites.
    pub(crate) fn set_site_certificates(&self, by_domain: ServerNames<Arc<SniTable>>) {
        self.resolver.sites.store(Arc::new(by_domain));
    }

    /// The virtual server's own certificates.
    pub(crate) fn certificates(&self) -> Arc<SniTable> {
        self.resolver.table()
    }
}
