//! Where answers go: tables or JSON on standard output, notes on standard error.

use std::cell::RefCell;
use std::io::{IsTerminal, Write};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use clap::ValueEnum;
use comfy_table::{Cell, Color, ContentArrangement, Table as Grid, presets};
use serde::Serialize;
use serde_json::Value;

use crate::failure::Failure;
use crate::text::{safe, safe_json};
use crate::yaml;
use ballast_model::json::references;

/// Whether anything was written to standard output.
static HAS_PRINTED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// The document that was last given to a [part](Output::part).
    static PART: RefCell<Option<Value>> = const { RefCell::new(None) };
}

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    #[default]
    Table,
    /// The API response as JSON.
    Json,
    /// The API response as YAML.
    Yaml,
}

/// Standard output.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Output {
    format: Format,
    is_terminal: bool,
    colours: bool,
    is_part: bool,
}

/// How a text is meant, where colours are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    /// As it should be.
    Good,
    /// Not as it should be.
    Bad,
    /// On its way, or as an operator wants it for now.
    Between,
}

/// Rows under headings.
#[derive(Debug)]
pub(crate) struct Table {
    headings: Vec<&'static str>,
    rows: Vec<Vec<Field>>,
}

/// One field of a table.
#[derive(Debug)]
pub(crate) struct Field {
    text: String,
    tone: Option<Tone>,
}

impl Output {
    /// Standard output, with colours where a person reads it and does not refuse them.
    pub(crate) fn new(format: Format) -> Self {
        let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        let is_terminal = std::io::stdout().is_terminal() && !is_dumb;
        Self { format, is_terminal, colours: is_terminal && !is_set("NO_COLOR"), is_part: false }
    }

    /// The output for one of several contexts. Its document is kept for [`take_part`] instead of being printed. It ignores
    /// a closed pipe, which must not stop a change halfway through the locations.
    pub(crate) fn part(self) -> Self {
        Self { is_part: true, ..self }
    }

    /// Whether programs read it.
    pub(crate) fn is_json(self) -> bool {
        self.format != Format::Table
    }

    /// Whether they read YAML.
    pub(crate) fn is_yaml(self) -> bool {
        self.format == Format::Yaml
    }

    /// Whether a terminal shows it, and lines keep their places.
    pub(crate) fn is_terminal(self) -> bool {
        self.is_terminal
    }

    /// Whether colours are shown.
    pub(crate) fn colours(self) -> bool {
        self.colours
    }

    /// Prints lines that are safe to print.
    pub(crate) fn print(self, text: &str) -> Result<(), Failure> {
        HAS_PRINTED.store(true, Relaxed);
        let mut stdout = std::io::stdout().lock();
        stdout
            .write_all(text.as_bytes())
            .and_then(|()| if text.ends_with('\n') { Ok(()) } else { stdout.write_all(b"\n") })
            .and_then(|()| stdout.flush())
            .map_err(Failure::Output)
            .or_else(|it| if self.is_part && it.is_closed_pipe() { Ok(()) } else { Err(it) })
    }

    /// Refuses a terminal, which bytes that are no text would disturb.
    pub(crate) fn check_takes_bytes(self) -> Result<(), Failure> {
        if !self.is_terminal && !std::io::stdout().is_terminal() {
            return Ok(());
        }
        let why = "refusing to write binary data to a terminal; redirect the output with > FILE";
        Err(Failure::Usage(why.to_owned()))
    }

    /// Writes bytes as they are.
    #[expect(clippy::unused_self, reason = "printing is what an output is for")]
    pub(crate) fn bytes(self, bytes: &[u8]) -> Result<(), Failure> {
        HAS_PRINTED.store(true, Relaxed);
        let mut stdout = std::io::stdout().lock();
        stdout.write_all(bytes).and_then(|()| stdout.flush()).map_err(Failure::Output)
    }

