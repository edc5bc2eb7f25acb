//! The sections of the Settings tab, for the kinds whose forms are too long for a dialog.
//!
//! Invariant: a field that no section lists is shown in a last section, so a new field is never missing.

use ballast_model::Kind;

use super::{Field, Forms};
use crate::i18n::tr;

/// The object within a virtual server's spec whose fields are spread over several sections.
const HTTP: &str = "http";

/// A group of related settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Section {
    /// Identifies it in URLs.
    pub(crate) id: &'static str,
    pub(crate) title: &'static str,
    /// What the settings are for.
    pub(crate) hint: &'static str,
    /// The part of the manual that explains them.
    pub(crate) manual: &'static str,
    /// The paths of its fields below the spec, separated by spaces.
    pub(crate) fields: &'static str,
}

/// A field of a section.
#[derive(Clone, Copy)]
pub(crate) struct Setting<'a> {
    pub(crate) field: &'a Field,
    /// The field of the spec that contains it, if it is nested.
    pub(crate) within: Option<&'a Field>,
}

/// The sections of a kind. Empty if it has no Settings tab.
pub(crate) fn of(kind: Kind) -> Vec<Section> {
    match kind {
        Kind::Pool => of_pool(),
        Kind::Site => of_site(),
        Kind::VirtualServer => of_virtual_server(),
        _ => Vec::new(),
    }
}

/// Each section with its fields, followed by a section for the remaining fields, if there are any.
pub(crate) fn with_settings(forms: &Forms, kind: Kind) -> Vec<(Section, Vec<Setting<'_>>)> {
    // These lists are edited entry by entry, on the resource's first tab.
    let has_own_table =
        |field: &&Field| matches!(&*field.name, "members" | "protections" | "routes");
    let mut rest = Vec::new();
    for field in forms.spec(kind).iter().filter(|field| !has_own_table(field)) {
        if kind == Kind::VirtualServer && field.name == HTTP {
            let nested = forms.fields("HttpSettings").iter();
            rest.extend(nested.map(|it| {
                (format!("{HTTP}/{}", it.name), Setting { field: it, within: Some(field) })
            }));
        } else {
            rest.push((field.name.clone(), Setting { field, within: None }));
        }
    }
    let mut sections = Vec::new();
    for section in of(kind) {
        let take = |path| Some(rest.remove(rest.iter().position(|(it, _)| it == path)?).1);
        sections.push((section, section.fields.split(' ').filter_map(take).collect()));
    }
    if !rest.is_empty() {
        let hint = tr!("Most setups do not need to change these.");
        let other = section("other", tr!("Other settings"), hint, "configuration", "");
        sections.push((other, rest.into_iter().map(|(_, setting)| setting).collect()));
    }
    sections
}

fn section(
    id: &'static str,
    title: &'static str,
    hint: &'static str,
    manual: &'static str,
    fields: &'static str,
) -> Section {
    Section { id, title, hint, manual, fields }
}

fn of_pool() -> Vec<Section> {
    vec![
        section(
            "balancing",
            tr!("Load balancing"),
            tr!("How a member is chosen for each request."),
            "balancing",
            "algorithm adaptive consistent_hash slow_start_s priority_min_members failback persistence_table",
        ),
        section(
            "health",
            tr!("Health checks"),
            tr!("How failed members are detected, and what happens when too many fail."),
            "monitors",
            "monitors outlier_ejection on_member_down fail_open panic_threshold_percent",
        ),
        section(
            "connections",
            tr!("Connections to members"),
            tr!("The protocol that members speak, and whether connections to them are encrypted."),
            "tls",
            "protocol tls http2 fastcgi uwsgi connect_timeout_ms idle_connection_max_count idle_connection_timeout_ms send_proxy_protocol proxy_protocol_datagrams source_addresses",
        ),
        section(
            "overload",
            tr!("Retries and overload"),
            tr!(
                "When a failed request is sent again, and how members are protected from too much load."
            ),
            "balancing",
            "retry queue circuit_breaker adaptive_concurrency",
        ),
        section(
            "discovery",
            tr!("Service discovery"),
            tr!("Members that come from DNS, Consul, Docker or Podman."),
            "discovery",
            "dns_members services",
        ),
    ]
}

