//! The new site form: its input, and the single configuration document with all resources that the site needs.

pub(crate) mod edits;
pub(crate) mod hosts;
pub(crate) mod listing;
pub(crate) mod removal;
pub(crate) mod sharing;

use std::net::IpAddr;

use ballast_model::{Kind, Protocol, Resource};
use serde_json::{Value, json};

use crate::certificate::chain;
use crate::declared::ServerView;
use crate::index::Index;
use crate::pasted::{self, Pasted};
use sharing::Shared;

/// The default port for plain HTTP.
pub(crate) const HTTP_PORT: u16 = 80;

/// The input of the form.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Site {
    pub(crate) name: String,
    /// Without domains, the form creates a virtual server with a default pool instead of a site resource.
    pub(crate) domains: Vec<String>,
    pub(crate) protocol: Protocol,
    pub(crate) address: String,
    pub(crate) port: String,
    /// Whether plain HTTP requests are redirected to HTTPS.
    pub(crate) is_redirected: bool,
    /// The name of an existing pool, or `None` to create one.
    pub(crate) pool: Option<String>,
    /// The servers of a new pool.
    pub(crate) members: Pasted,
    /// The health check for those servers.
    pub(crate) check: Check,
    pub(crate) certificate: Source,
}

/// Where the site's certificate comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// It is ordered with this existing ACME account.
    Acme(String),
    /// It is ordered with an ACME account that is created along with the site.
    AcmeWithNewAccount { directory_url: String, email: String, terms_agreed: bool },
    /// The name of an existing certificate.
    Existing(String),
    /// The site uses those of its virtual server.
    Inherited,
    /// A chain and its key.
    Pem(String),
}

impl Source {
    pub(crate) fn is_acme(&self) -> bool {
        matches!(self, Self::Acme(_) | Self::AcmeWithNewAccount { .. })
    }
}

/// A configuration document under construction.
struct Documents<'a> {
    declaration: Value,
    index: &'a Index,
    labels: Value,
}

impl Documents<'_> {
    fn push(&mut self, kind: Kind, name: &str, spec: Value) {
        let mut document = json!({ "name": name, "labels": self.labels });
        document["spec"] = spec;
        match &mut self.declaration[kind.field()] {
            Value::Array(list) => list.push(document),
            none => *none = Value::Array(vec![document]),
        }
    }

    /// Adds a new resource, and returns the unused name that it gets.
    fn create(&mut self, kind: Kind, wanted: &str, spec: Value) -> String {
        let name = free_name(self.index, kind, wanted);
        self.push(kind, &name, spec);
        name
    }
}

/// How the members of a new pool are checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    /// An HTTP request for this path.
    Http(String),
    /// An existing monitor.
    Monitor(String),
    None,
    /// A TCP connection.
    Tcp,
}

/// A section of the form, for placing error messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Address,
    Certificate,
    Check,
    Directory,
    Domains,
    Email,
    Members,
    Name,
    Redirect,
    /// The confirmation that domains move here from another site.
    Takeover,
    Terms,
}

impl Site {
    pub(crate) fn has_domains(&self) -> bool {
        !self.domains.is_empty()
    }

    /// Everything that the site needs. It changes nothing that exists, and new resources get unused names.
    pub(crate) fn declaration(&self, index: &Index, shared: &Shared) -> Value {
        let mut documents =
            Documents { declaration: json!({}), index, labels: json!(shared.labels) };
        let pool = self.pool.clone().unwrap_or_else(|| self.create_pool(&mut documents));
        if self.has_domains() {
            self.create_site(&mut documents, shared, &pool);
        } else {
            self.create_servers(&mut documents, &pool);
        }
        documents.declaration
    }

    fn listener(&self, protocol: Protocol, port: &Value) -> Value {
        json!({ "protocol": protocol, "addresses": [self.address.trim()], "ports": [port] })
    }

