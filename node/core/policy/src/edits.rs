//! Header edits.
//!
//! Most edits are known as soon as the request is. A replacement needs the header's final value, and an edit by status
//! needs the response. For those, [`Decision::defer_edits`] expands the templates into a byte buffer while the request
//! is at hand, and [`CompiledPolicy::apply_edits`] applies them later:
//!
//! ```text
//! for each rule:  position  value  value …      numbers are u32, and a value is its length and its bytes
//! ```

use std::ops::RangeInclusive;

use ballast_http::Headers;
use ballast_model::spec::policy as spec;

use crate::compile::{CompileError, CompiledPolicy, Extras};
use crate::decision::Decision;
use crate::escape::Place;
use crate::media::TypeLimit;
use crate::pattern::Pattern;
use crate::request::{RequestView, Subject};
use crate::template::{Part, Scope, Template};

/// The length that marks a header that is left out.
const ABSENT: u32 = u32::MAX;

/// The statuses of the application's own pages, to which `expires_s` applies by default.
const SUCCESSFUL: RangeInclusive<u16> = 200..=399;

/// A change to a header.
#[derive(Debug)]
pub enum HeaderEdit {
    /// Removes all lines of the header.
    Remove(Box<str>),
    /// Replaces all lines with one.
    Set(Box<str>, Template),
    /// Adds a line.
    Add(Box<str>, Template),
    /// Replaces the first match in each line.
    Replace(Box<str>, Box<Replacement>),
    /// Applies an edit only to responses with one of these statuses.
    ForStatuses(Box<[RangeInclusive<u16>]>, Box<HeaderEdit>),
    /// Applies edits only to responses of some content types. The type is checked once, since an edit may change it.
    ForTypes(Box<TypeLimit>, Box<[HeaderEdit]>),
}

/// A compiled [`spec::HeaderReplacement`].
#[derive(Debug)]
pub struct Replacement {
    source: Box<str>,
    pattern: Pattern,
    to: Template,
}

/// Which message is edited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The request to the member.
    Request,
    /// The response to the client.
    Response,
}

impl HeaderEdit {
    /// The header's name as it was declared. Of several edits, it is that of the first.
    pub fn name(&self) -> &str {
        match self {
            Self::Remove(name)
            | Self::Set(name, _)
            | Self::Add(name, _)
            | Self::Replace(name, _) => name,
            Self::ForStatuses(_, edit) => edit.name(),
            Self::ForTypes(_, edits) => edits.first().map_or("", Self::name),
        }
    }

    /// Whether it needs [`Decision::defer_edits`].
    pub fn is_deferred(&self) -> bool {
        matches!(self, Self::Replace(..) | Self::ForStatuses(..) | Self::ForTypes(..))
    }

    /// Appends the value of a `Set` or `Add`. Returns false if no line is added.
    pub(crate) fn write_value<R: RequestView>(
        &self,
        subject: &Subject<'_, R>,
        out: &mut Vec<u8>,
    ) -> bool {
        let (Self::Set(name, value) | Self::Add(name, value)) = self else { return false };
        let (start, is_optional) = (out.len(), value.is_optional());
        // The other variables are inserted alike in every header.
        let place = if is_optional { Place::of_header(name) } else { Place::FieldValue };
        value.write(subject, place, out);
        // Surrounding whitespace is not part of a value (RFC 9110 §5.5).
        out.truncate(start + out[start..].trim_ascii_end().len());
        let mut excess = out.len() - start - out[start..].trim_ascii_start().len();
        // Two slashes would start an authority, which only the operator may write.
        let has_authority =
            matches!(value.parts.first(), Some(Part::Literal(it)) if it.starts_with(b"//"));
        while place == Place::Url && !has_authority && out[start + excess..].starts_with(b"//") {
            excess += 1;
        }
        out.drain(start..start + excess);
        out.len() > start || !is_optional
    }

    fn defer<R: RequestView>(&self, subject: &Subject<'_, R>, out: &mut Vec<u8>) {
        match self {
            Self::Remove(_) => {}
            Self::Set(..) | Self::Add(..) => push_value(out, |out| self.write_value(subject, out)),
            Self::Replace(name, replacement) => {
                for part in &replacement.to.parts {
                    push_value(out, |out| {
                        replacement.to.write_part(part, subject, Place::of_header(name), out);
                        true
                    });
                }
            }
            Self::ForStatuses(_, edit) => edit.defer(subject, out),
            Self::ForTypes(_, edits) => edits.iter().for_each(|edit| edit.defer(subject, out)),
        }
    }

    /// How many values [`Self::defer`] writes.
    fn value_count(&self) -> usize {
        match self {
            Self::Remove(_) => 0,
            Self::Set(..) | Self::Add(..) => 1,
            Self::Replace(_, replacement) => replacement.to.parts.len(),
            Self::ForStatuses(_, edit) => edit.value_count(),
            Self::ForTypes(_, edits) => edits.iter().map(Self::value_count).sum(),
        }
    }

