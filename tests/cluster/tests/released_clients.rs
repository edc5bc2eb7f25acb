//! The `ballastctl` and the client crate of each release, against a cluster that uses every later setting.

use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::{ListQuery, Method, Request};
use ballast_model::Kind;
use ballast_model::format::{ADDED, added_fields};
use ballast_test_support::{Cluster, Lab, geoip, process};
use ballast_tests_cluster::wait_writable;
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(60);
/// Resources by kind, in an order in which they can be created.
const RESOURCES: &str = include_str!("released_clients/resources.json");
/// Added settings that only the server writes, or that belong to a resource that only the server creates.
const SET_BY_SERVER: [&str; 7] = [
    "/spec/ca_generation",
    "/spec/voter",
    "/spec/password_sealed",
    "/spec/given_states",
    "/spec/obtained",
    "/spec/second_factor",
    "/spec/secrets_sealed",
];
/// The kinds of the first release.
const KINDS: &str = "certificates jwt-providers monitors nodes policies pools regions tokens traffic-groups users virtual-servers";

fn resources() -> Result<Vec<(Kind, Value)>> {
    let mut resources: Vec<Value> = serde_json::from_str(RESOURCES)?;
    let with_kind = resources.iter_mut().map(|resource| {
        let kind = resource.as_object_mut().and_then(|fields| fields.remove("kind"));
        Ok((serde_json::from_value(kind.unwrap_or_default())?, resource.take()))
    });
    with_kind.collect()
}

/// Whether `value` has something at `pointer`, which has the syntax of `AddedField::pointer`.
fn has(value: &Value, pointer: &str) -> bool {
    if let Some((list, rest)) = pointer.split_once("/*") {
        let mut items = value.pointer(list).and_then(Value::as_array).into_iter().flatten();
        return items.any(|item| has(item, rest));
    }
    match pointer.split_once('=') {
        Some((field, variant)) => {
            value.pointer(field).is_some_and(|it| it == variant.trim_matches('"'))
        }
        None => value.pointer(pointer).is_some(),
    }
}

#[test]
fn the_resources_use_every_setting_that_was_added() -> Result<()> {
    let resources = resources()?;
    let of_kind = |kind| resources.iter().filter(move |it| it.0 == kind).map(|it| &it.1);
    let unused = ADDED.iter().filter(|added| {
        !of_kind(added.kind).any(|it| it.pointer(added.pointer).is_some_and(added.is_used))
    });
    let mut unused: Vec<_> = unused.map(|added| (added.kind, added.pointer)).collect();
    // A field that appears in several places must be used in one of them.
    let fields = added_fields();
    let used = fields.iter().filter(|field| {
        SET_BY_SERVER.contains(&&*field.pointer)
            || of_kind(field.kind).any(|it| has(it, &field.pointer))
    });
    let used: Vec<_> = used.map(|field| field.declared_as).collect();
    let others = fields.iter().filter(|field| !used.contains(&field.declared_as));
    unused.extend(others.map(|field| (field.kind, &*field.pointer)));
    ensure!(unused.is_empty(), "use these in released_clients/resources.json: {unused:#?}");
    Ok(())
}

async fn run(cluster: &Cluster, program: &Path, arguments: &[&str]) -> Result<Output> {
    let client = cluster.client();
    let mut command = cluster.operator().command(program);
    command.args(arguments).env("XDG_CONFIG_HOME", cluster.operator().dir()?.join("released"));
    command.env("BALLAST_URL", format!("https://{}", cluster.nodes[0].api()));
    command.env("BALLAST_TOKEN", client.bearer().context("the administrator is signed in")?);
    command.env("BALLAST_CA_FINGERPRINT", client.cluster().await?.ca_fingerprint_sha256);
    process::try_run(command, LIMIT).await
}

async fn printed(cluster: &Cluster, program: &Path, arguments: &[&str]) -> Result<String> {
    let output = run(cluster, program, arguments).await?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{} {arguments:?}: {errors}", program.display());
    Ok(String::from_utf8(output.stdout)?)
}

/// Every resource, with its revision.
async fn everything(cluster: &Cluster) -> Result<Vec<Value>> {
    let mut all = Vec::new();
    for kind in Kind::ALL {
        all.extend(cluster.client().list_values(*kind, ListQuery::default()).await?);
    }
    Ok(all)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_clients_list_and_export_and_lose_no_setting() -> Result<()> {
    let folder = PathBuf::from(
        std::env::var_os("BALLAST_RELEASED_DIR").context("run it with `cargo xtask test`")?,
    );
    // Nothing that the resources name can be reached from a lab's hosts.
    let lab = Lab::namespaces()?;
    let mut cluster = Cluster::one_node(&lab).await?;
    let database = lab.dir().join("regions.mmdb");
    let record = json!({
        "autonomous_system_number": 64_500,
        "continent": { "code": "EU" },
        "country": { "iso_code": "TR" },
    });
    geoip::write(&database, &json!({ "198.51.100.0/24": record })).await?;
    geoip::load(&mut cluster.nodes[0], &[database]).await?;
    wait_writable(&[cluster.client().clone()]).await?;
    for (kind, resource) in resources()? {
        let request = Request::api(Method::POST, [kind.plural()]).json(&resource)?;
        let created = cluster.client().send(&request).await;
        created.map_err(|error| anyhow::anyhow!("{resource}: {error:?}"))?;
    }
    let before = everything(&cluster).await?;
    for (commit, applies_its_export) in [("a92b805", false), ("7d47ed3", true)] {
        let ctl = folder.join(commit).join("ballastctl");
        for kind in KINDS.split(' ') {
            printed(&cluster, &ctl, &["get", kind]).await?;
            let listed: Vec<Value> = serde_json::from_str(
                &printed(&cluster, &ctl, &["get", kind, "-o", "json"]).await?,
            )?;
            ensure!(!listed.is_empty(), "{commit} lists no {kind}");
            for name in listed.iter().filter_map(|resource| resource["name"].as_str()) {
                printed(&cluster, &ctl, &["get", kind, name]).await?;
            }
        }
        for command in
            ["status", "cluster status", "ha status", "ha events", "ha preview --down node-1"]
        {
            let command = command.replace("node-1", cluster.nodes[0].host().name());
            printed(&cluster, &ctl, &command.split(' ').collect::<Vec<_>>()).await?;
        }
        let file = cluster.operator().dir()?.join("export.json");
        std::fs::write(&file, printed(&cluster, &ctl, &["export"]).await?)?;
        let file = file.to_str().context("a path of the lab is UTF-8")?;
        let applied = run(&cluster, &ctl, &["apply", "-f", file]).await?;
        ensure!(applied.status.success() == applies_its_export, "{commit}: {applied:?}");

        let refused = printed(&cluster, &folder.join(commit).join("typed"), &[]).await?;
        ensure!(refused.contains("pools/web client_too_old"), "{commit}: {refused}");
        ensure!(everything(&cluster).await? == before, "{commit} has changed a resource");
    }
    Ok(())
}
