//! Where each value of a text stands, so that a fault can be shown as `site.yaml:12:`.

use std::collections::BTreeMap;

use ballast_model::json::references::KEYS;

/// Where a value stands, and what it holds.
#[derive(Clone, Debug, Default)]
pub(super) struct Places {
    /// The line, from 1: that of its key, where it has one.
    pub(super) line: usize,
    /// What its author may not know of how it is read.
    pub(super) hint: Option<Box<str>>,
    /// Whether the author wrote it as a reference to a variable or file: with a tag in YAML, or a literal key in JSON.
    pub(super) is_reference: bool,
    /// What it holds.
    pub(super) within: Within,
}

/// The places of what a value holds.
#[derive(Clone, Debug, Default)]
pub(super) enum Within {
    /// Of an object.
    Fields(BTreeMap<String, Places>),
    /// Of a list.
    List(Vec<Places>),
    /// It holds no other value.
    #[default]
    Nothing,
}

impl Places {
    /// The place of a value that holds no other.
    pub(super) fn of_line(line: usize) -> Self {
        Self { line, ..Self::default() }
    }

    /// The place of what `segment` names in this value.
    pub(super) fn within(&self, segment: &str) -> Option<&Self> {
        match &self.within {
            Within::Fields(fields) => fields.get(segment),
            Within::List(list) => list.get(segment.parse::<usize>().ok()?),
            Within::Nothing => None,
        }
    }

    /// Whether the value is a reference or contains one.
    pub(super) fn has_reference(&self) -> bool {
        self.is_reference
            || match &self.within {
                Within::Fields(fields) => fields.values().any(Self::has_reference),
                Within::List(list) => list.iter().any(Self::has_reference),
                Within::Nothing => false,
            }
    }

    /// The place of the value that the segments lead to, or of the last one on the way that there is.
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

/// The places in a text that was read as JSON.
pub(super) fn of_json(text: &str) -> Places {
    Walker { text, at: 0, line: 1 }.value()
}

/// Goes over a JSON text without a fault.
struct Walker<'a> {
    text: &'a str,
    at: usize,
    line: usize,
}

impl Walker<'_> {
    /// The next byte that is no white space.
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
                Within::Nothing
            }
            _ => {
                // Always one byte, so that this ends whatever the text is.
                self.at += 1;
                let rest = self.text.as_bytes().get(self.at..).unwrap_or_default();
                let is_end = |byte: &u8| b",]} \t\r\n".contains(byte);
                self.at += rest.iter().position(is_end).unwrap_or(rest.len());
                Within::Nothing
            }
        };
        Places { line, within, is_reference, hint: None }
    }

    fn fields(&mut self) -> Within {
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
        Within::Fields(fields)
    }

    fn list(&mut self) -> Within {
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
        Within::List(list)
    }

    /// The string that begins here.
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
