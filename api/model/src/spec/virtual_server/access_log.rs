//! What of a virtual server's requests is written to the access log of the nodes, and how much of it.
//!
//! Where the log goes and what a record looks like is each node's own business: it stands in the
//! node's file.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::base::limits::{LOGGED_HEADER_MAX_COUNT, LOGGED_HEADER_NAME_MAX_BYTES};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::encoding::json;
use crate::message;

/// Access log settings. A plain `true` or `false` is shorthand for setting `enabled` and leaving the other fields at
/// their defaults.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct AccessLogSettings {
    /// Whether requests are written to the node's access log.
    #[field(default = true)]
    pub enabled: bool,
    /// Percentage of successful requests to log. Fractions such as 0.1 are allowed. Failed requests, which have a
    /// failure reason or a status of 500 or higher, are always logged.
    #[field(default = 100.0, range = 0.0..=100.0)]
    pub sample_percent: f64,
    /// Whether to log only failed requests.
    pub failures_only: bool,
    /// Names of the request headers to log. Other headers, including `authorization` and `cookie`, are not logged
    /// unless listed here. Values are truncated to 1,024 bytes, and only the first value of a repeated header is
    /// logged.
    #[field(omit_default, count = 0..=LOGGED_HEADER_MAX_COUNT)]
    pub request_headers: Vec<String>,
    /// Names of the response headers to log, as sent by the member. Values are handled as for `request_headers`.
    #[field(omit_default, count = 0..=LOGGED_HEADER_MAX_COUNT)]
    pub response_headers: Vec<String>,
}

impl From<bool> for AccessLogSettings {
    fn from(enabled: bool) -> Self {
        Self { enabled, ..Self::default() }
    }
}

impl AccessLogSettings {
    pub(crate) fn validate(&self, errors: &mut FieldErrors) {
        for (segment, names) in [
            ("request_headers", &self.request_headers),
            ("response_headers", &self.response_headers),
        ] {
            let mut seen = BTreeSet::new();
            errors.within(segment, |errors| {
                for (i, name) in names.iter().enumerate() {
                    errors.require(is_field_name(name), i, "invalid_header_name", || {
                        message!(
                            "virtual_server.invalid_header_name",
                            "must be a header name (an RFC 9110 token) of 1 to {max} characters",
                            max = LOGGED_HEADER_NAME_MAX_BYTES
                        )
                    });
                    errors.require(seen.insert(name.to_ascii_lowercase()), i, "duplicate", || {
                        message!("field.duplicate", "is a duplicate of an earlier entry")
                    });
                }
            });
        }
    }
}

/// RFC 9110 §5.1.
fn is_field_name(name: &str) -> bool {
    (1..=LOGGED_HEADER_NAME_MAX_BYTES).contains(&name.len())
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b))
}

/// Reads the settings, or the truth value that they were before.
pub(super) fn settings_or_bool<'de, D>(deserializer: D) -> Result<AccessLogSettings, D::Error>
where
    D: Deserializer<'de>,
{
    struct Either;

    impl<'de> Visitor<'de> for Either {
        type Value = AccessLogSettings;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(json::OBJECT_OR_BOOLEAN)
        }

        fn visit_bool<E>(self, enabled: bool) -> Result<Self::Value, E> {
            Ok(enabled.into())
        }

        fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
            AccessLogSettings::deserialize(MapAccessDeserializer::new(map))
        }
    }

    deserializer.deserialize_any(Either)
}

#[cfg(test)]
mod tests;
