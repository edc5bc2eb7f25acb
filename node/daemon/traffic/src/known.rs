//! What a process has found out of the world, for the one that succeeds it at an upgrade: which members are
//! up, who names of members are, with which keys tokens are signed. Without it the new one would refuse
//! requests until it had asked for itself, and for as long as nobody answers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ballast_balance::{PoolResolved, ResolvedMap, ResolvedMember};
use ballast_model::status::{Health, MemberStatus, NodeStatus};
use serde::{Deserialize, Serialize};

use super::Traffic;

/// How long it may take until what was known counts.
const ADOPTION_LIMIT: Duration = Duration::from_secs(2);
const LOOK_INTERVAL: Duration = Duration::from_millis(5);
/// Looks after which it is told again: members that are only now known were not there before.
const LOOKS_PER_TELLING: u32 = 20;

/// See the module.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Known {
    members: Vec<MemberStatus>,
    names: Vec<KnownName>,
    keys: Vec<KnownKeys>,
    /// The old process's last [`NodeStatus`]. Untyped, so that one that can't be read does not fail the upgrade.
    #[serde(default)]
    pub status: serde_json::Value,
}

#[derive(Debug, Serialize, Deserialize)]
struct KnownName {
    pool: String,
    host: String,
    port: Option<u16>,
    addresses: Vec<KnownAddress>,
}

#[derive(Debug, Serialize, Deserialize)]
struct KnownAddress {
    address: SocketAddr,
    weight: u16,
    priority: u32,
}

/// Of a JWT provider.
#[derive(Debug, Serialize, Deserialize)]
struct KnownKeys {
    uid: String,
    revision: u64,
    document: String,
    fetched_at_ms: u64,
}

impl Known {
    fn resolved(&self) -> ResolvedMap {
        let mut pools = BTreeMap::<String, PoolResolved>::new();
        for name in &self.names {
            let members = name.addresses.iter().map(|known| ResolvedMember {
                address: known.address,
                weight: known.weight,
                priority: known.priority,
                leaving: false,
            });
            let names = pools.entry(name.pool.clone()).or_default();
            names.insert((name.host.clone(), name.port), members.collect());
        }
        Arc::new(pools.into_iter().map(|(pool, names)| (pool, Arc::new(names))).collect())
    }
}

impl Traffic {
    /// What this process knows.
    pub fn known(&self) -> Known {
        let resolved = Arc::clone(&self.names.resolved().borrow());
        let names = resolved.iter().flat_map(|(pool, names)| {
            names.iter().map(|((host, port), members)| {
                let present = members.iter().filter(|member| !member.leaving);
                let addresses = present.map(|member| KnownAddress {
                    address: member.address,
                    weight: member.weight,
                    priority: member.priority,
                });
                let addresses = addresses.collect();
                KnownName { pool: pool.clone(), host: host.clone(), port: *port, addresses }
            })
        });
        let providers = Arc::clone(&self.plane.providers().borrow());
        let keys = providers.values().filter_map(|provider| {
            let (revision, document, fetched_at_ms) = provider.document()?;
            let document = String::from_utf8(document).ok()?;
            Some(KnownKeys { uid: provider.uid.clone(), revision, document, fetched_at_ms })
        });
        let (names, keys) = (names.collect(), keys.collect());
        Known { members: self.prober.statuses(), names, keys, ..Known::default() }
    }

    /// Begins with the names of members as the old process knew them, and with its status. Before any configuration.
    pub fn remember(&self, known: &Known) {
        self.names.remember(known.resolved());
        self.inherited_status.store(NodeStatus::deserialize(&known.status).ok().map(Arc::new));
    }

    /// Takes over what the old process knew, and waits until that counts. Behind the first
    /// configuration.
    pub async fn adopt_from_predecessor(&self, known: &Known) {
        self.adopt_keys(&known.keys);
        let decided = known.members.iter().filter(|member| member.health != Health::Checking);
        let decided: Vec<_> = decided.cloned().collect();
        let named: BTreeSet<_> =
            decided.iter().map(|member| (member.pool.as_str(), member.member.as_str())).collect();
        let resolved = known.names.iter().flat_map(|name| {
            let addresses = name.addresses.iter().map(|known| known.address.to_string());
            addresses.map(|address| (name.pool.as_str(), address))
        });
        let resolved: BTreeSet<_> = resolved.collect();
        let adopted = async {
            let mut looks = tokio::time::interval(LOOK_INTERVAL);
            for look in 0_u32.. {
                looks.tick().await;
                if look % LOOKS_PER_TELLING == 0 && !decided.is_empty() {
                    self.prober.inherit(&decided);
                }
                let present = self.prober.statuses();
                let is_waiting = present.iter().any(|it| {
                    it.health == Health::Checking
                        && named.contains(&(it.pool.as_str(), it.member.as_str()))
                });
                let found = present.iter().map(|it| (it.pool.as_str(), it.address.clone()));
                let found: BTreeSet<_> = found.collect();
                if !is_waiting && resolved.is_subset(&found) {
                    return;
                }
            }
        };
        if tokio::time::timeout(ADOPTION_LIMIT, adopted).await.is_err() {
            tracing::warn!("timed out importing member state from the old process");
        }
    }

    /// Keys that were fetched here meanwhile are newer.
    fn adopt_keys(&self, known: &[KnownKeys]) {
        let providers = Arc::clone(&self.plane.providers().borrow());
        for provider in providers.values().filter(|provider| provider.facts().key_count == 0) {
            let Some(keys) = known.iter().find(|keys| keys.uid == provider.uid) else { continue };
            let document = keys.document.as_bytes();
            if let Err(error) = provider.fetched(keys.revision, document, keys.fetched_at_ms) {
                tracing::warn!(
                    provider = provider.name,
                    %error,
                    "cannot use the JWT keys handed over by the old process"
                );
            }
        }
    }
}
