//! Parses pool members from pasted text: addresses, table columns, or an HAProxy, nginx or LVS configuration.
//!
//! Invariant: a line that names a server but cannot be imported is reported, never silently skipped.

mod lvs;

use std::net::{IpAddr, SocketAddr};

use ballast_model::MemberProtocol;
use serde_json::{Map, Value, json};

use crate::i18n::tr;

/// The pasted servers, as entries of a pool's document.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Pasted {
    /// Servers with an IP address or a socket path.
    pub(crate) members: Vec<Value>,
    /// Servers with a host name.
    pub(crate) dns_members: Vec<Value>,
    /// Lines that could not be imported, counted from 1.
    pub(crate) faults: Vec<(usize, Fault)>,
    /// Lines of a configuration that contain an address but do not define a server, counted from 1.
    pub(crate) ignored: Vec<usize>,
    /// Set if the text asks for TLS to the servers, with `https://` or HAProxy's `ssl`.
    pub(crate) tls: Option<Tls>,
    /// Set if the text passes all requests on with `fastcgi_pass`, or all with `uwsgi_pass`.
    pub(crate) protocol: Option<MemberProtocol>,
}

/// TLS to the servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tls {
    /// False only if every server has `verify none`.
    pub(crate) verify: bool,
}

/// Why a line could not be imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// It is a backup server, which is used only when the others are down.
    Backup,
    BadPort,
    NoAddress,
    NoPort,
    /// Other servers use TLS, which is a setting of the whole pool.
    NoTls,
}

impl Fault {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Backup => tr!(
                "this is a backup server; remove the “backup” keyword, then give the member a lower priority"
            ),
            Self::BadPort => {
                tr!("the port must be between 1 and 65535")
            }
            Self::NoAddress => tr!("no address found"),
            Self::NoPort => tr!("the port is missing"),
            Self::NoTls => tr!(
                "this server does not use TLS, but others do; a pool uses TLS for all of its members or for none"
            ),
        }
    }
}

impl Pasted {
    /// Parses `text`. `port` is the default for servers that have none.
    pub(crate) fn read(text: &str, port: Option<u16>) -> Self {
        let mut pasted = Self::default();
        let text = half_width(text.trim_start_matches('\u{feff}'));
        let text = lvs::rewritten(&text).unwrap_or(text);
        // A configuration file also has lines that do not define servers.
        let all = || text.lines().flat_map(statements);
        let is_configuration = all().any(|it| server(it).is_some());
        let is_default =
            |words: &Vec<&str>| matches!(words.first(), Some(&("default-server" | "proxy_pass")));
        let defaults: Vec<_> = all().map(words).filter(is_default).flatten().collect();
        pasted.protocol = protocol(all());
        let mut plain_lines = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            let parts = if is_configuration { statements(line).collect() } else { vec![line] };
            for part in parts {
                let directive = server(part);
                let words = words(directive.unwrap_or(part));
                let Some(first) = words.first() else { continue };
                if is_configuration && directive.is_none() && !is_endpoint(first) {
                    if words.iter().any(|word| is_endpoint(word)) && !is_default(&words) {
                        pasted.ignored.push(number);
                    }
                    continue;
                }
                for words in split_servers(&words, directive.is_some()) {
                    match entry(words, port) {
                        Ok(entry) if entry.get("host").is_some() => pasted.dns_members.push(entry),
                        Ok(entry) => pasted.members.push(entry),
                        Err(fault) => {
                            pasted.faults.push((number, fault));
                            continue;
                        }
                    }
                    match tls(&[&defaults[..], words].concat()) {
                        Some(tls) if pasted.tls.is_none() || tls.verify => pasted.tls = Some(tls),
                        Some(_) => {}
                        None => plain_lines.push((number, Fault::NoTls)),
                    }
                }
            }
        }
        if pasted.tls.is_some() {
            pasted.faults.extend(plain_lines);
            pasted.faults.sort_by_key(|(number, _)| *number);
        }
        pasted.faults.dedup();
        pasted.ignored.dedup();
        pasted
    }

    pub(crate) fn count(&self) -> usize {
        self.members.len() + self.dns_members.len()
    }

    /// Adds the servers that a pool's `spec` does not have yet, and returns how many were added.
    pub(crate) fn add_to(&self, spec: &mut Value) -> usize {
        let Some(spec) = spec.as_object_mut() else { return 0 };
        let lists = [("members", &self.members), ("dns_members", &self.dns_members)];
        let mut added_count = 0;
        for (name, new) in lists.into_iter().filter(|(_, new)| !new.is_empty()) {
            let list = spec.entry(name).or_insert_with(|| json!([]));
            for entry in new {
                if let Some(list) = list.as_array_mut().filter(|list| !holds(list, entry)) {
                    list.push(entry.clone());
                    added_count += 1;
                }
            }
        }
        added_count
    }
}

