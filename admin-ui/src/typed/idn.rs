//! Converts internationalized domain names to their ASCII form, with the browser's URL parser.

/// Converts a host name or a wildcard. Anything else is returned unchanged, so that validation reports it.
pub(crate) fn to_ascii(host: &str) -> String {
    let (wildcard, name) = host.strip_prefix("*.").map_or(("", host), |name| ("*.", name));
    // The parser would silently drop a port, a path or a user name.
    let is_bare =
        name.bytes().all(|b| !b.is_ascii() || b.is_ascii_alphanumeric() || b"-._".contains(&b));
    let ascii = (is_bare && !name.is_ascii()).then(|| parse(name)).flatten();
    format!("{wildcard}{}", ascii.as_deref().unwrap_or(name))
}

#[cfg(feature = "app")]
fn parse(name: &str) -> Option<String> {
    web_sys::Url::new(&format!("http://{name}")).ok().map(|url| url.hostname())
}

/// Native tests have no browser; the browser suite tests the conversion.
#[cfg(not(feature = "app"))]
fn parse(_name: &str) -> Option<String> {
    None
}
