//! The host names in the resource index, so that clients can search by domain without reading every spec.
//!
//! Invariant: a resource lists only names from its own spec, so the list reveals nothing about hidden resources.

use std::collections::BTreeSet;

use ballast_model::{AnyResource, CertificateSpec, Condition, PolicySpec, VirtualServerSpec};
use ballast_tls::leaf;

/// How many names one resource lists.
const NAME_MAX_COUNT: usize = 1_000;

/// The host names of a resource: lowercase, sorted and without duplicates.
pub(super) fn of(resource: &AnyResource) -> Vec<String> {
    let names = match resource {
        AnyResource::Certificate(certificate) => covered(&certificate.spec),
        AnyResource::Policy(policy) => matched(&policy.spec),
        AnyResource::Site(site) => site.spec.domains.clone(),
        AnyResource::VirtualServer(server) => selected_by_sni(&server.spec),
        _ => Vec::new(),
    };
    let names: BTreeSet<_> = names.iter().map(|name| name.to_lowercase()).collect();
    names.into_iter().take(NAME_MAX_COUNT).collect()
}

fn covered(spec: &CertificateSpec) -> Vec<String> {
    match &spec.acme {
        Some(acme) => acme.names.clone(),
        None => leaf::facts_of_pem(&spec.chain_pem).map(|facts| facts.names).unwrap_or_default(),
    }
}

fn matched(spec: &PolicySpec) -> Vec<String> {
    let mut names = Vec::new();
    let mut open: Vec<_> = spec.rules.iter().filter_map(|rule| rule.when.as_ref()).collect();
    while let Some(condition) = open.pop() {
        match condition {
            Condition::Host(hosts) => names.extend_from_slice(hosts),
            Condition::All(conditions) | Condition::Any(conditions) => open.extend(conditions),
            // Hosts under `not` are the ones that the rule does not serve.
            _ => {}
        }
    }
    names
}

fn selected_by_sni(spec: &VirtualServerSpec) -> Vec<String> {
    let terminated = spec.tls.iter().flat_map(|tls| &tls.by_name).flat_map(|it| &it.server_names);
    let routes = spec.tls_passthrough.iter().flat_map(|passthrough| &passthrough.routes);
    terminated.chain(routes.flat_map(|route| &route.server_names)).cloned().collect()
}