/// Converts the full-width digits, letters and punctuation that Chinese input methods produce to ASCII.
pub(crate) fn half_width(text: &str) -> String {
    let narrow = |c: char| match c {
        '！'..='～' => char::from_u32(u32::from(c) - 0xfee0).unwrap_or(c),
        '。' => '.',
        '、' => ',',
        '【' => '[',
        '】' => ']',
        _ => c,
    };
    text.chars().map(narrow).collect()
}

/// The address or host name of the server that an error in a pool's document points to.
pub(crate) fn server_at(document: &Value, pointer: &str) -> Option<String> {
    let (list, rest) = pointer.strip_prefix("/spec/")?.split_once('/')?;
    let position = rest.split('/').next()?;
    let entry = document.pointer(&format!("/spec/{list}/{position}"))?;
    let place = ["address", "host", "path"].iter().find_map(|field| entry.get(field))?;
    place.as_str().map(str::to_owned)
}

/// Whether a list already has a server with the same address and port, regardless of its other settings.
fn holds(list: &[Value], entry: &Value) -> bool {
    let place = |entry: &Value| {
        let at = ["address", "host", "path"].iter().find_map(|field| entry.get(field)).cloned();
        (at, entry.get("port").cloned())
    };
    list.iter().any(|it| place(it) == place(entry))
}

/// The arguments of a `server` directive, or `None` for any other line.
fn server(line: &str) -> Option<&str> {
    let rest = line.trim_start().strip_prefix("server")?;
    rest.starts_with(char::is_whitespace).then_some(rest)
}

/// The statements on a line of a configuration; nginx allows several.
fn statements(line: &str) -> impl Iterator<Item = &str> {
    line.split('#').next().unwrap_or_default().split([';', '{', '}'])
}

/// The protocol of nginx's `*_pass` directives, if they agree on one other than HTTP.
fn protocol<'a>(statements: impl Iterator<Item = &'a str>) -> Option<MemberProtocol> {
    let directives = statements.filter_map(|statement| statement.split_whitespace().next());
    let mut passes = directives.filter(|directive| directive.ends_with("_pass"));
    let first = passes.next()?;
    let protocol = match first {
        "fastcgi_pass" => MemberProtocol::Fastcgi,
        "uwsgi_pass" => MemberProtocol::Uwsgi,
        _ => return None,
    };
    passes.all(|other| other == first).then_some(protocol)
}

/// The TLS settings that a server's words ask for. Later words override earlier ones.
fn tls(words: &[&str]) -> Option<Tls> {
    let (mut is_on, mut verify) = (false, true);
    for (i, word) in words.iter().enumerate() {
        match *word {
            "ssl" => is_on = true,
            "no-ssl" => is_on = false,
            "verify" => verify = words.get(i + 1) != Some(&"none"),
            // The URL after HAProxy's `redir` is for clients.
            _ => is_on |= is_https(word) && words[..i].last() != Some(&"redir"),
        }
    }
    is_on.then_some(Tls { verify })
}

