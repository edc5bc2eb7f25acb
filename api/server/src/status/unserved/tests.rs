use ballast_model::spec::policy::{RequireJwt, Respond};
use ballast_model::status::{JwtProviderStatus, PoolOutage, RaftStatus};
use ballast_model::{
    Action, AnyDraft, Condition, Draft, Edit, PolicyRule, PolicySpec, PoolSpec, Protocol,
    VirtualServerSpec,
};
use serde_json::json;

use super::*;
use crate::scope::observed::sentences;
use crate::status::tests::{down, report};

fn told_of(config: &Config, nodes: &[NodeReport]) -> Vec<String> {
    sentences(&problems(config, nodes))
}

fn server(name: &str, port: u16, pool: &str) -> Draft<VirtualServerSpec> {
    Draft::new(name, VirtualServerSpec::new(Protocol::Http, ([10, 0, 0, 1], port).into(), pool))
}

fn config(
    servers: impl IntoIterator<Item = Draft<VirtualServerSpec>>,
    rules: Vec<PolicyRule>,
) -> Config {
    let provider = json!({ "issuer": "i", "audiences": ["a"], "jwks_url": "https://idp/keys" });
    let pool = |name: &str| AnyDraft::Pool(Draft::new(name, PoolSpec::default()));
    let mut drafts = vec![
        pool("web"),
        pool("api"),
        AnyDraft::JwtProvider(Draft::new("idp", serde_json::from_value(provider).unwrap())),
        AnyDraft::Policy(Draft::new("routes", PolicySpec::new(rules))),
    ];
    drafts.extend(servers.into_iter().map(AnyDraft::VirtualServer));
    let edits: Vec<_> = drafts.into_iter().map(|draft| Edit::put(draft, "uid")).collect();
    Config::default().edited(&edits, 1, 1).unwrap()
}

fn seeing(name: &str, pool: &str, cause: OutageCause) -> NodeReport {
    let mut report = report(name, 1);
    let outage = PoolOutage { pool: pool.to_owned(), cause };
    report.status.as_mut().unwrap().pool_outages.push(outage);
    report
}

#[test]
fn a_pool_without_members_is_the_fault_of_each_server_that_needs_it() {
    let config =
        config([server("a", 1, "web"), server("b", 2, "web"), server("c", 3, "api")], vec![]);
    let nodes = [seeing("n1", "web", OutageCause::NoMembers)];
    let expected =
        "virtual servers a, b return 503 to all clients: pool web has no members; add one";
    assert_eq!(told_of(&config, &nodes), [expected]);
}

#[test]
fn an_outage_names_its_hosts_only_if_no_other_request_is_affected() {
    let nodes = [seeing("n1", "api", OutageCause::AllDown)];
    let told = |conditions: Vec<Condition>| {
        let mut shop = server("shop", 1, "web");
        shop.spec.policies = vec!["routes".to_owned()];
        let rules = conditions.into_iter().enumerate().map(|(number, when)| {
            PolicyRule::new(format!("r{number}"), Some(when)).then(Action::Pool("api".to_owned()))
        });
        told_of(&config([shop], rules.collect()), &nodes).concat()
    };
    let host = |name: &str| Condition::Host(vec![name.to_owned()]);
    assert_eq!(
        told(vec![host("b.test"), host("a.test")]),
        "virtual server shop returns 503 to requests for a.test, b.test: no enabled member of pool api is up"
    );
    let reads = Condition::Method(vec!["GET".to_owned()]);
    for conditions in [vec![host("a.test"), reads.clone()], vec![reads, host("a.test")]] {
        assert!(told(conditions).contains("to some requests handled by policy routes:"));
    }
}

#[test]
fn what_is_off_or_not_used_is_no_outage() {
    let mut off = server("off", 1, "web");
    off.spec.enabled = false;
    let mut redirects = server("redirects", 2, "web");
    redirects.spec.http.force_https = Some(ballast_model::ForceHttps::default());
    let mut answers = server("answers", 3, "web");
    answers.spec.policies = vec!["routes".to_owned()];
    let rule = PolicyRule::new("all", None).then(Action::Respond(Respond::new(200)));
    let config = config([off, redirects, answers], vec![rule]);
    assert_eq!(told_of(&config, &[seeing("n1", "web", OutageCause::NoMembers)]), [""; 0]);
}

#[test]
fn disabled_members_are_told_with_their_states_and_spare_sessions() {
    let mut keeps = server("keeps", 1, "web");
    keeps.spec.persistence = serde_json::from_value(json!({ "type": "source" })).unwrap();
    let config = config([keeps, server("plain", 2, "web")], vec![]);
    let mut node = seeing("n1", "web", OutageCause::AllDisabled);
    let members = &mut node.status.as_mut().unwrap().members;
    for (name, admin_state) in [("a", AdminState::Enabled), ("b", AdminState::Disabled)] {
        let (member, health) = (name.to_owned(), Health::Up);
        members.push(MemberStatus { member, admin_state, health, ..down("") });
    }
    let why = "all members of pool web are disabled or set to weight 0; enable one";
    let expected = [
        format!("virtual server plain returns 503 to all clients: {why}"),
        format!(
            "virtual server keeps returns 503 to all clients without a persistent session: {why}"
        ),
    ];
    assert_eq!(told_of(&config, std::slice::from_ref(&node)), expected);
    for member in &mut node.status.as_mut().unwrap().members {
        member.admin_state = AdminState::ForcedOffline;
    }
    let told = told_of(&config, &[node]);
    assert!(
        told[0].starts_with("virtual servers keeps, plain return 503 to all clients: "),
        "{told:?}"
    );
}

