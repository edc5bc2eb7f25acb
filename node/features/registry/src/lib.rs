//! The list of features. A new one needs a line here, and nothing else outside its folder and the model.

#![forbid(unsafe_code)]

use std::sync::Arc;

use ballast_api::Features;
use ballastd_acme::{Acme, Deliveries};
use ballastd_autopilot::Autopilot;
use ballastd_backups::Backups;
use ballastd_cache::Cache;
use ballastd_config::NodeConfig;
use ballastd_controllers::Controllers;
use ballastd_discovery::Discovery;
use ballastd_mesh::{ServiceMesh, TrafficNode};
use ballastd_notify::Notify;
use ballastd_regions::Regions;
use ballastd_rollouts::Rollouts;
use ballastd_routing::{GlobalRouting, Routing};
use ballastd_scripts::Scripts;
use ballastd_security::Security;
use ballastd_traffic::Traffic;

/// The features of a node. A witness has neither `traffic` nor `routing`.
pub fn features(
    config: Option<&NodeConfig>,
    traffic: Option<&Traffic>,
    routing: Option<Routing>,
) -> Features {
    let mesh = traffic.map(|it| TrafficNode {
        mesh: Arc::clone(&it.mesh),
        any_address: it.any_address,
        providers: it.plane.providers(),
    });
    let deliveries =
        routing.clone().map(|it| -> Deliveries { Arc::new(move |url| it.challenge_delivery(url)) });
    Features::new(vec![
        Box::new(Scripts { store: traffic.map(|it| Arc::clone(&it.filters.scripts)) }),
        Box::new(Security { store: traffic.map(|it| Arc::clone(&it.filters.security)) }),
        Box::new(Autopilot::new(
            traffic.map(|it| it.plane.pools()),
            config.map(|it| &*it.state_dir),
        )),
        Box::new(Cache::new(
            traffic.map(|it| (&*it.filters, it.plane.applied())),
            config.map(|it| &*it.state_dir),
        )),
        Box::new(Controllers::default()),
        Box::new(Discovery { watcher: traffic.map(|it| Arc::clone(&it.discovery)) }),
        Box::new(Regions::new(
            config.map(|it| it.filters.directories()).unwrap_or_default(),
            traffic.is_some_and(|it| {
                !it.geoip.databases.databases().iter().any(|it| it.has_countries)
            }),
        )),
        Box::new(GlobalRouting { task: routing }),
        Box::new(ServiceMesh { node: mesh.map(Arc::new) }),
        Box::new(Acme {
            config: config.map(|it| it.acme.clone()).unwrap_or_default(),
            applied: traffic.map(|it| it.plane.applied()),
            deliveries,
        }),
        Box::new(Backups::new(config.map(|it| &*it.state_dir))),
        Box::new(Rollouts::new(traffic.map(|it| {
            let watcher = Arc::clone(&it.discovery);
            let sources: ballastd_rollouts::Sources = Box::new(move || watcher.statuses());
            (Arc::clone(&it.records.counters), it.plane.pools(), sources)
        }))),
        Box::new(Notify::new(config.map(|it| &*it.state_dir))),
    ])
}

/// The features without a node, for the OpenAPI document and for tests of the API.
pub fn without_node() -> Features {
    features(None, None, None)
}
