use serde_json::json;

use super::*;
use crate::base::resource::Draft;
use crate::config::AnyDraft;
use crate::config::edits::Edit;
use crate::spec::policy::PolicySpec;
use crate::spec::pool::PoolSpec;
use crate::spec::virtual_server::VirtualServerSpec;

#[test]
fn persistence_on_a_variable_that_no_rule_sets_is_reported() {
    let rule =
        json!({ "name": "r", "variables": [{ "name": "user", "value": "${header.X-User}" }] });
    let policy: PolicySpec = serde_json::from_value(json!({ "rules": [rule] })).unwrap();
    for (variable, policies, count) in
        [("user", vec!["p"], 0), ("usr", vec!["p"], 1), ("user", vec![], 1)]
    {
        let server: VirtualServerSpec = serde_json::from_value(json!({
            "protocol": "http", "addresses": ["192.0.2.1"], "ports": [80], "pool": "web",
            "policies": policies, "persistence": { "type": "variable", "name": variable },
        }))
        .unwrap();
        let edits = [
            Edit::put(AnyDraft::Pool(Draft::new("web", PoolSpec::default())), "1"),
            Edit::put(AnyDraft::Policy(Draft::new("p", policy.clone())), "2"),
            Edit::put(AnyDraft::VirtualServer(Draft::new("v", server)), "3"),
        ];
        let config = Config::default().edited(&edits, 1, 0).unwrap();
        let warnings = of_persistence(&config, &BTreeSet::from(["v"]), &BTreeSet::new());
        assert_eq!(warnings.len(), count, "{variable} {policies:?}");
    }
}
