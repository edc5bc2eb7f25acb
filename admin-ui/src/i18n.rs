//! Translation. English is written where it is used, in [`tr!`] and [`say!`]. Every other language is one catalog in
//! `locales`, which is fetched when that language is chosen; see `locales/README.md`.
//!
//! Texts are looked up when they are drawn, and the whole page is redrawn when the language changes. So a translated
//! text must not be kept in a static; use [`Localized`] there.

mod common;

use std::cell::Cell;
use std::fmt::Display;
use std::sync::OnceLock;

use ballast_model::catalog::{self, Catalog};
use ballast_model::diagnostic::transition_summary;
use ballast_model::{Diagnostic, FieldError, MessageKey, Problem};

#[cfg_attr(not(feature = "app"), expect(unused_imports, reason = "pages use them"))]
pub(crate) use common::{
    action_title, behind, concern, in_pools, node_count, problem_count, state_changed,
};

/// Translates a text into a `&'static str`. If the same English needs another translation here, add a context:
/// `tr!("Time" @ "duration")`.
macro_rules! tr {
    ($english:literal) => {
        $crate::i18n::text($english)
    };
    ($english:literal @ $context:literal) => {
        $crate::i18n::lookup("console", concat!($english, " @", $context)).unwrap_or($english)
    };
}
pub(crate) use tr;

/// Translates a template and fills it in: `say!("{node} owns {count} groups", node, count = groups.len())`. A context
/// is added as in [`tr!`]. A test checks that the parameters match the placeholders.
macro_rules! say {
    (@value $name:ident) => { $name };
    (@value $name:ident $value:expr) => { $value };
    ($english:literal $(@ $context:literal)? $(, $name:ident $(= $value:expr)?)* $(,)?) => {
        $crate::i18n::fill(
            $crate::i18n::tr!($english $(@ $context)?),
            &[$( (stringify!($name), &$crate::i18n::say!(@value $name $($value)?)) ),*],
        )
    };
}
pub(crate) use say;

/// The tag (BCP 47) and the name of each language, English first.
const LANGUAGES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/languages.rs"));
/// Most field errors that one sentence lists.
const FAULT_MAX_COUNT: usize = 5;

static CATALOGS: [OnceLock<Catalog>; LANGUAGES.len()] =
    [const { OnceLock::new() }; LANGUAGES.len()];
/// Needs so much code that it is in a chunk of its own, which is fetched with the first catalog.
static TRANSLATE_DIAGNOSTIC: OnceLock<TranslateDiagnostic> = OnceLock::new();

thread_local! {
    static CHOSEN: Cell<Language> = const { Cell::new(Language::ENGLISH) };
}

/// Translates a status problem or a reason.
pub(crate) type TranslateDiagnostic = fn(&Diagnostic, &Catalog) -> Option<String>;

/// A language of the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Language(usize);

impl Language {
    pub(crate) const ENGLISH: Self = Self(0);

    pub(crate) fn all() -> impl Iterator<Item = Self> {
        (0..LANGUAGES.len()).map(Self)
    }

    /// Its tag (BCP 47).
    pub(crate) fn tag(self) -> &'static str {
        LANGUAGES[self.0].0
    }

    /// Its name in itself.
    pub(crate) fn name(self) -> &'static str {
        LANGUAGES[self.0].1
    }

    /// The language to switch to.
    pub(crate) fn next(self) -> Self {
        Self((self.0 + 1) % LANGUAGES.len())
    }

    /// The language that fits a tag best.
    pub(crate) fn of_tag(tag: &str) -> Self {
        let primary = |tag: &str| tag.split(['-', '_']).next().map(str::to_ascii_lowercase);
        let exact = Self::all().find(|it| it.tag().eq_ignore_ascii_case(tag));
        let similar = || Self::all().find(|it| primary(it.tag()) == primary(tag));
        exact.or_else(similar).unwrap_or(Self::ENGLISH)
    }

    /// Whether it can be shown.
    pub(crate) fn is_loaded(self) -> bool {
        self == Self::ENGLISH || CATALOGS[self.0].get().is_some()
    }

    /// Loads its catalog from the file's text.
    pub(crate) fn load(self, text: &str) {
        CATALOGS[self.0].get_or_init(|| Catalog::parse(text));
    }
}

/// An English text that outlives a change of language, with the place of its translations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Localized {
    pub(crate) english: String,
    section: &'static str,
    /// The first one that the catalog has is used.
    keys: Vec<String>,
    /// Which of the entry's texts it is. They are separated by `|`.
    column: usize,
}

impl Localized {
    pub(crate) fn new(
        english: impl Into<String>,
        section: &'static str,
        keys: &[String],
        column: usize,
    ) -> Self {
        Self { english: english.into(), section, keys: keys.to_vec(), column }
    }

    /// A text of the console, as in [`tr!`].
    pub(crate) fn console(english: &str) -> Self {
        Self::new(english, "console", &[english.to_owned()], 0)
    }

