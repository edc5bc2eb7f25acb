//! What operators want of members: set by them alone, and stored apart from what is declared.

use std::collections::BTreeMap;

use super::table::Stamp;
use super::{AnyDraft, Config};
use crate::base::kind::Kind;
use crate::base::resource::ResourceRef;
use crate::config::rejection::Rejection;
use crate::spec::pool::PoolSpec;
use crate::spec::pool::member_states::{MemberState, MemberStates};

impl AnyDraft {
    /// Leaves what is declared: the members of a pool keep the state that operators gave them, and a certificate the
    /// chain and key that the cluster got by itself.
    pub fn forget_undeclared(&mut self) {
        match self {
            Self::Certificate(draft) => draft.spec.forget_obtained(),
            Self::Pool(draft) => draft.spec.remove_states(),
            _ => {}
        }
    }

    /// The same for an earlier version that replaces the one in `config`. Members that were removed since then return
    /// with the state that they had, so that a server that was taken out of service gets no traffic.
    pub fn forget_undeclared_in(&mut self, config: &Config) {
        match (config.pools.get(self.name()), self) {
            (Some(present), Self::Pool(draft)) => draft.spec.remove_states_within(&present.spec),
            (_, Self::Site(draft)) => draft.spec.rollout = None,
            (_, other) => other.forget_undeclared(),
        }
    }
}

impl Config {
    /// Sets what an operator wants of one member, whatever is declared of the pool meanwhile.
    pub(super) fn set_member(
        &mut self,
        pool: &str,
        member: &str,
        state: MemberState,
        stamp: Stamp<'_>,
    ) -> Result<(), Rejection> {
        let missing = |name: String| {
            let resource = ResourceRef { kind: Kind::Pool, name };
            Err(Rejection::NotFound { resource })
        };
        let Some(mut draft) = self.pools.get(pool).map(|pool| pool.to_draft()) else {
            return missing(pool.to_owned());
        };
        if draft.spec.set_member_state(member, state).is_none() {
            return missing(format!("{pool}/members/{member}"));
        }
        self.pools.put(draft, stamp);
        Ok(())
    }

    /// Shows a member in a state that is not in the log. The pool keeps its revision.
    pub(crate) fn overlay_member(&mut self, pool: &str, member: &str, state: MemberState) {
        self.pools.rewrite(pool, |pool| {
            pool.set_member_state(member, state);
        });
    }

    /// Takes the states of members out of the pools; they are returned by pool.
    pub fn split_member_states(&self) -> (Self, BTreeMap<String, MemberStates>) {
        let states: BTreeMap<_, _> = self
            .pools
            .iter()
            .map(|pool| (&pool.name, pool.spec.member_states()))
            .filter(|(_, states)| !states.is_empty())
            .map(|(name, states)| (name.clone(), states))
            .collect();
        let mut declared = self.clone();
        for name in states.keys() {
            declared.pools.rewrite(name, PoolSpec::remove_states);
        }
        (declared, states)
    }

    /// Puts back into the pools what [`Config::split_member_states`] took out.
    pub fn join_member_states(&mut self, states: &BTreeMap<String, MemberStates>) {
        for (name, states) in states {
            self.pools.rewrite(name, |pool| pool.complete_states(states));
        }
    }
}

#[cfg(test)]
mod tests;
