//! Chooses the page for an error that the `error_pages` filter does not see, such as a ban or a malformed request.
//!
//! Invariant: a site's page wins over its virtual server's.

use std::time::Duration;

use ballast_http::{Headers, Response};
use ballast_model::{ErrorPage, FilterName};
use ballast_virtual_servers::{CompiledFilters, VirtualServer};

use super::Session;
use super::failure::Failure;

/// How long an error waits for the file with its page.
const FILE_TIMEOUT: Duration = Duration::from_secs(5);

/// Applies the page of the site or the virtual server. `of_rules` is `None` if the rules did not run.
pub(crate) async fn apply(
    session: &Session,
    of_rules: Option<&[&CompiledFilters]>,
    response: &mut Response,
    request_id: &str,
) {
    let is_site = session.server.site.is_some();
    // A site's filters are one of its rules, which maintenance and protections can preempt.
    let is_up_to_filter = of_rules.is_some_and(|sets| {
        !is_site || sets.iter().any(|it| it.set.mentions(FilterName::ErrorPages))
    });
    let now_ms = session.worker.context.clock.coarse_unix_ms();
    for (server, is_used) in [(&**session.server, !is_up_to_filter), (session.listener(), is_site)]
    {
        // The response has this page already.
        if ErrorPage::of(&server.http.error_pages, response.head.status).is_some() {
            return;
        }
        if let Some(pages) = server.error_pages.as_ref().filter(|_| is_used) {
            let applied =
                tokio::time::timeout(FILE_TIMEOUT, pages.apply(response, request_id, now_ms));
            if applied.await == Ok(true) {
                return;
            }
        }
    }
}

/// Whether [`apply`] has any pages to choose from.
pub(crate) fn exist(session: &Session) -> bool {
    session.server.error_pages.is_some() || session.listener().error_pages.is_some()
}

/// The response to a connection that is refused before its first request.
pub(crate) fn for_connection(server: &VirtualServer, failure: Failure) -> Response {
    let mut response = failure.response(&server.http.error_pages, Headers::new());
    if let Some(pages) = &server.error_pages
        && ErrorPage::of(&server.http.error_pages, failure.status).is_none()
    {
        pages.apply_inline(&mut response, "");
    }
    response
}
