//! Programs.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use ballast_health::Programs;
use rustix::thread::{
    CapabilitySet, capabilities, configure_capability_in_ambient_set, set_capabilities,
};
use serde_json::{Value, json};

use crate::harness::{Checked, Folder, Node, pool, until};

/// Starts checking `member_count` members with `script` as the program `lag`. It finds its folder in `$BALLAST_VAR_DIR`.
fn start(folder: &Folder, script: &str, mut monitor: Value, member_count: u16) -> Node {
    let path = folder.write("check", &format!("#!/bin/sh\n{script}\n"), 0o755);
    let programs =
        Programs::new(BTreeMap::from([("lag".to_owned(), path)]), "/usr/bin:/bin".to_owned(), 2);
    monitor["type"] = "external".into();
    if monitor["external"].is_null() {
        monitor["external"] = json!({ "program": "lag", "variables": { "DIR": folder.path("") } });
    }
    let members: Vec<SocketAddr> =
        (1..=member_count).map(|port| ([127, 0, 0, 1], port).into()).collect();
    Node::start(pool(&members), monitor, Vec::new(), programs)
}

async fn checked(folder: &Folder, script: &str, monitor: Value) -> Checked {
    Checked(start(folder, script, monitor, 1).first_round().await.remove(0))
}

async fn until_killed(folder: &Folder) {
    let stat = format!("/proc/{}/stat", folder.read("child").trim().parse::<u32>().unwrap());
    let is_gone = || std::fs::read_to_string(&stat).ok().is_none_or(|it| it.contains(") Z "));
    until("the child's end", async || is_gone()).await;
}

#[tokio::test]
async fn program_gets_the_member_and_nothing_of_the_node() {
    let folder = Folder::new();
    let mut sets = capabilities(None).unwrap();
    if sets.permitted.contains(CapabilitySet::NET_RAW) {
        sets.inheritable.insert(CapabilitySet::NET_RAW);
        set_capabilities(None, sets).unwrap();
        configure_capability_in_ambient_set(CapabilitySet::NET_RAW, true).unwrap();
    }
    let script = r#"tr '\0' '\n' </proc/$$/environ | sort >"$BALLAST_VAR_DIR/env"
echo "$@" "$BALLAST_PASSWORD" $(grep CapAmb /proc/$$/status)"#;
    let monitor = json!({ "password": "$(hunter2); x", "port": 5432 });
    checked(&folder, script, monitor)
        .await
        .passes("NOT_USED NOT_USED 127.0.0.1 5432 *** CapAmb: 0000000000000000");
    let expected = format!(
        "BALLAST_ADDRESS=127.0.0.1\nBALLAST_MEMBER=127.0.0.1:1\nBALLAST_PASSWORD=$(hunter2); x\nBALLAST_POOL=db\n\
         BALLAST_PORT=5432\nBALLAST_VAR_DIR={}\nHAPROXY_PROXY_NAME=db\nHAPROXY_SERVER_ADDR=127.0.0.1\n\
         HAPROXY_SERVER_NAME=127.0.0.1:1\nHAPROXY_SERVER_PORT=5432\nPATH=/usr/bin:/bin\n",
        folder.path("")
    );
    assert_eq!(folder.read("env"), expected);
}

#[tokio::test]
async fn failure_has_the_exit_status_and_the_start_of_the_output() {
    let folder = Folder::new();
    let script = "echo lag is 90 s >&2; head -c 300000 /dev/zero; exit 2";
    let result = checked(&folder, script, json!({})).await;
    assert!(result.0.reason.len() < 500, "{}", result.0.reason);
    result
        .fails("check_program_failed", "program lag failed (exit status: 2): lag is 90 s\\n\\x00");
}

#[tokio::test]
async fn program_that_the_node_does_not_allow_or_have_cannot_run() {
    let folder = Folder::new();
    let other = json!({ "external": { "program": "true" } });
    checked(&folder, "", other)
        .await
        .fails("check_cannot_run", "program true is not listed in monitors.programs");
    let node = start(&folder, "", json!({}), 1);
    // The prober runs on this thread, so it has not started yet.
    std::fs::remove_file(folder.path("check")).unwrap();
    Checked(node.first_round().await.remove(0)).fails("check_cannot_run", "No such file");
}

#[tokio::test]
async fn children_are_killed_at_the_exit_at_the_timeout_and_at_shutdown() {
    let child = r#"sleep 600 & echo $! >"$BALLAST_VAR_DIR/child"; echo started"#;
    let folder = Folder::new();
    checked(&folder, child, json!({})).await.passes("started");
    until_killed(&folder).await;

    let (folder, waiting) = (Folder::new(), format!("{child}; wait"));
    checked(&folder, &waiting, json!({ "timeout_ms": 2_000 }))
        .await
        .fails("check_program_timed_out", "killed after 2000 ms: started");
    until_killed(&folder).await;

    let folder = Folder::new();
    let node = start(&folder, &waiting, json!({ "timeout_ms": 600_000 }), 1);
    until("the program", async || folder.read("child").ends_with('\n')).await;
    drop(node);
    until_killed(&folder).await;
}

#[tokio::test]
async fn only_so_many_programs_run_at_once() {
    let folder = Folder::new();
    let script = r#"cd "$BALLAST_VAR_DIR"; echo + >>runs; sleep 0.1; echo - >>runs"#;
    for status in start(&folder, script, json!({}), 8).first_round().await {
        Checked(status).passes("program lag passed");
    }
    let mut running = 0;
    for line in folder.read("runs").lines() {
        running += if line == "+" { 1 } else { -1 };
        assert!(running <= 2, "{}", folder.read("runs"));
    }
}
