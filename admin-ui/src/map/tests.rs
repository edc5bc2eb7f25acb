use ballast_model::api::{IndexedResource, ResourceIndex};
use ballast_model::{MemberSpec, Protocol};

use super::*;
use crate::declared::ServerView;
use crate::index::reference;

fn resource<S>(name: &str, spec: S) -> Resource<S> {
    Resource {
        name: name.to_owned(),
        labels: Default::default(),
        description: String::new(),
        spec,
        uid: "u".to_owned(),
        revision: 1,
        created_at_ms: 0,
        updated_at_ms: 0,
    }
}

fn pool(name: &str, members: &[&str]) -> Resource<PoolView> {
    let member = |name: &&str| MemberSpec {
        name: Some((*name).to_owned()),
        ..MemberSpec::new(([10, 0, 0, 1], 80).into())
    };
    let members = members.iter().map(member).collect();
    resource(name, PoolView { members, ..PoolView::default() })
}

fn server(name: &str, pool: &str, port: u16) -> Resource<ServerView> {
    resource(name, ServerView::new(Protocol::Http, ([192, 0, 2, 1], port).into(), pool))
}

/// `shop` routes searches to a separate pool, and shares its default pool with `blog`.
fn all() -> Vec<Site> {
    let item = |kind, name: &str, uses: &[(Kind, &str)]| IndexedResource {
        host_names: Vec::new(),
        kind,
        name: name.to_owned(),
        description: String::new(),
        labels: Default::default(),
        revision: 1,
        updated_at_ms: 1,
        uses: uses.iter().map(|(kind, name)| reference(*kind, name)).collect(),
    };
    let items = vec![
        item(Kind::Policy, "headers", &[]),
        item(Kind::Policy, "routes", &[(Kind::Pool, "search")]),
        item(
            Kind::VirtualServer,
            "shop",
            &[(Kind::Pool, "web"), (Kind::Policy, "headers"), (Kind::Policy, "routes")],
        ),
        item(Kind::VirtualServer, "blog", &[(Kind::Pool, "web")]),
    ];
    let declared = Declared {
        pools: vec![pool("old", &["o"]), pool("search", &[]), pool("web", &["w1", "w2"])],
        virtual_servers: vec![server("blog", "web", 81), server("shop", "web", 80)],
        ..Declared::default()
    };
    sites(&declared, &Index::new(ResourceIndex { index: 1, items }), None)
}

#[test]
fn a_site_lists_every_route_to_a_pool_with_its_policy() {
    let sites = all();
    let names: Vec<_> = sites.iter().map(|site| site.name.as_str()).collect();
    assert_eq!(names, ["shop", "blog", ""], "what is wrong comes first, what nobody uses last");
    let ways = |site: &Site| {
        let way = |way: &PoolRoute| (way.policy.clone().unwrap_or_default(), way.pool.name.clone());
        site.ways.iter().map(way).collect::<Vec<_>>()
    };
    let way = |policy: &str, pool: &str| (policy.to_owned(), pool.to_owned());
    assert_eq!(ways(&sites[0]), [way("routes", "search"), way("", "web")]);
    assert_eq!(sites[0].policies, ["headers"]);
    assert_eq!(ways(&sites[2]), [way("", "old")]);
}

#[test]
fn search_matches_the_addresses_policies_and_members_of_a_site() {
    let sites = all();
    assert_eq!(shown(&sites, "W2", false), ["shop", "blog"]);
    assert_eq!(shown(&sites, "w2 routes", false), ["shop"]);
    assert_eq!(shown(&sites, "192.0.2.1:81", false), ["blog"]);
    assert_eq!(shown(&sites, "", true), ["shop"], "its pool for searches has no members");
}
