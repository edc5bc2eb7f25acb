//! Records that are the same for all clients: those that zones declare, and those of dns-01 challenges.
//!
//! Invariant: they are kept apart from global names, so a TXT or CAA record never hides the addresses of a wildcard name.

use ballast_model::spec::dns_zone::{CaaValue, ZoneRecord, ZoneRecordType};
use hickory_proto::rr::rdata::{CAA, CNAME, TXT};
use hickory_proto::rr::{Name, RData};
use rustc_hash::FxHashMap;

use crate::catalog::{key, suffixes};

/// RFC 1035 §3.3: longer text is split into several strings.
const STRING_MAX_BYTES: usize = 255;

/// The records of each domain, by [`key`]. Their parents have entries too, which can be empty.
#[derive(Default)]
pub(crate) struct Records(FxHashMap<Box<[u8]>, Vec<Entry>>);

pub(crate) struct Entry {
    pub(crate) ttl_s: u32,
    pub(crate) data: RData,
}

impl Records {
    pub(crate) fn insert(&mut self, record: &ZoneRecord) {
        let Some(data) = data(record) else { return };
        let key = key(record.domain.split('.').map(str::as_bytes));
        for parent in suffixes(&key).skip(1) {
            self.0.entry(parent.into()).or_default();
        }
        let entries = self.0.entry(key.as_slice().into()).or_default();
        if entries.iter().all(|it| it.data != data) {
            entries.push(Entry { ttl_s: record.ttl_s, data });
        }
    }

    /// The records of a domain, or else those of its wildcard (RFC 4592). None if neither exists. `existing` is the longest
    /// suffix of `key` that exists in the zone for another reason.
    pub(crate) fn find(&self, key: &[u8], existing: &[u8]) -> Option<&[Entry]> {
        if self.0.is_empty() {
            return None;
        }
        let closest = suffixes(key).find(|it| *it == existing || self.0.contains_key(*it))?;
        let found = match closest == key {
            true => self.0.get(key),
            false => self.0.get([b"\x01*", closest].concat().as_slice()),
        };
        found.map(Vec::as_slice)
    }
}

/// None for a value that validation rejects.
fn data(record: &ZoneRecord) -> Option<RData> {
    let value = &record.value;
    Some(match record.kind {
        ZoneRecordType::Txt => {
            RData::TXT(TXT::try_new(value.as_bytes().chunks(STRING_MAX_BYTES)).ok()?)
        }
        ZoneRecordType::Caa => {
            let CaaValue { flags, tag, value } = CaaValue::parse(value)?;
            let mut caa = CAA::new_issue(flags != 0, None, Vec::new());
            (caa.tag, caa.value) = (tag.to_ascii_lowercase(), value.into());
            RData::CAA(caa)
        }
        ZoneRecordType::Cname => {
            RData::CNAME(CNAME(Name::from_labels(value.split('.').map(str::as_bytes)).ok()?))
        }
    })
}
