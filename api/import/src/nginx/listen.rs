//! Makes a virtual server for each port, from the `server` blocks that listen on it.

use std::collections::{HashMap, HashSet};

use serde_json::{Value, json};

use super::location::{self, Pass};
use super::variables::{host_patterns, precedence, set_captures};
use super::{Config, Scope, client, settings, ssl};
use crate::address::{listen_address, port, split_port};
use crate::context::{Context, Id, has_marker};
use crate::directive::Directive;
use crate::note::{Converted, no_equivalent};
use crate::policy::regex::Regex;
use crate::policy::{Cond, Expr, Field, Pattern, Request, Rules, Step};

/// A `server` block.
pub(super) struct Server<'a> {
    pub(super) block: &'a Directive,
    pub(super) scope: Scope<'a>,
    pub(super) names: Vec<Pattern>,
    /// Its first name, as `$server_name` has it.
    first_name: &'a str,
}

/// The servers on one address and port.
#[derive(Default, PartialEq)]
struct Socket {
    servers: Vec<usize>,
    default: Option<usize>,
    flags: std::collections::BTreeSet<&'static str>,
}

/// The address and port of a `listen` directive.
pub(super) fn address(text: &str) -> Converted<(String, Value)> {
    if text.starts_with("unix:") {
        return Err(no_equivalent(text));
    }
    let is_port = text.bytes().all(|b| b.is_ascii_digit() || b == b'-')
        || has_marker(text) && !text.contains(':');
    let (host, number) = if is_port { ("", text) } else { split_port(text) };
    let number = if number.contains('-') {
        json!(number)
    } else {
        port(if number.is_empty() { "80" } else { number })?
    };
    Ok((listen_address(host)?, number))
}

/// nginx ignores case if the pattern of a server name has a capital letter.
fn name_regex(pcre: &str) -> Converted<Regex> {
    Regex::from_pcre(pcre, pcre.contains(|c: char| c.is_ascii_uppercase()))
}

pub(super) fn convert(cx: &mut Context<'_>, config: &Config<'_>) {
    let servers: Vec<_> =
        config.top.own("server").map(|block| Server::new(cx, config, block)).collect();
    let mut sockets: Vec<((String, Value), Socket)> = Vec::new();
    for (index, server) in servers.iter().enumerate() {
        let implied = Directive {
            id: server.block.id,
            words: vec![String::new(), "80".to_owned()],
            block: None,
        };
        let lines: Vec<_> = server.scope.own("listen").collect();
        for line in if lines.is_empty() { vec![&implied] } else { lines } {
            let Some(key) =
                cx.settle(line.id, address(line.arg(0))).filter(|_| cx.spend(sockets.len()))
            else {
                continue;
            };
            let is_dual = key.0 == "::" && line.has("ipv6only=off");
            for key in
                is_dual.then(|| ("0.0.0.0".to_owned(), key.1.clone())).into_iter().chain([key])
            {
                let at = sockets.iter().position(|it| it.0 == key).unwrap_or(sockets.len());
                sockets.extend((at == sockets.len()).then(|| (key, Socket::default())));
                sockets[at].1.add(cx, index, server, line);
            }
        }
    }
    let mut groups: Vec<(Value, &Socket)> = Vec::new();
    for ((address, port), socket) in &sockets {
        cx.spend(groups.len());
        match groups.iter_mut().find(|it| it.0["ports"][0] == *port && it.1 == socket) {
            Some(group) => crate::address::push(&mut group.0["addresses"], json!(address)),
            None => groups.push((json!({ "addresses": [address], "ports": [port] }), socket)),
        }
    }
    for (listener, socket) in groups {
        virtual_server(cx, config, &servers, socket, listener);
    }
}

impl Socket {
    fn add(&mut self, cx: &mut Context<'_>, index: usize, server: &Server<'_>, line: &Directive) {
        if self.servers.last() != Some(&index) {
            self.servers.push(index);
        }
        if line.has("default_server") || line.has("default") {
            self.default.get_or_insert(index);
        }
        self.flags.extend(
            ["ssl", "http2", "quic", "proxy_protocol"].into_iter().filter(|it| line.has(it)),
        );
        self.flags.extend(
            ["ssl", "http2"].into_iter().filter(|it| server.scope.enabled(cx, it).is_some()),
        );
        server.scope.take(cx, "http3");
    }
}

impl<'a> Server<'a> {
    pub(super) fn new(cx: &mut Context<'_>, config: &Config<'a>, block: &'a Directive) -> Self {
        let (scope, mut names) = (config.top.enter(cx, block), Vec::new());
        for line in scope.own("server_name") {
            cx.converted(line.id);
            for name in line.args().iter().filter(|it| *it != "_") {
                match name.strip_prefix('~') {
                    Some(pcre) => names.extend(
                        cx.settle(line.id, name_regex(pcre)).map(|it| Pattern::Regex(it.pattern)),
                    ),
                    None => names.extend(host_patterns(name)),
                }
            }
        }
        let first_name =
            scope.own("server_name").next().map_or("", |it| it.arg(0).trim_start_matches('.'));
        Self { block, scope, names, first_name }
    }

