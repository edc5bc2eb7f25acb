use ballast_model::api::{IndexedResource, ResourceIndex};
use ballast_model::diagnostic::Subject;
use ballast_model::{Diagnostic, Protocol, Resource};
use serde_json::json;

use super::*;
use crate::declared::{PoolView, ServerView};

fn index(names: &[(Kind, &str)]) -> Index {
    let item = |(kind, name): &(Kind, &str)| IndexedResource {
        host_names: Vec::new(),
        kind: *kind,
        name: (*name).to_owned(),
        description: format!("What {name} is for"),
        labels: [("team".to_owned(), "Blue".to_owned())].into(),
        revision: 1,
        updated_at_ms: 1,
        uses: Vec::new(),
    };
    Index::new(ResourceIndex { index: 1, items: names.iter().map(item).collect() })
}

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

fn all() -> Vec<Entry> {
    let names = [
        (Kind::Pool, "web"),
        (Kind::Pool, "old-web"),
        (Kind::Pool, "cobweb"),
        (Kind::VirtualServer, "shop"),
    ];
    let member = MemberSpec {
        name: Some("front-1".to_owned()),
        ..MemberSpec::new(([10, 0, 0, 7], 80).into())
    };
    let server = ServerView::new(Protocol::Http, ([192, 0, 2, 1], 443).into(), "web");
    let declared = Declared {
        pools: vec![resource("web", PoolView { members: vec![member], ..PoolView::default() })],
        virtual_servers: vec![resource("shop", server)],
        ..Declared::default()
    };
    let pages = vec![Entry::page("/pools", "Pools")];
    entries(&index(&names), Some(&declared), pages, &[Kind::Pool])
}

fn titles(typed: &str) -> Vec<String> {
    find(&all(), typed).0.into_iter().map(|shown| shown.title).collect()
}

#[test]
fn exact_matches_rank_above_partial_matches() {
    assert_eq!(titles("web"), ["web", "old-web", "cobweb"]);
    assert_eq!(titles("pool"), ["Pools", "New pool", "web", "cobweb", "old-web"]);
    assert_eq!(titles("pool old"), ["old-web"]);
    assert_eq!(titles("nothing"), [""; 0]);
}

#[test]
fn an_address_finds_its_resource_and_shows_the_matching_line() {
    let (found, count) = find(&all(), "10.0.0.7");
    assert_eq!((found[0].title.as_str(), found[0].note.as_str()), ("web", "front-1 10.0.0.7:80"));
    assert_eq!(count, 1);
    assert_eq!(titles("192.0.2.1"), ["shop"]);
    assert_eq!(find(&all(), "shop blue").0[0].note, "team=Blue");
    assert_eq!(find(&all(), "shop").0[0].note, "What shop is for");
}

#[test]
fn suggestions_list_problems_before_recent_destinations() {
    let diagnostic = Diagnostic {
        message_key: None,
        code: "new".to_owned(),
        severity: Severity::Critical,
        resource: Some(Subject {
            kind: "pool".to_owned(),
            name: "cobweb".to_owned(),
            ..Subject::default()
        }),
        parameters: [("virtual_servers".to_owned(), json!(["shop"]))].into_iter().collect(),
        message: "all members are down".to_owned(),
    };
    let status = ClusterStatus {
        actions: Vec::new(),
        action_count: 0,
        cluster_name: String::new(),
        index: 1,
        leader: None,
        writable: true,
        problems: Vec::new(),
        diagnostics: vec![diagnostic],
        nodes: Vec::new(),
    };
    let recent = [
        PaletteTarget::Resource(reference(Kind::Pool, "web")),
        PaletteTarget::Page("/gone".to_owned()),
    ];
    let offered = offered(&all(), Some(&status), &recent);
    let shown: Vec<_> = offered.iter().map(|it| (it.title.as_str(), it.is_wrong)).collect();
    assert_eq!(shown, [("shop", true), ("cobweb", true), ("web", false), ("Pools", false)]);
    assert_eq!(offered[0].note, "All members are down");
}

#[test]
fn a_host_name_finds_what_serves_it() {
    let serving = |kind, name, host: &str| IndexedResource {
        host_names: vec![host.to_owned()],
        ..index(&[(kind, name)]).find(kind, name).unwrap().clone()
    };
    let uses = vec![reference(Kind::Policy, "routes"), reference(Kind::Certificate, "any")];
    let items = vec![
        IndexedResource { uses, ..serving(Kind::VirtualServer, "shop", "sni.b.test") },
        serving(Kind::Policy, "routes", "blog.a.test"),
        serving(Kind::Certificate, "any", "*.a.test"),
    ];
    let all = entries(&Index::new(ResourceIndex { index: 1, items }), None, Vec::new(), &[]);
    assert_eq!(find(&all, "sni.b.test").0[0].title, "shop");
    let (found, _) = find(&all, "blog.a.test");
    let found: Vec<_> = found.iter().map(|it| (&*it.title, &*it.note)).collect();
    assert_eq!(found, [("shop", "blog.a.test"), ("routes", "blog.a.test"), ("any", "*.a.test")]);
}

#[test]
fn a_synonym_finds_its_page() {
    let pages = [Entry::page("/pools", "Pools"), Entry::page("/policies", "Policies")];
    assert_eq!(find(&pages, "sticky").0[0].title, "Pools");
    assert_eq!(find(&pages, "blocklist").0[0].title, "Policies");
}

#[test]
fn a_task_finds_its_page() {
    let pages = [Entry::page("/settings", "Settings")];
    assert_eq!(find(&pages, "restore").0[0].note, "Restore a backup");
    assert_eq!(find(&pages, "settings").0[0].note, "");
}
