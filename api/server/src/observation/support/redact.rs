//! Redacts secrets from a support bundle.
//!
//! Invariant: every string in the configuration is hidden unless it is known to be harmless, so new fields are hidden
//! by default. The hidden strings are also scrubbed from everything else in the bundle.

use std::collections::{BTreeSet, HashSet};
use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

use aho_corasick::{AhoCorasick, MatchKind};
use ballast_model::{Cidr, Config, Kind, hex};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use serde_json::{Map, Value};

/// The placeholder for a secret.
const HIDDEN: &str = "(hidden)";
/// Fields that are safe to show, because their values are names or API keywords.
const SHOWN: &[&str] = &[
    "admin_state",
    "algorithm",
    "algorithms",
    "alpn_protocols",
    "availability",
    "challenge",
    "checksum",
    "client_half_close",
    "device",
    "encryption",
    "events",
    "expect_status",
    "fingerprint_sha256",
    "format",
    "forwarded_for",
    "host",
    "key_type",
    "kind",
    "lookup",
    "max_version",
    "method",
    "min_severity",
    "min_version",
    "mode",
    "name",
    "network",
    "placement",
    "program",
    "protocol",
    "role",
    "server_name",
    "server_names",
    "signing",
    "syn_cookies",
    "transport",
    "tunnel",
    "type",
];
/// Fields with long public values. They are omitted, but not scrubbed from other files.
const PUBLIC: &[&str] = &["ca_pem", "chain_pem", "crl_pem", "ocsp_response"];
/// Fields that contain user-defined keys.
const FREE: &[&str] = &["add", "claims", "jwks", "labels", "parameters", "set"];
/// Minimum length of a string that is scrubbed from other files, in bytes.
const TEXT_MIN_BYTES: usize = 6;
/// Minimum length of a substring that is scrubbed separately, in bytes.
const PART_MIN_BYTES: usize = 8;
/// Maximum length of a string that is matched as a whole, in bytes. Longer strings are matched only by their parts.
const TEXT_MAX_BYTES: usize = 1_024;
/// Maximum total size of the search patterns, in bytes.
const TOTAL_MAX_BYTES: usize = 8 * 1024 * 1024;

/// Removes the strings that were hidden in the configuration from other text.
pub(super) struct Scrubber {
    all: AhoCorasick,
    /// Only the patterns that contain a digit. The others could match words in metric names.
    marked: AhoCorasick,
}

/// Returns the redacted configuration and the hidden strings to scrub from other files.
pub(super) fn configuration(config: &Config) -> (Value, BTreeSet<String>) {
    let resources = Kind::ALL.iter().map(|kind| (*kind, config.resources(*kind)));
    let resources: Vec<_> = resources.collect();
    let all = resources.iter().flat_map(|(_, resources)| resources);
    let names: HashSet<String> = all.map(|resource| resource.name().to_owned()).collect();
    let (mut shown, mut hidden) = (Map::new(), BTreeSet::new());
    for (kind, resources) in &resources {
        let drafts = resources.iter().map(|resource| {
            let draft = serde_json::to_value(resource.redacted().to_draft()).unwrap_or_default();
            let mut draft = draft.get("draft").cloned().unwrap_or_default();
            hide(&mut draft, "", false, &names, &mut hidden);
            draft
        });
        shown.insert(kind.field().to_owned(), drafts.collect());
    }
    (shown.into(), hidden)
}

