//! Parses the names, issuer and validity period of a certificate in the browser (RFC 5280 §4.1), and concatenates
//! certificate files into one PEM text.
//!
//! Invariant: arbitrary bytes are accepted, and anything that cannot be parsed is ignored.

pub(crate) mod chain;
mod der;
pub(crate) mod state;
pub(crate) mod upload;

use std::net::IpAddr;

use serde_json::Value;

#[cfg(any(test, feature = "app"))]
pub(crate) use der::to_pem;

const BEGIN: &str = "-----BEGIN ";
const CERTIFICATE_MARK: &str = " CERTIFICATE-----";
const KEY_MARK: &str = " PRIVATE KEY-----";

/// The tag of the `version` field, which version 1 certificates omit.
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;
const DNS_NAME: u8 = 0x82;
const IP_ADDRESS: u8 = 0x87;
/// DER-encoded object identifiers (OIDs) of attributes and extensions.
const SUBJECT_ALT_NAME: &[u8] = &[0x55, 0x1d, 0x11];
const COMMON_NAME: &[u8] = &[0x55, 0x04, 0x03];
const ORGANIZATION: &[u8] = &[0x55, 0x04, 0x0a];

/// Days from 0000-03-01 to 1970-01-01.
const EPOCH_DAYS: u64 = 719_468;

/// The certificate details that matter to clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CertificateInfo {
    /// The hosts that it covers.
    pub(crate) names: Vec<String>,
    /// The issuer's name.
    pub(crate) issuer: String,
    /// Start of the validity period, in ms since the Unix epoch.
    pub(crate) not_before_ms: u64,
    /// End of the validity period, in ms since the Unix epoch.
    pub(crate) not_after_ms: u64,
}

/// Parses the leaf certificate in a PEM text.
pub(crate) fn read(text: &str) -> Option<CertificateInfo> {
    facts(chain::sorted(text).first()?)
}

/// The domains of a certificate resource, in lowercase. For ACME they are the requested ones, issued or not.
pub(crate) fn domains(document: &Value) -> Vec<String> {
    let spec = &document["spec"];
    let names = match spec["acme"]["names"].as_array() {
        Some(names) => names.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
        None => spec["chain_pem"].as_str().and_then(read).unwrap_or_default().names,
    };
    names.iter().map(|name| name.to_lowercase()).collect()
}

/// The `hosts` that a certificate for `names` does not cover. A wildcard covers exactly one label (RFC 9525 §6.3).
pub(crate) fn uncovered(names: &[String], hosts: &[String]) -> Vec<String> {
    let is_covered = |host: &String| {
        let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}"));
        let mut accepted = std::iter::once(host).chain(&wildcard);
        accepted.any(|it| names.iter().any(|name| name.eq_ignore_ascii_case(it)))
    };
    hosts.iter().filter(|host| !is_covered(host)).cloned().collect()
}

/// Concatenates PEM files without duplicate blocks. CA files go last, because an issuer must follow its certificate.
/// If the files contain only a key, it is added to the certificate that is already `there`, and vice versa.
pub(crate) fn joined(there: &str, mut files: Vec<(String, String)>) -> String {
    let has = |mark: &str| files.iter().any(|(_, text)| text.contains(mark));
    let (brings, lacks) = match (has(CERTIFICATE_MARK), has(KEY_MARK)) {
        (true, false) => (CERTIFICATE_MARK, KEY_MARK),
        (false, true) => (KEY_MARK, CERTIFICATE_MARK),
        _ => ("", ""),
    };
    if !brings.is_empty() && there.contains(lacks) && !there.contains(brings) {
        files.insert(0, (String::new(), there.to_owned()));
    }
    if files.len() == 1 {
        return files.remove(0).1;
    }
    files.sort_by_key(|(name, _)| is_ca_file(name));
    let mut blocks = Vec::<String>::new();
    for (_, text) in &files {
        for (i, block) in text.split(BEGIN).enumerate() {
            let before = if i == 0 { "" } else { BEGIN };
            let block = format!("{before}{}", block.trim());
            if !block.is_empty() && !blocks.contains(&block) {
                blocks.push(block);
            }
        }
    }
    blocks.join("\n") + "\n"
}

/// Whether a file name suggests that the file contains CA certificates.
fn is_ca_file(name: &str) -> bool {
    let name = name.to_lowercase();
    let mut words = name.split(|c: char| !c.is_alphanumeric());
    words.any(|word| matches!(word, "ca" | "issuer" | "root"))
        || ["bundle", "chain", "intermediate"].iter().any(|part| name.contains(part))
}

/// Iterates over the elements of a DER sequence, yielding the tag and contents of each (X.690 §8.1).
struct DerElements<'a>(&'a [u8]);

