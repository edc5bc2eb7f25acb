//! A virtual server's WAF exclusions and automatic bans.

use crate::base::limits::{BAN_MAX_S, WAF_EXCLUSION_MAX_COUNT};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::policy::Cidr;
use crate::spec::virtual_server::{Protocol, VirtualServerSpec};

const LIST_MAX_COUNT: usize = 64;

/// WAF exclusions and automatic bans.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SecuritySettings {
    /// False positives that the WAF ignores. They apply to the `waf` filters of the virtual server and of its rules.
    #[field(omit_default, count = 0..=WAF_EXCLUSION_MAX_COUNT)]
    pub waf_exclusions: Vec<WafExclusion>,
    /// Bans repeat offenders on all nodes.
    pub auto_ban: Option<Box<AutoBan>>,
    /// Networks that are never banned or challenged. Trusted proxies are never banned either.
    #[field(omit_default, count = 0..=1_024)]
    #[schema(value_type = Vec<String>)]
    pub exempt_sources: Vec<Cidr>,
    /// Whether the Prometheus metrics include the ten most blocked sources, paths and JA4 fingerprints. Everyone who can
    /// read the metrics then sees them.
    #[field(omit_default)]
    pub export_top_lists: bool,
}

/// Stops WAF rules from inspecting a parameter or a request. It needs `rule_ids`, `target` or both.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WafExclusion {
    /// IDs of the rules. If empty, all rules skip the target.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub rule_ids: Vec<u32>,
    /// A SecLang target, such as `ARGS:text` or `REQUEST_COOKIES:/^_ga/`. If omitted, the rules do not run at all.
    #[field(length = 1..=2_048)]
    pub target: Option<String>,
    /// Only for this host name.
    pub host: Option<String>,
    /// Only for this path. `*` matches one segment, and a final `**` matches the rest.
    pub path: Option<String>,
}

/// Bans an IPv4 address or an IPv6 /64 network that exceeds one of the limits. Set at least one.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AutoBan {
    /// Requests that the WAF may block within the window.
    #[field(range = 1..=1_000_000)]
    pub waf_blocks: Option<u32>,
    /// Requests and connections that rate limits and `source_limits` may refuse within the window.
    #[field(range = 1..=1_000_000)]
    pub rate_limit_hits: Option<u32>,
    /// Failed logins within the window, at an authentication filter or at one of `login_paths`.
    #[field(range = 1..=1_000_000)]
    pub login_failures: Option<u32>,
    /// Paths to which the application's login form is posted (up to 64). `*` matches one segment, and a final `**`
    /// the rest of the path. A path that names a script, such as `/login.php`, also covers the paths below it.
    #[field(omit_default)]
    pub login_paths: Vec<String>,
    /// Response statuses that mean a failed login at these paths. Use 200 if the application shows the form again.
    #[field(default = vec![401, 403], count = 1..=LIST_MAX_COUNT, range = 200..=599)]
    pub login_failure_statuses: Vec<u16>,
    /// The window for the limits, in seconds.
    #[field(default = 60, range = 1..=86_400)]
    pub window_s: u32,
    /// How long a ban lasts, in seconds.
    #[field(default = 600, range = 1..=BAN_MAX_S)]
    pub duration_s: u32,
}

impl SecuritySettings {
    /// Whether nothing is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Adds an exclusion unless it is covered already, and removes those that it covers. Returns whether it was added.
    pub fn add_exclusion(&mut self, exclusion: WafExclusion) -> bool {
        let is_new = !self.waf_exclusions.iter().any(|known| known.covers(&exclusion));
        if is_new {
            self.waf_exclusions.retain(|known| !exclusion.covers(known));
            self.waf_exclusions.push(exclusion);
        }
        is_new
    }
}

impl VirtualServerSpec {
    /// The networks that bans do not apply to: trusted proxies and `security.exempt_sources`.
    pub fn never_banned(&self) -> impl Iterator<Item = Cidr> {
        let senders = self.accept_proxy_protocol.iter().flat_map(|it| &it.trusted_sources);
        senders.chain(&self.http.trusted_proxies).chain(&self.security.exempt_sources).copied()
    }

    pub(crate) fn validate_security(&self, errors: &mut FieldErrors) {
        let SecuritySettings { waf_exclusions, auto_ban, .. } = &self.security;
        validate(waf_exclusions, auto_ban.as_deref(), errors);
        if auto_ban.is_some() {
            let fits = !self.mode.forwards_packets() && self.protocol != Protocol::Udp;
            errors.require(fits, "auto_ban", "not_allowed", || {
                message!(
                    "security.needs_connections",
                    "is not allowed for UDP or in kernel modes, where source addresses can be spoofed"
                )
            });
        }
    }
}

