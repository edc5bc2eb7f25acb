//! The keys of `node.toml` that say how outbound HTTP requests leave the node.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use hyper::Uri;
use serde::Deserialize;

/// As written.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OutboundSection {
    proxy: Option<ProxyUrl>,
    no_proxy: Vec<String>,
}

/// How outbound HTTP requests leave the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutboundConfig {
    /// The forward proxy.
    pub proxy: ProxySetting,
    /// Domains, addresses and networks that are reached directly.
    pub no_proxy: Vec<String>,
}

/// Where the forward proxy is named.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ProxySetting {
    /// In `HTTPS_PROXY` and related variables, if they are set.
    #[default]
    Auto,
    /// Nowhere: connections are direct.
    None,
    /// Here.
    Url(ProxyUrl),
}

/// A proxy's URL. It may contain a password, so `Debug` hides it.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct ProxyUrl(String);

impl ProxyUrl {
    /// The URL with its credentials.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for ProxyUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ProxyUrl(..)")
    }
}

impl FromStr for ProxySetting {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_proxy = |url: Uri| {
            let authority = url.authority().map_or("", |authority| authority.as_str());
            let address = authority.split_once('@').map_or(authority, |(_, address)| address);
            let has_port = !address.ends_with(']') && address.contains(':');
            matches!(url.scheme_str(), Some("http" | "https"))
                && url.host().is_some_and(|host| !host.is_empty())
                && !address.contains('@')
                && has_port == url.port_u16().is_some()
                && url.path_and_query().is_none_or(|path| path == "/")
        };
        match text {
            "auto" => Ok(Self::Auto),
            "none" | "" => Ok(Self::None),
            _ if !text.contains('#') && text.parse().is_ok_and(is_proxy) => {
                Ok(Self::Url(ProxyUrl(text.to_owned())))
            }
            _ => Err(
                "must be \"auto\", \"none\" or http[s]://[USER:PASSWORD@]HOST:PORT, with special characters in \
                      the credentials percent-encoded",
            ),
        }
    }
}

impl OutboundSection {
    /// A message for each invalid setting.
    pub fn faults(&self) -> Vec<String> {
        let proxy = self.proxy().err().map(|error| format!("outbound.proxy: {error}"));
        let invalid = self.no_proxy.iter().filter(|entry| !is_no_proxy_entry(entry));
        let invalid = invalid.map(|entry| {
            format!("outbound.no_proxy: {entry:?} must be a domain, an IP address or a CIDR network, without a port")
        });
        proxy.into_iter().chain(invalid).collect()
    }

    /// The settings, with their defaults.
    pub fn resolve(self) -> OutboundConfig {
        OutboundConfig { proxy: self.proxy().unwrap_or_default(), no_proxy: self.no_proxy }
    }

    fn proxy(&self) -> Result<ProxySetting, &'static str> {
        self.proxy.as_ref().map_or(Ok(ProxySetting::Auto), |url| url.0.parse())
    }
}

fn is_no_proxy_entry(entry: &str) -> bool {
    if let Some((address, length)) = entry.split_once('/') {
        let max_length = address.parse().map(|it: IpAddr| if it.is_ipv4() { 32 } else { 128 });
        return max_length.is_ok_and(|max| length.parse::<u8>().is_ok_and(|length| length <= max));
    }
    let domain = entry.strip_prefix("*.").unwrap_or(entry);
    let is_domain = !domain.is_empty()
        && domain.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    entry == "*" || is_domain || entry.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_settings_are_rejected_without_showing_the_password() {
        let section = |text: &str| toml::from_str::<OutboundSection>(text).unwrap();
        for url in ["http://me:s3cret%40@proxy.test:3128", "https://[::1]", "http://proxy.test/"] {
            let valid =
                section(&format!("proxy = {url:?}\nno_proxy = ['.a.test', '::1', '10.0.0.0/8']"));
            assert_eq!(valid.faults(), [""; 0], "{url}");
            assert!(!format!("{:?}", valid.resolve()).contains("s3cret"));
        }
        for text in [
            "proxy = 'proxy.test:3128'",
            "proxy = 'socks5://me:s3cret@proxy.test:1080'",
            "proxy = 'http://me:s3cret@x@proxy.test:3128'",
            "proxy = 'http://me:s3cret/x@proxy.test:3128'",
            "proxy = 'http://proxy.test:99999'",
            "proxy = 'http://proxy.test/proxy.pac'",
            "no_proxy = ['a.test:443']",
            "no_proxy = ['10.0.0.0/33']",
        ] {
            let faults = section(text).faults();
            assert!(faults.len() == 1 && !faults[0].contains("s3cret"), "{text}: {faults:?}");
        }
    }
}
