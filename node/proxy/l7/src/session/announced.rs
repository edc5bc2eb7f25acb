//! The client that a trusted proxy in front names in the header (`http.trusted_proxies`).
//!
//! ```text
//! client ──► proxy ──► proxy ──► Ballast        X-Forwarded-For: anything, client, proxy
//!                  trusted  ▲ trusted                             who speaks ◄── read from here
//! ```
//!
//! Invariant: each address is believed only because the one behind it is trusted, so that nothing that a client
//! writes itself counts.

use std::net::{IpAddr, SocketAddr};

use ballast_http::{HeadersRef, list};
use ballast_model::ForwardedFor;
use ballast_model::spec::virtual_server::HttpSettings;
use ballast_policy::authority::is_host;

/// What the proxies in front say of a request.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Announced {
    /// The first that is no trusted proxy; none where they say nothing.
    pub(crate) client: Option<IpAddr>,
    /// How it has asked; none where they don't say.
    pub(crate) scheme: Option<&'static str>,
    /// The port that it has asked at.
    pub(crate) port: Option<u16>,
    /// The host that it asked for, if that is valid.
    pub(crate) host: Option<Box<[u8]>>,
    /// The nearest proxy, which the connection comes from.
    pub(crate) proxy: Option<IpAddr>,
}

impl Announced {
    /// Reads the `X-Forwarded-*` fields of a request from `proxy`. `client_address_header` replaces `X-Forwarded-For`; if
    /// it is `Forwarded`, it replaces all of them.
    pub(crate) fn read(
        proxy: IpAddr,
        headers: HeadersRef<'_>,
        http: &HttpSettings,
        is_trusted: impl Fn(IpAddr) -> bool,
    ) -> Self {
        let mut announced = Self { proxy: Some(proxy), ..Self::default() };
        let header = http.custom_address_header().unwrap_or("x-forwarded-for");
        if header.eq_ignore_ascii_case("forwarded") {
            announced.read_forwarded(headers, is_trusted);
            return announced;
        }
        let mut addresses = Vec::new();
        for (name, value) in headers.iter() {
            if name.eq_ignore_ascii_case(header.as_bytes()) {
                addresses.extend(list(value));
            } else if name.eq_ignore_ascii_case(b"x-forwarded-proto") {
                // The last is what the one that we trust says itself.
                announced.scheme = list(value).last().and_then(scheme);
            } else if name.eq_ignore_ascii_case(b"x-forwarded-port") {
                let last = list(value).last().and_then(|port| str::from_utf8(port).ok());
                announced.port = last.and_then(|port| port.parse().ok());
            } else if name.eq_ignore_ascii_case(b"x-forwarded-host") {
                announced.host = list(value).last().filter(|host| is_host(host)).map(Box::from);
            }
        }
        if http.is_behind_cdn() {
            // CDNs do not set these, so they come from the visitor.
            (announced.host, announced.port) = (None, None);
        }
        // CloudFront appends the port even to an IPv6 address, without brackets.
        let has_port = header.eq_ignore_ascii_case("cloudfront-viewer-address");
        for mut address in addresses.into_iter().rev() {
            if has_port {
                address = &address[..memchr::memrchr(b':', address).unwrap_or(address.len())];
            }
            let Some(address) = address_of(address) else { break };
            announced.client = Some(address);
            if !is_trusted(address) {
                break;
            }
        }
        announced
    }

    /// RFC 7239. The element that names the client also describes its request.
    fn read_forwarded(&mut self, headers: HeadersRef<'_>, is_trusted: impl Fn(IpAddr) -> bool) {
        let lines: Vec<_> = headers.get_all("forwarded").collect();
        let elements = lines.into_iter().rev().flat_map(|line| split_backward(line, b','));
        // No address, scheme or host needs an escape, and one could hide where a quoted string starts.
        for element in elements.take_while(|it| !it.contains(&b'\\')) {
            self.scheme = parameter(element, "proto").and_then(scheme).or(self.scheme);
            if let Some(host) = parameter(element, "host").filter(|it| is_host(it)) {
                self.host = Some(host.into());
            }
            let Some(address) = parameter(element, "for").and_then(address_of) else { break };
            self.client = Some(address);
            if !is_trusted(address) {
                break;
            }
        }
    }

    /// Where the client is, and whom members are told of, where that proxy says so.
    pub(crate) fn client_behind(
        &self,
        proxy: SocketAddr,
        forwarded_for: ForwardedFor,
    ) -> (SocketAddr, IpAddr) {
        let client = self.client.map_or(proxy, |address| SocketAddr::new(address, 0));
        // Members get the whole way that a request has come, of which the proxy is the last part.
        let is_appended = forwarded_for == ForwardedFor::Append;
        (client, if is_appended { proxy.ip() } else { client.ip() })
    }
}

/// Splits outside quoted strings. It starts at the end, so that a client's unclosed quote cannot swallow what a proxy added.
fn split_backward(text: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    let mut is_quoted = false;
    let parts = text.rsplit(move |byte| {
        is_quoted ^= *byte == b'"';
        *byte == separator && !is_quoted
    });
    parts.map(<[u8]>::trim_ascii).filter(|part| !part.is_empty())
}

