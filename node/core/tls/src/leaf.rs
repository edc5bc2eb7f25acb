//! What a chain says of itself: names, until when, who tells whether it was revoked, and whether its
//! order is right.
//!
//! Invariant: nothing here is verified against an authority; that is the clients' business.

use std::net::IpAddr;

use ballast_model::diagnostic::CertificateFault;
use ballast_model::status::CertificateState;
use ballast_model::{Message, message};
use rustls_pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::public_key::PublicKey;

/// Authority information access (RFC 5280 §4.2.2.1).
const AIA_OCSP: &str = "1.3.6.1.5.5.7.48.1";
const AIA_CA_ISSUERS: &str = "1.3.6.1.5.5.7.48.2";
/// The TLS feature extension (RFC 7633), and its value for "must staple": `status_request`, 5.
const TLS_FEATURE: &str = "1.3.6.1.5.5.7.1.24";
const MUST_STAPLE: &[u8] = &[0x02, 0x01, 0x05];

/// What a leaf and its chain say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeafFacts {
    /// Its DNS names, in lower case: those of the subject alternative name, or the common name where there
    /// are none (RFC 6125 §6.4.4).
    pub names: Vec<String>,
    /// The IP addresses in its subject alternative name.
    pub addresses: Vec<IpAddr>,
    /// Whether it lists its extended key usages, and client authentication is not among them.
    pub lacks_client_usage: bool,
    /// Whether `names` is the common name, which browsers don't look at any more.
    pub is_named_by_subject: bool,
    /// From when it is good, in s since the Unix epoch.
    pub not_before_s: i64,
    /// Until when, in s since the Unix epoch.
    pub not_after_s: i64,
    /// Where it can be asked whether it was revoked: the first `http` URL that it names.
    pub responder_url: Option<String>,
    /// Whether clients refuse it without a staple (RFC 7633).
    pub must_staple: bool,
    /// Whether the chain most likely lacks the authority between leaf and root.
    pub is_incomplete: bool,
}

/// A certificate that can't be read, or does not stand where it should.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum ChainError {
    /// It is no certificate. The number counts from 1.
    Unreadable {
        /// Which.
        number: usize,
        /// Why, in words.
        why: String,
    },
    /// It has issued none of those before it.
    Order {
        /// Which, from 1.
        number: usize,
        /// Whose it is.
        subject: String,
    },
}

impl ChainError {
    /// The error as a field error of the chain.
    pub fn message(&self) -> Message {
        match self {
            Self::Unreadable { number, why } => message!(
                "tls.chain_unreadable",
                "contains a certificate at position {number} that cannot be parsed: {why}",
                number,
                why
            ),
            Self::Order { number, subject } => message!(
                "tls.chain_order",
                "is out of order: certificate {number} ({subject}) did not issue any certificate before it; put \
                 the leaf first, followed by each issuer in turn",
                number,
                subject
            ),
        }
    }
}

