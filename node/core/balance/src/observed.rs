//! What is seen of members rather than declared, and changes what their pool is compiled to.
//!
//! Invariant: nothing here enters the log; a pool for which nothing was seen is as declared.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use ballast_model::limits::MEMBER_WEIGHT_MAX;
use ballast_model::{AdminState, DnsMember, MemberSpec, PoolService, PoolSpec};

/// Everything that is seen, of all pools.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// What agents advise.
    pub advice: AdviceMap,
    /// Who members are that are named by host name.
    pub resolved: ResolvedMap,
    /// The instances of the pools' services.
    pub discovered: DiscoveredMap,
}

/// The instances of the pools' services, by pool.
pub type DiscoveredMap = Arc<BTreeMap<String, Arc<PoolDiscovered>>>;

/// The instances of a pool's services, by [`PoolService::key`]. A service is missing until its source has been queried.
pub type PoolDiscovered = BTreeMap<String, Vec<DiscoveredMember>>;

/// An instance of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscoveredMember {
    /// Identifies it in the pool, whatever its address is.
    pub instance: String,
    /// Where it listens.
    pub address: SocketAddr,
    /// See `weight` of members.
    pub weight: u16,
    /// Whether it has left the service, and gets no new sessions.
    pub is_leaving: bool,
    /// Whether it is leaving and has lost its sessions too, because it stops, fails its checks, or is past its drain time. It stays only so that its
    /// requests in flight are counted.
    pub is_failing: bool,
}

impl DiscoveredMember {
    /// Its name in the pool.
    pub fn name(&self) -> String {
        format!("{}@{}", self.instance, self.address)
    }

    fn declared_by(&self, service: &PoolService) -> MemberSpec {
        MemberSpec {
            name: Some(self.name()),
            weight: if self.is_leaving { 0 } else { self.weight },
            connection_limit: service.connection_limit,
            admin_state: if self.is_leaving { AdminState::Draining } else { AdminState::Enabled },
            ..MemberSpec::new(self.address)
        }
    }
}

/// Who members are that are named by host name, by pool.
pub type ResolvedMap = Arc<BTreeMap<String, Arc<PoolResolved>>>;

/// Who the host names of a pool are, by name and declared port: nobody where asking brought no answer. One that is
/// missing has not been asked for yet.
pub type PoolResolved = BTreeMap<(String, Option<u16>), Vec<ResolvedMember>>;

/// An address of a host name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResolvedMember {
    /// Where it serves.
    pub address: SocketAddr,
    /// See `weight` of members.
    pub weight: u16,
    /// See `priority` of members.
    pub priority: u32,
    /// Whether it is no longer in the answer: it gets no new sessions.
    pub leaving: bool,
}

impl ResolvedMember {
    fn declared_by(&self, dns: &DnsMember) -> MemberSpec {
        let mut spec = MemberSpec {
            name: Some(dns.member_name(self.address)),
            weight: self.weight,
            priority: self.priority,
            connection_limit: dns.connection_limit,
            monitors: dns.monitors.clone(),
            opt_out: dns.opt_out.clone(),
            admin_state: dns.admin_state,
            drain_until_ms: dns.drain_until_ms,
            ..MemberSpec::new(self.address)
        };
        if self.leaving {
            // Out of the tables of hashing at once; what the operator wants beyond that stays so.
            spec.weight = 0;
            if spec.admin_state == AdminState::Enabled {
                spec.admin_state = AdminState::Draining;
            }
        }
        spec
    }
}

/// What agents advise, by pool.
pub type AdviceMap = Arc<BTreeMap<String, Arc<PoolAdvice>>>;

/// What the agents of a pool's members advise, by the members' names and addresses.
pub type PoolAdvice = BTreeMap<(Arc<str>, SocketAddr), Advice>;

/// What the agent of a member advises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Advice {
    /// Share of the configured weight.
    pub weight_percent: u32,
    /// Whether it is to get no new sessions.
    pub drain: bool,
    /// Most in flight, instead of the configured limit.
    pub connection_limit: Option<u32>,
}

impl Default for Advice {
    fn default() -> Self {
        Self { weight_percent: 100, drain: false, connection_limit: None }
    }
}

impl Advice {
    /// What two agents advise of one member: the more careful of each.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let limits = self.connection_limit.into_iter().chain(other.connection_limit);
        Self {
            weight_percent: self.weight_percent.min(other.weight_percent),
            drain: self.drain || other.drain,
            connection_limit: limits.min(),
        }
    }

    /// Follows the advice as far as the operator's own word leaves room for it. Returns the advised weight as a
    /// fraction of the whole number that the member gets.
    pub(crate) fn follow(self, spec: &mut MemberSpec) -> f32 {
        let hundredths = u64::from(spec.weight) * u64::from(self.weight_percent);
        // A member with some weight keeps some, unless it was told to have none.
        let weight = hundredths.div_ceil(100).min(MEMBER_WEIGHT_MAX.into());
        spec.weight = u16::try_from(weight).unwrap_or(MEMBER_WEIGHT_MAX);
        if self.drain && spec.admin_state == AdminState::Enabled {
            spec.admin_state = AdminState::Disabled;
        }
        spec.connection_limit = self.connection_limit.or(spec.connection_limit);
        if weight == 0 { 1.0 } else { (hundredths as f32 / (100 * weight) as f32).min(1.0) }
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("agent reports")?;
        let mut separator = " ";
        if self.weight_percent != 100 {
            write!(f, "{separator}weight {}%", self.weight_percent)?;
            separator = ", ";
        }
        if let Some(limit) = self.connection_limit {
            write!(f, "{separator}connection limit {limit}")?;
            separator = ", ";
        }
        if self.drain {
            write!(f, "{separator}drain (no new sessions)")?;
        }
        Ok(())
    }
}