    /// Its first name, for the names of resources and rules.
    pub(super) fn label(&self) -> &str {
        let name = self.first_name.trim_start_matches(['*', '.']);
        if name.is_empty() || name == "_" || name.starts_with('~') { "default" } else { name }
    }
}

fn virtual_server<'a>(
    cx: &mut Context<'_>,
    config: &Config<'a>,
    all: &[Server<'a>],
    socket: &Socket,
    mut spec: Value,
) {
    let default = &all[socket.default.unwrap_or(socket.servers[0])];
    let servers: Vec<_> = socket.servers.iter().map(|it| &all[*it]).collect();
    let (is_tls, id) = (socket.flags.contains("ssl"), default.block.id);
    let protocol = if is_tls { "https" } else { "http" };
    let is_named = servers.len() == 1 && default.label() != "default";
    let port = spec["ports"][0].as_u64().map_or(String::new(), |it| it.to_string());
    let name = format!("{}-{port}", if is_named { default.label() } else { protocol });
    spec["protocol"] = json!(protocol);
    settings::of_listener(
        cx,
        default,
        &servers,
        socket.flags.contains("proxy_protocol"),
        &mut spec,
    );
    if is_tls {
        spec["http"]["http2"] = json!((!socket.flags.contains("http2")).then_some(false));
        spec["http"]["http3"] = json!(socket.flags.contains("quic").then_some(true));
        ssl::listener(cx, default, &servers, &mut spec);
    }
    let mut rules = Rules::default();
    for (server, cond) in selection(cx, &servers, default) {
        cx.converted(server.block.id);
        let mut request = Request::new(is_tls, &spec);
        if !socket.flags.contains("proxy_protocol")
            && server.block.descendants().iter().any(|it| it.name() == "set_real_ip_from")
            || spec["http"]["trusted_proxies"].is_array()
        {
            let trusted = spec["http"]["trusted_proxies"].as_array().into_iter().flatten();
            let trusted: Vec<_> = trusted.filter_map(Value::as_str).collect();
            request.variables.insert(client::TRUSTED.to_owned(), trusted.join(" ").as_str().into());
            client::identify(cx, &server.scope, &mut request);
        }
        request.set_variable(&Cond::TRUE, "server_name", server.first_name.into());
        for name in server.scope.own("server_name").flat_map(Directive::args) {
            if let Some(pcre) = name.strip_prefix('~')
                && let Ok(regex) = name_regex(pcre)
            {
                set_captures(&mut request, &Cond::TRUE, &Field::Host.into(), &regex);
            }
        }
        let label = if servers.len() > 1 { server.label() } else { "" };
        let pass = Pass::new(config, server, request, Step::new(server.block.id, label, &cond));
        location::server(cx, &mut rules, pass, &mut spec);
    }
    spec["policies"] = json!(rules.finish(cx, &name, id).map(|it| [it]));
    cx.add("virtual_servers", &name, id, spec);
}

/// The servers in the order of their rules, each with the hosts that it gets among those that earlier ones leave.
fn selection<'s, 'a>(
    cx: &mut Context<'_>,
    servers: &[&'s Server<'a>],
    default: &'s Server<'a>,
) -> Vec<(&'s Server<'a>, Cond)> {
    let host = Expr::from(Field::Host);
    let mut seen = HashSet::new();
    let mut names: HashMap<Id, Vec<&Pattern>> = HashMap::new();
    for server in servers {
        let own: Vec<_> = server.names.iter().filter(|it| seen.insert(*it)).collect();
        if own.is_empty() && !std::ptr::eq(*server, default) {
            cx.differs(server.block.id, note!("Other servers on this port have all of its names, so it gets no requests there."));
        }
        names.insert(server.block.id, own);
    }
    let mut ordered: Vec<_> =
        servers.iter().copied().filter(|it| !std::ptr::eq(*it, default)).collect();
    ordered.sort_by_key(|it| names[&it.block.id].iter().map(|name| precedence(name)).max());
    let mut list = Vec::new();
    for (at, server) in ordered.iter().enumerate() {
        let mut own = Vec::new();
        for name in &names[&server.block.id] {
            let mut taken = Vec::new();
            if !matches!(name, Pattern::Exact(_)) && cx.spend(seen.len()) {
                let later =
                    ordered[at + 1..].iter().chain([&default]).flat_map(|it| &names[&it.block.id]);
                let overlaps = |other: &Pattern| match (other, name) {
                    (Pattern::Exact(it), _) | (Pattern::Suffix(it), Pattern::Suffix(_)) => {
                        name.accepts(it, false)
                    }
                    _ => true,
                };
                taken.extend(
                    later
                        .filter(|it| precedence(it) < precedence(name) && overlaps(it))
                        .map(|it| Pattern::clone(it)),
                );
            }
            own.push(
                host.matches(Pattern::clone(name)).and(&Cond::matches(&host, taken, false).not()),
            );
        }
        list.push((*server, Cond::any(own)));
    }
    list.retain(|it| it.1 != Cond::FALSE);
    list.push((default, Cond::TRUE));
    list
}
