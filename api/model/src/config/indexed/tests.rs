use crate::base::kind::Kind;
use crate::base::resource::{Draft, ResourceRef};
use crate::config::edits::Edit;
use crate::config::{AnyDraft, Config};
use crate::spec::policy::{Action, PolicyRule, PolicySpec};
use crate::spec::pool::PoolSpec;
use crate::spec::virtual_server::{Protocol, VirtualServerSpec};

fn pool(name: &str) -> Edit {
    let draft = Draft::new(name, PoolSpec::default()).labelled("team", name);
    Edit::put(AnyDraft::Pool(draft), name)
}

fn config() -> Config {
    let rule = |name: &str| PolicyRule {
        action: Action::Pool("search".to_owned()),
        ..PolicyRule::new(name, None)
    };
    let policy = PolicySpec::new(vec![rule("search"), rule("again")]);
    let mut server = VirtualServerSpec::new(Protocol::Http, "192.0.2.1:80".parse().unwrap(), "web");
    server.policies = vec!["routes".to_owned()];
    let edits = [
        pool("web"),
        pool("search"),
        Edit::put(AnyDraft::Policy(Draft::new("routes", policy)), "p"),
        Edit::put(AnyDraft::VirtualServer(Draft::new("shop", server)), "s"),
    ];
    Config::default().edited(&edits, 7, 1_000).unwrap()
}

/// Regression: the pool page showed "used by: none" for a pool that a policy routes requests to.
#[test]
fn every_resource_is_listed_with_its_deduplicated_references() {
    let index = config().indexed();
    let uses = |kind: Kind, name: &str| {
        let found = index.iter().find(|it| it.kind == kind && it.name == name).unwrap();
        found.uses.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(index.len(), 4);
    assert_eq!(uses(Kind::VirtualServer, "shop"), ["policies/routes", "pools/web"]);
    assert_eq!(uses(Kind::Policy, "routes"), ["pools/search"]);
    assert!(uses(Kind::Pool, "web").is_empty());
    assert_eq!(index[0].revision, 7);
}

#[test]
fn hidden_resources_do_not_leak_through_references() {
    let seen =
        config().filtered(|_, labels| labels.get("team").is_none_or(|team| team != "search"));
    let index = seen.indexed();
    let hidden = ResourceRef { kind: Kind::Pool, name: "search".to_owned() };
    assert!(index.iter().all(|it| it.name != "search" && !it.uses.contains(&hidden)));
}
