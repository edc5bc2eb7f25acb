//! Round trips: a plan accepts exactly what the apply accepts. Export and apply, backup and restore, and change and
//! rollback lose nothing, for any stored text. This runs on a real node, with `ballastctl`.

use std::net::SocketAddr;

use age::secrecy::ExposeSecret;
use anyhow::{Context, Result, ensure};
use ballast_backup::Key;
use ballast_client::{ApplyOptions, Method, Request as Call, RestoreOptions};
use ballast_model::PlanOptions;
use ballast_model::backup::BackupLock;
use ballast_test_support::{Cluster, Lab};
use serde_json::{Value, json};

use crate::generate::Generator;
use crate::member::Members;
use crate::runner;
use crate::scenario::{self, named};

/// Pieces of text that mean something in YAML, JSON, a template or a terminal.
const PIECES: [&str; 32] = [
    "$env",
    "!env HOME",
    "!file x",
    "${host}",
    "no",
    "null",
    "~",
    "0x1F",
    "1e3",
    "012",
    "22:22",
    "- ",
    "? ",
    ": ",
    " #",
    "&a",
    "*a",
    "<<",
    "---",
    "\"",
    "'",
    "\\",
    "\n",
    "\r\n",
    "\n\n",
    "\t",
    " ",
    "\u{1b}[2J",
    "\u{85}",
    "\u{feff}",
    "表\u{1f600}",
    "text",
];

fn text(generator: &mut Generator) -> String {
    let text: String = (0..generator.below(5)).map(|_| generator.pick(&PIECES)).collect();
    if generator.chance(4) { text.repeat(300) } else { text }
}

/// Any JSON value. Rarely, it looks like a reference to a variable or file.
fn data(generator: &mut Generator, depth: usize) -> Value {
    match generator.below(if depth < 3 { 30 } else { 15 }) {
        0..=9 => text(generator).into(),
        10..=14 => generator.one_of(&json!([true, 0, -1, 1.5, 1e21, u64::MAX, [], {}])),
        15 => generator
            .one_of(&json!([{"$env": "HOME"}, {"$file": "site.yaml"}, {"$env-value": "HOME"}])),
        16..=20 => json!([data(generator, depth + 1), data(generator, depth + 1)]),
        _ => (0..2).map(|_| (text(generator), data(generator, depth + 1))).collect(),
    }
}

/// Resources with generated text in their free-form fields. Some of them are invalid.
fn declaration(generator: &mut Generator, address: SocketAddr) -> Value {
    let mut site = generator.scenario(&[]);
    site.rules.insert(0, json!({"name": "text", "when": {"port": [1]}, "action": {"respond": {"status": 200, "body": text(generator)}}}));
    let mut declaration = json!({});
    site.add_to(&mut declaration, address);
    let x = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
    let key = json!({"kty": "OKP", "crv": "Ed25519", "x": x, "note": data(generator, 0)});
    declaration["jwt_providers"] = json!([named("text", &json!({"jwks": {"keys": [key]}}))]);
    let script = json!({"source": "function on_log() end\n", "parameters": {"a": text(generator)}});
    declaration["scripts"] = json!([named("text", &script)]);
    let files = json!({"own.conf": "SecAction id:1", "words.data": text(generator)});
    declaration["waf_rule_sets"] = json!([named("text", &json!({"files": files}))]);
    if generator.chance(15) {
        declaration["virtual_servers"][0]["description"] = text(generator).into();
    }
    if generator.chance(10) {
        // A kernel mode refuses a member that is the node itself. The rule for that is newer than the log format.
        let server = json!({"protocol": "tcp", "mode": "dr", "addresses": ["192.0.2.1"], "ports": [80], "pool": "own"});
        declaration["pools"] =
            json!([named("own", &json!({"members": [{"address": address.ip(), "port": 80}]}))]);
        declaration["virtual_servers"] = json!([named("direct", &server)]);
    }
    declaration
}

async fn holds(cluster: &Cluster, declaration: &Value) -> Result<usize> {
    let api = cluster.client();
    let (before, index) = (api.export_document(false).await?, api.status().await?.index);
    let planned = api.plan(declaration, &PlanOptions::default()).await.map(drop);
    let applied = api.apply_with(declaration, &ApplyOptions::default()).await.map(drop);
    let errors = [&planned, &applied]
        .map(|it| it.as_ref().err().map(|it| it.problem().map(|it| (&it.code, &it.errors))));
    ensure!(
        errors[0] == errors[1],
        "the plan ends with {planned:?}, but the apply with {applied:?}"
    );
    if applied.is_err() {
        return Ok(0);
    }
    let stored = api.export_document(false).await?;
    let compared = survives(cluster, &stored, (&before, index)).await;
    // The next case starts from the same state, whatever has failed.
    api.send(&Call::api(Method::POST, ["rollback"]).json(&json!({"to": index}))?).await?;
    compared.map(|()| 1)
}

/// Checks that `stored` is what each round trip ends with. `before` is the configuration at the earlier `index`.
async fn survives(cluster: &Cluster, stored: &Value, (before, index): (&Value, u64)) -> Result<()> {
    let api = cluster.client();
    let is = async |expected: &Value, step: &str| {
        let found = api.export_document(false).await?;
        ensure!(
            found == *expected,
            "{step} changes {:?}",
            ballast_model::diff::diff(expected, &found)
        );
        anyhow::Ok(())
    };
    for format in ["yaml", "json"] {
        let path = cluster.operator().dir()?.join(format!("site.{format}"));
        std::fs::write(&path, cluster.ctl().run(["export", "-o", format]).await?)?;
        cluster.ctl().run(["apply", "-f", &path.to_string_lossy()]).await.context(format)?;
        is(stored, &format!("applying the export in {format}")).await?;
    }
    let identity = age::pq::Identity::generate();
    let lock = BackupLock { passphrase: None, recipients: vec![identity.to_public().to_string()] };
    let key = Key::Identities(identity.to_string().expose_secret().to_owned());
    let backup = ballast_backup::open(&api.back_up(&lock).await?, &key)?;
    api.send(&Call::api(Method::POST, ["rollback"]).json(&json!({"to": index}))?).await?;
    is(before, "a rollback").await?;
    api.restore(&backup, &RestoreOptions::default()).await?;
    is(stored, "a restore").await
}

#[tokio::test]
async fn round_trips_lose_nothing() -> Result<()> {
    let (lab, members) = (Lab::loopback()?, Members::start().await?);
    let cluster = Cluster::one_node(&lab).await?;
    cluster.use_node(0).await?;
    cluster.apply(&scenario::resources(&members)).await?;
    let host = cluster.nodes[0].host();
    let address = (host.ip(), host.free_port()?).into();
    runner::check(
        "round trips",
        0..16,
        |it| declaration(it, address),
        async |it| holds(&cluster, it).await,
    )
    .await
}
