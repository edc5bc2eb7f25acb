//! The files and URLs that a region loads networks from.

use std::collections::BTreeMap;

use super::{Cidr, RegionSpec};
use crate::base::limits::REGION_CIDR_MAX_COUNT;
use crate::base::resource::Resource;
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
    /// HTTP or HTTPS URL of the list. Set either this or `file`. The query string may hold a key, so it is encrypted and
    /// returned as `?(secret)`. Send that back to keep it.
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
    /// Whether a list without networks is valid. If false, it is an error, and the last good list stays in effect.
    #[field(omit_default)]
    pub allow_empty: bool,
}

/// The last good content of a region's sources.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadedNetworks {
    /// Identifies the `sources` that the networks came from.
    #[field(length = 1..=64)]
    pub sources_digest: String,
    /// Networks in CIDR notation.
    #[field(count = 0..=REGION_CIDR_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub cidrs: Vec<Cidr>,
    /// The revision that the last refresh gave the region.
    #[field(omit_default)]
    pub refresh_revision: u64,
    /// The revision of the last edit before that refresh.
    #[field(omit_default)]
    pub edit_revision: u64,
}

impl Resource<RegionSpec> {
    /// The revision of the last change other than a refresh of the sources.
    pub fn edit_revision(&self) -> u64 {
        let refreshed = self.spec.loaded.as_ref().filter(|it| it.refresh_revision == self.revision);
        refreshed.map_or(self.revision, |it| it.edit_revision)
    }
}

impl RegionSpec {
    /// Whether both load the same lists, with the same query strings.
    pub fn has_same_sources(&self, other: &Self) -> bool {
        self.sources == other.sources && self.secrets_sealed == other.secrets_sealed
    }
}

impl RegionSource {
    /// Whether the URL has a placeholder for an encrypted query string.
    pub fn has_hidden_query(&self) -> bool {
        self.query().is_some_and(|it| it.starts_with("(secret"))
    }

    /// Whether the URL has a query string that is not encrypted yet.
    pub fn has_plain_query(&self) -> bool {
        self.query().is_some() && !self.has_hidden_query()
    }

    fn query(&self) -> Option<&str> {
        Some(self.url.as_ref()?.split_once('?')?.1)
    }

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
