//! Parses `multipart/form-data` (RFC 7578).
//!
//! It is strict, unlike the parsers that applications use: anything that they might split differently is an error.
//! The contents of uploaded files are not inspected, and are left out of `REQUEST_BODY`.

use memchr::memmem;

use super::{ARGUMENTS_MAX_COUNT, Stop, TOO_MANY, split};
use crate::values::Values;
use crate::variable::Source;

pub(super) const TOO_LARGE: &str = "the multipart fields are too large";
pub(crate) const NO_BOUNDARY: &str = "invalid multipart boundary in Content-Type";
const INVALID_HEADER: &str = "invalid multipart header";
const INVALID_BOUNDARY: &str = "missing or misplaced multipart boundary";
const BOUNDARY_MAX_BYTES: usize = 200;
const PARAMETERS_MAX_COUNT: usize = 8;

/// Names in lowercase, and unquoted values.
type Parameters = Vec<(Vec<u8>, Vec<u8>)>;

struct Parser<'a, 'v> {
    rest: &'a [u8],
    values: &'v mut Values,
    /// The body without file contents.
    kept: Vec<u8>,
    max_bytes: usize,
    file_bytes: usize,
}

pub(super) fn parse<'a>(
    values: &mut Values,
    body: &'a [u8],
    max_bytes: usize,
) -> Result<(), Stop<'a>> {
    let boundary = boundary(values);
    let mut parser = Parser { rest: body, values, kept: Vec::new(), max_bytes, file_bytes: 0 };
    let result = match boundary {
        Some(boundary) => parser.parts(&memmem::Finder::new(&[b"--", &boundary[..]].concat())),
        None => Err(NO_BOUNDARY),
    };
    parser.values.set(Source::Body, &parser.kept);
    parser.values.set_number(Source::FilesSize, parser.file_bytes);
    result.map_err(|reason| Stop { reason, rest: parser.rest })
}

/// The boundary in `Content-Type`, if it is unambiguous.
pub(crate) fn boundary(values: &Values) -> Option<Vec<u8>> {
    let content_type = values.find(Source::Headers, "content-type").unwrap_or_default();
    parameters(split(content_type, b';').1).and_then(|mut all| {
        let boundary = take(&mut all, "boundary")?;
        // PHP takes the first occurrence of the word, wherever it is.
        let mut others = all.iter().flat_map(|(name, value)| [name, value]);
        let is_unique =
            !others.any(|it| memmem::find(&it.to_ascii_lowercase(), b"boundary").is_some());
        (is_unique && (1..=BOUNDARY_MAX_BYTES).contains(&boundary.len())).then_some(boundary)
    })
}

