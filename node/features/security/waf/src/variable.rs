//! SecLang's variables, and the targets that select values from them.

use std::sync::Arc;

use regex_automata::meta::Regex;
use smallvec::SmallVec;

use crate::pattern;

/// A list of values that a transaction collects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Query,
    Form,
    Headers,
    Cookies,
    Files,
    FileFields,
    FileSizes,
    PartNames,
    PartHeaders,
    XmlText,
    XmlAttributes,
    ResponseHeaders,
    // The others have at most one value, without a name.
    ArgumentsSize,
    FilesSize,
    QueryString,
    ClientAddress,
    ClientPort,
    ServerAddress,
    ServerPort,
    ServerName,
    Method,
    Protocol,
    Line,
    Uri,
    RawUri,
    Path,
    Basename,
    Processor,
    Body,
    BodyLength,
    BodyError,
    BodyErrorMessage,
    BodyTruncated,
    MultipartError,
    UniqueId,
    Epoch,
    Status,
    ResponseType,
    ResponseBody,
    /// The constant `0`.
    Zero,
}

impl Source {
    pub(crate) const COUNT: usize = Self::Zero as usize + 1;

    pub(crate) fn has_names(self) -> bool {
        self as u8 <= Self::ResponseHeaders as u8
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Values(&'static [Source]),
    Names(&'static [Source]),
    Tx,
    Matched {
        is_all: bool,
        is_name: bool,
    },
    /// A collection that outlives the request, or `GEO`. See `compile::reach`.
    External,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Variable {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
}

macro_rules! variables {
    ($($($name:literal)|+ => $kind:expr,)*) => {
        static VARIABLES: &[Variable] = {
            use Kind::{External, Matched, Names, Tx, Values};
            use Source as S;
            &[$($(Variable { name: $name, kind: $kind },)+)*]
        };
    };
}

variables! {
    "ARGS" => Values(&[S::Query, S::Form]),
    "ARGS_NAMES" => Names(&[S::Query, S::Form]),
    "ARGS_GET" => Values(&[S::Query]),
    "ARGS_GET_NAMES" => Names(&[S::Query]),
    "ARGS_POST" => Values(&[S::Form]),
    "ARGS_POST_NAMES" => Names(&[S::Form]),
    "ARGS_COMBINED_SIZE" => Values(&[S::ArgumentsSize]),
    "FILES" | "MULTIPART_FILENAME" => Values(&[S::Files]),
    "FILES_NAMES" => Values(&[S::FileFields]),
    "FILES_SIZES" => Values(&[S::FileSizes]),
    "FILES_COMBINED_SIZE" => Values(&[S::FilesSize]),
    "INBOUND_DATA_ERROR" => Values(&[S::BodyTruncated]),
    "MULTIPART_NAME" => Values(&[S::PartNames]),
    "MULTIPART_PART_HEADERS" => Values(&[S::PartHeaders]),
    "MULTIPART_STRICT_ERROR" | "MULTIPART_UNMATCHED_BOUNDARY" => Values(&[S::MultipartError]),
    "QUERY_STRING" => Values(&[S::QueryString]),
    "REMOTE_ADDR" | "REMOTE_HOST" => Values(&[S::ClientAddress]),
    "REMOTE_PORT" => Values(&[S::ClientPort]),
    "REQBODY_ERROR" | "REQBODY_PROCESSOR_ERROR" => Values(&[S::BodyError]),
    "REQBODY_ERROR_MSG" | "REQBODY_PROCESSOR_ERROR_MSG" => Values(&[S::BodyErrorMessage]),
    "REQBODY_PROCESSOR" => Values(&[S::Processor]),
    "REQUEST_BASENAME" => Values(&[S::Basename]),
    "REQUEST_BODY" => Values(&[S::Body]),
    "REQUEST_BODY_LENGTH" => Values(&[S::BodyLength]),
    "REQUEST_COOKIES" => Values(&[S::Cookies]),
    "REQUEST_COOKIES_NAMES" => Names(&[S::Cookies]),
    "REQUEST_FILENAME" | "PATH_INFO" => Values(&[S::Path]),
    "REQUEST_HEADERS" => Values(&[S::Headers]),
    "REQUEST_HEADERS_NAMES" => Names(&[S::Headers]),
    "REQUEST_LINE" => Values(&[S::Line]),
    "REQUEST_METHOD" => Values(&[S::Method]),
    "REQUEST_PROTOCOL" | "RESPONSE_PROTOCOL" => Values(&[S::Protocol]),
    "REQUEST_URI" => Values(&[S::Uri]),
    "REQUEST_URI_RAW" => Values(&[S::RawUri]),
    "RESPONSE_BODY" => Values(&[S::ResponseBody]),
    "RESPONSE_CONTENT_TYPE" => Values(&[S::ResponseType]),
    "RESPONSE_HEADERS" => Values(&[S::ResponseHeaders]),
    "RESPONSE_HEADERS_NAMES" => Names(&[S::ResponseHeaders]),
    "RESPONSE_STATUS" => Values(&[S::Status]),
    "SERVER_ADDR" => Values(&[S::ServerAddress]),
    "SERVER_NAME" => Values(&[S::ServerName]),
    "SERVER_PORT" => Values(&[S::ServerPort]),
    "TIME_EPOCH" => Values(&[S::Epoch]),
    "UNIQUE_ID" => Values(&[S::UniqueId]),
    "XML" => Values(&[S::XmlText, S::XmlAttributes]),
    "XML:/*" => Values(&[S::XmlText]),
    "XML://@*" => Values(&[S::XmlAttributes]),
    // CRS 3.3 reads it as extra entropy. The compiler adds a notice for any other use.
    "DURATION" => Values(&[S::Zero]),
    "TX" => Tx,
    "MATCHED_VAR" => Matched { is_all: false, is_name: false },
    "MATCHED_VAR_NAME" => Matched { is_all: false, is_name: true },
    "MATCHED_VARS" => Matched { is_all: true, is_name: false },
    "MATCHED_VARS_NAMES" => Matched { is_all: true, is_name: true },
    "GEO" | "GLOBAL" | "IP" | "RESOURCE" | "SESSION" | "USER" => External,
}

impl Variable {
    pub(crate) fn named(name: &str) -> Result<&'static Self, String> {
        let found = VARIABLES.iter().find(|it| it.name.eq_ignore_ascii_case(name));
        found.ok_or_else(|| format!("unsupported variable `{name}`"))
    }

    /// Whether an exclusion of this variable applies to `other`, as one of `ARGS` does to `ARGS_GET`.
    pub(crate) fn covers(&self, other: &Self, source: Option<Source>) -> bool {
        match (self.kind, other.kind, source) {
            (Kind::Values(own), Kind::Values(_), Some(source))
            | (Kind::Names(own), Kind::Names(_), Some(source)) => own.contains(&source),
            _ => self == other,
        }
    }
}

/// Selects values by name, ignoring case.
#[derive(Clone, Debug)]
pub(crate) enum Selector {
    All,
    /// In lowercase.
    Name(String),
    Pattern(Arc<Regex>),
}

impl Selector {
    #[inline]
    pub(crate) fn selects(&self, name: &[u8]) -> bool {
        match self {
            Self::All => true,
            Self::Name(wanted) => wanted.as_bytes().eq_ignore_ascii_case(name),
            Self::Pattern(pattern) => pattern.is_match(name),
        }
    }
}

/// One element of a rule's target list, such as `&ARGS:id`.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) variable: &'static Variable,
    pub(crate) selector: Selector,
    pub(crate) is_count: bool,
    pub(crate) is_excluded: bool,
    /// For `TX`: the selected variables among those whose names are known at compile time.
    pub(crate) slots: SmallVec<usize, 2>,
}

impl Target {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (is_excluded, is_count) = (text.starts_with('!'), text.starts_with('&'));
        let text = &text[usize::from(is_excluded || is_count)..];
        let (variable, key) = match (Variable::named(text), text.split_once([':', '.'])) {
            (Err(_), Some((name, key))) => (Variable::named(name)?, Some(unquote(key))),
            (variable, _) => (variable?, None),
        };
        let selector = match (key, variable.kind) {
            (None, _) => Selector::All,
            _ if variable.name == "XML" => {
                return Err("the only supported XPath expressions are `/*` and `//@*`".into());
            }
            (_, Kind::Values([source])) if !source.has_names() => {
                return Err(format!("`{}` is not a collection", variable.name));
            }
            (Some(key), _) if key.contains("%{") => {
                return Err("a selector cannot contain a macro".into());
            }
            (Some(key), _) => match key.strip_prefix('/').and_then(|it| it.strip_suffix('/')) {
                Some(source) => Selector::Pattern(Arc::new(pattern::for_names(source)?)),
                None => Selector::Name(key.to_ascii_lowercase()),
            },
        };
        Ok(Self { variable, selector, is_count, is_excluded, slots: SmallVec::new() })
    }

    /// Parses a list that is separated by `|` or `,`. A pattern may contain both.
    pub(crate) fn parse_list(mut text: &str) -> Result<Vec<Self>, String> {
        let mut targets = Vec::new();
        loop {
            text = text.trim_start();
            let mut ends = text.match_indices(['|', ',']).map(|(at, _)| at);
            let end = ends.find(|end| match text[..*end].split_once(':') {
                Some((name, _)) if name.to_ascii_uppercase().ends_with("XML") => true,
                Some((_, key)) if key.starts_with(['/', '\'']) => key[1..]
                    .trim_end()
                    .strip_suffix(&key[..1])
                    .is_some_and(|it| !it.ends_with('\\')),
                _ => true,
            });
            targets.push(Self::parse(text[..end.unwrap_or(text.len())].trim_end())?);
            let Some(end) = end else { return Ok(targets) };
            text = &text[end + 1..];
        }
    }
}

/// Removes enclosing single quotes.
pub(crate) fn unquote(text: &str) -> &str {
    text.strip_prefix('\'').and_then(|it| it.strip_suffix('\'')).unwrap_or(text)
}
