//! Teams: what the accounts with one scope label may use.

use std::net::IpAddr;

use super::policy::Cidr;
use super::scope::{LabelSelector, SHARED_LABEL};
use super::site;
use super::virtual_server::PortRange;
use crate::base::kind::Kind;
use crate::base::limits::{
    ADDRESS_MAX_COUNT, PORT_MAX_COUNT, PORT_RANGE_MAX_COUNT, SCRIPT_TIME_MAX_US,
    SITE_DOMAIN_MAX_COUNT, TEAM_SERVER_MAX_COUNT,
};
use crate::base::resource::{Reference, Spec};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// The domains, addresses, ports and shared virtual servers that accounts with a scope label may use, and their quotas.
/// What is not listed is refused. Accounts without a scope are not limited.
#[settings]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct TeamSpec {
    /// The label in the scope of the team's accounts and on its resources, such as `team=web`.
    #[schema(value_type = String)]
    pub label: LabelSelector,
    /// Domains for the team's sites, automatic certificates and global names. `*.example.com` covers subdomains at any
    /// depth, except those that another team lists more specifically.
    #[field(omit_default, count = 0..=SITE_DOMAIN_MAX_COUNT)]
    pub domains: Vec<String>,
    /// Names of the virtual servers that the team may put sites on. The team can see them, but not change them.
    #[field(omit_default, count = 0..=TEAM_SERVER_MAX_COUNT)]
    pub virtual_servers: Vec<String>,
    /// Addresses and networks that the team's own virtual servers may listen on. A wildcard address such as `0.0.0.0`
    /// must be covered like any other.
    #[field(omit_default, count = 0..=ADDRESS_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub addresses: Vec<Cidr>,
    /// Ports that the team's own virtual servers may listen on.
    #[field(omit_default, count = 0..=PORT_MAX_COUNT, range = 1..=u16::MAX)]
    pub ports: Vec<u16>,
    /// Additional port ranges, such as `8000-8099`.
    #[field(omit_default, count = 0..=PORT_RANGE_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub port_ranges: Vec<PortRange>,
    /// Addresses and networks that the members of the team's pools must be in, so that it cannot publish the backends of
    /// others. Host names and Unix sockets are then not allowed. If omitted, members can be anywhere.
    #[field(omit_default, count = 0..=ADDRESS_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub member_addresses: Vec<Cidr>,
    /// Limits for all of the team's resources together.
    #[field(omit_default)]
    pub quotas: Quotas,
}

/// A team's quotas. An omitted quota is unlimited.
#[settings(default)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Quotas {
    /// Maximum number of sites.
    #[field(range = 0..=1_000_000)]
    pub site_max_count: Option<u64>,
    /// Maximum number of listeners. Each address and port of an enabled virtual server is one.
    #[field(range = 0..=1_000_000)]
    pub listener_max_count: Option<u64>,
    /// Maximum number of pool members. A host name counts as its `address_max_count`.
    #[field(range = 0..=10_000_000)]
    pub member_max_count: Option<u64>,
    /// Maximum cache memory on each node, in bytes. Beyond it, the team's own responses are evicted. The team may
    /// use the same fraction of the disk cache as of the memory cache.
    #[field(range = 0..=1 << 40)]
    pub cache_max_bytes: Option<u64>,
    /// Maximum sum of the `limits.memory_max_bytes` of the team's scripts.
    #[field(range = 0..=1 << 40)]
    pub script_memory_max_bytes: Option<u64>,
    /// Maximum `limits.time_max_us` of any one script.
    #[field(range = 100..=SCRIPT_TIME_MAX_US)]
    pub script_time_max_us: Option<u32>,
}

impl TeamSpec {
    /// Whether the team may listen on `address`.
    pub fn has_address(&self, address: IpAddr) -> bool {
        self.addresses.iter().any(|network| network.contains(address))
    }

    /// Whether the team may listen on `port`.
    pub fn has_port(&self, port: u16) -> bool {
        self.ports.contains(&port) || self.port_ranges.iter().any(|it| it.ports().contains(&port))
    }
}

impl Spec for TeamSpec {
    const KIND: Kind = Kind::Team;

    fn tidy(&mut self) {
        site::tidy_domains(&mut self.domains);
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        errors.require(self.label.key() != SHARED_LABEL, "label", "not_allowed", || {
            message!("team.shared_label", "must not be the label of shared resources")
        });
        site::validate_domains(errors, &self.domains, false);
        site::require_distinct(errors, "virtual_servers", &self.virtual_servers);
        let has_ports = !self.ports.is_empty() || !self.port_ranges.is_empty();
        for (field, other, is_missing) in [
            ("addresses", "ports", self.addresses.is_empty() && has_ports),
            ("ports", "addresses", !self.addresses.is_empty() && !has_ports),
        ] {
            errors.require(!is_missing, field, "required", || {
                message!("team.required_with", "is required together with {other}", other)
            });
        }
    }

    fn references(&self) -> Vec<Reference> {
        Reference::list("/spec/virtual_servers", Kind::VirtualServer, &self.virtual_servers)
            .collect()
    }
}
