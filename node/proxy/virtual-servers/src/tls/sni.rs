//! Which certificate a client gets, by the name that it asks for, or else by the address that it connected to.
//!
//! Invariant: looking one up allocates nothing and takes no longer with 10,000 certificates than with
//! ten.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use ballast_clock::now_s;
use ballast_model::UnknownName;
use rustls::SignatureScheme;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use crate::server_names::ServerNames;
use crate::tls::certificate::Certificate;

/// The maximum number of certificates for one name that are kept only because of their validity period.
const SPARE_MAX_COUNT: usize = 8;

/// The certificates of a virtual server, by name.
#[derive(Debug, Default)]
pub(crate) struct SniTable {
    exact: HashMap<Box<str>, Choice>,
    /// By what follows the `*.`; RFC 6125 §6.4.3 lets the star stand for one label.
    wildcard: HashMap<Box<str>, Choice>,
    /// For clients that ask for no name: RFC 6066 §3 forbids addresses in SNI.
    by_address: HashMap<IpAddr, Choice>,
    /// For those of them that connected to another address.
    default: Option<Choice>,
    /// Whether it is for clients that ask for an unknown one too.
    is_for_unknown: bool,
}

/// The certificates for one name: the first, and those with another key algorithm or validity period.
#[derive(Clone, Debug)]
pub(super) struct Choice {
    first: Arc<Certificate>,
    others: Vec<Arc<Certificate>>,
}

impl SniTable {
    /// The first certificate is the default; of several for one name, the first counts whose key the
    /// client can use.
    pub(crate) fn new(certificates: &[Arc<Certificate>], unknown_name: UnknownName) -> Self {
        let mut table = Self {
            is_for_unknown: unknown_name == UnknownName::Default,
            exact: HashMap::with_capacity(certificates.len()),
            ..Self::default()
        };
        let offers: Vec<_> = certificates.iter().flat_map(offers).collect();
        let mut listed = ServerNames::default();
        for limit in offers.iter().filter_map(|it| it.limit) {
            listed.entry(limit).or_insert(limit);
        }
        for Offer { certificate, name, limit } in offers {
            if listed.matching(name).next().copied() != limit {
                continue;
            }
            let (names, name) = match name.strip_prefix("*.") {
                Some(suffix) => (&mut table.wildcard, suffix),
                None => (&mut table.exact, name),
            };
            match names.get_mut(name) {
                Some(choice) => choice.add(certificate),
                None => {
                    names.insert(name.into(), Choice::new(certificate));
                }
            }
        }
        // `server_names` limits a certificate to those names.
        for certificate in certificates.iter().filter(|it| it.server_names.is_empty()) {
            for address in certificate.addresses() {
                let choice = table.by_address.entry(address.to_canonical());
                choice.or_insert_with(|| Choice::new(certificate)).add(certificate);
            }
        }
        let Some(first) = certificates.first() else { return table };
        // Whoever asks for nothing may lack the algorithm of the default's key all the same.
        let of_same_name = first.names().first().and_then(|name| table.find_known(name)).cloned();
        let is_default = |choice: &Choice| Arc::ptr_eq(&choice.first, first);
        table.default = Some(of_same_name.filter(is_default).unwrap_or_else(|| Choice::new(first)));
        table
    }

    /// Whether there is any certificate: the first is the default.
    pub(crate) fn has_default(&self) -> bool {
        self.default.is_some()
    }

    /// Whether a certificate is for `name`, which is in lower case and may be a wildcard.
    pub(crate) fn covers(&self, name: &str) -> bool {
        self.find_known(name).is_some()
    }

    /// The certificates for `name`, which is in lower case.
    pub(super) fn find(&self, name: &str) -> Option<&Choice> {
        let default = self.default.as_ref().filter(|_| self.is_for_unknown);
        self.find_known(name).or(default)
    }

    /// The certificates that are for `name` itself, which is in lower case and may be a wildcard.
    pub(super) fn find_known(&self, name: &str) -> Option<&Choice> {
        if let Some(suffix) = name.strip_prefix("*.") {
            return self.wildcard.get(suffix);
        }
        self.covering(name).next()
    }

    /// The certificates for the exact `name`, and then those for its wildcard.
    fn covering(&self, name: &str) -> impl Iterator<Item = &Choice> {
        let wildcard = std::iter::once_with(move || self.wildcard.get(name.split_once('.')?.1));
        self.exact.get(name).into_iter().chain(wildcard.flatten())
    }
}

/// A name that a certificate can be selected for.
struct Offer<'a> {
    certificate: &'a Arc<Certificate>,
    name: &'a str,
    /// The entry in its `server_names` that allows it.
    limit: Option<&'a str>,
}

