//! The state of one import: its files, its directives with their outcomes, and the resources so far.

use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;

use serde_json::{Value, json};

use crate::directive::{Directive, is_in};
use crate::files::{File, Files, INPUT_MAX_BYTES, Source};
use crate::node::NodeSettings;
use crate::note::{Converted, Note, shortened};
use crate::output::Resources;
use crate::{Error, Outcome, Product};

/// An environment variable that is not set expands to one private-use character, counted from this one. It passes
/// through parsing, escaping and case folding, and is finally written as an `!env` reference.
pub(crate) const FIRST_MARKER: char = '\u{100000}';
const MARKER_MAX_COUNT: usize = 4_096;
const DIRECTIVE_MAX_COUNT: usize = 500_000;
/// Bounds the time and memory of a conversion. One unit is about one directive, condition or pattern that is visited.
const WORK_MAX_COUNT: usize = 30_000_000;
const DIRECTIVE_MAX_CHARS: usize = 160;
const NOTE_MAX_COUNT: usize = 8;
/// Words that are followed by a secret.
const SECRET_KEYWORDS: &str = "auth_pass *password *passphrase *secret ciphertext privatekey \
    authorization proxy-authorization *-token *api-key *_token";

/// Identifies a directive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Id(pub(crate) usize);

/// A directive's place and outcome.
pub(crate) struct Record {
    pub(crate) file: Rc<str>,
    pub(crate) line: usize,
    pub(crate) text: String,
    pub(crate) comment: String,
    pub(crate) outcome: Option<Outcome>,
    pub(crate) notes: Vec<(Outcome, Note)>,
}

pub(crate) struct Context<'a> {
    pub(crate) product: Product,
    pub(crate) files: Files<'a>,
    pub(crate) resources: Resources,
    pub(crate) sites: crate::site::Sites,
    pub(crate) records: Vec<Record>,
    /// The top-level blocks, which the report names for the directives that follow them.
    pub(crate) sections: Vec<Id>,
    /// Differences between the products' defaults.
    pub(crate) defaults: Vec<Note>,
    pub(crate) copied_files: BTreeSet<String>,
    pub(crate) missing_files: BTreeSet<String>,
    /// The unset variables, in the order of their markers.
    pub(crate) unset: Vec<String>,
    pub(crate) node: NodeSettings,
    /// A file that is included twice has one record per directive.
    places: HashMap<(Rc<str>, usize), Id>,
    parsed: BTreeSet<String>,
    work_count: usize,
}

impl<'a> Context<'a> {
    pub(crate) fn new(
        product: Product,
        source: &'a dyn Source,
        main: &[String],
        prefix: &str,
    ) -> Self {
        Self {
            product,
            files: Files::new(source, main),
            resources: Resources::new(prefix),
            sites: crate::site::Sites::default(),
            records: Vec::new(),
            sections: Vec::new(),
            defaults: Vec::new(),
            copied_files: BTreeSet::new(),
            missing_files: BTreeSet::new(),
            unset: Vec::new(),
            node: NodeSettings::default(),
            places: HashMap::new(),
            parsed: BTreeSet::new(),
            work_count: 0,
        }
    }

    /// Counts work. Once this returns false, the import fails, so callers only have to stop.
    pub(crate) fn spend(&mut self, count: usize) -> bool {
        self.work_count = self.work_count.saturating_add(count);
        self.within_limits().is_ok()
    }

    /// Leaves only this much of the work that an import may do.
    pub(crate) fn limit_work(&mut self, count: usize) {
        self.work_count = WORK_MAX_COUNT.saturating_sub(count);
    }

    pub(crate) fn within_limits(&self) -> Result<(), Error> {
        if self.files.read_bytes > INPUT_MAX_BYTES {
            Err(Error::TooLarge("32 MiB"))
        } else if self.records.len() > DIRECTIVE_MAX_COUNT {
            Err(Error::TooLarge("500,000 directives"))
        } else if self.work_count > WORK_MAX_COUNT {
            Err(Error::TooLarge("30 million conversion steps"))
        } else {
            Ok(())
        }
    }

