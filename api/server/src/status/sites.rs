//! The problems of sites, apart from missing members and 5xx responses, which they have in common with virtual servers.

use std::collections::BTreeMap;

use ballast_clock::now_s;
use ballast_model::diagnostic::SiteProblem;
use ballast_model::status::NodeReport;
use ballast_model::{Config, Diagnostic, Protocol};
use ballast_tls::revocation::{self, ListEnd};

use super::members::observers;
use super::short;

/// The problems that turn clients away, and the others.
pub(super) fn problems(config: &Config, nodes: &[NodeReport]) -> [Vec<Diagnostic>; 2] {
    let (mut outages, mut others) = (Vec::new(), Vec::new());
    let (mut errors, mut uncovered) = (BTreeMap::<_, Vec<String>>::new(), BTreeMap::new());
    for (node, status) in observers(nodes) {
        for site in &status.sites {
            site.error.iter().for_each(|error| {
                errors.entry((&site.name, error)).or_default().push(node.to_owned());
            });
            if !site.uncovered_domains.is_empty() {
                uncovered.insert(&site.name, &site.uncovered_domains);
            }
            if site.is_short_of_memory {
                outages.push(SiteProblem::MemoryShort {
                    site: site.name.clone(),
                    node: node.to_owned(),
                });
            }
        }
    }
    let node_count = observers(nodes).len();
    outages.extend(errors.into_iter().map(|((site, error), nodes)| {
        let nodes = if nodes.len() == node_count { Vec::new() } else { nodes };
        SiteProblem::NotApplied { site: site.clone(), nodes, error: short(error) }
    }));
    outages.extend(uncovered.into_iter().filter_map(|(site, hosts)| {
        let spec = &config.sites.get(site)?.spec;
        let (is_ordered, mut hosts) = (spec.acme.is_some(), hosts.clone());
        // Their members present the certificate.
        let passthrough = config.servers_of(spec).filter_map(|it| it.spec.tls_passthrough.as_ref());
        for route in passthrough.flat_map(|it| &it.routes).filter(|it| it.alpn_protocols.is_empty())
        {
            hosts.retain(|it| !route.server_names.contains(it));
        }
        // Without a certificate and a redirect, clients are expected to use plain HTTP.
        let is_plain = !spec.redirect_to_https
            && !is_ordered
            && spec.certificates.is_empty()
            && config.servers_of(spec).any(|it| it.spec.protocol == Protocol::Http);
        (!is_plain && !hosts.is_empty()).then(|| SiteProblem::Uncovered {
            site: site.clone(),
            hosts,
            is_ordered,
        })
    }));
    for resource in config.sites.iter().filter(|site| site.spec.enabled) {
        let (site, spec) = (|| resource.name.clone(), &resource.spec);
        if !config.is_reachable(spec) {
            others.push(SiteProblem::Unreachable { site: site() });
        } else if spec.maintenance.is_some() {
            others.push(SiteProblem::InMaintenance { site: site() });
        }
        let list = spec.client_auth.as_ref().and_then(|it| it.crl_pem.as_deref());
        match list.and_then(|text| revocation::end(text, now_s())) {
            Some(ListEnd { date, left_s }) if left_s < 0 => {
                outages.push(SiteProblem::RevocationListEnded { site: site(), date });
            }
            Some(ListEnd { date, left_s }) => others.push(SiteProblem::RevocationListEnding {
                site: site(),
                date,
                ends_in_s: left_s,
            }),
            None => {}
        }
    }
    [outages, others].map(|problems| problems.into_iter().map(Diagnostic::from).collect())
}
