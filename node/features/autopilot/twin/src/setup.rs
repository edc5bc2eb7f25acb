//! A pool, reduced to what affects balancing.

use std::collections::BTreeSet;

use ballast_balance::{Pool, hash_bytes};
use ballast_model::simulation::SimulationRequest;
use ballast_model::status::Health;
use ballast_model::{AdaptiveSettings, AdminState, FieldErrors, PoolSpec, message};
use serde::{Deserialize, Serialize};

use crate::recording::Row;

/// The settings and members of a pool as a node runs it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Setup {
    /// The settings that affect balancing, without members.
    pub spec: PoolSpec,
    /// The members, including those from DNS.
    pub members: Vec<Server>,
    /// How long virtual servers wait for a response, in ms.
    pub response_timeout_ms: u64,
    /// How long monitors take to mark a dead member down, in ms. None without monitors.
    pub detection_ms: Option<u64>,
}

/// A member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Server {
    /// Its name.
    pub name: String,
    /// Its ID in recordings.
    pub id: u32,
    /// Its weight, after the advice of agents.
    pub weight: u16,
    /// Its priority group.
    pub priority: u32,
    /// Its limit on requests in flight from each node.
    pub connection_limit: Option<u32>,
    /// Whether it is enabled and not down.
    pub is_available: bool,
    /// Whether it is enabled, regardless of its health.
    pub is_enabled: bool,
    /// Whether it is listed in `members`, so that its weight can be set.
    pub is_listed: bool,
}

/// Recognizes the state that a question describes, once the real pool is in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature {
    hash: u64,
    /// Members that must not be available.
    absent: Vec<String>,
    /// Whether members are added, whose names are not known.
    has_added: bool,
}

impl Setup {
    /// The setup of `pool`, with the default response timeout and no monitors.
    pub fn of(pool: &Pool) -> Self {
        let real = pool.spec().clone();
        let listed: BTreeSet<_> = real.members.iter().map(|it| it.name().into_owned()).collect();
        let members = pool.members().iter().map(|member| Server {
            name: member.name.to_string(),
            id: member.id(),
            weight: member.weight,
            priority: member.priority,
            connection_limit: member.state.limit(),
            is_available: member.state.admin.state() == AdminState::Enabled
                && member.state.health.current() != Health::Down,
            is_enabled: member.state.admin.state() == AdminState::Enabled,
            is_listed: listed.contains(&*member.name),
        });
        let spec = PoolSpec {
            algorithm: real.algorithm,
            consistent_hash: real.consistent_hash,
            // A simulation starts without weights, so it has to learn them.
            adaptive: real
                .adaptive
                .map(|it| AdaptiveSettings { frozen: false, ..it })
                .filter(|it| *it != AdaptiveSettings::default()),
            queue: real.queue,
            priority_min_members: real.priority_min_members,
            panic_threshold_percent: real.panic_threshold_percent,
            outlier_ejection: real.outlier_ejection,
            retry: real.retry,
            circuit_breaker: real.circuit_breaker,
            adaptive_concurrency: real.adaptive_concurrency,
            ..PoolSpec::default()
        };
        Self { spec, members: members.collect(), response_timeout_ms: 60_000, detection_ms: None }
    }

    /// Reports the members in `request` that the pool does not have.
    pub fn check(&self, request: &SimulationRequest, errors: &mut FieldErrors) {
        let find = |name: &str| self.members.iter().find(|it| it.name == name);
        let unknown =
            |name: &str| message!("twin.unknown_member", "the pool has no member {name:?}", name);
        for (field, names) in [("drain", &request.drain), ("lose", &request.lose)] {
            errors.within(field, |errors| {
                for (index, name) in names.iter().enumerate() {
                    errors.require(find(name).is_some(), index, "unknown_reference", || {
                        unknown(name)
                    });
                }
            });
        }
        if let Some(name) = &request.add_like {
            errors.require(find(name).is_some(), "add_like", "unknown_reference", || unknown(name));
        }
        errors.within("settings", |errors| {
            errors.within("weights", |errors| {
                for name in request.settings.weights.keys() {
                    errors
                        .require(find(name).is_some(), name, "unknown_reference", || unknown(name));
                    errors.require(
                        find(name).is_none_or(|it| it.is_listed),
                        name,
                        "not_allowed",
                        || {
                            message!(
                                "twin.dns_weight",
                                "member {name} comes from DNS, so it has no weight of its own",
                                name
                            )
                        },
                    );
                }
            });
        });
    }

    /// Whether nearly all of `rows` went to available members. That is not so while a drain still has sessions.
    pub fn has_settled(&self, rows: &[Row]) -> bool {
        let out: BTreeSet<u32> =
            self.members.iter().filter(|it| !it.is_available).map(|it| it.id).collect();
        rows.iter().filter(|row| out.contains(&row.timing.member)).count() * 50 <= rows.len()
    }

    /// Whether this is the state that `signature` describes. Other members may be down, which can be its very effect.
    pub fn matches(&self, signature: &Signature) -> bool {
        let is_absent =
            |name: &String| !self.members.iter().any(|it| it.is_available && it.name == *name);
        signature.absent.iter().all(is_absent)
            && self.signature(signature.absent.clone(), signature.has_added) == *signature
    }

    /// `absent` is sorted.
    pub(crate) fn signature(&self, absent: Vec<String>, has_added: bool) -> Signature {
        let members = self
            .members
            .iter()
            .filter(|it| it.is_enabled && absent.binary_search(&it.name).is_err());
        let facts = members.map(|it| {
            ((!has_added).then_some(&it.name), it.weight, it.priority, it.connection_limit)
        });
        let mut facts: Vec<_> = facts.collect();
        facts.sort_unstable();
        let text =
            serde_json::to_vec(&(&self.spec, self.response_timeout_ms, facts)).unwrap_or_default();
        Signature { hash: hash_bytes(&text), absent, has_added }
    }
}
