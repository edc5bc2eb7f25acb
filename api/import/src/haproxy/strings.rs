//! The ACLs that compare strings.

use super::acl::{Values, integers, ranges};
use super::sample::{Call, Scope, address_in, pattern, unsupported};
use crate::context::{Context, has_marker};
use crate::directive::is_in;
use crate::networks::Networks;
use crate::note::Converted;
use crate::policy::regex::{escape, has_top_level_alternation};
use crate::policy::{Cond, Expr, Field, Part, Pattern};
use crate::units::number;

/// Text with several values, each of which an ACL compares. The fields are regular expressions.
struct List {
    text: Expr,
    /// What comes before a value.
    start: String,
    /// One character of a value.
    inside: &'static str,
    /// What comes after a value.
    end: &'static str,
}

impl Scope<'_, '_> {
    pub(super) fn string_test(
        self,
        cx: &mut Context<'_>,
        calls: &[Call],
        values: &Values,
    ) -> Converted<Cond> {
        let calls = match calls {
            [path, decode]
                if path.name == "path"
                    && decode.name == "url_dec"
                    && values.patterns.iter().all(|it| is_unreserved(it)) =>
            {
                &calls[..1]
            }
            _ => calls,
        };
        let (subject, is_folded) = self.evaluate(cx, calls);
        let subject =
            as_compared(&subject, calls[0].name.starts_with("path") || calls[0].name == "url");
        cx.spend(subject.size() + 10 * values.patterns.len());
        let is_number = values.patterns.first().is_some_and(|it| {
            is_in("eq ge gt le lt", it) || it.contains(':') && calls[0].name == "dst_port"
        });
        let usual = if calls[0].name == "srv_is_up" { "bool" } else { "str" };
        let method = values.method.as_deref().unwrap_or(if is_number { "int" } else { usual });
        let is_bare = calls[1..].iter().all(|it| is_in("lower upper", &it.name));
        let list = self.list(&calls[0]);
        let exists = match &list {
            Some(list) if is_bare => list.exists(),
            _ => subject.matches(Pattern::Present),
        };
        let patterns = match method {
            "found" => return Ok(exists),
            "len" => Some(ranges(&values.patterns)?.iter().map(length).collect()),
            "ip" if list.is_some() => {
                let (ipv4, has_ipv6) = Networks::parse(&values.patterns)?.ipv4_patterns();
                (!has_ipv6).then(|| ipv4.into_iter().map(Pattern::Regex).collect())
            }
            "bool" | "int" | "ip" => None,
            _ => Some(
                values
                    .patterns
                    .iter()
                    .map(|it| pattern(method, it))
                    .collect::<Converted<Vec<_>>>()?,
            ),
        };
        let ignore_case = values.ignore_case || is_folded;
        if let (Some(list), Some(patterns), true) = (&list, &patterns, is_bare)
            && let Some(cond) = list.matches(patterns, ignore_case)
        {
            return Ok(cond);
        }
        let cond = match patterns {
            // A missing value matches nothing, not even a pattern for an empty one.
            Some(patterns)
                if is_in("*hdr *cook *cookie urlp url_param", &calls[0].name)
                    && is_bare
                    && patterns.iter().any(|it| it.accepts("", false)) =>
            {
                exists.and(&Cond::matches(&subject, patterns, ignore_case))
            }
            Some(patterns) => Cond::matches(&subject, patterns, ignore_case),
            None if method == "ip" => {
                address_in(&subject, &Networks::parse(&values.patterns)?, values.file.as_deref())
            }
            None if method == "int" => integer(cx, &subject, &values.patterns)?,
            // A text is true if it starts with a number other than 0.
            None => subject.matches_regex("^[-+]?0*[1-9]"),
        };
        let several = list.map_or(Cond::FALSE, |it| it.has_several());
        let why = note!(
            "With this converter or comparison, rules can test only a header or parameter that has one value."
        );
        Ok(Cond::select([(several, why.into())], cond))
    }

    /// The values that a fetch iterates over, if there can be several.
    fn list(self, call: &Call) -> Option<List> {
        if self.is_response
            || call.args.len() != 1
            || is_single(call.arg(0)) && call.name.ends_with("hdr")
        {
            return None;
        }
        let (text, start, inside, end) = match call.name.as_str() {
            "hdr" | "req.hdr" => {
                (self.request.header(call.arg(0)), r"(?:^|,\s*)".to_owned(), "[^,]", r"\s*(?:,|$)")
            }
            "urlp" | "url_param" => {
                (self.request.query.clone(), parameter(call.arg(0)), "[^&;?]", "(?:[&;?]|$)")
            }
            _ => return None,
        };
        (!call.arg(0).is_empty()).then_some(List { text, start, inside, end })
    }
}

/// Whether Ballast accepts only one value for a header.
pub(super) fn is_single(header: &str) -> bool {
    is_in("host content-length", &header.to_ascii_lowercase())
}

impl List {
    fn is_header(&self) -> bool {
        !self.start.ends_with('=')
    }

    fn exists(&self) -> Cond {
        self.text.matches(if self.is_header() {
            Pattern::Present
        } else {
            Pattern::Regex(self.start.clone())
        })
    }

