//! Adds virtual servers, with the settings in an annotation of their Gateway, IngressClass or Service.
//!
//! Invariant: invalid settings leave the previous ones in place, and never close a port.

use serde_json::{Map, Value};

use crate::{Context, Fault, Id, List};

const ANNOTATION: &str = "ballast.lb/settings";
const HTTP: &[&str] = &["http", "https"];
const STREAMS: &[&str] = &["http", "https", "tcp", "tls", "tls_passthrough"];
/// Sections, their fields that can be set, and the protocols that these apply to. Other fields could reach another team's
/// pools, or files on the nodes.
const FIELDS: [(&str, &str, &[&str]); 9] = [
    ("", "accept_proxy_protocol", STREAMS),
    (
        "",
        "connection_limit source_limits",
        &["http", "https", "tcp", "tls", "tls_passthrough", "udp"],
    ),
    ("", "security", HTTP),
    ("", "tcp", &["tcp", "tls", "tls_passthrough"]),
    ("", "udp", &["udp"]),
    (
        "http",
        "access_log allow_ambiguous_paths body_max_bytes buffering drop_invalid_headers escape_non_ascii forwarded_for \
              header_max_bytes header_max_count request_id tracing client_address_header trusted_proxies \
              trusted_proxy_regions upgrades uri_max_bytes via",
        HTTP,
    ),
    (
        "http",
        "body_idle_timeout_ms header_timeout_ms keep_alive_timeout_ms response_idle_timeout_ms response_timeout_ms \
              tunnel_idle_timeout_ms",
        HTTP,
    ),
    ("http", "hsts http3", &["https"]),
    ("tls", "cipher_suites key_exchange_groups max_version min_version", &["https", "tls"]),
];

impl Context<'_> {
    /// Fails with the reason `unavailable` if clients cannot reach the virtual server.
    pub(crate) fn put_server(
        &mut self,
        source: &Id,
        part: &str,
        mut spec: Value,
        unavailable: &'static str,
    ) -> Result<(), Fault> {
        let mut reserved =
            self.settings.reserved_ports.iter().filter(|_| spec["protocol"] != "udp");
        if let Some(port) = reserved.find(|port| spec["ports"][0] == **port) {
            // Ballast would take the port while the daemon restarts, and lock it out.
            let why = format!(
                "TCP port {port} is reserved for the nodes' own daemons; use another, or see cluster.reservedPorts in the chart"
            );
            return Err(Fault(unavailable, why));
        }
        if HTTP.iter().any(|it| spec["protocol"] == *it) {
            // Other controllers accept these paths, and applications such as GitLab depend on that.
            spec["http"]["allow_encoded_slashes"] = true.into();
            spec["http"]["escape_non_ascii"] = true.into();
        }
        let result =
            match self.cluster.metadata(source).and_then(|it| it.annotations.get(ANNOTATION)) {
                None => self.put(List::VirtualServers, source, part, spec),
                Some(text) => self.put_with_settings(source, part, spec, text),
            };
        let name = result.map_err(|why| Fault("Invalid", why))?;
        self.outage(source, name).map_or(Ok(()), |why| Err(Fault(unavailable, why)))
    }

    fn put_with_settings(
        &mut self,
        source: &Id,
        part: &str,
        spec: Value,
        text: &str,
    ) -> Result<String, String> {
        let list = List::VirtualServers;
        parse(text)
            .and_then(|settings| self.put(list, source, part, merge(spec.clone(), &settings)))
            .or_else(|why| {
                let previous =
                    self.memory.servers.get(&self.name(source, part)).unwrap_or(&Value::Null);
                let name = self.put(list, source, part, merge(spec, previous))?;
                self.warn(
                    source,
                    Fault(
                        "InvalidSettings",
                        format!("{ANNOTATION}: {why}; the previous settings stay in use"),
                    ),
                );
                Ok(name)
            })
    }
}

fn parse(text: &str) -> Result<Value, String> {
    let settings: Map<_, _> =
        serde_json::from_str(text).map_err(|error| format!("expected a JSON object: {error}"))?;
    for (key, value) in &settings {
        let (section, names) = match value.as_object().filter(|_| key == "http" || key == "tls") {
            Some(inner) => (&key[..], inner.keys().collect()),
            None => ("", vec![key]),
        };
        let known = || FIELDS.iter().filter(|it| it.0 == section).flat_map(|it| it.1.split(' '));
        if let Some(name) = names.into_iter().find(|name| !known().any(|it| it == *name)) {
            return Err(format!("{name} is not one of {}", known().collect::<Vec<_>>().join(", ")));
        }
    }
    Ok(settings.into())
}

fn merge(mut spec: Value, settings: &Value) -> Value {
    let protocol = spec["protocol"].clone();
    for (section, names, _) in FIELDS.into_iter().filter(|it| it.2.iter().any(|it| protocol == *it))
    {
        let given = if section.is_empty() { settings } else { &settings[section] };
        for (name, value) in names.split(' ').filter_map(|it| Some((it, given.get(it)?))) {
            let target = if section.is_empty() { &mut spec } else { &mut spec[section] };
            target[name] = value.clone();
        }
    }
    spec
}
