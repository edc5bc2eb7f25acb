//! The sentences of a report, which keep their arguments apart so that they can be translated.

use std::cell::Cell;

use ballast_model::catalog::fill;

use crate::Language;

/// Longer arguments are cut.
const ARGUMENT_MAX_CHARS: usize = 200;

/// Makes a [`Note`]. Each `{}` stands for one argument. A test requires a translation in the catalog.
macro_rules! note {
    ($template:literal $(, $argument:expr)* $(,)?) => {
        $crate::note::Note::new($template, vec![$($argument.to_string()),*])
    };
}

/// A difference, or the reason why something was not converted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Note {
    template: &'static str,
    arguments: Vec<String>,
    pub(crate) clients_notice: bool,
    pub(crate) is_rare: bool,
    pub(crate) effects: Vec<String>,
}

/// A value, or the reason why there is none.
pub(crate) type Converted<T = ()> = Result<T, Note>;

impl Note {
    pub(crate) fn new(template: &'static str, mut arguments: Vec<String>) -> Self {
        for argument in &mut arguments {
            *argument = shortened(argument, ARGUMENT_MAX_CHARS);
        }
        Self { template, arguments, clients_notice: false, is_rare: false, effects: Vec::new() }
    }

    /// Marks a difference that clients can notice.
    pub(crate) fn visible(mut self) -> Self {
        self.clients_notice = true;
        self
    }

    /// Marks a difference that matters only for unusual requests or applications.
    pub(crate) fn rare(mut self) -> Self {
        self.is_rare = true;
        self
    }

    /// Names the part of the traffic that differs; see [`Remark::effects`](crate::Remark::effects).
    pub(crate) fn affects(mut self, effect: impl Into<String>) -> Self {
        self.effects.push(effect.into());
        self
    }

    pub(crate) fn text(&self, language: Language) -> String {
        let template = language.catalog().get("import", self.template).unwrap_or(self.template);
        let next = Cell::new(0);
        let argument = |index: &str| {
            let index = index.parse().unwrap_or_else(|_| next.replace(next.get() + 1));
            self.arguments.get(index).cloned()
        };
        fill(template, &argument).unwrap_or_else(|| template.to_owned())
    }
}

pub(crate) fn shortened(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// The reason for a directive or parameter that Ballast has no counterpart for.
pub(crate) fn no_equivalent(what: &str) -> Note {
    note!("Ballast has no equivalent of `{}`. Check whether you still need it.", what)
}

/// The reason for a value that cannot be read.
pub(crate) fn bad_value(value: &str) -> Note {
    note!("`{}` is not a valid value here. Correct it, and import again.", value)
}

/// The remark on a directive about logs.
pub(crate) fn logging() -> Note {
    note!("Logs are configured in node.toml.")
}

/// The remark on a directive that tunes the process or the network stack.
pub(crate) fn tuning() -> Note {
    note!(
        "This tunes the process, buffers or the TCP stack, and does not change how traffic is handled."
    )
}

/// The remark on a definition that nothing refers to.
pub(crate) fn unused() -> Note {
    note!("Nothing in these files uses this, or it is overridden wherever it applies.")
}

/// The remark on a status page.
pub(crate) fn status_page() -> Note {
    note!("The console, `ballastctl status` and /metrics replace the status page.")
}

/// The reason for embedded code.
pub(crate) fn code() -> Note {
    note!("Code is not converted. Port it to a Lua script (docs/scripts.md).")
}

/// The reason for a reference that leads nowhere.
pub(crate) fn undefined(name: &str) -> Note {
    note!("`{}` is not defined in these files. Import the file that defines it too.", name)
}

/// The reason to treat a missing file or iRule as a restriction, if its name is one.
pub(crate) fn suggests_restriction(path: &str) -> Option<Note> {
    const WORDS: &str =
        "deny* denied allow* block* auth* acl* white* black* restrict* protect* ban bans banned";
    let name = crate::files::file_name(path).to_ascii_lowercase();
    let mut words = name.split(|c: char| !c.is_ascii_alphabetic());
    let why = note!("`{}` is missing, and its name suggests that it restricts access.", path);
    words.any(|it| crate::directive::is_in(WORDS, it) || it.ends_with("auth")).then_some(why)
}

/// The difference of every algorithm that hashes.
pub(crate) fn other_hash() -> Note {
    note!("The hash function differs, so clients move to another member once, at the cutover.")
        .affects("hash")
}

/// The difference of everything that handles a failure to reach a member.
pub(crate) fn only_while_down() -> Note {
    note!("This applies once health checks have marked all members down. Until then, a failed connection gets 502.").visible()
}
