//! Looks for the few things in a certificate that decide whether a node accepts the result.

use ballast_model::spec::site::ANY_DOMAIN;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::oid_registry::OID_PKIX_ACCESS_DESCRIPTOR_OCSP;
use x509_parser::parse_x509_certificate;

use crate::context::{Context, Id};
use crate::output::ORIGIN;

/// The facts about a certificate. One that cannot be parsed has none.
#[derive(Default)]
struct Leaf {
    /// Its DNS names, or its common names if it has no DNS name (RFC 6125 §6.4.4).
    names: Vec<String>,
    has_ocsp_responder: bool,
}

impl Leaf {
    fn parse(der: &[u8]) -> Self {
        let mut leaf = Self::default();
        let Ok((_, certificate)) = parse_x509_certificate(der) else { return leaf };
        for extension in certificate.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectAlternativeName(names) => {
                    leaf.names.extend(names.general_names.iter().filter_map(|it| match it {
                        GeneralName::DNSName(name) => Some((*name).to_owned()),
                        _ => None,
                    }));
                }
                ParsedExtension::AuthorityInfoAccess(access) => {
                    leaf.has_ocsp_responder |= access.iter().any(|it| {
                        it.access_method == OID_PKIX_ACCESS_DESCRIPTOR_OCSP
                            && matches!(it.access_location, GeneralName::URI(_))
                    });
                }
                _ => {}
            }
        }
        if leaf.names.is_empty() {
            let names = certificate.subject().iter_common_name();
            leaf.names.extend(names.filter_map(|it| it.as_str().ok()).map(str::to_owned));
        }
        leaf
    }

    fn covers(&self, name: &str) -> bool {
        let wildcard = name.split_once('.').map(|it| format!("*.{}", it.1));
        let has = |name: &str| self.names.iter().any(|it| it.eq_ignore_ascii_case(name));
        has(name) || wildcard.is_some_and(|it| has(&it))
    }
}

/// The first certificate in a file.
fn read(cx: &mut Context<'_>, path: &str) -> Option<Leaf> {
    let file = cx.files.find(path).filter(|it| cx.spend(it.text.len() / 8))?;
    of_pem(&file.text)
}

/// Whether the first certificate in `pem` is valid for the host `name`.
pub fn certificate_covers(pem: &str, name: &str) -> bool {
    of_pem(pem).is_some_and(|it| it.covers(name))
}

/// Whether `pem` has a CRL of version 1, which Ballast cannot read. OpenSSL writes those unless it has a `crlnumber`.
pub fn has_version_1_crl(pem: &str) -> bool {
    let mut blocks = x509_parser::pem::Pem::iter_from_buffer(pem.as_bytes()).map_while(Result::ok);
    blocks.any(|it| {
        x509_parser::parse_x509_crl(&it.contents).is_ok_and(|it| it.1.version().is_none())
    })
}

fn of_pem(pem: &str) -> Option<Leaf> {
    let body = pem.split_once("BEGIN CERTIFICATE-----")?.1.split('-').next()?;
    Some(Leaf::parse(&STANDARD.decode(body.split_whitespace().collect::<String>()).ok()?))
}

pub(crate) fn has_ocsp_responder(cx: &mut Context<'_>, path: &str) -> bool {
    read(cx, path).is_some_and(|it| it.has_ocsp_responder)
}

/// Whether the certificate in a file covers all named domains. A file that cannot be read is assumed to.
pub(crate) fn covers(cx: &mut Context<'_>, path: &str, domains: &[String]) -> bool {
    read(cx, path).is_none_or(|leaf| domains.iter().all(|it| it == ANY_DOMAIN || leaf.covers(it)))
}

/// Reports the names with TLS settings of their own that no certificate of their virtual server covers.
pub(crate) fn report_uncovered_names(cx: &mut Context<'_>, document: &Value) {
    let items = |list: &'_ Value| list.as_array().cloned().unwrap_or_default();
    let servers = document["virtual_servers"].as_array().into_iter().flatten();
    for server in servers.filter(|it| it["spec"]["tls"]["by_name"].is_array()) {
        let own = items(&server["spec"]["certificates"]);
        let all = document["certificates"].as_array().into_iter().flatten();
        let paths = all
            .filter(|it| own.contains(&it["name"]))
            .map(|it| it["spec"]["chain_pem"]["$file"].as_str());
        let Some(certificates) = paths.map(|it| read(cx, it?)).collect::<Option<Vec<_>>>() else {
            continue;
        };
        let names = items(&server["spec"]["tls"]["by_name"])
            .into_iter()
            .flat_map(|it| items(&it["server_names"]));
        for name in names
            .collect::<Vec<_>>()
            .iter()
            .filter_map(Value::as_str)
            .filter(|it| !it.starts_with('*'))
        {
            if cx.spend(100 * certificates.len()) && !certificates.iter().any(|it| it.covers(name))
            {
                let why = note!(
                    "`{}` has TLS settings of its own, but no certificate covers it, so nodes would reject the result. Add one, or remove the name and import again.",
                    name
                );
                cx.unconverted(Id(server[ORIGIN].as_u64().unwrap_or_default() as usize), why);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Has the common name `old.test`, the DNS names `Shop.test` and `*.cdn.test`, and an OCSP responder.
    const CERTIFICATE: &str = "\
        MIIBSjCB/aADAgECAhQu/tnFYPMq1RtmVX4Go8aSlF+zBzAFBgMrZXAwEzERMA8G\
        A1UEAwwIb2xkLnRlc3QwHhcNMjYxMjMwMDkwMTE5WhcNMjYxMjMxMDkwMTE5WjAT\
        MREwDwYDVQQDDAhvbGQudGVzdDAqMAUGAytlcAMhAECE7dOiOogWD6KtuMDrzTm+\
        tDdbWHezgrskqRa1DU+yo2MwYTAPBgNVHRMBAf8EBTADAQH/MCAGA1UdEQQZMBeC\
        CVNob3AudGVzdIIKKi5jZG4udGVzdDAsBggrBgEFBQcBAQQgMB4wHAYIKwYBBQUH\
        MAGGEGh0dHA6Ly9vY3NwLnRlc3QwBQYDK2VwA0EAizSuSpt1fD9DyTgU01UdlW7U\
        BL1mrr9QNne7kNJrbx96BByEivg7mGr4zWMomlA27aKEHXW/5c8rGwB14pRAAg==";

    #[test]
    fn only_dns_names_count_if_a_certificate_has_any() {
        let der = STANDARD.decode(CERTIFICATE).unwrap();
        let leaf = Leaf::parse(&der);
        assert!(leaf.has_ocsp_responder && leaf.covers("shop.test") && leaf.covers("a.cdn.test"));
        assert!(!leaf.covers("old.test") && !leaf.covers("a.b.cdn.test"));
        assert!(!Leaf::parse(&der[..der.len() - 1]).covers("shop.test"));
    }
}