    /// The text in the chosen language.
    pub(crate) fn chosen(&self) -> &str {
        let entry = self.keys.iter().find_map(|key| lookup(self.section, key));
        let text = entry.and_then(|entry| entry.split('|').nth(self.column)).map(str::trim);
        text.filter(|text| !text.is_empty()).unwrap_or(&self.english)
    }
}

/// The description of an API error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Told {
    /// In the chosen language.
    pub(crate) text: String,
    /// The part that is available in English only.
    pub(crate) foreign: String,
}

/// Chooses the language of all texts that are looked up from now on.
pub(crate) fn choose(language: Language) {
    CHOSEN.set(language);
}

/// Whether the chosen language is English.
pub(crate) fn is_english() -> bool {
    CHOSEN.get() == Language::ENGLISH
}

/// The language to request an import report in. The API rejects languages that the importer does not have.
pub(crate) fn import_language() -> Language {
    let is_known = catalog().is_some_and(|catalog| catalog.entries("import").next().is_some());
    if is_known { CHOSEN.get() } else { Language::ENGLISH }
}

/// Takes the function that translates problems and reasons.
pub(crate) fn load_diagnostics(translate: TranslateDiagnostic) {
    TRANSLATE_DIAGNOSTIC.get_or_init(|| translate);
}

/// An entry of the chosen language's catalog. `None` means that the English text is to be shown.
pub(crate) fn lookup(section: &str, key: &str) -> Option<&'static str> {
    catalog()?.get(section, key)
}

/// Implements [`tr!`].
pub(crate) fn text(english: &'static str) -> &'static str {
    lookup("console", english).unwrap_or(english)
}

/// Implements [`say!`].
pub(crate) fn fill(template: &str, parameters: &[(&str, &dyn Display)]) -> String {
    let parameter = |name: &str| Some(parameters.iter().find(|it| it.0 == name)?.1.to_string());
    catalog::fill(template, &parameter).unwrap_or_else(|| template.to_owned())
}

/// Translates a description from the model, such as that of a `RouteReason`.
pub(crate) fn phrase(english: &'static str) -> &'static str {
    lookup("phrases", english).unwrap_or(english)
}

/// Describes an API error.
pub(crate) fn told(problem: &Problem) -> Told {
    let detail = if problem.detail.is_empty() { &problem.title } else { &problem.detail };
    let whole = |text| Told { text, foreign: String::new() };
    // An error without a status comes from the console, and is translated already.
    if is_english() || problem.status == 0 {
        return whole(detail.clone());
    }
    if !problem.errors.is_empty() {
        let errors = problem.errors.iter().take(FAULT_MAX_COUNT);
        let faults: Vec<_> = errors.map(|it| format!("{} {}", it.pointer, fault(it))).collect();
        return whole(faults.join(phrase("; ")));
    }
    let title = || code_title(&problem.code).unwrap_or_default().to_owned();
    translated(problem.message_key.as_deref())
        .map_or_else(|| Told { text: title(), foreign: detail.clone() }, whole)
}

/// Describes a field error. One that the console itself has found has no key, and is translated by its code.
pub(crate) fn fault(error: &FieldError) -> String {
    translated(error.message_key.as_deref())
        .unwrap_or_else(|| lookup("faults", &error.code).unwrap_or(&error.message).to_owned())
}

/// The message with this key in the chosen language. `None` means that its English text is to be shown.
pub(crate) fn translated(key: Option<&MessageKey>) -> Option<String> {
    catalog()?.message(key?)
}

/// The title of errors with this code in the chosen language. `None` in English, and for unknown codes.
pub(crate) fn code_title(code: &str) -> Option<&'static str> {
    lookup("errors", code)
}

/// The name of a plane, such as `proxy`, in the chosen language.
pub(crate) fn plane_name(plane: &str) -> &str {
    lookup("phrases", &format!("{plane} @plane")).unwrap_or(plane)
}

/// The reason for a node's state in a traffic group. `None` for an unknown code.
pub(crate) fn failover_reason(code: &str) -> Option<&'static str> {
    lookup("failover", code).or_else(|| transition_summary(code))
}

/// A status problem or a reason in the chosen language. `None` if it is available in English only.
pub(crate) fn diagnostic(diagnostic: &Diagnostic) -> Option<String> {
    match catalog() {
        Some(catalog) => TRANSLATE_DIAGNOSTIC.get()?(diagnostic, catalog),
        None => Some(diagnostic.message.clone()),
    }
}

/// A status problem or a reason as a sentence: in the chosen language if its code is known, otherwise in English.
pub(crate) fn sentence(problem: &Diagnostic) -> String {
    crate::format::sentence(diagnostic(problem).as_ref().unwrap_or(&problem.message))
}

fn catalog() -> Option<&'static Catalog> {
    CATALOGS[CHOSEN.get().0].get()
}

#[cfg(test)]
pub(crate) mod tests;
