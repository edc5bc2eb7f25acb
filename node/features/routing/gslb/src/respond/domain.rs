//! What a zone has for one domain name.

use hickory_proto::rr::{Name, RData, Record, RecordType};

use crate::catalog::{Catalog, GlobalName, Node, ZONE_TTL_S, key, suffixes};
use crate::records::{Entry, Records};

pub(super) struct Domain<'a> {
    name: &'a Name,
    /// The node of the name if `is_exact`, and otherwise that of its closest parent.
    pub(super) node: &'a Node,
    is_exact: bool,
    declared: Option<&'a [Entry]>,
    challenges: Option<&'a [Entry]>,
}

impl Catalog {
    /// None if `name` is in no zone.
    pub(super) fn find<'a>(
        &'a self,
        name: &'a Name,
        challenges: &'a Records,
    ) -> Option<Domain<'a>> {
        let key = key(name.iter());
        let (closest, node) = suffixes(&key).find_map(|it| Some((it, self.nodes.get(it)?)))?;
        let challenges = challenges.find(&key, &key);
        // A wildcard CNAME record must not lead the CA away from a challenge.
        let existing = if challenges.is_some_and(|it| !it.is_empty()) { &key } else { closest };
        let declared = self.records.find(&key, existing);
        Some(Domain { name, node, is_exact: closest.len() == key.len(), declared, challenges })
    }
}

impl<'a> Domain<'a> {
    pub(super) fn exists(&self) -> bool {
        self.is_exact || self.node.wildcard.is_some() || self.declared.or(self.challenges).is_some()
    }

    pub(super) fn is_apex(&self) -> bool {
        self.is_exact && self.node.is_apex
    }

    pub(super) fn global_name(&self) -> Option<&'a GlobalName> {
        if self.is_exact { self.node.name.as_deref() } else { self.node.wildcard.as_deref() }
    }

    /// Its CNAME record, with the target.
    pub(super) fn alias(&self) -> Option<(&'a Entry, &'a Name)> {
        match self.declared? {
            [entry @ Entry { data: RData::CNAME(target), .. }] => Some((entry, &target.0)),
            _ => None,
        }
    }

    /// The type to respond with. RFC 8482 §4.1: ANY gets a single record set.
    pub(super) fn record_type(&self, asked: RecordType) -> RecordType {
        match asked {
            RecordType::ANY if self.is_apex() => RecordType::SOA,
            RecordType::ANY => {
                self.entries().next().map_or(RecordType::A, |it| it.data.record_type())
            }
            kind => kind,
        }
    }

    /// The records of a type that are the same for all clients.
    pub(super) fn fixed_records(&self, kind: RecordType) -> impl Iterator<Item = Record> {
        let set = move || self.entries().filter(move |it| it.data.record_type() == kind);
        // RFC 2181 §5.2: the records of a set have one TTL.
        let ttl_s = set().map(|it| it.ttl_s).min().unwrap_or(ZONE_TTL_S);
        let addresses = self.node.addresses.iter().map(|it| RData::from(*it));
        let addresses = addresses.filter(move |it| self.is_exact && it.record_type() == kind);
        set().map(|it| it.data.clone()).chain(addresses).map(move |it| self.record(ttl_s, it))
    }

    pub(super) fn record(&self, ttl_s: u32, data: RData) -> Record {
        Record::from_rdata(self.name.clone(), ttl_s, data)
    }

    fn entries(&self) -> impl Iterator<Item = &'a Entry> {
        self.declared.into_iter().chain(self.challenges).flatten()
    }
}
