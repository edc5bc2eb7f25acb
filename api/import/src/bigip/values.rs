//! The values and conditions of iRules.

use super::names::without_route_domain;
use super::{Objects, tcl};
use crate::context::Context;
use crate::directive::{DEPTH_MAX, Directive, is_in, word};
use crate::networks::Networks;
use crate::note::{Converted, Note, bad_value};
use crate::policy::regex::{Regex, from_glob};
use crate::policy::{Cond, Expr, Field, Pattern, Request};

/// A value, and whether it was converted to lowercase. Comparisons ignore case instead.
#[derive(Clone, Default)]
pub(super) struct Text {
    pub(super) value: Expr,
    pub(super) is_folded: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Evaluator<'e, 'a> {
    pub(super) objects: &'e Objects<'a>,
    pub(super) rule: &'a Directive,
    pub(super) request: &'e Request,
    pub(super) is_response: bool,
    pub(super) depth: usize,
}

pub(super) fn unsupported(name: &str) -> Note {
    note!("Rules cannot compute `{}`. Use a Lua script (docs/scripts.md).", name)
}

/// The key under which a request notes that a variable is in lowercase.
pub(super) fn folded_key(variable: &str) -> String {
    format!("#folded {variable}")
}

/// The pattern of an operator such as `starts_with`.
pub(super) fn pattern(operator: &str, text: &str) -> Converted<Pattern> {
    let literal = |it: &str| (!it.contains(['*', '?', '[', '\\'])).then(|| it.to_owned());
    Ok(match operator.replace('-', "_").as_str() {
        "eq" | "equals" | "==" | "ne" | "!=" => Pattern::Exact(text.to_owned()),
        "starts_with" => Pattern::Prefix(text.to_owned()),
        "ends_with" => Pattern::Suffix(text.to_owned()),
        "contains" => Pattern::Contains(text.to_owned()),
        "matches_regex" => Pattern::Regex(Regex::from_pcre(text, false)?.pattern),
        "matches_glob" => {
            let prefix = text.strip_suffix('*').and_then(literal).map(Pattern::Prefix);
            let suffix = text.strip_prefix('*').and_then(literal).map(Pattern::Suffix);
            match literal(text).map(Pattern::Exact).or(prefix).or(suffix) {
                Some(plain) => plain,
                None => Pattern::Regex(Regex::from_pcre(&from_glob(text), false)?.pattern),
            }
        }
        other => return Err(unsupported(other)),
    })
}

/// Compares a value with fixed texts. The client's address is compared with networks.
pub(super) fn compare(
    subject: &Text,
    operator: &str,
    texts: &[&str],
    name: Option<&str>,
) -> Converted<Cond> {
    if subject.value.is(&Field::Client) && is_in("eq equals == ne != matches", operator) {
        return Ok(Cond::source(
            Networks::parse(texts.iter().map(|it| without_route_domain(it).0))?,
            name,
        ));
    }
    let patterns = texts.iter().map(|it| pattern(operator, it)).collect::<Converted<_>>()?;
    Ok(Cond::matches(&subject.value, patterns, subject.is_folded))
}

impl From<Expr> for Text {
    fn from(value: Expr) -> Self {
        Self { value, is_folded: false }
    }
}

impl Text {
    /// The value for use in a header or URL.
    pub(super) fn exact(self) -> Expr {
        let is_host =
            self.value.is(&Field::Header("host".to_owned())) || self.value.is(&Field::Host);
        if self.is_folded && !is_host { unsupported("string tolower").into() } else { self.value }
    }
}

impl Evaluator<'_, '_> {
    /// The value of a word.
    pub(super) fn word(self, cx: &mut Context<'_>, word: &str) -> Text {
        let (mut parts, mut rest) = (Vec::<Text>::new(), tcl::inner(word));
        if word.starts_with('{') {
            return Expr::from(rest).into();
        }
        while let Some(at) = rest.find(['$', '[', '\\']).filter(|_| cx.spend(10)) {
            let (before, tail) = rest.split_at(at);
            let (value, length) = self.substitution(cx, tail);
            parts.extend(
                (!before.is_empty()).then(|| Expr::from(before).into()).into_iter().chain([value]),
            );
            rest = &tail[length..];
        }
        parts.extend((!rest.is_empty()).then(|| Expr::from(rest).into()));
        Text {
            is_folded: parts.iter().any(|it| it.is_folded),
            value: Expr::concat(parts.into_iter().map(|it| it.value)),
        }
    }

