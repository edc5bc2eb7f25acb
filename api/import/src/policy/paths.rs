//! Ballast's rules match the normalized path. HAProxy and BIG-IP match the path as the client sent it, and nginx the
//! decoded one.

use std::str::Chars;

use super::cond::{Cond, Pattern};
use super::expr::{Expr, Field, Part};
use crate::Product;
use crate::context::has_marker;

/// Characters that a normalized path has either as they are or percent-encoded, as the client chose.
const AMBIGUOUS: &str = " \"#$'()*+<>?[\\]^`{|}";

/// A subject that starts with the path, with the path as the client sent it.
fn as_sent(subject: &Expr) -> Option<Expr> {
    let url = Expr::from(Field::Url);
    match subject.parts() {
        [Part::Field(Field::Path), Part::Field(Field::QuerySuffix)] => {
            Some(url.capture("^[^/]*//[^/]*(.*)", 1))
        }
        [Part::Field(Field::Path), rest @ ..] => {
            let path = url.capture("^[^/]*//[^/]*([^?]*)", 1);
            Some(Expr::concat([path, Expr::new(rest.iter().cloned())]))
        }
        _ => None,
    }
}

/// The subject as the client sent it, if the patterns look for something that normalization removes.
pub(super) fn unnormalized(product: Product, subject: &Expr, patterns: &[Pattern]) -> Option<Expr> {
    let is_decoded = product == Product::Nginx && subject.is(&Field::Path);
    let removed: &[&str] = if is_decoded { &[";"] } else { &[";", "//", "%"] };
    let is_needed = |it: &Pattern| removed.iter().any(|text| it.regex().contains(text));
    as_sent(subject).filter(|_| patterns.iter().any(is_needed))
}

/// Whether the path has `;` parameters, which Ballast's conditions ignore.
pub(crate) fn has_parameters() -> Cond {
    Expr::from(Field::Path).matches(Pattern::Contains(";".to_owned()))
}

/// Widens the condition of a restriction to the requests that the original would restrict. `/a;.php` ends with `.php`
/// there, but not after normalization.
pub(super) fn restricted(product: Product, cond: &Cond) -> Cond {
    let on_sent_path = |it: &Cond| on_sent_path(it, false);
    let mut sent = on_sent_path(cond);
    if sent == *cond {
        return sent;
    }
    if product == Product::Nginx {
        sent = has_parameters().and(&sent);
    }
    // What both have in common is tested once.
    let (common, own): (Vec<_>, Vec<_>) =
        cond.conjuncts().iter().cloned().partition(|it| on_sent_path(it) == *it);
    let other = sent.conjuncts().iter().filter(|it| !common.contains(it)).cloned();
    let either = Cond::all(own).or(&Cond::all(other));
    Cond::all(common).and(&either)
}

/// Normalization only adds matches of a prefix, so a prefix needs the second test only where it is an exception.
pub(crate) fn on_sent_path(cond: &Cond, is_exception: bool) -> Cond {
    let each = |list: &[Cond]| list.iter().map(|it| on_sent_path(it, is_exception)).collect();
    match cond {
        Cond::All(list) => Cond::All(each(list)),
        Cond::Any(list) => Cond::Any(each(list)),
        Cond::Not(inner) => on_sent_path(inner, !is_exception).not(),
        Cond::Match { subject, patterns, ignore_case } => {
            let is_prefix = |it: &Pattern| {
                matches!(it, Pattern::Exact(_) | Pattern::Prefix(_) | Pattern::Segments(_))
            };
            let subject =
                as_sent(subject).filter(|_| is_exception || !patterns.iter().all(is_prefix));
            let (patterns, ignore_case) = (patterns.clone(), *ignore_case);
            subject.map_or(cond.clone(), |subject| Cond::Match { subject, patterns, ignore_case })
        }
        _ => cond.clone(),
    }
}

/// Whether the text has a character that the normalized path may or may not have encoded.
pub(super) fn is_ambiguous(text: &str) -> bool {
    text.contains(|c| AMBIGUOUS.contains(c))
}

/// A regular expression for the normalized path that matches what `pattern` matches in the decoded one.
pub fn for_encoded_path(pattern: &str) -> String {
    let (mut out, mut chars) = (String::new(), pattern.chars());
    while let Some(c) = chars.next() {
        let mut encodings = Vec::new();
        let text = match c {
            '[' => class(&mut chars, &mut encodings),
            '\\' => escape(&mut chars, &mut encodings),
            // Before a letter, a dot is nearly always meant literally.
            '.' if !chars
                .as_str()
                .starts_with(|c: char| c.is_alphanumeric() || "*+(".contains(c)) =>
            {
                "(?:[^%]|%..)".to_owned()
            }
            _ if !c.is_ascii() && !has_marker(&c.to_string()) => encoded(c),
            _ => {
                encodings.extend(" \"#'<>`".contains(c).then(|| encoded(c)));
                c.to_string()
            }
        };
        match encodings.is_empty() {
            true => out.push_str(&text),
            false => out.extend(["(?:", &text, "|", &encodings.join("|"), ")"]),
        }
    }
    out
}

/// Reads an escape sequence after its backslash.
fn escape(chars: &mut Chars<'_>, encodings: &mut Vec<String>) -> String {
    let c = chars.next().unwrap_or('\\');
    encodings.extend(AMBIGUOUS.contains(c).then(|| encoded(c)));
    encodings.extend((c == 's').then(|| "%20|%0[9A-D]".to_owned()));
    format!("\\{c}")
}

/// Reads a character class after its opening bracket.
fn class(chars: &mut Chars<'_>, encodings: &mut Vec<String>) -> String {
    let (mut text, mut depth) = ("[".to_owned(), 1);
    while let Some(c) = chars.next().filter(|_| depth > 0) {
        depth += i32::from(c == '[') - i32::from(c == ']');
        if c == '\\' {
            text.push_str(&escape(chars, encodings));
            continue;
        }
        text.push(c);
        encodings.extend((AMBIGUOUS.contains(c) && !"[]^".contains(c)).then(|| encoded(c)));
        if depth == 0 {
            break;
        }
    }
    if text.starts_with("[^") {
        encodings.clear();
    }
    text
}

pub(super) fn encoded(c: char) -> String {
    c.to_string().bytes().map(|byte| format!("%{byte:02X}")).collect()
}
