//! WAF rule sets. The API server unpacks and compiles them, because this crate also runs in browsers.

use std::collections::BTreeMap;

use crate::base::kind::Kind;
use crate::base::limits::{WAF_FILE_MAX_COUNT, WAF_RULE_SET_MAX_BYTES};
use crate::base::resource::Spec;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// SecLang (ModSecurity) rule files for the `waf` filter, such as the OWASP Core Rule Set (CRS).
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WafRuleSetSpec {
    /// The contents of the rule files (`.conf`) and their data files, by relative path. Together they can have up to 4
    /// MiB.
    #[field(count = 0..=WAF_FILE_MAX_COUNT)]
    pub files: BTreeMap<String, String>,
    /// A `.tar.gz` release archive, in Base64. Write-only: its rule and data files are added to `files`. They replace
    /// stored files with the same paths, and a CRS release replaces the previous one.
    pub archive: Option<String>,
}

impl WafRuleSetSpec {
    /// Whether a file of an uploaded folder or archive belongs in a rule set. Releases also contain tests and tools.
    pub fn is_wanted(path: &str) -> bool {
        let is_skipped = |part: &str| {
            part.starts_with('.') || ["docs", "regex-assembly", "tests", "util"].contains(&part)
        };
        let endings = [".conf", ".data", ".txt", ".mapping", "crs-setup.conf.example"];
        !path.split('/').any(is_skipped) && endings.iter().any(|it| path.ends_with(it))
    }

    /// Whether a file is one of the CRS rule files that the next release replaces, and not a user's own.
    pub fn is_from_release(path: &str) -> bool {
        let name = path.rsplit('/').next().unwrap_or(path);
        let is_rules = name.starts_with("REQUEST-9") || name.starts_with("RESPONSE-9");
        (is_rules && !name.ends_with("-CRS.conf"))
            || (path.starts_with("rules/") && name.ends_with(".data"))
            || name == "crs-setup.conf.example"
    }

    /// The text of a file, with LF line endings. Bytes that are not UTF-8 are only accepted in comments.
    pub fn decode(bytes: &[u8]) -> Option<String> {
        let is_readable =
            |line: &[u8]| line.trim_ascii_start().starts_with(b"#") || str::from_utf8(line).is_ok();
        let lossy = || {
            bytes.split(|it| *it == b'\n').all(is_readable).then(|| String::from_utf8_lossy(bytes))
        };
        Some(crate::encoding::json::decode(bytes).ok().or_else(lossy)?.replace("\r\n", "\n"))
    }

    /// The total size of the files.
    pub fn size_bytes(&self) -> usize {
        self.files.values().map(String::len).sum()
    }
}

impl Spec for WafRuleSetSpec {
    const KIND: Kind = Kind::WafRuleSet;

    fn check_rules(&self, errors: &mut FieldErrors) {
        errors.length("files", self.size_bytes(), 0, WAF_RULE_SET_MAX_BYTES);
        let has_rules = self.archive.is_some() || self.files.keys().any(|it| it.ends_with(".conf"));
        errors.require(has_rules, "files", "required", || {
            message!("waf.no_rule_file", "must contain a rule file, whose name ends in .conf")
        });
        // Windows editors add this ending.
        if let Some(path) = self.files.keys().find(|it| it.ends_with(".conf.txt")) {
            let message = message!(
                "waf.misnamed_file",
                "would not load {path}; its name must end in .conf",
                path
            );
            errors.push("files", "invalid_value", message);
        }
        let is_valid = |path: &String| {
            path.len() <= 255
                && !path.contains(|it: char| it.is_control() || it == '\\')
                && path.split('/').all(|part| !["", ".", ".."].contains(&part))
        };
        errors.require(self.files.keys().all(is_valid), "files", "invalid_value", || {
            message!(
                "waf.invalid_path",
                "must use relative paths of up to 255 bytes, such as rules/own.conf"
            )
        });
    }
}
