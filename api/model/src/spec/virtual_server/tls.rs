//! TLS with the clients of a virtual server.

use std::collections::BTreeSet;

use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::encoding::pem::Content;
use crate::message;
use crate::spec::tls::suite::{self, CipherSuite, KeyExchangeGroup};
use crate::spec::tls::{TlsVersion, tidy_pem, validate_ca_pem, validate_pem, validate_versions};
use crate::spec::virtual_server::passthrough::validate_server_names;
use crate::spec::virtual_server::{Protocol, list_without_repeats};

/// Most protocols that a virtual server agrees to by ALPN.
const ALPN_PROTOCOL_MAX_COUNT: usize = 8;
/// Most groups of names with settings of their own.
const BY_NAME_MAX_COUNT: usize = 64;

/// TLS termination settings. Changes apply to new connections only.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct ServerTls {
    /// Minimum TLS version.
    #[field(default = TlsVersion::Tls12)]
    pub min_version: TlsVersion,
    /// Maximum TLS version.
    #[field(default = TlsVersion::Tls13)]
    pub max_version: TlsVersion,
    /// Cipher suites by IANA name, in order of preference. The first one that the client also offers is used. Each
    /// enabled TLS version needs at least one. If empty, all supported suites are enabled and the client's order
    /// applies.
    #[field(omit_default)]
    pub cipher_suites: Vec<CipherSuite>,
    /// Key exchange groups by IANA name. The client's order of preference applies. Each enabled TLS version needs at
    /// least one. If empty, `x25519`, `secp256r1`, `secp384r1` and `X25519MLKEM768` are enabled.
    #[field(omit_default)]
    pub key_exchange_groups: Vec<KeyExchangeGroup>,
    /// How to handle clients that request a server name (SNI) with no matching certificate.
    #[field(default = UnknownName::Default)]
    pub unknown_name: UnknownName,
    /// Client certificate authentication (mutual TLS, mTLS). If omitted, no client certificate is requested.
    pub client_auth: Option<ClientAuth>,
    /// ALPN protocols (RFC 7301) for protocol `tls`, such as `postgresql`, in order of preference (up to 8). The
    /// handshake fails if a client offers only other protocols. If empty, ALPN is not negotiated.
    #[field(omit_default)]
    pub alpn_protocols: Vec<String>,
    /// Separate TLS settings for specific server names. They are selected by SNI: exact names take precedence over
    /// wildcards, and longer wildcards over shorter ones.
    #[field(omit_default, count = 0..=BY_NAME_MAX_COUNT)]
    pub by_name: Vec<NamedTls>,
}

/// TLS settings for specific server names. With `https`, a request gets 421 if its host has different TLS settings than
/// those that its connection was established with.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct NamedTls {
    /// Server names that use these settings. The wildcard `*.example.com` matches every name that ends in
    /// `.example.com`. Each name can be listed only once.
    pub server_names: Vec<String>,
    /// Complete TLS settings for these names. Omitted fields take their defaults; nothing is inherited from the outer
    /// settings. `unknown_name` and `by_name` are not allowed here, and with protocol `tls`, `client_auth` must be the
    /// same for all names.
    #[schema(no_recursion)]
    pub tls: ServerTls,
}

/// How to handle clients that request a server name (SNI) with no matching certificate.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UnknownName {
    /// Serves the first certificate, as for clients that send no name.
    #[default]
    Default,
    /// Fails the handshake.
    Refuse,
}

/// Whether clients must present a certificate.
#[settings]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuthMode {
    /// A certificate is optional, but must be valid if presented.
    Optional,
    /// The handshake fails without a valid certificate.
    Required,
    /// A certificate is optional, and one from any CA is accepted. A certificate that fails verification gives the client
    /// no identity: members receive `X-Client-Verify: FAILED`, and the certificate in `X-Client-Unverified-Cert` (DER,
    /// base64-encoded).
    #[variant(since = OPERATIONS)]
    OptionalUnverified,
}

