//! The families of certificates.
//!
//! Invariant: the number of series is bounded, and what ends soonest has one.

use ballast_model::status::{CertificateState, CertificateStatus};

use super::{Metrics, families};

/// Most certificates with series of their own, and most lists of revoked ones: those that end first.
const SERIES_MAX_COUNT: usize = 1_000;

/// Writes the families of the certificates in use.
pub fn write_certificates(metrics: &mut Metrics, certificates: &[CertificateStatus]) {
    use CertificateState::{Expired, Expiring, NotYetValid, Valid};

    let mut shown: Vec<_> = certificates.iter().collect();
    shown.sort_by_key(|certificate| certificate.not_after_ms);
    shown.truncate(SERIES_MAX_COUNT);
    let mut family = metrics.family(families::CERTIFICATE_NOT_AFTER);
    for certificate in &shown {
        family.sample(&[("certificate", &certificate.name)], certificate.not_after_ms / 1_000);
    }
    let mut family = metrics.family(families::CERTIFICATE_EXPIRING);
    for certificate in &shown {
        let is_expiring = matches!(certificate.state, Expired | Expiring);
        family.sample(&[("certificate", &certificate.name)], u8::from(is_expiring));
    }
    let mut family = metrics.family(families::CERTIFICATE_STAPLE_UNTIL);
    for certificate in &shown {
        if let Some(staple) = &certificate.staple {
            family.sample(&[("certificate", &certificate.name)], staple.next_update_ms / 1_000);
        }
    }
    let mut family = metrics.family(families::CERTIFICATES);
    for state in [Expired, Expiring, NotYetValid, Valid] {
        let count = certificates.iter().filter(|certificate| certificate.state == state).count();
        family.sample(&[("state", state.as_str())], count);
    }
}

/// What is told of a virtual server's list of revoked certificates.
#[derive(Clone, Copy, Debug)]
pub struct RevocationListFacts<'a> {
    /// The virtual server.
    pub virtual_server: &'a str,
    /// When the list was made, in s since the Unix epoch.
    pub made_s: i64,
    /// Until when it is good, in s since the Unix epoch.
    pub until_s: i64,
}

/// Writes the families of lists of revoked certificates.
pub fn write_revocation_lists(metrics: &mut Metrics, mut lists: Vec<RevocationListFacts<'_>>) {
    lists.sort_by_key(|list| list.until_s);
    lists.truncate(SERIES_MAX_COUNT);
    let mut family = metrics.family(families::REVOCATION_LIST_MADE);
    for list in &lists {
        family.sample(&[("virtual_server", list.virtual_server)], list.made_s);
    }
    let mut family = metrics.family(families::REVOCATION_LIST_UNTIL);
    for list in &lists {
        family.sample(&[("virtual_server", list.virtual_server)], list.until_s);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn certificate(number: u64) -> CertificateStatus {
        CertificateStatus {
            name: format!("c{number}"),
            not_before_ms: 0,
            not_after_ms: number * 1_000,
            state: if number < 10 { CertificateState::Expired } else { CertificateState::Valid },
            must_staple: false,
            staple: None,
            problems: Vec::new(),
            diagnostics: Vec::new(),
        }
    }

    #[test]
    fn those_that_end_first_have_series_and_all_are_counted() {
        let of = |count: u64| {
            let mut metrics = Metrics::default();
            let certificates: Vec<_> = (0..count).rev().map(certificate).collect();
            write_certificates(&mut metrics, &certificates);
            metrics.finish()
        };
        let limit = SERIES_MAX_COUNT as u64;
        let last = format!("{{certificate=\"c{}\"}} {}", limit - 1, limit - 1);
        assert!(of(limit).contains(&last));
        let beyond = of(limit + 1);
        assert!(beyond.contains(&last) && !beyond.contains(&format!("\"c{limit}\"")), "{beyond}");
        assert!(beyond.contains("ballast_certificates{state=\"expired\"} 10\n"));
        for (name, is_expiring) in [("c9", 1), ("c10", 0)] {
            let line =
                format!("ballast_certificate_expiring{{certificate=\"{name}\"}} {is_expiring}\n");
            assert!(beyond.contains(&line), "{line}");
        }
        assert!(beyond.contains("ballast_certificates{state=\"valid\"} 991\n"));
    }
}
