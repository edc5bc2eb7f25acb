//! The values of one transaction, with the results of their transformations.
//!
//! A transformation of a value is computed once, and shared by all rules whose chains begin the same way.

use smallvec::SmallVec;

use crate::alphabet::{self, Traits};
use crate::transform::{Transform, UnicodeMap};
use crate::variable::Source;

/// When transformed values exceed this size, they are discarded before the next rule.
const DERIVED_MAX_BYTES: usize = 4 << 20;

/// A byte string in [`Values`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Id(u32);

impl Id {
    pub(crate) const EMPTY: Self = Self(0);
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    pub(crate) name: Id,
    pub(crate) value: Id,
}

#[derive(Debug)]
struct Text {
    start: usize,
    end: usize,
    traits: Traits,
    /// The head of its list in `edges`.
    first_edge: u32,
}

#[derive(Debug)]
struct Edge {
    transform: Transform,
    result: Id,
    next: u32,
}

const NO_EDGE: u32 = u32::MAX;

#[derive(Debug)]
pub(crate) struct Values {
    bytes: Vec<u8>,
    texts: Vec<Text>,
    edges: Vec<Edge>,
    lists: [SmallVec<Entry, 2>; Source::COUNT],
    /// See [`Self::list_summary`]. For each list, that of the values comes before that of the names.
    list_summaries: [[(Traits, u8); 2]; Source::COUNT],
    /// The lengths of `texts` and `bytes` after the last input.
    inputs: (usize, usize),
    buffer: Vec<u8>,
}

impl Values {
    pub(crate) fn new() -> Self {
        let mut values = Self {
            bytes: Vec::with_capacity(4096),
            texts: Vec::with_capacity(128),
            edges: Vec::with_capacity(128),
            lists: std::array::from_fn(|_| SmallVec::new()),
            list_summaries: [[(0, 0); 2]; Source::COUNT],
            inputs: (0, 0),
            buffer: Vec::with_capacity(256),
        };
        values.store(b"");
        values
    }

    #[inline]
    pub(crate) fn bytes(&self, id: Id) -> &[u8] {
        let text = &self.texts[id.0 as usize];
        &self.bytes[text.start..text.end]
    }

    /// The traits and the length.
    #[inline]
    pub(crate) fn summary(&self, id: Id) -> (Traits, usize) {
        let text = &self.texts[id.0 as usize];
        (text.traits, text.end - text.start)
    }

    #[inline]
    pub(crate) fn list(&self, source: Source) -> &[Entry] {
        &self.lists[source as usize]
    }

    /// All traits of a list's names or values, and their greatest length up to 255. What this rules out is also ruled
    /// out for each entry. `None` if the list is empty.
    #[inline]
    pub(crate) fn list_summary(&self, source: Source, is_name: bool) -> Option<(Traits, usize)> {
        let (traits, length) = self.list_summaries[source as usize][usize::from(is_name)];
        (traits & alphabet::ANY != 0).then_some((traits, length.into()))
    }

    /// The first value with this name.
    pub(crate) fn find(&self, source: Source, name: &str) -> Option<&[u8]> {
        let is_named = |it: &&Entry| self.bytes(it.name).eq_ignore_ascii_case(name.as_bytes());
        self.list(source).iter().find(is_named).map(|entry| self.bytes(entry.value))
    }

    pub(crate) fn store(&mut self, bytes: &[u8]) -> Id {
        self.store_with(|out| out.extend_from_slice(bytes))
    }

    /// Stores what `write` appends.
    pub(crate) fn store_with(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> Id {
        let start = self.bytes.len();
        write(&mut self.bytes);
        let traits = alphabet::traits(&self.bytes[start..]);
        self.texts.push(Text { start, end: self.bytes.len(), traits, first_edge: NO_EDGE });
        Id(self.texts.len() as u32 - 1)
    }

    pub(crate) fn push(&mut self, source: Source, name: Id, value: Id) {
        self.lists[source as usize].push(Entry { name, value });
        let added = [self.summary(value), self.summary(name)];
        for (all, (traits, length)) in self.list_summaries[source as usize].iter_mut().zip(added) {
            *all = (all.0 | traits, all.1.max(length.try_into().unwrap_or(u8::MAX)));
        }
        self.inputs = (self.texts.len(), self.bytes.len());
    }

    pub(crate) fn add(&mut self, source: Source, name: &[u8], value: &[u8]) {
        let (name, value) = (self.store(name), self.store(value));
        self.push(source, name, value);
    }

    pub(crate) fn set(&mut self, source: Source, value: &[u8]) {
        self.set_with(source, |out| out.extend_from_slice(value));
    }

    pub(crate) fn set_number(&mut self, source: Source, number: impl itoa::Integer) {
        self.set(source, itoa::Buffer::new().format(number).as_bytes());
    }

    pub(crate) fn set_with(&mut self, source: Source, write: impl FnOnce(&mut Vec<u8>)) {
        let value = self.store_with(write);
        self.lists[source as usize].clear();
        self.push(source, Id::EMPTY, value);
    }

    /// Returns `id` itself if the transformation changes nothing.
    #[inline]
    pub(crate) fn transform(&mut self, id: Id, transform: Transform, map: &UnicodeMap) -> Id {
        let text = &self.texts[id.0 as usize];
        if text.traits & transform.triggers() == 0 {
            return id;
        }
        let mut next = text.first_edge;
        while let Some(edge) = self.edges.get(next as usize) {
            if edge.transform == transform {
                return edge.result;
            }
            next = edge.next;
        }
        self.derive(id, transform, map)
    }

    fn derive(&mut self, id: Id, transform: Transform, map: &UnicodeMap) -> Id {
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.clear();
        transform.apply(self.bytes(id), map, &mut buffer);
        let result = if buffer == self.bytes(id) { id } else { self.store(&buffer) };
        self.buffer = buffer;
        let first_edge = &mut self.texts[id.0 as usize].first_edge;
        let next = std::mem::replace(first_edge, self.edges.len() as u32);
        self.edges.push(Edge { transform, result, next });
        result
    }

    /// Enforces [`DERIVED_MAX_BYTES`]. Only the IDs in the lists stay valid.
    #[inline]
    pub(crate) fn trim(&mut self) {
        if self.bytes.len() - self.inputs.1 > DERIVED_MAX_BYTES {
            self.discard_derived();
        }
    }

    /// Frees the transformed values, and returns the size of what is left.
    pub(crate) fn shrink(&mut self) -> usize {
        self.discard_derived();
        self.bytes.shrink_to_fit();
        self.texts.shrink_to_fit();
        (self.edges, self.buffer) = (Vec::new(), Vec::new());
        self.bytes.len() + size_of_val(&self.texts[..])
    }

    fn discard_derived(&mut self) {
        self.texts.truncate(self.inputs.0);
        self.bytes.truncate(self.inputs.1);
        self.edges.clear();
        self.texts.iter_mut().for_each(|text| text.first_edge = NO_EDGE);
    }
}