    /// The value of the escape, variable or command at the start, and its length.
    fn substitution(self, cx: &mut Context<'_>, text: &str) -> (Text, usize) {
        if let Some(rest) = text.strip_prefix('\\') {
            let c = rest.chars().next().map(String::from).unwrap_or_default();
            let value = [("n", "\n"), ("r", "\r"), ("t", "\t")]
                .iter()
                .find(|it| it.0 == c)
                .map_or(&*c, |it| it.1);
            return (Expr::from(value).into(), 1 + c.len());
        }
        if let Some(rest) = text.strip_prefix('$') {
            let end = rest
                .find(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != ':')
                .unwrap_or(rest.len());
            let length = if rest.starts_with('{') {
                tcl::braced_length(rest).unwrap_or(rest.len())
            } else {
                rest[..end].trim_end_matches(':').len()
            };
            let name = tcl::inner(&rest[..length]);
            let value = self
                .request
                .variables
                .get(name)
                .cloned()
                .unwrap_or_else(|| unsupported(&format!("${name}")).into());
            return (
                Text { value, is_folded: self.request.variables.contains_key(&folded_key(name)) },
                1 + length,
            );
        }
        let Some(length) = tcl::braced_length(text) else {
            return (Expr::from(bad_value(text)).into(), text.len());
        };
        let words: Vec<_> = tcl::commands(&text[1..length - 1])
            .concat()
            .into_iter()
            .map(|it| it.1.to_owned())
            .collect();
        let deeper = Self { depth: self.depth + 1, ..self };
        let value = if self.depth < DEPTH_MAX && cx.spend(length) {
            deeper.command(cx, &words)
        } else {
            Err(bad_value(text))
        };
        (value.unwrap_or_else(|why| Expr::from(why).into()), length)
    }

    fn fixed(self, cx: &mut Context<'_>, word: &str) -> Converted<String> {
        let value = self.word(cx, word).value;
        value
            .constant()
            .map(str::to_owned)
            .ok_or_else(|| value.unknown().cloned().unwrap_or_else(|| unsupported(word)))
    }

    fn command(self, cx: &mut Context<'_>, words: &[String]) -> Converted<Text> {
        let (request, last) = (self.request, words.last().map_or("", String::as_str));
        let flag = |cond: Cond| Expr::when("flag", &cond, "1".into(), "0".into());
        let value = match (word(words, 0), word(words, 1), words.len()) {
            ("IP::client_addr" | "IP::remote_addr", _, 1) => Field::Client.into(),
            ("TCP::local_port", ..) => request.port.clone(),
            ("string", "tolower", 3) => return Ok(Text { is_folded: true, ..self.word(cx, last) }),
            ("string", "match", 4 | 5) => {
                let subject = Text { is_folded: words.len() == 5, ..self.word(cx, last) };
                flag(compare(
                    &subject,
                    "matches_glob",
                    &[&self.fixed(cx, &words[words.len() - 2])?],
                    None,
                )?)
            }
            ("string", "map", 4) => {
                let pair: Vec<_> = tcl::commands(tcl::inner(&words[2]))
                    .concat()
                    .into_iter()
                    .map(|it| tcl::inner(it.1))
                    .collect();
                let [from, to] = pair[..] else { return Err(unsupported("string map")) };
                let subject = self.word(cx, last).exact();
                let (path, query) = crate::policy::without_query(&subject, from);
                Expr::concat([
                    path.substitute(&crate::policy::regex::escape(from), |_| to.into()),
                    query,
                ])
            }
            ("getfield", _, 4)
                if self.fixed(cx, &words[2])? == ":"
                    && last == "1"
                    && self.word(cx, &words[1]).value == request.header("host") =>
            {
                Field::Host.into()
            }
            ("IP::addr", _, 4) => {
                let [left, right] = [&words[1], &words[3]].map(|it| it.as_str());
                let (address, length) =
                    left.rsplit_once("]/").map_or((left.to_owned(), String::new()), |it| {
                        (format!("{}]", it.0), format!("/{}", it.1))
                    });
                flag(compare(
                    &self.word(cx, &address),
                    "equals",
                    &[&(self.fixed(cx, right)? + &length)],
                    None,
                )?)
            }
            ("class", "match", 5..) | ("matchclass", _, 4) => return self.class_match(cx, words),
            (name, ..) if self.is_response => {
                return Err(note!(
                    "Rules cannot test or copy `{}` in a response. Use a Lua script (docs/scripts.md).",
                    name
                ));
            }
            ("HTTP::uri", _, 1) => request.target(),
            ("HTTP::path", _, 1) => request.path.clone(),
            ("HTTP::query", _, 1) => request.query.clone(),
            ("HTTP::host", _, 1) => request.header("host"),
            ("HTTP::method", _, 1) => Field::Method.into(),
            ("HTTP::header", "exists", 3) => {
                flag(request.header(&self.fixed(cx, last)?).matches(Pattern::Present))
            }
            ("HTTP::header", _, 2) | ("HTTP::header", "value", 3) => {
                request.header(&self.fixed(cx, last)?)
            }
            ("HTTP::cookie", "exists", 3) => {
                flag(Expr::from(Field::Cookie(self.fixed(cx, last)?)).matches(Pattern::Present))
            }
            ("HTTP::cookie", _, 2) | ("HTTP::cookie", "value", 3) => {
                Field::Cookie(self.fixed(cx, last)?).into()
            }
            ("URI::query", "[HTTP::uri]", 3) => Field::Parameter(self.fixed(cx, last)?).into(),
            (name, ..) => return Err(unsupported(name)),
        };
        Ok(value.into())
    }