impl<'a> Iterator for DerElements<'a> {
    type Item = (u8, &'a [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        let (tag, rest) = self.0.split_first()?;
        let (first, rest) = rest.split_first()?;
        let (length, rest) = match first {
            0..=0x7f => (usize::from(*first), rest),
            0x81..=0x84 => {
                let (bytes, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
                (bytes.iter().fold(0, |length, byte| (length << 8) | usize::from(*byte)), rest)
            }
            _ => return None,
        };
        let (value, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some((*tag, value))
    }
}

fn facts(der: &[u8]) -> Option<CertificateInfo> {
    let (_, certificate) = DerElements(der).next()?;
    let (_, signed) = DerElements(certificate).next()?;
    let mut fields = DerElements(signed).filter(|(tag, _)| *tag != VERSION);
    // Skip the serial number and the signature algorithm.
    let (_, issuer) = fields.nth(2)?;
    let (_, validity) = fields.next()?;
    let (_, subject) = fields.next()?;
    let mut times = DerElements(validity).map(|(_, time)| at_ms(time).unwrap_or_default());
    let mut names = fields
        .find(|(tag, _)| *tag == EXTENSIONS)
        .and_then(|(_, extensions)| alternative_names(extensions))
        .unwrap_or_default();
    if names.is_empty() {
        names.extend(attribute(subject, COMMON_NAME));
    }
    let issuer = attribute(issuer, COMMON_NAME).or_else(|| attribute(issuer, ORGANIZATION));
    Some(CertificateInfo {
        names,
        issuer: issuer.unwrap_or_default(),
        not_before_ms: times.next()?,
        not_after_ms: times.next()?,
    })
}

/// The value of the extension with the OID `wanted`.
fn extension<'a>(extensions: &'a [u8], wanted: &[u8]) -> Option<&'a [u8]> {
    let (_, extensions) = DerElements(extensions).next()?;
    DerElements(extensions).find_map(|(_, extension)| {
        let mut parts = DerElements(extension);
        let (_, name) = parts.next()?;
        // The optional `critical` flag comes between the OID and the value.
        let (_, value) = parts.last()?;
        (name == wanted).then_some(value)
    })
}

fn alternative_names(extensions: &[u8]) -> Option<Vec<String>> {
    let value = extension(extensions, SUBJECT_ALT_NAME)?;
    let (_, names) = DerElements(value).next()?;
    let name = |(tag, name): (u8, &[u8])| match tag {
        DNS_NAME => Some(String::from_utf8_lossy(name).into_owned()),
        IP_ADDRESS => {
            let ipv4 = <[u8; 4]>::try_from(name).map(IpAddr::from);
            let address = ipv4.or_else(|_| <[u8; 16]>::try_from(name).map(IpAddr::from));
            address.ok().map(|address| address.to_string())
        }
        _ => None,
    };
    Some(DerElements(names).filter_map(name).collect())
}

/// An attribute of a distinguished name.
fn attribute(name: &[u8], wanted: &[u8]) -> Option<String> {
    let pairs = DerElements(name).flat_map(|(_, set)| DerElements(set));
    let mut values = pairs.filter_map(|(_, pair)| {
        let mut pair = DerElements(pair);
        let ((_, name), (_, value)) = (pair.next()?, pair.next()?);
        (name == wanted).then(|| String::from_utf8_lossy(value).into_owned())
    });
    values.next()
}

/// Parses `YYMMDDhhmmssZ` or `YYYYMMDDhhmmssZ` (RFC 5280 §4.1.2.5) to ms since the Unix epoch. `None` before 1970.
fn at_ms(time: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(time).ok()?;
    let year_length = match text.len() {
        13 => 2,
        15 => 4,
        _ => return None,
    };
    let year = text.get(..year_length)?.parse::<u64>().ok()?;
    let year = match year_length {
        2 if year < 50 => year + 2_000,
        2 => year + 1_900,
        _ => year,
    };
    let part = |i: usize| {
        let at = year_length + 2 * i;
        text.get(at..at + 2)?.parse::<u64>().ok()
    };
    // Start the year in March, so that the leap day comes last.
    let (year, month) = match part(0)? {
        month @ 3..=12 => (year, month - 3),
        month @ 1..=2 => (year.checked_sub(1)?, month + 9),
        _ => return None,
    };
    let leap_days = year / 4 - year / 100 + year / 400;
    let days = 365 * year + leap_days + (153 * month + 2) / 5 + part(1)?.checked_sub(1)?;
    let hours = days.checked_sub(EPOCH_DAYS)? * 24 + part(2)?;
    Some(((hours * 60 + part(3)?) * 60 + part(4)?) * 1_000)
}

#[cfg(test)]
mod tests;
