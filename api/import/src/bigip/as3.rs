//! Reads an AS3 declaration into the objects that it would create.

mod policy;
mod service;

use std::collections::HashMap;
use std::rc::Rc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value};

use super::tcl;
use crate::context::{Context, Id};
use crate::directive::{Directive, is_in};
use crate::files::File;
use crate::note::{no_equivalent, suggests_restriction};

/// Properties that have a tmsh counterpart with a plain value: the class, the property, and the counterpart.
const PLAIN: &[(&str, &str, &str)] = &[
    ("*", "remark", "description"),
    ("Service_Address", "virtualAddress", "address"),
    ("Service_Address", "routeAdvertisement", "route-advertisement"),
    ("Service_Address", "trafficGroup", "traffic-group"),
    ("Service_*", "pool", "pool"),
    ("Service_*", "maxConnections", "connection-limit"),
    ("Service_*", "translateServerAddress", "translate-address"),
    ("Service_*", "translateServerPort", "translate-port"),
    ("Service_*", "layer4", "ip-protocol"),
    ("Service_*", "policyWAF", "waf-policy"),
    ("Service_*", "policyIAM", "waf-policy"),
    ("Service_*", "profileAccess", "waf-policy"),
    ("Service_*", "policyFirewallEnforced", "fw-enforced-policy"),
    ("Service_*", "policyPerRequestAccess", "per-flow-request-access-policy"),
    ("Service_*", "profileBotDefense", "waf-policy"),
    ("Service_*", "profileApiProtection", "waf-policy"),
    ("Service_*", "ipIntelligencePolicy", "ip-intelligence-policy"),
    ("Service_*", "securityLogProfiles", "security-log-profiles"),
    ("Service_*", "sourceAddress", "source-address-list"),
    ("Service_*", "policyIPIntelligence", "ip-intelligence-policy"),
    ("Data_Group", "keyDataType", "type"),
    ("Service_*", "mirroring", "mirror"),
    ("Pool", "loadBalancingMode", "load-balancing-mode"),
    ("Pool", "minimumMembersActive", "min-active-members"),
    ("Pool", "slowRampTime", "slow-ramp-time"),
    ("Pool", "serviceDownAction", "service-down-action"),
    ("Pool", "reselectTries", "reselect-tries"),
    ("Monitor", "send", "send"),
    ("Monitor", "receive", "recv"),
    ("Monitor", "interval", "interval"),
    ("Monitor", "timeout", "timeout"),
    ("Persist", "cookieName", "cookie-name"),
    ("Persist", "cookieMethod", "method"),
    ("Persist", "duration", "timeout"),
    ("Persist", "addressMask", "mask"),
    ("*_Profile", "idleTimeout", "idle-timeout"),
    ("HTTP_Profile", "xForwardedFor", "insert-xforwarded-for"),
    ("HTTP_Profile", "fallbackRedirect", "fallback-host"),
    ("HTTP_Profile", "rewriteRedirects", "redirect-rewrite"),
    ("TLS_*", "ciphers", "ciphers"),
    ("TLS_Server", "authenticationMode", "peer-cert-mode"),
    ("TLS_Server", "crlFile", "crl-file"),
    ("TLS_Server", "nonSslConnectionsEnabled", "allow-non-ssl"),
    ("TLS_Client", "serverName", "server-name"),
    ("TLS_Client", "sendSNI", "server-name"),
    ("HTTP_Profile", "whiteOutHeader", "header-erase"),
];
/// The kind and subtype of the object for each class.
const CLASSES: &[(&str, &str, &str)] = &[
    ("Service_Address", "virtual-address", ""),
    ("Service_*", "virtual", ""),
    ("Net_Address_List", "address-list", ""),
    ("Pool", "pool", ""),
    ("Monitor", "monitor", ""),
    ("Persist", "persistence", ""),
    ("iRule", "rule", ""),
    ("SNAT_Pool", "snatpool", ""),
    ("Data_Group", "data-group", "internal"),
    ("Endpoint_Policy", "policy", ""),
    ("TLS_Server", "profile", "client-ssl"),
    ("TLS_Client", "profile", "server-ssl"),
    ("HTTP_Profile", "profile", "http"),
    ("HTTP_Compress", "profile", "http-compression"),
    ("TCP_Profile", "profile", "tcp"),
    ("UDP_Profile", "profile", "udp"),
    ("L4_Profile", "profile", "fastl4"),
    ("HTTP2_Profile", "profile", "http2"),
    ("HTTP_Acceleration_Profile", "profile", "web-acceleration"),
    ("Analytics_*Profile", "profile", "analytics"),
    ("Traffic_Log_Profile", "profile", "request-log"),
    ("Multiplex_Profile", "profile", "one-connect"),
];