fn parameter<'a>(element: &'a [u8], name: &str) -> Option<&'a [u8]> {
    split_backward(element, b';').find_map(|pair| {
        let (key, rest) = pair.split_at_checked(name.len())?;
        let value =
            rest.strip_prefix(b"=").filter(|_| key.eq_ignore_ascii_case(name.as_bytes()))?;
        Some(value.strip_prefix(b"\"").and_then(|it| it.strip_suffix(b"\"")).unwrap_or(value))
    })
}

fn scheme(text: &[u8]) -> Option<&'static str> {
    ["https", "http"].into_iter().find(|known| known.as_bytes().eq_ignore_ascii_case(text))
}

/// Some write the port too.
fn address_of(text: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(text).ok()?;
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    let address = bare.parse().ok().or_else(|| Some(text.parse::<SocketAddr>().ok()?.ip()));
    address.map(|address: IpAddr| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::trailer::parse;

    const PROXY: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 9));

    fn client(fields: &str) -> Option<String> {
        let is_trusted = |address: IpAddr| address.to_string().starts_with("10.");
        Announced::read(
            PROXY,
            parse(fields.as_bytes()).view(),
            &HttpSettings::default(),
            is_trusted,
        )
        .client
        .map(|address| address.to_string())
    }

    #[test]
    fn the_client_is_the_last_that_no_trusted_proxy_is() {
        for (fields, expected) in [
            ("X-Forwarded-For: 192.0.2.1", Some("192.0.2.1")),
            ("X-Forwarded-For: 198.51.100.9, 192.0.2.1", Some("192.0.2.1")),
            ("X-Forwarded-For: 198.51.100.9, 192.0.2.1, 10.0.0.1,10.0.0.2", Some("192.0.2.1")),
            ("x-forwarded-for: 192.0.2.1\r\nX-Forwarded-For: 10.0.0.1", Some("192.0.2.1")),
            ("X-Forwarded-For: 10.0.0.3, 10.0.0.1", Some("10.0.0.3")),
            ("X-Forwarded-For: 192.0.2.1:5000", Some("192.0.2.1")),
            ("X-Forwarded-For: [2001:db8::1]:443", Some("2001:db8::1")),
            ("X-Forwarded-For: [2001:db8::1]", Some("2001:db8::1")),
            ("X-Forwarded-For: ::ffff:192.0.2.1", Some("192.0.2.1")),
            // Nobody is believed for what stands before what can't be read.
            ("X-Forwarded-For: 192.0.2.1, unknown, 10.0.0.1", Some("10.0.0.1")),
            ("X-Forwarded-For: unknown", None),
            ("X-Forwarded-For:", None),
            ("X-Other: 192.0.2.1", None),
        ] {
            assert_eq!(client(fields).as_deref(), expected, "{fields}");
        }
    }

    #[test]
    fn only_the_chosen_header_names_the_client() {
        for (header, value, expected) in [
            ("CF-Connecting-IP", "2001:db8::1", Some("2001:db8::1")),
            ("X-Real-IP", "198.51.100.9\r\nx-real-ip: 192.0.2.1", Some("192.0.2.1")),
            ("True-Client-IP", "nobody", None),
            ("CloudFront-Viewer-Address", "2001:db8::1:4711", Some("2001:db8::1")),
            ("CloudFront-Viewer-Address", "192.0.2.1:4711", Some("192.0.2.1")),
            ("Forwarded", r#"proto=https;For="[2001:db8::1]:4711""#, Some("2001:db8::1")),
            ("Forwarded", "for=198.51.100.9, for=192.0.2.1, for=10.0.0.9", Some("192.0.2.1")),
            ("Forwarded", r#"for=198.51.100.9;x=", for=192.0.2.1"#, Some("192.0.2.1")),
            ("Forwarded", r#"for=192.0.2.1;host="a,for=198.51.100.9;b""#, Some("192.0.2.1")),
            ("Forwarded", r#"for=192.0.2.1;x="\",for=198.51.100.9;y=\"""#, None),
            ("Forwarded", "for=198.51.100.9, for=_hidden", None),
        ] {
            let fields = format!("X-Forwarded-For: 203.0.113.1\r\n{header}: {value}");
            let http = HttpSettings {
                client_address_header: Some(header.to_owned()),
                ..HttpSettings::default()
            };
            let found =
                Announced::read(PROXY, parse(fields.as_bytes()).view(), &http, |it| it == PROXY);
            assert_eq!(found.client.map(|it| it.to_string()).as_deref(), expected, "{fields}");
        }
    }

    #[test]
    fn the_nearest_proxy_says_how_the_client_has_asked() {
        let read = |fields: &str| {
            Announced::read(
                PROXY,
                parse(fields.as_bytes()).view(),
                &HttpSettings::default(),
                |_| true,
            )
        };
        let announced = read("X-Forwarded-Proto: http, HTTPS\r\nX-Forwarded-Port: 8443");
        assert_eq!((announced.scheme, announced.port), (Some("https"), Some(8_443)));
        let announced = read("X-Forwarded-Proto: gopher");
        assert_eq!((announced.scheme, announced.port), (None, None));
    }
}
