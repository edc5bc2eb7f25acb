//! Warns about new members on a machine that is out of service in all its other pools.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

use super::Warning;
use crate::base::kind::Kind;
use crate::config::{AnyDraft, Config};
use crate::message;
use crate::spec::pool::{AdminState, MemberSpec};

pub(super) fn warnings(config: &Config, drafts: &[AnyDraft]) -> Vec<Warning> {
    let pools =
        drafts.iter().filter_map(|it| if let AnyDraft::Pool(it) = it { Some(it) } else { None });
    let mut pools = pools.peekable();
    let stopped = if pools.peek().is_some() { out_of_service(config) } else { HashMap::new() };
    let warnings = pools.filter(|_| !stopped.is_empty()).filter_map(|draft| {
        let stored = config.pools.get(&draft.name).into_iter().flat_map(|it| &it.spec.members);
        let known: HashSet<_> = stored.map(|it| it.address).collect();
        let mut new = draft.spec.members.iter().filter(|it| is_enabled(it) && !known.contains(&it.address));
        let (address, other) = new.find_map(|it| Some((it.address, *stopped.get(&it.address)?)))?;
        let message = message!(
            "plan.server_out_of_service",
            "server {address} is out of service in all its other pools, such as {other}, but gets traffic from this one",
            address,
            other
        );
        Some(Warning::about("server_out_of_service", Kind::Pool, &draft.name, message).naming(Kind::Pool, other))
    });
    warnings.collect()
}

fn is_enabled(member: &MemberSpec) -> bool {
    member.admin_state == AdminState::Enabled
}

/// The machines without an enabled member, each with one of its pools.
fn out_of_service(config: &Config) -> HashMap<IpAddr, &str> {
    let members = || {
        let all = config
            .pools
            .iter()
            .flat_map(|pool| pool.spec.members.iter().map(move |it| (it, &*pool.name)));
        all.filter(|(member, _)| member.path.is_none())
    };
    let stopped = members().filter(|(member, _)| !is_enabled(member));
    let mut stopped: HashMap<_, _> = stopped.map(|(member, pool)| (member.address, pool)).collect();
    for (member, _) in members().filter(|(member, _)| is_enabled(member)) {
        stopped.remove(&member.address);
    }
    stopped
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::config::edits::Edit;

    #[test]
    fn a_new_member_on_a_drained_server_gets_a_warning() {
        let pool = |name: &str, address: &str, state: &str| {
            let members = [json!({ "address": address, "port": 80, "admin_state": state })];
            AnyDraft::from_value(
                Kind::Pool,
                json!({ "name": name, "spec": { "members": members } }),
            )
            .unwrap()
        };
        let stored = [pool("a", "192.0.2.1", "draining"), pool("b", "192.0.2.2", "enabled")];
        let config =
            Config::default().edited(&stored.map(|it| Edit::put(it, "uid")), 1, 0).unwrap();
        let count = |name, address| warnings(&config, &[pool(name, address, "enabled")]).len();
        assert_eq!(
            [count("c", "192.0.2.1"), count("c", "192.0.2.2"), count("a", "192.0.2.1")],
            [1, 0, 0]
        );
    }
}