type Fields = Map<String, Value>;

struct Reader<'r, 'a> {
    cx: &'r mut Context<'a>,
    file: Rc<str>,
    text: &'r str,
    /// The offset and line of each key, by the keys that lead to it.
    places: HashMap<Vec<String>, (usize, usize)>,
    /// The keys that lead to the current object.
    path: Vec<String>,
}

pub(super) fn read(cx: &mut Context<'_>, file: &File, objects: &mut Vec<Directive>) {
    let name: Rc<str> = file.path.as_str().into();
    let document: Value = match serde_json::from_str(&file.text) {
        Ok(document) => document,
        Err(error) => {
            let id = cx.record(
                &name,
                0,
                error.line(),
                file.text
                    .lines()
                    .nth(error.line().saturating_sub(1))
                    .map_or("", |it| it.split(':').next().unwrap_or(it)),
            );
            return cx.invalid(id, note!("This is not valid JSON: {}.", error));
        }
    };
    let mut reader =
        Reader { cx, file: name, text: &file.text, places: places(&file.text), path: Vec::new() };
    reader.walk(&document, &Fields::new(), objects);
}

/// Finds the keys of a valid JSON document, down to the properties of the objects in applications.
fn places(text: &str) -> HashMap<Vec<String>, (usize, usize)> {
    let (mut places, mut path, mut line) = (HashMap::new(), Vec::<String>::new(), 1);
    let mut bytes = text.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\n' => line += 1,
            b'{' | b'[' => path.push(String::new()),
            b'}' | b']' => drop(path.pop()),
            b'"' => {
                let mut is_escaped = false;
                let end = bytes.find(|it| {
                    let is_end = !is_escaped && it.1 == b'"';
                    is_escaped = !is_escaped && it.1 == b'\\';
                    is_end
                });
                let end = end.map_or(at + 1, |it| it.0);
                let is_shallow = path.len() <= 6;
                if let Some(last) = path.last_mut().filter(|_| {
                    is_shallow && end - at < 256 && text[end + 1..].trim_start().starts_with(':')
                }) {
                    text[at + 1..end].clone_into(last);
                    places.insert(path.clone(), (at, line));
                }
            }
            _ => {}
        }
    }
    places
}

/// A value as tmsh writes it. A reference is the name that it refers to.
fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Bool(value) => if *value { "enabled" } else { "disabled" }.to_owned(),
        Value::Object(fields) => {
            match fields.get("base64").and_then(|it| STANDARD.decode(it.as_str()?).ok()) {
                Some(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
                None => ["use", "bigip", "text", "ingress"]
                    .iter()
                    .find_map(|it| fields.get(*it))
                    .map(text)
                    .unwrap_or_default(),
            }
        }
        Value::Number(number) => number.to_string(),
        _ => String::new(),
    }
}

/// The elements of a list, or the one value that stands for it.
fn items(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or(if value.is_null() { &[] } else { std::slice::from_ref(value) }, Vec::as_slice)
}

fn line(id: Id, words: &[&str]) -> Directive {
    Directive { id, words: words.iter().map(|it| (*it).to_owned()).collect(), block: None }
}

fn block(id: Id, name: &str, children: Vec<Directive>) -> Directive {
    Directive { block: Some(children), ..line(id, &[name]) }
}

fn names(id: Id, key: &str, value: &Value) -> Directive {
    block(id, key, items(value).iter().map(|it| line(id, &[&text(it)])).collect())
}

fn destination(address: &str, port: &str) -> String {
    format!("{address}{}{port}", if address.contains(':') { '.' } else { ':' })
}

impl Reader<'_, '_> {
    /// The report's entry for a property of the current object, or for the object itself.
    fn record(&mut self, key: Option<&str>) -> Id {
        let path: Vec<_> = self.path.iter().cloned().chain(key.map(str::to_owned)).collect();
        let (offset, line) = self.places.get(&path).copied().unwrap_or((0, 1));
        let source = self.text[offset..].split(['\n', '{', '[']).next().unwrap_or_default();
        self.cx.record(&self.file, offset, line, source.trim_end().trim_end_matches([',', ':']))
    }

