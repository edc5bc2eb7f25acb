use std::fs;
use std::path::Path;
use std::time::Duration;

use ballast_ha::hooks::HookEvent;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use super::*;

fn call() -> HookCall {
    let addresses = ["192.0.2.10".parse().unwrap(), "2001:db8::10".parse().unwrap()];
    HookCall::new(HookEvent::Gained, "blue", &addresses, "silence")
}

fn program(directory: &Path, script: &str) -> Program {
    let (source, path) = (directory.join("source"), directory.join("hook"));
    fs::write(&source, format!("#!/bin/sh\ncd {}\n{script}\n", directory.display())).unwrap();
    // Copied by another process: a file that this one has open for writing can't be executed.
    assert!(
        std::process::Command::new("install").args([&source, &path]).status().unwrap().success()
    );
    Program { path, node: "lb1".to_owned() }
}

async fn until(mut condition: impl FnMut() -> bool) {
    let mut polls = tokio::time::interval(Duration::from_millis(10));
    let waiting = async {
        while !condition() {
            polls.tick().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), waiting).await.expect("in time");
}

#[tokio::test]
async fn a_program_gets_the_event_and_the_end_of_its_error_output_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let script = "seq 100000 >&2; echo \"$BALLAST_NODE $BALLAST_REASON $*\" >&2; exit 3";
    let error = program(dir.path(), script).call(&call()).await.unwrap_err();
    assert!(error.starts_with("exit status: 3: ") && error.len() < 300, "{error}");
    assert!(error.ends_with("lb1 silence gained blue 192.0.2.10 2001:db8::10"), "{error}");
    let missing = Program { path: dir.path().join("none"), node: String::new() };
    assert!(missing.call(&call()).await.unwrap_err().starts_with("cannot run"));
}

#[tokio::test]
async fn a_run_that_is_ended_takes_its_children_with_it() {
    let dir = tempfile::tempdir().unwrap();
    let (hook, call) = (program(dir.path(), "sleep 100 & echo $! >new; mv new pid; wait"), call());
    tokio::select! {
        result = hook.call(&call) => panic!("{result:?}"),
        () = until(|| dir.path().join("pid").exists()) => {}
    }
    let pid = fs::read_to_string(dir.path().join("pid")).unwrap();
    let stat = format!("/proc/{}/stat", pid.trim());
    until(|| !fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z "))).await;
}

#[tokio::test]
async fn a_background_process_can_write_to_standard_error_after_the_program_has_exited() {
    let dir = tempfile::tempdir().unwrap();
    let wait = "for _ in $(seq 3000); do [ -e go ] && break; sleep 0.01; done";
    // More than the pipe holds.
    let script = format!("( {wait}; seq 100000 >&2 && touch survived ) &");
    program(dir.path(), &script).call(&call()).await.unwrap();
    fs::write(dir.path().join("go"), "").unwrap();
    until(|| dir.path().join("survived").exists()).await;
}

#[tokio::test]
async fn a_webhook_gets_the_event_with_its_headers_and_errors_hide_the_url() {
    let (dir, server) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").await);
    let server = server.unwrap();
    let mut config = HaConfig::default();
    config.hook_url = format!("http://{}/hook?key=s3cret", server.local_addr().unwrap());
    config.hook_headers_file = Some(dir.path().join("headers"));
    fs::write(dir.path().join("headers"), "Authorization: Bearer t0ken\n").unwrap();
    let (hook, call) = (Webhook { config, node: "lb1".to_owned() }, call());
    let respond = async |status: u16| {
        let (mut stream, mut request) = (server.accept().await.unwrap().0, Vec::new());
        while !request.ends_with(b"}") {
            assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0);
        }
        let response = format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n");
        stream.write_all(response.as_bytes()).await.unwrap();
        String::from_utf8(request).unwrap()
    };
    let (result, request) = tokio::join!(hook.call(&call), respond(202));
    result.unwrap();
    let (head, body) = request.split_once("\r\n\r\n").unwrap();
    assert!(head.starts_with("POST /hook?key=s3cret ") && head.contains("Bearer t0ken"), "{head}");
    let expected = serde_json::json!({
        "event": "gained", "group": "blue", "node": "lb1", "reason": "silence",
        "addresses": ["192.0.2.10", "2001:db8::10"],
    });
    assert_eq!(serde_json::from_str::<serde_json::Value>(body).unwrap(), expected);
    let error = tokio::join!(hook.call(&call), respond(503)).0.unwrap_err();
    assert!(error.contains("503") && !error.contains("s3cret"), "{error}");
}
