//! The variables that describe a request: those of RFC 3875 §4.1, and the usual additions of web servers.
//!
//! Invariant: each variable is sent once, and no two header names map to the same variable.

use std::borrow::Cow;
use std::collections::BTreeMap;

use ballast_http::FieldName;
use ballast_model::{FastCgiSettings, UwsgiSettings};

use crate::script::{Path, Script};
use crate::{Refusal, Request};

/// Variables by name.
#[derive(Debug, Default)]
pub(crate) struct Variables<'a>(BTreeMap<Cow<'a, [u8]>, Cow<'a, [u8]>>);

pub(crate) fn for_fastcgi<'a>(
    settings: &'a FastCgiSettings,
    request: &Request<'a>,
) -> Result<Variables<'a>, Refusal> {
    let overridden = |name| request.overrides.iter().rfind(|it| it.0 == name).map(|it| &it.1[..]);
    let path = request.head.path();
    let is_ping = settings.ping_path.as_ref().is_some_and(|ping| ping.as_bytes() == path);
    let script = match overridden("SCRIPT_NAME") {
        Some(name) => Script::named(name),
        None if is_ping && request.is_health_check => Script::named(path),
        None => {
            let is_verified = overridden("SCRIPT_FILENAME").is_some();
            Script::find(settings, &Path::parse(path)?, is_verified).ok_or(Refusal::NoScript)?
        }
    };
    let mut variables = Variables::of(request);
    if let Some(root) = overridden("DOCUMENT_ROOT").or(settings.root.as_deref().map(str::as_bytes))
    {
        let root = root.strip_suffix(b"/").unwrap_or(root);
        variables.set("DOCUMENT_ROOT", root);
        variables.set("SCRIPT_FILENAME", [root, &script.name[..]].concat());
    }
    // PHP-FPM recognizes its ping by `SCRIPT_NAME`.
    let prefix =
        settings.script_prefix.as_deref().filter(|_| !(is_ping && request.is_health_check));
    let name = [prefix.unwrap_or_default().as_bytes(), &script.name[..]].concat();
    variables.set("DOCUMENT_URI", [&name[..], &script.path_info[..]].concat());
    variables.set("SCRIPT_NAME", name);
    if !script.path_info.is_empty() {
        variables.set("PATH_INFO", script.path_info);
    }
    // php-cgi refuses to run without it (`cgi.force_redirect`).
    variables.set("REDIRECT_STATUS", b"200");
    variables.set("SERVER_PROTOCOL", request.protocol.as_bytes());
    Ok(variables.with_parameters(Some(&settings.parameters), request))
}

pub(crate) fn for_uwsgi<'a>(
    settings: Option<&'a UwsgiSettings>,
    request: &Request<'a>,
) -> Result<Variables<'a>, Refusal> {
    let path = Path::parse(request.head.path())?.to_bytes();
    let mount = settings.and_then(|it| it.script_name.as_deref()).unwrap_or_default().as_bytes();
    let below = path.strip_prefix(mount).filter(|rest| rest.is_empty() || rest.starts_with(b"/"));
    let mut variables = Variables::of(request);
    variables.set("SCRIPT_NAME", mount);
    variables.set("PATH_INFO", below.unwrap_or(&path).to_vec());
    // uWSGI copies this into its status line, which has to be one of HTTP/1.1.
    variables.set("SERVER_PROTOCOL", b"HTTP/1.1");
    Ok(variables.with_parameters(settings.map(|it| &it.parameters), request))
}

impl<'a> Variables<'a> {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.0.iter().map(|(name, value)| (&**name, &**value))
    }

    pub(crate) fn set(&mut self, name: &'a str, value: impl Into<Cow<'a, [u8]>>) {
        self.0.insert(name.as_bytes().into(), value.into());
    }

    /// The variables that both protocols share.
    fn of(request: &Request<'a>) -> Self {
        let Request { head, client, server, .. } = *request;
        let mut variables = Self::default();
        for (name, value) in head.headers.iter() {
            variables.add_header(name, value);
        }
        let server_address = server.ip().to_canonical().to_string().into_bytes();
        match host_name(head.authority()) {
            b"" => variables.set("SERVER_NAME", server_address.clone()),
            name => variables.set("SERVER_NAME", name.to_ascii_lowercase()),
        }
        variables.set("SERVER_ADDR", server_address);
        variables.set("SERVER_PORT", server.port().to_string().into_bytes());
        variables.set("SERVER_SOFTWARE", b"Ballast");
        variables.set("GATEWAY_INTERFACE", b"CGI/1.1");
        variables.set("REMOTE_ADDR", client.ip().to_canonical().to_string().into_bytes());
        variables.set("REMOTE_PORT", client.port().to_string().into_bytes());
        variables.set("REQUEST_METHOD", head.method.as_str().as_bytes());
        variables.set("REQUEST_URI", request.original_target);
        variables.set("QUERY_STRING", head.query().unwrap_or_default());
        variables.set("CONTENT_LENGTH", request.body_bytes.to_string().into_bytes());
        variables
            .set("REQUEST_SCHEME", if request.is_secure { "https" } else { "http" }.as_bytes());
        if request.is_secure {
            variables.set("HTTPS", b"on");
        }
        variables
    }

    fn add_header(&mut self, name: &[u8], value: &'a [u8]) {
        let id = FieldName::identify(name);
        // `X_User` would become the same variable as `X-User`, which a rule or filter may have set or removed.
        let is_unambiguous = name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'-');
        // Libraries take HTTP_PROXY for the proxy of their own requests (CVE-2016-5385).
        let is_proxy = name.eq_ignore_ascii_case(b"proxy");
        if !is_unambiguous || is_proxy || id.is_hop_by_hop() || id == FieldName::Expect {
            return;
        }
        if name.eq_ignore_ascii_case(b"content-type") {
            self.0.entry(b"CONTENT_TYPE".into()).or_insert(value.into());
            return;
        }
        let upper = name.iter().map(|b| if *b == b'-' { b'_' } else { b.to_ascii_uppercase() });
        let variable: Vec<u8> = b"HTTP_".iter().copied().chain(upper).collect();
        let separator = if id == FieldName::Cookie { b"; " } else { b", " };
        self.0
            .entry(variable.into())
            .and_modify(|joined| joined.to_mut().extend(separator.iter().chain(value)))
            .or_insert(value.into());
    }

    fn with_parameters(
        mut self,
        parameters: Option<&'a BTreeMap<String, String>>,
        request: &Request<'a>,
    ) -> Self {
        for (name, value) in parameters.into_iter().flatten() {
            self.set(name, value.as_bytes());
        }
        for (name, value) in request.overrides {
            self.set(name, &value[..]);
        }
        self
    }
}

/// The authority without its port.
fn host_name(authority: &[u8]) -> &[u8] {
    match authority.iter().rposition(|byte| matches!(byte, b':' | b']')) {
        Some(colon) if authority[colon] == b':' => &authority[..colon],
        _ => authority,
    }
}

#[cfg(test)]
mod tests;