    /// A file that the user named, unless an earlier one has included it.
    pub(crate) fn main_file(&mut self, path: &str) -> Result<Option<Rc<File>>, Error> {
        let file = self.files.open(path);
        self.within_limits()?;
        let file = file.ok_or_else(|| Error::Unreadable(path.to_owned()))?;
        Ok((!self.parsed.contains(&self.files.source.reference(path))).then_some(file))
    }

    /// Counts a file that is about to be parsed, and returns whether that is within the limits.
    pub(crate) fn start_parsing(&mut self, file: &File) -> bool {
        if !self.parsed.insert(self.files.source.reference(&file.path)) {
            self.files.read_bytes += file.text.len();
        }
        self.spend(100)
    }

    /// A file that the conversion needs to read.
    pub(crate) fn read(&mut self, path: &str) -> Converted<Rc<File>> {
        let file = self.files.find(path).ok_or_else(|| self.missing(path))?;
        self.spend(file.text.len() / 8);
        self.copied_files.insert(file.path.clone());
        Ok(file)
    }

    pub(crate) fn missing(&mut self, path: &str) -> Note {
        self.missing_files.insert(path.to_owned());
        note!("{} was not found. Put it next to the main file, and import again.", path)
    }

    /// A `!file` reference, which is read when the result is applied.
    pub(crate) fn file_reference(&mut self, path: &str) -> Value {
        json!({ "$file": self.files.find(path).map_or(path.to_owned(), |it| it.path.clone()) })
    }

    /// The value of an environment variable, or its marker.
    pub(crate) fn variable(&mut self, name: &str) -> String {
        if let Some(value) = self.files.source.variable(name) {
            self.spend(value.len());
            return value.replace(|c| c >= FIRST_MARKER, "\u{fffd}");
        }
        let index = self.unset.iter().position(|it| it == name).unwrap_or(self.unset.len());
        self.spend(if index < MARKER_MAX_COUNT { index / 8 } else { usize::MAX });
        if index == self.unset.len() && index < MARKER_MAX_COUNT {
            self.unset.push(name.to_owned());
        }
        char::from_u32(FIRST_MARKER as u32 + index as u32).into_iter().collect()
    }

    /// The variable that a character stands for.
    pub(crate) fn marked(&self, c: char) -> Option<&str> {
        let index = (c as u32).checked_sub(FIRST_MARKER as u32)?;
        self.unset.get(index as usize).map(String::as_str)
    }

    /// `text` with `${NAME}` in place of each marker.
    pub(crate) fn unmarked(&self, text: &str) -> String {
        let name = |c| self.marked(c).map_or(c.to_string(), |name| format!("${{{name}}}"));
        if has_marker(text) { text.chars().map(name).collect() } else { text.to_owned() }
    }

    /// Adds the directive that starts at byte `offset` of a file to the report.
    pub(crate) fn record(&mut self, file: &Rc<str>, offset: usize, line: usize, text: &str) -> Id {
        self.spend(10);
        *self.places.entry((file.clone(), offset)).or_insert_with(|| {
            let (file, text) = (file.clone(), masked(text));
            let (comment, notes) = (String::new(), Vec::new());
            self.records.push(Record { file, line, text, comment, outcome: None, notes });
            Id(self.records.len() - 1)
        })
    }

    /// Sets a directive's comment, unless it has one.
    pub(crate) fn comment(&mut self, id: Id, comment: String) {
        if self.records[id.0].comment.is_empty() {
            self.records[id.0].comment = comment;
        }
    }

    /// `FILE:LINE`, without directories.
    pub(crate) fn place(&self, id: Id) -> String {
        let record = &self.records[id.0];
        format!("{}:{}", crate::files::file_name(&record.file), record.line)
    }

    pub(crate) fn is_settled(&self, id: Id) -> bool {
        self.records[id.0].outcome.is_some()
    }

