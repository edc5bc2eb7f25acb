//! Filters status, metrics and events for scoped accounts, removing data about other teams' resources.

use std::sync::Arc;

use ballast_model::diagnostic::{
    HaProblem, NotifierProblem, PacketProblem, RoutingProblem, ServingProblem, SiteProblem, Subject,
};
use ballast_model::event::{Event, EventBody};
use ballast_model::spec::site;
use ballast_model::{Config, Diagnostic, Kind, Message, ResourceRef, Scope, message};
use serde_json::{Map, Value};

use super::listeners::ErrorFilter;
use super::teams;
use super::warnings::{limit_cut_off, limit_outage, limit_site_outage};

/// Parameters of problems that hold the names of resources.
const NAMING: [(&str, Kind); 18] = [
    ("certificate", Kind::Certificate),
    ("discovery_source", Kind::DiscoverySource),
    ("group", Kind::TrafficGroup),
    ("groups", Kind::TrafficGroup),
    ("mesh", Kind::Mesh),
    ("peer", Kind::BgpPeer),
    ("policy", Kind::Policy),
    ("pool", Kind::Pool),
    ("pools", Kind::Pool),
    ("provider", Kind::JwtProvider),
    ("region", Kind::Region),
    ("script", Kind::Script),
    ("service", Kind::MeshService),
    ("site", Kind::GlobalSite),
    ("stable_pool", Kind::Pool),
    ("virtual_server", Kind::VirtualServer),
    ("virtual_servers", Kind::VirtualServer),
    ("zone", Kind::DnsZone),
];

/// The other parameters that may hold text. A problem that has text in a parameter of neither list loses its details.
const PLAIN: &str = "active actor address admin_state advertising agent answer awaited by caller canary cause causes clients date \
    device disk_full error error_key excluded_nodes expected fast_node from gateway heard hook host hosts kind left \
    loss member members missing mode monitor monitors name node nodes notifier operation other output overwritten owner owners \
    path pattern plane program protocol reason received receiver relayed_by response role root row serving_status slow_node \
    stable state states status sysctl text tls_version undone_by workload workloads writable_nodes";

/// Whether a resource is visible to an account. `site:NAME` stands for a site, whatever `kind` is.
pub fn sees(scope: &Scope, config: &Config, kind: Kind, name: &str) -> bool {
    let (kind, name) = site::of_key(name).map_or((kind, name), |name| (Kind::Site, name));
    scope.is_unlimited()
        || config.resource(kind, name).is_some_and(|resource| scope.sees(resource.labels()))
        || teams::of_scope(scope, config).any(|team| match kind {
            Kind::Team => team.name == name,
            Kind::VirtualServer => team.spec.virtual_servers.iter().any(|it| it == name),
            _ => false,
        })
}

/// Whether an account owns the virtual server with this name, or the site with this `site:NAME`.
pub fn owns_frontend(scope: &Scope, config: &Config, key: &str) -> bool {
    config.frontend(key).is_some_and(|it| scope.owns(it.labels))
}

/// Keeps only the problems of visible resources and the cluster-wide quorum problems.
pub fn limit_diagnostics(scope: &Scope, config: &Config, all: &mut Vec<Diagnostic>) {
    if scope.is_unlimited() {
        return;
    }
    let sees = |kind: Kind, name: &str| kind.is_declarable() && sees(scope, config, kind, name);
    let filter = ErrorFilter::new(scope, config);
    let limit = |diagnostic: Diagnostic| {
        if let Some(outage @ ServingProblem::Unserved { .. }) = diagnostic.read() {
            return limit_outage(outage, &sees);
        }
        if let Some(outage @ HaProblem::ClientsCutOff { .. }) = diagnostic.read() {
            return limit_cut_off(outage, &sees)
                .map(|it| Diagnostic { severity: diagnostic.severity, ..it });
        }
        if let Some(outage @ SiteProblem::Unserved { .. }) = diagnostic.read() {
            return limit_site_outage(outage, &sees);
        }
        if let Some(ServingProblem::NotListening { virtual_server, node, address, .. }) =
            diagnostic.read()
            && sees(Kind::VirtualServer, &virtual_server)
            && config.virtual_servers.get(&virtual_server).is_some_and(|it| !scope.sees(&it.labels))
        {
            let error = "an administrator can see the cause".to_owned();
            return Some(
                ServingProblem::NotListening { virtual_server, node, address, error }.into(),
            );
        }
        if let Some(NotifierProblem::Failing { notifier, node, .. }) = diagnostic.read()
            && sees(Kind::Notifier, &notifier)
        {
            let error = "an administrator can see the cause".to_owned();
            return Some(NotifierProblem::Failing { notifier, node, error }.into());
        }
        // The labels of a shared source name the sites and domains of others.
        if matches!(&*diagnostic.code, "discovery_site_refused" | "discovery_site_exposes") {
            return None;
        }
        // A resource that only another location has is reported on that location, which may be shared.
        if let Some(RoutingProblem::ConfigurationDiffers { kind, name, .. }) = diagnostic.read()
            && !sees(kind, &name)
        {
            return None;
        }
        let is_seen = match &diagnostic.resource {
            // Every client of a site sees when its certificate is valid.
            Some(it)
                if VALIDITY_CODES.contains(&diagnostic.code.as_str())
                    && is_inherited(scope, config, &it.name) =>
            {
                return Some(diagnostic);
            }
            // The clients that fail may be another team's, and only the group's owner can act.
            Some(it) if diagnostic.code == "failover_advised" => {
                config.traffic_groups.get(&it.name).is_some_and(|it| scope.owns(&it.labels))
            }
            Some(it) => Kind::from_noun(&it.kind).is_some_and(|kind| sees(kind, &it.name)),
            None => {
                matches!(diagnostic.code.as_str(), "no_leader" | "outside_majority" | "quorum_lost")
            }
        };
        is_seen.then(|| without_hidden(scope, config, &filter, diagnostic))
    };
    *all = std::mem::take(all)
        .into_iter()
        .flat_map(|it| per_server(scope, config, it))
        .filter_map(limit)
        .collect();
}