    fn walk(&mut self, value: &Value, siblings: &Fields, objects: &mut Vec<Directive>) {
        for inner in value.as_array().into_iter().flatten().filter(|it| it.is_object()) {
            self.path.push(String::new());
            self.walk(inner, siblings, objects);
            self.path.pop();
        }
        let Some(fields) = value.as_object().filter(|it| self.cx.spend(100 * it.len())) else {
            return;
        };
        match value["class"].as_str() {
            Some(class) if !is_in("AS3 ADC Tenant Application Controls Constants", class) => {
                self.object(class, fields, siblings, objects);
            }
            _ if self.path.len() < 5 => {
                let first = objects.len();
                for (key, inner) in fields {
                    self.path.push(key.clone());
                    self.walk(inner, fields, objects);
                    self.path.pop();
                }
                if value["enable"] == false {
                    let id = self.record(Some("enable"));
                    let servers = objects[first..].iter_mut().filter(|it| it.name() == "virtual");
                    servers.for_each(|it| {
                        it.block.get_or_insert_default().push(line(id, &["disabled"]));
                    });
                }
            }
            _ => {}
        }
    }

    fn object(
        &mut self,
        class: &str,
        fields: &Fields,
        siblings: &Fields,
        objects: &mut Vec<Directive>,
    ) {
        let id = self.record(None);
        self.cx.sections.push(id);
        let Some((_, kind, subtype)) = CLASSES.iter().find(|it| is_in(it.0, class)) else {
            return self
                .cx
                .settle(
                    id,
                    if is_in("Certificate CA_Bundle", class) {
                        Ok(())
                    } else {
                        Err(no_equivalent(class))
                    },
                )
                .unwrap_or_default();
        };
        let mut segments = self.path[self.path.len().saturating_sub(3)..].to_vec();
        // The templates call every service the same.
        if let [.., application, last] = &mut segments[..]
            && is_in("service serviceMain", last)
        {
            last.clone_from(application);
        }
        let field = |key: &str| fields.get(key).map(text).unwrap_or_default();
        let subtype = if field("storageType") == "external" { "external" } else { subtype };
        let subtype = format!(
            "{subtype}{}{}",
            field("monitorType"),
            field("persistenceMethod").replace("source-address", "source-addr")
        );
        let mut children = combined(id, class, fields);
        for (key, value) in fields.iter().filter(|it| {
            !is_in("class label monitorType persistenceMethod shareAddresses storageType", it.0)
        }) {
            let id = self.record(Some(key));
            match PLAIN.iter().find(|it| is_in(it.0, class) && it.1 == key) {
                Some((.., name)) => children.push(line(id, &[name, &text(value)])),
                None => children.extend(self.property(id, (class, key), value, siblings)),
            }
        }
        let object = Directive {
            block: Some(children),
            ..line(id, &[kind, &subtype, &format!("/{}", segments.join("/"))])
        };
        if *kind == "virtual" {
            self.service(class, fields, &object, objects);
        } else {
            objects.push(object);
        }
    }

    fn property(
        &mut self,
        id: Id,
        (class, key): (&str, &str),
        value: &Value,
        siblings: &Fields,
    ) -> Vec<Directive> {
        let pair = |name: &Value| {
            let certificate = siblings.get(&text(name)).unwrap_or(&Value::Null);
            let parts = [("cert", "certificate"), ("key", "privateKey"), ("chain", "chainCA")]
                .into_iter()
                .filter(|it| !certificate[it.1].is_null());
            parts.map(|(name, key)| line(id, &[name, &text(&certificate[key])])).collect()
        };
        vec![match (class, key) {
            ("TLS_Server", "certificates") => block(
                id,
                "cert-key-chain",
                items(value)
                    .iter()
                    .map(|it| block(id, &text(&it["certificate"]), pair(&it["certificate"])))
                    .collect(),
            ),
            ("TLS_Client", "clientCertificate") => return pair(value),
            ("TLS_Server", "authenticationTrustCA") | ("TLS_Client", "trustCA") => {
                let bundle = siblings.get(&text(value)).map_or(value, |it| &it["bundle"]);
                line(id, &["ca-file", &text(bundle).replace("generic", "none")])
            }
            // `combined` reads these.
            ("HTTP_Profile", _) if key.starts_with("hsts") => return self.settled(id),
            ("TLS_Server" | "TLS_Client", _)
                if is_in("tls1_*Enabled ssl3Enabled dtls*Enabled", key) =>
            {
                return self.settled(id);
            }
            ("TLS_Client", "validateCertificate") => {
                line(id, &["peer-cert-mode", if *value == true { "require" } else { "ignore" }])
            }
            ("Endpoint_Policy", "strategy") => line(id, &["strategy", &text(value)]),
            ("Endpoint_Policy", "rules") => {
                block(id, "rules", items(value).iter().map(|it| policy::rule(id, it)).collect())
            }
            ("Pool", "members") => {
                for member in items(value) {
                    let is_off = |it: &Value| *it == -1 || *it == "static" || *it == "fqdn";
                    for key in ["addressDiscovery", "rateLimit", "monitors"] {
                        if member.get(key).is_some_and(|it| !is_off(it)) {
                            self.cx.unconverted(id, no_equivalent(key));
                        }
                    }
                }
                counterpart(id, (class, key), value)
            }
            ("iRule", "iRule") => return self.code(id, value),
            (_, "virtualType") if *value == "internal" => line(id, &["internal"]),
            // `service` reads these.
            _ if class.starts_with("Service_")
                && is_in("virtual* redirect80 snat serverTLS clientTLS profile* enable", key)
                && (key != "enable" || *value != false) =>
            {
                return Vec::new();
            }
            _ => counterpart(id, (class, key), value),
        }]
    }