fn of_site() -> Vec<Section> {
    vec![
        section(
            "domains",
            tr!("Domains and pool"),
            tr!(
                "Which requests belong to the site, and where they go unless a route decides otherwise."
            ),
            "sites",
            "enabled domains virtual_servers pool",
        ),
        section(
            "https",
            tr!("HTTPS"),
            tr!("Use an automatic certificate, or certificates that you have uploaded."),
            "certificates",
            "acme certificates redirect_to_https hsts min_tls_version client_auth",
        ),
        section(
            "filters",
            tr!("Caching, compression and other filters"),
            tr!("Filters apply to every request of the site. A route can replace them."),
            "filters",
            "filters error_pages",
        ),
        section(
            "sessions",
            tr!("Sticky sessions"),
            tr!("Send a returning client to the member that served it before."),
            "balancing",
            "persistence persistence_cookie",
        ),
        section(
            "limits",
            tr!("Timeouts and limits"),
            tr!("Leave these empty to use the virtual server's values."),
            "http",
            "timeouts body_max_bytes",
        ),
        section(
            "security",
            tr!("Bans and WAF exclusions"),
            tr!(
                "Ban clients that are blocked repeatedly, and stop the WAF from blocking legitimate requests."
            ),
            "security",
            "auto_ban waf_exclusions",
        ),
        section(
            "errors",
            tr!("Maintenance and logging"),
            tr!(
                "Maintenance mode, and which requests are logged. Set the maintenance page in the error pages filter."
            ),
            "recipes/maintenance-page",
            "maintenance access_log",
        ),
    ]
}

fn of_virtual_server() -> Vec<Section> {
    vec![
        section(
            "listener",
            tr!("Addresses and ports"),
            tr!("Where clients connect, and which protocol they speak."),
            "layer4",
            "enabled protocol mode addresses ports port_ranges packets tcp udp",
        ),
        section(
            "routing",
            tr!("Pool and rules"),
            tr!("Where traffic goes if it belongs to no site."),
            "policies",
            "pool policies sites_only site_policies tls_passthrough translate_port http/no_route_status",
        ),
        section(
            "tls",
            tr!("TLS and HTTPS"),
            tr!("Certificates, protocol versions, and the redirect from HTTP."),
            "tls",
            "certificates tls http/force_https http/hsts",
        ),
        section(
            "versions",
            tr!("HTTP versions"),
            tr!("Offer HTTP/2 and HTTP/3 to clients that support them."),
            "http3",
            "http/http2 http/http3 http/quic http/http2_limits http/upgrades",
        ),
        section(
            "filters",
            tr!("Caching, compression and other filters"),
            tr!("Filters apply to requests that belong to no site."),
            "filters",
            "http/filters http/error_pages",
        ),
        section(
            "sessions",
            tr!("Sticky sessions"),
            tr!("Send a returning client to the member that served it before."),
            "balancing",
            "persistence http/persistence_cookie",
        ),
        section(
            "clients",
            tr!("Client addresses"),
            tr!("Set these if another proxy or a CDN is in front of Ballast."),
            "http",
            "http/forwarded_for http/trusted_proxies http/trusted_proxy_regions http/client_address_header accept_proxy_protocol",
        ),
        section(
            "access",
            tr!("Access and connection limits"),
            tr!("Who may connect, and how many connections are accepted."),
            "layer4",
            "connection_rules source_limits connection_limit priority security",
        ),
        section(
            "limits",
            tr!("Timeouts and limits"),
            tr!("How long Ballast waits, and how large a request may be."),
            "http",
            "http/response_timeout_ms http/body_max_bytes http/header_timeout_ms http/keep_alive http/keep_alive_timeout_ms http/body_idle_timeout_ms http/response_idle_timeout_ms http/tunnel_idle_timeout_ms http/buffering",
        ),
        section(
            "errors",
            tr!("Logging and tracing"),
            tr!("How requests are logged and traced."),
            "logs",
            "http/access_log http/request_id http/tracing",
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forms::tests::forms;

    #[test]
    fn every_listed_field_exists_and_is_in_one_section() {
        for kind in [Kind::Pool, Kind::Site, Kind::VirtualServer] {
            for (section, settings) in with_settings(&forms(), kind) {
                let listed_count = section.fields.split(' ').count();
                assert!(section.id == "other" || settings.len() == listed_count, "{section:?}");
            }
        }
    }
}
