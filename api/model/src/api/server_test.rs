//! Test requests, which a node sends to a virtual server as a client would, and their results.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A test request to send to a virtual server: `POST /virtual-servers/{name}/test`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ServerTestRequest {
    /// `GET`, `HEAD` or `OPTIONS`. Only safe methods are allowed.
    pub method: String,
    /// The request host, with or without a port. If empty, the destination address is used.
    pub host: String,
    /// The path and query string.
    pub path: String,
    /// Additional request headers.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The destination port. If omitted, it is the virtual server's first port; for a site, HTTPS is preferred.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

impl Default for ServerTestRequest {
    fn default() -> Self {
        Self {
            method: "GET".to_owned(),
            host: String::new(),
            path: "/".to_owned(),
            headers: BTreeMap::new(),
            port: None,
        }
    }
}

/// The result of a test request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ServerTestReport {
    /// The node that sent the request.
    pub node: String,
    /// The destination, as `address:port`.
    pub address: String,
    /// The response status. Absent if there was no response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// Why the response is missing or incomplete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
    /// Time from the start of the connection attempt to the end of the response headers, in µs.
    pub took_us: u64,
    /// The response headers, each with its values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, Vec<String>>,
    /// The first 16 KiB of the response body, as text.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub body: String,
    /// Whether the body was truncated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cut: bool,
    /// For `https`, why browsers would show a certificate warning. Absent if the certificate is valid according to the
    /// node's system trust store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_fault: Option<ShownCertificateFault>,
}

/// A problem with the certificate presented to clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ShownCertificateFault {
    /// The certificate has expired or is not yet valid.
    Expired,
    /// The certificate does not match the host name.
    NameMismatch,
    /// The certificate was not issued by a trusted CA, or the chain is missing an intermediate certificate.
    UnknownCa,
    /// The certificate is invalid for another reason.
    Unusable,
}
