//! The source location of each value in a file, so that an error can be reported as `site.yaml:12:`.

use std::collections::BTreeMap;

use ballast_model::json::references::KEYS;

/// The location of a value and of its children.
#[derive(Clone, Debug, Default)]
pub(super) struct Places {
    /// The 1-based line number. For a value with a key, this is the line of the key.
    pub(super) line: usize,
    /// A hint about how the value was parsed, which may surprise the author.
    pub(super) hint: Option<Box<str>>,
    /// Whether the author wrote it as a reference to a variable or file: with a tag in YAML, or a literal key in JSON.
    pub(super) is_reference: bool,
    /// The locations of its children.
    pub(super) within: Children,
}

/// The locations of a value's children.
#[derive(Clone, Debug, Default)]
pub(super) enum Children {
    /// The fields of an object.
    Fields(BTreeMap<String, Places>),
    /// The elements of a list.
    List(Vec<Places>),
    /// A scalar has no children.
    #[default]
    Nothing,
}

impl Places {
    /// The location of a scalar on `line`.
    pub(super) fn of_line(line: usize) -> Self {
        Self { line, ..Self::default() }
    }

    /// Returns the location of the child that `segment` names.
    pub(super) fn within(&self, segment: &str) -> Option<&Self> {
        match &self.within {
            Children::Fields(fields) => fields.get(segment),
            Children::List(list) => list.get(segment.parse::<usize>().ok()?),
            Children::Nothing => None,
        }
    }

    /// Whether the value is a reference or contains one.
    pub(super) fn has_reference(&self) -> bool {
        self.is_reference
            || match &self.within {
                Children::Fields(fields) => fields.values().any(Self::has_reference),
                Children::List(list) => list.iter().any(Self::has_reference),
                Children::Nothing => false,
            }
    }

    /// Returns the location of the value at the path `segments`, or of its nearest existing ancestor.
    pub(super) fn nearest<'a>(&self, segments: impl Iterator<Item = &'a str>) -> &Self {
        let mut place = self;
        for segment in segments {
            match place.within(segment) {
                Some(next) => place = next,
                None => break,
            }
        }
        place
    }
}

/// Finds the locations of the values in text that was already parsed as JSON.
pub(super) fn of_json(text: &str) -> Places {
    Walker { text, at: 0, line: 1 }.value()
}

/// Scans JSON text that is known to be valid.
struct Walker<'a> {
    text: &'a str,
    at: usize,
    line: usize,
}

impl Walker<'_> {
    /// Skips whitespace and returns the next byte.
    fn next(&mut self) -> Option<u8> {
        while let Some(byte) = self.text.as_bytes().get(self.at).copied() {
            match byte {
                b'\n' => self.line += 1,
                b' ' | b'\t' | b'\r' => {}
                byte => return Some(byte),
            }
            self.at += 1;
        }
        None
    }

    fn value(&mut self) -> Places {
        let first = self.next();
        let line = self.line;
        let is_reference = first == Some(b'{') && {
            let key =
                self.text.get(self.at + 1..).unwrap_or_default().trim_start().strip_prefix('"');
            KEYS.iter().any(|known| {
                key.and_then(|it| it.strip_prefix(known)).is_some_and(|it| it.starts_with('"'))
            })
        };
        let within = match first {
            Some(b'{') => self.fields(),
            Some(b'[') => self.list(),
            Some(b'"') => {
                self.string();
                Children::Nothing
            }
            _ => {
                // Always advance by at least one byte, so that this terminates on any input.
                self.at += 1;
                let rest = self.text.as_bytes().get(self.at..).unwrap_or_default();
                let is_end = |byte: &u8| b",]} \t\r\n".contains(byte);
                self.at += rest.iter().position(is_end).unwrap_or(rest.len());
                Children::Nothing
            }
        };
        Places { line, within, is_reference, hint: None }
    }

    fn fields(&mut self) -> Children {
        let mut fields = BTreeMap::new();
        self.at += 1;
        loop {
            match self.next() {
                Some(b'"') => {
                    let line = self.line;
                    let key = self.string();
                    if self.next() == Some(b':') {
                        self.at += 1;
                    }
                    fields.insert(key, Places { line, ..self.value() });
                }
                Some(b',') => self.at += 1,
                _ => break,
            }
        }
        self.at += 1;
        Children::Fields(fields)
    }

    fn list(&mut self) -> Children {
        let mut list = Vec::new();
        self.at += 1;
        loop {
            match self.next() {
                Some(b',') => self.at += 1,
                Some(b']') | None => break,
                Some(_) => list.push(self.value()),
            }
        }
        self.at += 1;
        Children::List(list)
    }

    /// Reads the string that starts at the current position.
    fn string(&mut self) -> String {
        let start = self.at;
        let mut is_escaped = false;
        self.at += 1;
        for byte in self.text.as_bytes().get(self.at..).unwrap_or_default() {
            self.at += 1;
            match byte {
                _ if is_escaped => is_escaped = false,
                b'\\' => is_escaped = true,
                b'"' => break,
                _ => {}
            }
        }
        let quoted = self.text.get(start..self.at).unwrap_or_default();
        serde_json::from_str(quoted).unwrap_or_default()
    }
}
