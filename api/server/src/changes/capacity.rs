//! Refuses listeners that a node has no file descriptors for. Otherwise they would starve all its other virtual servers.

use ballast_model::{Config, FieldErrors, Kind, ResourceRef, message};

use crate::base::failure::{Answer, Failure};
use crate::context::app::App;
use crate::peers::reports::reports;

/// Every node can open this many listeners, so a smaller configuration does not wait for their reports.
const SAFE_COUNT: u64 = 64;

/// Refuses a change that adds listeners beyond the limit of a node that responds.
pub(crate) async fn check(app: &App, before: &Config, after: &Config) -> Answer<()> {
    if before.virtual_servers.is_same(&after.virtual_servers) {
        return Ok(());
    }
    let count = count(after);
    if count <= self::count(before).max(SAFE_COUNT) {
        return Ok(());
    }
    let nodes = reports(app, before).await;
    let nodes = nodes.iter().filter_map(|node| node.status.as_ref());
    let smallest = nodes.filter_map(|node| Some((node.listener_max_count?, &node.name))).min();
    let Some((max, node)) = smallest.filter(|(max, _)| count > *max) else {
        return Ok(());
    };
    let listeners = |config: &Config, name: &str| {
        config.virtual_servers.get(name).map_or(0, |it| it.spec.socket_count())
    };
    let growth = |name: &str| listeners(after, name).saturating_sub(listeners(before, name));
    let Some(server) = after.virtual_servers.iter().max_by_key(|it| growth(&it.name)) else {
        return Ok(());
    };
    let mut errors = FieldErrors::default();
    errors.of(ResourceRef { kind: Kind::VirtualServer, name: server.name.clone() }, |errors| {
        errors.at("/spec/ports", "too_many", || {
            message!(
                "listener.over_capacity",
                "would bring the cluster to {count} listeners, but node {node} has file descriptors for {max}; use \
                 fewer addresses or ports, or raise LimitNOFILE in its systemd unit",
                count,
                node,
                max
            )
        });
    });
    Err(Failure::invalid(errors))
}

fn count(config: &Config) -> u64 {
    config.virtual_servers.iter().map(|server| server.spec.socket_count()).sum()
}