fn hide(
    value: &mut Value,
    field: &str,
    is_free: bool,
    names: &HashSet<String>,
    hidden: &mut BTreeSet<String>,
) {
    match value {
        Value::String(text) if PUBLIC.contains(&field) && !is_free => {
            *text = format!("(omitted, {} bytes)", text.len());
        }
        Value::String(text) => {
            let is_harmless = names.contains(text.as_str()) || is_address(text) || text.is_empty();
            if !is_harmless && (is_free || !SHOWN.contains(&field)) {
                let secret = std::mem::replace(text, HIDDEN.to_owned());
                if is_free || !is_word(&secret) {
                    hidden.insert(secret);
                }
            }
        }
        Value::Array(list) => {
            list.iter_mut().for_each(|inner| hide(inner, field, is_free, names, hidden));
        }
        // Scrubbing every word of a rule set from the logs would make them unreadable.
        Value::Object(files) if field == "files" && !is_free => {
            files.values_mut().for_each(|text| *text = HIDDEN.into());
        }
        Value::Object(fields) => {
            for (name, inner) in fields {
                let is_free = is_free || FREE.contains(&name.as_str());
                hide(inner, name, is_free, names, hidden);
            }
        }
        _ => {}
    }
}

fn is_address(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
        || text.parse::<SocketAddr>().is_ok()
        || text.parse::<Cidr>().is_ok()
}

/// Whether `text` is a plain word. Scrubbing such words would make API keywords and messages unreadable.
fn is_word(text: &str) -> bool {
    text.len() <= 16 && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
}

impl Scrubber {
    /// Builds a scrubber that matches these strings and their parts, in all common encodings. Returns `None` if there
    /// are too many patterns.
    pub(super) fn new(hidden: &BTreeSet<String>) -> Option<Self> {
        let mut forms = BTreeSet::new();
        let mut total_bytes = 0;
        for text in hidden {
            let is_separator = |c: char| c.is_whitespace() || "?&=/:@,;\"'<>()[]{}$\\".contains(c);
            let parts = text.split(is_separator);
            let parts = parts
                .filter(|part| part.len() >= PART_MIN_BYTES && !is_word(part) && !is_address(part));
            let whole = Some(text.as_str()).filter(|text| text.len() >= TEXT_MIN_BYTES);
            for text in whole.into_iter().chain(parts).filter(|it| it.len() <= TEXT_MAX_BYTES) {
                for form in forms_of(text) {
                    total_bytes += form.len();
                    forms.insert(form);
                }
            }
            if total_bytes > TOTAL_MAX_BYTES {
                return None;
            }
        }
        let marked = forms.iter().filter(|form| form.bytes().any(|byte| byte.is_ascii_digit()));
        Some(Self { marked: finder(marked)?, all: finder(&forms)? })
    }

    /// Scrubs the string values of a JSON document. Field names are unchanged.
    pub(super) fn document(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = replaced(&self.all, text),
            Value::Array(list) => list.iter_mut().for_each(|inner| self.document(inner)),
            Value::Object(fields) => fields.values_mut().for_each(|inner| self.document(inner)),
            _ => {}
        }
    }

    /// Scrubs metrics and system files, using only the patterns that contain a digit.
    pub(super) fn text(&self, text: &str) -> String {
        replaced(&self.marked, text)
    }

    /// Scrubs log lines, using all patterns.
    pub(super) fn log(&self, text: &str) -> String {
        replaced(&self.all, text)
    }
}

fn finder(forms: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Option<AhoCorasick> {
    AhoCorasick::builder().match_kind(MatchKind::LeftmostLongest).build(forms).ok()
}

fn replaced(finder: &AhoCorasick, text: &str) -> String {
    let mut clean = String::with_capacity(text.len());
    finder.replace_all_with(text, &mut clean, |_, _, clean| {
        clean.push_str(HIDDEN);
        true
    });
    clean
}

/// Returns `text` verbatim, JSON-escaped, percent-encoded, in both Base64 alphabets and in hexadecimal.
fn forms_of(text: &str) -> [String; 6] {
    let quoted = Value::from(text).to_string();
    let inside = quoted.strip_prefix('"').and_then(|quoted| quoted.strip_suffix('"'));
    let mut encoded = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            let _infallible = write!(encoded, "%{byte:02X}");
        }
    }
    [
        text.to_owned(),
        inside.unwrap_or(text).to_owned(),
        encoded,
        STANDARD_NO_PAD.encode(text),
        URL_SAFE_NO_PAD.encode(text),
        hex::encode(text.as_bytes()),
    ]
}
