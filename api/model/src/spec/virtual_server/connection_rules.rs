//! Allow and deny rules for client connections in proxy mode.

use super::VirtualServerSpec;
use crate::base::kind::Kind;
use crate::base::resource::Reference;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::policy::Cidr;
use crate::spec::script::{list_references, validate_scripts};

/// Most rules of one virtual server.
pub(super) const RULE_MAX_COUNT: usize = 64;
/// Most networks in one rule. Longer lists belong in a region.
const SOURCE_MAX_COUNT: usize = 256;
/// Most regions in one rule.
const REGION_MAX_COUNT: usize = 16;

/// An allow or deny rule (ACL) for new connections. It matches clients in any of its `sources` or `regions`, and all
/// clients if it has neither.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionRule {
    /// What happens to a matching connection.
    pub action: ConnectionAction,
    /// Client networks to match, such as `192.0.2.0/24`.
    #[field(omit_default, count = 0..=SOURCE_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub sources: Vec<Cidr>,
    /// Names of the regions (IP lists) to match.
    #[field(omit_default, count = 0..=REGION_MAX_COUNT)]
    pub regions: Vec<String>,
    /// Whether matching clients are exempt from `source_limits`, for action `allow` only.
    #[field(omit_default)]
    pub skip_source_limits: bool,
}

/// What a connection rule does.
#[settings]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionAction {
    /// Accepts the connection.
    Allow,
    /// Resets the connection. UDP datagrams are discarded.
    Deny,
    /// Discards the connection without notifying the client. This needs `CAP_NET_ADMIN`; without it, the connection is
    /// reset.
    Drop,
}

impl ConnectionRule {
    /// Whether it matches every client.
    pub fn matches_all(&self) -> bool {
        self.sources.is_empty() && self.regions.is_empty()
    }

    fn validate(&self, errors: &mut FieldErrors) {
        let fits = self.action == ConnectionAction::Allow || !self.skip_source_limits;
        errors.require(fits, "skip_source_limits", "not_allowed", || {
            message!(
                "field.requires_value",
                "is only allowed when {field} is {value}",
                field = "action",
                value = "allow"
            )
        });
    }
}

impl VirtualServerSpec {
    /// The rules that workers apply. When they stand in for the kernel in mode `nat`, these enforce its region lists.
    pub fn worker_rules(&self) -> Vec<ConnectionRule> {
        let Some(packets) = &self.packets else { return self.connection_rules.clone() };
        let rule = |action, regions: &[String]| ConnectionRule {
            action,
            sources: Vec::new(),
            regions: regions.to_vec(),
            skip_source_limits: false,
        };
        let mut rules = vec![
            rule(ConnectionAction::Drop, &packets.deny_regions),
            rule(ConnectionAction::Allow, &packets.allow_regions),
        ];
        rules.retain(|rule| !rule.matches_all());
        rules
            .extend((!packets.allow_regions.is_empty()).then(|| rule(ConnectionAction::Drop, &[])));
        rules
    }

    pub(super) fn validate_connection_rules(&self, errors: &mut FieldErrors) {
        validate_scripts(errors, "connection_scripts", &self.connection_scripts);
        let fits = self.connection_scripts.is_empty() || !self.mode.forwards_packets();
        errors.require(fits, "connection_scripts", "not_allowed", || {
            message!("script.needs_proxy", "is only allowed when mode is proxy")
        });
        let rules = &self.connection_rules;
        let fits = rules.is_empty() || !self.mode.forwards_packets();
        errors.require(fits, "connection_rules", "not_allowed", || {
            message!(
                "virtual_server.connection_rules_need_proxy",
                "is not supported in mode {mode}; use packets.allow_regions and packets.deny_regions",
                mode = self.mode.as_str()
            )
        });
        errors.within("connection_rules", |errors| {
            for (i, rule) in rules.iter().enumerate().take(RULE_MAX_COUNT) {
                errors.within(i, |errors| rule.validate(errors));
                errors.require(
                    !rule.matches_all() || i + 1 == rules.len(),
                    i,
                    "not_allowed",
                    || {
                        message!(
                            "virtual_server.catch_all_not_last",
                            "must be the last entry, because it matches every connection"
                        )
                    },
                );
            }
        });
    }

    pub(super) fn connection_rule_references(&self) -> impl Iterator<Item = Reference> + '_ {
        let scripts =
            list_references("/spec/connection_scripts", Kind::Script, &self.connection_scripts);
        let regions = self.connection_rules.iter().enumerate().flat_map(|(i, rule)| {
            rule.regions.iter().enumerate().map(move |(j, name)| {
                Reference::new(
                    format!("/spec/connection_rules/{i}/regions/{j}"),
                    Kind::Region,
                    name,
                )
            })
        });
        regions.chain(scripts)
    }
}
