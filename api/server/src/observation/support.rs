//! The support bundle: troubleshooting data from all nodes, with secrets removed.
//!
//! An unresponsive node is listed as missing and does not block the bundle.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::{Method, StatusCode, header};
use axum::response::IntoResponse;
use ballast_clock::{now_ms, now_s};
use ballast_model::{Role, Snapshot};
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::base::failure::{Answer, Failure, chain};
use crate::context::accesses;
use crate::context::app::App;
use crate::context::call::Call;
use crate::context::route::{Access, Route};
use crate::peers::protocol::FACTS;
use crate::status::gather;

pub(crate) mod machine;
mod redact;

use machine::NodeFacts;
use redact::Scrubber;

/// Timeout for a request to another node.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum total size of the files before compression, in bytes.
const BUNDLE_MAX_BYTES: usize = 128 * 1024 * 1024;

/// Returns the route for support bundles.
pub(crate) fn route() -> Route {
    let admin = Access::AtLeast(Role::Admin);
    Route::new(Method::GET, "/api/v1/support-bundle", admin, async |call| bundle(&call).await)
        .in_turns(|app| &app.plans)
        .described(
            "read_support_bundle",
            "Downloads a support bundle: the status, metrics, events and host details of all \
             nodes, and the configuration without secrets",
        )
        .answers_with(
            "200",
            "A .tar.gz archive",
            Some(("application/gzip", json!({ "type": "string" }))),
        )
}

/// The collected data, before redaction.
struct Gathered {
    snapshot: Arc<Snapshot>,
    status: Value,
    events: Value,
    nodes: Vec<(String, NodeFacts)>,
    /// Messages that describe what could not be collected.
    missing: Vec<String>,
    took_ms: Value,
}

async fn bundle(call: &Call) -> Answer {
    let gathered = gather_all(&call.app).await?;
    let packed = tokio::task::spawn_blocking(move || pack(files(gathered)));
    let bytes = packed.await.map_err(Failure::internal)?.map_err(Failure::internal)?;
    accesses::downloaded(call, accesses::SUPPORT_BUNDLE).await;
    let headers = [
        (header::CONTENT_TYPE, "application/gzip"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"ballast-support.tar.gz\""),
    ];
    Ok((StatusCode::OK, headers, bytes).into_response())
}

async fn gather_all(app: &Arc<App>) -> Answer<Gathered> {
    let snapshot = app.snapshot();
    let begun = Instant::now();
    let status = gather(app).await;
    let status_ms = elapsed_ms(begun);
    let asked = snapshot.state.config.nodes.iter().map(|node| async {
        let begun = Instant::now();
        let id = node.spec.node_id;
        let facts = if id == app.store.node_id() {
            Ok(machine::facts(Arc::clone(&app.node)).await)
        } else {
            app.store.peers().call::<(), NodeFacts>(id, FACTS, &(), PEER_TIMEOUT).await
        };
        (node.name.clone(), facts, elapsed_ms(begun))
    });
    let (mut nodes, mut missing) = (Vec::new(), Vec::new());
    let mut took_ms = json!({ "status": status_ms });
    for (name, facts, node_ms) in join_all(asked).await {
        took_ms[format!("node {name}")] = node_ms.into();
        match facts {
            Ok(facts) => nodes.push((name, facts)),
            Err(error) => {
                missing.push(format!("cannot collect data from node {name}: {}", chain(&error)));
            }
        }
    }
    Ok(Gathered {
        status: serde_json::to_value(&status).map_err(Failure::internal)?,
        events: serde_json::to_value(app.events.latest()).map_err(Failure::internal)?,
        snapshot,
        nodes,
        missing,
        took_ms,
    })
}

fn elapsed_ms(begun: Instant) -> u64 {
    u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// Returns the redacted files of the bundle, in archive order.
fn files(gathered: Gathered) -> Vec<(String, String)> {
    let Gathered { snapshot, mut status, mut events, nodes, mut missing, took_ms } = gathered;
    let (configuration, hidden) = redact::configuration(&snapshot.state.config);
    let scrubber = Scrubber::new(&hidden);
    let mut files = vec![("configuration.json".to_owned(), pretty(&configuration))];
    if let Some(scrubber) = &scrubber {
        scrubber.document(&mut status);
        scrubber.document(&mut events);
        files.push(("status.json".to_owned(), pretty(&status)));
        files.push(("events.json".to_owned(), pretty(&events)));
        missing = missing.iter().map(|why| scrubber.log(why)).collect();
        for (node, facts) in nodes {
            for (name, text) in facts.files {
                let text = match name.as_str() {
                    machine::LOG => scrubber.log(&text),
                    _ => scrubber.text(&text),
                };
                files.push((format!("nodes/{node}/{name}"), text));
            }
        }
    } else {
        let why = "status, events and node data are omitted: the configuration contains too many potential secrets to redact";
        missing = vec![why.to_owned()];
    }
    let mut total_bytes = 0;
    files.retain(|(name, text)| {
        total_bytes += text.len();
        let fits = total_bytes <= BUNDLE_MAX_BYTES;
        if !fits {
            missing.push(format!("{name} is omitted: the bundle would exceed its size limit"));
        }
        fits
    });
    let about = json!({
        "cluster_uid": snapshot.state.cluster.uid,
        "index": snapshot.index,
        "made_at_ms": now_ms(),
        "missing": missing,
        "took_ms": took_ms,
        "version": env!("CARGO_PKG_VERSION"),
    });
    files.insert(0, ("about.json".to_owned(), pretty(&about)));
    files
}

fn pretty(document: &Value) -> String {
    format!("{document:#}\n")
}

fn pack(files: Vec<(String, String)>) -> std::io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    let made_at_s = u64::try_from(now_s()).unwrap_or_default();
    let mut seen = BTreeSet::new();
    for (name, text) in files {
        // File names come from other nodes, which may run a newer version. Skip unsafe or duplicate names.
        let is_plain = |part: &str| !part.is_empty() && !part.starts_with('.');
        if !name.split('/').all(is_plain) || !seen.insert(name.clone()) {
            continue;
        }
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(made_at_s);
        archive.append_data(&mut header, format!("ballast-support/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish()
}
