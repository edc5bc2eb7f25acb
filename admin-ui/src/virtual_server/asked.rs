//! The request tester: parses the request that an operator enters, and describes what would happen to it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ballast_model::explain::{ExplainReport, ExplainRequest};

use crate::i18n::{say, tr};

/// The input of the request test form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Asked {
    pub(crate) method: String,
    /// A URL, or only a path.
    pub(crate) address: String,
    /// One `Name: value` per line.
    pub(crate) headers: String,
    /// The client's address. If empty, the request comes from the node itself.
    pub(crate) source: String,
    /// The virtual server's port. If empty, its first port is used.
    pub(crate) port: String,
    /// The TLS server name. If empty, the host is used.
    pub(crate) sni: String,
    /// The client certificate in PEM format, if any.
    pub(crate) certificate: String,
}

/// The validation errors of the form, by field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RequestFormErrors {
    pub(crate) headers: Option<String>,
    pub(crate) source: Option<String>,
    pub(crate) port: Option<String>,
}

impl Asked {
    /// Builds the API request.
    pub(crate) fn request(
        &self,
        virtual_server: &str,
    ) -> Result<ExplainRequest, RequestFormErrors> {
        let (host, path) = host_and_path(&self.address);
        let mut request = ExplainRequest::new(virtual_server, host, &path);
        let mut faults = RequestFormErrors::default();
        match headers(&self.headers) {
            Ok(headers) => request.headers = headers,
            Err(line) => {
                faults.headers =
                    Some(say!("“{line}” is not a valid header. Use “Name: value”", line));
            }
        }
        if !self.method.trim().is_empty() {
            // Browsers send the method in uppercase.
            request.method = self.method.trim().to_uppercase();
        }
        match self.source.trim() {
            "" => {}
            source => match source.parse::<IpAddr>() {
                Ok(source) => request.source = source,
                Err(_) => {
                    let fault = tr!("Enter an IPv4 or IPv6 address");
                    faults.source = Some(fault.to_owned());
                }
            },
        }
        let typed = |text: &str| Some(text.trim().to_owned()).filter(|text| !text.is_empty());
        match typed(&self.port).map(|port| port.parse()).transpose() {
            Ok(port) => request.port = port,
            Err(_) => {
                let fault = tr!("Enter a port from 1 to 65535");
                faults.port = Some(fault.to_owned());
            }
        }
        request.sni = typed(&self.sni);
        request.client_certificate_pem = typed(&self.certificate);
        if faults == RequestFormErrors::default() { Ok(request) } else { Err(faults) }
    }
}

/// Splits `https://shop.example/cart?id=1#top`, `shop.example/cart` or `/cart` into host and percent-encoded path.
fn host_and_path(address: &str) -> (&str, String) {
    let address = address.trim();
    let is_scheme = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let after_scheme = address.split_once("://").filter(|(before, _)| is_scheme(before));
    let address = after_scheme.map_or(address, |(_, rest)| rest);
    let address = address.split('#').next().unwrap_or_default();
    let (host, path) = address.split_at(address.find(['/', '?']).unwrap_or(address.len()));
    let mut sent = String::new();
    if !path.starts_with('/') {
        sent.push('/');
    }
    for byte in path.bytes() {
        if byte.is_ascii_graphic() {
            sent.push(char::from(byte));
        } else {
            sent.push_str(&format!("%{byte:02X}"));
        }
    }
    (host, sent)
}

/// Parses the headers, or returns the first line that is not a valid header.
fn headers(text: &str) -> Result<BTreeMap<String, String>, String> {
    let mut headers = BTreeMap::<String, String>::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let named = line.split_once(':').filter(|(name, _)| !name.trim().is_empty());
        let (name, value) = named.ok_or_else(|| line.to_owned())?;
        let (name, value) = (name.trim(), value.trim());
        let known = headers.iter_mut().find(|(known, _)| known.eq_ignore_ascii_case(name));
        match known {
            // A repeated header is a list (RFC 9110 §5.3). Cookies use a different separator.
            Some((_, list)) => {
                list.push_str(if name.eq_ignore_ascii_case("cookie") { "; " } else { ", " });
                list.push_str(value);
            }
            None => {
                headers.insert(name.to_owned(), value.to_owned());
            }
        }
    }
    Ok(headers)
}

/// Describes what would respond to the request, and how.
pub(crate) fn outcome(report: &ExplainReport) -> String {
    match (report.status, &report.member, &report.pool) {
        (Some(status), ..) if report.reason.is_some() => {
            say!("The request would fail with status {status}", status)
        }
        (Some(status), ..) if !report.filters.is_empty() => {
            say!("Ballast would respond with {status}", status)
        }
        (Some(status), ..) => {
            say!("A rule would respond with {status}", status)
        }
        (None, Some(member), Some(pool)) => {
            say!("Would be sent to member {member} of pool {pool}", member, pool)
        }
        (None, _, Some(pool)) => {
            say!("Would be sent to a member of pool {pool}", pool)
        }
        (None, _, None) => report.verdict.clone(),
    }
}
