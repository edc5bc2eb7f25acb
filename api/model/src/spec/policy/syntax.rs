//! What names, hosts, paths and regular expressions of a policy may be.

use std::net::Ipv6Addr;

use regex_syntax::ast::{self, Ast};
use regex_syntax::hir::{self, Class, Hir, HirKind};

use crate::base::limits::{POLICY_REGEX_MAX_BYTES, POLICY_REGEX_MAX_COST, POLICY_TEXT_MAX_BYTES};
use crate::base::message::Message;
use crate::base::validate::FieldErrors;
use crate::message;

/// Fields that belong to one connection or say where a message ends (RFC 9110 §7.6.1, RFC 9112 §6),
/// and `Host`, which `rewrite` changes. Editing them would break framing.
const UNEDITABLE_FIELDS: [&str; 11] = [
    "connection",
    "content-length",
    "expect",
    "host",
    "http2-settings",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// Longest name of a header field or cookie, and longest method, in bytes.
const TOKEN_MAX_BYTES: usize = 128;
/// Deepest nesting of groups in a regular expression.
const REGEX_NEST_MAX_DEPTH: u32 = 50;

/// What is known of a regular expression without compiling it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Regex {
    /// Its groups, the whole match included.
    pub group_count: usize,
    /// Its size once its repetitions are written out, in bytes and byte ranges: what compiled
    /// memory and the longest search grow with.
    pub cost: usize,
}

/// The parser's error, with a key for the common ones.
fn syntax_error(kind: &ast::ErrorKind) -> Message {
    use ast::ErrorKind as E;
    match kind {
        E::ClassRangeInvalid => message!(
            "regex.class_range",
            "invalid character class range, the start must be <= the end"
        ),
        E::ClassUnclosed => message!("regex.class_unclosed", "unclosed character class"),
        E::EscapeUnexpectedEof => message!(
            "regex.escape_incomplete",
            "incomplete escape sequence, reached end of pattern prematurely"
        ),
        E::EscapeUnrecognized => message!("regex.escape_unknown", "unrecognized escape sequence"),
        E::FlagUnrecognized => message!("regex.flag_unknown", "unrecognized flag"),
        E::GroupUnclosed => message!("regex.group_unclosed", "unclosed group"),
        E::GroupUnopened => message!("regex.group_unopened", "unopened group"),
        E::RepetitionCountDecimalEmpty => {
            message!("regex.count_missing", "repetition quantifier expects a valid decimal")
        }
        E::RepetitionCountInvalid => message!(
            "regex.count_range",
            "invalid repetition count range, the start must be <= the end"
        ),
        E::RepetitionCountUnclosed => {
            message!("regex.count_unclosed", "unclosed counted repetition")
        }
        E::RepetitionMissing => {
            message!("regex.nothing_to_repeat", "repetition operator missing expression")
        }
        E::UnsupportedBackreference => {
            message!("regex.backreference", "backreferences are not supported")
        }
        E::UnsupportedLookAround => message!(
            "regex.look_around",
            "look-around, including look-ahead and look-behind, is not supported"
        ),
        other => Message::verbatim(other),
    }
}

impl Regex {
    /// Parses a pattern the way the data plane does: it sees bytes, and classes are ASCII.
    ///
    /// # Errors
    /// A sentence that says what is wrong with it.
    pub fn parse(pattern: &str) -> Result<Self, String> {
        Self::read(pattern).map_err(|error| error.text)
    }

