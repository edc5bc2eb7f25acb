//! A catalog with the zone `g.test` and the sites a, b and c, whose addresses are 192.0.2.1 to 192.0.2.3.

use std::net::IpAddr;
use std::sync::Arc;

use ballast_model::gslb::TargetState;
use ballast_model::{AnyDraft, Config, Edit, Kind, testing};
use serde_json::{Value, json};

use crate::catalog::Catalog;
use crate::health::TargetHealth;
use crate::rtt::SharedRtts;

/// `fields` are those of the global name `www`, at `www.shop.g.test`; `targets` adds to its three targets.
pub(crate) fn catalog(fields: &Value, targets: [Value; 3]) -> Catalog {
    compile(&config(fields, targets))
}

/// The configuration of [`catalog`] without additions.
pub(crate) fn plain_config() -> Config {
    config(&Value::Null, Default::default())
}

/// Sets `fields` in the spec of a resource, which is created if needed.
pub(crate) fn patched(config: &Config, kind: Kind, name: &str, fields: &Value) -> Config {
    let mut spec =
        config.resource(kind, name).map_or_else(|| json!({}), |it| json!(it)["spec"].take());
    spec.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    let draft = AnyDraft::from_value(kind, json!({ "name": name, "spec": spec })).unwrap();
    let index = config.resource(kind, name).map_or(1, |it| it.revision()) + 1;
    config.edited(&[Edit::put(draft, format!("{kind:?}-{name}"))], index, 0).unwrap()
}

pub(crate) fn config(fields: &Value, targets: [Value; 3]) -> Config {
    let put = |kind, name: &str, spec: Value| {
        Edit::put(
            AnyDraft::from_value(kind, json!({ "name": name, "spec": spec })).unwrap(),
            format!("{kind:?}-{name}"),
        )
    };
    let merge = |mut base: Value, more: &Value| {
        base.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap_or_default());
        base
    };
    let targets: Vec<_> = ["a", "b", "c"]
        .iter()
        .zip(targets)
        .map(|(site, more)| merge(json!({ "site": site, "pool": "p" }), &more))
        .collect();
    let servers =
        json!([{ "host": "ns.g.test", "addresses": ["192.0.2.53"] }, { "host": "ns.other.test" }]);
    testing::config([
        put(Kind::Pool, "p", json!({ "members": [] })),
        put(Kind::Region, "ten", json!({ "cidrs": ["10.0.0.0/8"] })),
        put(Kind::GlobalSite, "a", json!({})),
        put(Kind::GlobalSite, "b", json!({})),
        put(Kind::GlobalSite, "c", json!({})),
        put(
            Kind::DnsZone,
            "g",
            json!({ "domain": "g.test", "addresses": ["192.0.2.53"], "name_servers": servers }),
        ),
        put(
            Kind::GlobalName,
            "www",
            merge(json!({ "zone": "g", "domain": "www.shop.g.test", "targets": targets }), fields),
        ),
    ])
}

pub(crate) fn compile(config: &Config) -> Catalog {
    let catalog = Catalog::default().compile(config);
    set_health(&catalog, |_| {});
    catalog
}

/// Makes all sites healthy, and then applies `change`.
pub(crate) fn set_health(catalog: &Catalog, change: impl FnOnce(&mut [TargetHealth])) {
    let target = |last: u8| {
        let addresses = vec![IpAddr::from([192, 0, 2, last])];
        let all_addresses = addresses.clone();
        TargetHealth {
            state: TargetState::Up,
            addresses,
            all_addresses,
            spill_percent: 0,
            rtts: SharedRtts::default(),
        }
    };
    let mut health = [1, 2, 3].map(target).to_vec();
    change(&mut health);
    catalog.names["www"].health.store(Arc::new(health));
}
