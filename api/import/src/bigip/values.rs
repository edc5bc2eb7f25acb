//! The values and conditions of iRules.

use super::cases::{given, is_disjoint, pruned};
use super::names::without_route_domain;
use super::{Objects, pools, target, tcl};
use crate::context::Context;
use crate::directive::{DEPTH_MAX, Directive, is_in, word};
use crate::networks::Networks;
use crate::note::{Converted, Note, bad_value};
use crate::policy::regex::{Regex, escape, from_glob};
use crate::policy::{Cond, Expr, Field, Pattern, Request};

/// Longer commands in brackets are not evaluated.
const COMMAND_MAX_BYTES: usize = 32 * 1024;
/// The records of the built-in data group `private_net`.
pub(super) const PRIVATE_NETWORKS: [&str; 3] = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"];

/// The variable with the name of the selected pool.
pub(super) const POOL: &str = "#pool";

/// A value, and whether it was converted to lowercase. Comparisons ignore case instead.
#[derive(Clone, Default)]
pub(super) struct Text {
    pub(super) value: Expr,
    pub(super) is_folded: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Evaluator<'e, 'a> {
    pub(super) objects: &'e Objects<'a>,
    pub(super) usage: &'e pools::Usage,
    pub(super) rule: &'a Directive,
    pub(super) request: &'e Request,
    /// Holds for all requests that are evaluated.
    pub(super) when: &'e Cond,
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

/// Whether a value is an address in one of the networks.
fn in_networks(value: &Expr, texts: &[&str], name: Option<&str>) -> Converted<Cond> {
    let networks = texts.iter().map(|it| without_route_domain(&it.replace(" mask ", "/")).0);
    let networks = Networks::parse(networks)?;
    Ok(if value.is(&Field::Client) {
        Cond::source(networks, name)
    } else {
        Cond::address_in(value, &networks)
    })
}

/// The network of the IPv4 addresses that match a pattern such as `10.1.*`.
fn network(pattern: &Pattern) -> Option<String> {
    match pattern {
        Pattern::Exact(address) => Some(address.clone()),
        Pattern::Prefix(start) if start.ends_with('.') => {
            let count = start.matches('.').count();
            Some(format!("{start}{}0/{}", "0.".repeat(3usize.checked_sub(count)?), 8 * count))
        }
        _ => None,
    }
}

/// Compares a value with fixed texts. The client's address is compared with networks.
pub(super) fn compare(
    subject: &Text,
    operator: &str,
    texts: &[&str],
    name: Option<&str>,
) -> Converted<Cond> {
    let Text { value, is_folded } = subject;
    if let ("<" | "<=" | ">" | ">=", [bound]) = (operator, texts) {
        let bound: u64 = crate::units::number(bound)?;
        let min = bound.saturating_add(is_in("<= >", operator).into());
        return Ok(value.at_least(min).negated_if(operator.starts_with('<')));
    }
    if value.is(&Field::Client) && is_in("eq equals == ne != matches", operator) {
        return in_networks(value, texts, name);
    }
    // A value in lowercase never matches a capital letter.
    let can_match = |it: &&&str| {
        !is_folded || operator == "matches_regex" || !it.contains(|c: char| c.is_ascii_uppercase())
    };
    let patterns = texts.iter().filter(can_match).map(|it| pattern(operator, it));
    let patterns = patterns
        .collect::<Converted<Vec<_>>>()
        .map_err(|why| value.unknown().cloned().unwrap_or(why))?;
    let networks = patterns.iter().map(network).collect::<Option<Vec<_>>>();
    if let Some(networks) =
        networks.filter(|_| value.is(&Field::Client)).and_then(|it| Networks::parse(it).ok())
    {
        return Ok(Cond::source(networks, name));
    }
    let is_prefix =
        patterns.iter().all(|it| matches!(it, Pattern::Prefix(it) if !it.contains('?')));
    let is_exact = patterns.iter().all(|it| matches!(it, Pattern::Exact(it) if !it.contains('?')));
    Ok(match target::split(value) {
        Some((path, _)) if is_prefix => pruned(&Cond::matches(&path, patterns, *is_folded)),
        Some((path, query)) if is_exact && !(path.is(&Field::Path) && query.is(&Field::Query)) => {
            let on_path = pruned(&Cond::matches(&path, patterns, *is_folded));
            on_path.and(&given(&query, &on_path).is_set().not())
        }
        _ => pruned(&Cond::matches(value, patterns, *is_folded)),
    })
}

fn flag(cond: &Cond) -> Expr {
    Expr::when("flag", cond, "1".into(), "0".into())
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
            let c: String = rest.chars().take(1).map(tcl::unescaped).collect();
            return (Expr::from(c.as_str()).into(), 1 + c.len());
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
            if length == 0 {
                return (Expr::from("$").into(), 1);
            }
            let name = tcl::inner(&rest[..length]);
            let value = self
                .request
                .variables
                .get(name)
                .map_or_else(|| unsupported(&format!("${name}")).into(), |it| given(it, self.when));
            cx.spend(value.size());
            return (
                Text { value, is_folded: self.request.variables.contains_key(&folded_key(name)) },
                1 + length,
            );
        }
        let Some(length) = tcl::braced_length(text).filter(|it| *it < COMMAND_MAX_BYTES) else {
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

    pub(super) fn fixed(self, cx: &mut Context<'_>, word: &str) -> Converted<String> {
        let value = self.word(cx, word).value;
        value
            .constant()
            .map(str::to_owned)
            .ok_or_else(|| value.unknown().cloned().unwrap_or_else(|| unsupported(word)))
    }

    fn command(self, cx: &mut Context<'_>, words: &[String]) -> Converted<Text> {
        let (request, last) = (self.request, words.last().map_or("", String::as_str));
        let current = |value| given(value, self.when);
        cx.spend(request.path.size() + request.query.size());
        let value = match (word(words, 0), word(words, 1), words.len()) {
            ("IP::client_addr" | "IP::remote_addr", _, 1) => Field::Client.into(),
            ("SSL::mode", _, 1) | ("PROFILE::exists", "clientssl", 2) => {
                flag(&Cond::Const(request.is_tls()))
            }
            ("SSL::cert", "count", 2) => {
                flag(&Expr::from(Field::Certificate("fingerprint")).matches(Pattern::Present))
            }
            ("TCP::local_port", ..) => request.port.clone(),
            ("string", ..) => return self.string(cx, words),
            ("getfield", _, 4)
                if tcl::inner(&words[2]) == "%"
                    && last == "1"
                    && self.word(cx, &words[1]).value.is(&Field::Client) =>
            {
                Field::Client.into()
            }
            ("getfield", _, 4)
                if self.fixed(cx, &words[2])? == ":"
                    && last == "1"
                    && self.word(cx, &words[1]).value == request.header("host") =>
            {
                Field::Host.into()
            }
            ("LB::server", "pool", 2) => {
                request.variables.get(POOL).map(current).unwrap_or_default()
            }
            ("active_members", _, 2) => {
                let name = self.word(cx, last).value;
                self.active_members(cx, &name)?
            }
            ("list", ..) => {
                let items = words[1..].iter().map(|it| Ok(format!("{{{}}}", self.fixed(cx, it)?)));
                items.collect::<Converted<Vec<_>>>()?.join(" ").as_str().into()
            }
            ("regexp", _, 3) | ("regexp", "-nocase" | "--", 4) => {
                let flags = if words[1] == "-nocase" { "(?i)" } else { "" };
                let pattern = flags.to_owned() + &self.fixed(cx, &words[words.len() - 2])?;
                flag(&compare(&self.word(cx, last), "matches_regex", &[&pattern], None)?)
            }
            ("URI::basename" | "URI::path", _, 2) => {
                let Text { value, is_folded } = self.word(cx, last);
                let path = target::split(&value).map_or(value, |it| it.0);
                let pattern = if words[0] == "URI::path" { "^(.*/)" } else { "([^/]*)$" };
                return Ok(Text { value: path.capture(pattern, 1), is_folded });
            }
            ("IP::addr", _, 6) if words[2] == "mask" => {
                let network = format!("{}/{}", self.fixed(cx, last)?, self.fixed(cx, &words[3])?);
                flag(&in_networks(&self.word(cx, &words[1]).value, &[&network], None)?)
            }
            ("IP::addr", _, 4) => flag(&self.address(cx, &words[1], last)?),
            ("class", "match", 5..) | ("class", "lookup", 4) | ("matchclass", _, 4) => {
                return self.class_match(cx, words);
            }
            (name, ..) if self.is_response => {
                return Err(note!(
                    "Rules cannot test or copy `{}` in a response. Use a Lua script (docs/scripts.md).",
                    name
                ));
            }
            ("HTTP::uri", _, 1) => {
                let mut now = Request::new(false, &serde_json::Value::Null);
                (now.path, now.query) = (current(&request.path), current(&request.query));
                return Ok(self.target(now.target()));
            }
            ("HTTP::path", _, 1) => return Ok(self.target(current(&request.path))),
            ("HTTP::query", _, 1) => current(&request.seen(current(&request.query))),
            // No rule follows a response.
            ("HTTP::has_responded", _, 1) => "0".into(),
            ("HTTP::host", _, 1) => request.header("host"),
            ("HTTP::method", _, 1) => Field::Method.into(),
            ("HTTP::header", "exists", 3) => {
                flag(&request.header(&self.fixed(cx, last)?).matches(Pattern::Present))
            }
            ("HTTP::header", _, 2) | ("HTTP::header", "value", 3) => {
                request.header(&self.fixed(cx, last)?)
            }
            ("HTTP::cookie", "exists", 3) => {
                flag(&request.cookie(&self.fixed(cx, last)?).matches(Pattern::Present))
            }
            ("HTTP::cookie", _, 2) | ("HTTP::cookie", "value", 3) => {
                request.cookie(&self.fixed(cx, last)?)
            }
            ("URI::query", "[HTTP::uri]", 3) => request.parameter(&self.fixed(cx, last)?),
            _ => return Err(unsupported(&words.join(" "))),
        };
        Ok(value.into())
    }

    fn target(self, value: Expr) -> Text {
        let is_folded = self.request.variables.contains_key(&folded_key("HTTP::path"));
        Text { value: given(&self.request.seen(value), self.when), is_folded }
    }

    fn string(self, cx: &mut Context<'_>, words: &[String]) -> Converted<Text> {
        let last = word(words, words.len() - 1);
        let value = match (word(words, 1), word(words, 2), words.len()) {
            ("tolower", _, 3) => return Ok(Text { is_folded: true, ..self.word(cx, last) }),
            ("match", glob, 4) => flag(&compare(
                &self.word(cx, last),
                "matches_glob",
                &[&self.fixed(cx, glob)?],
                None,
            )?),
            ("match", "-nocase", 5) => {
                let subject = Text { is_folded: true, ..self.word(cx, last) };
                let glob = self.fixed(cx, &words[3])?.to_ascii_lowercase();
                flag(&compare(&subject, "matches_glob", &[&glob], None)?)
            }
            ("equal", _, 4) | ("equal", "-nocase", 5) => {
                let (mut subject, mut other) =
                    (self.word(cx, &words[words.len() - 2]), self.word(cx, last));
                if subject.value.constant().is_some() {
                    std::mem::swap(&mut subject, &mut other);
                }
                let text = other.value.constant().ok_or_else(|| unsupported("string equal"))?;
                subject.is_folded |= words.len() == 5;
                let text =
                    if words.len() == 5 { text.to_ascii_lowercase() } else { text.to_owned() };
                flag(&compare(&subject, "eq", &[&text], None)?)
            }
            ("range", value, 5) if last == "end" => {
                let skipped: u8 = crate::units::number(&self.fixed(cx, &words[3])?)?;
                let pattern = format!("^.{{{skipped}}}(.*)$");
                target::map_path(&self.word(cx, value).exact(), |it| it.capture(&pattern, 1))
            }
            ("map", pairs, 4) => {
                let pairs = self.fixed(cx, pairs)?;
                let pairs = tcl::commands(&pairs).concat();
                let [from, to] = pairs[..] else { return Err(unsupported("string map")) };
                let (from, to) = (&*tcl::element(from.1), &*tcl::element(to.1));
                let subject = self.word(cx, last).exact();
                if target::split(&subject).is_some()
                    && (from.contains(['?', '=']) || to.contains('?'))
                {
                    return Err(unsupported("string map"));
                }
                target::map_path(&subject, |it| {
                    match is_disjoint(
                        self.when,
                        &it.matches(Pattern::Prefix(from.to_owned())).not(),
                    ) {
                        true => Expr::concat([to.into(), it.after(from)]),
                        false => it.substitute(&escape(from), |_| to.into()),
                    }
                })
            }
            (name, ..) => return Err(unsupported(&format!("string {name}"))),
        };
        Ok(value.into())
    }

    /// The number of available members of the pool with this name.
    pub(super) fn active_members(self, cx: &mut Context<'_>, name: &Expr) -> Converted<Expr> {
        let mut arms = Vec::new();
        for (cond, name) in name.cases(256).ok_or_else(|| unsupported("active_members"))? {
            let count = match name.constant().ok_or_else(|| unsupported("active_members"))? {
                "" => "0".into(),
                name => {
                    let pool = self.objects.find("pool", name, self.rule)?;
                    let members = pool.child("members").map_or(&[][..], Directive::children);
                    let has_names = members.iter().any(|it| it.child("fqdn").is_some());
                    let name = pools::add(cx, self.objects, pool, self.usage);
                    Expr::available_members(&name, if has_names { 256 } else { members.len() })
                }
            };
            arms.push((cond, count));
        }
        Ok(Expr::choice("members", arms, Expr::default()))
    }

    /// `IP::addr LEFT equals RIGHT`. Either side can be the network, and either can have the mask.
    fn address(self, cx: &mut Context<'_>, left: &str, right: &str) -> Converted<Cond> {
        let is_swapped = self.fixed(cx, left).is_ok();
        let (address, network) = if is_swapped { (right, left) } else { (left, right) };
        let (address, mask) =
            address.split_at(address.rfind("]/").map_or(address.len(), |it| it + 1));
        in_networks(&self.word(cx, address).value, &[&(self.fixed(cx, network)? + mask)], None)
    }

    /// `class match VALUE OPERATOR GROUP`. With `-value` or `lookup`, the result is the data of the longest match.
    fn class_match(self, cx: &mut Context<'_>, words: &[String]) -> Converted<Text> {
        let [first, second, name] = words.last_chunk().ok_or_else(|| bad_value("class"))?;
        let is_lookup = words[1] == "lookup";
        let (subject, operator) = if is_lookup { (second, "equals") } else { (first, &**second) };
        let name = tcl::inner(name).trim_start_matches("$::");
        let name = &self.fixed(cx, name)?;
        let subject = self.word(cx, subject);
        let group = match self.objects.find("data-group", name, self.rule) {
            Err(_) if super::short(name) == "private_net" => {
                return Ok(flag(&in_networks(&subject.value, &PRIVATE_NETWORKS, None)?).into());
            }
            Err(_) if super::short(name) == "images" => {
                return Ok(
                    flag(&compare(&subject, operator, &[".bmp", ".gif", ".jpg"], None)?).into()
                );
            }
            group => group?,
        };
        let mut records = super::records(cx, self.objects, group)?;
        cx.spend(records.len() * (10 + subject.value.size()));
        cx.mark_all(group, crate::Outcome::Converted, None);
        let has_addresses = group.child("type").is_some_and(|it| it.arg(0) == "ip");
        let test = |keys: &[&str], name| match has_addresses {
            true => in_networks(&subject.value, keys, name),
            false => compare(&subject, operator, keys, name),
        };
        if !is_lookup && !words.iter().any(|it| it == "-value") {
            let keys: Vec<_> = records.iter().map(|it| &*it.0).collect();
            return Ok(flag(&test(&keys, Some(super::label(group)))?).into());
        }
        let length = |key: &str| match has_addresses {
            true => crate::networks::network(key).map_or(0, |it| it.prefix_length().into()),
            false => key.len(),
        };
        records.sort_by_key(|it| std::cmp::Reverse(length(&it.0)));
        let arms =
            records.iter().map(|(key, data)| Ok((test(&[key], None)?, data.as_str().into())));
        Ok(Expr::choice(super::label(group), arms.collect::<Converted<_>>()?, Expr::default())
            .into())
    }

    /// The condition of an `if`.
    pub(super) fn condition(self, cx: &mut Context<'_>, text: &str) -> Cond {
        let (mut tokens, mut rest) = (Vec::new(), tcl::inner(text).trim_start());
        while !rest.is_empty() {
            let symbol = ["&&", "||", "==", "!=", ">=", "<=", "<", ">", "!", "(", ")", "\\\n"]
                .into_iter()
                .find(|it| rest.starts_with(it));
            let (token, tail) =
                rest.split_at(symbol.map_or_else(|| tcl::word_length(rest, "()&|=!<>"), str::len));
            tokens.extend((token != "\\\n").then_some(token));
            rest = tail.trim_start();
        }
        cx.spend(tokens.len().min(2_000).pow(2));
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
            [left, operator @ ("<" | "<=" | ">" | ">="), right]
                if left.starts_with("[string length ") =>
            {
                let subject = self
                    .word(cx, left["[string length ".len()..].strip_suffix(']').unwrap_or(left))
                    .value;
                let min = self.fixed(cx, right).and_then(|it| crate::units::number::<u16>(&it));
                let pattern = min.and_then(|it| {
                    Regex::from_pcre(
                        &format!("^.{{{}}}", u32::from(it) + u32::from(is_in("<= >", operator))),
                        false,
                    )
                });
                pattern
                    .map_or_else(Cond::from, |it| subject.matches_regex(&it.pattern))
                    .negated_if(operator.starts_with('<'))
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
