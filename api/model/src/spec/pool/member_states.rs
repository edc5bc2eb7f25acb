//! What operators want of a pool's members, apart from what is declared of them.
//!
//! Members that are in use show their state. It stands apart in the log and in snapshots only.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::discovered::DiscoveredState;
use super::{AdminState, PoolSpec};
use crate::base::settings::Settings;

/// What an operator wants of one member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberState {
    /// Which requests it gets.
    pub admin_state: AdminState,
    /// While draining: when the last sessions are cut, in ms since the Unix epoch. Absent: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain_until_ms: Option<u64>,
}

impl MemberState {
    fn unless_enabled(admin_state: AdminState, drain_until_ms: Option<u64>) -> Option<Self> {
        let state = Self { admin_state, drain_until_ms };
        (state != Self::default()).then_some(state)
    }

    /// Whether a member's document gives its state.
    pub fn is_given(member: &Value) -> bool {
        let is_given = |name| member.get(name).is_some_and(|value: &Value| !value.is_null());
        is_given("admin_state") || is_given("drain_until_ms")
    }
}

/// The states of a pool's members, by name. Those that are missing are enabled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStates {
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    members: BTreeMap<String, MemberState>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    dns_members: BTreeMap<String, MemberState>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    discovered: Vec<DiscoveredState>,
}

impl MemberStates {
    /// Whether all members are enabled.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty() && self.dns_members.is_empty() && self.discovered.is_empty()
    }
}

/// The members whose state a declaration gives, by their places in its lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GivenStates {
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    members: BTreeSet<usize>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    dns_members: BTreeSet<usize>,
}

impl Settings for GivenStates {}

impl GivenStates {
    /// Finds them in a pool's document; none where it gives the state of every member.
    pub fn find(document: &Value) -> Option<Self> {
        let mut is_complete = true;
        let mut find = |name: &str| {
            let list = document.get("spec").and_then(|spec| spec.get(name)?.as_array());
            let members = list.into_iter().flatten().enumerate();
            let given = members.filter(|(_, member)| {
                let is_given = MemberState::is_given(member);
                is_complete &= is_given;
                is_given
            });
            given.map(|(place, _)| place).collect()
        };
        let given = Self { members: find("members"), dns_members: find("dns_members") };
        (!is_complete).then_some(given)
    }
}

impl PoolSpec {
    /// Whether this declaration gives the state of some member.
    pub fn gives_states(&self) -> bool {
        match &self.given_states {
            Some(given) => !given.members.is_empty() || !given.dns_members.is_empty(),
            None => !self.members.is_empty() || !self.dns_members.is_empty(),
        }
    }

    /// What operators want of the members.
    pub fn member_states(&self) -> MemberStates {
        let members = self.members.iter().filter_map(|member| {
            let state = MemberState::unless_enabled(member.admin_state, member.drain_until_ms)?;
            Some((member.name().into_owned(), state))
        });
        let dns_members = self.dns_members.iter().filter_map(|dns| {
            let state = MemberState::unless_enabled(dns.admin_state, dns.drain_until_ms)?;
            Some((dns.name(), state))
        });
        MemberStates {
            members: members.collect(),
            dns_members: dns_members.collect(),
            discovered: self.discovered_states.clone(),
        }
    }

    /// Sets the states that the declaration does not give.
    pub(crate) fn complete_states(&mut self, states: &MemberStates) {
        if let Some(given) = self.given_states.take() {
            self.set_states(&given, states);
        }
    }

    /// Leaves what is declared: no member gives its state.
    pub(crate) fn remove_states(&mut self) {
        self.set_states(&GivenStates::default(), &MemberStates::default());
        self.given_states = Some(GivenStates::default());
    }

    /// The same, except that members which `present` lacks give their state, unless they are enabled.
    pub(crate) fn remove_states_within(&mut self, present: &Self) {
        let names: BTreeSet<_> = present.members.iter().map(|it| it.name()).collect();
        let hosts: BTreeSet<_> =
            present.dns_members.iter().map(super::dns::DnsMember::name).collect();
        let members = self.members.iter().enumerate();
        let members = members
            .filter(|(_, it)| it.admin_state != AdminState::Enabled && !names.contains(&it.name()));
        let dns_members = self.dns_members.iter().enumerate();
        let dns_members = dns_members
            .filter(|(_, it)| it.admin_state != AdminState::Enabled && !hosts.contains(&it.name()));
        let given = GivenStates {
            members: members.map(|it| it.0).collect(),
            dns_members: dns_members.map(|it| it.0).collect(),
        };
        self.set_states(&given, &MemberStates::default());
        self.given_states = Some(given);
    }

    /// Gives members the states that operators have set between `before` and `after`; the others keep theirs.
    pub(crate) fn follow_states(&mut self, before: &MemberStates, after: &MemberStates) {
        for member in &mut self.members {
            let state = after.members.get(&*member.name()).copied();
            if before.members.get(&*member.name()).copied() != state {
                let state = state.unwrap_or_default();
                (member.admin_state, member.drain_until_ms) =
                    (state.admin_state, state.drain_until_ms);
            }
        }
        for dns in &mut self.dns_members {
            let state = after.dns_members.get(&dns.name()).copied();
            if before.dns_members.get(&dns.name()).copied() != state {
                let state = state.unwrap_or_default();
                (dns.admin_state, dns.drain_until_ms) = (state.admin_state, state.drain_until_ms);
            }
        }
    }

    fn set_states(&mut self, given: &GivenStates, states: &MemberStates) {
        self.discovered_states.clone_from(&states.discovered);
        // Nearly always nobody has set any, and names need not be made.
        let is_any_set = !states.members.is_empty();
        for (place, member) in self.members.iter_mut().enumerate() {
            if !given.members.contains(&place) {
                let state = is_any_set.then(|| states.members.get(&*member.name()).copied());
                let state = state.flatten().unwrap_or_default();
                (member.admin_state, member.drain_until_ms) =
                    (state.admin_state, state.drain_until_ms);
            }
        }
        for (place, dns) in self.dns_members.iter_mut().enumerate() {
            if !given.dns_members.contains(&place) {
                let state = states.dns_members.get(&dns.name()).copied().unwrap_or_default();
                (dns.admin_state, dns.drain_until_ms) = (state.admin_state, state.drain_until_ms);
            }
        }
    }
}
