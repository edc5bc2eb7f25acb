//! The virtual servers that a new site shares with others, and the labels of its resources.

use std::net::IpAddr;

use ballast_model::resource::Labels;
use ballast_model::spec::scope::SHARED_LABEL;
use ballast_model::{Protocol, Resource, Scope};

use super::{HTTP_PORT, Site};
use crate::declared::{Declared, ServerView};

/// The existing virtual servers on a new site's ports.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Shared {
    /// The one with the site's address, port and protocol.
    pub(crate) server: Option<Resource<ServerView>>,
    /// The one that receives plain HTTP on the address of an HTTPS site.
    pub(crate) plain: Option<Resource<ServerView>>,
    /// The labels for new resources.
    pub(crate) labels: Labels,
}

impl Shared {
    pub(crate) fn new(declared: &Declared, site: &Site, scope: &Scope) -> Self {
        let address = site.address.trim().parse::<IpAddr>().ok();
        let has_address = |it: &&Resource<ServerView>| {
            address.is_some_and(|own| it.spec.addresses.contains(&own))
        };
        let port = site.port.trim().parse().ok().filter(|_| site.protocol.is_http());
        let server = port.and_then(|port| {
            on_port(declared, port).filter(has_address).find(|it| it.spec.protocol == site.protocol)
        });
        // A virtual server without domains gets all requests to its address, so it replaces a wildcard listener there.
        let plain = receiver(declared, &site.address, HTTP_PORT)
            .filter(|it| site.protocol.ends_tls() && (site.has_domains() || has_address(it)));
        // The virtual servers for sites need not be on ports 80 and 443.
        let plain = plain.or_else(|| {
            server.filter(|it| {
                it.spec.sites_only && site.protocol.ends_tls() && site.has_domains()
            })?;
            let mut all = declared.virtual_servers.iter().filter(has_address);
            all.find(|it| {
                it.spec.enabled && it.spec.sites_only && it.spec.protocol == Protocol::Http
            })
        });
        Self { labels: labels(server, scope), server: server.cloned(), plain: plain.cloned() }
    }

    /// Whether the form decides what becomes of the site's plain HTTP requests.
    pub(crate) fn can_redirect(&self, site: &Site) -> bool {
        self.plain.as_ref().is_none_or(|it| {
            site.has_domains() && it.spec.protocol.is_http() && it.spec.http.force_https.is_none()
        })
    }

    /// The existing virtual servers that the site is put on.
    pub(crate) fn used_by(&self, site: &Site) -> Vec<&str> {
        let servers = self.server.iter().chain(self.plain.iter().filter(|_| site.is_redirected));
        servers.filter(|_| site.has_domains()).map(|it| it.name.as_str()).collect()
    }
}

/// A site belongs to the team of its virtual server, unless that is not the user's team.
fn labels(server: Option<&Resource<ServerView>>, scope: &Scope) -> Labels {
    let mut labels = server.map(|it| it.labels.clone()).unwrap_or_default();
    labels.retain(|key, _| key != SHARED_LABEL && !key.starts_with("ballast.lb/"));
    let own = scope.selectors().first().filter(|_| !scope.owns(&labels)).map(ToString::to_string);
    match own.as_deref().and_then(|it| it.split_once('=')) {
        Some((key, value)) => Labels::from([(key.to_owned(), value.to_owned())]),
        None => labels,
    }
}

/// The enabled virtual servers that listen on TCP `port`.
fn on_port(declared: &Declared, port: u16) -> impl Iterator<Item = &Resource<ServerView>> {
    declared.virtual_servers.iter().filter(move |server| {
        let spec = &server.spec;
        let in_range = spec.port_ranges.iter().any(|range| range.ports().contains(&port));
        spec.enabled && spec.protocol != Protocol::Udp && (spec.ports.contains(&port) || in_range)
    })
}

/// The virtual server that receives connections to `address` and `port`, possibly through a wildcard address.
pub(crate) fn receiver<'a>(
    declared: &'a Declared,
    address: &str,
    port: u16,
) -> Option<&'a Resource<ServerView>> {
    let address = address.trim().parse::<IpAddr>().ok()?;
    let is_wildcard = |it: &IpAddr| it.is_unspecified() && it.is_ipv4() == address.is_ipv4();
    let exact = on_port(declared, port).find(|it| it.spec.addresses.contains(&address));
    exact.or_else(|| on_port(declared, port).find(|it| it.spec.addresses.iter().any(is_wildcard)))
}

/// The virtual server that the form suggests: one that exists for sites, preferably with HTTPS.
pub(crate) fn suggested(declared: &Declared) -> Option<&ServerView> {
    let all = declared.virtual_servers.iter().map(|it| &it.spec);
    all.filter(|it| it.enabled && it.sites_only && !it.ports.is_empty())
        .min_by_key(|it| !it.protocol.ends_tls())
}
