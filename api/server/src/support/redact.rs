//! What may leave the cluster with a support bundle.
//!
//! Invariant: a text of the configuration is hidden unless it is known to be harmless, so that a field that comes later is
//! hidden by itself. Whatever is hidden is looked for in all else that goes into the bundle.

use std::collections::{BTreeSet, HashSet};
use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

use aho_corasick::{AhoCorasick, MatchKind};
use ballast_model::{Cidr, Config, Kind, hex};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use serde_json::{Map, Value};

/// What stands for a secret.
const HIDDEN: &str = "(hidden)";
/// Fields whose texts are names or words of the API.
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
    "expect_status",
    "fingerprint_sha256",
    "forwarded_for",
    "host",
    "key_type",
    "kind",
    "lookup",
    "max_version",
    "method",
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
/// Fields whose texts are public and long: they are left out, and not looked for elsewhere.
const PUBLIC: &[&str] = &["ca_pem", "chain_pem", "crl_pem", "ocsp_response"];
/// Fields below which users choose the names of fields.
const FREE: &[&str] = &["add", "claims", "jwks", "labels", "parameters", "set"];
/// Shortest text that is looked for elsewhere, in bytes.
const TEXT_MIN_BYTES: usize = 6;
/// Shortest part of a text that is looked for by itself, in bytes.
const PART_MIN_BYTES: usize = 8;
/// Longest text that is looked for as a whole, in bytes; of others their parts are.
const TEXT_MAX_BYTES: usize = 1_024;
/// Most that all texts may come to that are looked for, in bytes.
const TOTAL_MAX_BYTES: usize = 8 * 1024 * 1024;

/// Takes out of other texts what was hidden in the configuration.
pub(super) struct Scrubber {
    all: AhoCorasick,
    /// Those that are no words, which names of metrics may be made of.
    marked: AhoCorasick,
}

/// The configuration as strangers may read it, and every text that was hidden in it.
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

/// Whether it is a plain word, as the API and sentences are made of: without it they could not be read.
fn is_word(text: &str) -> bool {
    text.len() <= 16 && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
}

impl Scrubber {
    /// Looks for these texts, for their parts, and for both in the forms that programs write them in; none where they
    /// are too many.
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

    /// A document without them; the names of its fields stay.
    pub(super) fn document(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = replaced(&self.all, text),
            Value::Array(list) => list.iter_mut().for_each(|inner| self.document(inner)),
            Value::Object(fields) => fields.values_mut().for_each(|inner| self.document(inner)),
            _ => {}
        }
    }

    /// Metrics and the like without them.
    pub(super) fn text(&self, text: &str) -> String {
        replaced(&self.marked, text)
    }

    /// Lines of a log without them.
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

/// A text as it is, and as JSON, URLs, Base64 and hexadecimal have it.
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
