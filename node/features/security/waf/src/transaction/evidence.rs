//! Records what a rule matched.
//!
//! Invariant: a match never contains the value of a cookie, or of a parameter or header whose name suggests a
//! credential. That also holds when the value is part of a larger one, such as `REQUEST_BODY`.

use memchr::memmem;

use super::Stored;
use super::evaluate::{Evaluator, Item, Subject};
use crate::rule::{Change, Name, Rule};
use crate::template::split_macro;
use crate::transform;
use crate::variable::{Kind, Source};

/// Beyond this many matches, each further rule records only one.
const MATCHES_SOFT_MAX_COUNT: usize = 64;
const EXCERPT_MAX_BYTES: usize = 96;
/// How much of the value is shown on each side of the matched part.
const CONTEXT_BYTES: usize = 16;
const TEXT_MAX_BYTES: usize = 256;

const CREDENTIAL_WORDS: [&str; 18] = [
    "pass",
    "pwd",
    "secret",
    "token",
    "authorization",
    "auth_",
    "x-auth",
    "cookie",
    "session",
    "credential",
    "apikey",
    "_key",
    "-key",
    "signature",
    "jwt",
    "csrf",
    "card",
    "cvv",
];
/// Too short to search for in longer names.
const CREDENTIAL_NAMES: [&str; 8] = ["p", "pw", "pin", "otp", "key", "auth", "sid", "sig"];

/// A value that a rule matched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Match {
    /// The rule's ID.
    pub rule: u32,
    /// The rule's `msg`.
    pub message: String,
    /// Such as `ARGS:text`. Empty if the rule is about the request as a whole.
    pub target: String,
    /// The matched part after transformations, with some context. `None` if it may contain a credential.
    pub excerpt: Option<String>,
    /// What one match adds to the anomaly score.
    pub score: u32,
    /// Whether the rule's paranoia level is above the blocking level.
    pub is_shadow: bool,
}

impl Match {
    /// Ends a target whose name may contain a credential.
    pub const HIDDEN_NAME: &str = ":(hidden)";

    /// Whether this is one of the CRS rules that only evaluate or report the scores of other rules.
    pub fn is_summary(&self) -> bool {
        matches!(self.rule / 1000, 949 | 959 | 980) || self.rule == 901_450
    }
}

