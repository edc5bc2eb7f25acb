//! Stores the refreshed lists of regions, and resolves the regions of trusted proxies.

use super::table::Stamp;
use super::{Config, Rules};
use crate::base::kind::Kind;
use crate::base::resource::ResourceRef;
use crate::config::rejection::Rejection;
use crate::spec::policy::Cidr;
use crate::spec::virtual_server::VirtualServerSpec;

impl Config {
    /// Replaces the loaded networks of a region that still has `revision`. It gets a new one, so that the planes notice.
    pub(crate) fn refresh_region(
        &mut self,
        rules: Rules,
        (name, revision): (&str, u64),
        cidrs: &[Cidr],
        index: u64,
    ) -> Result<(), Rejection> {
        let present = self.regions.get(name);
        let Some(region) = present.filter(|it| it.revision == revision) else {
            let resource = ResourceRef { kind: Kind::Region, name: name.to_owned() };
            let found = present.map(|it| it.revision);
            return Err(Rejection::RevisionMismatch { resource, wanted: revision, found });
        };
        let (edit_revision, at_ms) = (region.edit_revision(), region.updated_at_ms);
        self.regions.rewrite(name, |spec| {
            if let Some(loaded) = &mut spec.loaded {
                loaded.cidrs = cidrs.to_vec();
                (loaded.edit_revision, loaded.refresh_revision) = (edit_revision, index);
            }
        });
        self.regions.touch(name, Stamp { index, at_ms, uid: "" });
        if rules == Rules::Proposed { self.check_network_count() } else { Ok(()) }
    }

    /// Whether the resource is a region that nothing but refreshes have changed since `index`.
    pub fn is_only_refreshed_since(&self, kind: Kind, name: &str, index: u64) -> bool {
        let region = self.regions.get(name).filter(|_| kind == Kind::Region);
        region.is_some_and(|it| (it.edit_revision()..it.revision).contains(&index))
    }

    /// The networks of `http.trusted_proxy_regions`, including temporary ones that have not been removed yet.
    pub fn proxy_networks(&self, server: &VirtualServerSpec) -> impl Iterator<Item = Cidr> {
        let names = server.http.trusted_proxy_regions.iter();
        names.filter_map(|name| self.regions.get(name)).flat_map(|it| it.spec.networks(0))
    }
}
