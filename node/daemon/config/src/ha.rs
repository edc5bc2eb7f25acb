//! The `[ha]` section of `node.toml`: failover hooks.
//!
//! Invariant: hooks are set here and never through the API. Otherwise anyone who may edit a traffic group could run
//! any program on the nodes.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use ballast_ha::hooks::HookTiming;
use hyper::Uri;
use serde::Deserialize;

const HOOK_TIMEOUT_S: RangeInclusive<u64> = 1..=600;
const HOOK_REPEAT_MAX_S: u64 = 86_400;

/// The section as written.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HaConfig {
    /// The program to run; empty for none.
    pub hook_program: PathBuf,
    /// The webhook to call; empty for none.
    pub hook_url: String,
    /// Request headers for the webhook, one per line.
    pub hook_headers_file: Option<PathBuf>,
    /// CA certificates for the webhook; none: the system's.
    pub hook_ca_file: Option<PathBuf>,
    hook_timeout_s: u64,
    hook_repeat_s: u64,
}

impl Default for HaConfig {
    fn default() -> Self {
        Self {
            hook_program: PathBuf::new(),
            hook_url: String::new(),
            hook_headers_file: None,
            hook_ca_file: None,
            hook_timeout_s: 60,
            hook_repeat_s: 0,
        }
    }
}

impl HaConfig {
    /// The time limits of failover hooks.
    pub fn hook_timing(&self) -> HookTiming {
        HookTiming {
            timeout: Duration::from_secs(self.hook_timeout_s),
            repeat_interval: (self.hook_repeat_s > 0)
                .then(|| Duration::from_secs(self.hook_repeat_s)),
        }
    }

    /// A message for each invalid setting.
    pub fn faults(&self) -> Vec<String> {
        let is_url = self.hook_url.parse::<Uri>().is_ok_and(|url| {
            matches!(url.scheme_str(), Some("http" | "https"))
                && url.authority().is_some_and(|it| !it.as_str().contains('@'))
        });
        let has_files = self.hook_headers_file.is_some() || self.hook_ca_file.is_some();
        let checks = [
            (
                self.hook_program.as_os_str().is_empty() || self.hook_program.is_absolute(),
                "ha.hook_program: must be an absolute path",
            ),
            (
                self.hook_url.is_empty() || is_url,
                "ha.hook_url: must be an http or https URL; put credentials in \
                 ha.hook_headers_file",
            ),
            (
                !self.hook_url.is_empty() || !has_files,
                "ha.hook_url: is required when ha.hook_headers_file or ha.hook_ca_file is set",
            ),
            (
                HOOK_TIMEOUT_S.contains(&self.hook_timeout_s),
                "ha.hook_timeout_s: must be between 1 and 600",
            ),
            (self.hook_repeat_s <= HOOK_REPEAT_MAX_S, "ha.hook_repeat_s: must be at most 86400"),
        ];
        checks.into_iter().filter(|(holds, _)| !holds).map(|(_, fault)| fault.to_owned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_invalid_setting_is_named() {
        for (text, key) in [
            ("hook_program = 'move-ip'", "ha.hook_program"),
            ("hook_url = 'ftp://example.test/'", "ha.hook_url"),
            ("hook_url = 'https://user:secret@example.test/'", "ha.hook_url"),
            ("hook_ca_file = '/ca.pem'", "ha.hook_url"),
            ("hook_timeout_s = 0", "ha.hook_timeout_s"),
            ("hook_repeat_s = 86401", "ha.hook_repeat_s"),
        ] {
            let faults = toml::from_str::<HaConfig>(text).unwrap().faults();
            assert!(faults.len() == 1 && faults[0].starts_with(key), "{text}: {faults:?}");
        }
    }
}