fn is_https(word: &str) -> bool {
    word.split_once("://").is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("https"))
}

/// Whether a word can only be meant as a server: an IP address (even a mistyped one), a URL, or a host with a port.
fn is_endpoint(word: &str) -> bool {
    match Place::read(word) {
        Some(Place::Host(_, None)) => word.contains("://"),
        Some(_) => true,
        None => word.starts_with(|c: char| c.is_ascii_digit()) && word.matches('.').count() >= 3,
    }
}

/// Splits the words of a line into those of each server on it.
fn split_servers<'a, 'b>(words: &'a [&'b str], is_directive: bool) -> Vec<&'a [&'b str]> {
    // Next to an IP address, a dotted name without a port is the member's name.
    let has_address =
        words.iter().any(|word| matches!(Place::read(word), Some(Place::Address(..))));
    let is_host = |word: &str| word.contains('.') && Place::read(word).is_some();
    let is_server =
        |word: &str| is_endpoint(word) || (!has_address && !is_directive && is_host(word));
    let Some(first) = words.iter().position(|word| is_server(word)) else { return vec![words] };
    let (mut servers, mut start, mut previous) = (Vec::new(), 0, first);
    for at in (first + 1..words.len()).filter(|at| is_server(words[*at])) {
        let follows_server = at == previous + 1;
        // In a directive, other addresses are arguments of options such as `source`.
        if is_directive && !follows_server {
            break;
        }
        let is_named = first > 0 && !follows_server && words[at - 1].parse::<u16>().is_err();
        let next = at - usize::from(is_named);
        servers.push(&words[start..next]);
        (start, previous) = (next, at);
    }
    servers.push(&words[start..]);
    servers
}

fn words(line: &str) -> Vec<&str> {
    let line = line.split('#').next().unwrap_or_default();
    let is_end = |c: char| c.is_whitespace() || matches!(c, ',' | ';' | '，' | '；');
    let words = line.split(is_end).map(|word| word.trim_matches(['"', '\'']));
    words.filter(|word| !word.is_empty()).collect()
}

