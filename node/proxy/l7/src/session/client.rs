//! The client information that is forwarded to members. It is computed once per connection.
//!
//! Invariant: this only identifies the client, and never changes the meaning of a request.

use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;

use ballast_telemetry::address::push_ip;
use ballast_virtual_servers::ClientIdentity;

use crate::session::announced::Announced;
use crate::session::certificate;

/// Who the client is, and what it connected to.
#[derive(Clone, Debug)]
pub(crate) struct ClientFacts {
    /// The address and then the port, formatted once.
    text: Box<[u8]>,
    address_bytes: usize,
    /// `http` or `https`.
    pub(crate) scheme: &'static str,
    /// The port that it connected to, as reported by a trusted proxy if there is one.
    pub(crate) port: u16,
    /// The address of that proxy.
    pub(crate) proxy: Option<IpAddr>,
    /// The proxy's `X-Forwarded-Host`.
    pub(crate) forwarded_host: Option<Box<[u8]>>,
    /// The server name of the TLS handshake (SNI).
    pub(crate) server_name: Option<Rc<str>>,
    /// The JA4 fingerprint of the TLS handshake.
    pub(crate) fingerprint: Option<Rc<str>>,
    /// The address and port it connected to.
    pub(crate) local: SocketAddr,
    /// Whether the client's identity is forwarded to members.
    pub(crate) identity: ClientIdentity,
    /// Header lines that describe its certificate, or `None` if it presented none.
    pub(crate) identity_lines: Option<Rc<[u8]>>,
    /// The mesh caller, at a sidecar's inbound port.
    pub(crate) caller: Option<Arc<ballast_mesh::Caller>>,
}

impl ClientFacts {
    /// For a client at `address` that connected to `local`.
    pub(crate) fn new(address: IpAddr, local: SocketAddr, scheme: &'static str) -> Self {
        Self::announced(address, local, scheme, &Announced::default())
    }

    /// Like [`new`](Self::new), for a client behind a trusted proxy. `scheme` is the one that the proxy used.
    pub(crate) fn announced(
        address: IpAddr,
        local: SocketAddr,
        scheme: &'static str,
        announced: &Announced,
    ) -> Self {
        let port = announced.port.unwrap_or(match announced.scheme {
            Some(other) if other != scheme => default_port(other),
            _ => local.port(),
        });
        let scheme = announced.scheme.unwrap_or(scheme);
        let mut text = Vec::with_capacity(24);
        push_ip(&mut text, address.to_canonical());
        let address_bytes = text.len();
        text.extend_from_slice(itoa::Buffer::new().format(port).as_bytes());
        let text = text.into_boxed_slice();
        Self {
            text,
            address_bytes,
            scheme,
            port,
            proxy: announced.proxy,
            forwarded_host: announced.host.clone(),
            server_name: None,
            fingerprint: None,
            local,
            identity: ClientIdentity::default(),
            identity_lines: None,
            caller: None,
        }
    }

    /// Records the certificate that it has presented.
    pub(super) fn set_certificate(&mut self, leaf: &[u8], is_verified: bool) {
        self.identity_lines = match is_verified {
            true => certificate::lines(leaf),
            false => Some(certificate::unverified_lines(leaf)),
        };
    }

    /// Records that it is this mesh caller.
    pub(super) fn set_caller(&mut self, caller: Arc<ballast_mesh::Caller>) {
        let site = caller.site().map(|it| format!("X-Mesh-Site: {it}\r\n")).unwrap_or_default();
        let lines = format!("X-Mesh-Identity: {}\r\n{site}", caller.spiffe_id());
        (self.identity_lines, self.caller) = (Some(lines.into_bytes().into()), Some(caller));
    }

    /// Whether a sidecar passes on the `X-Client-*` field `name`. Ingress sets those for its own clients.
    #[cold]
    pub(crate) fn relays(&self, name: &[u8]) -> bool {
        self.caller.as_ref().is_some_and(|caller| caller.is_ingress())
            && name.get(..9).is_some_and(|start| start.eq_ignore_ascii_case(b"x-client-"))
    }

    /// Its TLS connection, as filters see it. `version` is empty without TLS.
    pub(crate) fn tls(&self, version: &'static str) -> Option<ballast_filters::Tls> {
        (!version.is_empty()).then(|| ballast_filters::Tls {
            version,
            server_name: self.server_name.clone(),
            certificate_lines: self.identity_lines.clone(),
        })
    }

    /// Its address.
    pub(crate) fn address(&self) -> &[u8] {
        &self.text[..self.address_bytes]
    }

    /// Header lines that describe its certificate. Empty if clients are not asked for one.
    pub(crate) fn identity(&self) -> &[u8] {
        match self.identity {
            ClientIdentity::Unasked => b"",
            _ => self.identity_lines.as_deref().unwrap_or(certificate::NONE),
        }
    }

    /// The port that it connected to, formatted for members.
    pub(crate) fn port_text(&self) -> &[u8] {
        &self.text[self.address_bytes..]
    }
}

fn default_port(scheme: &str) -> u16 {
    if scheme == "https" { 443 } else { 80 }
}
