use proptest::prelude::*;

use super::*;
use ballast_model::config::AnyDraft;
use ballast_model::{Draft, Edit, PoolSpec, Protocol, VirtualServerSpec};

fn monitor(name: &str, version: u64) -> Arc<Resource<MonitorSpec>> {
    let mut spec = MonitorSpec::new(MonitorKind::Tcp);
    spec.interval_ms = 1_000 + version;
    Arc::new(Resource {
        name: name.to_owned(),
        labels: BTreeMap::new(),
        description: String::new(),
        spec,
        uid: name.to_owned(),
        revision: version,
        created_at_ms: 0,
        updated_at_ms: 0,
    })
}

fn any_targets() -> impl Strategy<Value = Targets> {
    let entry = (0_u8..6, prop::sample::select(vec!["a", "b"]), 0_u64..3);
    prop::collection::vec(entry, 0..12).prop_map(|entries| {
        let target = |(member, name, version): (u8, &str, u64)| {
            let key = TargetKey {
                member: format!("m{member}").into(),
                address: SocketAddr::from(([10, 0, 0, member], 80)),
                monitor: name.to_owned(),
                proxy_protocol: None,
            };
            (key, monitor(name, version))
        };
        entries.into_iter().map(target).collect()
    })
}

proptest! {
    #[test]
    fn diff_applied_to_the_actual_is_the_desired(actual in any_targets(), desired in any_targets()) {
        let found = diff(&actual, &desired);
        let mut result = actual.clone();
        for key in &found.removed {
            prop_assert!(result.remove(key).is_some());
        }
        for key in &found.added {
            prop_assert!(result.insert(key.clone(), Arc::clone(&desired[key])).is_none());
        }
        for key in &found.changed {
            prop_assert!(result.insert(key.clone(), Arc::clone(&desired[key])).is_some());
        }
        prop_assert_eq!(result, desired.clone());
        prop_assert_eq!(diff(&desired, &desired), TargetDiff::default());
    }
}

#[test]
fn monitors_port_wins_over_the_members() {
    let address = "[2001:db8::1]:80".parse().unwrap();
    let mut spec = monitor("a", 0).spec.clone();
    assert_eq!(probe_address(address, &spec), address);
    spec.port = Some(9_000);
    assert_eq!(probe_address(address, &spec).to_string(), "[2001:db8::1]:9000");
}

#[test]
fn only_pools_whose_clients_speak_http_are_held_to_its_rules() {
    let put = |draft, name: &str| Edit::put(draft, format!("uid-{name}"));
    let pool = |name: &str| put(AnyDraft::Pool(Draft::new(name, PoolSpec::default())), name);
    let server = |name: &str, protocol, port, pool: &str| {
        let spec = VirtualServerSpec::new(protocol, SocketAddr::from(([10, 0, 0, 1], port)), pool);
        put(AnyDraft::VirtualServer(Draft::new(name, spec)), name)
    };
    let config = Config::default()
        .edited(
            &[
                pool("streams"),
                pool("both"),
                pool("unused"),
                server("a", Protocol::Tcp, 1, "streams"),
                server("b", Protocol::Tcp, 2, "both"),
                server("c", Protocol::Http, 3, "both"),
            ],
            1,
            0,
        )
        .unwrap();
    assert_eq!(stream_pools(&config), BTreeSet::from(["streams".to_owned()]));
}
