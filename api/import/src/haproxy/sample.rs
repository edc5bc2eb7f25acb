//! Sample fetches, converters and log-format strings.

use super::{Config, Proxy, backend};
use crate::context::Context;
use crate::networks::Networks;
use crate::note::{Converted, Note, no_equivalent};
use crate::policy::regex::{Regex, escape};
use crate::policy::{Cond, Expr, Field, Part, Pattern, Request, without_query};
use crate::units::number;

/// What a sample expression is evaluated in.
#[derive(Clone, Copy)]
pub(super) struct Scope<'s, 'a> {
    pub(super) config: &'s Config<'a>,
    /// The section whose ACLs apply.
    pub(super) proxy: &'s Proxy<'a>,
    pub(super) request: &'s Request,
    pub(super) is_response: bool,
}

/// A fetch or converter with its arguments.
pub(super) struct Call {
    pub(super) name: String,
    pub(super) args: Vec<String>,
}

impl Call {
    pub(super) fn arg(&self, index: usize) -> &str {
        crate::directive::word(&self.args, index)
    }
}

/// Splits `fetch(a,b),converter(c)`. The result has at least one call.
pub(super) fn calls(text: &str) -> Vec<Call> {
    let mut calls = Vec::new();
    let mut call = Call { name: String::new(), args: Vec::new() };
    let (mut is_open, mut quote) = (false, None);
    for c in text.chars() {
        match (c, call.args.last_mut().filter(|_| is_open)) {
            ('"' | '\'', Some(_)) if quote.is_none_or(|it| it == c) => quote = quote.xor(Some(c)),
            (_, Some(argument)) if quote.is_some() => argument.push(c),
            ('(', None) | (',', Some(_)) => {
                is_open = true;
                call.args.push(String::new());
            }
            (')', Some(_)) => is_open = false,
            (_, Some(argument)) => argument.push(c),
            (',', None) => calls
                .push(std::mem::replace(&mut call, Call { name: String::new(), args: Vec::new() })),
            (_, None) => call.name.push(c),
        }
    }
    calls.push(call);
    calls
}

pub(super) fn unsupported(name: &str) -> Note {
    match name {
        _ if name.starts_with("lua.") => crate::note::code(),
        "lower" | "upper" => {
            note!("Rules can ignore case when they compare a value, but cannot change its case.")
        }
        _ => note!("Rules cannot compute `{}`. Use a Lua script (docs/scripts.md).", name),
    }
}

