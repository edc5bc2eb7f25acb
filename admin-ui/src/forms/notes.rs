//! Parses `assets/fields.txt`, which has the field metadata that the OpenAPI document lacks.

use std::collections::BTreeMap;

use ballast_model::Kind;

use crate::i18n::Localized;

/// Field metadata, keyed by `Type.field`, or by `field` if it applies to every type. Enum values use `Type=word`.
#[derive(Debug, Default)]
pub(super) struct Notes {
    /// `field | label`. An empty label is derived from the field name.
    labels: BTreeMap<String, String>,
    /// `Type.field | label | hint`: replaces the description in the OpenAPI document.
    hints: BTreeMap<String, String>,
    /// `order Type: field …`: the primary fields, in display order.
    order: BTreeMap<String, Vec<String>>,
    /// `hide Type: field …`: fields that are never edited by hand.
    hidden: BTreeMap<String, Vec<String>>,
    /// `names Type.field: kind`.
    refers: BTreeMap<String, Kind>,
    /// `when Type.field: sibling word …`.
    when: BTreeMap<String, (String, Vec<String>)>,
    /// `need Type.field: sibling …`.
    alternatives: BTreeMap<String, Vec<String>>,
    /// `example Type.field: text`.
    examples: BTreeMap<String, String>,
}

impl Notes {
    /// Ignores malformed lines. A test checks that there are none.
    pub(super) fn read(text: &str) -> Self {
        let mut notes = Self::default();
        for line in text.lines().map(str::trim) {
            if !line.is_empty() && !line.starts_with('#') {
                notes.note(line);
            }
        }
        notes
    }

    fn note(&mut self, line: &str) {
        if let Some((key, texts)) = line.split_once('|') {
            let (label, hint) = texts.split_once('|').unwrap_or((texts, ""));
            if !hint.is_empty() {
                self.hints.insert(key.trim().to_owned(), hint.trim().to_owned());
            }
            self.labels.insert(key.trim().to_owned(), label.trim().to_owned());
            return;
        }
        let Some((head, rest)) = line.split_once(':') else { return };
        let Some((verb, place)) = head.split_once(' ') else { return };
        let (place, rest) = (place.trim().to_owned(), rest.trim());
        let mut words = rest.split_whitespace().map(str::to_owned);
        match verb {
            "example" => {
                self.examples.insert(place, rest.to_owned());
            }
            "hide" => {
                self.hidden.insert(place, words.collect());
            }
            "names" => self.refers.extend(Kind::from_noun(rest).map(|kind| (place, kind))),
            "need" => {
                self.alternatives.insert(place, words.collect());
            }
            "order" => {
                self.order.insert(place, words.collect());
            }
            "when" => {
                let sibling = words.next().unwrap_or_default();
                self.when.insert(place, (sibling, words.collect()));
            }
            _ => {}
        }
    }

    /// The English label of a field, unless it is derived from the field's name.
    pub(super) fn label(&self, owner: &str, field: &str) -> Option<String> {
        let own = self.labels.get(&format!("{owner}.{field}"));
        own.or_else(|| self.labels.get(field)).filter(|label| !label.is_empty()).cloned()
    }

    /// The English hint of a field, unless the form shows the API's description.
    pub(super) fn hint(&self, owner: &str, field: &str) -> Option<String> {
        self.hints.get(&format!("{owner}.{field}")).cloned()
    }

    /// The label of an enum value.
    pub(super) fn word(&self, owner: &str, word: &str) -> Localized {
        let key = format!("{owner}={word}");
        let label = match self.labels.get(&key) {
            Some(label) if !label.is_empty() => label.clone(),
            // Names such as `TLS_AES_128_GCM_SHA256` and `1.3` are shown as they are.
            None if word.contains(|c: char| c.is_ascii_uppercase() || c == '.') => word.to_owned(),
            _ => readable(word),
        };
        Localized::new(label, "fields", &[key], 0)
    }

    /// The position of a field among the primary fields, or `None` for an advanced field.
    pub(super) fn place(&self, owner: &str, field: &str) -> Option<usize> {
        match self.order.get(owner) {
            Some(order) => order.iter().position(|name| name == field),
            // If a type has no `order` line, all of its fields are primary.
            None => Some(usize::MAX),
        }
    }

    pub(super) fn is_hidden(&self, owner: &str, field: &str) -> bool {
        self.hidden.get(owner).is_some_and(|fields| fields.iter().any(|name| name == field))
    }

    pub(super) fn refers(&self, owner: &str, field: &str) -> Option<Kind> {
        self.refers.get(&format!("{owner}.{field}")).copied()
    }

    pub(super) fn when(&self, owner: &str, field: &str) -> Option<(String, Vec<String>)> {
        self.when.get(&format!("{owner}.{field}")).cloned()
    }

    /// The fields that can be set instead of this one, which is otherwise required.
    pub(super) fn alternatives(&self, owner: &str, field: &str) -> Vec<String> {
        self.alternatives.get(&format!("{owner}.{field}")).cloned().unwrap_or_default()
    }

    pub(super) fn example(&self, owner: &str, field: &str) -> String {
        self.examples.get(&format!("{owner}.{field}")).cloned().unwrap_or_default()
    }
}

/// Turns an API name into a label: `http2_limits` becomes "HTTP/2 limits".
pub(super) fn readable(name: &str) -> String {
    let words = name.split('_').map(|word| match word {
        "http2" => "HTTP/2".to_owned(),
        "http1" => "HTTP/1.1".to_owned(),
        "alpn" | "crl" | "dn" | "dns" | "grpc" | "http" | "https" | "hsts" | "id" | "ip"
        | "jwks" | "jwt" | "ldap" | "oidc" | "pem" | "tcp" | "tls" | "ttl" | "udp" | "uri"
        | "url" | "waf" => word.to_uppercase(),
        "ipv4" => "IPv4".to_owned(),
        "ipv6" => "IPv6".to_owned(),
        other => other.to_owned(),
    });
    crate::format::sentence(&words.collect::<Vec<_>>().join(" "))
}
