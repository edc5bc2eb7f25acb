//! Health checks for directory servers.

use super::validate_name;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;

/// Settings for an LDAP health check.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct LdapProbe {
    /// Distinguished name (DN) to bind as (1 to 2,048 bytes). Requires the monitor's `password`. If omitted, the bind
    /// is anonymous.
    pub bind_dn: Option<String>,
    /// DN of an entry that must be readable after the bind, such as `dc=example,dc=com` (1 to 2,048 bytes). If omitted,
    /// only the bind is checked.
    pub entry_dn: Option<String>,
}

impl LdapProbe {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        validate_name(errors, "bind_dn", self.bind_dn.as_deref(), 2_048);
        validate_name(errors, "entry_dn", self.entry_dn.as_deref(), 2_048);
    }
}
