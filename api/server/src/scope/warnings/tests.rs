use ballast_model::diagnostic::{Clients, Shortage};

use super::*;

/// Sees every resource whose name starts with `web`.
fn sees(_: Kind, name: &str) -> bool {
    name.starts_with("web")
}

fn outage(servers: &[&str], pool: &str) -> ServingProblem {
    ServingProblem::Unserved {
        virtual_servers: servers.iter().map(|name| (*name).to_owned()).collect(),
        clients: Clients::All,
        hosts: Vec::new(),
        answers_http: true,
        nodes: Vec::new(),
        cause: Shortage::PoolEmpty { pool: pool.to_owned(), is_from_kubernetes: false }.into(),
    }
}

fn limited(warning: impl Into<Warning>) -> Plan {
    let mut plan = Plan::default();
    plan.warn([warning]);
    let all = plan.take_warnings();
    plan.warn(all.into_iter().filter_map(|warning| limit_warning(warning, &sees)));
    assert!(!serde_json::to_string(&plan).unwrap().contains("secret"), "{plan:?}");
    plan
}

#[test]
fn outages_are_filtered_name_by_name() {
    let shared = limited(Diagnostic::from(outage(&["secret", "web1", "web2"], "web")));
    assert!(
        shared.warnings[0].starts_with("after this change, virtual servers web1, web2 return 503")
    );
    let hidden_cause = limit_outage(outage(&["web1", "web2"], "secret"), &sees).unwrap();
    assert!(!serde_json::to_string(&hidden_cause).unwrap().contains("secret"));
    assert_eq!(hidden_cause.resource.unwrap().name, "web1");
    let of_others = limited(Diagnostic::from(outage(&["secret"], "web")));
    assert_eq!(of_others.diagnostics[0].code, "others_unserved");
    assert_eq!(limited(Diagnostic::from(outage(&["secret"], "secret"))), Plan::default());
}

#[test]
fn a_warning_that_names_a_hidden_resource_keeps_its_code() {
    let warning = |about: &str, other: &str| {
        Warning::new("listener_taken", Kind::VirtualServer, about, format!("{about} and {other}"))
            .naming(Kind::VirtualServer, other)
    };
    assert_eq!(limited(warning("web1", "web2")).warnings, ["web1 and web2"]);
    assert_eq!(limited(warning("web1", "secret")).diagnostics[0].code, "listener_taken");
    assert_eq!(limited(warning("secret", "web1")), Plan::default());
}
