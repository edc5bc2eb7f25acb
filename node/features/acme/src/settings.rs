//! The `[acme]` section of `node.toml`: the DNS providers for dns-01 challenges.
//!
//! Invariant: the API refers to a program only by name, never by path. Otherwise anyone who may change the
//! configuration could run arbitrary programs.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use ballast_model::{FieldErrors, validate};
use hickory_proto::rr::Name;
use hickory_proto::rr::rdata::tsig::TsigAlgorithm;
use serde::Deserialize;

/// The valid range of the hook timeout, in seconds.
const HOOK_TIMEOUT_S: RangeInclusive<u64> = 1..=600;

/// The section as written in the file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AcmeSection {
    dns_hooks: BTreeMap<String, PathBuf>,
    rfc2136: BTreeMap<String, Rfc2136Server>,
    dns_hook_timeout_s: u64,
}

/// A name server that accepts dynamic updates (RFC 2136).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rfc2136Server {
    /// The zone's primary server, as `host:port`.
    pub server: String,
    /// The name of the TSIG key.
    pub(crate) key_name: String,
    /// Its algorithm.
    #[serde(default)]
    pub(crate) key_algorithm: KeyAlgorithm,
    /// A file with its secret in base64.
    pub(crate) key_secret_file: PathBuf,
    /// Where all TXT records are created, if `_acme-challenge` names are CNAMEs to it on another server.
    pub(crate) record_name: Option<String>,
}

/// The algorithm of a TSIG key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum KeyAlgorithm {
    /// HMAC-SHA256.
    #[default]
    #[serde(rename = "hmac-sha256")]
    Sha256,
    /// HMAC-SHA384.
    #[serde(rename = "hmac-sha384")]
    Sha384,
    /// HMAC-SHA512.
    #[serde(rename = "hmac-sha512")]
    Sha512,
}

impl From<KeyAlgorithm> for TsigAlgorithm {
    fn from(algorithm: KeyAlgorithm) -> Self {
        match algorithm {
            KeyAlgorithm::Sha256 => Self::HmacSha256,
            KeyAlgorithm::Sha384 => Self::HmacSha384,
            KeyAlgorithm::Sha512 => Self::HmacSha512,
        }
    }
}

impl Rfc2136Server {
    /// The validation errors, each prefixed with its key.
    fn faults(&self) -> impl Iterator<Item = &'static str> {
        let has_port = self.server.rsplit_once(':').is_some_and(|(host, port)| {
            !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port != 0)
        });
        let is_name = |name: &str| !name.is_empty() && Name::from_ascii(name).is_ok();
        let checks = [
            (has_port, "server: must be host:port"),
            (is_name(&self.key_name), "key_name: must be a DNS name"),
            (self.key_secret_file.is_absolute(), "key_secret_file: must be an absolute path"),
            (self.record_name.as_deref().is_none_or(is_name), "record_name: must be a DNS name"),
        ];
        checks.into_iter().filter(|(holds, _)| !holds).map(|(_, fault)| fault)
    }
}

/// The node's ACME settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcmeConfig {
    /// Programs that create and delete DNS records, keyed by the names that accounts refer to.
    pub dns_hooks: BTreeMap<String, PathBuf>,
    /// Name servers that accept dynamic updates. Their names share one namespace with those of the programs.
    pub(crate) rfc2136: BTreeMap<String, Rfc2136Server>,
    /// Timeout for one hook run or DNS update.
    pub(crate) dns_hook_timeout: Duration,
}

impl Default for AcmeSection {
    fn default() -> Self {
        Self { dns_hooks: BTreeMap::new(), rfc2136: BTreeMap::new(), dns_hook_timeout_s: 60 }
    }
}

impl Default for AcmeConfig {
    fn default() -> Self {
        AcmeSection::default().resolve()
    }
}

impl AcmeSection {
    /// A message for each invalid setting.
    pub fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        for (name, program) in &self.dns_hooks {
            let mut errors = FieldErrors::default();
            validate::name(&mut errors, name, name);
            let errors = errors.into_vec().into_iter();
            faults.extend(errors.map(|error| format!("acme.dns_hooks.{name}: {}", error.message)));
            if !program.is_absolute() {
                faults.push(format!("acme.dns_hooks.{name}: must be an absolute path"));
            }
        }
        for (name, server) in &self.rfc2136 {
            let mut errors = FieldErrors::default();
            validate::name(&mut errors, name, name);
            let errors = errors.into_vec().into_iter();
            faults.extend(errors.map(|error| format!("acme.rfc2136.{name}: {}", error.message)));
            if self.dns_hooks.contains_key(name) {
                faults.push(format!(
                    "acme.rfc2136.{name}: the name is already used in acme.dns_hooks"
                ));
            }
            faults.extend(server.faults().map(|fault| format!("acme.rfc2136.{name}.{fault}")));
        }
        if !HOOK_TIMEOUT_S.contains(&self.dns_hook_timeout_s) {
            faults.push("acme.dns_hook_timeout_s: must be between 1 and 600".to_owned());
        }
        faults
    }

    /// The settings, with their defaults.
    pub fn resolve(self) -> AcmeConfig {
        AcmeConfig {
            dns_hooks: self.dns_hooks,
            rfc2136: self.rfc2136,
            dns_hook_timeout: Duration::from_secs(self.dns_hook_timeout_s),
        }
    }
}
