//! Blocking, block IDs, body limits, uploads of rule sets and scopes.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use ballast_client::{Client, Method, Request, Trust};
use ballast_model::security::BanRequest;
use ballast_test_support::{TestCa, process, unpacked, wait_for};
use ballast_waf::samples::Sample;
use serde_json::{Value, json};

use super::{FORM, LIMIT, RULES, Site, multipart, post};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_block_can_be_looked_up_on_any_node_and_excluded() -> Result<()> {
    let mut site = Site::start(2).await?;
    site.spec["http"]["error_pages"] = json!([{"statuses": [403], "body": "Quote ${block_id}."}]);
    site.apply().await?;
    let attack = post("/notes/17", FORM, "text=an+attack&password=attack-hunter2");
    let (reply, ctl) = (site.send(1, 2, &attack).await, site.cluster.ctl());
    let id = reply.header("x-block-id")?;
    ensure!(reply.status == 403 && reply.text.ends_with(&format!("Quote {id}.")), "{reply:?}");
    let log = || fs::read_to_string(site.lab.dir().join("access.log")).unwrap_or_default();
    wait_for("the ID in the log", LIMIT, async || log().contains(id)).await?;
    let shown = ctl.run(["waf", "show", id]).await?;
    ensure!(shown.contains("an attack") && shown.contains("node b"), "{shown}");
    ensure!(!(shown + &log() + &ctl.run(["waf", "proposals"]).await?).contains("hunter2"));
    ensure!(site.explain("/?q=attack").await?.contains("rule 1 matches ARGS:q"));

    let proposals = site.cluster.client().waf_proposals(None).await?.proposals;
    ensure!(proposals.len() == 2, "explain records nothing: {proposals:?}");
    let text = proposals.iter().find(|it| it.exclusion.target.as_deref() == Some("ARGS:text"));
    ctl.run(["waf", "accept", "site", &text.context("no proposal")?.id]).await?;
    for (path, body, status) in [
        ("/notes/99", "text=attack", 200),
        ("/notes/99", "title=attack", 403),
        ("/admin", "text=attack", 403),
        ("/notes/..%2fadmin", "text=attack", 403),
    ] {
        ensure!(site.status(&post(path, FORM, body)).await == status, "{path} {body}");
    }
    for _ in 0..20 {
        site.status(&attack).await;
    }
    site.wait_for_problem("many_requests_blocked").await?;
    let report = site.cluster.client().security_report(None).await?;
    ensure!(
        report.layers["waf"].iter().sum::<u64>() == 24 && report.paths[0].value == "/notes/17",
        "{report:?}"
    );
    ensure!(ctl.run(["security", "report"]).await?.contains("127.0.0.2"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bodies_are_inspected_up_to_the_limits_and_forwarded_unchanged() -> Result<()> {
    let mut site = Site::start(1).await?;
    site.spec["http"]["filters"]["waf"]["body_max_bytes"] = 20_000.into();
    site.set_waf("response_max_bytes", 1_000).await?;
    let (short, long) = ("x".repeat(15_000), "x".repeat(30_000));
    let mut gzip = Command::new("sh");
    gzip.args(["-c", "printf a=attack | gzip"]);
    let mut chunked = post("/echo", FORM, format!("7532\r\na={long}\r\n0\r\n\r\n"))
        .with_header("Transfer-Encoding", "chunked");
    chunked.headers.retain(|it| it.0 != "Content-Length");
    let file = (r#"name="f"; filename="a""#, &long[..]);
    // With `reject`, and with `inspect_prefix`.
    let cases = [
        (post("/echo", FORM, format!("a={short}")), [200, 200]),
        (post("/echo", FORM, format!("a={short}attack")), [403, 403]),
        (post("/echo", FORM, format!("a={long}")), [413, 200]),
        (post("/echo", "application/json", format!(r#"{{"a":"\u0061ttack{long}"}}"#)), [413, 403]),
        (post("/echo", "application/json", "{"), [400, 400]),
        (chunked, [413, 200]),
        (multipart("/echo", &[file, (r#"name="a""#, "fine")]), [200, 200]),
        (multipart("/echo", &[file, (r#"name="a""#, "attack")]), [403, 403]),
        (multipart("/echo", &[(r#"name="a""#, &long)]), [413, 200]),
        (
            post("/echo", FORM, process::run(gzip, LIMIT).await?.stdout)
                .with_header("Content-Encoding", "gzip"),
            [403, 403],
        ),
        (Sample::get("/headers?html").with_header("X-Note", "leak"), [403, 403]),
    ];
    for (turn, (mode, on_large_body)) in
        [("block", "reject"), ("block", "inspect_prefix"), ("detect", "reject")]
            .into_iter()
            .enumerate()
    {
        site.spec["http"]["filters"]["waf"]["mode"] = mode.into();
        site.set_waf("on_large_body", on_large_body).await?;
        for (index, (sample, statuses)) in cases.iter().enumerate() {
            let reply = site.send(0, 2, sample).await;
            ensure!(
                reply.status == *statuses.get(turn).unwrap_or(&200),
                "{turn}, case {index}: {}",
                reply.status
            );
            let sent_count = sample.body.iter().filter(|it| **it == b'x').count();
            ensure!(
                reply.status != 200 || reply.text.matches('x').count() >= sent_count,
                "{turn}, case {index}"
            );
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rule_sets_are_uploaded_checked_swapped_under_load_and_restored() -> Result<()> {
    let site = Site::start(1).await?;
    let (ctl, dir) = (site.cluster.ctl(), site.lab.dir().display().to_string());
    let refused = site.set_rules(json!({"a.conf": "\nSecRuleScript a.lua"})).await;
    ensure!(
        format!("{refused:?}").contains("a.conf, line 2: unsupported directive"),
        "{refused:?}"
    );
    let (backup, passphrase) = (format!("{dir}/lb.age"), format!("{dir}/passphrase"));
    fs::write(&passphrase, "correct horse battery\n")?;
    ctl.run(["backup", "create", &backup, "--passphrase-file", &passphrase]).await?;

    let upload = async {
        for version in 1..=3 {
            fs::create_dir_all(format!("{dir}/crs-{version}/rules"))?;
            let rule =
                format!("\u{feff}SecRule ARGS \"@streq v{version}\" \\\r\n \"id:9,deny\"\r\n");
            fs::write(format!("{dir}/crs-{version}/rules/REQUEST-901-{version}.conf"), rule)?;
            let mut tar = Command::new("tar");
            tar.current_dir(&dir).args(["czf", "crs.tar.gz", &format!("crs-{version}")]);
            process::run(tar, LIMIT).await?;
            ctl.run(["waf", "upload", "rules", &format!("{dir}/crs.tar.gz")]).await?;
        }
        anyhow::Ok(())
    };
    let load = async {
        while site.status(&Sample::get("/?a=v3")).await == 200 {
            ensure!(site.status(&Sample::get("/?a=attack")).await == 403);
        }
        ensure!(site.status(&Sample::get("/?a=v3")).await == 403);
        Ok(())
    };
    tokio::time::timeout(2 * LIMIT, async { tokio::try_join!(upload, load) }).await??;
    let files = async || {
        anyhow::Ok(ctl.json(&["get", "waf-rule-set", "rules"]).await?["spec"]["files"].take())
    };
    ensure!(
        files()
            .await?
            .as_object()
            .is_some_and(|it| it.keys().eq(["own.conf", "rules/REQUEST-901-3.conf"]))
    );

    fs::write(
        format!("{dir}/waf.yaml"),
        "waf_rule_sets:\n- name: rules\n  spec:\n    files: !file crs-1\n",
    )?;
    ctl.run(["apply", "-f", &format!("{dir}/waf.yaml"), "--wait"]).await?;
    ensure!(site.status(&Sample::get("/?a=v1")).await == 403);
    ctl.run(["restore", &backup, "--passphrase-file", &passphrase, "--wait", "--yes"]).await?;
    ensure!(files().await? == json!({"own.conf": RULES}));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crs_accepts_every_http_version_and_blocks_have_fingerprints() -> Result<()> {
    let (mut site, ca) = (Site::start(1).await?, TestCa::new()?);
    let leaf = ca.issue(&["app.test"])?;
    site.put(
        "certificates",
        "app",
        &json!({"chain_pem": leaf.chain_pem, "private_key_pem": leaf.key_pem}),
    )
    .await?;
    site.set_rules(json!(ballast_test_support::crs::files()?)).await?;
    (site.spec["protocol"], site.spec["certificates"]) = ("https".into(), json!(["app"]));
    site.spec["http"]["http3"] = true.into();
    site.apply().await?;
    wait_for("the ticket key", LIMIT, async || {
        site.cluster.nodes[0].log().contains("session ticket key")
    })
    .await?;
    let explained = site.cluster.ctl().run(["explain", "site", "/"]).await?;
    ensure!(explained.contains("the request head passes"), "{explained}");
    let address = format!("::{}", site.cluster.nodes[0].host().socket(site.port));
    for version in ["--http1.1", "--http2", "--http3-only"] {
        for (arguments, status) in
            [(["-Gd", "q=shoes"], "200"), (["-d", "q=shoes"], "200"), (["-d", "q=<script>"], "403")]
        {
            let mut curl = unpacked::trixie("usr/bin/curl")?;
            curl.args([
                version,
                "--noproxy",
                "*",
                "-ksSo",
                "/dev/null",
                "-w",
                "%{http_code}",
                "--connect-to",
                &address,
            ]);
            curl.args(arguments).arg("https://app.test/");
            ensure!(
                process::run(curl, LIMIT).await?.stdout == status.as_bytes(),
                "{version} {arguments:?}"
            );
        }
    }
    let has_all = async || {
        let found =
            site.cluster.client().security_report(None).await.unwrap_or_default().fingerprints;
        let has = |(start, protocol)| {
            found.iter().any(|it| it.value.starts_with(start) && it.value.contains(protocol))
        };
        [("t13d", "h1_"), ("t13d", "h2_"), ("q13d", "h3_")].into_iter().all(has)
    };
    wait_for("three fingerprints", LIMIT, has_all).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scoped_account_gets_only_the_clients_of_its_own_virtual_servers() -> Result<()> {
    let site = Site::start(1).await?;
    let (admin, ban) = (site.cluster.client(), BanRequest::new("192.0.2.1".parse().unwrap(), 600));
    site.status(&Sample::get("/?a=attack")).await;
    admin.ban("site", &ban).await?;
    let token = json!({"name": "shop", "spec": {"role": "operator", "scope": ["team=shop"]}});
    let token: Value =
        admin.send(&Request::api(Method::POST, ["tokens"]).json(&token)?).await?.json()?;
    let team = Client::builder(format!("https://{}", site.cluster.nodes[0].api()))
        .trust(Trust::CaFingerprint(site.cluster.identity.ca_fingerprint_sha256.clone()))
        .bearer(token["secret"].as_str().context("no secret")?)
        .build()?;
    for (labels, count) in
        [(json!({}), 0), (json!({"shared": "true"}), 0), (json!({"team": "shop"}), 1)]
    {
        site.cluster.apply(&json!({"virtual_servers": [{"name": "site", "labels": labels, "spec": site.spec}]})).await?;
        let counts = [
            team.security_report(None).await?.sources.len(),
            team.waf_events(None, None).await?.events.len(),
            team.waf_proposals(None).await?.proposals.len(),
            team.bans(None, None).await?.bans.len(),
            team.ban("site", &ban).await.iter().len(),
        ];
        ensure!(counts == [count; 5], "{labels}: {counts:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plans_warn_of_harmful_settings_and_top_lists_are_exported_on_request() -> Result<()> {
    let mut site = Site::start(1).await?;
    site.set_waf("mode", "detect").await?;
    ensure!(site.status(&post("/upload", "application/pdf", vec![b'x'; 200_000])).await == 200);
    let client = site.cluster.client();
    let is_listed = async || {
        client
            .waf_proposals(None)
            .await
            .is_ok_and(|it| it.large_bodies.iter().any(|it| it.path == "/upload"))
    };
    wait_for("the large body", LIMIT, is_listed).await?;
    let top = r#"ballast_security_top_blocked{virtual_server="site",by="path",value="/upload"} 1"#;
    ensure!(!client.metrics().await?.contains(top));

    site.spec["http"]["filters"]["waf"]["mode"] = "block".into();
    site.spec["security"] = json!({"waf_exclusions": [{"rule_ids": [1, 77]}], "auto_ban": {"login_failures": 3}, "export_top_lists": true});
    let declaration = json!({"virtual_servers": [{"name": "site", "spec": site.spec}]});
    let warnings = client
        .plan(&declaration, &ballast_model::PlanOptions::default())
        .await?
        .warnings
        .join("\n");
    ensure!(
        ["do not have: 77", "without login_paths", "with 413"]
            .iter()
            .all(|it| warnings.contains(it)),
        "{warnings}"
    );
    site.apply().await?;
    ensure!(client.metrics().await?.contains(top));
    Ok(())
}
