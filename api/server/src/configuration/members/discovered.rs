//! Finds the members that come from `dns_members` and `services`, which only the nodes know.
//!
//! Their state can be set, but they cannot be edited or deleted. That refusal is not a 404, which callers of `DELETE` take
//! for success.

use std::net::SocketAddr;

use ballast_model::member_wait::find_discovered;
use ballast_model::message;

use super::member_name;
use crate::base::failure::{Answer, Failure};
use crate::context::call::Call;
use crate::peers::reports::reports;

/// Replaces the member in the path with the full name of the discovered member that it means. Returns whether there is one.
pub(super) async fn select(call: &mut Call) -> Answer<bool> {
    let (snapshot, query) = (call.snapshot(), member_name(call));
    let pool = snapshot.state.config.pools.get(call.name());
    let Some(pool) = pool.filter(|it| it.spec.has_discovery() && it.spec.member(&query).is_none())
    else {
        return Ok(false);
    };
    let nodes = reports(&call.app, &call.app.snapshot().state.config).await;
    match &find_discovered(pool, &query, &nodes)[..] {
        [] if pool.spec.any_member(&query).is_some() => {
            Err(Failure::missing_member(&pool.name, &query))
        }
        [] => Ok(false),
        [name] => {
            call.path
                .iter_mut()
                .filter(|(key, _)| key == "member")
                .for_each(|it| it.1.clone_from(name));
            Ok(true)
        }
        [first, second, ..] => {
            let detail = message!(
                "api.member_ambiguous",
                "{query} matches several members, such as {first} and {second}; use the full name",
                query,
                first,
                second
            );
            Err(Failure::new(409, "not_able", "Several members match", detail))
        }
    }
}

/// Fails if the path names no static member but a discovered one. `address` is that of a member to be added.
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
    if !pool.has_discovery() || pool.member(&name).is_some() {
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
        "{name} in pool {pool} is discovered ({host}), and cannot be edited or deleted. To take one server out of \
         service, drain it by its address; to change all of them, edit the pool",
        name,
        pool,
        host
    );
    Failure::new(409, "member_from_dns", "The member is discovered", detail)
}
