//! Translates PCRE patterns to the dialect of policies.

use regex_automata::meta;
use regex_automata::util::syntax;

use crate::note::Converted;

/// Longer patterns are refused. Policies allow 1,024 bytes, and conversions add a few.
const PATTERN_MAX_BYTES: usize = 960;
const SIZE_MAX_BYTES: usize = 1 << 20;

/// A translated pattern.
#[derive(Clone, Debug)]
pub(crate) struct Regex {
    pub(crate) pattern: String,
    /// The name of each capture group from the first on; empty for those without one.
    pub(crate) groups: Vec<String>,
}

impl Regex {
    pub(crate) fn from_pcre(pcre: &str, ignore_case: bool) -> Converted<Self> {
        let mut regex = translate(without_lookahead(pcre).as_deref().unwrap_or(pcre), None);
        if ignore_case {
            regex.pattern.insert_str(0, "(?i)");
        }
        if regex.pattern.len() > PATTERN_MAX_BYTES {
            return Err(note!("The regular expression is too long. Split it into several rules."));
        }
        compile(&regex.pattern).map(|_| regex).ok_or_else(|| {
            note!(
                "The regular expression `{}` is invalid, or needs lookaround or backreferences. Rewrite it without them.",
                pcre
            )
        })
    }
}

/// Rewrites a negative lookahead for literal words at the end of a pattern, as in `/\.(?!well-known)`.
fn without_lookahead(pcre: &str) -> Option<String> {
    let (start, rest) = pcre.split_once("(?!")?;
    let (words, end) = rest.split_once(')')?;
    let words: Option<Vec<_>> =
        words.split('|').map(|it| unescape(&it.replace("\\/", "/").replace("\\-", "-"))).collect();
    let words = words
        .filter(|list| pcre.len() < 200 && list.iter().all(|it| it.is_ascii() && !it.is_empty()))?;
    ["", ".*", ".*$"].contains(&end).then(|| {
        format!("{start}{}", none_of(&words.iter().map(String::as_str).collect::<Vec<_>>()))
    })
}

/// A pattern for text that starts with none of the words, which must not be empty.
fn none_of(words: &[&str]) -> String {
    let firsts: std::collections::BTreeSet<_> = words.iter().map(|it| &it[..1]).collect();
    let class: String =
        firsts.iter().map(|it| if *it == "-" { "\\-".to_owned() } else { escape(it) }).collect();
    let longer = firsts.iter().filter(|first| !words.contains(first)).map(|first| {
        let rests: Vec<_> = words.iter().filter_map(|it| it.strip_prefix(first)).collect();
        let inner = none_of(&rests);
        // Distributing the first character keeps the nesting flat.
        let inner =
            inner[3..inner.len() - 1].split('|').map(|it| format!("|{}{it}", escape(first)));
        inner.collect::<String>()
    });
    format!("(?:$|[^{class}]{})", longer.collect::<String>())
}

/// `pattern` with `group` as its only capture group.
pub(crate) fn only_group(pattern: &str, group: usize) -> String {
    translate(pattern, Some(group)).pattern
}

fn translate(pcre: &str, kept: Option<usize>) -> Regex {
    let (mut out, mut groups) = (String::new(), Vec::new());
    let (mut rest, mut class_start) = (pcre, None);
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        match (c, class_start) {
            ('\\', _) => rest = escape_sequence(rest, class_start.is_some(), &mut out),
            ('[', None) => {
                let is_negated = rest.starts_with('^');
                rest = &rest[usize::from(is_negated)..];
                out.push_str(if is_negated { "[^" } else { "[" });
                class_start = Some(out.len());
            }
            ('[', Some(_)) => match rest.split_once(":]").filter(|_| rest.starts_with(':')) {
                Some((name, tail)) => {
                    out.extend(["[", name, ":]"]);
                    rest = tail;
                }
                None => out.push_str("\\["),
            },
            (']', Some(start)) if start < out.len() => {
                out.push(']');
                class_start = None;
            }
            // PCRE reads the hyphen in `[\w-.]` literally.
            ('-', Some(_)) if [r"\w", r"\d", r"\s"].iter().any(|it| out.ends_with(it)) => {
                out.push_str("\\-");
            }
            (']' | '&' | '~', Some(_)) => out.extend(['\\', c]),
            ('(', None) => {
                let named = ["?P<", "?<", "?'"].iter().find_map(|it| rest.strip_prefix(it));
                let named = named.filter(|it| !it.starts_with(['=', '!']));
                let (name, tail) =
                    named.and_then(|it| it.split_once(['>', '\''])).unwrap_or(("", rest));
                rest = tail;
                out.push('(');
                if !rest.starts_with('?') {
                    groups.push(name.to_owned());
                    out.push_str(if kept.is_none_or(|it| it == groups.len()) { "" } else { "?:" });
                }
            }
            ('{', None) => {
                let count = rest.split_once('}').map_or("", |(count, _)| count);
                let is_count = count.starts_with(|c: char| c.is_ascii_digit())
                    && count.bytes().all(|b| b.is_ascii_digit() || b == b',');
                out.push_str(if is_count { "{" } else { "\\{" });
            }
            _ => out.push(c),
        }
        if out.len() > 4 * PATTERN_MAX_BYTES {
            break;
        }
    }
    Regex { pattern: out, groups }
}

