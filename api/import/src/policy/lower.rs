//! Turns conditions and values into those of a policy.

use serde_json::{Value, json};

use super::cond::{Cond, Pattern};
use super::expr::{Expr, Field, Part};
use super::rules::{Rules, Step};
use super::{paths, regex};
use crate::Product;
use crate::context::{Context, has_marker};
use crate::note::Converted;

/// Within the limits of a policy, with room for what is added around them.
const NESTING_MAX_DEPTH: usize = 5;
const LIST_MAX_COUNT: usize = 48;
const REGEX_MAX_BYTES: usize = 900;
const NAME_LIST_MAX_COUNT: usize = 1_000;
/// Longer lists of networks become regions.
const INLINE_NETWORK_MAX_COUNT: usize = 32;

impl Rules {
    /// The JSON of a condition without unknown parts.
    pub(super) fn condition(&mut self, cx: &mut Context<'_>, step: &Step, cond: &Cond) -> Value {
        self.nested(cx, step, cond, 0)
    }

    fn nested(&mut self, cx: &mut Context<'_>, step: &Step, cond: &Cond, depth: usize) -> Value {
        let is_leaf = !matches!(cond, Cond::All(_) | Cond::Any(_) | Cond::Not(_));
        if depth >= NESTING_MAX_DEPTH && !is_leaf {
            return self.flag(cx, step, cond);
        }
        match cond {
            Cond::Any(list) if list.len() > LIST_MAX_COUNT => self.flag(cx, step, cond),
            Cond::All(list) if list.len() > LIST_MAX_COUNT => {
                let any = Cond::any(list.iter().map(Cond::not));
                json!({ "not": self.flag(cx, step, &any) })
            }
            Cond::All(list) | Cond::Any(list) => {
                let mut list: Vec<_> =
                    list.iter().map(|it| self.nested(cx, step, it, depth + 1)).collect();
                list.dedup();
                json!({ if matches!(cond, Cond::All(_)) { "all" } else { "any" }: list })
            }
            Cond::Not(inner) => json!({ "not": self.nested(cx, step, inner, depth + 1) }),
            Cond::Match { subject, patterns, ignore_case } => {
                let mut list = self.matches(cx, step, subject, patterns, *ignore_case);
                match list.len() {
                    1 => list.remove(0),
                    0..=LIST_MAX_COUNT => json!({ "any": list }),
                    _ => self.any_in_rules(cx, step, &list),
                }
            }
            Cond::Source { networks, name } => {
                let cidrs = networks.cidrs();
                if name.is_none() && cidrs.len() <= INLINE_NETWORK_MAX_COUNT {
                    return json!({ "source": cidrs });
                }
                let name = name.as_deref().unwrap_or(&step.name);
                json!({ "region": [cx.add_described("regions", name, step.id, "", json!({ "cidrs": cidrs }))] })
            }
            Cond::HeaderCount(name, count) => json!({ "header": { "name": name, "count": count } }),
            Cond::PoolDown(pool, min) => {
                json!({ "pool_down": { "pool": **pool, "min_members": (*min > 1).then_some(min) } })
            }
            Cond::Const(true) => json!({ "all": [] }),
            // An HTTP request starts with neither a TLS handshake nor silence.
            Cond::Const(false) | Cond::Stream(_) | Cond::Unknown(_) => json!({ "any": [] }),
        }
    }

    /// Evaluates a large condition in rules of its own, which set a variable.
    fn flag(&mut self, cx: &mut Context<'_>, step: &Step, cond: &Cond) -> Value {
        let known = self.flags.get(cond).cloned();
        let name = known.unwrap_or_else(|| {
            let name = self.variable_name("matched");
            for chunk in cond.alternatives().chunks(LIST_MAX_COUNT) {
                let step = Step::new(step.id, &name, &Cond::any(chunk.iter().cloned()));
                self.push(cx, &step, json!({ "variables": [{ "name": name, "value": "1" }] }));
            }
            self.flags.insert(cond.clone(), name.clone());
            name
        });
        json!({ "variable": { "name": name } })
    }