/// The problems of a certificate's validity period.
const VALIDITY_CODES: [&str; 3] =
    ["certificate_expired", "certificate_expiring", "certificate_not_yet_valid"];

/// Whether one of the account's sites has no certificate of its own, and is on a virtual server with this one.
fn is_inherited(scope: &Scope, config: &Config, certificate: &str) -> bool {
    let sites = config
        .sites
        .iter()
        .filter(|it| scope.owns(&it.labels) && it.certificate_names().next().is_none());
    let mut servers = sites.flat_map(|site| config.servers_of(&site.spec));
    servers.any(|server| server.spec.certificates.iter().any(|it| it == certificate))
}

/// Turns a problem of a node or a hidden traffic group into one for each virtual server that it affects, so that their
/// owners see it.
fn per_server(scope: &Scope, config: &Config, diagnostic: Diagnostic) -> Vec<Diagnostic> {
    let names: Vec<&str> = match diagnostic.code.as_str() {
        "packets_not_forwarded" | "served_by_workers" => {
            let names = diagnostic.parameters.get("virtual_servers").and_then(Value::as_array);
            let one = |name: &Value| {
                let mut single = diagnostic.clone();
                single.parameters.insert("virtual_servers".into(), vec![name.clone()].into());
                single.read::<PacketProblem>().map(Diagnostic::from)
            };
            return names.into_iter().flatten().filter_map(one).collect();
        }
        "group_unowned" | "bgp_address_unannounced" => {
            let only = diagnostic.parameters.get("address").and_then(Value::as_str);
            let group =
                diagnostic.resource.as_ref().and_then(|it| config.traffic_groups.get(&it.name));
            let Some(group) = group.filter(|it| !scope.sees(&it.labels)) else {
                return vec![diagnostic];
            };
            let servers = config.virtual_servers.iter().filter(|server| {
                server.spec.enabled
                    && group
                        .spec
                        .addresses
                        .iter()
                        .filter(|it| only.is_none_or(|only| it.address.to_string() == only))
                        .any(|it| {
                            server.spec.addresses.iter().any(|own| {
                                *own == it.address
                                    || (server.spec.sites_only && own.is_unspecified())
                            })
                        })
            });
            servers.map(|it| it.name.as_str()).collect()
        }
        _ => return vec![diagnostic],
    };
    let about = |name| Diagnostic {
        resource: Some(Subject::new(Kind::VirtualServer, name)),
        ..diagnostic.clone()
    };
    names.into_iter().map(about).collect()
}