    fn has_several(&self) -> Cond {
        self.text.matches_regex(&if self.is_header() {
            ",".to_owned()
        } else {
            format!("{0}.*{0}", self.start)
        })
    }

    /// Whether any value matches. `None` if a pattern cannot be confined to one value.
    fn matches(&self, patterns: &[Pattern], ignore_case: bool) -> Option<Cond> {
        let confined = patterns.iter().map(|it| match it {
            Pattern::Contains(_) if self.is_header() => Some(it.clone()),
            // The value of a variable would not be escaped.
            _ if has_marker(&it.regex()) => None,
            _ => self.confine(&it.regex()).map(Pattern::Regex),
        });
        let cond = Cond::matches(&self.text, confined.collect::<Option<_>>()?, ignore_case);
        let accepts_empty = patterns.iter().any(|it| it.accepts("", false));
        Some(if accepts_empty { self.exists().and(&cond) } else { cond })
    }

    fn confine(&self, pattern: &str) -> Option<String> {
        let (flags, body) = pattern.strip_prefix("(?i)").map_or(("", pattern), |it| ("(?i)", it));
        let (mut out, mut in_class, mut anchor_count) = (String::new(), false, 0);
        let mut chars = body.chars();
        while let Some(c) = chars.next() {
            in_class = c == '[' || in_class && c != ']';
            match c {
                '\\' => out.extend([c].into_iter().chain(chars.next())),
                '^' if !in_class => {
                    anchor_count += 1;
                    out.push_str(&self.start);
                }
                '$' if !in_class => out.push_str(self.end),
                '.' if !in_class => out.push_str(self.inside),
                _ => out.push(c),
            }
        }
        if self.is_header() || body.starts_with('^') && !has_top_level_alternation(body) {
            return Some(format!("{flags}{out}"));
        }
        (anchor_count == 0).then(|| format!("{flags}{}{}*(?:{out})", self.start, self.inside))
    }
}

/// A pattern for what comes before the value of a query parameter.
fn parameter(name: &str) -> String {
    format!("(?:^|[&;?]){}=", escape(name))
}

/// The value as a test must see it. HAProxy does not decode parameters, and Ballast merges the slashes at the start
/// of a rewritten path before the member gets it.
fn as_compared(value: &Expr, is_path: bool) -> Expr {
    match value.parts() {
        [Part::Field(Field::Parameter(name))] => {
            Expr::from(Field::Query).capture(&format!("{}([^&;?]*)", parameter(name)), 1)
        }
        [Part::Literal(start), Part::Capture { .. }, ..] if is_path && start == "/" => {
            value.capture("^/*(/.*)$", 1)
        }
        [Part::Choice { name, arms, otherwise }] => {
            let arms = arms.iter().map(|(when, then)| (when.clone(), as_compared(then, is_path)));
            Expr::choice(name, arms.collect(), as_compared(otherwise, is_path))
        }
        _ => value.clone(),
    }
}

/// Whether a pattern has only characters that the normalization of paths decodes, and operators.
fn is_unreserved(pattern: &str) -> bool {
    let plain = [r"\.", r"\d", r"\w", r"\/", r"\-"]
        .iter()
        .fold(pattern.to_owned(), |text, it| text.replace(it, ""));
    let is_regex = plain.starts_with('^');
    plain.chars().all(|c| {
        c.is_ascii_alphanumeric() || "/-._~".contains(c) || is_regex && "^$()[]?+*|".contains(c)
    })
}

fn length(range: &std::ops::Range<u64>) -> Pattern {
    match (range.start, range.end) {
        (0, 1) => Pattern::Exact(String::new()),
        (1, u64::MAX) => Pattern::Regex(".".to_owned()),
        (min, u64::MAX) => Pattern::Regex(format!("^.{{{min}}}")),
        (min, end) => Pattern::Regex(format!("^.{{{min},{}}}$", end - 1)),
    }
}

fn integer(cx: &mut Context<'_>, subject: &Expr, patterns: &[String]) -> Converted<Cond> {
    if subject.parts().is_empty() {
        return Ok(Cond::FALSE);
    }
    if subject.constant().is_some_and(|it| !has_marker(it)) {
        return Ok(Cond::Const(integers(patterns)?(number(subject.start())?)));
    }
    if patterns.len() > 64 {
        return Err(unsupported("-m int"));
    }
    cx.spend(4_000);
    // HAProxy reads the digits at the start.
    let subject = &match subject.parts() {
        [Part::Capture { .. } | Part::Field(Field::Cookie(_))] => subject.capture(r"^\+?(\d+)", 1),
        _ => subject.clone(),
    };
    let test = |range: std::ops::Range<u64>| match range.end {
        u64::MAX => subject.at_least(range.start),
        end if end - range.start > 1_000 => {
            subject.at_least(range.start).and(&subject.at_least(end).not())
        }
        _ => {
            Cond::matches(subject, range.map(|it| Pattern::Exact(it.to_string())).collect(), false)
        }
    };
    Ok(Cond::any(ranges(patterns)?.into_iter().map(test)))
}
