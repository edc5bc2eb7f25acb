//! Allow and deny lists of TLS server names and HTTP hosts, for the kernel modes.

use super::passthrough::is_server_name;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

const NAME_MAX_COUNT: usize = 1_024;
/// The XDP program keeps this many labels of a name.
const LABEL_MAX_COUNT: usize = 8;

/// Filters TCP connections by the server name (SNI) in their TLS handshake, or the `Host` of their first HTTP/1 request.
/// Refused connections are reset.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerNames {
    /// The only names that are accepted. `*.example.com` matches all subdomains, but not `example.com`. If empty, all
    /// names outside `deny` are accepted.
    #[field(omit_default, count = 0..=NAME_MAX_COUNT)]
    pub allow: Vec<String>,
    /// Names that are refused, even if `allow` matches them.
    #[field(omit_default, count = 0..=NAME_MAX_COUNT)]
    pub deny: Vec<String>,
    /// What happens to a connection that shows no name, such as TLS to an IP address, or another protocol.
    pub on_missing: MissingServerName,
}

/// What happens to a connection without a server name.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MissingServerName {
    /// It is reset.
    #[default]
    Deny,
    /// It is forwarded.
    Allow,
}

impl ServerNames {
    /// Whether connections without a name are forwarded.
    pub fn allows_missing(&self) -> bool {
        self.on_missing == MissingServerName::Allow
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        for (field, names) in [("allow", &self.allow), ("deny", &self.deny)] {
            errors.within(field, |errors| {
                for (index, name) in names.iter().enumerate().take(NAME_MAX_COUNT) {
                    let is_name = is_server_name(name) || name.parse::<std::net::Ipv4Addr>().is_ok();
                    let fits = is_name && name.split('.').count() <= LABEL_MAX_COUNT;
                    errors.require(fits, index, "invalid_server_name", || {
                        message!(
                            "virtual_server.invalid_listed_name",
                            "must be a hostname of up to 8 labels, such as www.example.com or *.example.com, without a \
                             port; use Punycode (xn--…) for international names"
                        )
                    });
                }
            });
        }
    }
}
