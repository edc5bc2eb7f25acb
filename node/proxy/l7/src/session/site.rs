//! Selects the site of each request. From then on, the request sees the site as its virtual server.

use std::rc::Rc;
use std::sync::Arc;

use ballast_telemetry::outcome::{Outcome, OutcomeCounters};
use ballast_telemetry::site::SiteShard;
use ballast_virtual_servers::VirtualServer;

use super::Session;

impl Session {
    /// The virtual server that has accepted the connection.
    #[inline]
    pub(crate) fn listener(&self) -> &VirtualServer {
        self.host.as_ref().unwrap_or(&self.server)
    }

    /// This worker's counters for the request's site, if it has one.
    #[inline]
    pub(crate) fn site_counters(&self) -> Option<&SiteShard> {
        Some(self.server.site.as_ref()?.counters.shard(self.worker.context.index))
    }

    /// Where the request's outcome counts: for its site, or else for the virtual server.
    #[inline]
    pub(crate) fn outcomes(&self) -> &OutcomeCounters {
        self.site_counters().map_or(&self.counters.outcomes, |site| &site.outcomes)
    }

    /// Counts a failed TLS handshake for the site that the client named or, on a port without sites, for the virtual
    /// server. Anyone can point a name at a shared port, so other names do not count.
    /// The session stays with that site, so that the access record names it.
    pub(crate) fn count_handshake(&mut self, server_name: &str, outcome: Outcome) {
        self.select_site(|| Some(server_name.as_bytes()));
        if self.server.site.is_some() || self.listener().sites.is_none() {
            self.outcomes().count(outcome);
        }
    }

    /// Switches to the site that a request's host selects, or back to the virtual server.
    #[inline]
    pub(crate) fn select_site<'h>(&mut self, authority: impl FnOnce() -> Option<&'h [u8]>) {
        if self.listener().sites.is_some() {
            self.switch_site(authority().unwrap_or_default());
        }
    }

    fn switch_site(&mut self, authority: &[u8]) {
        let mut buffer = self.worker.take_text();
        let site =
            self.listener().sites.as_ref().and_then(|it| it.of_authority(authority, &mut buffer));
        self.worker.give_text(buffer);
        match site {
            Some(site) if Arc::ptr_eq(site, &self.server) => {}
            Some(site) => {
                let mut last = self.shared.site.borrow_mut();
                last.take_if(|it| !Arc::ptr_eq(it, site));
                let site = Rc::clone(last.get_or_insert_with(|| Rc::new(Arc::clone(site))));
                self.pool = self.worker.pools.of(&site.pool);
                let previous = std::mem::replace(&mut self.server, site);
                self.host.get_or_insert(previous);
            }
            None => self.leave_site(),
        }
    }

    pub(crate) fn leave_site(&mut self) {
        if let Some(host) = self.host.take() {
            self.pool = self.worker.pools.of(&host.pool);
            self.server = host;
        }
    }
}
