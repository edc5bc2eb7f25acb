//! Warns of members that a virtual server with `udp.quic_lb` cannot find by connection ID.

use std::collections::{BTreeMap, BTreeSet};

use super::Warning;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::config::{AnyDraft, Config};
use crate::message;

/// Warnings about the virtual servers that `drafts` change, directly or through their pool.
pub(super) fn warnings(config: &Config, drafts: &[AnyDraft]) -> Vec<Warning> {
    let servers = config.virtual_servers.iter().filter(|it| it.spec.udp.quic_lb);
    let mut servers: BTreeMap<_, _> = servers.map(|it| (&*it.name, &it.spec)).collect();
    let (mut pools, mut drafted) = (BTreeMap::new(), BTreeSet::new());
    for draft in drafts {
        match draft {
            AnyDraft::Pool(it) => _ = pools.insert(&*it.name, &it.spec),
            AnyDraft::VirtualServer(it) => {
                servers.insert(&it.name, &it.spec);
                drafted.insert(&*it.name);
            }
            _ => {}
        }
    }
    let warnings = servers.into_iter().filter(|(_, server)| server.udp.quic_lb);
    let warnings = warnings.filter_map(|(name, server)| {
        let stored = config.pools.get(&server.pool).filter(|_| drafted.contains(name));
        let pool = pools.get(&*server.pool).copied().or(stored.map(|it| &it.spec))?;
        let without_id = pool.members.iter().filter(|it| it.quic_server_id.is_none());
        let count = without_id.count() + pool.dns_members.len() + pool.services.len();
        (count > 0).then(|| {
            let message = message!(
                "plan.quic_server_id_missing",
                "quic_server_id is missing for {count} of the members of {pool}; their clients may \
                 reach another member after an address change",
                pool = Message::resource(Kind::Pool, &server.pool),
                count
            );
            Warning::about("quic_server_id_missing", Kind::VirtualServer, name, message)
                .naming(Kind::Pool, &server.pool)
        })
    });
    warnings.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn members_without_a_server_id_get_a_warning() {
        let draft = |kind, spec: Value| {
            AnyDraft::from_value(kind, json!({ "name": "a", "spec": spec })).unwrap()
        };
        for (quic_lb, id, count) in [(true, None, 1), (true, Some(7), 0), (false, None, 0)] {
            let member = json!({ "address": "10.0.0.1", "port": 443, "quic_server_id": id });
            let udp = json!({ "quic_lb": quic_lb });
            let server = json!({ "protocol": "udp", "addresses": [], "pool": "a", "udp": udp });
            let pool = json!({ "members": [member] });
            let drafts = [draft(Kind::Pool, pool), draft(Kind::VirtualServer, server)];
            assert_eq!(warnings(&Config::default(), &drafts).len(), count);
        }
    }
}
