//! Resolves the regions of a virtual server's trusted proxies.

use super::Config;
use crate::spec::policy::Cidr;
use crate::spec::virtual_server::VirtualServerSpec;

impl Config {
    /// The networks of `http.trusted_proxy_regions`, including temporary ones that have not been removed yet.
    pub fn proxy_networks(&self, server: &VirtualServerSpec) -> impl Iterator<Item = Cidr> {
        let names = server.http.trusted_proxy_regions.iter();
        names.filter_map(|name| self.regions.get(name)).flat_map(|it| it.spec.networks(0))
    }
}
