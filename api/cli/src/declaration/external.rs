//! Resolves external values from environment variables and files, so that configuration files need not hold secrets.
//!
//! Invariant: only values that the author marks as references are replaced. Strings in policies have their own `${…}`
//! syntax, and a label may be named `env`. Neither is touched.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use ballast_model::json;
use ballast_model::json::references::{ENV, FILE, KEYS};
use serde_json::Value;

use super::places::Places;
use super::yaml;
use crate::rule_files;

/// Maximum size of a file that is used as a value, in bytes. No field accepts this much.
const FILE_MAX_BYTES: u64 = 8 * 1024 * 1024;

/// The sources of external values.
#[derive(Clone, Copy)]
pub(super) struct Resolver<'a> {
    /// Looks up a variable. Returns `None` if it is not set.
    pub(super) variable: &'a dyn Fn(&str) -> Option<String>,
    /// The base directory for relative paths.
    pub(super) directory: &'a Path,
}

/// A resolved external value.
#[derive(Clone)]
pub(super) struct ExternalValue {
    /// JSON pointer to the value in the document (RFC 6901).
    pub(super) pointer: String,
    /// The value.
    pub(super) text: String,
    /// The file that it was read from, if any.
    pub(super) file: Option<String>,
}

/// A reference that could not be resolved.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UnresolvedReference {
    /// The line of the reference.
    pub(super) line: usize,
    /// The error message, including how to fix it.
    pub(super) why: String,
    /// JSON pointer to the reference (RFC 6901).
    pub(super) pointer: String,
    /// What is absent, or `None` if the reference itself is invalid.
    pub(super) absent: Option<Absent>,
}

/// Something that does not exist on this machine, but may exist on another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Absent {
    Variable,
    File,
}

/// The resolved and unresolved references of a document.
#[derive(Default)]
pub(super) struct References {
    pub(super) taken: Vec<ExternalValue>,
    /// Each of these has a placeholder in the document.
    pub(super) missing: Vec<UnresolvedReference>,
}