fn offers(certificate: &Arc<Certificate>) -> Vec<Offer<'_>> {
    let names = certificate.names().iter().map(String::as_str);
    if certificate.server_names.is_empty() {
        return names.map(|name| Offer { certificate, name, limit: None }).collect();
    }
    let wildcards: HashSet<_> = names.clone().filter_map(|it| it.strip_prefix("*.")).collect();
    let (mut limits, mut all) = (ServerNames::default(), Vec::new());
    for name in certificate.server_names.iter().map(String::as_str) {
        limits.entry(name).or_insert(name);
        if name.split_once('.').is_some_and(|(_, parent)| wildcards.contains(parent)) {
            all.push(Offer { certificate, name, limit: Some(name) });
        }
    }
    let own =
        names.map(|name| Offer { certificate, name, limit: limits.matching(name).next().copied() });
    all.extend(own.filter(|it| it.limit.is_some()));
    all
}

impl Choice {
    fn new(certificate: &Arc<Certificate>) -> Self {
        Self { first: Arc::clone(certificate), others: Vec::new() }
    }

    /// Adds it, unless a certificate with the same key algorithm is valid whenever it is.
    fn add(&mut self, certificate: &Arc<Certificate>) {
        let (algorithm, period) = (certificate.algorithm(), certificate.validity_s());
        let is_full = self.others.len() >= SPARE_MAX_COUNT;
        let is_redundant = self.all().filter(|it| it.algorithm() == algorithm).any(|known| {
            let known = known.validity_s();
            is_full || known.contains(period.start()) && known.contains(period.end())
        });
        if !is_redundant {
            self.others.push(Arc::clone(certificate));
        }
    }

    /// The first certificate that is valid at `now_s` and can make one of these signatures.
    fn valid(&self, schemes: &[SignatureScheme], now_s: i64) -> Option<&Arc<Certificate>> {
        self.all().find(|it| it.validity_s().contains(&now_s) && it.can_sign(schemes))
    }

    /// All of them.
    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Certificate>> {
        std::iter::once(&self.first).chain(&self.others)
    }

    /// The one for a client that understands those signatures.
    pub(super) fn of(&self, schemes: &[SignatureScheme]) -> &Arc<Certificate> {
        if self.others.is_empty() {
            return &self.first;
        }
        let usable = || self.all().find(|it| it.can_sign(schemes));
        self.valid(schemes, now_s()).or_else(usable).unwrap_or(&self.first)
    }
}

/// Has handshakes look into the table of now.
#[derive(Debug, Default)]
pub(super) struct Resolver {
    own: ArcSwap<SniTable>,
    /// The certificates of each site, by its domains. They are never served for another site's.
    pub(super) sites: ArcSwap<ServerNames<Arc<SniTable>>>,
}

impl Resolver {
    pub(super) fn replace(&self, table: SniTable) {
        self.own.store(Arc::new(table));
    }

    pub(super) fn table(&self) -> Arc<SniTable> {
        self.own.load_full()
    }

    /// The resolver for a client that connected to `address`, if a certificate is for that address.
    pub(super) fn at(self: &Arc<Self>, address: IpAddr) -> Option<Arc<dyn ResolvesServerCert>> {
        let own = self.own.load().by_address.get(&address.to_canonical())?.clone();
        Some(Arc::new(AtAddress { own, by_name: Arc::clone(self) }))
    }
}

/// Prefers the certificates of one address for clients that ask for no name.
#[derive(Debug)]
struct AtAddress {
    own: Choice,
    by_name: Arc<Resolver>,
}

impl ResolvesServerCert for AtAddress {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        match hello.server_name() {
            Some(_) => self.by_name.resolve(hello),
            None => Some(self.own.of(hello.signature_schemes()).key()),
        }
    }
}

impl ResolvesServerCert for Resolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let (table, sites, schemes) =
            (self.own.load(), self.sites.load(), hello.signature_schemes());
        // rustls provides the name in lowercase.
        let Some(name) = hello.server_name() else {
            let of_default_site = || sites.matching("").next()?.default.as_ref();
            return Some(table.default.as_ref().or_else(of_default_site)?.of(schemes).key());
        };
        let site = sites.matching(name).next().map(Arc::as_ref);
        Some(select((site, &table), name, schemes, now_s())?.key())
    }
}

/// The certificate for `name`: a site's before the virtual server's, and an exact name before a wildcard. One that is not
/// valid at `now_s` is served only if no other covers the name.
fn select<'t>(
    (site, table): (Option<&'t SniTable>, &'t SniTable),
    name: &str,
    schemes: &[SignatureScheme],
    now_s: i64,
) -> Option<&'t Arc<Certificate>> {
    let covering = || site.into_iter().chain([table]).flat_map(|it| it.covering(name));
    covering().find_map(|it| it.valid(schemes, now_s)).or_else(|| {
        let choice = covering().next().or_else(|| site?.default.as_ref());
        Some(choice.or_else(|| table.find(name))?.of(schemes))
    })
}

#[cfg(test)]
mod tests;
