//! What the tests of this crate share: requests and policies written in few words.

use std::net::IpAddr;

use ballast_model::spec::policy::{RegionSpec, Scheme};
use ballast_model::{FieldErrors, PolicySpec, Spec};

use crate::compile::{CompiledPolicy, Regions};
use crate::request::{Request, RequestView};

/// A policy of rules written as JSON; it must be valid.
pub(crate) fn policy(rules: &str) -> CompiledPolicy {
    compiled(&spec(rules))
}

pub(crate) fn spec(rules: &str) -> PolicySpec {
    serde_json::from_str(&format!("{{\"rules\": {rules}}}")).unwrap()
}

/// Compiles a policy that must be valid; there are the regions `office` and `lab`.
pub(crate) fn compiled(spec: &PolicySpec) -> CompiledPolicy {
    let mut errors = FieldErrors::default();
    spec.validate(&mut errors);
    assert_eq!(errors.into_vec(), []);
    CompiledPolicy::compile(spec, &regions()).unwrap()
}

pub(crate) fn regions() -> Regions {
    let region =
        |cidrs: &[&str]| RegionSpec::new(cidrs.iter().map(|text| text.parse().unwrap()).collect());
    let (office, lab) = (region(&["192.0.2.0/24"]), region(&["198.51.100.0/25", "2001:db8::/32"]));
    Regions::new([("office", &office), ("lab", &lab)])
}

/// A `GET` for `http://authority/target` by 192.0.2.1.
pub(crate) fn get<'a>(authority: &'a str, target: &'a str) -> Request<'a> {
    let (path, query) = match target.split_once('?') {
        Some((path, query)) => (path, Some(query.as_bytes())),
        None => (target, None),
    };
    Request {
        method: b"GET",
        scheme: Scheme::Http,
        authority: authority.as_bytes(),
        path: path.as_bytes(),
        query,
        source: IpAddr::from([192, 0, 2, 1]),
        request_id: b"r-1",
        headers: &[],
    }
}

/// A request that came through proxy 10.0.0.1 to port 8443, over TLS with a client certificate, at Unix time 86,400.
pub(crate) struct Secure<'a>(pub(crate) Request<'a>);

impl RequestView for Secure<'_> {
    fn method(&self) -> &[u8] {
        self.0.method
    }

    fn scheme(&self) -> Scheme {
        Scheme::Https
    }

    fn authority(&self) -> &[u8] {
        self.0.authority
    }

    fn path(&self) -> &[u8] {
        self.0.path
    }

    fn query(&self) -> Option<&[u8]> {
        self.0.query
    }

    fn source(&self) -> IpAddr {
        self.0.source
    }

    fn request_id(&self) -> &[u8] {
        self.0.request_id
    }

    fn headers(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.0.headers()
    }

    fn port(&self) -> u16 {
        8443
    }

    fn sni(&self) -> Option<&[u8]> {
        Some(b"tls.example.com")
    }

    fn peer_address(&self) -> IpAddr {
        IpAddr::from([10, 0, 0, 1])
    }

    fn client_certificate(&self, header: &str) -> Option<&[u8]> {
        match header {
            "X-Client-Subject" => Some(br"O=x\,CN=root,CN=alice+UID=7"),
            "X-Client-SAN" => Some(b"DNS:a.example,email:alice@example.com"),
            "X-Client-Fingerprint" => Some(b"00ff"),
            _ => None,
        }
    }

    fn now_s(&self) -> u64 {
        86_400
    }
}