    pub(crate) fn read(pattern: &str) -> Result<Self, Message> {
        if pattern.len() > POLICY_REGEX_MAX_BYTES {
            return Err(message!(
                "field.too_long",
                "must not exceed {max} bytes",
                max = POLICY_REGEX_MAX_BYTES
            ));
        }
        let mut parser = ast::parse::ParserBuilder::new().nest_limit(REGEX_NEST_MAX_DEPTH).build();
        let wrong = |why: Message| {
            message!(
                "field.invalid_regex",
                "is not a valid regular expression: {cause}",
                cause = why
            )
        };
        let tree = parser.parse(pattern).map_err(|error| wrong(syntax_error(error.kind())))?;
        ast::visit(&tree, NoUnicode)?;
        let mut translator =
            hir::translate::TranslatorBuilder::new().unicode(false).utf8(false).build();
        let translated = translator.translate(pattern, &tree);
        let hir = translated.map_err(|error| wrong(Message::verbatim(error.kind())))?;
        let cost = cost(&hir);
        if cost > POLICY_REGEX_MAX_COST {
            return Err(message!(
                "field.regex_too_large",
                "is too large: its size with repetitions expanded is {cost}, and the \
                 limit is {max}",
                cost,
                max = POLICY_REGEX_MAX_COST
            ));
        }
        Ok(Self { group_count: hir.properties().explicit_captures_len() + 1, cost })
    }
}

/// The size of an expression with its repetitions written out. The parser's limit on nesting bounds
/// the recursion.
fn cost(hir: &Hir) -> usize {
    match hir.kind() {
        HirKind::Empty | HirKind::Look(_) => 1,
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Class(Class::Bytes(class)) => class.ranges().len().max(1),
        // What `é|è` becomes; each range takes up to four bytes of UTF-8.
        HirKind::Class(Class::Unicode(class)) => class.ranges().len().saturating_mul(4),
        HirKind::Capture(capture) => cost(&capture.sub).saturating_add(2),
        HirKind::Repetition(repetition) => {
            let times = repetition.max.unwrap_or(0).max(repetition.min).max(1) as usize;
            cost(&repetition.sub).saturating_add(1).saturating_mul(times)
        }
        HirKind::Concat(list) | HirKind::Alternation(list) => {
            list.iter().map(cost).fold(1, usize::saturating_add)
        }
    }
}

/// Refuses the flag that makes classes those of Unicode: bytes have no such classes, and their
/// tables are large.
struct NoUnicode;

impl NoUnicode {
    fn check(flags: &ast::Flags) -> Result<(), Message> {
        match flags.flag_state(ast::Flag::Unicode) {
            Some(true) => Err(message!(
                "field.regex_unicode",
                "must not use Unicode classes, which are not supported"
            )),
            _ => Ok(()),
        }
    }
}

impl ast::Visitor for NoUnicode {
    type Output = ();
    type Err = Message;

    fn finish(self) -> Result<(), Message> {
        Ok(())
    }

    fn visit_pre(&mut self, tree: &Ast) -> Result<(), Message> {
        match tree {
            Ast::Flags(set) => Self::check(&set.flags),
            Ast::Group(group) => group.flags().map_or(Ok(()), Self::check),
            Ast::ClassUnicode(_) => Err(message!(
                "field.regex_unicode",
                "must not use Unicode classes, which are not supported"
            )),
            _ => Ok(()),
        }
    }
}

/// Checks a regular expression.
pub(crate) fn regex(errors: &mut FieldErrors, segment: &str, pattern: &str) {
    if let Err(why) = Regex::read(pattern) {
        errors.push(segment, "invalid_regex", why);
    }
}

/// The number of groups that a template may use. An invalid pattern allows all, so that it is reported only once.
pub(super) fn group_count(pattern: &str) -> usize {
    Regex::read(pattern).map_or(10, |regex| regex.group_count)
}

/// RFC 9110 §5.6.2.
pub(crate) fn is_token(text: &str) -> bool {
    (1..=TOKEN_MAX_BYTES).contains(&text.len())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b))
}

fn token(errors: &mut FieldErrors, segment: &str, text: &str, code: &str) {
    errors.require(is_token(text), segment, code, || {
        message!(
            "field.invalid_token",
            "must be an RFC 9110 token of 1 to {max} characters",
            max = TOKEN_MAX_BYTES
        )
    });
}

/// Checks the name of a header field.
pub(crate) fn field_name(errors: &mut FieldErrors, segment: &str, name: &str) {
    token(errors, segment, name, "invalid_header_name");
}

