//! TLS settings that a monitor uses instead of the pool's.

use super::MonitorKind;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::pool::tls::PoolTls;
use crate::spec::tls::{is_server_name, validate_ca_pem};

/// TLS settings for a monitor's probes, independent of the pool's.
#[settings]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ProbeEncryption {
    /// Whether and when TLS starts.
    #[field(default)]
    pub mode: EncryptionMode,
    /// Whether to verify member certificates. A certificate must be valid, match the server name and be issued by a
    /// trusted CA.
    #[field(default = true)]
    pub verify: bool,
    /// Whether a member's certificate must match the server name. If false, any valid certificate from the CAs in
    /// `ca_pem` is accepted, which requires `ca_pem`.
    #[field(default = true, omit_default)]
    pub verify_name: bool,
    /// CA certificates used to verify members, in PEM format (up to 64 certificates and 256 KiB). Requires `verify`. If
    /// omitted, the node's system trust store is used.
    pub ca_pem: Option<String>,
    /// Server name to send (SNI) and to verify: a DNS name or an IP address. If omitted, it is the member's host name in
    /// `dns_members` (not through SRV), and its address otherwise.
    pub server_name: Option<String>,
    /// Name of the certificate to present to members that request one (mutual TLS, mTLS). If omitted, none is
    /// presented.
    pub client_certificate: Option<String>,
}

/// Whether and when a probe starts TLS.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EncryptionMode {
    /// TLS from the start of the connection. Types `mysql` and `postgresql` negotiate it within their protocol instead.
    #[default]
    Tls,
    /// Upgrades a plain connection with STARTTLS, for types `smtp` and `ldap`. The probe fails if the server refuses.
    Starttls,
    /// No TLS, even if the pool uses it.
    None,
}

impl ProbeEncryption {
    /// The equivalent settings of a pool, or `None` for a plain connection.
    pub fn settings(&self) -> Option<PoolTls> {
        (self.mode != EncryptionMode::None).then(|| PoolTls {
            verify: self.verify,
            verify_name: self.verify_name,
            ca_pem: self.ca_pem.clone(),
            server_name: self.server_name.clone(),
            client_certificate: self.client_certificate.clone(),
            ..PoolTls::default()
        })
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors, kind: MonitorKind) {
        let (fits, mode) = match self.mode {
            EncryptionMode::Tls => (true, "tls"),
            EncryptionMode::Starttls => {
                (matches!(kind, MonitorKind::Ldap | MonitorKind::Smtp), "starttls")
            }
            EncryptionMode::None => (kind != MonitorKind::Tls, "none"),
        };
        errors.require(fits, "mode", "not_allowed", || {
            message!(
                "monitor.encryption_mode",
                "cannot be {mode} for type {kind}; use tls",
                mode,
                kind = kind.as_str()
            )
        });
        for (field, value) in [
            ("ca_pem", &self.ca_pem),
            ("server_name", &self.server_name),
            ("client_certificate", &self.client_certificate),
        ] {
            let is_unused = value.is_some() && self.mode == EncryptionMode::None;
            errors.require(!is_unused, field, "not_allowed", || {
                message!("monitor.requires_tls", "is not allowed when mode is none")
            });
        }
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
        errors.require(self.verify_name || self.ca_pem.is_some(), "verify_name", "not_allowed", || {
            message!(
                "pool.verify_name_needs_ca",
                "can only be false when ca_pem is set; otherwise any publicly trusted certificate \
                 would be accepted"
            )
        });
        if let Some(name) = &self.server_name {
            errors.require(is_server_name(name), "server_name", "invalid_server_name", || {
                message!(
                    "field.invalid_server_name",
                    "must be an IP address or a DNS name without a trailing dot"
                )
            });
        }
    }
}