    /// Creates the site resource, and the virtual servers that do not exist yet.
    fn create_site(&self, documents: &mut Documents<'_>, shared: &Shared, pool: &str) {
        let own = (&shared.server, self.protocol, typed_number(&self.port));
        let plain = self.is_redirected.then(|| (&shared.plain, Protocol::Http, json!(HTTP_PORT)));
        let server = |(existing, protocol, port): (&Option<Resource<ServerView>>, _, Value)| {
            existing.as_ref().map(|it| it.name.clone()).unwrap_or_else(|| {
                let mut spec = self.listener(protocol, &port);
                spec["sites_only"] = json!(true);
                let name = match port.as_u64() {
                    Some(80 | 443) | None => protocol.as_str().to_owned(),
                    Some(port) => format!("{}-{port}", protocol.as_str()),
                };
                documents.create(Kind::VirtualServer, &name, spec)
            })
        };
        let servers: Vec<_> = std::iter::once(own).chain(plain).map(server).collect();
        let mut spec = json!({ "domains": self.domains, "virtual_servers": servers, "pool": pool });
        if self.protocol.ends_tls() {
            self.add_certificate(documents, &mut spec);
        }
        documents.push(Kind::Site, &self.name, spec);
    }

    /// Creates a virtual server that sends all requests to the pool, and the redirect to it.
    fn create_servers(&self, documents: &mut Documents<'_>, pool: &str) {
        let port = typed_number(&self.port);
        let mut spec = self.listener(self.protocol, &port);
        spec["pool"] = json!(pool);
        if self.protocol.ends_tls() {
            self.add_certificate(documents, &mut spec);
        }
        documents.push(Kind::VirtualServer, &self.name, spec);
        if self.is_redirected {
            let mut spec = self.listener(Protocol::Http, &json!(HTTP_PORT));
            (spec["pool"], spec["http"]) =
                (json!(pool), json!({ "force_https": { "port": port } }));
            documents.create(Kind::VirtualServer, &format!("{}-http", self.name), spec);
        }
    }

    fn create_pool(&self, documents: &mut Documents<'_>) -> String {
        let mut monitor = |spec| vec![documents.create(Kind::Monitor, &self.name, spec)];
        let monitors = match &self.check {
            Check::Http(path) => monitor(json!({ "type": "http", "http": self.http_check(path) })),
            Check::Tcp => monitor(json!({ "type": "tcp" })),
            Check::Monitor(name) => vec![name.clone()],
            Check::None => Vec::new(),
        };
        let mut spec = json!({ "monitors": monitors, "members": [] });
        self.members.add_to(&mut spec);
        if let Some(protocol) = self.members.protocol {
            spec["protocol"] = json!(protocol);
        }
        if let Some(tls) = self.members.tls {
            spec["tls"] = json!({ "verify": tls.verify });
        }
        documents.create(Kind::Pool, &self.name, spec)
    }

    /// A check that a working backend passes. Many reject unknown hosts, require a login, or have no page at `/`.
    fn http_check(&self, path: &str) -> Value {
        let path = path.trim();
        let statuses: &[&str] = if path == "/" { &["200-499"] } else { &["200-399", "401", "403"] };
        let mut check = json!({ "path": path, "expect_status": statuses });
        if let Some(host) = self.domains.iter().find(|domain| !domain.starts_with('*')) {
            check["host"] = json!(host);
        }
        check
    }

    /// Adds the certificate to the `spec` of a site or virtual server, and creates what it needs.
    fn add_certificate(&self, documents: &mut Documents<'_>, spec: &mut Value) {
        match &self.certificate {
            Source::Existing(name) => spec["certificates"] = json!([name]),
            Source::Pem(pem) => {
                let chain = json!({ "chain_pem": chain::in_order(pem) });
                spec["certificates"] =
                    json!([documents.create(Kind::Certificate, &self.name, chain)]);
            }
            Source::Inherited => {}
            Source::Acme(account) => spec["acme"] = json!({ "account": account }),
            Source::AcmeWithNewAccount { directory_url, email, terms_agreed } => {
                let account = json!({
                    "directory_url": directory_url.trim(),
                    "contacts": email.split_whitespace().collect::<Vec<_>>(),
                    "terms_of_service_agreed": terms_agreed,
                });
                spec["acme"] =
                    json!({ "account": documents.create(Kind::AcmeAccount, "acme", account) });
            }
        }
    }