impl Evaluator<'_> {
    /// `first_count` of the matched values belong to the rule's first link.
    pub(super) fn log(&mut self, rule: &Rule, first_count: usize) {
        let general = Match {
            rule: rule.id,
            message: self.message(&rule.message),
            target: String::new(),
            excerpt: Some(String::new()),
            score: self.score(rule),
            is_shadow: usize::from(rule.paranoia_level())
                > self.state.store.blocking_level(self.set),
        };
        let room = MATCHES_SOFT_MAX_COUNT.saturating_sub(self.state.matches.len()).max(1);
        let causes = self.causes(first_count);
        for subject in causes.iter().take(room) {
            let (target, excerpt) = if self.contains_credential(&self.text(subject.name)) {
                (format!("{}{}", subject.variable.name, Match::HIDDEN_NAME), None)
            } else {
                (printable(&self.full_name(subject)), self.excerpt(rule, subject))
            };
            self.state.matches.push(Match { target, excerpt, ..general.clone() });
        }
        self.state.matches.extend(causes.is_empty().then_some(general));
    }

    /// The request's values that made the rule match.
    fn causes(&self, first_count: usize) -> Vec<Subject> {
        let is_input = |it: &&Subject| {
            matches!(
                (it.variable.kind, it.value),
                (Kind::Values(_) | Kind::Names(_), Item::Text(_))
            )
        };
        let (first, later) = self.matched.split_at(first_count);
        let mut causes: Vec<_> = first.iter().filter(is_input).copied().collect();
        if causes.is_empty() {
            causes.extend(later.iter().filter(is_input));
        }
        // A chain often matches many values first, and then narrows them down through variables named after them.
        let name = |it: &Subject| self.text(it.name).to_ascii_lowercase();
        let kept: Vec<_> = later.iter().rev().take(16).map(name).collect();
        let is_kept = |cause: &Subject| kept.iter().any(|kept| kept.ends_with(&name(cause)));
        if causes.iter().any(is_kept) {
            causes.retain(is_kept);
        }
        causes.dedup_by_key(|it| (it.variable.name, it.name));
        causes
    }

    fn score(&self, rule: &Rule) -> u32 {
        let is_score = |slot| self.set.score_slots.as_flattened().contains(&Some(slot));
        let mut all = rule.links.iter().flat_map(|link| &link.assignments);
        let found = all.find(|it| {
            it.change == Change::Add && matches!(it.name, Name::Slot(slot) if is_score(slot))
        });
        found.and_then(|it| self.number(&it.value).try_into().ok()).unwrap_or(0)
    }

    /// Expands only the macros that cannot contain request data.
    fn message(&self, mut text: &str) -> String {
        let mut out = Vec::new();
        while let Some((before, name, after)) = split_macro(text) {
            let name = name.to_ascii_lowercase();
            let slot = name.strip_prefix("tx.").and_then(|it| self.set.symbols.slot(it));
            let error = self.state.values.find(Source::BodyErrorMessage, "");
            out.extend(before.as_bytes());
            match slot.map(|slot| &self.state.store.slots[slot]) {
                Some(safe @ (Stored::Number(_) | Stored::Literal(_))) => {
                    safe.write(&self.set.symbols, &mut out);
                }
                _ => out.extend(
                    error.filter(|_| name == "reqbody_error_msg").unwrap_or("…".as_bytes()),
                ),
            }
            text = after;
        }
        printable(&[&out, text.as_bytes()].concat())
    }

    fn excerpt(&mut self, rule: &Rule, subject: &Subject) -> Option<String> {
        let (name, value) = (self.text(subject.name), self.text(subject.value));
        // These contain other values, whose names a transformation may have removed.
        let is_opaque = ["REQUEST_COOKIES", "REQUEST_BODY", "RESPONSE_BODY"]
            .contains(&subject.variable.name)
            || subject.variable.name.starts_with("XML")
            || name == b"unparsed";
        if is_opaque
            || (matches!(subject.variable.kind, Kind::Values(_)) && self.is_credential(&name))
        {
            return None;
        }
        let groups = rule.links[0].operator.groups(&value, self.caches);
        let found = groups.into_iter().next().flatten().unwrap_or(0..value.len());
        let start = found.start.saturating_sub(CONTEXT_BYTES);
        let end = (found.end + CONTEXT_BYTES).min(start + EXCERPT_MAX_BYTES).min(value.len());
        if self.assigns_credential(&value[start.saturating_sub(2048)..end]) {
            return None;
        }
        let ellipsis = |is_cut| if is_cut { "…" } else { "" };
        Some(
            [ellipsis(start > 0), &printable(&value[start..end]), ellipsis(end < value.len())]
                .concat(),
        )
    }

    /// A JSON or XML body that is labeled as a form becomes one long parameter name.
    fn contains_credential(&self, name: &[u8]) -> bool {
        let is_markup = |it: &u8| b"\"'<>{= \n".contains(it);
        name.iter().any(is_markup)
            && (name.split(is_markup).any(|word| self.is_credential(word))
                || self.assigns_credential(name))
    }

    fn is_credential(&self, name: &[u8]) -> bool {
        let name = name.to_ascii_lowercase();
        let is_own = |word: &[u8]| self.tuning.masked_names.iter().any(|it| it.as_bytes() == word);
        let is_known =
            |word: &[u8]| is_own(word) || CREDENTIAL_NAMES.iter().any(|it| it.as_bytes() == word);
        is_own(&name)
            || name.split(|it| b".[]".contains(it)).any(is_known)
            || CREDENTIAL_WORDS.iter().any(|word| memmem::find(&name, word.as_bytes()).is_some())
    }

    /// Whether the text has something like `token=` or `"password":`, as URLs and embedded JSON do.
    fn assigns_credential(&self, text: &[u8]) -> bool {
        let mut decoded = Vec::new();
        transform::url(text, &mut decoded);
        decoded.rsplit(|it| matches!(it, b'=' | b':')).skip(1).any(|before| {
            let mut words =
                before.rsplit(|it| !it.is_ascii_alphanumeric() && !b"_-.[]".contains(it));
            words.find(|word| !word.is_empty()).is_some_and(|name| self.is_credential(name))
        })
    }
}

/// The beginning of `bytes`, with control characters and invalid UTF-8 escaped.
fn printable(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes[..bytes.len().min(TEXT_MAX_BYTES)].utf8_chunks() {
        for character in chunk.valid().chars() {
            match character.is_control() {
                true => text.extend(character.escape_default()),
                false => text.push(character),
            }
        }
        text += &chunk.invalid().escape_ascii().to_string();
    }
    text
}
