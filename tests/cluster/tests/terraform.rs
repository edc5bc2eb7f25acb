//! Tests the manual's Terraform configuration against a real node.
//!
//! The test emulates the Terraform provider. It sends the same requests in the same order, and detects drift the same
//! way: it compares only the declared fields, and compares lists element by element if they have the same length.

use anyhow::{Context as _, Result, ensure};
use ballast_client::{Client, Method, Request};
use ballast_model::{AdminState, PoolSpec, Resource};
use ballast_test_support::{Cluster, Lab, TestCa};
use hcl::eval::{Context, Evaluate};
use serde_json::{Map, Value, json};

const CONFIGURATION: &str = include_str!("../../../docs/examples/terraform/main.tf");
/// The path of the API in the provider's `base_url`.
const API: &str = "/api/v1";

/// A `restful_resource`.
#[derive(Clone, Debug)]
struct Declared {
    path: String,
    body: Value,
    /// `ephemeral_body`, which is sent but not stored in the Terraform state.
    secrets: Value,
}

/// Evaluates the configuration as Terraform does. A resource can refer to those declared above it.
fn read(variables: &Value) -> Result<Vec<Declared>> {
    let mut context = Context::new();
    context.declare_var("var", hcl::to_value(variables)?);
    let (mut all, mut known) = (Vec::new(), Map::new());
    for block in hcl::parse(CONFIGURATION)?.into_blocks() {
        let settings =
            || -> Result<Value> { Ok(hcl::from_body(block.body().evaluate(&context)?)?) };
        match block.identifier() {
            "provider" => {
                let settings = settings()?;
                let url = settings["base_url"].as_str().context("a base_url")?;
                ensure!(url.ends_with(API) && settings["create_method"] == "PUT", "{settings}");
            }
            "resource" => {
                let settings = settings()?;
                let name = block.labels().last().context("a resource has a name")?.as_str();
                all.push(Declared {
                    path: settings["path"].as_str().context("a path")?.to_owned(),
                    body: settings["body"].clone(),
                    secrets: settings["ephemeral_body"].clone(),
                });
                known.insert(name.to_owned(), settings);
                context.declare_var("restful_resource", hcl::to_value(&known)?);
            }
            _ => {}
        }
    }
    Ok(all)
}

/// Reduces an API response to the declared fields.
fn declared_fields(declared: &Value, answer: &Value) -> Value {
    match (declared, answer) {
        (Value::Object(declared), Value::Object(answer)) => {
            let field = |(name, value): (&String, &Value)| {
                (
                    name.clone(),
                    answer.get(name).map_or(Value::Null, |it| declared_fields(value, it)),
                )
            };
            declared.iter().map(field).collect()
        }
        (Value::Array(declared), Value::Array(answer)) if declared.len() == answer.len() => {
            declared.iter().zip(answer).map(|(value, it)| declared_fields(value, it)).collect()
        }
        _ => answer.clone(),
    }
}

/// Merges objects as in RFC 7396, which is how `ephemeral_body` is merged into the request body.
fn merge(target: &mut Value, more: &Value) {
    for (name, value) in more.as_object().into_iter().flatten() {
        match value {
            Value::Object(_) => merge(&mut target[name], value),
            _ => target[name] = value.clone(),
        }
    }
}

fn request(method: Method, path: &str) -> Request {
    Request::api(method, path.trim_start_matches('/').split('/'))
}

impl Declared {
    /// Reads the resource. Returns `None` if it does not exist.
    async fn found(&self, client: &Client) -> Result<Option<Value>> {
        match client.send(&request(Method::GET, &self.path)).await {
            Ok(answer) => Ok(Some(answer.json()?)),
            Err(error) if error.status() == Some(404) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Whether a plan would change nothing.
    async fn is_as_declared(&self, client: &Client) -> Result<bool> {
        let found = self.found(client).await?;
        Ok(found.is_some_and(|found| declared_fields(&self.body, &found) == self.body))
    }

    /// Creates or updates it, reads it again, and returns its revision.
    async fn put(&self, client: &Client, with_secrets: bool) -> Result<u64> {
        let mut body = self.body.clone();
        if with_secrets {
            merge(&mut body, &self.secrets);
        }
        client.send(&request(Method::PUT, &self.path).json(&body)?).await?;
        ensure!(self.is_as_declared(client).await?, "{} differs once it is applied", self.path);
        let found = self.found(client).await?.context("it was just written")?;
        found["revision"].as_u64().context("a revision")
    }

    async fn delete(&self, client: &Client) -> Result<()> {
        client.send(&request(Method::DELETE, &self.path)).await?;
        ensure!(self.found(client).await?.is_none(), "{} is still there", self.path);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_documented_configuration_is_applied_without_drift_and_destroyed() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::one_node(&lab).await?;
    let client = cluster.client();
    let certificate = TestCa::new()?.issue(&["shop.example"])?;
    let variables = json!({
        "token": "", "certificate": certificate.chain_pem, "private_key": certificate.key_pem });
    let mut all = read(&variables)?;
    // Port 443 may be in use on the test machine.
    all[2].body["spec"]["ports"] = json!([cluster.nodes[0].host().free_port()?]);
    let [pool, certificate, server] = &all[..] else { anyhow::bail!("not three: {all:?}") };

    for declared in &all {
        ensure!(declared.found(client).await?.is_none(), "{} is there already", declared.path);
        declared.put(client, true).await?;
    }
    for declared in &all {
        ensure!(declared.is_as_declared(client).await?, "{} drifts by itself", declared.path);
    }

    // Disabling a member is not drift, and an update leaves the member disabled.
    let member = format!("{}/members/10.0.0.21:8080/disable", pool.path);
    client.send(&request(Method::POST, &member)).await?;
    ensure!(pool.is_as_declared(client).await?, "a disabled member is drift");
    let mut larger = pool.clone();
    let members = larger.body["spec"]["members"].as_array_mut().context("members")?;
    members.push(json!({ "address": "10.0.0.23", "port": 8080 }));
    ensure!(!larger.is_as_declared(client).await?, "a new member is no change");
    larger.put(client, true).await?;
    let stored: Resource<PoolSpec> =
        serde_json::from_value(larger.found(client).await?.context("the pool")?)?;
    ensure!(stored.spec.members[0].admin_state == AdminState::Disabled, "{stored:?}");

    // Changes by others are drift, and applying reverts them. Secrets are only sent when they change.
    ensure!(!pool.is_as_declared(client).await?, "one member more is no drift");
    pool.put(client, false).await?;
    certificate.put(client, false).await?;
    server.delete(client).await?;
    ensure!(!server.is_as_declared(client).await?, "what was deleted is no drift");
    let revision = server.put(client, true).await?;

    // After an import, the provider's state has every field. It sends only the declared ones, which changes nothing.
    ensure!(server.put(client, false).await? == revision, "the same again is a change");
    for declared in all.iter().rev() {
        declared.delete(client).await?;
    }
    Ok(())
}