    /// Tests a long list of conditions in rules of their own, which set a variable.
    fn any_in_rules(&mut self, cx: &mut Context<'_>, step: &Step, list: &[Value]) -> Value {
        let name = self.variable_name("matched");
        for chunk in list.chunks(LIST_MAX_COUNT) {
            let body = json!({ "variables": [{ "name": name, "value": "1" }] });
            self.add(
                cx,
                Step::new(step.id, &name, &Cond::TRUE),
                Some(json!({ "any": chunk })),
                body,
            );
        }
        json!({ "variable": { "name": name } })
    }

    /// Conditions of which one must match.
    fn matches(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        subject: &Expr,
        patterns: &[Pattern],
        ignore_case: bool,
    ) -> Vec<Value> {
        if let Some((key, names)) = name_list(subject, patterns) {
            return names.chunks(NAME_LIST_MAX_COUNT).map(|chunk| json!({ key: chunk })).collect();
        }
        if let Some(sent) = paths::unnormalized(cx.product, subject, patterns) {
            return self.matches(cx, step, &sent, patterns, ignore_case);
        }
        let is_target = subject.parts() == [Field::Path, Field::QuerySuffix].map(Part::Field);
        if is_target || subject.is(&Field::Path) {
            let is_decoded = cx.product == Product::Nginx && !is_target;
            let patterns: Vec<_> = patterns.iter().map(|it| encoded(it, is_decoded)).collect();
            let plain =
                patterns.iter().map(|it| plain_path(it, ignore_case).filter(|_| !is_target));
            let plain = plain.collect::<Option<Vec<_>>>().filter(|it| it.len() <= 8);
            let key = if is_target { "uri" } else { "path" };
            let regexes = regexes(&patterns, ignore_case).into_iter();
            return plain
                .unwrap_or_else(|| regexes.map(|it| json!({ key: { "regex": it } })).collect());
        }
        let is_decoded = cx.product == Product::Nginx
            && subject.contains(&|it| *it == Part::Field(Field::Path))
            && !subject.contains(&Part::is_query);
        let patterns: &[_] = &patterns
            .iter()
            .map(|it| if is_decoded { encoded(it, true) } else { it.clone() })
            .collect::<Vec<_>>();
        let (key, field) = match subject.field() {
            Some(Field::Header(name)) if name != "host" => ("header", json!({ "name": name })),
            Some(Field::Cookie(name)) => ("cookie", json!({ "name": name })),
            Some(Field::Parameter(name)) => ("query", json!({ "name": name })),
            Some(Field::Certificate(field)) => ("client_certificate", json!({ "field": field })),
            _ => ("variable", json!({ "name": self.variable(cx, step, subject) })),
        };
        let with = |test: &str, value: &str| {
            let mut field = field.clone();
            field[test] = json!(value);
            json!({ key: field })
        };
        match patterns {
            [Pattern::Present] => vec![json!({ key: field })],
            [Pattern::NotEmpty] if key == "variable" => vec![json!({ key: field })],
            [Pattern::Exact(text)] if !ignore_case => vec![with("equals", text)],
            [Pattern::Prefix(text)] if !ignore_case => vec![with("prefix", text)],
            _ => regexes(patterns, ignore_case).iter().map(|it| with("regex", it)).collect(),
        }
    }

    /// A template with the value. The groups of `own`, a pattern on the path, are available as `$1` and so on.
    pub(crate) fn template(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        value: &Expr,
        own: Option<&str>,
    ) -> Converted<String> {
        cx.spend(value.size());
        match value.unknown() {
            Some(why) => Err(why.clone()),
            None => Ok(self.known_template(cx, step, value, own)),
        }
    }

    fn known_template(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        value: &Expr,
        own: Option<&str>,
    ) -> String {
        let piece = |part: &Part| match part {
            Part::Literal(text) => text.replace('$', "$$"),
            Part::Field(field) if *field != Field::QuerySuffix => {
                format!("${{{}}}", field_name(field))
            }
            Part::Capture { of, pattern, group }
                if own == Some(pattern) && of.is(&Field::Path) && *group < 10 =>
            {
                format!("${group}")
            }
            _ => format!("${{var.{}}}", self.variable(cx, step, &Expr::new([part.clone()]))),
        };
        value.parts().iter().map(piece).collect()
    }