impl Resolver<'_> {
    /// Replaces the references in `value` with their values, and records them in `all`.
    pub(super) fn resolve(
        self,
        value: &mut Value,
        places: &Places,
        pointer: &mut String,
        all: &mut References,
    ) {
        if let Some((key, argument)) = as_reference(value, places) {
            let found = match key {
                FILE if pointer.ends_with("/spec/archive") => {
                    rule_files::archive(&self.directory.join(argument)).map(Value::from)
                }
                FILE if pointer.ends_with("/spec/files") => {
                    rule_files::files(&self.directory.join(argument)).map(Value::from_iter)
                }
                FILE => self.file(argument).map(Value::from),
                ENV => self.text(argument).map(Value::from),
                _ => self.text(argument).and_then(|text| match yaml::plain(&text) {
                    Ok((value, _)) => Ok(value),
                    // The parser's error message would reveal the value.
                    Err(_) => Err(format!(
                        "the value of {argument:?} is an ambiguous or out-of-range number"
                    )),
                }),
            };
            *value = match found {
                Ok(found) => {
                    let text = found.as_str().map_or_else(|| found.to_string(), ToOwned::to_owned);
                    let file =
                        (key == FILE).then(|| self.directory.join(argument).display().to_string());
                    all.taken.push(ExternalValue { pointer: pointer.clone(), text, file });
                    found
                }
                Err(why) => {
                    let (line, absent) = (places.line, self.absent(key, argument));
                    all.missing.push(UnresolvedReference {
                        line,
                        why,
                        pointer: pointer.clone(),
                        absent,
                    });
                    argument.replace(|c: char| !c.is_ascii_alphanumeric(), "").into()
                }
            };
            return;
        }
        let mut deeper = |segment: &str, value: &mut Value| {
            let length = pointer.len();
            pointer.push('/');
            pointer.push_str(&segment.replace('~', "~0").replace('/', "~1"));
            let same_line = Places::of_line(places.line);
            let place = places.within(segment).unwrap_or(&same_line);
            self.resolve(value, place, pointer, all);
            pointer.truncate(length);
        };
        match value {
            Value::Array(list) => {
                list.iter_mut().enumerate().for_each(|(i, it)| deeper(&i.to_string(), it));
            }
            Value::Object(fields) => fields.iter_mut().for_each(|(key, it)| deeper(key, it)),
            _ => {}
        }
    }

    fn absent(self, key: &str, argument: &str) -> Option<Absent> {
        if key == FILE {
            return (!self.directory.join(argument).exists()).then_some(Absent::File);
        }
        let all_set = Resolver { variable: &|_| Some("set".to_owned()), directory: self.directory };
        (self.text(argument).is_err() && all_set.text(argument).is_ok()).then_some(Absent::Variable)
    }

    /// Expands a variable name, or a string that contains variables.
    fn text(self, argument: &str) -> Result<String, String> {
        if is_name(argument) {
            return self.variable(argument).ok_or_else(|| not_set(argument));
        }
        if !argument.contains('$') {
            return Err(format!(
                "{argument:?} is not a valid variable name; to use variables in a string, write ${{NAME}} or \
                 ${{NAME:-default}}"
            ));
        }
        let (mut text, mut rest) = (String::new(), argument);
        while let Some((before, after)) = rest.split_once('$') {
            text.push_str(before);
            if let Some(after) = after.strip_prefix('$') {
                text.push('$');
                rest = after;
                continue;
            }
            let inner = after.strip_prefix('{').and_then(|after| after.split_once('}'));
            let (inner, after) = inner.ok_or_else(|| {
                format!("invalid $ in {argument:?}; write ${{NAME}} for a variable, or $$ for a dollar sign")
            })?;
            let (name, default) = match inner.split_once(":-") {
                Some((name, default)) => (name, Some(default)),
                None => (inner, None),
            };
            if !is_name(name) {
                return Err(format!("{name:?} is not a valid variable name"));
            }
            let value = self.variable(name).or_else(|| default.map(ToOwned::to_owned));
            text.push_str(&value.ok_or_else(|| not_set(name))?);
            rest = after;
        }
        text.push_str(rest);
        Ok(text)
    }

    /// Returns the value of a variable. An empty variable counts as unset, because CI systems set missing secrets to
    /// the empty string.
    fn variable(self, name: &str) -> Option<String> {
        let value = (self.variable)(name)?;
        let value = without_line_end(&value);
        (!value.is_empty()).then(|| value.to_owned())
    }

    fn file(self, path: &str) -> Result<String, String> {
        let path = self.directory.join(path);
        let shown = path.display();
        let mut bytes = Vec::new();
        let file = File::open(&path);
        let read = file.and_then(|file| file.take(FILE_MAX_BYTES + 1).read_to_end(&mut bytes));
        let length = read.map_err(|error| format!("cannot read {shown}: {error}"))?;
        if length as u64 > FILE_MAX_BYTES {
            return Err(format!("{shown} exceeds the limit of {FILE_MAX_BYTES} bytes for a field"));
        }
        let text = json::decode(&bytes).map_err(|error| format!("cannot read {shown}: {error}"))?;
        if text.trim().is_empty() {
            return Err(format!("{shown} is empty"));
        }
        let text = without_line_end(&text);
        // Git on Windows changes the line ends, which must not show as drift.
        Ok(if text.contains("-----BEGIN ") { text.replace("\r\n", "\n") } else { text.to_owned() })
    }
}

/// Returns the key and argument of a reference. An object that only looks like a reference is data.
fn as_reference<'v>(value: &'v Value, places: &Places) -> Option<(&'static str, &'v str)> {
    let fields = value.as_object().filter(|fields| places.is_reference && fields.len() == 1)?;
    let (key, argument) = fields.iter().next()?;
    let key = KEYS.into_iter().find(|it| it == key)?;
    Some((key, argument.as_str()?))
}

/// Strips the trailing newline from single-line text. Editors and `echo` add one, but no password ends in one.
fn without_line_end(text: &str) -> &str {
    let line = text.strip_suffix('\n').map(|line| line.strip_suffix('\r').unwrap_or(line));
    line.filter(|line| !line.contains('\n')).unwrap_or(text)
}

fn not_set(name: &str) -> String {
    format!("the variable {name} is not set; set it, or give a default with ${{{name}:-default}}")
}

/// Whether `text` is a valid variable name: POSIX.1-2017 §8.1, plus lowercase letters.
fn is_name(text: &str) -> bool {
    !text.starts_with(|c: char| c.is_ascii_digit())
        && !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

#[cfg(test)]
mod tests;
