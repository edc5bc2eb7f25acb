//! nginx's variables, including those of `map`, `geo` and `valid_referers`.

use super::location::Pass;
use super::{Config, Scope, client};
use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::networks::{Networks, network};
use crate::note::{Converted, Note};
use crate::policy::regex::{Regex, escape};
use crate::policy::{Cond, Expr, Field, Part, Pattern, Request, without_query};

/// Maps can refer to each other.
const MAP_MAX_DEPTH: usize = 8;
/// Larger maps of paths are compared by case, because ignoring it costs a regular expression per entry.
const CASELESS_PATH_MAX_COUNT: usize = 200;
const BUILTIN: &str = "args arg_* binary_remote_addr content_* cookie_* document_* fastcgi_* host hostname http_* https is_args \
    proxy_* query_string realip_* realpath_root remote_* request request_* scheme server_* ssl_* status time_* upstream_* uri";

pub(super) fn is_builtin(name: &str) -> bool {
    is_in(BUILTIN, name)
}

/// Splits text into literal pieces and references. Each reference comes with its variable's name.
pub(super) fn references(text: &str) -> Vec<(&str, Option<&str>)> {
    let (mut pieces, mut rest) = (Vec::new(), text);
    while let Some(at) = rest.find('$') {
        let (before, tail) = rest.split_at(at);
        let name_end = |it: &str| {
            it.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(it.len())
        };
        let (name, length) = match tail[1..].strip_prefix('{') {
            Some(inner) if inner[name_end(inner)..].starts_with('}') => {
                (&inner[..name_end(inner)], name_end(inner) + 3)
            }
            _ if tail[1..].starts_with(|c: char| c.is_ascii_digit()) => (&tail[1..2], 2),
            _ => (&tail[1..=name_end(&tail[1..])], name_end(&tail[1..]) + 1),
        };
        pieces.extend([(before, None), (&tail[..length], Some(name).filter(|it| !it.is_empty()))]);
        rest = &tail[length..];
    }
    pieces.push((rest, None));
    pieces
}

/// Makes the groups of a pattern available as variables, for the requests that match `cond`.
pub(super) fn set_captures(request: &mut Request, cond: &Cond, subject: &Expr, regex: &Regex) {
    for number in 1..10.max(regex.groups.len() + 1) {
        let name = regex.groups.get(number - 1);
        let is_rest =
            number == regex.groups.len() && regex.pattern.trim_end_matches('$').ends_with("(.*)");
        // A query that is part of a variable would be escaped in a URL.
        let (of, query) = if is_rest {
            without_query(subject, &regex.pattern)
        } else {
            (subject.clone(), Expr::default())
        };
        let mut value = name
            .map_or(Expr::default(), |_| Expr::concat([of.capture(&regex.pattern, number), query]));
        let (path, _) = without_query(subject, "");
        let takes_query = number == regex.groups.len()
            && [".*)", ".+)", "*)?"]
                .iter()
                .any(|it| regex.pattern.trim_end_matches('$').ends_with(it));
        if name.is_some() && path != of && !takes_query {
            // If the pattern matches without the query, this group is a part of the path.
            let is_in_path = path.matches_regex(&regex.pattern);
            value = Expr::when("part", &is_in_path, path.capture(&regex.pattern, number), value);
        }
        if let Some(name) = name.filter(|it| !it.is_empty()) {
            request.set_variable(cond, &name.to_ascii_lowercase(), value.clone());
        }
        request.set_variable(cond, &number.to_string(), value);
    }
}

/// The test of `if ($value)`.
pub(super) fn is_true(value: &Expr) -> Cond {
    let is_text = matches!(
        value.field(),
        None | Some(Field::Cookie(_) | Field::Header(_) | Field::Parameter(_) | Field::Query)
    );
    let is_zero = if is_text { value.equals("0") } else { Cond::FALSE };
    value.is_set().and(&is_zero.not())
}

