//! Client subnets that say nothing about where a client is (RFC 7871 §11.3).

use std::net::IpAddr;
use std::sync::LazyLock;

use ballast_model::{Cidr, RegionSpec};
use ballast_policy::CompiledRegion;

use crate::catalog::GlobalName;

/// The documentation ranges are left out, so that examples and labs behave like the internet.
static UNROUTABLE: LazyLock<Vec<Cidr>> = LazyLock::new(|| {
    let list = "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 \
        192.168.0.0/16 198.18.0.0/15 224.0.0.0/3 ::/3 fc00::/6";
    list.split(' ').filter_map(|it| it.parse().ok()).collect()
});
static UNROUTABLE_REGION: LazyLock<CompiledRegion> =
    LazyLock::new(|| CompiledRegion::new(&RegionSpec::new(UNROUTABLE.clone()), 0));

impl GlobalName {
    /// Whether the resolver's own address takes the place of this client subnet.
    pub(crate) fn ignores_subnet(&self, address: IpAddr) -> bool {
        let mut regions = self.targets.iter().flat_map(|it| &it.regions);
        UNROUTABLE_REGION.contains(address) && !regions.any(|it| it.unroutable.contains(address))
    }
}

/// The unroutable networks that a region lists. A catch-all such as `0.0.0.0/0` is not among them.
pub(crate) fn unroutable_part(region: &RegionSpec) -> CompiledRegion {
    let listed =
        region.networks(0).filter(|network| UNROUTABLE.iter().any(|it| it.covers(*network)));
    CompiledRegion::new(&RegionSpec::new(listed.collect()), 0)
}
