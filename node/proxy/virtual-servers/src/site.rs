//! Sites as the data plane sees them. On each of its virtual servers, a site is a [`VirtualServer`] of its own, so
//! that its requests take the same path as all others.
//!
//! Invariant: a host belongs to at most one site, and which one depends on nothing but the sites' domains.

use std::sync::Arc;

use ballast_policy::normalize;
use ballast_telemetry::SiteCounters;

use crate::server_names::ServerNames;
use crate::slot::VirtualServer;
use crate::tls::TlsProfile;

/// The sites of a virtual server, by domain.
#[derive(Debug)]
pub struct Sites(pub(crate) ServerNames<Arc<VirtualServer>>);

/// What a [`VirtualServer`] has if it stands for a site.
#[derive(Clone, Debug)]
pub struct Site {
    /// Its traffic on all its virtual servers.
    pub counters: Arc<SiteCounters>,
    /// Each TLS profile of the virtual server that the site changes, with the result.
    pub(crate) profiles: Box<[(Arc<TlsProfile>, Arc<TlsProfile>)]>,
}

impl Site {
    /// Its name.
    pub fn name(&self) -> &str {
        self.counters.name()
    }
}

impl Sites {
    /// The site of a lowercase host name.
    pub fn of(&self, host: &str) -> Option<&Arc<VirtualServer>> {
        self.0.matching(host).next()
    }

    /// The site of a `Host` header. `buffer` is scratch space.
    pub fn of_authority(
        &self,
        authority: &[u8],
        buffer: &mut Vec<u8>,
    ) -> Option<&Arc<VirtualServer>> {
        normalize::host(authority, buffer);
        self.of(str::from_utf8(buffer).ok()?)
    }
}