/// A value as nginx compares it: the first parameter or cookie with the name in any case, undecoded, or all lines of a
/// header. A plain condition would accept any occurrence.
pub(super) fn as_compared(value: Expr) -> Expr {
    match value.field() {
        Some(Field::Parameter(name)) => {
            Expr::from(Field::Query).capture(&format!("(?i)(?:^|&){}=([^&]*)", escape(name)), 1)
        }
        Some(Field::Cookie(name)) => Expr::from(Field::Header("cookie".to_owned()))
            .capture(&format!("(?i)(?:^|[;,]) *{} *= *([^;]*)", escape(name)), 1),
        Some(Field::Header(name)) if !is_in("accept* upgrade", name) => value.capture("^(.*)$", 1),
        None if value.parts().len() > 1 => {
            Expr::concat(value.parts().iter().map(|part| match part {
                Part::Field(Field::Parameter(_)) => as_compared(Expr::new([part.clone()])),
                _ => Expr::new([part.clone()]),
            }))
        }
        _ => value,
    }
}

/// The pattern for a name with a wildcard, as `server_name` and `map` take it. `.example.com` gives two.
pub(super) fn host_patterns(name: &str) -> Vec<Pattern> {
    let name = name.to_ascii_lowercase();
    match (name.strip_prefix('*'), name.strip_suffix('*'), name.strip_prefix('.')) {
        (Some(suffix), ..) => vec![Pattern::Suffix(suffix.to_owned())],
        (_, Some(prefix), _) => vec![Pattern::Prefix(prefix.to_owned())],
        (.., Some(domain)) => {
            vec![Pattern::Exact(domain.to_owned()), Pattern::Suffix(name.clone())]
        }
        _ => vec![Pattern::Exact(name)],
    }
}

/// The order in which nginx tries patterns for a host name. Regular expressions keep their order.
pub(super) fn precedence(pattern: &Pattern) -> (u8, std::cmp::Reverse<usize>) {
    match pattern {
        Pattern::Exact(_) => (0, std::cmp::Reverse(0)),
        Pattern::Suffix(it) => (1, std::cmp::Reverse(it.len())),
        Pattern::Prefix(it) => (2, std::cmp::Reverse(it.len())),
        _ => (3, std::cmp::Reverse(0)),
    }
}

fn unsupported(name: &str) -> Note {
    note!("Rules cannot compute `{}`. Use a Lua script (docs/scripts.md).", format!("${name}"))
}

/// What variables are evaluated in.
#[derive(Clone, Copy)]
pub(super) struct Variables<'v, 'a> {
    pub(super) config: &'v Config<'a>,
    pub(super) scope: &'v Scope<'a>,
    pub(super) request: &'v Request,
    pub(super) depth: usize,
}

impl<'a> Pass<'_, 'a> {
    /// The value of text with variables.
    pub(super) fn expand(&self, cx: &mut Context<'_>, text: &str) -> Expr {
        Variables { config: self.config, scope: &self.scope, request: &self.request, depth: 0 }
            .expand(cx, text)
    }
}

impl Variables<'_, '_> {
    pub(super) fn expand(self, cx: &mut Context<'_>, text: &str) -> Expr {
        let text = text
            .replace("$is_args$args", "${query_suffix}")
            .replace("$is_args$query_string", "${query_suffix}");
        let value = |(text, name): (&str, Option<&str>)| match name {
            Some(name) if cx.spend(10) => self.variable(cx, name),
            _ => text.into(),
        };
        let value = Expr::concat(references(&text).into_iter().map(value).collect::<Vec<_>>());
        cx.spend(value.size());
        value
    }