    /// The kind of the resource that gets the site's name.
    pub(crate) fn kind(&self) -> Kind {
        if self.has_domains() { Kind::Site } else { Kind::VirtualServer }
    }

    /// The sections of the form with missing or invalid input.
    pub(crate) fn missing(&self, index: &Index) -> Vec<Part> {
        let is_taken = index.find(self.kind(), &self.name).is_some();
        let source = self.protocol.ends_tls().then_some(&self.certificate);
        let faults = [
            (self.name.is_empty() || is_taken, Part::Name),
            (self.address.trim().parse::<IpAddr>().is_err(), Part::Address),
            (self.port.trim().parse::<u16>().is_err(), Part::Address),
            (!self.domains.iter().all(|domain| hosts::is_domain(domain)), Part::Domains),
            (
                self.domains.is_empty()
                    && source.is_some_and(|it| it.is_acme() || *it == Source::Inherited),
                Part::Domains,
            ),
            (matches!(source, Some(Source::Pem(pem)) if pem.trim().is_empty()), Part::Certificate),
            (
                matches!(source, Some(Source::AcmeWithNewAccount { terms_agreed: false, .. })),
                Part::Terms,
            ),
            (self.pool.is_none() && self.members.count() == 0, Part::Members),
            (self.pool.is_none() && !self.members.faults.is_empty(), Part::Members),
        ];
        faults.into_iter().filter(|(is_missing, _)| *is_missing).map(|(_, part)| part).collect()
    }
}

/// Converts the input to a number if possible. Anything else is sent as a string, so that the API reports the error.
fn typed_number(text: &str) -> Value {
    text.trim().parse::<u16>().map_or_else(|_| json!(text), |number| json!(number))
}

/// `wanted` if that name is unused, or else with a numeric suffix, such as `shop-2`.
fn free_name(index: &Index, kind: Kind, wanted: &str) -> String {
    unused_name(wanted, |name| index.find(kind, name).is_some())
}

pub(crate) fn unused_name(wanted: &str, is_used: impl Fn(&str) -> bool) -> String {
    let numbered = (2_u32..).map(|number| format!("{wanted}-{number}"));
    let mut names = std::iter::once(wanted.to_owned()).chain(numbered);
    names.find(|name| !is_used(name)).unwrap_or_default()
}

/// The section of the form that an error in `declaration` belongs to.
pub(crate) fn part_of(declaration: &Value, pointer: &str) -> Part {
    let listener = &declaration["sites"][0]["spec"]["virtual_servers"][0];
    let creates_listener =
        listener.is_null() || *listener == declaration["virtual_servers"][0]["name"];
    match pointer.split('/').skip(1).collect::<Vec<_>>()[..] {
        ["acme_accounts", _, _, "contacts", ..] => Part::Email,
        ["acme_accounts", ..] => Part::Directory,
        ["sites", _, _, "virtual_servers", "1"] => Part::Redirect,
        ["virtual_servers", number, ..] if number != "0" || !creates_listener => Part::Redirect,
        // New resources are named after the site.
        [_, _, "name" | "labels", ..] => Part::Name,
        ["pools", ..] | [_, _, _, "pool"] => Part::Members,
        ["monitors", ..] => Part::Check,
        ["certificates", ..] | [_, _, _, "certificates" | "acme", ..] => Part::Certificate,
        ["sites", _, _, "domains", ..] | ["sites", _, "spec"] => Part::Domains,
        _ => Part::Address,
    }
}

/// The server or domain that an error in `declaration` points to.
pub(crate) fn subject_at(declaration: &Value, pointer: &str) -> Option<String> {
    if pointer.starts_with("/sites/0/spec/domains/") {
        return declaration.pointer(pointer)?.as_str().map(hosts::shown);
    }
    let pool = "/pools/0";
    pasted::server_at(declaration.pointer(pool)?, pointer.strip_prefix(pool)?)
}

/// The HTTPS port that a virtual server redirects all requests to.
pub(crate) fn redirect_port(spec: &ServerView) -> Option<u16> {
    let port = spec.http.force_https.as_ref()?["port"].as_u64().unwrap_or(443);
    u16::try_from(port).ok()
}

#[cfg(test)]
mod tests;
