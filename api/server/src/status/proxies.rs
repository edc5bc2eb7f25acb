//! Virtual servers whose trusted proxies do not send the client's address.

use ballast_model::diagnostic::ServingProblem;
use ballast_model::status::NodeReport;
use ballast_model::{Config, Diagnostic};

use super::members::observers;

pub(super) fn problems(config: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let problems = observers(nodes).into_iter().flat_map(|(node, status)| {
        status.virtual_servers.iter().filter(|it| it.lacks_client_addresses).filter_map(
            move |server| {
                let http = &config.virtual_servers.get(&server.name)?.spec.http;
                http.is_behind_cdn().then(|| ServingProblem::ClientAddressMissing {
                    virtual_server: server.name.clone(),
                    node: node.to_owned(),
                    header: http.custom_address_header().unwrap_or("X-Forwarded-For").to_owned(),
                })
            },
        )
    });
    problems.map(Diagnostic::from).collect()
}
