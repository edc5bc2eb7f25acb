//! The `bind` lines of a frontend.

use serde_json::{Value, json};

use super::{Config, Proxy};
use crate::address::{listen_address, port, push, split_port};
use crate::context::{Context, Id};
use crate::directive::{after, is_in, word};
use crate::files::join;
use crate::note::{Converted, no_equivalent};
use crate::tls;

/// The loopback port that stands for the first Unix or abstract socket.
const FIRST_SOCKET_PORT: usize = 61_001;
/// Options that are followed by a value.
const WITH_VALUE: &str = "alpn backlog ca-* ciphers ciphersuites crl-file crt crt-* curves ecdhe gid group id interface \
    level maxconn mode mss name namespace nbconn nice npn process proto shards sigalgs client-sigalgs ssl-m* tcp-ut thread \
    tls-ticket-keys uid user verify default-crt severity-output quic-*";
const HARMLESS: &str = "backlog defer-accept gid group id mode mss name nice npn process shards tcp-ut tfo thread uid user \
    v6only transparent no-tls-tickets tls-ticket-keys prefer-client-ciphers allow-0rtt no-ca-names ecdhe";

/// The name of a Unix or abstract socket.
pub(super) fn socket_name(address: &str) -> Option<&str> {
    let named = ["unix@", "abns@", "abnsz@"].iter().find_map(|it| address.strip_prefix(it));
    named.or(address.starts_with('/').then_some(address))
}

impl Config<'_> {
    /// The loopback port that replaces a socket that a frontend listens on.
    pub(super) fn socket_port(&self, name: &str) -> Option<Value> {
        Some(json!(FIRST_SOCKET_PORT + self.sockets.iter().position(|it| *it == name)?))
    }
}

/// The fields of a virtual server for each group of listeners with the same settings.
pub(super) fn listeners(
    cx: &mut Context<'_>,
    config: &Config<'_>,
    frontend: &Proxy<'_>,
) -> Vec<Value> {
    let section = frontend.section;
    let on_section = (section.args().len() > 1 && section.arg(1) != "from")
        .then(|| (section.id, section.args_from(1)));
    let mut groups: Vec<(Value, Vec<(String, Value)>)> = Vec::new();
    let mut quic_ports = Vec::new();
    for (id, words) in
        on_section.into_iter().chain(frontend.all("bind").map(|it| (it.id, it.args())))
    {
        let options = words.get(1..).unwrap_or_default();
        let mut pairs = Vec::new();
        for address in word(words, 0)
            .split(',')
            .take_while(|_| cx.spend(100 + groups.len()))
            .collect::<Vec<_>>()
        {
            let parsed = self::address(cx, config, id, address);
            let Some((address_text, port)) = cx.settle(id, parsed) else { continue };
            if address.starts_with("quic") {
                quic_ports.push(port);
                continue;
            }
            // On Linux, an IPv6 wildcard also accepts IPv4 unless told otherwise.
            if address_text == "::" && !options.iter().any(|it| it == "v6only") {
                pairs.push(("0.0.0.0".to_owned(), port.clone()));
            }
            pairs.push((address_text, port));
        }
        let settings = self::options(
            cx,
            config,
            id,
            options,
            pairs.iter().any(|it| it.0 == "0.0.0.0" || it.0 == "::"),
        );
        match groups.iter_mut().find(|it| it.0 == settings) {
            Some(group) => group.1.extend(pairs),
            None => groups.push((settings, pairs)),
        }
    }
    let mut listeners = Vec::new();
    for (settings, pairs) in groups {
        for mut listener in crate::address::listeners(&pairs) {
            crate::address::merge(&mut listener, settings.clone());
            if quic_ports.contains(&listener["ports"][0]) && !listener["certificates"].is_null() {
                listener["http"]["http3"] = json!(true);
            }
            listeners.push(listener);
        }
    }
    listeners
}

