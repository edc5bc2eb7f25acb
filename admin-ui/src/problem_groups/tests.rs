use ballast_model::diagnostic::{CheckFailure, Clients, ClusterProblem, ServingProblem, Shortage};

use super::*;

fn unserved(servers: &[&str], pool: &str) -> Diagnostic {
    ServingProblem::Unserved {
        virtual_servers: servers.iter().map(|&name| name.to_owned()).collect(),
        clients: Clients::All,
        hosts: Vec::new(),
        answers_http: true,
        nodes: Vec::new(),
        cause: Shortage::PoolDown { pool: pool.to_owned() }.into(),
    }
    .into()
}

fn member_down(pool: &str, member: &str) -> Diagnostic {
    ServingProblem::MemberDown {
        pool: pool.to_owned(),
        member: member.to_owned(),
        address: "10.0.0.1:80".to_owned(),
        nodes: Vec::new(),
        cause: CheckFailure::ConnectionRefused { address: "10.0.0.1:80".to_owned() }.into(),
    }
    .into()
}

fn told(problem_groups: &[ProblemGroup]) -> Vec<(String, Vec<&str>, usize)> {
    let told = problem_groups.iter().map(|it| {
        let about = it.about.as_ref().map(ToString::to_string).unwrap_or_default();
        (about, it.unserved.iter().map(String::as_str).collect(), it.problems.len())
    });
    told.collect()
}

#[test]
fn a_down_pool_is_one_group_with_all_affected_virtual_servers() {
    let problem_groups = problem_groups(&[
        ClusterProblem::NoLeader {}.into(),
        member_down("spare", "s1"),
        member_down("web", "w1"),
        member_down("web", "w2"),
        unserved(&["blog"], "cms"),
        unserved(&["shop"], "web"),
        unserved(&["api", "shop"], "web"),
    ]);
    let expected = [
        ("pools/web", vec!["api", "shop"], 4),
        ("pools/cms", vec!["blog"], 1),
        ("", vec![], 1),
        ("pools/spare", vec![], 1),
    ];
    assert_eq!(
        told(&problem_groups),
        expected.map(|(about, names, n)| (about.to_owned(), names, n))
    );
    assert_eq!(problem_groups[0].severity(), Severity::Critical);
    assert_eq!(problem_groups[0].problems[0].code, "virtual_server_unserved", "the worst first");
    assert_eq!(problem_groups[3].severity(), Severity::Warning);
}

#[test]
fn a_listener_error_is_grouped_under_its_virtual_server() {
    let port = ServingProblem::NotListening {
        virtual_server: "mail".to_owned(),
        node: "lb1".to_owned(),
        address: "10.0.0.9:25".to_owned(),
        error: "address in use".to_owned(),
    };
    let problem_groups = problem_groups(&[port.into()]);
    assert_eq!(told(&problem_groups), [("virtual-servers/mail".to_owned(), vec!["mail"], 1)]);
}

#[test]
fn problems_of_newer_nodes_are_shown_too() {
    let mut newer = Diagnostic::text_only("the warp core is cold");
    newer.resource = Some(Subject { kind: "warp_core".to_owned(), ..Subject::default() });
    let problem_groups = problem_groups(&[newer]);
    assert_eq!(told(&problem_groups), [(String::new(), vec![], 1)]);
}
