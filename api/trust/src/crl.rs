//! Which certificate revocation lists (CRLs) apply, and how they fit the trusted CAs.
//!
//! webpki uses the first CRL of an issuer and never checks a trust anchor, so both are decided here.

use std::collections::BTreeMap;

use rustls_pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::error::X509Error;
use x509_parser::oid_registry::OID_X509_EXT_ISSUER_DISTRIBUTION_POINT;
use x509_parser::revocation_list::CertificateRevocationList;

use crate::store::{TrustStore, is_ca, parse};

type Crl = CertificateRevocationListDer<'static>;

/// How CRLs do not fit a trusted CA. Each variant has the CA's subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CrlMismatch {
    /// Its CRL is signed with another key, so all its clients are refused.
    WrongKey(String),
    /// It has no CRL, so its clients are not checked.
    Missing(String),
    /// It, or a CA above it, is revoked, so it is not trusted.
    Revoked(String),
}

/// Only the newest CRL of each issuer and distribution point. Those that can't be parsed are kept, to be refused later.
pub fn current_crls(crls: &[Crl]) -> Vec<Crl> {
    let mut current = Vec::new();
    let mut newest = BTreeMap::new();
    for der in crls {
        let Some(crl) = parse_crl(der) else {
            current.push(der.clone());
            continue;
        };
        let mut extensions = crl.extensions().iter();
        let point = extensions.find(|it| it.oid == OID_X509_EXT_ISSUER_DISTRIBUTION_POINT);
        let scope = (crl.issuer().as_raw().to_vec(), point.map(|it| it.value.to_vec()));
        let age = (crl.last_update().timestamp(), crl.crl_number().cloned());
        if newest.get(&scope).is_none_or(|(known, _)| *known <= age) {
            newest.insert(scope, (age, der));
        }
    }
    current.extend(newest.into_values().map(|(_, der)| der.clone()));
    current
}

impl TrustStore {
    /// What an operator should know about using `crls` with these CAs.
    pub fn crl_mismatches(&self, crls: &[Crl]) -> Vec<CrlMismatch> {
        let current = current_crls(crls);
        let crls: Vec<_> = current.iter().filter_map(parse_crl).collect();
        let (cas, revoked) = (self.parsed_cas(), self.revoked_cas(&current));
        let mismatches = cas.iter().filter_map(|(der, ca)| {
            let subject = ca.subject().to_string();
            let mut own = crls.iter().filter(|crl| crl.issuer() == ca.subject()).peekable();
            let is_foreign = |crl: &CertificateRevocationList<'_>| {
                crl.verify_signature(ca.public_key()) == Err(X509Error::SignatureVerificationError)
            };
            if revoked.contains(der) {
                Some(CrlMismatch::Revoked(subject))
            } else if own.peek().is_some() {
                own.any(is_foreign).then_some(CrlMismatch::WrongKey(subject))
            } else {
                // A root that is there to complete a chain usually issues no clients.
                let has_child =
                    cas.iter().any(|(other, it)| other != der && it.issuer() == ca.subject());
                (!has_child).then_some(CrlMismatch::Missing(subject))
            }
        });
        mismatches.collect()
    }

    /// The CAs of the store that one of `crls` revokes, and those below them.
    pub(crate) fn revoked_cas(&self, crls: &[Crl]) -> Vec<&CertificateDer<'static>> {
        if crls.is_empty() {
            return Vec::new();
        }
        let crls: Vec<_> = crls.iter().filter_map(parse_crl).collect();
        let is_listed = |ca: &X509Certificate<'_>| {
            let of_issuer = crls.iter().filter(|crl| crl.issuer() == ca.issuer());
            let mut entries =
                of_issuer.flat_map(CertificateRevocationList::iter_revoked_certificates);
            ca.issuer() != ca.subject() && entries.any(|entry| *entry.serial() == ca.serial)
        };
        let (mut revoked, mut rest): (Vec<_>, Vec<_>) =
            self.parsed_cas().into_iter().partition(|(_, ca)| is_listed(ca));
        loop {
            let is_below = |ca: &X509Certificate<'_>| {
                revoked.iter().any(|(_, above)| above.subject() == ca.issuer())
            };
            let below: Vec<_> = rest.extract_if(.., |(_, ca)| is_below(ca)).collect();
            if below.is_empty() {
                return revoked.into_iter().map(|(der, _)| der).collect();
            }
            revoked.extend(below);
        }
    }

    fn parsed_cas(&self) -> Vec<(&CertificateDer<'static>, X509Certificate<'_>)> {
        let parsed = self.certificates.iter().filter_map(|der| Some((der, parse(der).ok()?)));
        parsed.filter(|(_, certificate)| is_ca(certificate)).collect()
    }
}

fn parse_crl(der: &Crl) -> Option<CertificateRevocationList<'_>> {
    x509_parser::parse_x509_crl(der).ok().map(|(_, crl)| crl)
}
