//! The Job: creates the tokens, and applies the traffic group.
//!
//! Invariant: the password is used only while the Secret has no token, so the administrator can change it.

use std::collections::BTreeSet;

use anyhow::{Context, Result, anyhow};
use ballast_client::{Client, ClientError, WriteOptions};
use ballast_kubernetes::{CONTROLLER, parse_range};
use ballast_model::{Draft, Kind, TokenSpec};
use clap::Args;
use serde_json::{Map, Value, json};

use crate::cluster::Cluster;
use crate::retry;
use crate::secret::{PASSWORD, Secret, TOKEN};

#[derive(Args)]
pub(crate) struct Options {
    /// The controller's name, which also names its token and the traffic group
    #[arg(long)]
    name: String,
    /// Secret for the controller's token
    #[arg(long)]
    token_secret: String,
    /// Floating addresses, ranges or networks, separated by commas
    #[arg(long, required = true, value_delimiter = ',')]
    addresses: Vec<String>,
    /// The traffic group's other settings, as a JSON object
    #[arg(long)]
    traffic_group: String,
}

pub(crate) async fn run(cluster: &Cluster, options: &Options) -> Result<()> {
    let group = traffic_group(options)?;
    let (client, mut secret) = retry(async || {
        let secret = Secret::read(&cluster.secret).await?;
        Ok((cluster.connect(&secret).await?, secret))
    })
    .await;
    if secret.find(TOKEN).is_none() {
        let session = client.log_in("admin", secret.require(PASSWORD)?).await;
        session.context("cannot sign in with the initial password")?;
        let name = format!("{}-bootstrap", options.name);
        issue(&client, &name, &json!({"role": "admin"}), &mut secret).await?;
    }
    client.session().await.with_context(|| {
        format!("the key {TOKEN} of Secret {} must be a valid admin token", cluster.secret)
    })?;
    // The group may list nodes that have yet to join.
    retry(async || {
        let write = WriteOptions::new();
        let written = client.put_value(Kind::TrafficGroup, &options.name, &group, &write).await;
        written.map_err(|error| anyhow!("cannot apply the traffic group: {}", describe(&error)))
    })
    .await;
    eprintln!("applied traffic group {}", options.name);
    ensure_controller_token(&client, options).await
}

fn traffic_group(options: &Options) -> Result<Value> {
    let mut spec: Map<String, Value> = serde_json::from_str(&options.traffic_group)?;
    let mut addresses = BTreeSet::new();
    for text in &options.addresses {
        addresses.extend(parse_range(text).map_err(|why| anyhow!("addresses: {text}: {why}"))?);
    }
    spec.insert("addresses".into(), addresses.iter().map(|it| json!({"address": it})).collect());
    let description = "Managed by the Helm chart, which overwrites edits";
    Ok(json!({"name": options.name, "description": description, "spec": spec}))
}

/// Lists the invalid fields, which an error's own message only counts.
fn describe(error: &ClientError) -> String {
    let fields = error.problem().into_iter().flat_map(|it| &it.errors);
    let fields = fields.map(|it| format!("{} {}", it.pointer, it.message));
    fields.reduce(|all, next| format!("{all}; {next}")).unwrap_or_else(|| error.summary())
}

async fn ensure_controller_token(client: &Client, options: &Options) -> Result<()> {
    let mut secret = Secret::read(&options.token_secret).await?;
    let prefix = client.find::<TokenSpec>(&options.name).await?.and_then(|it| it.spec.prefix);
    if secret.find(TOKEN).zip(prefix).is_some_and(|(token, prefix)| token.starts_with(&prefix)) {
        return Ok(());
    }
    let spec = json!({"role": "editor", "scope": [format!("{CONTROLLER}={}", options.name)]});
    issue(client, &options.name, &spec, &mut secret).await
}

/// Creates a token that never expires, and stores it. It replaces one whose value was lost.
async fn issue(client: &Client, name: &str, spec: &Value, secret: &mut Secret) -> Result<()> {
    let (draft, write) =
        (Draft::new(name, serde_json::from_value(spec.clone())?), WriteOptions::new());
    if client.find::<TokenSpec>(name).await?.is_some() {
        client.delete(Kind::Token, name, &write).await?;
    }
    let created = client.create_token(&draft, &write).await;
    let created = created.with_context(|| format!("cannot create token {name}"))?;
    eprintln!("created token {name}");
    secret.set(TOKEN, &created.value.secret).await
}