    /// The name of a variable with the value, which must be known.
    pub(crate) fn variable(&mut self, cx: &mut Context<'_>, step: &Step, value: &Expr) -> String {
        let part = match value.parts() {
            [Part::Field(Field::QuerySuffix)] => {
                return self.variable(cx, step, &value.with_explicit_query());
            }
            [part] => part.clone(),
            _ => Part::Choice { name: "value".into(), arms: [].into(), otherwise: value.clone() },
        };
        if !cx.spend(value.size()) {
            return String::new();
        }
        if let Some(name) = self.values.get(&part) {
            return name.clone();
        }
        let name = self.variable_name(&match &part {
            Part::Choice { name, .. } => name.to_string(),
            Part::Field(field) => field_name(field),
            Part::Capture { of, .. } if of.is(&Field::Url) => "sent_path".to_owned(),
            Part::Quotient { .. } => "quotient".to_owned(),
            _ => "part".to_owned(),
        });
        let mut assign = |when: &Cond, value: &Expr, mut assignment: Value| {
            assignment["name"] = json!(name);
            assignment["value"] = json!(self.known_template(cx, step, value, None));
            let step = Step::new(step.id, &format!("set-{name}"), when);
            self.push(cx, &step, json!({ "variables": [assignment] }));
        };
        match &part {
            Part::Capture { of, pattern, group } => {
                assign(&Cond::TRUE, of, json!({ "extract": regex::only_group(pattern, *group) }));
            }
            Part::Quotient { of, divisor } => {
                assign(&Cond::TRUE, of, json!({ "divide_by": divisor }));
            }
            Part::Choice { arms, otherwise, .. } => {
                if !otherwise.parts().is_empty() {
                    assign(&Cond::TRUE, otherwise, json!({}));
                }
                // The last assignment counts.
                arms.iter().rev().for_each(|(when, then)| assign(when, then, json!({})));
            }
            _ => assign(&Cond::TRUE, value, json!({})),
        }
        self.values.insert(part, name.clone());
        name
    }

    /// A part of a rate limit's key.
    pub(crate) fn key_part(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        value: &Expr,
    ) -> Converted<Value> {
        Ok(match (value.unknown(), value.field()) {
            (Some(why), _) => return Err(why.clone()),
            (_, Some(Field::Client)) => json!("address"),
            (_, Some(Field::Host)) => json!("host"),
            (_, Some(Field::Path)) => json!("path"),
            (_, Some(Field::Header(name))) if name == "host" => json!("host"),
            (_, Some(Field::Header(name))) => json!({ "header": name }),
            (_, Some(Field::Cookie(name))) => json!({ "cookie": name }),
            _ => json!({ "variable": self.variable(cx, step, value) }),
        })
    }

    fn variable_name(&mut self, wanted: &str) -> String {
        let plain =
            wanted.chars().take(48).map(|c| if c.is_ascii_alphanumeric() { c } else { '_' });
        self.variable_names.unique(&plain.collect::<String>().to_ascii_lowercase())
    }
}

fn field_name(field: &Field) -> String {
    let name = match field {
        Field::Certificate(name) => return format!("client_certificate.{name}"),
        Field::Cookie(name) => return format!("cookie.{name}"),
        Field::Header(name) => return format!("header.{name}"),
        Field::Parameter(name) => return format!("query.{name}"),
        Field::Client => "client_address",
        Field::Date => "date",
        Field::ForwardedFor => "forwarded_for",
        Field::Host => "host",
        Field::Method => "method",
        Field::Path => "path",
        Field::Peer => "peer_address",
        Field::Port => "port",
        Field::Query | Field::QuerySuffix => "query",
        Field::RequestId => "request_id",
        Field::Sni => "sni",
        Field::Url => "url",
    };
    name.to_owned()
}