/// What was seen of one pool.
#[derive(Clone, Debug, Default)]
pub(crate) struct PoolObserved {
    advice: Option<Arc<PoolAdvice>>,
    resolved: Option<Arc<PoolResolved>>,
    discovered: Option<Arc<PoolDiscovered>>,
}

impl Observed {
    pub(crate) fn of(&self, pool: &str) -> PoolObserved {
        PoolObserved {
            advice: self.advice.get(pool).cloned(),
            resolved: self.resolved.get(pool).cloned(),
            discovered: self.discovered.get(pool).cloned(),
        }
    }
}

impl PoolObserved {
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        is_same(self.advice.as_ref(), other.advice.as_ref())
            && is_same(self.resolved.as_ref(), other.resolved.as_ref())
            && is_same(self.discovered.as_ref(), other.discovered.as_ref())
    }

    /// The members of a pool: those declared, and what its host names and services stand for. Where the pool does not say how
    /// priorities count, all have the same but for the backups that SRV records name.
    pub(crate) fn members(&self, spec: &PoolSpec) -> Vec<MemberSpec> {
        let mut members = spec.members.clone();
        let goes_by_records = spec.priority_min_members.is_none();
        if goes_by_records {
            members.iter_mut().for_each(|member| member.priority = u32::MAX);
        }
        let mut names = BTreeSet::new();
        for service in &spec.services {
            let found = self.discovered.as_ref().and_then(|it| it.get(&service.key()));
            let new = found.into_iter().flatten().map(|member| MemberSpec {
                priority: if goes_by_records { u32::MAX } else { service.priority },
                ..member.declared_by(service)
            });
            members.extend(new.filter(|member| names.insert(member.name.clone())));
        }
        for dns in &spec.dns_members {
            let found = self.resolved.as_ref().and_then(|it| it.get(&(dns.host.clone(), dns.port)));
            let Some(found) = found else { continue };
            let present = found.iter().filter(|member| !member.leaving);
            let highest = present.map(|member| member.priority).max().unwrap_or(0);
            let new = found.iter().map(|member| {
                let mut spec = member.declared_by(dns);
                if goes_by_records {
                    // By how much another record of the name comes before it. Addresses have one priority.
                    spec.priority = u32::MAX - highest.saturating_sub(member.priority);
                }
                spec
            });
            // SRV records may name what another entry of the same host does.
            members.extend(new.filter(|member| names.insert(member.name.clone())));
        }
        for member in &mut members[spec.members.len()..] {
            let own = spec.discovered_state(&member.name());
            if own.admin_state != AdminState::Enabled
                && member.admin_state != AdminState::ForcedOffline
            {
                (member.admin_state, member.drain_until_ms) = (own.admin_state, own.drain_until_ms);
            }
        }
        members
    }

    /// Whether one of its host names or services has not been asked for yet.
    pub(crate) fn is_resolving(&self, spec: &PoolSpec) -> bool {
        let is_known = |dns: &DnsMember| {
            let resolved = self.resolved.as_ref();
            resolved.is_some_and(|names| names.contains_key(&(dns.host.clone(), dns.port)))
        };
        let is_listed = |service: &PoolService| {
            self.discovered.as_ref().is_some_and(|it| it.contains_key(&service.key()))
        };
        !spec.dns_members.iter().all(is_known) || !spec.services.iter().all(is_listed)
    }

    /// The names of the members that have left their service, each with whether it is failing.
    pub(crate) fn leaving(&self) -> BTreeMap<String, bool> {
        let members = self.discovered.iter().flat_map(|it| it.values()).flatten();
        members.filter(|it| it.is_leaving).map(|it| (it.name(), it.is_failing)).collect()
    }

    pub(crate) fn advice(&self, name: &str, address: SocketAddr) -> Option<Advice> {
        let advice = self.advice.as_ref()?.get(&(Arc::from(name), address)).copied();
        advice.filter(|advice| *advice != Advice::default())
    }
}

fn is_same<T>(one: Option<&Arc<T>>, other: Option<&Arc<T>>) -> bool {
    match (one, other) {
        (None, None) => true,
        (Some(one), Some(other)) => Arc::ptr_eq(one, other),
        _ => false,
    }
}