#[test]
fn where_only_some_requests_or_nodes_are_hit_that_is_said() {
    let mut shop = server("shop", 1, "web");
    shop.spec.policies = vec!["routes".to_owned()];
    let when = Some(Condition::Method(vec!["GET".to_owned()]));
    let rule = PolicyRule::new("reads", when).then(Action::Pool("api".to_owned()));
    let config = config([shop], vec![rule]);
    let nodes = [seeing("n1", "api", OutageCause::AllDown), report("n2", 2)];
    let expected = "virtual server shop returns 503 to some requests handled by policy routes on n1: no \
                    enabled member of pool api is up";
    assert_eq!(told_of(&config, &nodes), [expected]);
    let nodes = [seeing("n1", "web", OutageCause::NoMembers)];
    let told = told_of(&config, &nodes);
    assert!(
        told[0].contains("returns 503 to all traffic that matches no rule or route:"),
        "{told:?}"
    );
}

#[test]
fn a_provider_without_keys_turns_away_whoever_needs_a_token() {
    let mut shop = server("shop", 1, "web");
    shop.spec.policies = vec!["routes".to_owned()];
    let required: RequireJwt = serde_json::from_value(json!({ "provider": "idp" })).unwrap();
    let rule = PolicyRule { require_jwt: Some(required), ..PolicyRule::new("all", None) };
    let config = config([shop], vec![rule]);
    let mut node = report("n1", 1);
    let provider = JwtProviderStatus {
        name: "idp".to_owned(),
        error: Some("connection refused".to_owned()),
        ..JwtProviderStatus::default()
    };
    node.status.as_mut().unwrap().jwt_providers.push(provider);
    let told = told_of(&config, &[node.clone()]);
    let expected = "virtual server shop returns 503 to all clients: JWT provider idp has no keys to verify \
                    tokens with";
    assert_eq!(told, [expected]);
    node.status.as_mut().unwrap().jwt_providers[0].key_count = 1;
    assert_eq!(told_of(&config, &[node]), [""; 0], "the last keys stay");
}

/// Of many problems the last are not told.
#[test]
fn members_for_want_of_which_clients_are_turned_away_come_before_others() {
    let config = config([server("a", 1, "web")], vec![]);
    let mut node = seeing("n1", "web", OutageCause::AllDown);
    let members = ["api", "web"].map(|pool| MemberStatus { pool: pool.to_owned(), ..down("gone") });
    node.status.as_mut().unwrap().members = members.into();
    let raft = RaftStatus { has_quorum: true, leader_id: Some(1), ..RaftStatus::default() };
    let told = sentences(&crate::status::problems(&config, &raft, &[node], &[]));
    let expected = ["virtual server a returns 503", "pool web: member", "pool api: member"];
    assert_eq!(told.len(), expected.len(), "{told:?}");
    assert!(
        told.iter().zip(expected).all(|(told, expected)| told.starts_with(expected)),
        "{told:?}"
    );
}

#[test]
fn a_region_whose_pool_is_down_is_named() {
    let mut dns = server("dns", 53, "web");
    dns.spec.protocol = Protocol::Tcp;
    dns.spec.mode = ballast_model::Mode::Dr;
    let packets = json!({ "region_pools": [{ "region": "asia", "pool": "api" }] });
    dns.spec.packets = Some(serde_json::from_value(packets).unwrap());
    let asia =
        Draft::new("asia", ballast_model::RegionSpec::new(vec!["203.0.113.0/24".parse().unwrap()]));
    let edits =
        [AnyDraft::Region(asia), AnyDraft::VirtualServer(dns)].map(|it| Edit::put(it, "uid"));
    let config = config([], vec![]).edited(&edits, 2, 2).unwrap();
    let told = told_of(&config, &[seeing("n1", "api", OutageCause::AllDown)]);
    assert!(told[0].starts_with("virtual server dns rejects clients in region asia: "), "{told:?}");
    let told = told_of(&config, &[seeing("n1", "web", OutageCause::AllDown)]);
    assert!(told.len() == 1 && !told[0].contains("all clients"), "{told:?}");
}

#[test]
fn all_requests_of_a_site_fail_once_all_of_its_pools_are_down() {
    let told = |action: serde_json::Value, pools: &[&str]| {
        let route =
            json!({ "name": "other", "when": { "path": { "prefix": "/a" } }, "action": action });
        let spec = json!({ "domains": ["a.test"], "virtual_servers": ["front"], "pool": "web", "routes": [route] });
        let site = AnyDraft::Site(Draft::new("shop", serde_json::from_value(spec).unwrap()));
        let config = config([server("front", 1, "web")], vec![])
            .edited(&[Edit::put(site, "uid")], 2, 2)
            .unwrap();
        let mut node = report("n1", 1);
        let outages = pools
            .iter()
            .map(|it| PoolOutage { pool: (*it).to_owned(), cause: OutageCause::AllDown });
        node.status.as_mut().unwrap().pool_outages.extend(outages);
        told_of(&config, &[node]).join("\n")
    };
    assert!(told(json!({ "pool": "api" }), &["web"]).contains("site shop: some requests fail"));
    assert!(!told(json!({ "pool": "api" }), &["api", "web"]).contains("some requests"));
    assert!(
        told(json!({ "respond": { "status": 200 } }), &["web"])
            .contains("site shop: some requests fail")
    );
}
