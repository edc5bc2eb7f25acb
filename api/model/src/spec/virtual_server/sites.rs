//! The settings of a virtual server that concern its sites.

use super::VirtualServerSpec;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::site::require_distinct;

impl VirtualServerSpec {
    /// The names of its `policies` and `site_policies`, each once.
    pub fn all_policies(&self) -> impl Iterator<Item = &String> + Clone {
        let for_sites = self.site_policies.iter().filter(|name| !self.policies.contains(name));
        self.policies.iter().chain(for_sites)
    }

    pub(super) fn validate_sites(&self, errors: &mut FieldErrors) {
        require_distinct(errors, "site_policies", &self.site_policies);
        for (field, is_set) in
            [("sites_only", self.sites_only), ("site_policies", !self.site_policies.is_empty())]
        {
            errors.require(!is_set || self.protocol.is_http(), field, "not_allowed", || {
                message!(
                    "virtual_server.requires_http",
                    "is only allowed when protocol is http or https"
                )
            });
        }
        let own = [
            ("/pool", !self.pool.is_empty()),
            ("/policies", !self.policies.is_empty()),
            ("/http/filters", !self.http.filters.is_empty()),
        ];
        for (pointer, _) in own.into_iter().filter(|(_, is_set)| self.sites_only && *is_set) {
            errors.at(pointer, "not_allowed", || {
                message!(
                    "virtual_server.not_for_sites",
                    "is not allowed with sites_only, because it would not apply to sites; set it on the \
                     sites, or use site_policies for rules and filters that all sites share"
                )
            });
        }
    }
}
