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
    let server = known.state.config.virtual_servers.get(&request.virtual_server);
    match server.filter(|server| call.scope().owns(&server.labels)) {
        None => errors.push(
            "virtual_server",
            "unknown_reference",
            unknown_reference(Kind::VirtualServer, &request.virtual_server),
        ),
        Some(server) => {
            if let Some(port) = request.port {
                errors.require(server.spec.has_port(port), "port", "out_of_range", || {
                    message!(
                        "api.port_not_served",
                        "must be a port of the virtual server (got {port})",
                        port
                    )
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
        Ok(mut report) => {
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
