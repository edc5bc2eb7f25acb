//! Send/expect scripts, and servers that misbehave in ways that real ones cannot be made to.

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::harness::{Checked, check};

/// Checks a server that sends `greeting`, and then either closes its side or echoes.
async fn against(greeting: &[u8], echoes: bool, monitor: Value) -> Checked {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, greeting) = (listener.local_addr().unwrap(), greeting.to_vec());
    let server = tokio::spawn(async move {
        let (mut reader, mut writer) = listener.accept().await?.0.into_split();
        writer.write_all(&greeting).await?;
        if echoes {
            tokio::io::copy(&mut reader, &mut writer).await?;
        }
        drop(writer);
        reader.read_to_end(&mut Vec::new()).await
    });
    let checked = check(address, monitor).await;
    server.abort();
    checked
}

fn script(steps: &Value) -> Value {
    json!({ "type": "tcp", "tcp": { "steps": steps } })
}

#[tokio::test]
async fn each_step_searches_only_new_data() {
    let steps = json!([{ "expect": "220" }, { "expect": "ready" }, { "send_line": "ping", "expect_regex": "^ping\r\n" }]);
    against(b"220 ready now\r\n", true, script(&steps)).await.passes("3 steps passed");
    let twice = json!([{ "expect": "220" }, { "expect": "220" }]);
    against(b"220 once", false, script(&twice))
        .await
        .fails("check_step_failed", "step 2 expected \"220\", but received \" once\"");
}

#[tokio::test]
async fn timeout_reports_what_was_received_without_the_password() {
    let mut monitor = script(&json!([{ "send_line": "LOGIN ${password}", "expect": "OK" }]));
    (monitor["password"], monitor["timeout_ms"]) = ("hunter2".into(), 2_000.into());
    against(b"", true, monitor)
        .await
        .fails("check_step_failed", "but received \"LOGIN ***\\r\\n\"");
}

#[tokio::test]
async fn reading_is_bounded() {
    let flood = [vec![b'2'; 100_000], b"OK\n".to_vec()].concat();
    let result = against(&flood, false, script(&json!([{ "expect": "OK" }]))).await;
    assert!(result.0.reason.len() < 500);
    result.fails("check_step_failed", "22…");
    let many_lines = "220-more\r\n".repeat(10_000);
    for (kind, response) in [
        ("smtp", &flood[..]),
        ("smtp", many_lines.as_bytes()),
        ("redis", b"$18446744073709551615\r\n"),
        ("ldap", b"\x30\x84\xff\xff\xff\xff"),
    ] {
        against(response, false, json!({ "type": kind }))
            .await
            .fails("protocol_not_spoken", "longer than 65536 bytes");
    }
}

#[tokio::test]
async fn refusals_at_connection_time_are_quoted() {
    against(b"554 5.3.2 No service\r\n", false, json!({ "type": "smtp" }))
        .await
        .fails("check_server_error", "554 5.3.2 No service");
    let mysql = json!({ "type": "mysql", "mysql": { "user": "a" } });
    against(b"\x17\0\0\0\xff\x10\x04Too many connections", false, mysql)
        .await
        .fails("check_server_error", "error 1040: Too many connections");
}

#[tokio::test]
async fn clear_text_after_starttls_is_rejected() {
    let monitor = json!({ "type": "smtp", "encryption": { "mode": "starttls", "verify": false } });
    against(b"220 a\r\n250 b\r\n220 go\r\n250 early\r\n", false, monitor)
        .await
        .fails("protocol_not_spoken", "250 early");
}
