//! The new site form: its input, and the single configuration document with all resources that the site needs.

pub(crate) mod hosts;
pub(crate) mod listing;
pub(crate) mod removal;
pub(crate) mod sharing;

use std::net::IpAddr;

use ballast_model::{Kind, Protocol};
use serde_json::{Value, json};

use crate::certificate::chain;
use crate::declared::{Declared, ServerView};
use crate::index::Index;
use crate::pasted::{self, Pasted};
use sharing::Shared;

/// The default port for plain HTTP.
pub(crate) const HTTP_PORT: u16 = 80;
/// The longest list of domains in the description of a new virtual server.
const DESCRIBED_MAX_BYTES: usize = 4_096;

/// The input of the form.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Site {
    pub(crate) name: String,
    /// Empty if the site serves any host.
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
    fn push(&mut self, kind: Kind, document: Value) {
        match &mut self.declaration[kind.field()] {
            Value::Array(list) => list.push(document),
            none => *none = Value::Array(vec![document]),
        }
    }

    /// Adds a new resource, and returns the unused name that it gets.
    fn create(&mut self, kind: Kind, wanted: &str, spec: Value) -> String {
        let name = free_name(self.index, kind, wanted);
        let mut document = json!({ "name": name, "labels": self.labels });
        document["spec"] = spec;
        self.push(kind, document);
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
    /// Everything that the site needs: a new virtual server, or the changes to a `shared` one. New resources get
    /// unused names.
    pub(crate) fn declaration(&self, index: &Index, shared: Option<&Shared>) -> Value {
        let labels = shared.map_or_else(|| json!({}), Shared::labels);
        let mut documents = Documents { declaration: json!({}), index, labels };
        let pool = self.pool.clone().unwrap_or_else(|| self.create_pool(&mut documents));
        let certificate = self.protocol.ends_tls().then(|| self.certificate_name(&mut documents));
        if let Some(shared) = shared {
            let (server, policy) = shared.with_site(self, index, &pool, certificate.as_deref());
            documents.push(Kind::VirtualServer, server);
            documents.push(Kind::Policy, policy);
        } else {
            let mut spec = json!({
                "protocol": self.protocol,
                "addresses": [self.address.trim()],
                "ports": [typed_number(&self.port)],
                "pool": pool,
            });
            if let Some(certificate) = certificate {
                spec["certificates"] = json!([certificate]);
            }
            // The first site gets all requests. A host rule would keep policies that are added later from running.
            let mut described = self.domains.clone();
            while described.iter().map(|it| it.len() + 2).sum::<usize>() > DESCRIBED_MAX_BYTES {
                described.pop();
            }
            let server =
                json!({ "name": self.name, "description": described.join(", "), "spec": spec });
            documents.push(Kind::VirtualServer, server);
        }
        if self.is_redirected {
            let spec = json!({
                "protocol": "http",
                "addresses": [self.address.trim()],
                "ports": [HTTP_PORT],
                "pool": pool,
                "http": { "force_https": { "port": typed_number(&self.port) } },
            });
            documents.create(Kind::VirtualServer, &format!("{}-http", self.name), spec);
        }
        documents.declaration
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

    /// Creates the certificate unless it exists, and returns its name.
    fn certificate_name(&self, documents: &mut Documents<'_>) -> String {
        let acme = |account: &str| json!({ "acme": { "account": account, "names": self.domains } });
        let spec = match &self.certificate {
            Source::Existing(name) => return name.clone(),
            Source::Pem(pem) => json!({ "chain_pem": chain::in_order(pem) }),
            Source::Acme(account) => acme(account),
            Source::AcmeWithNewAccount { directory_url, email, terms_agreed } => {
                let spec = json!({
                    "directory_url": directory_url.trim(),
                    "contacts": email.split_whitespace().collect::<Vec<_>>(),
                    "terms_of_service_agreed": terms_agreed,
                });
                acme(&documents.create(Kind::AcmeAccount, "acme", spec))
            }
        };
        documents.create(Kind::Certificate, &self.name, spec)
    }

    /// The sections of the form with missing or invalid input.
    pub(crate) fn missing(&self, index: &Index) -> Vec<Part> {
        let is_taken = index.find(Kind::VirtualServer, &self.name).is_some();
        let source = Some(&self.certificate).filter(|_| self.protocol.ends_tls());
        let faults = [
            (self.name.is_empty() || is_taken, Part::Name),
            (self.address.trim().parse::<IpAddr>().is_err(), Part::Address),
            (self.port.trim().parse::<u16>().is_err(), Part::Address),
            (!self.domains.iter().all(|domain| hosts::is_domain(domain)), Part::Domains),
            (self.domains.is_empty() && source.is_some_and(Source::is_acme), Part::Domains),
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

fn unused_name(wanted: &str, is_used: impl Fn(&str) -> bool) -> String {
    let numbered = (2_u32..).map(|number| format!("{wanted}-{number}"));
    let mut names = std::iter::once(wanted.to_owned()).chain(numbered);
    names.find(|name| !is_used(name)).unwrap_or_default()
}

/// The section of the form that an error in the configuration document belongs to.
pub(crate) fn part_of(pointer: &str) -> Part {
    let mut path = pointer.split('/').skip(1);
    match (path.next(), path.next(), path.next(), path.next()) {
        // New resources are named after the site.
        (Some("pools" | "monitors" | "certificates"), _, Some("name"), _) => Part::Name,
        (Some("policies"), ..) if pointer.ends_with("/name") => Part::Name,
        (Some("policies"), ..) if pointer.ends_with("/pool") => Part::Members,
        (Some("policies"), ..) => Part::Domains,
        (Some("certificates"), ..) if pointer.contains("/acme/names") => Part::Domains,
        (Some("acme_accounts"), _, _, Some("contacts")) => Part::Email,
        (Some("acme_accounts"), ..) => Part::Directory,
        (_, Some("0"), Some("description"), _) => Part::Domains,
        (Some("pools"), ..) => Part::Members,
        (Some("monitors"), ..) => Part::Check,
        (Some("certificates"), ..) => Part::Certificate,
        (_, Some("0"), Some("name"), _) => Part::Name,
        (_, Some("0"), _, Some("certificates")) => Part::Certificate,
        (_, Some("0"), _, Some("pool")) => Part::Members,
        (_, Some("0"), ..) => Part::Address,
        _ => Part::Redirect,
    }
}

/// The server that an error in the configuration document points to.
pub(crate) fn server_at(declaration: &Value, pointer: &str) -> Option<String> {
    let pool = "/pools/0";
    pasted::server_at(declaration.pointer(pool)?, pointer.strip_prefix(pool)?)
}

/// The HTTPS port that a virtual server redirects all requests to.
pub(crate) fn redirect_port(spec: &ServerView) -> Option<u16> {
    let port = spec.http.force_https.as_ref()?["port"].as_u64().unwrap_or(443);
    u16::try_from(port).ok()
}

/// Whether HTTP can be redirected to HTTPS at `address`, which requires that no other virtual server has port 80 there.
pub(crate) fn can_redirect(declared: &Declared, address: &str) -> bool {
    let Ok(address) = address.trim().parse::<IpAddr>() else { return false };
    let has_port = |spec: &ServerView| {
        spec.enabled && spec.addresses.contains(&address) && spec.ports.contains(&HTTP_PORT)
    };
    !declared.virtual_servers.iter().any(|server| has_port(&server.spec))
}

#[cfg(test)]
mod tests;