    fn variable(self, cx: &mut Context<'_>, written: &str) -> Expr {
        let (request, name) = (self.request, &*written.to_ascii_lowercase());
        if let Some(value) = request.variables.get(name) {
            return value.clone();
        }
        let header = |name: &str| Expr::from(Field::Header(name.replace('_', "-")));
        match name {
            "host" => Field::Host.into(),
            "uri" | "document_uri" | "fastcgi_script_name" => request.path.clone(),
            "request_uri" => Expr::concat([Field::Path.into(), Field::QuerySuffix.into()]),
            "args" | "query_string" => request.query.clone(),
            "query_suffix" => request.query_suffix(),
            "is_args" => {
                Expr::when("is_args", &request.query.is_set(), "?".into(), Expr::default())
            }
            "scheme" => request.scheme.into(),
            "https" => if request.is_tls() { "on" } else { "" }.into(),
            "server_port" => request.port.clone(),
            "request_method" => Field::Method.into(),
            "remote_addr" | "binary_remote_addr" | "proxy_protocol_addr" => Field::Client.into(),
            "realip_remote_addr" => Field::Peer.into(),
            // Ballast accepts no early data.
            "ssl_early_data" => Expr::default(),
            "request_id" => Field::RequestId.into(),
            "date_gmt" => Field::Date.into(),
            "content_type" | "content_length" => header(name),
            "ssl_server_name" | "ssl_preread_server_name" => Field::Sni.into(),
            "ssl_client_s_dn" => Field::Certificate("subject").into(),
            "ssl_client_i_dn" => Field::Certificate("issuer").into(),
            "ssl_client_serial" => Field::Certificate("serial").into(),
            "ssl_client_verify" => {
                let is_verified =
                    Expr::from(Field::Certificate("fingerprint")).matches(Pattern::Present);
                Expr::when("client_verify", &is_verified, "SUCCESS".into(), "NONE".into())
            }
            "proxy_add_x_forwarded_for" => Field::ForwardedFor.into(),
            "document_root" | "realpath_root" if self.depth < MAP_MAX_DEPTH => {
                let root =
                    self.scope.list(&["root", "alias"]).pop().inspect(|it| cx.converted(it.id));
                Self { depth: self.depth + 1, ..self }
                    .expand(cx, root.map_or("/usr/share/nginx/html", |it| it.arg(0)))
            }
            "request_filename" => {
                Expr::concat([self.variable(cx, "document_root"), request.path.clone()])
            }
            "invalid_referer" => self.invalid_referer(cx).unwrap_or_else(Expr::from),
            _ if name.bytes().all(|b| b.is_ascii_digit()) => Expr::default(),
            _ if self.config.maps.contains_key(name) && self.depth < MAP_MAX_DEPTH => {
                let block = self.config.maps[name];
                let value = Self { depth: self.depth + 1, ..self }
                    .table(cx, name, block)
                    .unwrap_or_else(Expr::from);
                let outcome = if value.unknown().is_some() {
                    crate::Outcome::Unconverted
                } else {
                    crate::Outcome::Converted
                };
                cx.mark_all(block, outcome, value.unknown());
                value
            }
            _ => match name.split_once('_') {
                Some(("http", rest)) => header(rest),
                Some(("cookie", _)) => Field::Cookie(written["cookie_".len()..].to_owned()).into(),
                Some(("arg", _)) => request.parameter(&written["arg_".len()..]),
                _ if is_builtin(name) || self.config.maps.contains_key(name) => unsupported(name).into(),
                _ => note!("`{}` is not defined in these files, or comes from a module that Ballast lacks. If a file defines it, import that too.", format!("${name}")).into(),
            },
        }
    }

    /// The value of a `map` or `geo` block.
    fn table(self, cx: &mut Context<'_>, name: &str, block: &Directive) -> Converted<Expr> {
        if let Some(include) = block.child("include") {
            return Err(cx.missing(include.arg(0)));
        }
        let default =
            block.child("default").map_or(Expr::default(), |it| self.expand(cx, it.arg(0)));
        let entries = block
            .children()
            .iter()
            .filter(|it| !is_in("default hostnames volatile ranges", it.name()));
        if block.name() == "geo" {
            let address = if block.args().len() == 1 {
                Field::Client.into()
            } else {
                self.expand(cx, block.arg(0))
            };
            let arms = self.geo(block, &address, entries)?;
            return Ok(Expr::choice(name, arms, default));
        }
        if block.name() != "map" {
            return Err(note!("Use a traffic split or a region for this (docs/policies.md)."));
        }
        let (subject, mut patterns) = (self.expand(cx, block.arg(0)), Vec::new());
        for entry in entries.take_while(|_| cx.spend(20 + subject.size())).collect::<Vec<_>>() {
            let key = entry.name();
            if let Some(pcre) = key.strip_prefix('~') {
                let regex = Regex::from_pcre(
                    pcre.strip_prefix('*').unwrap_or(pcre),
                    pcre.starts_with('*'),
                )?;
                let mut request = self.request.clone();
                set_captures(&mut request, &Cond::TRUE, &subject, &regex);
                patterns.push((
                    Pattern::Regex(regex.pattern),
                    Variables { request: &request, ..self }.expand(cx, entry.arg(0)),
                ));
            } else {
                let keys = if block.child("hostnames").is_some() {
                    host_patterns(key)
                } else {
                    vec![Pattern::Exact(key.trim_start_matches('\\').to_owned())]
                };
                patterns.extend(keys.into_iter().map(|it| (it, self.expand(cx, entry.arg(0)))));
            }
        }
        patterns.sort_by_key(|it| precedence(&it.0));
        let keeps_case = subject.is(&Field::Path) && patterns.len() > CASELESS_PATH_MAX_COUNT;
        if keeps_case {
            cx.differs(
                block.id,
                note!("Paths are compared by case. nginx ignores it here.").visible(),
            );
        }
        let compared = as_compared(client::as_tested(self.request, subject.clone()));
        let arm = |(pattern, value): (Pattern, Expr)| match (&pattern, client::is_address(&subject))
        {
            (Pattern::Exact(address), true) => (
                client::is_in(
                    self.request,
                    &subject,
                    Networks::parse([address]).unwrap_or_default(),
                ),
                value,
            ),
            // nginx ignores case in strings.
            _ => {
                let ignore_case = !matches!(pattern, Pattern::Regex(_)) && !keeps_case;
                (Cond::matches(&compared, vec![pattern], ignore_case), value)
            }
        };
        Ok(Expr::choice(name, patterns.into_iter().map(arm).collect(), default))
    }

