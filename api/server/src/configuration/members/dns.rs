//! Refuses changes of members that come from `dns_members`.
//!
//! They have no state of their own: each node resolves the name for itself, and an address may belong to another server
//! tomorrow. The refusal is not a 404, which callers of `DELETE` take for success.

use std::net::SocketAddr;

use ballast_model::message;

use super::member_name;
use crate::base::failure::{Answer, Failure};
use crate::context::call::Call;
use crate::peers::reports::reports;

/// Fails if the path names no static member but one from DNS. `address` is that of a member to be added.
pub(super) async fn refuse(call: &Call, address: Option<SocketAddr>) -> Answer<()> {
    let (snapshot, name) = (call.snapshot(), member_name(call));
    let config = &snapshot.state.config;
    if let Some(service) = config.mesh_service_of(call.name()) {
        let detail = message!(
            "mesh.member_is_workload",
            "the members of this pool are the workloads of mesh service {service}; use `ballastctl mesh drain` and \
             `ballastctl mesh enable`, or the Service mesh page",
            service = service.name
        );
        return Err(Failure::new(409, "not_able", "Member is a workload", detail));
    }
    let Some(pool) = config.pools.get(call.name()).map(|pool| &pool.spec) else { return Ok(()) };
    if pool.dns_members.is_empty() || pool.member(&name).is_some() {
        return Ok(());
    }
    let is_named = |it: &str| address.is_none() && it.eq_ignore_ascii_case(&name);
    if let Some(dns) = pool.dns_members.iter().find(|it| is_named(&it.name()) || is_named(&it.host))
    {
        return Err(refusal(call, &name, &dns.host));
    }
    let wanted = address.map_or_else(|| name.clone(), |address| address.to_string());
    let nodes = reports(&call.app, &call.app.snapshot().state.config).await;
    let members = nodes.iter().flat_map(|node| &node.status).flat_map(|status| &status.members);
    let host = members
        .filter(|it| it.pool == call.name() && (it.address == wanted || is_named(&it.member)))
        .find_map(|it| it.member.split_once('@'));
    host.map_or(Ok(()), |(host, _)| Err(refusal(call, &wanted, host)))
}

fn refusal(call: &Call, name: &str, host: &str) -> Failure {
    let pool = call.name();
    let detail = message!(
        "api.member_from_dns",
        "{name} in pool {pool} comes from the DNS name {host} and cannot be changed individually. \
         To drain one address, remove it from DNS or use an agent monitor; to drain all, set \
         admin_state in dns_members",
        name,
        pool,
        host
    );
    Failure::new(409, "member_from_dns", "The member comes from DNS", detail)
}
