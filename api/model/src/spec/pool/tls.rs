//! TLS to the members of a pool.

use super::PoolSpec;
use super::dns::DnsRecord;
use crate::base::kind::Kind;
use crate::base::resource::Reference;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::encoding::pem::Content;
use crate::message;
use crate::spec::tls::suite::{self, CipherSuite, KeyExchangeGroup};
use crate::spec::tls::{TlsVersion, is_server_name, tidy_pem, validate_ca_pem, validate_versions};

/// TLS settings for connections to a pool's members. They apply to `http`, `https`, `tcp` and `tls` virtual servers,
/// and to monitors without their own `port` or `encryption`.
/// With `tls_passthrough`, the client's own TLS is forwarded instead.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct PoolTls {
    /// Whether to verify member certificates. A certificate must be valid, match the server name and be issued by a
    /// trusted CA. If false, anything that responds at a member's address is trusted.
    #[field(default = true)]
    pub verify: bool,
    /// Whether a member's certificate must match the server name. If false, any valid certificate from the CAs in
    /// `ca_pem` is accepted, which requires `ca_pem`.
    #[field(default = true, since = OPERATIONS)]
    pub verify_name: bool,
    /// CA certificates used to verify members, in PEM format (up to 64 certificates and 256 KiB). Requires `verify`. If
    /// omitted, the node's system trust store is used.
    pub ca_pem: Option<String>,
    /// Server name to send (SNI, RFC 6066 §3) and to verify in member certificates: a DNS name or an IP address. If
    /// omitted, it is the host name in `dns_members` when all members come from that one name (not through SRV), and
    /// each member's address otherwise.
    pub server_name: Option<String>,
    /// Whether to use each request's host, after rewriting, as the server name. `tls` virtual servers use the client's
    /// SNI. Connections and TLS sessions are reused only for the same name. `server_name` still applies to health
    /// checks and to clients that send no DNS name.
    #[field(since = OPERATIONS)]
    pub server_name_from_host: bool,
    /// Name of the certificate to present to members that request one (mutual TLS, mTLS). If omitted, none is
    /// presented.
    pub client_certificate: Option<String>,
    /// Minimum TLS version.
    #[field(default = TlsVersion::Tls12)]
    pub min_version: TlsVersion,
    /// Maximum TLS version.
    #[field(default = TlsVersion::Tls13)]
    pub max_version: TlsVersion,
    /// Cipher suites offered to members, by IANA name, in order of preference. Each enabled TLS version needs at least
    /// one. If empty, all supported suites are offered.
    #[field(omit_default)]
    pub cipher_suites: Vec<CipherSuite>,
    /// Key exchange groups offered to members, by IANA name, in order of preference. TLS 1.3 sends a key share for the
    /// first group, so a member that wants another costs an extra round trip. Each enabled TLS version needs at least
    /// one. If empty, `x25519`, `secp256r1`, `secp384r1` and `X25519MLKEM768` are offered.
    #[field(omit_default)]
    pub key_exchange_groups: Vec<KeyExchangeGroup>,
}

impl PoolTls {
    pub(super) fn tidy(&mut self) {
        if let Some(pem) = &mut self.ca_pem {
            tidy_pem(pem, Content::Certificate);
        }
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        if let Some(pem) = &self.ca_pem {
            validate_ca_pem(errors, "ca_pem", pem);
            errors.require(self.verify, "ca_pem", "not_allowed", || {
                message!(
                    "field.requires_value",
                    "is only allowed when {field} is {value}",
                    field = "verify",
                    value = true
                )
            });
        }
        // Anyone can get a certificate from a public CA, so the chain alone would prove nothing.
        errors.require(self.verify_name || self.ca_pem.is_some(), "verify_name", "not_allowed", || {
            message!(
                "pool.verify_name_needs_ca",
                "can only be false when ca_pem is set; otherwise any publicly trusted certificate \
                 would be accepted"
            )
        });
        if let Some(name) = &self.server_name {
            errors.require(is_server_name(name), "server_name", "invalid_server_name", || {
                if name.contains('$') {
                    return message!(
                        "pool.server_name_is_template",
                        "must not contain variables; to send the request's host, set \
                         server_name_from_host to true"
                    );
                }
                message!(
                    "field.invalid_server_name",
                    "must be an IP address or a DNS name without a trailing dot"
                )
            });
        }
        validate_versions(errors, self.min_version, self.max_version);
        let versions = (self.min_version, self.max_version);
        suite::validate(errors, (&self.cipher_suites, &self.key_exchange_groups), versions);
    }

    pub(super) fn references(&self) -> impl Iterator<Item = Reference> + '_ {
        let name = self.client_certificate.iter();
        name.map(|name| Reference::new("/spec/tls/client_certificate", Kind::Certificate, name))
    }
}

impl PoolSpec {
    /// The TLS of its members, with the name that they are asked for where that follows from the pool.
    pub fn member_tls(&self) -> Option<PoolTls> {
        let mut tls = self.tls.clone()?;
        if tls.server_name.is_none()
            && self.members.is_empty()
            && let [first, others @ ..] = &self.dns_members[..]
            && self.dns_members.iter().all(|member| member.record == DnsRecord::Address)
            && others.iter().all(|member| member.host.eq_ignore_ascii_case(&first.host))
        {
            tls.server_name = Some(first.host.trim_end_matches('.').to_ascii_lowercase());
        }
        Some(tls)
    }
}

#[cfg(test)]
mod tests;