/// Translates what follows a backslash, and returns the text after it.
fn escape_sequence<'a>(text: &'a str, in_class: bool, out: &mut String) -> &'a str {
    let mut chars = text.chars();
    match chars.next() {
        Some('Q') => {
            let (literal, rest) = chars.as_str().split_once("\\E").unwrap_or((chars.as_str(), ""));
            out.push_str(&escape(literal));
            return rest;
        }
        Some('Z') => out.push('$'),
        Some('h') => out.push_str(if in_class { " \\t" } else { "[ \\t]" }),
        Some(c) if c.is_ascii_alphanumeric() || r"\.+*?()|[]{}^$-&~#".contains(c) => {
            out.extend(['\\', c]);
        }
        Some(c) => out.push(c),
        None => out.push('\\'),
    }
    chars.as_str()
}

pub(crate) fn escape(text: &str) -> String {
    let mut out = String::new();
    for c in text.chars() {
        match c {
            _ if r"\.+*?()|[]{}^$".contains(c) => out.extend(['\\', c]),
            _ if c.is_ascii_control() => out.push_str(&format!("\\x{:02x}", c as u8)),
            _ => out.push(c),
        }
    }
    out
}

/// The text that `pattern` matches literally, if it has no operators.
pub(crate) fn unescape(pattern: &str) -> Option<String> {
    let text = pattern.replace('\\', "");
    (escape(&text) == pattern).then_some(text)
}

/// An anchored pattern for a shell or Tcl wildcard.
pub(crate) fn from_glob(glob: &str) -> String {
    let (mut out, mut in_class, mut chars) = ("^".to_owned(), false, glob.chars());
    while let Some(c) = chars.next() {
        match c {
            '!' if in_class && out.ends_with('[') => out.push('^'),
            _ if in_class => {
                out.push(c);
                in_class = c != ']';
            }
            '[' if chars.as_str().contains(']') => {
                out.push('[');
                in_class = true;
            }
            '*' => out.push_str(".*"),
            '?' => out.push('.'),
            '\\' => out.push_str(&escape(&chars.next().unwrap_or('\\').to_string())),
            _ => out.push_str(&escape(&c.to_string())),
        }
    }
    out + "$"
}

/// A pattern with the same groups, whose match is the whole subject.
pub(crate) fn whole(pattern: &str) -> String {
    let (flags, body) = pattern.strip_prefix("(?i)").map_or(("", pattern), |body| ("(?i)", body));
    if has_top_level_alternation(body) {
        return format!("{flags}^.*?(?:{body}).*$");
    }
    let start = if body.starts_with('^') { "" } else { "^.*?" };
    let end = match body {
        _ if body.ends_with('$') && !body.ends_with("\\$") => "",
        _ if body.ends_with("(.*)") && !body.ends_with("\\(.*)") => "$",
        _ => ".*$",
    };
    format!("{flags}{start}{body}{end}")
}

pub(crate) fn has_top_level_alternation(pattern: &str) -> bool {
    let (mut depth, mut in_class, mut chars) = (0, false, pattern.chars());
    while let Some(c) = chars.next() {
        match c {
            '\\' => drop(chars.next()),
            '[' | ']' => in_class = c == '[',
            '(' if !in_class => depth += 1,
            ')' if !in_class => depth -= 1,
            '|' if !in_class && depth == 0 => return true,
            _ => {}
        }
    }
    false
}

/// The literal text that every match of an anchored pattern starts with.
pub(crate) fn literal_prefix(pattern: &str) -> &str {
    let body = pattern.strip_prefix('^').filter(|it| !has_top_level_alternation(it)).unwrap_or("");
    let end = body.find(|c: char| !c.is_ascii_alphanumeric() && !"/-_".contains(c));
    let (literal, rest) = body.split_at(end.unwrap_or(body.len()));
    &literal[..literal.len().saturating_sub(rest.starts_with(['?', '*', '{']).into())]
}

fn compile(pattern: &str) -> Option<meta::Regex> {
    let config = meta::Config::new().utf8_empty(false).hybrid(false).auto_prefilter(false);
    meta::Builder::new()
        .syntax(syntax::Config::new().unicode(false).utf8(false).nest_limit(24))
        .configure(config.nfa_size_limit(Some(SIZE_MAX_BYTES)))
        .build(pattern)
        .ok()
}

pub(crate) fn is_match(pattern: &str, text: &str) -> bool {
    compile(pattern).is_some_and(|regex| regex.is_match(text))
}

/// The text of a group in the first match.
pub(crate) fn capture(pattern: &str, group: usize, text: &str) -> Option<String> {
    let regex = compile(pattern)?;
    let mut captures = regex.create_captures();
    regex.captures(text, &mut captures);
    text.get(captures.get_group(group)?.range()).map(str::to_owned)
}
