//! Reads responses of newer servers: fields, enum values and kinds that this version does not know are skipped.
//!
//! The model's types are strict, because they also check what users write. Where one rejects a response, the part
//! that it names is taken out and the rest is read again:
//!
//! | unknown | result |
//! |---|---|
//! | field | ignored |
//! | value of an optional field | the field has its default |
//! | value of a required field | the enclosing object counts as unknown |
//! | list element | left out of the list |
//!
//! Invariant: nothing else is repaired. A response of the wrong shape stays an error.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicBool, Ordering};

use ballast_model::json;
use serde::de::DeserializeOwned;
use serde_json::{Error, Value};

/// Most different unknown things in one response.
const ROUND_MAX_COUNT: usize = 500;
/// Fields that say which variant an object is.
const TAGS: [&str; 3] = ["kind", "step", "type"];

/// Per process and not per client: a program may read through one node and write through another.
static HAS_SKIPPED: AtomicBool = AtomicBool::new(false);

/// Reads a `T` from the JSON text of a response.
///
/// # Errors
/// Where it is not a `T` even without the parts that this version does not know.
pub fn from_slice<T: DeserializeOwned>(json: &[u8]) -> Result<T, Error> {
    let error = match json::from_slice(json) {
        Err(error) if is_about_unknown(&error) => error,
        result => return result,
    };
    let mut read = None;
    skip_unknown(json, &mut |text| json::from_slice(text).map(|value| read = Some(value)));
    note_skipped();
    read.ok_or(error)
}

/// The same for a part of a response that was read as a [`Value`].
///
/// # Errors
/// As [`from_slice`].
pub fn from_value<T: DeserializeOwned>(value: &Value) -> Result<T, Error> {
    from_slice(value.to_string().as_bytes())
}

/// Whether this process has read a response with parts that it does not know: the server is newer.
pub fn has_skipped() -> bool {
    HAS_SKIPPED.load(Ordering::Relaxed)
}

pub(crate) fn note_skipped() {
    HAS_SKIPPED.store(true, Ordering::Relaxed);
}

fn is_about_unknown(error: &Error) -> bool {
    matches!(Unknown::of(&error.to_string()), Some(Unknown::Field(_) | Unknown::Variant(_)))
}

/// Calls `read` with less and less of `json`, until it succeeds or fails for another reason. Not generic, so that the
/// console has this code once.
fn skip_unknown(json: &[u8], read: &mut dyn FnMut(&[u8]) -> Result<(), Error>) {
    let Ok(document) = serde_json::from_slice::<Value>(json) else { return };
    let mut tree = Tree::default();
    tree.add(&document, None, None, 0);
    for _ in 0..ROUND_MAX_COUNT {
        let (mut text, mut lines) = (Vec::with_capacity(json.len()), vec![0]);
        tree.write(0, &mut text, &mut lines);
        let Err(error) = read(&text) else { return };
        let at = lines.get(error.line().saturating_sub(1)).copied().unwrap_or_default();
        let message = error.to_string();
        let has_progress = Unknown::of(&message).is_some_and(|unknown| tree.skip(at, unknown));
        if !has_progress || tree.0[0].is_skipped {
            return;
        }
    }
}

/// What serde rejected, by name.
#[derive(Clone, Copy)]
enum Unknown<'a> {
    Field(&'a str),
    Variant(&'a str),
    /// A required field, which may have been skipped for its value.
    Missing(&'a str),
}

impl<'a> Unknown<'a> {
    fn of(message: &'a str) -> Option<Self> {
        let (what, rest) = message.split_once(" `")?;
        let (name, _) = rest.split_once('`')?;
        match what {
            "unknown field" => Some(Self::Field(name)),
            "unknown variant" => Some(Self::Variant(name)),
            "missing field" => Some(Self::Missing(name)),
            _ => None,
        }
    }
}

/// The values of a document, each followed by its descendants.
#[derive(Default)]
struct Tree<'a>(Vec<Node<'a>>);

struct Node<'a> {
    value: &'a Value,
    key: Option<&'a str>,
    parent: Option<usize>,
    /// The index after its last descendant.
    end: usize,
    /// A hash of its path without list positions: the same for values that one Rust field reads.
    place: u64,
    is_skipped: bool,
}

impl<'a> Tree<'a> {
    fn add(&mut self, value: &'a Value, key: Option<&'a str>, parent: Option<usize>, within: u64) {
        let (index, place) = (self.0.len(), hash((within, key)));
        self.0.push(Node { value, key, parent, end: index, place, is_skipped: false });
        let within = hash((place, TAGS.map(|tag| value.get(tag).and_then(Value::as_str))));
        match value {
            Value::Array(list) => {
                list.iter().for_each(|it| self.add(it, None, Some(index), within));
            }
            Value::Object(fields) => {
                fields.iter().for_each(|(key, it)| self.add(it, Some(key), Some(index), within));
            }
            _ => {}
        }
        self.0[index].end = self.0.len();
    }

    /// Writes JSON in which each value starts a line, so that the line of an error identifies a value.
    fn write(&self, index: usize, text: &mut Vec<u8>, lines: &mut Vec<usize>) {
        let node = &self.0[index];
        text.push(b'\n');
        lines.push(index);
        if let Some(key) = node.key {
            text.extend(Value::from(key).to_string().bytes());
            text.push(b':');
        }
        let (open, close) = match node.value {
            Value::Array(_) => (b'[', b']'),
            Value::Object(_) => (b'{', b'}'),
            scalar => return text.extend(scalar.to_string().bytes()),
        };
        text.push(open);
        let (mut child, mut is_first) = (index + 1, true);
        while child < node.end {
            if !self.0[child].is_skipped {
                if !std::mem::take(&mut is_first) {
                    text.push(b',');
                }
                self.write(child, text, lines);
            }
            child = self.0[child].end;
        }
        text.push(close);
    }

    /// Skips what was rejected at the value `at`, and the same thing in all other list elements. Serde reports an
    /// error inside a tagged enum at the end of that object, so the search widens from `at` outwards.
    fn skip(&mut self, at: usize, unknown: Unknown<'_>) -> bool {
        let mut around = std::iter::successors(Some(at), |index| self.0[*index].parent);
        let is_cause = |index: &usize| self.rejected(*index, unknown).is_some();
        let Some(cause) = around.find_map(|index| (index..self.0[index].end).find(is_cause)) else {
            return false;
        };
        let alike = (0..self.0.len()).filter(|index| self.0[*index].place == self.0[cause].place);
        let rejected: Vec<_> = alike.filter_map(|index| self.rejected(index, unknown)).collect();
        for index in rejected {
            let end = self.0[index].end;
            self.0[index..end].iter_mut().for_each(|node| node.is_skipped = true);
        }
        true
    }

    /// The value to skip, if the one at `index` is the cause of the error.
    fn rejected(&self, index: usize, unknown: Unknown<'_>) -> Option<usize> {
        let node = &self.0[index];
        let rejected = match unknown {
            Unknown::Field(name) if node.key == Some(name) => index,
            Unknown::Variant(name) if node.value.as_str() == Some(name) => index,
            Unknown::Variant(name) if node.key == Some(name) && !node.is_skipped => node
                .parent
                .filter(|parent| self.0[*parent].end == node.end && parent + 1 == index)?,
            Unknown::Missing(name) if node.key == Some(name) && node.is_skipped => node.parent?,
            _ => return None,
        };
        (!self.0[rejected].is_skipped).then_some(rejected)
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests;
