//! Makes a virtual server for each port, and a site for each `server` block that listens on it.

use serde_json::{Value, json};

use super::hosts::{self, Group};
use super::location::{self, Pass};
use super::variables::{host_patterns, set_captures};
use super::{Config, Scope, client, settings, ssl};
use crate::address::{listen_address, merge, port, split_port};
use crate::context::{Context, has_marker};
use crate::directive::Directive;
use crate::note::{Converted, no_equivalent};
use crate::policy::regex::Regex;
use crate::policy::{Cond, Field, Pattern, Request, Rules, Step};
use crate::site::Draft;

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
            let text = crate::address::resolved(cx, line.id, line.arg(0));
            let Some(key) = cx.settle(line.id, address(&text)).filter(|_| cx.spend(sockets.len()))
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
        virtual_server(cx, config, (&servers, socket), listener);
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

    /// Its requests on `socket`, whose virtual server has the fields in `spec`.
    fn request(&self, cx: &mut Context<'_>, socket: &Socket, spec: &Value) -> Request {
        let mut request = Request::new(socket.flags.contains("ssl"), spec);
        if !socket.flags.contains("proxy_protocol")
            && self.block.descendants().iter().any(|it| it.name() == "set_real_ip_from")
            || spec["http"]["trusted_proxies"].is_array()
        {
            let trusted = spec["http"]["trusted_proxies"].as_array().into_iter().flatten();
            let trusted: Vec<_> = trusted.filter_map(Value::as_str).collect();
            request.variables.insert(client::TRUSTED.to_owned(), trusted.join(" ").as_str().into());
            let header =
                spec["http"]["client_address_header"].as_str().unwrap_or("x-forwarded-for");
            request
                .variables
                .insert(client::HEADER.to_owned(), header.to_ascii_lowercase().as_str().into());
            client::identify(cx, &self.scope, &mut request);
        }
        request.set_variable(&Cond::TRUE, "server_name", self.first_name.into());
        for name in self.scope.own("server_name").flat_map(Directive::args) {
            if let Some(pcre) = name.strip_prefix('~')
                && let Ok(regex) = name_regex(pcre)
            {
                set_captures(&mut request, &Cond::TRUE, &Field::Host.into(), &regex);
            }
        }
        request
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
    (all, socket): (&[Server<'a>], &Socket),
    mut spec: Value,
) {
    let default = &all[socket.default.unwrap_or(socket.servers[0])];
    let servers: Vec<_> = socket.servers.iter().map(|it| &all[*it]).collect();
    let (is_tls, port) = (socket.flags.contains("ssl"), spec["ports"][0].clone());
    let protocol = if is_tls { "https" } else { "http" };
    merge(&mut spec, json!({ "protocol": protocol, "sites_only": true }));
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
        spec["tls"] = ssl::of_port(cx, default);
    }
    let mut drafts = Vec::new();
    for Group { domains, members } in hosts::groups(cx, &servers, default) {
        let mut rules = Rules::default();
        for (server, cond) in &members {
            cx.converted(server.block.id);
            let request = server.request(cx, socket, &spec);
            let label = if members.len() > 1 { server.label() } else { "" };
            let pass = Pass::new(config, server, request, Step::new(server.block.id, label, cond));
            location::server(cx, &mut rules, pass, &mut spec);
        }
        let members: Vec<_> = members.into_iter().map(|it| it.0).collect();
        let Some(main) = members.last() else { continue };
        let tls = is_tls.then(|| ssl::of_site(cx, &members, default, &domains));
        let (routes, secrets) = rules.into_json(cx);
        let mut own = json!({ "routes": routes });
        merge(&mut own, json!({ "secrets": secrets }));
        drafts.push(Draft {
            id: main.block.id,
            name: main.label().to_owned(),
            domains,
            spec: own,
            tls,
        });
    }
    let name = format!("{protocol}-{}", port.as_u64().map_or(String::new(), |it| it.to_string()));
    let name = cx.add_described("virtual_servers", &name, default.block.id, "", spec);
    drafts.into_iter().for_each(|draft| cx.sites.add(draft, (&name, &port)));
}