    /// A directive can be used in many places. Its worst outcome counts.
    pub(crate) fn mark(&mut self, id: Id, outcome: Outcome, note: Option<Note>) {
        self.spend(1);
        let record = &mut self.records[id.0];
        record.outcome = Some(record.outcome.map_or(outcome, |old| old.min(outcome)));
        let Some(note) = note else { return };
        let is_same =
            |it: &&mut (Outcome, Note)| it.1.text(<_>::default()) == note.text(<_>::default());
        if let Some((known_outcome, known)) = record.notes.iter_mut().find(is_same) {
            *known_outcome = outcome.min(*known_outcome);
            let new: Vec<_> =
                note.effects.iter().filter(|it| !known.effects.contains(it)).collect();
            let room = 64usize.saturating_sub(known.effects.len());
            known.effects.extend(new.into_iter().take(room).cloned());
        } else if record.notes.len() < NOTE_MAX_COUNT || outcome == Outcome::Denied {
            record.notes.push((outcome, note));
        }
    }

    pub(crate) fn converted(&mut self, id: Id) {
        self.mark(id, Outcome::Converted, None);
    }

    pub(crate) fn differs(&mut self, id: Id, note: Note) {
        self.mark(id, Outcome::Different, Some(note));
    }

    pub(crate) fn unconverted(&mut self, id: Id, note: Note) {
        self.mark(id, Outcome::Unconverted, Some(note));
    }

    pub(crate) fn not_needed(&mut self, id: Id, note: Note) {
        self.mark(id, Outcome::NotNeeded, Some(note));
    }

    pub(crate) fn invalid(&mut self, id: Id, note: Note) {
        self.mark(id, Outcome::Invalid, Some(note));
    }

    /// Reports a restriction that now denies all traffic that it might apply to.
    pub(crate) fn denied(&mut self, id: Id, why: Note) {
        self.mark(id, Outcome::Denied, Some(why));
    }

    /// Marks a directive as converted or not.
    pub(crate) fn settle<T>(&mut self, id: Id, result: Converted<T>) -> Option<T> {
        match &result {
            Ok(_) => self.converted(id),
            Err(note) => self.unconverted(id, note.clone()),
        }
        result.ok()
    }

    /// Marks a directive with everything in its block.
    pub(crate) fn mark_all(
        &mut self,
        directive: &Directive,
        outcome: Outcome,
        note: Option<&Note>,
    ) {
        for it in directive.descendants() {
            self.mark(it.id, outcome, note.cloned());
        }
    }

    /// Adds a resource, and returns its name. The comment of directive `id` becomes its description.
    pub(crate) fn add(&mut self, kind: &'static str, name: &str, id: Id, spec: Value) -> String {
        let description = self.records[id.0].comment.clone();
        self.add_described(kind, name, id, &description, spec)
    }

    pub(crate) fn add_described(
        &mut self,
        kind: &'static str,
        name: &str,
        id: Id,
        description: &str,
        spec: Value,
    ) -> String {
        let (name, key) = (self.unmarked(name), spec.to_string());
        self.spend(200 + key.len() / 2);
        self.resources.add(kind, &name, id, description, (key, spec))
    }
}

pub(crate) fn has_marker(text: &str) -> bool {
    text.contains(|c| c >= FIRST_MARKER)
}

/// Whether a header of this name carries a credential.
pub(crate) fn is_secret(name: &str) -> bool {
    is_in(SECRET_KEYWORDS, &name.to_ascii_lowercase())
}

/// A directive on one line, without secrets.
fn masked(text: &str) -> String {
    let mut words = Vec::new();
    for word in text.split_whitespace().take(DIRECTIVE_MAX_CHARS) {
        words.push(word);
        let is_login =
            words.ends_with(&["stats", "auth"]) || word.trim_matches(['"', '\\']) == "AUTH";
        if is_login || is_secret(word.trim_matches(['"', '\'', ':', '\\'])) {
            words.push("***");
            break;
        }
    }
    shortened(&words.join(" "), DIRECTIVE_MAX_CHARS)
}