/// The patterns as a list of hosts, methods or ports.
fn name_list(subject: &Expr, patterns: &[Pattern]) -> Option<(&'static str, Vec<Value>)> {
    let key = match subject.field()? {
        Field::Host => "host",
        Field::Header(name) if name == "host" => "host",
        Field::Sni => "sni",
        Field::Method => "method",
        Field::Port => "port",
        _ => return None,
    };
    let name = |pattern: &Pattern| match (key, pattern) {
        ("port", Pattern::Exact(port)) => port.parse::<u16>().ok().map(Value::from),
        ("method", Pattern::Exact(method)) => Some(json!(method)),
        ("host" | "sni", _) => server_name(pattern).map(Value::from),
        _ => None,
    };
    Some((key, patterns.iter().map(name).collect::<Option<_>>()?))
}

/// A pattern as `example.com` or `*.example.com`.
pub(crate) fn server_name(pattern: &Pattern) -> Option<String> {
    let (wildcard, name) = match pattern {
        Pattern::Exact(name) => ("", name.as_str()),
        Pattern::Suffix(suffix) => ("*.", suffix.strip_prefix('.')?),
        _ => return None,
    };
    let is_label = |label: &str| {
        let is_plain = label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_');
        (1..64).contains(&label.len()) && is_plain || has_marker(label)
    };
    name.split('.').all(is_label).then(|| format!("{wildcard}{}", name.to_ascii_lowercase()))
}

/// A pattern as `exact` or `prefix`.
fn plain_path(pattern: &Pattern, ignore_case: bool) -> Option<Value> {
    let (key, path) = match pattern {
        Pattern::Exact(path) if !ignore_case => ("exact", path),
        Pattern::Segments(path) => {
            (if ignore_case { "prefix_ignore_case" } else { "prefix" }, path)
        }
        _ => return None,
    };
    is_plain_path(path).then(|| json!({ "path": { key: path } }))
}

pub(super) fn is_plain_path(path: &str) -> bool {
    path.starts_with('/')
        && !["//", "/./", "/../"].iter().any(|it| format!("{path}x").contains(it))
        && path.bytes().all(|b| b.is_ascii_alphanumeric() || b"/-._~@:".contains(&b))
}

/// Percent-encodes what a normalized path cannot contain.
pub(super) fn encode_path(text: &str, reserved: &str) -> String {
    let encode = |c: char| match c {
        _ if c.is_ascii_graphic() && !reserved.contains(c) || has_marker(&c.to_string()) => {
            c.to_string()
        }
        _ => paths::encoded(c),
    };
    text.chars().map(encode).collect()
}

fn encoded(pattern: &Pattern, is_decoded: bool) -> Pattern {
    let is_regex = match pattern {
        Pattern::Exact(text) | Pattern::Prefix(text) | Pattern::Segments(text) => {
            paths::is_ambiguous(text)
        }
        other => matches!(other, Pattern::Regex(_)),
    };
    if is_decoded && is_regex {
        return Pattern::Regex(paths::for_encoded_path(&pattern.regex()));
    }
    let mut pattern = pattern.clone();
    if let Pattern::Exact(text)
    | Pattern::Prefix(text)
    | Pattern::Segments(text)
    | Pattern::Suffix(text)
    | Pattern::Contains(text) = &mut pattern
    {
        *text = encode_path(text, "");
    }
    pattern
}

/// Joins the patterns into as few regular expressions as fit the limit.
fn regexes(patterns: &[Pattern], ignore_case: bool) -> Vec<String> {
    let flags = if ignore_case { "(?i)" } else { "" };
    let (mut list, mut open) = (Vec::<String>::new(), false);
    for mut regex in patterns.iter().map(Pattern::regex) {
        if let Some(body) = regex.strip_prefix("(?i)").filter(|_| patterns.len() > 1) {
            regex = format!("(?i:{body})");
        }
        let has_flags = regex.contains("(?i)");
        match list.last_mut() {
            Some(last) if open && !has_flags && last.len() + regex.len() < REGEX_MAX_BYTES => {
                last.extend(["|", &regex]);
            }
            _ => list.push(format!("{flags}{regex}")),
        }
        open = !has_flags;
    }
    list
}
