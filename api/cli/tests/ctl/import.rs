//! `ballastctl import` needs no cluster, and writes a file that `apply` takes.

use std::os::unix::fs::PermissionsExt;

use super::Cluster;
use super::pipelines::signed_in;

const SITE: &str = "listen blog\n bind 192.0.2.9:8080\n mode http\n server blog1 \"${ORIGIN}:80\"\n \
    option httpclose\n http-request deny if { lua.is_bad -m bool }\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_result_applies_and_then_plans_no_change() {
    let cluster = signed_in().await;
    let original = cluster.file("haproxy.cfg", SITE);
    let result = original.replace(".cfg", ".yaml");
    let import = ["import", "haproxy", &original, "--env", "ORIGIN=192.0.2.21", "--write", &result];
    let report = cluster.succeeds(&import).await;
    assert!(report.starts_with("DENIED") && report.contains("haproxy.cfg:6"), "{report}");
    assert_eq!(std::fs::metadata(&result).unwrap().permissions().mode() & 0o777, 0o600);
    cluster.succeeds(&["apply", "-f", &result]).await;
    assert!(cluster.succeeds(&["get", "pool", "blog"]).await.contains("192.0.2.21"));
    let plan = cluster.succeeds(&["plan", "-f", &result]).await;
    assert!(plan.to_lowercase().contains("no changes"), "{plan}");

    assert!(cluster.fails(2, &import).await.contains("use --force"));
    let link = format!("{result}.link");
    std::os::unix::fs::symlink(&result, &link).unwrap();
    for (target, expected) in
        [(&original, "is part of the original"), (&link, "not a regular file")]
    {
        let error = cluster.fails(2, &[&import[..6], &[target, "--force"]].concat()).await;
        assert!(error.contains(expected), "{error}");
    }
    let strict = [&import[..], &["--force", "--strict"]].concat();
    assert!(cluster.fails(1, &strict).await.contains("(--strict)"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_file_is_refused_with_the_cause() {
    let cluster = Cluster::start().await;
    for (text, expected) in
        [(SITE, "looks like a configuration of HAProxy"), ("\u{1f}\0\0\0a\0\0", "not a text file")]
    {
        let error = cluster.fails(2, &["import", "nginx", &cluster.file("site", text)]).await;
        assert!(error.contains(expected), "{error}");
    }
    cluster.stop().await;
}
