//! The `req*` and `rsp*` filters, which HAProxy 2.1 removed. Each is rewritten as a current rule.
//!
//! A filter's pattern is matched against the request line and against each header line, so the conversion first finds
//! out which of them it is meant for.

use super::acl::split_condition;
use super::phases::{Flow, Pass};
use crate::context::Context;
use crate::directive::{Directive, is_in, word};
use crate::note::Converted;
use crate::policy::Cond;

/// The usual ways to match the method and the space after it, with whether they capture the space.
const METHODS: [(&str, bool); 8] = [
    ("^([^ ]*) ", false),
    ("^([^ :]*) ", false),
    ("^([^ ]+) ", false),
    ("^([^ ]* )", true),
    ("^([^ :]* )", true),
    ("^([^ ]+ )", true),
    ("^(GET|POST|HEAD) ", false),
    ("^(GET|POST) ", false),
];

pub(super) fn request_filters<'f, 'a>(
    cx: &mut Context<'_>,
    flow: &mut Flow<'f, 'a>,
    pass: &mut Pass<'f, 'a>,
) {
    let filters =
        pass.proxy.lines.iter().filter(|it| {
            is_in("req*allow req*del req*deny req*pass req*rep req*tarpit", it.name())
        });
    for line in filters.copied().chain(pass.proxy.all("reqadd")).collect::<Vec<_>>() {
        match modern(line) {
            Ok(words) => flow.request_action(cx, pass, line, &words),
            Err(why) if is_in("*deny *tarpit", line.name()) => {
                let cond = pass.scope(false).condition(cx, split_condition(line.args()).1);
                flow.rules.deny(cx, &pass.step(line, "deny", &cond), why);
            }
            Err(why) => cx.unconverted(line.id, why),
        }
    }
}

pub(super) fn response_filters<'f, 'a>(
    cx: &mut Context<'_>,
    flow: &mut Flow<'f, 'a>,
    pass: &mut Pass<'f, 'a>,
) {
    pass.active = Cond::TRUE;
    let filters = pass.proxy.lines.iter().filter(|it| is_in("rsp*del rsp*deny rsp*rep", it.name()));
    for line in filters.copied().chain(pass.proxy.all("rspadd")).collect::<Vec<_>>() {
        match modern(line) {
            Ok(words) => flow.response_action(cx, pass, line, &words),
            Err(why) => cx.unconverted(line.id, why),
        }
    }
}

/// The words of an `http-request` or `http-response` rule with the same effect.
fn modern(line: &Directive) -> Converted<Vec<String>> {
    let (arguments, condition) = split_condition(line.args());
    let (pattern, replacement) = (word(arguments, 0), word(arguments, 1).replace('%', "%%"));
    let (pattern, replacement) = without_group(pattern, replacement);
    let pattern = pattern.as_str();
    let ignore_case = line.name()[3..].starts_with('i');
    let (verb, flags) =
        (&line.name()[3 + usize::from(ignore_case)..], if ignore_case { "(?i)" } else { "" });
    let unclear = || {
        note!(
            "The pattern is not clearly meant for the path or for one header. Rewrite it as an http-request rule."
        )
    };
    let is_conjunction = !condition.iter().any(|it| is_in("unless or ||", it));
    let words = match (verb, header(pattern), path(pattern)) {
        ("deny", ..) if line.name().starts_with("rsp") => vec![verb.to_owned()],
        ("add", ..) => {
            let (name, value) = pattern.split_once(':').ok_or_else(unclear)?;
            vec!["add-header".to_owned(), name.to_owned(), value.trim().replace('%', "%%")]
        }
        ("del", Some((name, _)), _) => vec!["del-header".to_owned(), name.to_owned()],
        ("rep", Some((name, value)), _) => {
            let (_, new) = replacement
                .split_once(':')
                .filter(|it| it.0.eq_ignore_ascii_case(name))
                .ok_or_else(unclear)?;
            match new.contains('\\') || !["", ".*", "(.*)"].contains(&value) {
                true => vec![
                    "replace-header".to_owned(),
                    name.to_owned(),
                    format!("{flags}^{value}"),
                    new.trim().to_owned(),
                ],
                false => vec!["set-header".to_owned(), name.to_owned(), new.trim().to_owned()],
            }
        }
        ("rep", None, Some((path, start))) => {
            let new = replacement.strip_prefix(start).ok_or_else(unclear)?;
            vec!["replace-pathq".to_owned(), format!("{flags}{path}"), new.to_owned()]
        }
        ("deny" | "tarpit" | "allow", header, path) if is_conjunction => {
            let tests = match (request_line(pattern), header, path) {
                (Some(tests), ..) => tests,
                (_, Some((name, value)), _) => {
                    vec![(format!("req.fhdr({name})"), format!("^{value}"))]
                }
                (_, _, Some((path, _))) => vec![("url".to_owned(), path)],
                _ => return Err(unclear()),
            };
            let tests = tests.into_iter().flat_map(|(fetch, regex)| {
                ["{", &fetch, "-m", "reg", &format!("{flags}{regex}"), "}"].map(str::to_owned)
            });
            let words = [verb, "if"].map(str::to_owned).into_iter().chain(tests);
            return Ok(words.chain(condition.iter().skip(1).cloned()).collect());
        }
        _ => return Err(unclear()),
    };
    Ok(words.into_iter().chain(condition.to_vec()).collect())
}