/// Checks the name of a cookie.
pub(crate) fn cookie_name(errors: &mut FieldErrors, segment: &str, name: &str) {
    token(errors, segment, name, "invalid_cookie_name");
}

/// Checks a method.
pub(crate) fn method(errors: &mut FieldErrors, segment: &str, name: &str) {
    token(errors, segment, name, "invalid_method");
}

/// Checks the name of a header field that is to be changed.
pub(crate) fn editable_field(errors: &mut FieldErrors, segment: &str, name: &str) {
    field_name(errors, segment, name);
    let refused = UNEDITABLE_FIELDS.iter().any(|field| field.eq_ignore_ascii_case(name));
    errors.require(!refused, segment, "not_allowed", || {
        message!(
            "policy.header_not_editable",
            "cannot be changed: {name} controls the connection or message framing",
            name
        )
    });
}

/// Checks a host, or a wildcard for all hosts below a name.
pub(crate) fn host_pattern(errors: &mut FieldErrors, segment: &str, pattern: &str) {
    let name = pattern.strip_prefix("*.").unwrap_or(pattern);
    let literal = pattern.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let ok = match literal {
        Some(address) => address.parse::<Ipv6Addr>().is_ok_and(|parsed| {
            // Hosts are compared as text, so that there must be one text only (RFC 5952).
            parsed.to_string() == address
        }),
        None => is_host_name(name),
    };
    errors.require(ok, segment, "invalid_host", || {
        message!(
            "policy.invalid_host_pattern",
            "must be a hostname, a wildcard such as *.example.com, or an IP \
             address (IPv6 in brackets, in its shortest form), without a port; \
             use Punycode (xn--…) for international names"
        )
    });
}

fn is_host_name(name: &str) -> bool {
    let label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'))
    };
    name.len() <= 253 && name.split('.').all(label)
}

/// Checks a path as a pattern or a replacement.
pub(crate) fn path(errors: &mut FieldErrors, segment: &str, path: &str) {
    let ok = path.starts_with('/')
        && path.len() <= POLICY_TEXT_MAX_BYTES
        && path.bytes().all(|b| b.is_ascii_graphic() && !b"?#\\\"<>^`{|}".contains(&b));
    errors.require(ok, segment, "invalid_path", || {
        message!(
            "policy.invalid_path",
            "must start with '/' and contain at most {max} visible ASCII \
             characters; percent-encode (%XX) '?', '#' and characters that are \
             not valid in a URI",
            max = POLICY_TEXT_MAX_BYTES
        )
    });
    let climbs = path.split('/').any(|segment| segment == "." || segment == "..");
    errors.require(!climbs, segment, "invalid_path", || {
        message!(
            "policy.dot_segments",
            "must not contain \".\" or \"..\" segments; request paths are \
             normalized before matching"
        )
    });
}

/// Checks a media type without parameters, or a range of them.
pub(crate) fn media_range(errors: &mut FieldErrors, segment: &str, range: &str) {
    let ok = range
        .split_once('/')
        .is_some_and(|(kind, sub)| is_token(kind) && kind != "*" && is_token(sub));
    errors.require(ok, segment, "invalid_content_type", || {
        message!(
            "policy.invalid_media_range",
            "must be a media type without parameters, such as \
             \"application/json\" or \"text/*\""
        )
    });
}

/// Whether it is a media type, parameters allowed (RFC 9110 §8.3.1), fit for a header field.
pub(crate) fn is_media_type(text: &str) -> bool {
    let (named, parameters) = text.split_once(';').unwrap_or((text, ""));
    let (kind, sub) = named.trim_end().split_once('/').unwrap_or_default();
    let visible = parameters.bytes().all(|b| b.is_ascii_graphic() || b == b' ');
    text.len() <= 256 && text.trim() == text && is_token(kind) && is_token(sub) && visible
}

/// RFC 6749 §3.3.
pub(crate) fn is_scope(scope: &str) -> bool {
    (1..=256).contains(&scope.len())
        && scope.bytes().all(|b| b.is_ascii_graphic() && b != b'"' && b != b'\\')
}
