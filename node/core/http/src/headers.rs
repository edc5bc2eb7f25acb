//! Header fields in their original order and case: one byte buffer and an index into it.
//!
//! Each field is stored as `name: value` and CRLF. The HTTP/1.1 codec can therefore index its receive buffer without
//! copying it, and encode adjacent fields with one copy. Other codecs use the index and never parse the buffer.

use std::fmt;

use crate::field::{Field, FieldName, Span, is_same_to_applications, is_token, list};

/// Borrowed header fields, such as those in a receive buffer.
#[derive(Clone, Copy, Default)]
pub struct HeadersRef<'a> {
    /// The buffer that `fields` point into.
    pub bytes: &'a [u8],
    /// The index, in message order.
    pub fields: &'a [Field],
}

impl<'a> HeadersRef<'a> {
    /// Names and values, in order.
    #[inline]
    pub fn iter(self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> + Clone {
        let bytes = self.bytes;
        self.fields.iter().map(move |field| (field.name_of(bytes), field.value.of_head(bytes)))
    }

    /// The values of all fields called `name`, ignoring case.
    #[inline]
    pub fn get_all(self, name: &str) -> impl Iterator<Item = &'a [u8]> {
        let bytes = self.bytes;
        let is_wanted = move |field: &&Field| {
            field.has_name_of(name.len() as u32)
                && field.name_of(bytes).eq_ignore_ascii_case(name.as_bytes())
        };
        self.fields.iter().filter(is_wanted).map(move |field| field.value.of_head(bytes))
    }

    /// The value of the first field called `name`.
    #[inline]
    pub fn get(self, name: &str) -> Option<&'a [u8]> {
        self.get_all(name).next()
    }

    /// Calls `write` with the stored lines, once for each run of adjacent fields.
    #[inline]
    pub fn for_each_run(self, mut write: impl FnMut(&'a [u8])) {
        let Some((first, rest)) = self.fields.split_first() else { return };
        let (mut start, mut end) = (first.line.start(), first.end());
        for field in rest {
            if field.line.start() != end {
                write(&self.bytes[start..end]);
                start = field.line.start();
            }
            end = field.end();
        }
        write(&self.bytes[start..end]);
    }
}

/// Owned header fields. Lookups ignore case.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Headers {
    bytes: Vec<u8>,
    fields: Vec<Field>,
}

impl Headers {
    /// No fields.
    pub const fn new() -> Self {
        Self { bytes: Vec::new(), fields: Vec::new() }
    }

    /// No fields, with room for `field_count` fields whose lines take `line_bytes` in all.
    pub fn with_capacity(field_count: usize, line_bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(line_bytes), fields: Vec::with_capacity(field_count) }
    }

    /// Borrows the fields.
    #[inline]
    pub fn view(&self) -> HeadersRef<'_> {
        HeadersRef { bytes: &self.bytes, fields: &self.fields }
    }

    /// Names and values, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> + Clone {
        self.view().iter()
    }

    /// The value of the first field called `name`.
    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.view().get(name)
    }

    /// The value of the first field called `name`, if it is valid UTF-8.
    pub fn get_str(&self, name: &str) -> Option<&str> {
        str::from_utf8(self.get(name)?).ok()
    }

    /// The values of all fields called `name`.
    pub fn get_all(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        self.view().get_all(name)
    }

    /// The elements of the comma-separated lists in all fields called `name`. Quoted strings are not recognized.
    pub fn list(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        self.get_all(name).flat_map(list)
    }

    /// Whether a field is called `name`.
    pub fn contains(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// The number of fields.
    #[inline]
    pub fn len(&self) -> usize {
        self.fields.len()
    }

    /// Whether there are no fields.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// All fields as stored: `name: value` and CRLF for each.
    #[inline]
    pub fn lines(&self) -> &[u8] {
        &self.bytes
    }

    /// The heap memory in use, in bytes.
    #[inline]
    pub fn capacity_bytes(&self) -> usize {
        self.bytes.capacity() + self.fields.capacity() * size_of::<Field>()
    }

    /// Adds a field. Safe for untrusted input: control characters in `value` become spaces, and the call is ignored if
    /// `name` is invalid or [hop-by-hop](FieldName::is_hop_by_hop).
    pub fn append(&mut self, name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
        let (name, value) = (name.as_ref(), value.as_ref());
        if !is_token(name) {
            return;
        }
        let id = FieldName::identify(name);
        let is_control = |byte: &u8| byte.is_ascii_control() && *byte != b'\t';
        if id.is_hop_by_hop() {
            // The codec writes these from the body's length and the state of the connection.
        } else if value.iter().any(is_control) {
            let clean: Vec<u8> =
                value.iter().map(|b| if is_control(b) { b' ' } else { *b }).collect();
            self.push_unchecked(id, name, clean.trim_ascii());
        } else {
            self.push_unchecked(id, name, value.trim_ascii());
        }
    }

    /// Replaces all fields called `name` with one. See [`append`](Self::append).
    pub fn set(&mut self, name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
        self.remove(&name);
        self.append(name, value);
    }

    /// Adds `element` to the list in `name`, such as `Vary`, unless the list has it or is `*`.
    pub fn add_to_list(&mut self, name: &str, element: &str) {
        let is_there = |it: &[u8]| it == b"*" || it.eq_ignore_ascii_case(element.as_bytes());
        if self.list(name).any(is_there) {
            return;
        }
        let elements: Vec<&[u8]> = self.list(name).chain([element.as_bytes()]).collect();
        let value = elements.join(b", ".as_slice());
        self.set(name, value);
    }

    /// Removes all fields called `name`.
    pub fn remove(&mut self, name: impl AsRef<[u8]>) {
        self.retain(|other, _| !other.eq_ignore_ascii_case(name.as_ref()));
    }

    /// Removes `name` and every spelling that applications treat alike, such as `Remote_User` for `Remote-User`. Use
    /// this for request headers that members trust.
    pub fn remove_with_aliases(&mut self, name: impl AsRef<[u8]>) {
        self.retain(|other, _| !is_same_to_applications(other, name.as_ref()));
    }

    /// Keeps the fields for which `keep(name, value)` is true.
    pub fn retain(&mut self, mut keep: impl FnMut(&[u8], &[u8]) -> bool) {
        let Self { bytes, fields } = self;
        let mut end = 0;
        fields.retain_mut(|field| {
            if !keep(field.name_of(bytes), field.value.of_head(bytes)) {
                return false;
            }
            if field.line.start() != end {
                bytes.copy_within(field.line.start()..field.end(), end);
                *field = field.at(end);
            }
            end = field.end();
            true
        });
        bytes.truncate(end);
    }

    /// Removes all fields and keeps the memory.
    #[inline]
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.fields.clear();
    }
}