    /// `class match VALUE OPERATOR GROUP`. With `-value`, the result is the data of the longest matching record.
    fn class_match(self, cx: &mut Context<'_>, words: &[String]) -> Converted<Text> {
        let [subject, operator, name] = words.last_chunk().ok_or_else(|| bad_value("class"))?;
        let group = self.objects.find(
            "data-group",
            tcl::inner(name).trim_start_matches("$::"),
            self.rule,
        )?;
        if group.arg(0) == "external" {
            return Err(note!(
                "The records of an external data group are in a file. Make it an internal one, and export again."
            ));
        }
        let (subject, mut records) = (
            self.word(cx, subject),
            group.child("records").map_or(&[][..], Directive::children).iter().collect::<Vec<_>>(),
        );
        cx.spend(records.len() * (10 + subject.value.size()));
        cx.mark_all(group, crate::Outcome::Converted, None);
        if !words.iter().any(|it| it == "-value") {
            let cond = compare(
                &subject,
                operator,
                &records.iter().map(|it| it.name()).collect::<Vec<_>>(),
                Some(super::label(group)),
            )?;
            return Ok(Expr::when("flag", &cond, "1".into(), "0".into()).into());
        }
        records.sort_by_key(|it| std::cmp::Reverse(it.name().len()));
        let arm = |record: &&Directive| {
            Ok((
                compare(&subject, operator, &[record.name()], None)?,
                record.child("data").map_or("", |it| it.arg(0)).into(),
            ))
        };
        Ok(Expr::choice(
            super::label(group),
            records.iter().map(arm).collect::<Converted<_>>()?,
            Expr::default(),
        )
        .into())
    }

    /// The condition of an `if`.
    pub(super) fn condition(self, cx: &mut Context<'_>, text: &str) -> Cond {
        let (mut tokens, mut rest) = (Vec::new(), tcl::inner(text).trim_start());
        while !rest.is_empty() {
            let symbol = ["&&", "||", "==", "!=", "!", "(", ")", "\\\n"]
                .into_iter()
                .find(|it| rest.starts_with(it));
            let (token, tail) =
                rest.split_at(symbol.map_or_else(|| tcl::word_length(rest, "()&|=!"), str::len));
            tokens.extend((token != "\\\n").then_some(token));
            rest = tail.trim_start();
        }
        cx.spend(tokens.len().saturating_pow(2));
        if tokens.len() > 2_000 { bad_value(text).into() } else { self.expression(cx, &tokens, 0) }
    }

    fn expression(self, cx: &mut Context<'_>, tokens: &[&str], depth: usize) -> Cond {
        for (operators, is_any) in [("|| or", true), ("&& and", false)] {
            let mut level = 0;
            let operands: Vec<_> = tokens
                .split(|it| {
                    level += i32::from(*it == "(") - i32::from(*it == ")");
                    level == 0 && is_in(operators, it)
                })
                .collect();
            if operands.len() > 1 && depth < DEPTH_MAX {
                let list: Vec<_> =
                    operands.iter().map(|it| self.expression(cx, it, depth + 1)).collect();
                return if is_any { Cond::any(list) } else { Cond::all(list) };
            }
        }
        match *tokens {
            _ if depth >= DEPTH_MAX => bad_value(&tokens.join(" ")).into(),
            ["!" | "not", ref rest @ ..] => self.expression(cx, rest, depth + 1).not(),
            ["(", ref inner @ .., ")"] => self.expression(cx, inner, depth + 1),
            [value] => {
                let value = self.word(cx, value).value;
                value.is_set().and(&value.equals("0").not()).and(&value.equals("false").not())
            }
            [left, operator, right] | ["(", left, ")", operator, right] => {
                let subject = self.word(cx, left);
                let cond = self
                    .fixed(cx, right)
                    .and_then(|text| compare(&subject, operator, &[&text], None));
                cond.unwrap_or_else(Cond::from).negated_if(operator == "ne" || operator == "!=")
            }
            _ => unsupported(&tokens.join(" ")).into(),
        }
    }
}
