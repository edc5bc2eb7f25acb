//! The files and URLs that a region loads networks from.

use std::collections::BTreeMap;

use super::Cidr;
use crate::base::limits::REGION_CIDR_MAX_COUNT;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::filters::error_pages::validate_file;
use crate::spec::jwt_provider::validate_url;
use crate::spec::tls::validate_ca_pem;

/// A published list of networks: plain text with one network per line, CSV with the network in the first column, or JSON.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RegionSource {
    /// HTTP or HTTPS URL of the list. Set either this or `file`.
    pub url: Option<String>,
    /// Absolute path of the list. It must exist on every node, below a directory that `filters.allowed_directories` in
    /// `node.toml` lists.
    pub file: Option<String>,
    /// CA certificates that verify the server, in PEM format. If omitted, the system's CAs are used.
    pub ca_pem: Option<String>,
    /// In a JSON list, the names of the fields that hold the networks, at any depth. If empty, all fields are searched.
    #[field(omit_default, count = 0..=16)]
    pub json_fields: Vec<String>,
    /// In a JSON list, selects the objects that have all these string values, such as `service: CLOUDFRONT`.
    #[field(omit_default, count = 0..=16)]
    pub json_match: BTreeMap<String, String>,
}

/// The last good content of a region's sources.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadedNetworks {
    /// Identifies the `sources` that the networks came from.
    #[field(length = 1..=64)]
    pub sources_digest: String,
    /// Networks in CIDR notation.
    #[field(count = 1..=REGION_CIDR_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub cidrs: Vec<Cidr>,
}

impl RegionSource {
    /// The path or URL, for messages. The query is left out, because it may hold a license key.
    pub fn location(&self) -> &str {
        let url = self.url.as_deref().and_then(|url| url.split('?').next());
        url.or(self.file.as_deref()).unwrap_or_default()
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        match (&self.url, &self.file) {
            (Some(url), None) => validate_url(errors, "url", url),
            (None, Some(file)) => validate_file(errors, file),
            _ => errors.push(
                "url",
                "invalid_value",
                message!("region.url_or_file", "exactly one of url and file must be set"),
            ),
        }
        if let Some(pem) = &self.ca_pem {
            let is_https = self.url.as_deref().is_some_and(|url| url.starts_with("https://"));
            errors.require(is_https, "ca_pem", "not_allowed", || {
                message!(
                    "field.requires_https",
                    "is only allowed when {field} is an https URL",
                    field = "url"
                )
            });
            validate_ca_pem(errors, "ca_pem", pem);
        }
    }
}
