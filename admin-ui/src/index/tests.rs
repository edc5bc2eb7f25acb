use super::*;

fn index() -> Index {
    let item = |kind, name: &str, uses: &[(Kind, &str)]| IndexedResource {
        host_names: Vec::new(),
        kind,
        name: name.to_owned(),
        description: String::new(),
        labels: BTreeMap::new(),
        revision: 1,
        updated_at_ms: 1,
        uses: uses.iter().map(|(kind, name)| reference(*kind, name)).collect(),
    };
    let items = vec![
        item(Kind::Monitor, "alive", &[]),
        item(Kind::Policy, "routes", &[(Kind::Pool, "search")]),
        item(Kind::Pool, "search", &[(Kind::Monitor, "alive")]),
        item(Kind::Pool, "web", &[]),
        item(Kind::VirtualServer, "shop", &[(Kind::Policy, "routes"), (Kind::Pool, "web")]),
    ];
    Index::new(ResourceIndex { index: 1, items })
}

#[test]
fn names_are_sorted_and_filtered_by_kind() {
    assert_eq!(index().names(Kind::Pool), ["search", "web"]);
    assert_eq!(index().names(Kind::Certificate), [""; 0]);
    assert!(index().find(Kind::Pool, "web").is_some());
}

/// Regression test: a pool that a policy routes requests to showed "Used by: none".
#[test]
fn a_pool_serves_the_virtual_servers_whose_policies_reference_it() {
    let index = index();
    assert_eq!(index.used_by(Kind::Pool, "search"), [reference(Kind::Policy, "routes")]);
    let served = |through| Served { virtual_server: "shop".to_owned(), through };
    assert_eq!(index.serves(Kind::Pool, "web"), [served(None)]);
    let through = Some(reference(Kind::Policy, "routes"));
    assert_eq!(index.serves(Kind::Pool, "search"), [served(through)]);
    let through = Some(reference(Kind::Pool, "search"));
    assert_eq!(index.serves(Kind::Monitor, "alive"), [served(through)]);
}
