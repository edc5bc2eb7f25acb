//! Until when lists of revoked certificates are good (RFC 5280 §5.1.2.5). Afterwards nobody knows whether a
//! certificate of their authority is, and its clients are refused.

pub use ballast_trust::CrlMismatch;
use ballast_trust::{TrustStore, current_crls};
use x509_parser::time::ASN1Time;

use crate::pem;

/// The longest that is told beforehand, in s.
const WARNING_MAX_S: i64 = 7 * 86_400;

/// What is wrong with the times of a list, or will soon be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListEnd {
    /// The day on which its time ends, as `2030-01-31`.
    pub date: String,
    /// How long it is still good, in s; negative where clients are refused already.
    pub left_s: i64,
}

/// When a list was made, and until when it is good, in s since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListTimes {
    /// When it was made.
    pub made_s: i64,
    /// When the next one is due.
    pub until_s: i64,
}

/// The times of the list in `text` that ends first. None where none has an end, or can be read.
pub fn times(text: &str) -> Option<ListTimes> {
    let lists = current_crls(&pem::revocation_lists(text).ok()?);
    let times = lists.iter().filter_map(|der| {
        let (_, list) = x509_parser::parse_x509_crl(der).ok()?;
        let until_s = list.next_update()?.timestamp();
        Some(ListTimes { made_s: list.last_update().timestamp(), until_s })
    });
    times.min_by_key(|times| times.until_s)
}

/// The first end among the lists in `text` that is near at `now_s`, or over: in the last quarter of a list's time, at
/// most a week before. None where all are good for longer, or can't be read.
pub fn end(text: &str, now_s: i64) -> Option<ListEnd> {
    let lists = current_crls(&pem::revocation_lists(text).ok()?);
    let ends = lists.iter().filter_map(|der| {
        let (_, list) = x509_parser::parse_x509_crl(der).ok()?;
        let end = list.next_update()?;
        let lifetime_s = end.timestamp() - list.last_update().timestamp();
        let told_s = end.timestamp() - (lifetime_s / 4).min(WARNING_MAX_S);
        (told_s <= now_s).then_some(end)
    });
    ends.min_by_key(ASN1Time::timestamp).map(|end| {
        let date = end.to_datetime().date().to_string();
        ListEnd { date, left_s: end.timestamp() - now_s }
    })
}

/// How the CRLs in `crl_pem` do not fit the CAs in `ca_pem`. Empty if either can't be parsed.
pub fn mismatches(ca_pem: &str, crl_pem: &str) -> Vec<CrlMismatch> {
    let store = pem::certificates(ca_pem).ok().and_then(|it| TrustStore::new(it).ok());
    let both = store.zip(pem::revocation_lists(crl_pem).ok());
    both.map(|(store, crls)| store.crl_mismatches(&crls)).unwrap_or_default()
}

#[cfg(test)]
mod tests;
