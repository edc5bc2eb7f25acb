//! The variables that rules set for one request.
//!
//! Invariant: assignments are only appended, so a template can see the values as they were at its own rule.

use std::io::Write;
use std::ops::Range;

use ballast_model::spec::policy::SetVariable;

use crate::compile::CompileError;
use crate::escape::Place;
use crate::pattern::Pattern;
use crate::request::{RequestView, Subject};
use crate::template::{Scope, Template};

/// Most bytes that the names and values of one request's assignments may take.
const TOTAL_MAX_BYTES: usize = 128 << 10;

/// A compiled [`SetVariable`].
#[derive(Debug)]
pub(crate) struct Assignment {
    pub(crate) name: Box<str>,
    value: Template,
    extract: Option<Pattern>,
    divide_by: Option<u32>,
    rule: u32,
}

/// The assignments so far.
#[derive(Debug, Default)]
pub(crate) struct Variables {
    text: Vec<u8>,
    entries: Vec<Entry>,
}

#[derive(Debug)]
struct Entry {
    name: Range<usize>,
    value: Range<usize>,
    rule: u32,
    is_supplied: bool,
}

/// The value of a variable.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Value<'a> {
    pub(crate) text: &'a [u8],
    /// Whether it is made of text that the client chose freely.
    pub(crate) is_supplied: bool,
}

/// The variables exceed [`TOTAL_MAX_BYTES`]. Truncating one could let the request slip past a condition.
#[derive(Debug)]
pub(crate) struct TooLarge;

impl Assignment {
    pub(crate) fn compile(variable: &SetVariable, scope: Scope<'_>) -> Result<Self, CompileError> {
        Ok(Self {
            name: variable.name.as_str().into(),
            value: Template::compile(&variable.value, scope)?,
            extract: variable.extract.as_deref().map(Pattern::compile).transpose()?,
            divide_by: variable.divide_by,
            rule: scope.rule,
        })
    }
}

impl Variables {
    /// No variables.
    pub(crate) const fn none() -> &'static Self {
        static NONE: Variables = Variables { text: Vec::new(), entries: Vec::new() };
        &NONE
    }

    pub(crate) fn clear(&mut self) {
        self.text.clear();
        self.entries.clear();
    }

    /// The number of assignments so far.
    pub(crate) fn count(&self) -> usize {
        self.entries.len()
    }

    /// Starts routing over. Of the assignments from number `start` on, only those of the rule at position `kept` stay,
    /// and rules from position `first_rule` on see them.
    pub(crate) fn start_over(&mut self, start: usize, kept: u32, first_rule: u32) {
        let dropped = self.entries[start..].iter().take_while(|entry| entry.rule != kept).count();
        self.entries.drain(start..start + dropped);
        self.entries[start..].iter_mut().for_each(|entry| entry.rule = first_rule);
    }

    /// The value after the rule at position `rule`. It is empty if the variable is not set.
    pub(crate) fn get(&self, name: &[u8], rule: u32) -> Value<'_> {
        let is_wanted =
            |entry: &&Entry| entry.rule <= rule && self.text[entry.name.clone()] == *name;
        self.entries.iter().rfind(is_wanted).map_or_else(Value::default, |entry| Value {
            text: &self.text[entry.value.clone()],
            is_supplied: entry.is_supplied,
        })
    }

    /// Runs a rule's assignments. `buffer` is scratch space.
    pub(crate) fn assign<R: RequestView>(
        &mut self,
        assignments: &[Assignment],
        request: &Subject<'_, R>,
        buffer: &mut Vec<u8>,
    ) -> Result<(), TooLarge> {
        for assignment in assignments {
            let subject = Subject { variables: self, ..*request };
            buffer.clear();
            assignment.value.write(&subject, Place::Text, buffer);
            let is_supplied = assignment.value.is_supplied(&subject);
            let value = match &assignment.extract {
                Some(pattern) => {
                    let group = u8::from(pattern.has_groups());
                    pattern.find(buffer).map_or(&[][..], |groups| groups.get(group))
                }
                None => &buffer[..],
            };
            if self.text.len() + assignment.name.len() + value.len() > TOTAL_MAX_BYTES {
                *buffer = Vec::new();
                return Err(TooLarge);
            }
            let start = self.text.len();
            self.text.extend(assignment.name.as_bytes());
            let name = start..self.text.len();
            match assignment.divide_by {
                Some(divisor) => {
                    if let Some(quotient) =
                        number(value).and_then(|it| it.checked_div(divisor.into()))
                    {
                        // Writing to a vector does not fail.
                        let _ = write!(self.text, "{quotient}");
                    }
                }
                None => self.text.extend(value),
            }
            let value = name.end..self.text.len();
            self.entries.push(Entry { name, value, rule: assignment.rule, is_supplied });
        }
        Ok(())
    }
}

fn number(text: &[u8]) -> Option<u64> {
    str::from_utf8(text).ok()?.parse().ok()
}

#[cfg(test)]
mod tests;