/// The lines of a pattern or map file.
pub(super) fn entries(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// The pattern for a match method such as `beg`.
pub(super) fn pattern(method: &str, text: &str) -> Converted<Pattern> {
    let text = text.to_owned();
    Ok(match method {
        "str" | "int" => Pattern::Exact(text),
        "beg" => Pattern::Prefix(text),
        "end" => Pattern::Suffix(text),
        "sub" => Pattern::Contains(text),
        "reg" => Pattern::Regex(Regex::from_pcre(&text, false)?.pattern),
        "dir" => {
            Pattern::Regex(format!("(?:^|[/?]){}(?:[/?]|$)", escape(text.trim_matches(['/', '?']))))
        }
        "dom" => Pattern::Regex(format!(
            "(?:^|[/?.:]){}(?:[/?.:]|$)",
            escape(text.trim_matches(['/', '?', '.', ':']))
        )),
        _ => return Err(no_equivalent(&format!("-m {method}"))),
    })
}

/// The client's address, which `set-src` can change.
pub(super) fn client(request: &Request) -> Expr {
    request.variables.get("src").cloned().unwrap_or_else(|| Field::Client.into())
}

/// Whether the value is an address in the networks. A list with a name can become a region.
pub(super) fn address_in(value: &Expr, networks: &Networks, name: Option<&str>) -> Cond {
    let test = |value: &Expr| match value.unknown() {
        Some(why) => why.clone().into(),
        None if value.is(&Field::Client) => Cond::source(networks.clone(), name),
        None => Cond::address_in(value, networks),
    };
    let mut cases = value.cases(16).unwrap_or_else(|| vec![(Cond::TRUE, value.clone())]);
    let last = cases.pop().map_or(Cond::FALSE, |it| test(&it.1));
    Cond::select(cases.into_iter().map(|(when, value)| (when, test(&value))), last)
}

/// One of a header's comma-separated values: by default the last.
fn header_value(request: &Request, call: &Call) -> Expr {
    let header = request.header(call.arg(0));
    let value = r"\s*([^,]*?)\s*";
    match call.arg(1).parse::<i8>().unwrap_or(-1) {
        index if index.unsigned_abs() <= 1 && super::strings::is_single(call.arg(0)) => header,
        index @ 1.. => header.capture(&format!("^(?:[^,]*,){{{}}}{value}(?:,|$)", index - 1), 1),
        -1 | 0 => header.capture(&format!("(?:^|,){value}$"), 1),
        index => header.capture(&format!("(?:^|,){value}(?:,[^,]*){{{}}}$", -(index + 1)), 1),
    }
}

impl Scope<'_, '_> {
    /// The value of a sample expression.
    pub(super) fn sample(self, cx: &mut Context<'_>, text: &str) -> Expr {
        let calls = calls(text);
        let (value, is_lowercase) = self.evaluate(cx, &calls);
        let is_host = value.is(&Field::Header("host".to_owned()));
        if is_lowercase && !is_host { unsupported("lower").into() } else { value }
    }

    /// The value without case conversions, and whether there was one. A comparison can ignore case instead.
    pub(super) fn evaluate(self, cx: &mut Context<'_>, calls: &[Call]) -> (Expr, bool) {
        let mut is_folded = false;
        let mut value = match calls[0].name.as_str() {
            "nbsrv" | "srv_is_up" => self.available_servers(cx, &calls[0]),
            _ => self.fetch(&calls[0]),
        };
        for call in calls[1..].iter().take_while(|_| cx.spend(50)).collect::<Vec<_>>() {
            if call.name == "lower" || call.name == "upper" {
                is_folded = !value.is(&Field::Host) && !value.is(&Field::Sni);
            } else {
                value = self.convert(cx, call, &value, is_folded).unwrap_or_else(Expr::from);
                is_folded &= !call.name.starts_with("map") && !value.is(&Field::Host);
            }
        }
        (value, is_folded)
    }

    /// `nbsrv`, or `srv_is_up` for the only server of a backend.
    fn available_servers(self, cx: &mut Context<'_>, call: &Call) -> Expr {
        let name = match call.name.as_str() {
            "nbsrv" => call.arg(0),
            _ => call.arg(0).rsplit_once('/').map_or("", |it| it.0),
        };
        let backend = if name.is_empty() { Some(self.proxy) } else { self.config.backend(name) };
        let Some(backend) = backend else { return crate::note::undefined(name).into() };
        let servers = backend::servers(cx, backend);
        let count = match (backend.last("server-template"), servers.len()) {
            (_, 0) => return "0".into(),
            (None, 1) => 1,
            _ if call.name != "nbsrv" => return unsupported(&call.name).into(),
            (None, count) => count,
            (Some(_), _) => 256,
        };
        for server in servers.iter().filter(|it| it.has("backup")) {
            cx.differs(
                server.line.id,
                note!("Backup servers count as available, even while other servers are up."),
            );
        }
        let pool = backend::pool(cx, self.config, backend, backend.is_http(), "");
        Expr::available_members(&pool, count)
    }

    fn fetch(self, call: &Call) -> Expr {
        let request = self.request;
        let name =
            call.name.strip_prefix("req.").or(call.name.strip_prefix("req_")).unwrap_or(&call.name);
        let variable = |name: &str| request.variables.get(name).cloned();
        match name {
            "str" | "int" | "ipv4" => call.arg(0).into(),
            "bool" => if ["true", "1"].contains(&call.arg(0)) { "1" } else { "0" }.into(),
            "src" => client(request),
            "dst_port" => request.port.clone(),
            "ssl_fc" => if request.is_tls() { "1" } else { "0" }.into(),
            "ssl_fc_sni" if !request.is_tls() => "".into(),
            "ssl_sni" | "ssl_fc_sni" => Field::Sni.into(),
            "ssl_c_s_dn" if call.arg(0).eq_ignore_ascii_case("cn") => {
                Field::Certificate("common_name").into()
            }
            "ssl_c_used" => Expr::when(
                "certificate",
                &Expr::from(Field::Certificate("fingerprint")).is_set(),
                "1".into(),
                "0".into(),
            ),
            // A certificate that fails verification ends the handshake.
            "ssl_c_verify" => "0".into(),
            "unique-id" | "uuid" => Field::RequestId.into(),
            "var" if call.arg(0).starts_with("proc.") => unsupported(call.arg(0)).into(),
            "var" => {
                let value = variable(call.arg(0)).unwrap_or_default();
                if call.args.len() > 1 {
                    Expr::when(call.arg(0), &value.is_set(), value.clone(), call.arg(1).into())
                } else {
                    value
                }
            }
            "capture.req.hdr" => variable(&format!("capture.{}", call.arg(0))).unwrap_or_default(),
            "capture.req.uri" => Expr::concat([Field::Path.into(), Field::QuerySuffix.into()]),
            "capture.req.method" | "method" => Field::Method.into(),
            _ if self.is_response => note!(
                "Rules cannot test or copy `{}` in a response. Use a Lua script (docs/scripts.md).",
                call.name
            )
            .into(),
            "path" => request.seen(request.path.clone()),
            "url" | "pathq" => request.seen(request.target()),
            "query" => request.seen(request.query.clone()),
            "base" => request.seen(Expr::concat([request.header("host"), request.path.clone()])),
            "fhdr" if !call.arg(0).is_empty() && call.args.len() == 1 => {
                request.header(call.arg(0))
            }
            "hdr" | "hdr_ip" if !call.arg(0).is_empty() => header_value(request, call),
            "cook" | "cookie" if !call.arg(0).is_empty() => request.cookie(call.arg(0)),
            "urlp" | "url_param" if !call.arg(0).is_empty() && call.args.len() == 1 => {
                request.parameter(call.arg(0))
            }
            _ => unsupported(&call.name).into(),
        }
    }

    fn convert(
        self,
        cx: &mut Context<'_>,
        call: &Call,
        value: &Expr,
        is_folded: bool,
    ) -> Converted<Expr> {
        let is_host = value.is(&Field::Header("host".to_owned()));
        let variable = |name: &str| self.request.variables.get(name).cloned().unwrap_or_default();
        Ok(match call.name.as_str() {
            "host_only" if is_host => Field::Host.into(),
            "field" | "word" if is_host && call.args == ["1", ":"] => Field::Host.into(),
            "regsub" if is_host && call.arg(0).starts_with(':') && call.arg(1).is_empty() => {
                Field::Host.into()
            }
            "field" | "word" if call.args.len() == 2 => {
                let skipped = number::<u8>(call.arg(0))?.saturating_sub(1);
                let class: String =
                    call.arg(1).chars().map(|c| format!("\\x{:02x}", c as u8)).collect();
                let class = if call.arg(1).chars().all(|c| "/.:,;=_ ".contains(c)) {
                    call.arg(1)
                } else {
                    &class
                };
                value.capture(
                    &match call.name.as_str() {
                        "field" => format!("^(?:[^{class}]*[{class}]){{{skipped}}}([^{class}]*)"),
                        _ => format!(
                            "^[{class}]*(?:[^{class}]+[{class}]+){{{skipped}}}([^{class}]+)"
                        ),
                    },
                    1,
                )
            }
            "div" => {
                Expr::new([Part::Quotient { of: value.clone(), divisor: number(call.arg(0))? }])
            }
            "concat" => Expr::concat([
                value.clone(),
                call.arg(0).into(),
                variable(call.arg(1)),
                call.arg(2).into(),
            ]),
            "regsub" if !call.arg(2).contains('g') || call.arg(0).starts_with('^') => {
                let pattern = Regex::from_pcre(call.arg(0), call.arg(2).contains('i'))?.pattern;
                let (subject, query) = without_query(value, &pattern);
                let replaced =
                    subject.substitute(&pattern, |group| with_groups(&call.arg(1).into(), group));
                Expr::concat([replaced, query])
            }
            name if name == "map" || name.starts_with("map_") => map(cx, call, value, is_folded)?,
            name => return Err(unsupported(name)),
        })
    }

    /// The value of a log-format string.
    pub(super) fn format(self, cx: &mut Context<'_>, text: &str) -> Expr {
        let (mut parts, mut rest) = (Vec::new(), text);
        while let Some((literal, tail)) = rest.split_once('%').filter(|_| cx.spend(5)) {
            let flags = tail.strip_prefix('{').and_then(|it| it.split_once('}'));
            let (flags, tail) = flags.unwrap_or(("", tail));
            let length = match tail.as_bytes().first() {
                Some(b'[') => closing_bracket(tail),
                Some(b'%') => 1,
                _ => tail.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(tail.len()),
            };
            let value = match &tail[..length] {
                "%" | "" => "%".into(),
                "ci" => client(self.request),
                "fp" => self.request.port.clone(),
                "f" | "ft" => self.proxy.name().into(),
                "ID" => Field::RequestId.into(),
                "HM" => Field::Method.into(),
                "HP" | "HPO" => self.request.path.clone(),
                "HQ" => self.request.query_suffix(),
                "HU" => self.request.target(),
                it if it.starts_with('[') => {
                    self.sample(cx, it[1..].strip_suffix(']').unwrap_or(&it[1..]))
                }
                other => unsupported(&format!("%{other}")).into(),
            };
            let quote = if flags.contains("+Q") { "\"" } else { "" };
            parts.extend([literal.into(), quote.into(), value, quote.into()]);
            rest = &tail[length..];
        }
        Expr::concat(parts.into_iter().chain([rest.into()]))
    }
}

/// The length of the bracketed text at the start. Brackets inside parentheses do not count.
fn closing_bracket(text: &str) -> usize {
    let mut depth = 0;
    let end = text.find(|c| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        c == ']' && depth <= 0
    });
    end.map_or(text.len(), |at| at + 1)
}

