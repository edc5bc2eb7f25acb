//! `POST /explain`: why a described request would get what it gets, by this node's live engine.

use axum::http::StatusCode;
use ballast_model::explain::ExplainRequest;
use ballast_model::pem::{self, Content};
use ballast_model::validate::unknown_reference;
use ballast_model::{FieldErrors, Kind, Message, Problem, message};

use crate::base::failure::{self, Answer, Failure};
use crate::context::call::Call;
use crate::peers::delegate;
use crate::peers::reports::reports;
use crate::scope;

/// Longest text of a described request, in bytes; and most header fields and cookies.
const TEXT_MAX_BYTES: usize = 16 * 1024;
const FIELD_MAX_COUNT: usize = 256;
/// Header fields and cookies together, in bytes: their rules run where snapshots are applied.
const DESCRIBED_MAX_BYTES: usize = 64 * 1024;
/// The longest DNS name, in bytes.
const SNI_MAX_BYTES: usize = 255;

pub(crate) async fn explain(call: &Call) -> Answer {
    let mut request: ExplainRequest = call.json()?;
    let mut errors = FieldErrors::default();
    errors.range("path", request.path.len(), 1, TEXT_MAX_BYTES);
    errors.require(request.path.starts_with('/'), "path", "invalid_path", || {
        message!("api.path_not_absolute", "must start with '/'")
    });
    errors.range("host", request.host.len(), 0, TEXT_MAX_BYTES);
    errors.range("method", request.method.len(), 1, 64);
    errors.range("headers", request.headers.len(), 0, FIELD_MAX_COUNT);
    errors.range("cookies", request.cookies.len(), 0, FIELD_MAX_COUNT);
    let fields = request.headers.iter().chain(&request.cookies);
    let described_bytes: usize = fields.map(|(name, value)| name.len() + value.len()).sum();
    errors.require(described_bytes <= DESCRIBED_MAX_BYTES, "headers", "out_of_range", || {
        message!(
            "api.headers_too_large",
            "and cookies must not exceed {max} bytes in total (got {bytes})",
            max = DESCRIBED_MAX_BYTES,
            bytes = described_bytes
        )
    });
    errors.range("sni", request.sni.as_ref().map_or(0, String::len), 0, SNI_MAX_BYTES);
    if let Some(text) = &mut request.client_certificate_pem {
        match pem::read(text, Content::Certificate) {
            Ok(certificates) => *text = certificates.to_text(text),
            Err(fault) => errors.push("client_certificate_pem", fault.code(), fault.message()),
        }
    }
    let known = call.snapshot();
    if let Some(name) =
        ballast_model::spec::site::of_key(&request.virtual_server).map(str::to_owned)
    {
        (request.site, request.virtual_server) = (Some(name), String::new());
    }
    let is_for_site = request.site.is_some();
    if let Some(name) = request.site.take() {
        let has_host = !request.host.is_empty();
        complete_for_site(call, &name, &mut request)?;
        // Clients send a port that is not the default, and it is part of the cache key.
        let server = known.state.config.virtual_servers.get(&request.virtual_server);
        let port = request.port.or_else(|| server?.spec.port_numbers().next());
        if let Some(port) =
            port.filter(|it| !has_host && !request.host.is_empty() && ![80, 443].contains(it))
        {
            request.host = format!("{}:{port}", request.host);
        }
    }
    let (scope, whole) = (call.scope(), call.app.snapshot());
    let server = whole.state.config.virtual_servers.get(&request.virtual_server);
    let owns_server = server.is_some_and(|server| scope.owns(&server.labels));
    let has_own_site =
        || known.state.config.sites_on(&request.virtual_server).any(|it| scope.owns(&it.labels));
    match server.filter(|_| owns_server || has_own_site()) {
        None => errors.push(
            "virtual_server",
            "unknown_reference",
            unknown_reference(Kind::VirtualServer, &request.virtual_server),
        ),
        Some(server) => {
            if let Some(port) = request.port {
                errors.require(server.spec.has_port(port), "port", "out_of_range", || {
                    port_not_served(port)
                });
            }
            let protocol = server.spec.protocol;
            errors.require(protocol.is_http(), "virtual_server", "not_allowed", || {
                message!(
                    "api.explain_not_http",
                    "must use protocol http or https (got {protocol})",
                    protocol = protocol.as_str()
                )
            });
        }
    }
    if !errors.is_empty() {
        return Err(Problem::invalid(errors.into_vec()).into());
    }
    let (config, name) = (&known.state.config, request.virtual_server.clone());
    let (method, target) = (request.method.clone(), request.path.clone());
    let report = if delegate::is_witness(&call.app, config) {
        let nodes = reports(&call.app, config).await;
        let addresses = server.map(|server| &server.spec.addresses[..]).unwrap_or_default();
        let asked =
            delegate::ask(&call.app, (&nodes, addresses), delegate::EXPLAIN, &request).await;
        asked.map(|(_, report)| report)
    } else {
        call.app.node.explain(request).await.map_err(Message::verbatim)
    };
    match report {
        Ok(report) if !owns_server && !is_own(call, &report, is_for_site) => {
            let mut errors = FieldErrors::default();
            errors.push(
                "host",
                "outside_scope",
                message!("scope.host_of_others", "must be a domain of a site in your scope"),
            );
            Err(Failure::invalid(errors))
        }
        Ok(mut report) => {
            for feature in call.app.features.iter() {
                feature.explain(&whole.state.config, (&method, &target), &mut report);
            }
            scope::limit_explanation(
                call.scope(),
                &call.app.snapshot().state.config,
                &name,
                &mut report,
            );
            failure::json(StatusCode::OK, &report)
        }
        Err(why) => Err(Failure::new(409, "not_able", "Cannot explain the request", why)),
    }
}