    fn apply(&self, mut values: Values<'_>, message: &mut Message<'_>) {
        let Message { status, headers, text, only } = message;
        if let Some(is_wanted) = *only {
            match self {
                Self::ForStatuses(statuses, edit)
                    if **statuses != [SUCCESSFUL] && is_wanted(edit.name()) => {}
                Self::ForTypes(..) => {}
                _ => return,
            }
        }
        if matches!(self, Self::Remove(_) | Self::Set(..)) {
            match status {
                None => headers.remove_with_aliases(self.name()),
                Some(_) => headers.remove(self.name()),
            }
        }
        match self {
            Self::Remove(_) => {}
            Self::Set(name, _) | Self::Add(name, _) => {
                if let Some(value) = values.value() {
                    headers.append(&**name, value);
                }
            }
            Self::Replace(name, replacement) => replacement.apply(name, values, headers, text),
            Self::ForStatuses(statuses, edit) => {
                if status.is_some_and(|status| statuses.iter().any(|it| it.contains(&status))) {
                    edit.apply(values, &mut Message { status: *status, headers, text, only: None });
                }
            }
            Self::ForTypes(limit, edits) => {
                let is_admitted = limit.admits(*status, headers.get_all("content-type").next());
                if is_admitted {
                    apply_all(edits, &mut values, message);
                }
            }
        }
    }
}

impl Replacement {
    fn apply(&self, name: &str, values: Values<'_>, headers: &mut Headers, text: &mut Vec<u8>) {
        let mut has_match = false;
        text.clear();
        for line in headers.get_all(name) {
            push_value(text, |text| {
                let Some(groups) = self.pattern.find(line) else {
                    text.extend(line);
                    return true;
                };
                has_match = true;
                let (start, mut values) = (text.len(), values);
                text.extend(groups.before());
                for part in &self.to.parts {
                    let value = values.value().unwrap_or_default();
                    text.extend(if let Part::Capture(it) = part { groups.get(*it) } else { value });
                }
                text.extend(groups.after());
                !text[start..].trim_ascii().is_empty()
            });
        }
        if has_match {
            headers.remove(name);
            let mut lines = Values(text);
            while !lines.0.is_empty() {
                if let Some(line) = lines.value() {
                    headers.append(name, line);
                }
            }
        }
    }
}

/// The headers that are edited.
struct Message<'a> {
    /// `None` for a request.
    status: Option<u16>,
    headers: &'a mut Headers,
    text: &'a mut Vec<u8>,
    /// If set, only edits of these headers apply, and only if they list the status.
    only: Option<&'a dyn Fn(&str) -> bool>,
}

impl Extras {
    fn edits(&self, side: Side) -> &[HeaderEdit] {
        match side {
            Side::Request => &self.request_edits,
            Side::Response => &self.response_edits,
        }
    }
}

impl<R: RequestView> Decision<'_, '_, R> {
    /// Expands all edits of one side into an emptied buffer, for [`CompiledPolicy::apply_edits`].
    pub fn defer_edits(&self, side: Side, deferred: &mut Vec<u8>) {
        deferred.clear();
        for position in self.matched {
            let extras = self.policy.rule(*position).extras.as_deref();
            let edits = extras.map(|extras| extras.edits(side)).unwrap_or_default();
            if !edits.is_empty() {
                deferred.extend(position.to_ne_bytes());
                edits.iter().for_each(|edit| edit.defer(&self.subject, deferred));
            }
        }
    }

    /// Identifies the request header edits, for the cache key. Two requests get the same result if their edits differ
    /// only in the client's address, the request ID or the date.
    pub fn request_variant(&self) -> Vec<u8> {
        let mut variant = Vec::new();
        for edit in self.request_edits() {
            let (kind, pattern, template) = match edit {
                HeaderEdit::Set(_, template) => (b's', "", Some(template)),
                HeaderEdit::Add(_, template) => (b'a', "", Some(template)),
                HeaderEdit::Replace(_, it) => (b'r', &*it.source, Some(&it.to)),
                // Conditions on the status and the type exist only for responses.
                HeaderEdit::Remove(_) | HeaderEdit::ForStatuses(..) | HeaderEdit::ForTypes(..) => {
                    (b'-', "", None)
                }
            };
            variant.push(kind);
            for text in [edit.name(), pattern] {
                push_value(&mut variant, |out| {
                    out.extend(text.as_bytes());
                    true
                });
            }
            push_value(&mut variant, |out| {
                template.inspect(|it| it.write_shared(&self.subject, out)).is_some()
            });
        }
        variant
    }
}

