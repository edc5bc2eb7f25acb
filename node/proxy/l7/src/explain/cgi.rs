//! Explains which script a FastCGI or uwsgi pool would run.

use std::net::{Ipv4Addr, SocketAddr};

use ballast_http::RequestHead;
use ballast_model::explain::ExplainReport;
use ballast_model::spec::pool::cgi::FastCgiSettings;
use ballast_virtual_servers::PoolSlot;

use crate::session::failure::Failure;

/// Adds the variables that select the script to `report`, or fails as the request would.
pub(super) fn explain(
    (pool, fastcgi): (&PoolSlot, Option<&FastCgiSettings>),
    head: &RequestHead,
    overrides: &[(&'static str, Vec<u8>)],
    report: &mut ExplainReport,
) -> Result<(), Failure> {
    let pool = pool.current().load_full();
    let protocol = pool.spec().protocol;
    if !protocol.is_cgi() {
        return Ok(());
    }
    // The script does not depend on the connection.
    let unknown = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
    let request = ballast_cgi::Request {
        head,
        original_target: &head.target,
        body_bytes: 0,
        client: unknown,
        server: unknown,
        is_secure: false,
        protocol: "HTTP/1.1",
        overrides,
        fastcgi,
        is_health_check: false,
    };
    let script = ballast_cgi::describe_script(pool.spec(), &request).map_err(|refusal| {
        let failure = Failure::from(refusal);
        report.verdict = format!("{} by pool {}: {refusal}", failure.status, pool.name());
        failure
    })?;
    report.filters.push(format!("{}: {script}", protocol.as_str()));
    Ok(())
}