impl<'a> Parser<'a, '_> {
    /// Consumes bytes that count against the limit.
    fn keep(&mut self, count: usize) -> Result<&'a [u8], &'static str> {
        if self.kept.len() + count > self.max_bytes {
            return Err(TOO_LARGE);
        }
        let bytes = self.rest.split_off(..count).ok_or(INVALID_BOUNDARY)?;
        self.kept.extend(bytes);
        Ok(bytes)
    }

    fn parts(&mut self, delimiter: &memmem::Finder<'_>) -> Result<(), &'static str> {
        loop {
            self.keep(if self.rest.starts_with(b"\r\n") { 2 } else { 0 })?;
            match self.rest.strip_prefix(delimiter.needle()) {
                Some([b'-', b'-', after @ ..]) if after.trim_ascii().is_empty() => {
                    return self.keep(self.rest.len()).map(drop);
                }
                Some([b'\r', b'\n', ..]) => self.keep(delimiter.needle().len() + 2)?,
                _ => return Err(INVALID_BOUNDARY),
            };
            let end = delimiter.find(self.rest).map(|end| self.rest[..end].strip_suffix(b"\r\n"));
            self.part(end.unwrap_or(Some(self.rest)).ok_or(INVALID_BOUNDARY)?)?;
        }
    }

    fn part(&mut self, part: &'a [u8]) -> Result<(), &'static str> {
        let head_bytes = memmem::find(part, b"\r\n\r\n").ok_or(INVALID_HEADER)? + 4;
        let lines = part[..head_bytes - 2].split_inclusive(|it| *it == b'\n');
        if lines.clone().count() + self.values.list(Source::PartHeaders).len() > ARGUMENTS_MAX_COUNT
        {
            return Err(TOO_MANY);
        }
        let lines: Option<Vec<_>> = lines.map(header_line).collect();
        let lines = lines.ok_or(INVALID_HEADER)?;
        let (name, filenames) = disposition(&lines).ok_or("invalid Content-Disposition")?;
        self.keep(head_bytes)?;
        let name = self.values.store(&name);
        self.values.push(Source::PartNames, name, name);
        let add = |values: &mut Values, source, value: &[u8]| {
            let value = values.store(value);
            values.push(source, name, value);
        };
        lines.iter().for_each(|line| add(self.values, Source::PartHeaders, line));
        filenames.iter().for_each(|filename| add(self.values, Source::Files, filename));
        let content_bytes = part.len() - head_bytes;
        // Several frameworks read a part with an empty file name as a field.
        if filenames.first().is_none_or(|it| it.is_empty() && content_bytes > 0) {
            let content = self.keep(content_bytes)?;
            add(self.values, Source::Form, content);
        } else {
            self.values.push(Source::FileFields, name, name);
            add(self.values, Source::FileSizes, content_bytes.to_string().as_bytes());
            self.file_bytes += content_bytes;
            self.rest = &self.rest[content_bytes..];
        }
        Ok(())
    }
}

fn header_line(line: &[u8]) -> Option<&[u8]> {
    let line = line.strip_suffix(b"\r\n")?;
    let name = &line[..memchr::memchr(b':', line)?];
    let is_valid = !name.is_empty() && name.iter().all(u8::is_ascii_graphic);
    (is_valid && memchr::memchr2(0, b'\r', line).is_none()).then_some(line)
}

/// The field name, and the values of `filename` and `filename*`.
fn disposition(lines: &[&[u8]]) -> Option<(Vec<u8>, Vec<Vec<u8>>)> {
    let headers = lines.iter().map(|line| split(line, b':'));
    let mut found = headers.filter(|(name, _)| name.eq_ignore_ascii_case(b"content-disposition"));
    let (Some((_, value)), None) = (found.next(), found.next()) else { return None };
    let (kind, rest) = split(value, b';');
    let mut all = parameters(rest)?;
    let (name, mut filenames) =
        (take(&mut all, "name")?, Vec::from_iter(take(&mut all, "filename")));
    if let Some(extended) = filenames.first().and_then(|_| take(&mut all, "filename*")) {
        let mut decoded = Vec::new();
        crate::transform::percent(extended.splitn(3, |it| *it == b'\'').nth(2)?, &mut decoded);
        filenames.push(decoded);
        filenames.dedup();
    }
    (all.is_empty() && kind.trim_ascii().eq_ignore_ascii_case(b"form-data"))
        .then_some((name, filenames))
}

fn take(all: &mut Parameters, name: &str) -> Option<Vec<u8>> {
    all.iter().position(|it| it.0 == name.as_bytes()).map(|at| all.remove(at).1)
}

fn parameters(mut text: &[u8]) -> Option<Parameters> {
    let mut all = Parameters::new();
    while !text.trim_ascii().is_empty() {
        let (name, rest) = split(text.trim_ascii_start(), b'=');
        let (value, rest) = match rest {
            [b'"', rest @ ..] => quoted(rest)?,
            _ => {
                let token = split(rest, b';').0.trim_ascii_end();
                let is_plain =
                    |it: &u8| !b"\", \\".contains(it) && (*it != b'\'' || name.ends_with(b"*"));
                token.iter().all(is_plain).then(|| (token.to_vec(), &rest[token.len()..]))?
            }
        };
        let between;
        (between, text) = split(rest, b';');
        if !between.trim_ascii().is_empty() || all.len() == PARAMETERS_MAX_COUNT {
            return None;
        }
        all.push((name.to_ascii_lowercase(), value));
    }
    Some(all)
}

fn quoted(mut text: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let mut value = Vec::new();
    loop {
        match text {
            [b'"', rest @ ..] => return Some((value, rest)),
            [b'\\', byte @ (b'"' | b'\\'), rest @ ..] | [byte, rest @ ..] => {
                value.push(*byte);
                text = rest;
            }
            [] => return None,
        }
    }
}