/// Client certificate authentication (mutual TLS, mTLS).
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct ClientAuth {
    /// Whether a client certificate is required or optional.
    pub mode: ClientAuthMode,
    /// CA certificates used to verify client certificates, in PEM format (up to 64 certificates and 256 KiB).
    pub ca_pem: String,
    /// Certificate revocation lists (CRLs, RFC 5280) of those CAs, in PEM format (up to 256 KiB). A certificate that no
    /// CRL covers is accepted. If a CRL has expired, all certificates that it covers are rejected.
    pub crl_pem: Option<String>,
    /// Whether to pass the client's identity to members in request headers. `X-Client-Verify` is `SUCCESS`, `NONE` or
    /// `FAILED`. If the certificate was verified, members also receive `X-Client-Subject`, `X-Client-Issuer`,
    /// `X-Client-Serial`, `X-Client-SAN`, `X-Client-Fingerprint` and `X-Client-Not-After`. Headers with these names
    /// sent by clients are always removed, and policies see the verified values.
    #[field(default = true)]
    pub identity_headers: bool,
}

impl ServerTls {
    pub(super) fn tidy(&mut self) {
        // Deeper ones are refused.
        let of_names = self.by_name.iter_mut().map(|named| &mut named.tls.client_auth);
        of_names.chain([&mut self.client_auth]).flatten().for_each(ClientAuth::tidy);
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors, protocol: Protocol) {
        self.validate_own(errors, protocol);
        let mut seen = BTreeSet::new();
        errors.within("by_name", |errors| {
            for (i, named) in self.by_name.iter().enumerate() {
                errors.within(i, |errors| named.validate(errors, protocol, self, &mut seen));
            }
        });
    }

    /// Checks what holds for clients whose name has no settings of its own.
    fn validate_own(&self, errors: &mut FieldErrors, protocol: Protocol) {
        let is_free = protocol == Protocol::Tls || self.alpn_protocols.is_empty();
        errors.require(is_free, "alpn_protocols", "not_allowed", || {
            message!(
                "virtual_server.alpn_fixed",
                "is not allowed with protocol {protocol}, which sets ALPN itself",
                protocol = protocol.as_str()
            )
        });
        let versions = (self.min_version, self.max_version);
        validate_versions(errors, self.min_version, self.max_version);
        suite::validate(errors, (&self.cipher_suites, &self.key_exchange_groups), versions);
        if !self.alpn_protocols.is_empty() {
            let (names, max_count) = (&self.alpn_protocols, ALPN_PROTOCOL_MAX_COUNT);
            list_without_repeats(errors, "alpn_protocols", names, max_count);
            errors.within("alpn_protocols", |errors| {
                for (i, name) in names.iter().enumerate() {
                    errors.require((1..=255).contains(&name.len()), i, "out_of_range", || {
                        message!(
                            "field.length_out_of_range",
                            "must be between {min} and {max} bytes long (got {length})",
                            min = 1,
                            max = 255,
                            length = name.len()
                        )
                    });
                }
            });
        }
        if let Some(auth) = &self.client_auth {
            errors.within("client_auth", |errors| auth.validate(errors));
        }
    }
}

impl ClientAuth {
    pub(crate) fn tidy(&mut self) {
        tidy_pem(&mut self.ca_pem, Content::Certificate);
        if let Some(pem) = &mut self.crl_pem {
            tidy_pem(pem, Content::RevocationList);
        }
    }

    pub(crate) fn validate(&self, errors: &mut FieldErrors) {
        validate_ca_pem(errors, "ca_pem", &self.ca_pem);
        if let Some(pem) = &self.crl_pem {
            validate_pem(errors, "crl_pem", pem, Content::RevocationList);
        }
    }
}

impl NamedTls {
    fn validate(
        &self,
        errors: &mut FieldErrors,
        protocol: Protocol,
        outer: &ServerTls,
        seen: &mut BTreeSet<String>,
    ) {
        validate_server_names(errors, &self.server_names, |name| seen.insert(name));
        errors.within("tls", |errors| {
            self.tls.validate_own(errors, protocol);
            let is_plain = self.tls.unknown_name == UnknownName::Default;
            errors.require(is_plain, "unknown_name", "not_allowed", || {
                message!("virtual_server.not_in_by_name", "is not allowed inside by_name")
            });
            // Over any other name they would come to the same members.
            let asks_alike = self.tls.client_auth == outer.client_auth;
            errors.require(protocol.is_http() || asks_alike, "client_auth", "not_allowed", || {
                message!(
                    "virtual_server.client_auth_differs",
                    "must be the same for all names with protocol {protocol}",
                    protocol = protocol.as_str()
                )
            });
            errors.require(self.tls.by_name.is_empty(), "by_name", "not_allowed", || {
                message!("virtual_server.not_in_by_name", "is not allowed inside by_name")
            });
        });
    }
}

#[cfg(test)]
mod tests;
