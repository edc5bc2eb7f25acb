//! Addresses of listeners and members.

use std::net::IpAddr;

use serde_json::{Value, json};

use crate::context::{Context, Id, has_marker};
use crate::files::parent;
use crate::note::{Converted, bad_value};

/// Splits `host:port`, `[v6]:port` or `host`. The port is empty if there is none.
pub(crate) fn split_port(text: &str) -> (&str, &str) {
    if let Some((host, rest)) = text.strip_prefix('[').and_then(|it| it.split_once(']')) {
        return (host, rest.trim_start_matches(':'));
    }
    text.rsplit_once(':').unwrap_or((text, ""))
}

/// A port number, or a reference to the variable that holds it.
pub(crate) fn port(text: &str) -> Converted<Value> {
    match text.parse::<u16>() {
        Ok(port) if port > 0 => Ok(json!(port)),
        _ if has_marker(text) => Ok(json!({ "$env-value": text })),
        _ => Err(bad_value(text)),
    }
}

/// The address of a listener.
pub(crate) fn listen_address(host: &str) -> Converted<String> {
    match host {
        "" | "*" => Ok("0.0.0.0".to_owned()),
        "localhost" => Ok("127.0.0.1".to_owned()),
        _ if has_marker(host) => Ok(host.to_owned()),
        _ => host.parse::<IpAddr>().map(|it| it.to_string()).map_err(|_| {
            note!("Virtual servers listen on IP addresses, and `{}` is not one. Replace it, and import again.", host).affects("listener")
        }),
    }
}

/// `HOST:PORT` with the address of the host, if that is a name which this machine can resolve.
pub(crate) fn resolved(cx: &mut Context<'_>, id: Id, text: &str) -> String {
    let (host, port) = split_port(text);
    let is_name = listen_address(host).is_err()
        && host.starts_with(|c: char| c.is_ascii_alphabetic())
        && host.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b))
        && !text.starts_with("unix:");
    let Some(address) =
        (is_name && cx.spend(10_000)).then(|| cx.files.source.address(host)).flatten()
    else {
        return text.to_owned();
    };
    cx.differs(
        id,
        note!(
            "`{}` has the address {} on this machine. Check that the nodes have that address too.",
            host,
            address
        ),
    );
    match (address, port) {
        (IpAddr::V4(_), "") => address.to_string(),
        (IpAddr::V4(_), _) => format!("{address}:{port}"),
        (IpAddr::V6(_), _) => format!("[{address}]:{port}"),
    }
}

/// Groups pairs of address and port into as few lists as possible that can be multiplied out. Each result has the
/// fields `addresses`, and `ports` or `port_ranges`. A port that is a string is a range.
pub(crate) fn listeners(pairs: &[(String, Value)]) -> Vec<Value> {
    let mut by_address: Vec<(&str, Vec<&Value>)> = Vec::new();
    for (address, port) in pairs.iter().take(4_096) {
        match by_address.iter_mut().find(|(known, _)| known == address) {
            Some((_, ports)) if ports.contains(&port) => {}
            Some((_, ports)) => ports.push(port),
            None => by_address.push((address, vec![port])),
        }
    }
    let mut groups: Vec<(Vec<&str>, Vec<&Value>)> = Vec::new();
    for (address, ports) in by_address {
        match groups.iter_mut().find(|(_, known)| *known == ports) {
            Some((addresses, _)) => addresses.push(address),
            None => groups.push((vec![address], ports)),
        }
    }
    let spec = |(addresses, ports): (Vec<&str>, Vec<&Value>)| {
        let mut spec = json!({ "addresses": addresses });
        for port in ports {
            push(&mut spec[if port.is_string() { "port_ranges" } else { "ports" }], port.clone());
        }
        spec
    };
    groups.into_iter().map(spec).collect()
}

/// Appends to a list that may not exist yet.
pub(crate) fn push(list: &mut Value, item: Value) {
    match list {
        Value::Array(items) => items.push(item),
        _ => *list = json!([item]),
    }
}