    fn settled(&mut self, id: Id) -> Vec<Directive> {
        self.cx.converted(id);
        Vec::new()
    }

    fn code(&mut self, id: Id, value: &Value) -> Vec<Directive> {
        if let Some(url) = value.get("url").or(value.get("copyFrom")).or(value.get("bigip")) {
            let url = url["url"].as_str().map_or_else(|| text(url), str::to_owned);
            let name = self.path.last().map_or("", String::as_str);
            let restricts = [name, &url].into_iter().any(|it| suggests_restriction(it).is_some());
            return vec![line(id, &["url", if restricts { "reject" } else { "" }])];
        }
        self.cx.converted(id);
        let origin = tcl::Origin {
            file: &self.file,
            offset: self.text.len() + (id.0 << 20),
            line: self.cx.records[id.0].line,
            counts_lines: false,
        };
        // In backticks, `*name` stands for the path of an object. Other expansions become a command that is unknown.
        let code = text(value).replace("\r\n", "\n");
        let pieces = code.split('`').enumerate().map(|(i, it)| match it.strip_prefix('*') {
            _ if i % 2 == 0 => it,
            Some(name) => crate::files::file_name(name),
            None if it.len() == 1 || it.starts_with(['=', '+', '~', '!']) => "[AS3::expansion]",
            None => it,
        });
        tcl::script(self.cx, &origin, &pieces.collect::<String>(), 0)
    }
}

/// The lines that are made of several properties, and those for defaults that differ from tmsh's.
fn combined(id: Id, class: &str, fields: &Fields) -> Vec<Directive> {
    const DEFAULTS: [(&str, &str, [&str; 2]); 3] = [
        ("HTTP_Profile", "xForwardedFor", ["insert-xforwarded-for", "enabled"]),
        ("Pool", "minimumMembersActive", ["min-active-members", "1"]),
        ("Endpoint_Policy", "strategy", ["strategy", "best-match"]),
    ];
    let has_priorities = || {
        fields
            .get("members")
            .is_some_and(|it| items(it).iter().any(|it| it["priorityGroup"].is_u64()))
    };
    let defaults = DEFAULTS.iter().filter(|it| {
        it.0 == class && !fields.contains_key(it.1) && (class != "Pool" || has_priorities())
    });
    let mut lines: Vec<_> = defaults.map(|it| line(id, &it.2)).collect();
    let present = |keys: &[(&str, &str)]| -> Vec<_> {
        keys.iter()
            .filter_map(|(key, name)| Some(line(id, &[name, &text(fields.get(*key)?)])))
            .collect()
    };
    if fields.get("hstsInsert").is_some_and(|it| *it == true) {
        let keys = [
            ("hstsInsert", "mode"),
            ("hstsPeriod", "maximum-age"),
            ("hstsIncludeSubdomains", "include-subdomains"),
            ("hstsPreload", "preload"),
        ];
        let period = line(id, &["maximum-age", "7862400"]);
        lines.push(block(id, "hsts", [period].into_iter().chain(present(&keys)).collect()));
    }
    let versions = [
        ("tls1_0Enabled", "no-tlsv1"),
        ("tls1_1Enabled", "no-tlsv1.1"),
        ("tls1_2Enabled", "no-tlsv1.2"),
        ("tls1_3Enabled", "no-tlsv1.3"),
    ];
    let mut options = present(&versions);
    options.retain(|it| it.arg(0) == "disabled");
    lines.extend((!options.is_empty()).then(|| block(id, "options", options)));
    lines
}

