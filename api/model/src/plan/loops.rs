//! Finds members that are the virtual server which forwards to them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::Warning;
use crate::base::kind::Kind;
use crate::config::{AnyDraft, Config};
use crate::message;
use crate::spec::pool::PoolSpec;
use crate::spec::virtual_server::VirtualServerSpec;

/// A warning for each pair of virtual server and pool with such a member, as far as `drafts` are about them.
pub(super) fn warnings(config: &Config, drafts: &[AnyDraft]) -> Vec<Warning> {
    let (mut pools, mut servers) = (BTreeMap::new(), BTreeMap::new());
    for draft in drafts {
        match draft {
            AnyDraft::Pool(draft) => {
                pools.insert(draft.name.as_str(), &draft.spec);
            }
            AnyDraft::VirtualServer(draft) => {
                servers.insert(draft.name.as_str(), &draft.spec);
            }
            _ => {}
        }
    }
    if !pools.is_empty() {
        for server in config.virtual_servers.iter() {
            if pools.contains_key(server.spec.pool.as_str()) {
                servers.entry(&server.name).or_insert(&server.spec);
            }
        }
    }
    let pool_of = |server: &VirtualServerSpec| {
        let stored = || config.pools.get(&server.pool).map(|pool| &pool.spec);
        pools.get(server.pool.as_str()).copied().or_else(stored)
    };
    let told = servers.iter().filter_map(|(name, server)| {
        let (address, port) = own_member(server, pool_of(server)?)?;
        let message = message!(
            "plan.forwarding_loop",
            "member {address} port {port} of pool {pool} is the virtual \
            server itself, which creates a forwarding loop",
            address,
            port,
            pool = server.pool
        );
        let warning = Warning::about("forwarding_loop", Kind::VirtualServer, name, message);
        Some(warning.naming(Kind::Pool, &server.pool))
    });
    told.collect()
}

/// The first member that is plainly the virtual server.
fn own_member(server: &VirtualServerSpec, pool: &PoolSpec) -> Option<(IpAddr, u16)> {
    let listens_on = |address: IpAddr| {
        server.addresses.iter().any(|own| {
            // Which addresses a node has is not known here, but for these.
            let is_any = own.is_unspecified() && own.is_ipv4() == address.is_ipv4();
            *own == address || (is_any && address.is_loopback())
        })
    };
    let kept_port = server.port_numbers().next().filter(|_| !server.translate_port);
    let members =
        pool.members.iter().map(|member| (member.address, kept_port.unwrap_or(member.port)));
    let mut own = members.filter(|(address, port)| server.has_port(*port) && listens_on(*address));
    own.next().filter(|_| server.enabled)
}