impl CompiledPolicy {
    /// Applies what [`Decision::defer_edits`] wrote for this policy. `status` is `None` for a request. `text` is scratch
    /// space.
    pub fn apply_edits(
        &self,
        deferred: &[u8],
        status: Option<u16>,
        headers: &mut Headers,
        text: &mut Vec<u8>,
    ) {
        self.apply_to(deferred, Message { status, headers, text, only: None });
    }

    /// Like [`apply_edits`](Self::apply_edits), but only for the edits that list `status` and whose header `is_wanted`.
    pub fn apply_listed_edits(
        &self,
        deferred: &[u8],
        status: u16,
        headers: &mut Headers,
        is_wanted: &dyn Fn(&str) -> bool,
    ) {
        let (status, text) = (Some(status), &mut Vec::new());
        self.apply_to(deferred, Message { status, headers, text, only: Some(is_wanted) });
    }

    fn apply_to(&self, deferred: &[u8], mut message: Message<'_>) {
        let side = if message.status.is_some() { Side::Response } else { Side::Request };
        let mut values = Values(deferred);
        while let Some(position) = values.number() {
            let rule = ((position as usize) < self.rule_count()).then(|| self.rule(position));
            let Some(extras) = rule.and_then(|rule| rule.extras.as_deref()) else { return };
            apply_all(extras.edits(side), &mut values, &mut message);
        }
    }
}

/// Applies `edits` in order, and consumes their values.
fn apply_all(edits: &[HeaderEdit], values: &mut Values<'_>, message: &mut Message<'_>) {
    for edit in edits {
        edit.apply(*values, message);
        for _ in 0..edit.value_count() {
            values.value();
        }
    }
}

/// Reads a deferred buffer.
#[derive(Clone, Copy)]
struct Values<'a>(&'a [u8]);

impl<'a> Values<'a> {
    fn number(&mut self) -> Option<u32> {
        let (number, rest) = std::mem::take(&mut self.0).split_first_chunk()?;
        self.0 = rest;
        Some(u32::from_ne_bytes(*number))
    }

    fn value(&mut self) -> Option<&'a [u8]> {
        let length = self.number().filter(|length| *length != ABSENT)?;
        self.0.split_off(..length as usize)
    }
}

/// Appends the value that `write` appends, or marks it as absent if `write` returns false.
fn push_value(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>) -> bool) {
    let at = out.len();
    out.extend(ABSENT.to_ne_bytes());
    let start = out.len();
    let is_present = write(out);
    match u32::try_from(out.len() - start) {
        Ok(length) if is_present => out[at..start].copy_from_slice(&length.to_ne_bytes()),
        _ => out.truncate(start),
    }
}

/// Compiles a rule's edits of one side, in the order in which they apply.
pub(crate) fn compile(
    edits: &spec::HeaderEdits,
    scope: Scope<'_>,
) -> Result<Vec<HeaderEdit>, CompileError> {
    let statuses = edits.status_limits();
    let limited = |edit| match statuses.is_empty() {
        true => edit,
        false => HeaderEdit::ForStatuses(statuses.as_slice().into(), Box::new(edit)),
    };
    let removed = edits.remove.iter().map(|name| HeaderEdit::Remove(name.as_str().into()));
    let mut all: Vec<_> = removed.map(&limited).collect();
    for it in &edits.replace {
        let pattern = Pattern::compile(&it.pattern)?;
        let to = Template::compile(&it.to, scope.without_groups())?;
        let replacement = Box::new(Replacement { source: it.pattern.as_str().into(), pattern, to });
        all.push(limited(HeaderEdit::Replace(it.name.as_str().into(), replacement)));
    }
    for edit in edits.expires_s.into_iter().flat_map(expiry) {
        all.push(match statuses.is_empty() {
            true => HeaderEdit::ForStatuses(Box::new([SUCCESSFUL]), Box::new(edit)),
            false => limited(edit),
        });
    }
    for (name, value) in &edits.set {
        all.push(limited(HeaderEdit::Set(name.as_str().into(), Template::compile(value, scope)?)));
    }
    for (name, value) in &edits.add {
        all.push(limited(HeaderEdit::Add(name.as_str().into(), Template::compile(value, scope)?)));
    }
    Ok(match TypeLimit::new(&edits.content_types, &edits.except_content_types) {
        Some(limit) if !all.is_empty() => vec![HeaderEdit::ForTypes(Box::new(limit), all.into())],
        _ => all,
    })
}

fn expiry(lifetime_s: u32) -> [HeaderEdit; 2] {
    let directive = match lifetime_s {
        0 => "no-cache".to_owned(),
        _ => format!("max-age={lifetime_s}"),
    };
    let directive = Template::of(Part::Literal(directive.into_bytes().into()));
    [
        HeaderEdit::Set("Cache-Control".into(), directive),
        HeaderEdit::Set("Expires".into(), Template::of(Part::DateAfter(lifetime_s))),
    ]
}

#[cfg(test)]
mod tests;