/// A name in camel case as tmsh would spell it.
fn dashed(name: &str) -> String {
    let spell =
        |c: char| c.is_ascii_uppercase().then_some('-').into_iter().chain([c.to_ascii_lowercase()]);
    name.chars().flat_map(spell).collect()
}

/// The line for a property that depends on no other object.
fn counterpart(id: Id, (class, key): (&str, &str), value: &Value) -> Directive {
    match (class, key) {
        (_, "enable") if *value == false => line(id, &["disabled"]),
        (_, "adminState") => line(id, &[if *value == "enable" { "enabled" } else { "disabled" }]),
        (_, "knownMethods") => block(id, "enforcement", vec![names(id, "known-methods", value)]),
        (_, "unknownMethodAction") => {
            block(id, "enforcement", vec![line(id, &["unknown-method", &text(value)])])
        }
        ("Net_Address_List", "addresses" | "addressLists") => names(id, key, value),
        ("TLS_Server", "requireSNI") => line(id, &["sni-require", &value.to_string()]),
        (_, "iRules") => names(id, "rules", value),
        (_, "policyEndpoint") => names(id, "policies", value),
        (_, "allowVlans" | "rejectVlans") => names(id, "vlans", value),
        (_, "persistenceMethods") => block(
            id,
            "persist",
            items(value)
                .iter()
                .map(|it| {
                    line(
                        id,
                        &[&text(it)
                            .replace("source-address", "source_addr")
                            .replace("tls-session-id", "ssl")],
                    )
                })
                .collect(),
        ),
        ("HTTP_Profile", "insertHeader") => line(
            id,
            &["header-insert", &format!("{}: {}", text(&value["name"]), text(&value["value"]))],
        ),
        ("HTTP_Profile", "maxHeaderCount" | "maxHeaderSize") => {
            block(id, "enforcement", vec![line(id, &[&dashed(key), &text(value)])])
        }
        ("HTTP_Acceleration_Profile", "maximumAge") => line(id, &["cache-max-age", &text(value)]),
        ("HTTP_Acceleration_Profile", "uriIncludeList" | "uriExcludeList") => {
            names(id, &format!("cache-{}", dashed(key.trim_end_matches("List"))), value)
        }
        ("HTTP_Compress", _) if is_in("*Includes *Excludes", key) => {
            names(id, dashed(key).trim_end_matches('s'), value)
        }
        ("SNAT_Pool", "snatAddresses") => names(id, "members", value),
        ("Monitor", "targetPort") => line(id, &["destination", &format!("*:{}", text(value))]),
        ("Pool", "monitors") => Directive {
            words: ["monitor".to_owned()]
                .into_iter()
                .chain(items(value).iter().map(|it| text(it).replace("tcp-half-open", "tcp")))
                .collect(),
            ..line(id, &[])
        },
        ("Pool", "members") => {
            block(id, "members", items(value).iter().flat_map(|it| members(id, it)).collect())
        }
        ("Data_Group", "records") => block(
            id,
            "records",
            items(value)
                .iter()
                .map(|it| {
                    block(id, &text(&it["key"]), vec![line(id, &["data", &text(&it["value"])])])
                })
                .collect(),
        ),
        _ if value.is_array() => names(id, key, value),
        _ => line(id, &[key, &text(value)]),
    }
}

fn members(id: Id, member: &Value) -> Vec<Directive> {
    let state = match member["adminState"].as_str() {
        Some("disable") => Some(["session", "user-disabled"]),
        Some("offline") => Some(["state", "user-down"]),
        _ => (member["enable"] == false).then_some(["state", "user-down"]),
    };
    let numbers = [
        ("ratio", "ratio"),
        ("priorityGroup", "priority-group"),
        ("connectionLimit", "connection-limit"),
    ];
    let numbers = numbers
        .iter()
        .filter(|it| !member[it.0].is_null())
        .map(|it| line(id, &[it.1, &text(&member[it.0])]));
    let common: Vec<_> = numbers.chain(state.map(|it| line(id, &it))).collect();
    let named = items(&member["servers"]).iter().map(|it| &it["address"]);
    let hosts =
        items(&member["serverAddresses"]).iter().chain(named).chain(items(&member["hostname"]));
    hosts
        .map(|it| block(id, &destination(&text(it), &text(&member["servicePort"])), common.clone()))
        .collect()
}
