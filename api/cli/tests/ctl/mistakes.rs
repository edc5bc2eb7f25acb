//! What `ballastctl` reports when a command has no effect or cannot work.

use serde_json::Value;

use super::DECLARATION;
use super::pipelines::signed_in;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_without_effect_says_so() {
    let cluster = signed_in().await;
    let file = cluster.file("r.yaml", "regions: [{name: r, spec: {cidrs: [192.0.2.1]}}]");
    cluster.succeeds(&["apply", "-f", &file]).await;
    for (line, expected) in [
        ("region remove r 192.0.2.9", "region r: 192.0.2.9/32 not listed"),
        (
            "region add r 192.0.2.1 --for 1h",
            "region r: 192.0.2.1/32 already listed, with no expiry",
        ),
        ("node promote a", "a is already a traffic node"),
        ("user reset-second-factor admin", "user admin has not set up 2FA"),
    ] {
        let said = cluster.succeeds(&words(line)).await;
        assert_eq!(said, format!("{expected}; nothing was changed\n"));
        let said = cluster.succeeds(&words(&format!("{line} -o json"))).await;
        assert_eq!(serde_json::from_str::<Value>(&said).unwrap()["changed"], false, "{line}");
    }
    let said = cluster.succeeds(&words("region remove r 192.0.2.9 192.0.2.1")).await;
    let expected = "region r: 192.0.2.1/32 removed; 192.0.2.9/32 not listed (index ";
    assert!(said.starts_with(expected), "{said}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_and_hints_fit_the_command() {
    let cluster = signed_in().await;
    cluster.succeeds(&["apply", "-f", &cluster.file("web.json", DECLARATION)]).await;
    let mut wrong = Vec::new();
    for (status, line, expected) in [
        (1, "history 99999", "hint: run `ballastctl history`"),
        (1, "diff 99999", "hint: run `ballastctl history`"),
        (1, "rollback --to 99999", "hint: run `ballastctl history`"),
        (1, "get vs shop", "hint: run `ballastctl get virtual-servers`"),
        (1, "member drain shop w9", "hint: run `ballastctl get pools`"),
        (1, "member drain web w9", "hint: run `ballastctl get pool web`"),
        (1, "delete pool web --confirm-within 2d", "--confirm-within must be between 1s and 1d"),
        (1, "diff 2 1", "the first index must not be greater than the second"),
        (1, "ha preview --down zoe", "--down "),
        (2, "history --limit 900", "between 1 and 500"),
        (0, "tail --virtual-server nope", "warning: virtual server nope does not exist"),
        (0, "ha events --group nope", "warning: traffic group nope does not exist"),
        (2, "login 127.0.0.1", "write it as https://127.0.0.1:7443"),
    ] {
        let said = cluster.fails(status, &words(line)).await;
        if !said.contains(expected) {
            wrong.push(format!("{line}: {said}"));
        }
    }
    assert_eq!(wrong, [""; 0]);
    for line in ["get services -o json", "-ojson get", "get --output=json --nope"] {
        let error: Value = serde_json::from_slice(&cluster.ctl(&words(line)).await.stdout).unwrap();
        assert_eq!(error["error"]["code"], "usage", "{line}");
    }
    assert!(cluster.ctl(&words("-o json export --nope")).await.stdout.is_empty());
    // These flags are released, so they stay in the help.
    let help = cluster.succeeds(&words("plan --help")).await;
    for flag in ["--confirm-within", "--auto-confirm", "--dry-run", "--wait"] {
        assert!(help.contains(flag), "{help}");
    }
    assert_eq!(help.matches("Has no effect on a plan").count(), 4, "{help}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_errors_name_the_cause_and_no_password() {
    let cluster = signed_in().await;
    // Bound, so that nobody else gets the port, and not listening.
    let dead = tokio::net::TcpSocket::new_v4().unwrap();
    dead.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = dead.local_addr().unwrap();
    let said = async |url: &str, arguments: &[&str]| {
        let output = cluster.ctl_with(&[("BALLAST_URL", url)], arguments).await;
        String::from_utf8([output.stderr, output.stdout].concat()).unwrap()
    };
    let refused = said(&format!("https://{address}"), &["status"]).await;
    let expected = format!("ballastctl: cannot connect to https://{address}: Connection refused\n");
    assert!(refused.starts_with(&expected), "{refused}");
    for start in ["https://u:s3cret", "http://u:s3cret", "u:s3cret", "https://u:s3cret,x"] {
        let url = format!("{start}@{address}");
        for arguments in [&["status", "-o", "json"][..], &["login", &url]] {
            let text = said(&url, arguments).await;
            assert!(
                text.contains("must not contain credentials") && !text.contains("s3cret"),
                "{text}"
            );
        }
    }
    let (token, other) = (cluster.file("token", "blst_x"), "00".repeat(32));
    let login = ["login", &cluster.url, "--token-file", &token, "--ca-fingerprint", &other];
    let text = cluster.fails(1, &login).await;
    assert!(text.contains("not issued by the trusted CA\n"), "{text}");
    assert!(text.contains("does not match the given fingerprint"), "{text}");
    cluster.stop().await;
}
