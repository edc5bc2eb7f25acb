//! The local addresses from which a pool's members are contacted.

use super::PoolSpec;
use crate::base::validate::{self, FieldErrors};
use crate::message;

/// Maximum number of source addresses in one pool.
pub const SOURCE_ADDRESS_MAX_COUNT: usize = 64;

impl PoolSpec {
    pub(super) fn validate_source_addresses(&self, errors: &mut FieldErrors) {
        let addresses = &self.source_addresses;
        errors.within("source_addresses", |errors| {
            for (i, address) in addresses.iter().enumerate().take(SOURCE_ADDRESS_MAX_COUNT) {
                validate::not_mapped(errors, i, *address);
                let is_unicast = !address.is_unspecified()
                    && !address.is_multicast()
                    && *address != std::net::Ipv4Addr::BROADCAST;
                errors.require(is_unicast, i, "invalid_address", || {
                    message!(
                        "pool.member_not_unicast",
                        "must be a unicast address (got {address})",
                        address
                    )
                });
            }
        });
    }
}
