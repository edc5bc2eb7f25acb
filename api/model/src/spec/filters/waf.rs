//! Settings of the web application firewall.

use super::FilterSettings;
use crate::base::kind::Kind;
use crate::base::limits::{WAF_BODY_MAX_BYTES, WAF_UPLOAD_MAX_BYTES};
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;
use crate::spec::security::validate_words;

/// Inspects requests with a WAF rule set.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Waf {
    /// Name of the WAF rule set.
    pub rule_set: String,
    /// Whether matching requests are only recorded, or blocked.
    #[field(default)]
    pub mode: WafMode,
    /// CRS paranoia level. Higher levels catch more attacks, with more false positives. If omitted, the rule set
    /// decides; the CRS default is 1.
    #[field(range = 1..=4)]
    pub paranoia_level: Option<u8>,
    /// A higher paranoia level (up to 4), whose matches are recorded but never block. Requires `paranoia_level`.
    pub shadow_paranoia_level: Option<u8>,
    /// Anomaly score at which a request is blocked. If omitted, the rule set decides; the CRS default is 5, which is
    /// one critical match.
    #[field(range = 1..=100_000)]
    pub threshold: Option<u32>,
    /// Request methods that CRS accepts (up to 64). If empty, the rule set decides; the CRS default is GET, HEAD, POST and
    /// OPTIONS.
    #[field(omit_default)]
    pub allowed_methods: Vec<String>,
    /// How much of a request body is inspected, in bytes, not counting the files in a multipart form.
    #[field(default = 128 << 10, range = 1_024..=WAF_BODY_MAX_BYTES)]
    pub body_max_bytes: u32,
    /// How much of a multipart body is buffered, in bytes, including uploaded files.
    #[field(default = 8 << 20, range = 1_024..=WAF_UPLOAD_MAX_BYTES)]
    pub upload_max_bytes: u32,
    /// What happens in `block` mode to a body above either limit.
    #[field(default)]
    pub on_large_body: OnLargeBody,
    /// How much of a text, HTML, XML or JSON response is buffered and inspected, in bytes. With 0, only its status and
    /// headers are inspected.
    #[field(default, range = 0..=WAF_BODY_MAX_BYTES)]
    pub response_max_bytes: u32,
    /// Parameters and headers whose values are never recorded (up to 64), in addition to cookies and names such as
    /// `password` and `token`.
    #[field(omit_default)]
    pub masked_parameters: Vec<String>,
}

/// What the WAF does with a request that its rules reject.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WafMode {
    /// Requests are not inspected.
    Off,
    /// The request is recorded and forwarded.
    #[default]
    Detect,
    /// The request is recorded and blocked.
    Block,
}

/// What happens to a request body that is too large to inspect.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnLargeBody {
    /// The request gets 413.
    #[default]
    Reject,
    /// The beginning is inspected, and the rest is forwarded uninspected.
    InspectPrefix,
}

impl FilterSettings for Waf {
    fn validate(&self, errors: &mut FieldErrors) {
        validate::name(errors, "rule_set", &self.rule_set);
        let level = self.paranoia_level.unwrap_or(1);
        if let Some(shadow) = self.shadow_paranoia_level {
            errors.range("shadow_paranoia_level", shadow, level.min(4), 4);
            errors.require(self.paranoia_level.is_some(), "paranoia_level", "required", || {
                message!("waf.shadow_needs_level", "is required when shadow_paranoia_level is set")
            });
        }
        validate_words(errors, "allowed_methods", &self.allowed_methods);
        let mut letters = self.allowed_methods.iter().flat_map(|it| it.bytes());
        errors.require(
            letters.all(|it| it.is_ascii_uppercase() || it == b'-'),
            "allowed_methods",
            "invalid_value",
            || message!("waf.invalid_method", "must list methods in uppercase, one per entry"),
        );
        validate_words(errors, "masked_parameters", &self.masked_parameters);
    }

    fn visit_references(&self, visit: &mut dyn FnMut(&str, Kind, &str)) {
        visit("/rule_set", Kind::WafRuleSet, &self.rule_set);
    }
}