pub(super) fn port_not_served(port: u16) -> Message {
    message!("api.port_not_served", "must be a port of the virtual server (got {port})", port)
}

/// Fills in the virtual server and the host of a request for a site. HTTPS is preferred.
pub(super) fn complete_for_site(
    call: &Call,
    name: &str,
    request: &mut ExplainRequest,
) -> Answer<()> {
    let snapshot = call.app.snapshot();
    let config = &snapshot.state.config;
    let site = config.sites.get(name).filter(|it| call.scope().owns(&it.labels));
    let site = &site.ok_or_else(|| Failure::missing(Kind::Site, name))?.spec;
    if request.virtual_server.is_empty() {
        let servers = config
            .servers_of(site)
            .filter(|it| request.port.is_none_or(|port| it.spec.has_port(port)));
        let best = servers
            .min_by_key(|it| (!it.spec.enabled, !it.spec.protocol.ends_tls()))
            .map(|it| &it.name);
        request.virtual_server = best.or(site.virtual_servers.first()).cloned().unwrap_or_default();
    }
    if request.host.is_empty() && !request.headers.keys().any(|it| it.eq_ignore_ascii_case("host"))
    {
        let domain = site.domains.iter().min_by_key(|it| it.starts_with('*'));
        request.host = domain.map(|it| it.replacen('*', "any", 1)).unwrap_or_default();
    }
    Ok(())
}

/// Whether a report is about a site of the account, or about a request for one that was too invalid to select it.
fn is_own(call: &Call, report: &ballast_model::explain::ExplainReport, is_for_site: bool) -> bool {
    let snapshot = call.app.snapshot();
    match &report.site {
        Some(name) => {
            snapshot.state.config.sites.get(name).is_some_and(|it| call.scope().owns(&it.labels))
        }
        None => {
            is_for_site
                && report.steps.is_empty()
                && report.filters.is_empty()
                && matches!(report.status, Some(400 | 414 | 421 | 431))
        }
    }
}