/// A server's location: its IP address or host name, and its port if given.
enum Place<'a> {
    Address(IpAddr, Option<u16>),
    Host(&'a str, Option<u16>),
    /// The path of a Unix socket.
    Socket(&'a str),
}

impl<'a> Place<'a> {
    fn read(word: &'a str) -> Option<Self> {
        // The syntax of nginx and of HAProxy.
        let socket = word.strip_prefix("unix:").or_else(|| word.strip_prefix("unix@"));
        let socket = socket.or_else(|| word.ends_with(".sock").then_some(word));
        if let Some(path) = socket.filter(|path| path.starts_with('/')) {
            return Some(Self::Socket(path));
        }
        let word = word.split_once("://").map_or(word, |(_, rest)| rest);
        let word = word.split('/').next().unwrap_or_default();
        if let Ok(address) = word.parse::<SocketAddr>() {
            return Some(Self::Address(address.ip(), Some(address.port())));
        }
        if let Ok(address) = word.trim_matches(['[', ']']).parse() {
            return Some(Self::Address(address, None));
        }
        let (host, port) = match word.rsplit_once(':') {
            Some((host, port)) => (host, Some(port.parse().ok()?)),
            None => (word, None),
        };
        let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_');
        let is_host = host.chars().all(is_name) && host.contains(|c: char| c.is_ascii_alphabetic());
        is_host.then_some(Self::Host(host, port))
    }

    fn port(&self) -> Option<u16> {
        match self {
            Self::Address(_, port) | Self::Host(_, port) => *port,
            Self::Socket(_) => None,
        }
    }
}

/// Finds the word with the server's location.
fn find<'a>(words: &[&'a str]) -> Option<(usize, Place<'a>)> {
    let places = || {
        let words = words.iter().copied().enumerate();
        words.filter_map(|(i, word)| Some((i, Place::read(word)?)))
    };
    let address =
        places().find(|(_, place)| matches!(place, Place::Address(..) | Place::Socket(_)));
    // `web-1` may be a member name, but `web-1:80` and `web-1.example.com` are locations.
    let is_place =
        |(i, place): &(usize, Place<'_>)| place.port().is_some() || words[*i].contains('.');
    let stands_alone = |next: &&str| next.contains('=') || next.parse::<u16>().is_ok();
    address.or_else(|| places().find(is_place)).or_else(|| {
        places().next().filter(|(i, _)| *i == 0 && words.get(1).is_none_or(stands_alone))
    })
}

/// Whether the word before an address names the member, unlike a directive, a path or a bullet.
fn is_name(word: &str) -> bool {
    let is_directive = word.ends_with("_pass")
        || matches!(word, "server" | "reverse_proxy" | "ProxyPass" | "BalancerMember");
    word.starts_with(char::is_alphanumeric) && !is_directive
}

/// Builds the pool entry for one server.
fn entry(words: &[&str], default_port: Option<u16>) -> Result<Value, Fault> {
    let has_bad_port = |word: &&str| {
        let word = word.split_once("://").map_or(*word, |(_, rest)| rest);
        let parts = word.split('/').next().unwrap_or_default().rsplit_once(':');
        parts.is_some_and(|(host, port)| {
            Place::read(word).is_none()
                && Place::read(host).is_some()
                && port.parse::<u16>().is_err()
        })
    };
    let missing = || if words.iter().any(has_bad_port) { Fault::BadPort } else { Fault::NoAddress };
    let (at, place) = find(words).ok_or_else(missing)?;
    let mut entry = Map::new();
    match &place {
        Place::Address(address, _) => {
            entry.insert("address".to_owned(), json!(address));
            let name = words[..at].last().filter(|word| is_name(word));
            entry.extend(name.map(|name| ("name".to_owned(), json!(name))));
        }
        Place::Socket(path) => {
            entry.insert("path".to_owned(), json!(path));
            let name = words[..at].last().filter(|word| is_name(word));
            entry.extend(name.map(|name| ("name".to_owned(), json!(name))));
        }
        Place::Host(host, _) => {
            entry.insert("host".to_owned(), json!(host));
        }
    }
    let mut port = place.port();
    // Numbers directly after the address are table columns. Later numbers are arguments of options.
    let mut is_column = true;
    let mut rest = words[at + 1..].iter().copied();
    while let Some(word) = rest.next() {
        let (key, value) = word.split_once('=').unwrap_or((word, ""));
        match key {
            "backup" => return Err(Fault::Backup),
            "disabled" | "down" => drop(entry.insert("admin_state".to_owned(), json!("disabled"))),
            "max_conns" | "maxconn" | "weight" => {
                let value = if value.is_empty() { rest.next() } else { Some(value) };
                let number = value.and_then(|value| value.parse::<u64>().ok());
                let is_weight = key == "weight";
                // In HAProxy and nginx, a limit of 0 means unlimited.
                let number = number.filter(|number| is_weight || *number > 0);
                let name = if is_weight { "weight" } else { "connection_limit" };
                entry.extend(number.map(|number| (name.to_owned(), json!(number))));
            }
            _ => match word.parse::<u16>() {
                Ok(number) if is_column && port.is_none() => port = Some(number),
                Ok(number) if is_column => drop(entry.insert("weight".to_owned(), json!(number))),
                Err(_) if is_column && port.is_none() && word.parse::<u64>().is_ok() => {
                    return Err(Fault::BadPort);
                }
                _ => is_column = false,
            },
        }
    }
    if matches!(place, Place::Socket(_)) {
        return Ok(Value::Object(entry));
    }
    let port = port.or(default_port).or(is_https(words[at]).then_some(443)).ok_or(Fault::NoPort)?;
    entry.insert("port".to_owned(), json!(port));
    Ok(Value::Object(entry))
}

#[cfg(test)]
mod tests;
