//! Metrics for the certificate revocation lists (CRLs) that client certificates are checked against.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use ballast_model::{Table, VirtualServerSpec};
use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::{RevocationListFacts, write_revocation_lists};
use ballast_tls::revocation::{self, ListTimes};

/// Caches the validity times of the CRLs. They are parsed again when a virtual server changes.
#[derive(Default)]
pub struct RevocationLists(Mutex<Known>);

#[derive(Default)]
struct Known {
    servers: Table<VirtualServerSpec>,
    /// For each virtual server, the times of its CRL that expires first.
    times: Vec<(String, ListTimes)>,
}

impl RevocationLists {
    /// Writes the CRL metrics for these virtual servers.
    pub fn write(&self, metrics: &mut Metrics, servers: &Table<VirtualServerSpec>) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !known.servers.is_same(servers) {
            *known = Known { times: times(servers), servers: servers.clone() };
        }
        let facts = known.times.iter().map(|(virtual_server, times)| RevocationListFacts {
            virtual_server,
            made_s: times.made_s,
            until_s: times.until_s,
        });
        write_revocation_lists(metrics, facts.collect());
    }
}

fn times(servers: &Table<VirtualServerSpec>) -> Vec<(String, ListTimes)> {
    // Many virtual servers share a CRL, so parse each one only once.
    let mut read = BTreeMap::<&str, Option<ListTimes>>::new();
    let mut found = Vec::new();
    for server in servers.iter().filter(|server| server.spec.enabled) {
        let Some(tls) = &server.spec.tls else { continue };
        let of_names = tls.by_name.iter().map(|named| &named.tls);
        let auth = std::iter::once(tls).chain(of_names).filter_map(|tls| tls.client_auth.as_ref());
        let lists = auth.filter_map(|auth| auth.crl_pem.as_deref());
        let times =
            lists.filter_map(|text| *read.entry(text).or_insert_with(|| revocation::times(text)));
        if let Some(first) = times.min_by_key(|times| times.until_s) {
            found.push((server.name.clone(), first));
        }
    }
    found
}