/// Reads the facts of a chain.
///
/// # Errors
/// A certificate of it can't be read. Order is not looked at.
pub fn facts(chain: &[CertificateDer<'_>]) -> Result<LeafFacts, ChainError> {
    let Some(leaf) = chain.first() else { return Ok(LeafFacts::default()) };
    let leaf = read(1, leaf)?;
    let mut facts = LeafFacts {
        not_before_s: leaf.validity().not_before.timestamp(),
        not_after_s: leaf.validity().not_after.timestamp(),
        ..LeafFacts::default()
    };
    let mut names_issuer = false;
    for extension in leaf.extensions() {
        if extension.oid.to_id_string() == TLS_FEATURE {
            facts.must_staple =
                extension.value.windows(MUST_STAPLE.len()).any(|w| w == MUST_STAPLE);
        }
        match extension.parsed_extension() {
            ParsedExtension::SubjectAlternativeName(names) => {
                for name in &names.general_names {
                    match name {
                        GeneralName::DNSName(name) => facts.names.push(name.to_ascii_lowercase()),
                        GeneralName::IPAddress(bytes) => facts.addresses.extend(address(bytes)),
                        _ => {}
                    }
                }
            }
            ParsedExtension::ExtendedKeyUsage(usage) => {
                facts.lacks_client_usage = !usage.client_auth && !usage.any;
            }
            ParsedExtension::AuthorityInfoAccess(access) => {
                for access in &access.accessdescs {
                    let GeneralName::URI(url) = access.access_location else { continue };
                    match access.access_method.to_id_string().as_str() {
                        AIA_OCSP if url.starts_with("http://") && facts.responder_url.is_none() => {
                            facts.responder_url = Some(url.to_owned());
                        }
                        AIA_CA_ISSUERS => names_issuer = true,
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }
    if facts.names.is_empty() {
        let names = leaf.subject().iter_common_name().filter_map(|name| name.as_str().ok());
        facts.names =
            names.filter(|name| is_host_name(name)).map(str::to_ascii_lowercase).collect();
        // A certificate for an address often repeats it as its common name.
        facts.names.retain(|name| facts.addresses.iter().all(|it| it.to_string() != *name));
        facts.is_named_by_subject = !facts.names.is_empty();
    }
    // An authority that says where its certificate is to be had is none that everybody has.
    facts.is_incomplete = chain.len() == 1 && names_issuer && leaf.subject() != leaf.issuer();
    Ok(facts)
}

/// As [`facts`], of a chain in PEM; none where it can't be read.
pub fn facts_of_pem(pem: &str) -> Option<LeafFacts> {
    facts(&crate::pem::certificates(pem).ok()?).ok()
}

impl LeafFacts {
    /// What its times mean at `now_s`, and what is wrong with them; it is called expiring for the last
    /// `warning_s`.
    pub fn validity(
        &self,
        now_s: i64,
        warning_s: i64,
    ) -> (CertificateState, Option<CertificateFault>) {
        let left_s = self.not_after_s - now_s;
        if left_s < 0 {
            let fault = CertificateFault::Expired { expired_before_s: -left_s };
            return (CertificateState::Expired, Some(fault));
        }
        if self.not_before_s > now_s {
            let fault = CertificateFault::NotYetValid { valid_in_s: self.not_before_s - now_s };
            return (CertificateState::NotYetValid, Some(fault));
        }
        if left_s < warning_s {
            let fault = CertificateFault::Expiring { expires_in_s: left_s };
            return (CertificateState::Expiring, Some(fault));
        }
        (CertificateState::Valid, None)
    }
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

/// Whether a common name may be that of a host: it may as well be anything else.
fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    name.strip_prefix("*.").unwrap_or(name).split('.').all(is_label)
}

/// The size of the key that a certificate is for, in bits; none for keys other than RSA.
pub fn rsa_bits(certificate: &CertificateDer<'_>) -> Option<usize> {
    let certificate = read(1, certificate).ok()?;
    match certificate.public_key().parsed() {
        Ok(PublicKey::RSA(key)) => Some(key.key_size()),
        _ => None,
    }
}

/// Checks that each certificate behind the leaf has issued one of those before it: authorities that
/// are signed by several others come with several chains in one.
///
/// # Errors
/// The first that has not.
pub fn check_order(chain: &[CertificateDer<'_>]) -> Result<(), ChainError> {
    let chain = (1..).zip(chain).map(|(number, der)| read(number, der));
    let chain = chain.collect::<Result<Vec<_>, _>>()?;
    for (i, authority) in chain.iter().enumerate().skip(1) {
        let issued =
            |one: &X509Certificate<'_>| one.issuer().as_raw() == authority.subject().as_raw();
        if !chain[..i].iter().any(issued) {
            return Err(ChainError::Order {
                number: i + 1,
                subject: authority.subject().to_string(),
            });
        }
    }
    Ok(())
}

fn read<'a>(number: usize, der: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, ChainError> {
    match x509_parser::parse_x509_certificate(der) {
        Ok((_, parsed)) => Ok(parsed),
        Err(error) => Err(ChainError::Unreadable { number, why: error.to_string() }),
    }
}

#[cfg(test)]
mod tests;
