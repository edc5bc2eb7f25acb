//! Polls Ballast: whether the token works, and what the nodes report about the controller's resources.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use ballast_client::{Client, Method, Request};
use ballast_kubernetes::{CONTROLLER, List, Problem, Problems, Settings};
use ballast_model::diagnostic::Severity;
use ballast_model::status::ClusterStatus;
use ballast_model::{Kind, PlanOptions, Role};
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::health;
use crate::nodes::Nodes;

/// Between these limits, polling takes at most a twentieth of the time.
const INTERVAL_MIN: Duration = Duration::from_secs(3);
const INTERVAL_MAX: Duration = Duration::from_secs(30);

#[derive(Clone, Default, PartialEq)]
pub(crate) struct Observed {
    /// Of Ballast's configuration.
    pub(crate) index: u64,
    pub(crate) problems: Problems,
}

/// The error says why Ballast cannot be used.
pub(crate) type Observation = Result<Observed, String>;

pub(crate) async fn run(
    mut nodes: Nodes,
    settings: &Settings,
    health: &health::Shared,
    results: watch::Sender<Observation>,
) -> ! {
    let mut last_duration = Duration::ZERO;
    loop {
        let (started, before) = (Instant::now(), results.borrow().clone().unwrap_or_default());
        let result = observe(&mut nodes, settings, &before.problems)
            .await
            .map_err(|error| error.to_string());
        let duration = if result.is_ok() { started.elapsed() } else { Duration::ZERO };
        // One slow poll means that a node has stalled, and its problems are then about to change.
        let usual = std::mem::replace(&mut last_duration, duration).min(duration);
        let pause = if result.is_ok() {
            (usual * 20).clamp(INTERVAL_MIN, INTERVAL_MAX)
        } else {
            crate::RETRY_INTERVAL
        };
        let is_usable = result.is_ok();
        health.send_modify(|it| {
            it.is_ballast_usable = is_usable;
            it.unusable_since = it.unusable_since.or(Some(started)).filter(|_| !is_usable);
        });
        results.send_if_modified(|it| std::mem::replace(it, result) != *it);
        let report = health.borrow().report().filter(|_| is_usable);
        if let Some(report) = report {
            let path = ["controllers", &settings.name, "report"];
            let send =
                async |it: &Client| it.send(&Request::api(Method::POST, path).json(&report)?).await;
            // Older nodes have no such route.
            if let Err(error) = nodes.call(send).await {
                tracing::debug!(%error, "cannot report the controller's state to Ballast");
            }
        }
        tokio::time::sleep(pause).await;
    }
}

async fn observe(nodes: &mut Nodes, settings: &Settings, before: &Problems) -> Result<Observed> {
    let (account, label) = (
        nodes.call(async |it| it.account().await).await?,
        format!("{CONTROLLER}={}", settings.name),
    );
    ensure!(
        account.role >= Role::Editor
            && (account.scope.is_empty() || account.scope.contains(&label)),
        "{} needs the role editor and the scope {label}",
        account.user
    );
    let status = nodes.call(async |it| it.status().await).await?;
    let mut problems = read(&status, before);
    problems.unrouted = unrouted(nodes, settings).await.unwrap_or_else(|_| before.unrouted.clone());
    Ok(Observed { index: status.index, problems })
}

fn read(status: &ClusterStatus, before: &Problems) -> Problems {
    let mut problems = Problems::default();
    let mut add = |key: (List, String), code: &str, message: String| {
        let is_outage = matches!(code, "not_listening" | "packets_not_forwarded" | "group_unowned");
        // Messages have counts and durations, and each new text would be a new event.
        let known = before.resources.get(&key).and_then(|it| it.get(code)).cloned();
        problems
            .resources
            .entry(key)
            .or_default()
            .entry(code.into())
            .or_insert(known.unwrap_or(Problem { is_outage, message }));
    };
    // The list of problems is limited in length, but this one is not.
    for node in &status.nodes {
        for listener in
            node.status.iter().flat_map(|it| &it.listeners).filter(|it| !it.listening && !it.http3)
        {
            let Some(error) = &listener.error else { continue };
            let message = format!(
                "Ballast node {} cannot listen on {}: {error}",
                node.name, listener.address
            );
            add((List::VirtualServers, listener.virtual_server.clone()), "not_listening", message);
        }
    }
    for diagnostic in status.diagnostics.iter().filter(|it| it.severity != Severity::Info) {
        let Some(subject) = &diagnostic.resource else { continue };
        let Some((_, list)) = crate::orphans::KINDS
            .into_iter()
            .find(|it| Some(it.0) == Kind::from_noun(&subject.kind))
        else {
            continue;
        };
        let message = match diagnostic.code.as_str() {
            // Kubernetes already shows a Service without ready pods.
            "virtual_server_unserved" | "site_unserved" | "pool_empty" | "pool_disabled" => {
                continue;
            }
            // The translation names the Secret that is at fault.
            "site_without_certificate" => continue,
            "group_unowned" => {
                "no Ballast node can hold the address; see `ballastctl status`".into()
            }
            _ => diagnostic.message.clone(),
        };
        add((list, subject.name.clone()), &diagnostic.code, message);
    }
    problems
}

/// A scoped token cannot read traffic groups, so this asks for the plan of a virtual server on each address.
async fn unrouted(nodes: &mut Nodes, settings: &Settings) -> Result<BTreeSet<IpAddr>> {
    let (prefix, addresses) = (format!("{}_probe", settings.name), &settings.addresses);
    let resource = |name: String, spec: Value| json!({"name": name, "labels": {CONTROLLER: settings.name}, "spec": spec});
    let servers = addresses.iter().enumerate().map(|(index, address)| {
        resource(
            format!("{prefix}{index}"),
            json!({"protocol": "udp", "addresses": [address], "ports": [9], "pool": prefix}),
        )
    });
    let declaration = json!({"pools": [resource(prefix.clone(), json!({"members": []}))], "virtual_servers": servers.collect::<Value>()});
    let plan = nodes.call(async |it| it.plan(&declaration, &PlanOptions::default()).await).await?;
    let warned = plan.diagnostics.iter().filter(|it| it.code == "address_not_assigned");
    Ok(warned
        .filter_map(|it| {
            addresses.get(it.resource.as_ref()?.name.strip_prefix(&prefix)?.parse::<usize>().ok()?)
        })
        .copied()
        .collect())
}