/// Moves a header's name, or the slash at the start of the path, out of the first group, as in `^(Set-Cookie:.*)`.
fn without_group(pattern: &str, replacement: String) -> (String, String) {
    let plain = pattern.replace("\\ ", " ");
    let inner = plain.strip_prefix("^(").zip(replacement.strip_prefix("\\1"));
    let Some((inner, rest)) = inner else { return (pattern.to_owned(), replacement) };
    if let Some(tail) = inner.strip_prefix("[^ ]* /)") {
        return (format!("^([^ ]* )/{tail}"), format!("\\1/{rest}"));
    }
    let is_name =
        |it: &str| it.len() > 1 && it.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
    match inner.split_once(':').filter(|it| is_name(it.0)) {
        Some((name, value)) => {
            (format!("^{name}:({}", value.trim_start()), format!("{name}: \\1{rest}"))
        }
        None => (pattern.to_owned(), replacement),
    }
}

/// The fetches and their patterns, for a pattern that starts with the names of methods.
fn request_line(pattern: &str) -> Option<Vec<(String, String)>> {
    let pattern = pattern.strip_prefix('^')?.replace("\\ ", " ");
    let (methods, target) = pattern.split_once(' ').unwrap_or((&pattern, ""));
    let mut names = methods.trim_matches(['(', ')']).split('|');
    let is_method = |it: &str| {
        is_in(
            "CONNECT DELETE GET HEAD OPTIONS PATCH POST PUT TRACE TRACK",
            &it.to_ascii_uppercase(),
        )
    };
    let is_plain =
        !target.contains([' ', '$']) && !crate::policy::regex::has_top_level_alternation(&pattern);
    (is_plain && names.all(is_method)).then(|| {
        vec![
            ("method".to_owned(), format!("^{methods}$")),
            ("url".to_owned(), format!("^{target}")),
        ]
    })
}

/// The header that a pattern names, and the pattern for its value.
fn header(pattern: &str) -> Option<(&str, &str)> {
    let rest = pattern.strip_prefix('^').unwrap_or(pattern);
    let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '-').unwrap_or(rest.len());
    let value =
        rest[end..].strip_prefix(':').or(["", ".*"].contains(&&rest[end..]).then_some(""))?;
    let value = ["\\s*", "\\s+", "\\s", " *", " "]
        .iter()
        .find_map(|it| value.strip_prefix(it))
        .unwrap_or(value);
    (end > 0).then(|| (&rest[..end], value))
}

/// The pattern for the request target, with the same group numbers, and what the replacement must start with.
fn path(pattern: &str) -> Option<(String, &'static str)> {
    let pattern = pattern.replace("\\ ", " ");
    if let Some((rest, has_space)) =
        METHODS.iter().find_map(|(it, has_space)| Some((pattern.strip_prefix(it)?, *has_space)))
    {
        return (!rest.contains(" HTTP"))
            .then(|| (format!("^(){rest}"), if has_space { "\\1" } else { "\\1 " }));
    }
    // The first group takes the method and the start of the path.
    let rest = ["^([^ ].*)", "^(.*)", "(.*)"].iter().find_map(|it| pattern.strip_prefix(it))?;
    (rest.contains('/') && !rest.contains([' ', ':'])).then(|| (format!("^(.*){rest}"), ""))
}