fn address(
    cx: &mut Context<'_>,
    config: &Config<'_>,
    id: Id,
    text: &str,
) -> Converted<(String, Value)> {
    if let Some(port) = socket_name(text).and_then(|it| config.socket_port(it)) {
        cx.differs(
            id,
            note!("Virtual servers cannot listen on Unix sockets, so 127.0.0.1:{} is used. Every local user can connect to it, and rules see 127.0.0.1 as the client unless the PROXY protocol is used.", port),
        );
        return Ok(("127.0.0.1".to_owned(), port));
    }
    let (family, rest) = text.split_once('@').unwrap_or(("", text));
    if !family.is_empty() && !is_in("ipv4 ipv6 quic4 quic6 tcp tcp4 tcp6", family) {
        return Err(no_equivalent(text));
    }
    let rest = crate::address::resolved(cx, id, rest);
    let (host, ports) = split_port(&rest);
    let host = if family.ends_with('6') && (host.is_empty() || host == "*") { "::" } else { host };
    Ok((listen_address(host)?, if ports.contains('-') { json!(ports) } else { port(ports)? }))
}

fn options(
    cx: &mut Context<'_>,
    config: &Config<'_>,
    id: Id,
    options: &[String],
    is_wildcard: bool,
) -> Value {
    let mut spec = json!({});
    let is_tls = options.iter().any(|it| it == "ssl");
    let mut tls = TlsOptions::default();
    if is_tls {
        let why = note!("A `bind` with `ssl` and without `alpn` offers HTTP/2, as HAProxy does since version 2.8. To turn that off, set `http.http2: false`.").visible();
        let is_stated = options.iter().any(|it| is_in("alpn no-alpn", it));
        cx.defaults.extend((!is_stated && !cx.defaults.contains(&why)).then_some(why));
        tls.defaults(cx, config, "bind");
    }
    let mut words = options.iter().map(String::as_str);
    while let Some(option) = words.next() {
        let value = if is_in(WITH_VALUE, option) { words.next().unwrap_or_default() } else { "" };
        match option {
            "ssl" | "v4v6" | "proto" => {}
            "crt" | "default-crt" => certificates(cx, config, id, value, &mut spec),
            "crt-list" => certificate_list(cx, config, id, value, &mut spec),
            "alpn" if is_tls => {
                spec["http"]["http2"] =
                    if value.split(',').any(|it| it == "h2") { Value::Null } else { json!(false) };
                tls.settings["alpn_protocols"] = json!(value.split(',').collect::<Vec<_>>());
            }
            "alpn" => {}
            "no-alpn" => spec["http"]["http2"] = json!(false),
            "accept-proxy" => {
                spec["accept_proxy_protocol"] = json!({ "trusted_sources": ["0.0.0.0/0", "::/0"] });
            }
            "maxconn" => spec["connection_limit"] = json!(value.parse::<u32>().ok()),
            "strict-sni" => {
                tls.settings["unknown_name"] = json!("refuse");
                cx.differs(id, note!("Clients that send no server name complete the handshake. Their HTTP requests are refused, but in TCP mode they are served.").visible());
            }
            "ca-file" | "crl-file" => {
                let path = config.based(cx, "ca-base", value);
                tls.client_auth[if option == "ca-file" { "ca_pem" } else { "crl_pem" }] =
                    cx.file_reference(&path);
            }
            "verify" => tls.client_auth["mode"] = json!(value),
            "interface" | "namespace" if is_wildcard => {
                spec["enabled"] = json!(false);
                cx.denied(id, note!("A virtual server cannot be limited to an interface, so it is disabled. Give it that interface's addresses, and enable it."));
            }
            _ if option == "interface"
                || is_in(HARMLESS, option)
                || tls.option(cx, id, option, value) => {}
            _ => cx.differs(id, note!("The parameter `{}` is left out.", option)),
        }
    }
    if is_tls {
        if spec["certificates"].is_null() {
            spec["certificates"] = json!([]);
        }
        if tls.client_auth["mode"].as_str().is_some_and(|it| it != "none") {
            tls.settings["client_auth"] = tls.client_auth.take();
            tls.settings["client_auth"]["identity_headers"] = json!(false);
        }
        spec["tls"] = tls.finish(cx, id);
    }
    spec
}

fn certificate_list(
    cx: &mut Context<'_>,
    config: &Config<'_>,
    id: Id,
    path: &str,
    spec: &mut Value,
) {
    let list = cx.read(path);
    for line in cx.settle(id, list).iter().flat_map(|it| super::sample::entries(&it.text)) {
        certificates(cx, config, id, line.split_whitespace().next().unwrap_or(line), spec);
        if line.contains('[') {
            spec["enabled"] = json!(false);
            cx.denied(id, note!("The options in the crt-list may require client certificates, so the virtual server is disabled. Move them to `tls.by_name`."));
        }
    }
}

