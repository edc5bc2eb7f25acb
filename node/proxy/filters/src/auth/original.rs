//! The client's request, as it is described to an authentication service.

use ballast_http::{Headers, is_token};
use ballast_policy::authority::is_host;
use ballast_policy::target;

use crate::Client;

/// The request that the service decides on.
pub(super) struct Original<'c> {
    pub(super) method: &'c [u8],
    pub(super) scheme: &'c str,
    pub(super) host: &'c [u8],
    /// Only known if a trusted proxy reports it.
    pub(super) port: Option<&'c [u8]>,
    pub(super) target: &'c [u8],
}

impl<'c> Original<'c> {
    /// With `trusts_forwarded`, valid `X-Forwarded-*` headers from a trusted proxy replace the request's own values.
    pub(super) fn of(client: &'c Client, trusts_forwarded: bool) -> Self {
        let request = &client.request;
        let is_trusted = trusts_forwarded && client.is_trusted_proxy;
        let headers = is_trusted.then_some(&request.headers);
        // The last value is the nearest proxy's. A URI can contain commas, so it is not a list.
        let last = |name: &'static str| headers.and_then(|it: &'c Headers| it.list(name).last());
        let uri = headers.and_then(|it| it.get_all("x-forwarded-uri").last());
        let is_port = |port: &&[u8]| str::from_utf8(port).is_ok_and(|it| it.parse::<u16>().is_ok());
        Self {
            method: last("x-forwarded-method")
                .filter(|method| is_token(method))
                .unwrap_or(request.method.as_str().as_bytes()),
            scheme: client.scheme,
            host: last("x-forwarded-host").filter(|it| is_host(it)).unwrap_or(request.authority()),
            port: last("x-forwarded-port").filter(is_port),
            target: uri
                .filter(|uri| uri.starts_with(b"/") && target::is_clean(uri))
                .unwrap_or(&request.target),
        }
    }

    pub(super) fn url(&self) -> Vec<u8> {
        // The target `*` would become part of the host.
        let target = if self.target.starts_with(b"/") { self.target } else { b"/" };
        [self.scheme.as_bytes(), b"://", self.host, target].concat()
    }
}
