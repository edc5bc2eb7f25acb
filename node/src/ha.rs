//! What high availability asks of the rest of the node.

use std::sync::Arc;

use anyhow::{Context, Result};
use ballast_ha::{Ha, HaOptions};
use ballast_raft_store::Identity;
use ballastd_config::NodeConfig;
use ballastd_traffic::Traffic;
use ballastd_traffic::ha_view::View;

use crate::assembly::Listeners;

mod hooks;

/// Starts high availability of a node that carries traffic.
pub(crate) fn start(
    config: &NodeConfig,
    identity: &Identity,
    listeners: &Listeners,
    traffic: Arc<Traffic>,
    is_successor: bool,
) -> Result<Ha> {
    let (advert_key, other_advert_keys) = identity.signing_keys("vrrp adverts");
    let options = HaOptions {
        node_name: identity.node_name().to_owned(),
        node_id: identity.node_id(),
        state_dir: config.state_dir.clone(),
        advert_key,
        other_advert_keys,
        is_successor,
    };
    let view = View::new(traffic);
    let ha = Ha::start(options, Arc::new(view)).context("cannot start high availability")?;
    ha.guard_listeners(&listeners.cluster, &listeners.api, config.api_on_floating_addresses)
        .context("cannot apply api.on_floating_addresses")?;
    for hook in hooks::configured(&config.ha, &config.name) {
        ha.add_hook(hook, config.ha.hook_timing());
    }
    Ok(ha)
}
