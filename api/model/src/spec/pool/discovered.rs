//! The administrative states of members that come from DNS or a discovery source.
//!
//! Such a member is named `origin@address:port`. The origin is a host name or an instance. A state belongs to one address
//! of a host name, but to an instance at any address, because a container can get a new one when it restarts.
//!
//! Invariant: a state does not expire, so a server that disappears for a while does not come back enabled.

use std::borrow::Cow;
use std::net::SocketAddr;

use super::member_states::MemberState;
use super::{AdminState, MemberSpec, PoolSpec};
use crate::base::limits::DISCOVERED_STATE_MAX_COUNT;
use crate::base::settings::settings;

/// A discovered member that an operator has taken out of service.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiscoveredState {
    /// Name of the member when its state was set.
    pub member: String,
    /// Administrative state of the member.
    pub admin_state: AdminState,
    /// Drain deadline, in milliseconds since the Unix epoch. If omitted, there is none.
    pub drain_until_ms: Option<u64>,
}

/// The origin and the address in the name of a discovered member. None for any other name.
pub fn split_name(name: &str) -> Option<(&str, SocketAddr)> {
    let (origin, address) = name.split_once('@')?;
    Some((origin, address.parse().ok()?))
}

impl PoolSpec {
    /// Whether it takes members from DNS or a discovery source.
    pub fn has_discovery(&self) -> bool {
        !self.dns_members.is_empty() || !self.services.is_empty()
    }

    /// The part of a discovered member's name that its state belongs to.
    pub fn identity_of<'a>(&self, name: &'a str) -> &'a str {
        let origin = name.split_once('@').map_or(name, |it| it.0);
        if self.dns_members.iter().any(|it| it.host == origin) { name } else { origin }
    }

    /// The state that an operator has given to a discovered member.
    pub fn discovered_state(&self, name: &str) -> MemberState {
        let mut states = self.discovered_states.iter();
        let found = states.find(|it| self.identity_of(&it.member) == self.identity_of(name));
        found.map_or_else(MemberState::default, |it| MemberState {
            admin_state: it.admin_state,
            drain_until_ms: it.drain_until_ms,
        })
    }

    /// The static member of that name, or else the address and state of a discovered one. It may not exist at present.
    pub fn any_member(&self, name: &str) -> Option<Cow<'_, MemberSpec>> {
        self.member(name).map(Cow::Borrowed).or_else(|| {
            let (_, address) = split_name(name).filter(|_| self.has_discovery())?;
            let MemberState { admin_state, drain_until_ms } = self.discovered_state(name);
            let name = Some(name.to_owned());
            Some(Cow::Owned(MemberSpec {
                name,
                admin_state,
                drain_until_ms,
                ..MemberSpec::new(address)
            }))
        })
    }

    /// Sets the state of a static or discovered member. None if the pool can have no such member.
    pub(crate) fn set_member_state(&mut self, name: &str, state: MemberState) -> Option<()> {
        let MemberState { admin_state, drain_until_ms } = state;
        let drain_until_ms = drain_until_ms.filter(|_| admin_state == AdminState::Draining);
        if let Some(member) = self.member_mut(name) {
            (member.admin_state, member.drain_until_ms) = (admin_state, drain_until_ms);
            return Some(());
        }
        self.any_member(name)?;
        if self.discovered_state(name) == (MemberState { admin_state, drain_until_ms }) {
            return Some(());
        }
        let mut states = self.discovered_states.clone();
        states.retain(|it| self.identity_of(&it.member) != self.identity_of(name));
        if admin_state != AdminState::Enabled {
            // A pipeline that drains each container before it removes it leaves a state behind every time.
            if states.len() >= DISCOVERED_STATE_MAX_COUNT {
                let drain = states.iter().position(|it| it.admin_state == AdminState::Draining);
                states.remove(drain.unwrap_or(0));
            }
            states.push(DiscoveredState { member: name.to_owned(), admin_state, drain_until_ms });
        }
        self.discovered_states = states;
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::resource::Spec;
    use crate::spec::pool::dns::DnsMember;
    use crate::spec::pool::services::PoolService;

    fn pool() -> PoolSpec {
        PoolSpec {
            dns_members: vec![DnsMember::new("app.test", 80)],
            services: vec![PoolService::new("docker", "shop")],
            ..PoolSpec::default()
        }
    }

    fn set(pool: &mut PoolSpec, name: &str, admin_state: AdminState) {
        pool.set_member_state(name, MemberState { admin_state, drain_until_ms: None }).unwrap();
    }

    fn is_enabled(pool: &PoolSpec, name: &str) -> bool {
        pool.discovered_state(name).admin_state == AdminState::Enabled
    }

    #[test]
    fn a_state_follows_an_instance_but_stays_with_the_address_of_a_host_name() {
        let mut pool = pool();
        set(&mut pool, "app.test@10.0.0.1:80", AdminState::Disabled);
        set(&mut pool, "shop-1.docker@10.0.0.5:80", AdminState::ForcedOffline);
        assert!(
            !is_enabled(&pool, "app.test@10.0.0.1:80") && is_enabled(&pool, "app.test@10.0.0.2:80")
        );
        assert!(!is_enabled(&pool, "shop-1.docker@10.0.0.6:80"), "it has restarted");
        assert!(is_enabled(&pool, "shop-2.docker@10.0.0.5:80"), "its address was reused");
        set(&mut pool, "shop-1.docker@10.0.0.6:80", AdminState::Enabled);
        assert_eq!(pool.discovered_states.len(), 1);
    }

    #[test]
    fn a_new_declaration_and_a_snapshot_keep_the_states() {
        let mut before = pool();
        set(&mut before, "shop-1.docker@10.0.0.5:80", AdminState::Draining);
        let mut declared = pool();
        declared.inherit(&before);
        assert_eq!(declared, before);
        let states = declared.member_states();
        declared.remove_states();
        assert!(declared.discovered_states.is_empty());
        declared.complete_states(&states);
        assert_eq!(declared, before);
    }

    #[test]
    fn the_oldest_drain_makes_room_for_a_new_state() {
        let (mut pool, name) = (pool(), |i: usize| format!("shop-{i}.docker@10.0.0.5:80"));
        set(&mut pool, &name(0), AdminState::ForcedOffline);
        (1..=DISCOVERED_STATE_MAX_COUNT)
            .for_each(|i| set(&mut pool, &name(i), AdminState::Draining));
        assert_eq!([0, 1, 2].map(|i| is_enabled(&pool, &name(i))), [false, true, false]);
    }
}