/// Copies the fields of `from` into `into`, merging objects.
pub(crate) fn merge(into: &mut Value, from: Value) {
    match (into, from) {
        (_, Value::Null) => {}
        (Value::Object(into), Value::Object(from)) => {
            for (key, value) in from.into_iter().filter(|(_, value)| !value.is_null()) {
                merge(into.entry(key).or_insert(Value::Null), value);
            }
        }
        (into, from) => *into = from,
    }
}

/// The ports outside these ranges. All ranges are inclusive.
pub(crate) fn free_ports(mut taken: Vec<(u16, u16)>) -> Vec<(u16, u16)> {
    let (mut ranges, mut next) = (Vec::new(), Some(1));
    taken.sort_unstable();
    for (first, last) in taken {
        ranges.extend(next.filter(|it| *it < first).map(|it| (it, first - 1)));
        next = next.zip(last.checked_add(1)).map(|(a, b)| a.max(b));
    }
    ranges.extend(next.map(|it| (it, u16::MAX)));
    ranges
}

/// A member, before it is added to a pool.
pub(crate) struct Member {
    /// The list of the pool that it belongs in.
    list: &'static str,
    pub(crate) spec: Value,
}

impl Member {
    /// A member with an IP address or a host name.
    pub(crate) fn new(cx: &Context<'_>, host: &str, port: Value) -> Converted<Self> {
        let holds_address =
            |name: &str| name.split('_').any(|it| it == "IP" || it.starts_with("ADDR"));
        let is_variable = host.chars().all(|c| cx.marked(c).is_some_and(holds_address));
        if host.is_empty() {
            return Err(bad_value(host));
        }
        let mut spec = json!({});
        spec["port"] = port;
        if host.parse::<IpAddr>().is_ok() || is_variable || host == "localhost" {
            let address = if host == "localhost" { "127.0.0.1" } else { host };
            spec["address"] = json!(address);
            return Ok(Self { list: "members", spec });
        }
        spec["host"] = json!(host.trim_end_matches('.'));
        if !host.ends_with('.') {
            spec["lookup"] = json!("system");
        }
        Ok(Self { list: "dns_members", spec })
    }

    /// A member on a Unix socket.
    pub(crate) fn socket(cx: &mut Context<'_>, path: &str) -> Self {
        cx.node.socket_directories.insert(parent(path).to_owned());
        Self { list: "members", spec: json!({ "path": path }) }
    }

    pub(crate) fn is_dns(&self) -> bool {
        self.list == "dns_members"
    }

    /// Gives it these monitors, in a pool that has the `shared` ones.
    pub(crate) fn set_monitors(&mut self, own: &[String], shared: Option<&Vec<String>>) {
        match shared.filter(|it| *it != own) {
            None => {}
            Some(_) if own.is_empty() => push(&mut self.spec["opt_out"], json!("monitors")),
            Some(_) => self.spec["monitors"] = json!(own),
        }
    }

    /// Adds it to a pool. A second member with the same address adds its weight to the first.
    pub(crate) fn add_to(mut self, cx: &mut Context<'_>, pool: &mut Value, name: Option<&str>) {
        let list = &mut pool[self.list];
        let known = list.as_array_mut().map(Vec::as_mut_slice).unwrap_or_default();
        cx.spend(known.len());
        let name = name.filter(|_| self.list == "members").map(crate::output::resource_name);
        if let Some(name) = name.filter(|name| known.iter().all(|it| it["name"] != *name)) {
            self.spec["name"] = json!(name);
        }
        let fields = ["address", "host", "path", "port"];
        match known.iter_mut().find(|it| fields.iter().all(|key| it[key] == self.spec[key])) {
            Some(first) if first["priority"] == self.spec["priority"] => {
                let weight = |member: &Value| member["weight"].as_u64().unwrap_or(1);
                first["weight"] = json!(weight(first).saturating_add(weight(&self.spec)).min(256));
            }
            Some(_) => {}
            None => push(list, self.spec),
        }
    }
}
