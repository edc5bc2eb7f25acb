//! Every API response conforms to the OpenAPI document, and none is a server error.
//!
//! schemathesis generates both valid and invalid requests from that document.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::{Method, Request};
use ballast_test_support::{Cluster, Lab, process, programs};
use serde_json::Value;

const LIMIT: Duration = Duration::from_secs(280);
/// Number of requests generated for each operation.
const REQUEST_COUNT: &str = "5";
const CHECKS: &str = "not_a_server_error,status_code_conformance,content_type_conformance,\
                      response_headers_conformance,response_schema_conformance";
/// Streaming endpoints, whose responses continue until the client disconnects.
const STREAMS: [&str; 2] = ["/api/v1/events", "/api/v1/tail"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_response_conforms_to_the_openapi_document() -> Result<()> {
    // Members and key providers get random addresses. The lab's namespaces keep traffic from reaching them.
    let lab = Lab::namespaces()?;
    let cluster = Cluster::one_node(&lab).await?;
    let client = cluster.client();
    let answer = client.send(&Request::api(Method::GET, ["openapi.json"])).await?;
    let mut document: Value = answer.json()?;
    remove_wait_parameter(&mut document);
    let folder = cluster.operator().dir()?;
    let file = folder.join("openapi.json");
    std::fs::write(&file, serde_json::to_vec(&document)?)?;
    let bearer = client.bearer().context("the administrator is signed in")?;

    let program = programs::find("schemathesis").context("`cargo xtask setup` installs it")?;
    let mut command = cluster.operator().command(program);
    command.arg("run").arg(&file).current_dir(&folder);
    command.args(["--url", &format!("https://{}", cluster.nodes[0].api())]);
    command.args(["--header", &format!("Authorization: Bearer {bearer}"), "--tls-verify", "false"]);
    // The other phases test every boundary of every field, which takes many minutes.
    command.args(["--phases", "fuzzing", "--max-examples", REQUEST_COUNT]);
    command.args(["--checks", CHECKS, "--warnings", "off", "--no-color", "--no-shrink"]);
    command.args(["--generation-deterministic", "--suppress-health-check", "all"]);
    command.args(["--request-timeout", "30"]);
    for path in STREAMS {
        command.args(["--exclude-path", path]);
    }
    // The session and the CA that this client trusts must stay valid until the end.
    for operation in ["log_out", "change_cluster_keys"] {
        command.args(["--exclude-operation-id", operation]);
    }
    process::run(command, LIMIT).await?;
    let log = cluster.nodes[0].log();
    ensure!(!log.contains("panicked"), "the node panicked:\n{log}");
    client.ready().await.context("it does not serve any more")
}

/// Removes the `wait` parameter, because a write would wait for generated resources that may never be applied.
fn remove_wait_parameter(document: &mut Value) {
    let paths = document["paths"].as_object_mut().into_iter().flat_map(|paths| paths.values_mut());
    let operations = paths.filter_map(Value::as_object_mut).flat_map(|path| path.values_mut());
    let parameters = operations.filter_map(|operation| operation.get_mut("parameters"));
    for parameters in parameters.filter_map(Value::as_array_mut) {
        parameters.retain(|parameter| parameter["name"] != "wait");
    }
}
