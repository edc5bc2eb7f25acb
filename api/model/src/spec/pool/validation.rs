//! Validates a pool's members and health settings.

use std::collections::{BTreeMap, BTreeSet};

use super::dns::DnsMember;
use super::{AdminState, MemberSpec, PoolSpec};
use crate::base::limits::POOL_MEMBER_MAX_COUNT;
use crate::base::validate::FieldErrors;
use crate::message;

impl PoolSpec {
    /// Whether two members may share a name or address. Quickly rules this out if all are named by their address.
    pub(super) fn may_have_duplicates(&self) -> bool {
        if self.members.iter().any(|member| member.name.is_some() || member.path.is_some()) {
            return true;
        }
        let mut addresses: Vec<_> = self.members.iter().map(|it| (it.address, it.port)).collect();
        addresses.sort_unstable();
        addresses.windows(2).any(|pair| pair[0] == pair[1])
    }

    /// The maximum number of members that can accept new sessions: the static ones plus those that discovery may add.
    pub fn member_max_count(&self) -> usize {
        let of_name = |dns: &DnsMember| dns.address_max_count as usize;
        let instances = self.services.iter().map(|it| it.instance_max_count as usize);
        self.members.len() + self.dns_members.iter().map(of_name).chain(instances).sum::<usize>()
    }

    /// Validates the members that are discovered through DNS.
    pub(super) fn validate_dns(&self, errors: &mut FieldErrors) {
        let member_count = self.member_max_count();
        errors.require(
            self.dns_members.is_empty() || member_count <= POOL_MEMBER_MAX_COUNT,
            "dns_members",
            "out_of_range",
            || {
                message!(
                    "pool.too_many_dns_members",
                    "could grow the pool to {member_count} members, and the limit is \
                     {max}; lower address_max_count",
                    member_count,
                    max = POOL_MEMBER_MAX_COUNT
                )
            },
        );
        let mut names = BTreeSet::new();
        errors.within("dns_members", |errors| {
            for (i, dns) in self.dns_members.iter().enumerate() {
                errors.within(i, |errors| {
                    dns.validate(errors);
                    if !names.insert((dns.host.to_ascii_lowercase(), dns.port)) {
                        let text = message!(
                            "pool.duplicate_host",
                            "is a duplicate: {host} is already listed with the same port",
                            host = dns.host
                        );
                        errors.push("host", "duplicate", text);
                    }
                });
            }
        });
    }

    /// Rejects a QUIC server ID that two members share.
    pub(super) fn validate_quic_server_ids(&self, errors: &mut FieldErrors) {
        let mut owners = BTreeMap::new();
        for (i, member) in self.members.iter().enumerate() {
            let Some(owner) = member.quic_server_id.and_then(|id| owners.insert(id, member)) else {
                continue;
            };
            let text = message!(
                "pool.duplicate_quic_server_id",
                "is already used by member {member}",
                member = owner.endpoint()
            );
            errors.within("members", |errors| {
                errors.within(i, |errors| errors.push("quic_server_id", "duplicate", text));
            });
        }
    }

    /// Validates the settings that determine which members receive traffic.
    pub(super) fn validate_health(&self, errors: &mut FieldErrors) {
        let has_one_active_group = self.priority_min_members == Some(1);
        errors.require(self.failback || has_one_active_group, "failback", "not_allowed", || {
            message!(
                "pool.failback_needs_priorities",
                "can only be false when priority_min_members is 1; set it, and give the standby \
                 members a lower priority"
            )
        });
        if let Some(ejection) = &self.outlier_ejection {
            errors.within("outlier_ejection", |errors| ejection.validate(errors));
        }
    }
}

impl MemberSpec {
    /// Rejects a second member at one endpoint: draining one of the two would not take the server out of service.
    pub(super) fn report_duplicate(&self, errors: &mut FieldErrors) {
        let (field, text) = match self.path {
            Some(_) => (
                "path",
                message!(
                    "pool.duplicate_socket",
                    "is a duplicate: another member has the same socket"
                ),
            ),
            None => (
                "address",
                message!(
                    "pool.duplicate_address",
                    "is a duplicate: another member has the same address and port"
                ),
            ),
        };
        errors.push(field, "duplicate", text);
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        if let Some(name) = &self.name
            && *name != self.socket_address().to_string()
        {
            crate::base::validate::name(errors, "name", name);
        }
        match &self.path {
            Some(path) => self.validate_path(path, errors),
            None => errors.range("port", self.port, 1, u16::MAX),
        }
        let usable = !self.address.is_unspecified() && !self.address.is_multicast();
        errors.require(usable, "address", "invalid_address", || {
            message!(
                "pool.member_not_unicast",
                "must be a unicast address (got {address})",
                address = self.address
            )
        });
        let drains = self.admin_state == AdminState::Draining;
        errors.require(
            drains || self.drain_until_ms.is_none(),
            "drain_until_ms",
            "not_allowed",
            || {
                message!(
                    "field.requires_value",
                    "is only allowed when {field} is {value}",
                    field = "admin_state",
                    value = "draining"
                )
            },
        );
    }
}