/// Checks the settings that virtual servers and sites have in common.
pub(crate) fn validate(
    waf_exclusions: &[WafExclusion],
    auto_ban: Option<&AutoBan>,
    errors: &mut FieldErrors,
) {
    errors.within("waf_exclusions", |errors| {
        for (index, exclusion) in waf_exclusions.iter().enumerate().take(WAF_EXCLUSION_MAX_COUNT) {
            errors.within(index, |errors| exclusion.validate(errors));
        }
    });
    if let Some(auto_ban) = auto_ban {
        errors.within("auto_ban", |errors| auto_ban.validate(errors));
    }
}

impl WafExclusion {
    /// Whether it excludes everything that `other` does.
    pub fn covers(&self, other: &Self) -> bool {
        let covers =
            |own: &Option<String>, other: &Option<String>, test: fn(&str, &str) -> bool| {
                own.as_ref().is_none_or(|own| other.as_ref().is_some_and(|other| test(own, other)))
            };
        let has_rules = !other.rule_ids.is_empty()
            && other.rule_ids.iter().all(|id| self.rule_ids.contains(id));
        (self.rule_ids.is_empty() || has_rules)
            && covers(&self.target, &other.target, str::eq_ignore_ascii_case)
            && covers(&self.host, &other.host, str::eq_ignore_ascii_case)
            && covers(&self.path, &other.path, |own, other| {
                path_matches(own, other.as_bytes())
                    && (own.ends_with("/**") || !other.ends_with("/**"))
            })
    }

    fn validate(&self, errors: &mut FieldErrors) {
        errors.require(
            !self.rule_ids.is_empty() || self.target.is_some(),
            "rule_ids",
            "required",
            || message!("waf.exclusion_too_wide", "is required unless target is set"),
        );
        errors.require(self.host.as_deref().is_none_or(is_host), "host", "invalid_value", || {
            message!(
                "waf.invalid_host",
                "must be one host name, without a scheme, port or wildcard"
            )
        });
        validate_paths(errors, "path", self.path.as_slice());
    }
}

impl AutoBan {
    fn validate(&self, errors: &mut FieldErrors) {
        let limits = [
            ("waf_blocks", self.waf_blocks),
            ("rate_limit_hits", self.rate_limit_hits),
            ("login_failures", self.login_failures),
        ];
        errors.require(limits.iter().any(|it| it.1.is_some()), "waf_blocks", "required", || {
            message!(
                "security.needs_limit",
                "is required unless rate_limit_hits or login_failures is set"
            )
        });
        let counts_logins = self.login_paths.is_empty() || self.login_failures.is_some();
        errors.require(counts_logins, "login_failures", "required", || {
            message!("field.required", "is required")
        });
        validate_paths(errors, "login_paths", &self.login_paths);
    }
}

/// Whether `text` is valid as the `host` of an exclusion.
pub fn is_host(text: &str) -> bool {
    let others = if text.starts_with('[') && text.ends_with(']') { "[]:." } else { "-._" };
    (1..=253).contains(&text.len())
        && text.chars().all(|it| it.is_ascii_alphanumeric() || others.contains(it))
}

/// Whether a normalized path matches a pattern, in which `*` is one segment and a final `**` is the rest.
pub fn path_matches(pattern: &str, path: &[u8]) -> bool {
    let mut segments = path.split(|it| *it == b'/');
    for wanted in pattern.split('/') {
        if wanted == "**" {
            return true;
        }
        if !segments.next().is_some_and(|it| wanted == "*" || wanted.as_bytes() == it) {
            return false;
        }
    }
    segments.next().is_none()
}

pub(crate) fn validate_paths(errors: &mut FieldErrors, field: &str, paths: &[String]) {
    validate_words(errors, field, paths);
    let is_valid = |path: &String| {
        let mut segments = path.strip_suffix("/**").unwrap_or(path).split('/');
        path.starts_with('/') && segments.all(|it| it == "*" || !it.contains(['*', '?', '#']))
    };
    errors.require(paths.iter().all(is_valid), field, "invalid_value", || {
        message!(
            "security.invalid_path",
            "must be a path such as /login, /wiki/*/edit or /api/**, without a query"
        )
    });
}

pub(crate) fn validate_words(errors: &mut FieldErrors, field: &str, words: &[String]) {
    errors.count(field, words.len(), 0, LIST_MAX_COUNT);
    for word in words.iter().take(LIST_MAX_COUNT) {
        errors.length(field, word.len(), 1, 1_024);
    }
}
