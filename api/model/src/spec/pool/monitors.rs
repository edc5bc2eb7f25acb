//! The monitors of a pool, and those that individual members have instead.
//!
//! Invariant: a pool without monitors has no member with monitors, so `monitors` alone says whether a pool is checked.

use std::collections::BTreeSet;

use super::PoolSpec;
use super::opt_out::PoolSetting;
use crate::base::kind::Kind;
use crate::base::resource::Reference;
use crate::base::validate::FieldErrors;
use crate::message;

/// An entry of `members` or `dns_members` that has monitors of its own.
struct Exception<'a> {
    list: &'static str,
    index: usize,
    monitors: &'a [String],
    opt_out: &'a [PoolSetting],
}

impl PoolSpec {
    /// The names of the pool's monitors and of those of its members, each once.
    pub fn all_monitors(&self) -> BTreeSet<&String> {
        self.monitors.iter().chain(self.exceptions().flat_map(|it| it.monitors)).collect()
    }

    fn exceptions(&self) -> impl Iterator<Item = Exception<'_>> {
        let members = self.members.iter().enumerate().map(|(index, it)| Exception {
            list: "members",
            index,
            monitors: &it.monitors,
            opt_out: &it.opt_out,
        });
        let hosts = self.dns_members.iter().enumerate().map(|(index, it)| Exception {
            list: "dns_members",
            index,
            monitors: &it.monitors,
            opt_out: &it.opt_out,
        });
        members.chain(hosts).filter(|it| !it.monitors.is_empty())
    }

    pub(super) fn monitor_references(&self) -> impl Iterator<Item = Reference> {
        let of_members =
            self.exceptions().map(|it| (format!("/spec/{}/{}", it.list, it.index), it.monitors));
        std::iter::once(("/spec".to_owned(), self.monitors.as_slice())).chain(of_members).flat_map(
            |(owner, names)| {
                names.iter().enumerate().map(move |(i, name)| {
                    Reference::new(format!("{owner}/monitors/{i}"), Kind::Monitor, name)
                })
            },
        )
    }

    pub(super) fn validate_member_monitors(&self, errors: &mut FieldErrors) {
        for Exception { list, index, opt_out, .. } in self.exceptions() {
            let message = if self.monitors.is_empty() {
                message!(
                    "pool.member_monitors_alone",
                    "replaces the pool's monitors, but the pool has none; give it the monitors that most members use"
                )
            } else if opt_out.contains(&PoolSetting::Monitors) {
                message!(
                    "pool.member_monitors_opted_out",
                    "has no effect while opt_out lists monitors; remove one of the two"
                )
            } else {
                continue;
            };
            errors.at(&format!("/{list}/{index}/monitors"), "not_allowed", || message);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::base::resource::Spec;

    fn pool(monitors: &[&str], opt_out: &[&str]) -> PoolSpec {
        let member: Value =
            json!({"address": "192.0.2.1", "port": 80, "monitors": ["own"], "opt_out": opt_out});
        let host = json!({"host": "a.test", "port": 80, "monitors": ["own"]});
        serde_json::from_value(
            json!({"monitors": monitors, "members": [member], "dns_members": [host]}),
        )
        .unwrap()
    }

    fn faults(pool: &PoolSpec) -> Vec<String> {
        let mut errors = FieldErrors::default();
        pool.validate(&mut errors);
        errors.into_vec().into_iter().map(|it| it.pointer).collect()
    }

    #[test]
    fn a_members_monitors_are_references_and_need_those_of_the_pool() {
        let valid = pool(&["shared"], &[]);
        assert_eq!(faults(&valid), [""; 0]);
        let pointers: Vec<_> = valid.references().into_iter().map(|it| it.pointer).collect();
        assert_eq!(
            pointers,
            ["/spec/monitors/0", "/spec/members/0/monitors/0", "/spec/dns_members/0/monitors/0"]
        );
        assert_eq!(faults(&pool(&[], &[])), ["/members/0/monitors", "/dns_members/0/monitors"]);
        assert_eq!(faults(&pool(&["shared"], &["monitors"])), ["/members/0/monitors"]);
    }
}