/// Redacts a problem of a visible resource. If it also names a hidden one, the details are removed, but not the code or
/// severity.
fn without_hidden(
    scope: &Scope,
    config: &Config,
    filter: &ErrorFilter<'_>,
    diagnostic: Diagnostic,
) -> Diagnostic {
    let is_hidden = |kind, name: &Value| {
        // The parameter `site` of a site's own problem is not a global site.
        let is_subject = kind == Kind::GlobalSite
            && diagnostic.resource.as_ref().is_some_and(|it| it.kind == Kind::Site.singular());
        let name =
            name.as_str().filter(|name| !is_subject && config.resource(kind, name).is_some());
        name.is_some_and(|name| !sees(scope, config, kind, name))
    };
    let refers_to_hidden = NAMING.iter().any(|(key, kind)| match diagnostic.parameters.get(*key) {
        Some(Value::Array(names)) => names.iter().any(|name| is_hidden(*kind, name)),
        name => name.is_some_and(|name| is_hidden(*kind, name)),
    });
    let has_unknown_text = diagnostic.parameters.iter().any(|(key, value)| {
        let is_known =
            NAMING.iter().any(|(known, _)| known == key) || PLAIN.split(' ').any(|it| it == key);
        !is_known && matches!(value, Value::String(_) | Value::Array(_) | Value::Object(_))
    });
    let Some(subject) = diagnostic.resource.clone() else { return diagnostic };
    let Some(kind) = Kind::from_noun(&subject.kind) else { return diagnostic };
    let error = Message::from_parts("", diagnostic.error_key().map(Box::new));
    let named = [diagnostic.to_message().resources(), error.resources()].concat();
    let is_hiding = refers_to_hidden
        || has_unknown_text
        // The error quotes a receiver, which may echo a notification about other teams.
        || kind == Kind::Notifier && diagnostic.parameters.contains_key("error")
        || named.iter().any(|it| it.kind != Kind::Node && !sees(scope, config, it.kind, &it.name))
        || (kind == Kind::VirtualServer
            && diagnostic.parameters.contains_key("error")
            && filter.replacement(&subject.name).is_some())
        || (kind == Kind::Site
            && diagnostic.parameters.contains_key("error")
            && filter.uses_hidden(kind, &subject.name));
    if !is_hiding {
        return diagnostic;
    }
    let Message { text: message, key: message_key, .. } = message!(
        "scope.hidden_problem",
        "{resource}: problem {code} involves a resource outside your scope; an administrator can \
         see the details",
        resource = Message::resource(kind, &subject.name),
        code = diagnostic.code
    );
    let resource = Some(Subject { member: None, ..subject });
    Diagnostic { resource, parameters: Map::new(), message, message_key, ..diagnostic }
}

/// Keeps only the samples that name at least one resource, and name only resources that the account can see.
pub(crate) fn limit_metrics(scope: &Scope, config: &Config, text: String) -> String {
    if scope.is_unlimited() {
        return text;
    }
    let is_wanted = |line: &&str| {
        let named = [
            ("virtual_server", Kind::VirtualServer),
            ("pool", Kind::Pool),
            ("policy", Kind::Policy),
            ("script", Kind::Script),
            ("site", Kind::Site),
            ("service", Kind::MeshService),
        ];
        let named =
            named.into_iter().filter_map(|(label, kind)| Some((kind, value_of(line, label)?)));
        // Metrics of global sites have a label `site` too.
        let is_of_site = line.starts_with("ballast_site_");
        let mut named = named.filter(|(kind, _)| *kind != Kind::Site || is_of_site);
        let mut is_about_any = false;
        let sees_all = named.all(|(kind, name)| {
            is_about_any = true;
            sees(scope, config, kind, name)
        });
        line.starts_with('#') || (is_about_any && sees_all)
    };
    text.split_inclusive('\n').filter(is_wanted).collect()
}

/// Returns the value of a label whose values never need escaping. Quotes inside other values are escaped, so those
/// cannot be mistaken for this label.
fn value_of<'a>(sample: &'a str, label: &str) -> Option<&'a str> {
    let find = |before: char| sample.split_once(&format!("{before}{label}=\""));
    let (_, rest) = find('{').or_else(|| find(','))?;
    rest.split_once('"').map(|(value, _)| value)
}

/// Filters an event for an account. `configs` holds the configurations before and after the event.
pub(crate) fn limit_event(
    scope: &Scope,
    configs: [&Config; 2],
    event: Arc<Event>,
) -> Option<Arc<Event>> {
    if scope.is_unlimited() {
        return Some(event);
    }
    let sees = |kind, name: &str| configs.iter().any(|config| sees(scope, config, kind, name));
    match &event.body {
        EventBody::Config { index, changed, origin } => {
            let is_seen = |it: &&ResourceRef| it.kind.is_declarable() && sees(it.kind, &it.name);
            let changed: Vec<_> = changed.iter().filter(is_seen).cloned().collect();
            if changed.is_empty() {
                return None;
            }
            let body = EventBody::Config { index: *index, changed, origin: origin.clone() };
            let Event { id, at_ms, node, .. } = &*event;
            Some(Arc::new(Event { id: *id, at_ms: *at_ms, node: node.clone(), body }))
        }
        EventBody::Ha { transition } => {
            sees(Kind::TrafficGroup, &transition.group).then_some(event)
        }
        EventBody::Health { pool, .. } => sees(Kind::Pool, pool).then_some(event),
        EventBody::Leader { .. } | EventBody::Lagged => Some(event),
    }
}

/// The same for people.
pub(crate) fn sentences(diagnostics: &[Diagnostic]) -> Vec<String> {
    diagnostics.iter().map(|diagnostic| diagnostic.message.clone()).collect()
}

#[cfg(test)]
mod tests;