/// Replaces `\1` to `\9` in the literal parts of a value.
pub(super) fn with_groups(value: &Expr, group: &dyn Fn(usize) -> Expr) -> Expr {
    let expand = |part: &Part| {
        let Part::Literal(text) = part else { return vec![Expr::new([part.clone()])] };
        let mut pieces = text.split('\\');
        let mut parts = vec![Expr::from(pieces.next().unwrap_or_default())];
        for piece in pieces {
            match piece.chars().next().and_then(|c| c.to_digit(10)) {
                Some(digit) => parts.extend([group(digit as usize), piece[1..].into()]),
                None => parts.push(piece.into()),
            }
        }
        parts
    };
    Expr::concat(value.parts().iter().flat_map(expand))
}

fn map(cx: &mut Context<'_>, call: &Call, key: &Expr, ignore_case: bool) -> Converted<Expr> {
    let method = call.name.split('_').nth(1).unwrap_or("str");
    let file = cx.read(call.arg(0))?;
    let mut lines: Vec<_> =
        entries(&file.text).map(|it| it.split_once([' ', '\t']).unwrap_or((it, ""))).collect();
    // HAProxy looks these up in a tree, which finds the longest match.
    match method {
        "beg" => lines.sort_by_key(|(pattern, _)| std::cmp::Reverse(pattern.len())),
        "ip" => lines.sort_by_key(|(it, _)| {
            std::cmp::Reverse(crate::networks::network(it).map_or(0, |it| it.prefix_length()))
        }),
        _ => {}
    }
    let mut arms = Vec::new();
    for (text, value) in lines.into_iter().take_while(|_| cx.spend(20 + key.size())) {
        let when = match method {
            "ip" => address_in(key, &Networks::parse([text])?, None),
            _ => Cond::matches(key, vec![pattern(method, text)?], ignore_case),
        };
        arms.push((when, value.trim().into()));
    }
    Ok(Expr::choice(crate::files::stem(call.arg(0)), arms, call.arg(1).into()))
}