    /// Prints a document.
    pub(crate) fn json(self, value: &impl Serialize) -> Result<(), Failure> {
        if self.is_part {
            PART.set(Some(
                serde_json::to_value(value).map_err(|error| Failure::Output(error.into()))?,
            ));
            return Ok(());
        }
        if self.is_yaml() {
            return self.print(&yaml_of(value)?);
        }
        let text = serde_json::to_string_pretty(value);
        self.print(&safe_json(&references::escape(
            text.map_err(|error| Failure::Output(error.into()))?,
        )))
    }

    /// Prints a failure for programs, unless the command has printed its result: they expect a single document.
    pub(crate) fn failure(self, failure: &Failure) {
        if self.is_json() && !HAS_PRINTED.load(Relaxed) {
            // Standard error and the exit code still report it.
            let _written = self.json(&failure.document());
        }
    }

    /// Prints a document in one line; in YAML as one of a stream.
    pub(crate) fn json_line(self, value: &impl Serialize) -> Result<(), Failure> {
        if self.is_yaml() {
            return self.print(&format!("---\n{}", yaml_of(value)?));
        }
        let text = serde_json::to_string(value);
        self.print(&safe_json(&references::escape(
            text.map_err(|error| Failure::Output(error.into()))?,
        )))
    }
}

/// Takes the document of the command that has just run with an [`Output::part`].
pub(crate) fn take_part() -> Option<Value> {
    PART.take()
}

fn yaml_of(value: &impl Serialize) -> Result<String, Failure> {
    let value = serde_json::to_value(value).map_err(|error| Failure::Output(error.into()))?;
    Ok(yaml::write(&value))
}

/// Prints lines that are safe to print on standard error.
pub(crate) fn note(text: &str) {
    // Where standard error is closed there is nobody to tell.
    let _written = writeln!(std::io::stderr(), "{text}");
}

impl Tone {
    /// `text` in this tone.
    pub(crate) fn paint(self, text: &str, colours: bool) -> String {
        let code = match self {
            Self::Good => 32,
            Self::Bad => 31,
            Self::Between => 33,
        };
        if colours { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }

    fn colour(self) -> Color {
        match self {
            Self::Good => Color::DarkGreen,
            Self::Bad => Color::DarkRed,
            Self::Between => Color::DarkYellow,
        }
    }
}

impl Table {
    /// A table without rows.
    pub(crate) fn new(headings: &[&'static str]) -> Self {
        Self { headings: headings.to_vec(), rows: Vec::new() }
    }

    /// With one more row.
    pub(crate) fn row(&mut self, row: Vec<Field>) {
        self.rows.push(row);
    }

    /// How many rows there are.
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// The table as text: no borders, nothing cut or wrapped, so that it can be piped.
    pub(crate) fn render(&self, colours: bool) -> String {
        let mut grid = Grid::new();
        grid.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
        grid.style_text_only();
        if colours {
            grid.enforce_styling();
        } else {
            grid.force_no_tty();
        }
        grid.set_header(&self.headings);
        for row in &self.rows {
            grid.add_row(row.iter().map(|field| {
                let cell = Cell::new(&field.text);
                match field.tone {
                    Some(tone) => cell.fg(tone.colour()),
                    None => cell,
                }
            }));
        }
        for column in grid.column_iter_mut() {
            column.set_padding((0, 2));
        }
        grid.trim_fmt()
    }
}

impl Field {
    /// A field in a tone.
    pub(crate) fn toned(text: impl AsRef<str>, tone: Tone) -> Self {
        Self { tone: Some(tone), ..Self::from(text.as_ref()) }
    }
}

impl From<&str> for Field {
    fn from(text: &str) -> Self {
        let text = if text.is_empty() { "-".to_owned() } else { safe(text).into_owned() };
        Self { text, tone: None }
    }
}

impl From<String> for Field {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

impl From<u64> for Field {
    fn from(number: u64) -> Self {
        number.to_string().into()
    }
}

#[cfg(test)]
mod tests;