/// For codecs and the forwarding path, whose input is already validated.
impl Headers {
    /// Adds a field. `name` must be a token that `id` identifies, and `value` a valid field value.
    #[inline(always)]
    pub fn push_unchecked(&mut self, id: FieldName, name: &[u8], value: &[u8]) {
        self.push_with(id, name, |bytes| bytes.extend_from_slice(value));
    }

    /// Like [`push_unchecked`](Self::push_unchecked), with a value that `write` appends to its argument.
    #[inline(always)]
    pub fn push_with(&mut self, id: FieldName, name: &[u8], write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(name);
        self.bytes.extend_from_slice(b": ");
        write(&mut self.bytes);
        let end = self.bytes.len();
        self.bytes.extend_from_slice(b"\r\n");
        let value = Span::new(start + name.len() + 2, end);
        self.fields.push(Field::new(id, Span::new(start, end), name.len(), value));
    }

    /// Copies the fields of `other` for which `keep` is true, without checking them.
    #[inline]
    pub fn extend_from(&mut self, other: HeadersRef<'_>, mut keep: impl FnMut(&Field) -> bool) {
        self.fields.reserve(other.fields.len());
        // Adjacent fields are copied together.
        let (mut start, mut end) = (0, 0);
        for field in other.fields {
            if !keep(field) {
                continue;
            }
            if field.line.start() != end {
                if end > start {
                    self.bytes.extend_from_slice(&other.bytes[start..end]);
                }
                (start, end) = (field.line.start(), field.line.start());
            }
            self.fields.push(field.at(self.bytes.len() + end - start));
            end = field.end();
        }
        self.bytes.extend_from_slice(&other.bytes[start..end]);
    }

    /// The value of the last field that `id` identifies, to be overwritten with valid bytes.
    pub fn value_mut(&mut self, id: FieldName) -> Option<&mut [u8]> {
        let value = self.fields.iter().rfind(|field| field.name == id)?.value;
        Some(&mut self.bytes[value.start()..value.end()])
    }
}

impl From<HeadersRef<'_>> for Headers {
    fn from(other: HeadersRef<'_>) -> Self {
        let mut headers = Self::new();
        headers.bytes.reserve(other.fields.last().map_or(0, Field::end));
        headers.extend_from(other, |_| true);
        headers
    }
}

impl<N: AsRef<[u8]>, V: AsRef<[u8]>> FromIterator<(N, V)> for Headers {
    fn from_iter<T: IntoIterator<Item = (N, V)>>(fields: T) -> Self {
        let mut headers = Self::new();
        fields.into_iter().for_each(|(name, value)| headers.append(name, value));
        headers
    }
}

impl fmt::Debug for HeadersRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = String::from_utf8_lossy;
        f.debug_map().entries(self.iter().map(|(name, value)| (text(name), text(value)))).finish()
    }
}

impl fmt::Debug for Headers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.view().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untrusted_text_cannot_add_a_line_or_change_the_framing() {
        let fields = [("A", "1\r\nB: 2 "), ("bad name", "x"), ("Content-Length", "5"), ("", "x")];
        assert_eq!(Headers::from_iter(fields).lines(), b"A: 1  B: 2\r\n");
    }

    #[test]
    fn edits_keep_the_order_and_case_of_the_other_fields() {
        let fields = [("X-One", "1"), ("Remote_User", "a"), ("vary", "Origin"), ("x-ONE", "2")];
        let mut headers = Headers::from_iter(fields);
        headers.remove_with_aliases("remote-user");
        headers.add_to_list("Vary", "Accept");
        headers.add_to_list("Vary", "origin");
        assert_eq!(headers.lines(), b"X-One: 1\r\nx-ONE: 2\r\nVary: Origin, Accept\r\n");
        assert_eq!(headers.get_all("x-one").collect::<Vec<_>>(), [b"1", b"2"]);
    }

    #[test]
    fn every_subset_is_copied_with_a_valid_index() {
        let fields = [("A", "1"), ("Bb", ""), ("C", "three"), ("D", "4")];
        let all = Headers::from_iter(fields);
        for mask in 0..16 {
            let mut copy = Headers::from_iter([("First", "0")]);
            let mut bits = (0..4).map(|bit| mask >> bit & 1 == 1);
            let kept = fields.into_iter().zip(bits.clone()).filter(|it| it.1).map(|it| it.0);
            copy.extend_from(all.view(), |_| bits.next().unwrap());
            assert_eq!(copy, [("First", "0")].into_iter().chain(kept).collect());
        }
    }
}