    /// The networks of a `geo` block with their values, narrowest first.
    fn geo<'d>(
        self,
        block: &Directive,
        address: &Expr,
        entries: impl Iterator<Item = &'d Directive>,
    ) -> Converted<Vec<(Cond, Expr)>> {
        let mut arms = Vec::new();
        if let Some(line) =
            block.children().iter().find(|it| is_in("proxy proxy_recursive delete", it.name()))
        {
            return Err(crate::note::no_equivalent(line.name()));
        }
        let mut entries: Vec<_> =
            entries.map(|it| (network(it.name()).map_or(0, |it| it.prefix_length()), it)).collect();
        // Of two ranges, the later one applies.
        entries.reverse();
        entries.sort_by_key(|it| std::cmp::Reverse(it.0));
        for run in entries.chunk_by(|a, b| a.1.arg(0) == b.1.arg(0)) {
            let networks = Networks::parse(run.iter().map(|it| it.1.name()))?;
            let cond = match client::is_address(address) {
                true => client::is_in(self.request, address, networks),
                false => Cond::address_in(address, &networks),
            };
            arms.push((cond, run[0].1.arg(0).into()));
        }
        Ok(arms)
    }

    fn invalid_referer(self, cx: &mut Context<'_>) -> Converted<Expr> {
        let (referer, mut valid) = (Expr::from(Field::Header("referer".to_owned())), Vec::new());
        let lines = self.scope.list(&["valid_referers"]);
        let own_names = self
            .scope
            .everywhere("server_name")
            .flat_map(Directive::args)
            .filter(|it| !it.starts_with('~'));
        let own_names: Vec<_> =
            own_names.filter(|_| lines.iter().any(|it| it.has("server_names"))).collect();
        for word in
            lines.iter().inspect(|it| cx.converted(it.id)).flat_map(|it| it.args()).chain(own_names)
        {
            let (host, path) = word.split_at(word.find('/').unwrap_or(word.len()));
            valid.push(match word.as_str() {
                "none" => referer.matches(Pattern::Present).not(),
                "blocked" => referer
                    .matches(Pattern::Present)
                    .and(&referer.matches_regex("(?i)^https?://").not()),
                "server_names" => Cond::FALSE,
                _ if word.starts_with('~') => referer
                    .capture("^https?://(.*)$", 1)
                    .matches_regex(&Regex::from_pcre(&word[1..], true)?.pattern),
                _ => {
                    let host = escape(host).replace("\\*", "[^/]*");
                    let end = if path.is_empty() { "(?:[/:]|$)".to_owned() } else { escape(path) };
                    Cond::matches(
                        &referer,
                        vec![Pattern::Regex(format!("^https?://{host}{end}"))],
                        true,
                    )
                }
            });
        }
        Ok(Expr::when(
            "invalid_referer",
            &Cond::any(valid).or(&Cond::Const(lines.is_empty())),
            Expr::default(),
            "1".into(),
        ))
    }
}