/// The files of a certificate and its key, if a `crt-store` section defines the name.
fn stored(cx: &mut Context<'_>, config: &Config<'_>, name: &str) -> Option<[Option<String>; 2]> {
    let (store, name) =
        name.strip_prefix('@').and_then(|it| it.split_once('/')).unwrap_or(("", name));
    let store = config.section("crt-store", store)?;
    cx.spend(store.children().len());
    let line = store
        .all("load")
        .find(|it| ["alias", "crt"].iter().any(|key| after(it.args(), key) == Some(name)))?;
    cx.converted(store.id);
    cx.converted(line.id);
    Some([("crt", "crt-base"), ("key", "key-base")].map(|(key, base)| {
        let path = after(line.args(), key)?;
        let own =
            store.child(base).inspect(|it| cx.converted(it.id)).filter(|_| !path.starts_with('/'));
        Some(own.map_or_else(|| config.based(cx, base, path), |it| join(it.arg(0), path)))
    }))
}

/// Adds the certificate in a file or store, or those in a directory.
fn certificates(cx: &mut Context<'_>, config: &Config<'_>, id: Id, path: &str, spec: &mut Value) {
    let [chain, stored_key] = stored(cx, config, path).unwrap_or_default();
    if chain.is_none() && path.starts_with('@') {
        return cx.unconverted(id, crate::note::undefined(path));
    }
    let path = chain.unwrap_or_else(|| config.based(cx, "crt-base", path));
    let in_directory =
        cx.files.find(&path).is_none().then(|| cx.files.matching(&join(&path, "*"))).flatten();
    let paths =
        in_directory.map_or(vec![path], |files| files.iter().map(|it| it.path.clone()).collect());
    for path in paths.iter().filter(|it| !is_in("*.key *.issuer *.ocsp *.sctl", it)) {
        let key = format!("{path}.key");
        let key = stored_key.clone().or_else(|| cx.files.find(&key).map(|_| key));
        let name = json!(tls::certificate(cx, id, path, key.as_deref()));
        if spec["certificates"].as_array().is_none_or(|it| !it.contains(&name)) {
            push(&mut spec["certificates"], name);
        }
    }
}

/// The TLS options that `bind` and `server` lines share.
#[derive(Default)]
pub(super) struct TlsOptions {
    pub(super) settings: Value,
    client_auth: Value,
    min: Option<u8>,
    max: Option<u8>,
}

impl TlsOptions {
    /// Applies the global `ssl-default-bind-*` or `ssl-default-server-*` lines.
    pub(super) fn defaults(&mut self, cx: &mut Context<'_>, config: &Config<'_>, side: &str) {
        let start = format!("ssl-default-{side}-");
        for line in config.global.lines.iter().filter(|it| it.name().starts_with(&start)) {
            cx.converted(line.id);
            let mut words = line.args().iter().map(String::as_str);
            let kind = &line.name()[start.len()..];
            while let Some(option) =
                if kind == "options" { words.next() } else { words.clone().next().map(|_| kind) }
            {
                let value = if is_in(WITH_VALUE, option) || kind != "options" {
                    words.next().unwrap_or_default()
                } else {
                    ""
                };
                if !self.option(cx, line.id, option, value) && !is_in(HARMLESS, option) {
                    cx.differs(line.id, note!("The parameter `{}` is left out.", option));
                }
            }
        }
    }

    /// Applies an option, and returns whether it is one of these.
    pub(super) fn option(
        &mut self,
        cx: &mut Context<'_>,
        id: Id,
        option: &str,
        value: &str,
    ) -> bool {
        match option {
            "ciphers" | "ciphersuites" => {
                tls::ciphers(cx, id, value, option == "ciphersuites", &mut self.settings);
            }
            "curves" => tls::curves(cx, id, value, &mut self.settings),
            "ssl-min-ver" => self.min = Some(tls::version(value)),
            "ssl-max-ver" => self.max = Some(tls::version(value)),
            "no-tlsv12" | "force-tlsv13" => self.min = Some(3),
            "no-tlsv13" | "force-tlsv12" => self.max = Some(2),
            "no-sslv3" | "no-tlsv10" | "no-tlsv11" => {}
            _ => return false,
        }
        true
    }

    pub(super) fn finish(mut self, cx: &mut Context<'_>, id: Id) -> Value {
        tls::versions(cx, id, (self.min.unwrap_or(2), self.max.unwrap_or(3)), &mut self.settings);
        tls::tidy(self.settings)
    }
}
