//! The TXT, CAA and CNAME records of a zone.

use super::{DnsZoneSpec, tidy_domain, validate_domain};
use crate::base::limits::{
    DNS_ALIAS_MAX_COUNT, DNS_RECORD_MAX_BYTES, DNS_RECORD_MAX_COUNT, DNS_RECORD_SET_MAX_BYTES,
    DNS_TTL_MAX_S,
};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// A DNS record that is the same for all clients.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneRecord {
    /// Full domain name inside the zone, such as `docs.gslb.example.com`. Its first label can be a wildcard (`*`).
    pub domain: String,
    /// Type of the record.
    #[serde(rename = "type")]
    pub kind: ZoneRecordType,
    /// For `txt`, the text without surrounding quotes. For `caa`, the flags, tag and value, such as
    /// `0 issue "letsencrypt.org"`. For `cname`, the full domain name of the target.
    #[field(length = 1..=DNS_RECORD_MAX_BYTES)]
    pub value: String,
    /// How long resolvers cache the record, in seconds. Records of one domain and type share their lowest TTL.
    #[field(default = 300, range = 0..=DNS_TTL_MAX_S)]
    pub ttl_s: u32,
}

/// The type of a record in a DNS zone.
#[settings]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZoneRecordType {
    /// Text, such as an SPF policy or a proof of ownership.
    #[serde(alias = "TXT")]
    Txt,
    /// The certificate authorities that may issue certificates for the domain (RFC 8659).
    #[serde(alias = "CAA")]
    Caa,
    /// An alias for another domain.
    #[serde(alias = "CNAME")]
    Cname,
}

/// The parts of a CAA record (RFC 8659 §4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CaaValue<'a> {
    /// 128 if a CA must understand the tag, and otherwise 0.
    pub flags: u8,
    /// The property, such as `issue`.
    pub tag: &'a str,
    /// The property's value, without quotes.
    pub value: &'a str,
}

impl<'a> CaaValue<'a> {
    /// Parses the zone file notation. The quotes are optional, and escapes are not supported.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (flags, rest) = text.trim().split_once(' ')?;
        let (tag, value) = rest.trim_start().split_once(' ')?;
        let value = value.trim_start();
        let value = value.strip_prefix('"').and_then(|it| it.strip_suffix('"')).unwrap_or(value);
        let flags = flags.parse().ok().filter(|it| matches!(it, 0 | 128))?;
        let is_valid = tag.len() <= 15
            && tag.bytes().all(|it| it.is_ascii_alphanumeric())
            && value.bytes().all(|it| matches!(it, b' '..=b'~') && !matches!(it, b'"' | b'\\'));
        is_valid.then_some(Self { flags, tag, value })
    }
}

impl ZoneRecord {
    /// Whether it is a CNAME record.
    pub fn is_alias(&self) -> bool {
        self.kind == ZoneRecordType::Cname
    }

    pub(super) fn tidy(&mut self) {
        tidy_domain(&mut self.domain);
        if self.is_alias() {
            tidy_domain(&mut self.value);
        }
    }

    fn check_value(&self, errors: &mut FieldErrors) {
        let value = &self.value;
        match self.kind {
            ZoneRecordType::Txt => {
                let is_quoted = value.starts_with('"') && value.ends_with('"');
                errors.require(!is_quoted, "value", "invalid_value", || {
                    message!("dns.quoted_text", "must be one string without the quotes of a zone file; long text is split automatically")
                });
            }
            ZoneRecordType::Caa => {
                errors.require(CaaValue::parse(value).is_some(), "value", "invalid_value", || {
                    message!("dns.invalid_caa", "must have flags (0 or 128), a tag and a value, such as: 0 issue letsencrypt.org")
                });
            }
            // A zone file would read a single label as relative to the zone.
            ZoneRecordType::Cname if !value.contains('.') => errors.push(
                "value",
                "invalid_value",
                message!(
                    "dns.relative_alias",
                    "must be a full domain name, such as www.example.com"
                ),
            ),
            ZoneRecordType::Cname => validate_domain(errors, "value", value),
        }
    }
}

impl DnsZoneSpec {
    /// Whether `domain` has a CNAME record.
    pub fn has_alias(&self, domain: &str) -> bool {
        self.alias(domain).is_some()
    }

    pub(super) fn check_records(&self, errors: &mut FieldErrors) {
        // The field's limit reports this. The checks below compare each record with all others.
        if self.records.len() > DNS_RECORD_MAX_COUNT {
            return;
        }
        for (i, record) in self.records.iter().enumerate() {
            errors.within(i, |errors| {
                if self.contains(&record.domain) {
                    validate_domain(
                        errors,
                        "domain",
                        record.domain.strip_prefix("*.").unwrap_or(&record.domain),
                    );
                } else {
                    errors.push(
                        "domain",
                        "invalid_value",
                        message!(
                            "dns.record_outside_zone",
                            "must be {zone} or a full domain name below it",
                            zone = self.domain
                        ),
                    );
                }
                record.check_value(errors);
                match record.is_alias() {
                    true => self.check_alias(record, errors),
                    false => check_set(record, &self.records[..i], errors),
                }
            });
        }
    }

    /// RFC 2181 §10.1 and §10.3.
    fn check_alias(&self, alias: &ZoneRecord, errors: &mut FieldErrors) {
        let is_alone = alias.domain != self.domain
            && self.name_servers.iter().all(|it| it.host != alias.domain)
            && self.records.iter().filter(|it| it.domain == alias.domain).count() == 1;
        errors.require(is_alone, "domain", "duplicate", || {
            message!("dns.alias_not_alone", "cannot have a CNAME record, because it is the zone's apex or a name server, or has another record")
        });
        let mut chain = std::iter::successors(Some(alias), |it| self.alias(&it.value));
        errors.require(chain.nth(DNS_ALIAS_MAX_COUNT).is_none(), "value", "invalid_value", || {
            message!(
                "dns.alias_loop",
                "leads to a loop, or to a chain of more than {max} CNAME records",
                max = DNS_ALIAS_MAX_COUNT
            )
        });
    }

    fn alias(&self, domain: &str) -> Option<&ZoneRecord> {
        self.records.iter().find(|it| it.is_alias() && it.domain == domain)
    }
}

/// The records of one domain and type must be distinct, and fit in one response.
fn check_set(record: &ZoneRecord, earlier: &[ZoneRecord], errors: &mut FieldErrors) {
    let set = || earlier.iter().filter(|it| it.kind == record.kind && it.domain == record.domain);
    errors.require(set().all(|it| it.value != record.value), "value", "duplicate", || {
        message!(
            "field.duplicate_value",
            "is a duplicate: {value} is already listed",
            value = record.value
        )
    });
    let bytes: usize = set().chain([record]).map(|it| it.domain.len() + it.value.len()).sum();
    errors.require(bytes <= DNS_RECORD_SET_MAX_BYTES, "value", "too_long", || {
        message!(
            "dns.record_set_too_large",
            "makes the records of this domain and type larger than {max} bytes",
            max = DNS_RECORD_SET_MAX_BYTES
        )
    });
}
