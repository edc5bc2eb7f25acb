//! `ballastctl mesh`: the services of the mesh, their workloads, and who may call them.

mod ca;
pub(super) mod render;

use std::time::Duration;

use ballast_client::{Client, WriteOptions};
use ballast_model::mesh::{MeshExplainRequest, MeshTokenRequest, WorkloadState, WorkloadStatus};
use ballast_model::{MeshAllowRule, MeshServiceSpec};
use clap::{Args, Subcommand};
use serde_json::json;

use super::{Context, print_written};
use crate::failure::Failure;
use crate::output;
use crate::text::{safe, utc};

/// How long a workload must be idle, in seconds. Sidecars report every 2 s, so this includes a report from after the drain.
const IDLE_S: u32 = 4;

/// Inspect the service mesh, allow calls, and manage workloads (see also: get mesh-services)
#[derive(Debug, Subcommand)]
pub(crate) enum Mesh {
    /// Show the services and the traffic between them
    Status,
    /// List workloads
    Workloads {
        /// Only those of this service
        service: Option<String>,
    },
    /// List the calls of the last hour that no rule allows
    Denied,
    /// Add a rule that allows calls to a service
    Allow(Allow),
    /// Show whether a call would be allowed, and why
    Explain(Explain),
    /// Manage enrollment tokens for sidecars
    #[command(subcommand)]
    Token(Token),
    /// Show and rotate the mesh's CA
    #[command(subcommand)]
    Ca(ca::Ca),
    /// Stop sending new calls to a workload
    Drain {
        #[command(flatten)]
        workload: Workload,
        /// Drain it even if it is the last healthy workload in its pool
        #[arg(long)]
        force: bool,
        /// Wait until it has no calls in flight
        #[arg(long)]
        wait: bool,
        /// Timeout for --wait, in seconds
        #[arg(long, value_name = "SECONDS", default_value_t = 300, requires = "wait")]
        wait_timeout_s: u32,
    },
    /// End the drain of a workload
    Enable(Workload),
    /// Permanently cut a workload off from the mesh, and delete the token that it enrolled with
    Revoke(Workload),
}

#[derive(Debug, Args)]
pub(crate) struct Allow {
    /// Name of the called service
    service: String,
    /// Calling service; `ingress` for virtual servers, `site/NAME` for one site, or `*` for every service
    #[arg(long, value_name = "SERVICE")]
    from: String,
    /// Allow only this HTTP method; can be repeated
    #[arg(long = "method", value_name = "METHOD")]
    methods: Vec<String>,
    /// Allow only this path and those below it; can be repeated
    #[arg(long = "path-prefix", value_name = "PATH")]
    path_prefixes: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Explain {
    /// Name of the called service
    service: String,
    /// Calling service, `ingress` for virtual servers, or `site/NAME`
    #[arg(long, value_name = "SERVICE")]
    from: String,
    /// HTTP method [default: GET]
    #[arg(long)]
    method: Option<String>,
    /// Path [default: /]
    #[arg(long)]
    path: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Workload {
    /// Name of the mesh service
    service: String,
    /// Name of the workload
    workload: String,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Token {
    /// Create a token; it is shown only once
    Create {
        /// Name of the mesh service
        service: String,
        /// How long sidecars can enroll with it, in seconds (10 to 31536000)
        #[arg(long, value_name = "SECONDS", default_value_t = MeshTokenRequest::default().valid_s)]
        valid_s: u64,
        /// Let only one sidecar enroll with it
        #[arg(long)]
        single_use: bool,
    },
    /// List the unexpired tokens of a service
    List {
        /// Name of the mesh service
        service: String,
    },
    /// Delete a token; workloads that have enrolled with it are not affected
    Delete {
        /// Name of the mesh service
        service: String,
        /// ID of the token
        id: String,
    },
}

impl Mesh {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        match self {
            Self::Status => {
                let status = client.mesh_status().await?;
                if output.is_json() {
                    return output.json(&status);
                }
                let problems = super::bgp::problems(&client.status().await?, &["mesh_"]);
                output.print(&(render::status(&status, output.colours()) + &problems))
            }
            Self::Workloads { service } => {
                let mut workloads = client.mesh_status().await?.workloads;
                if let Some(name) = &service {
                    let owner = client.get::<MeshServiceSpec>(name).await?.spec.port_of;
                    workloads.retain(|it| it.service == *owner.as_ref().unwrap_or(name));
                    for it in workloads.iter_mut().filter(|it| {
                        owner.is_some() && it.state == WorkloadState::Healthy && !it.ports.contains(name)
                    }) {
                        it.state = WorkloadState::Unhealthy;
                        it.health_reason.get_or_insert(format!("its sidecar has no --port for {name}"));
                    }
                }
                match output.is_json() {
                    true => output.json(&workloads),
                    false => output.print(&render::workloads(&workloads).render(output.colours())),
                }
            }
            Self::Denied => match client.mesh_status().await?.denied {
                denied if output.is_json() => output.json(&denied),
                denied if denied.is_empty() => {
                    output.print("No calls of the last hour lack a rule. A node forgets them when it is restarted or upgraded.")
                }
                denied => output.print(&render::denied(&denied).render(output.colours())),
            },
            Self::Allow(command) => command.run(context).await,
            Self::Explain(Explain { service, from, method, path }) => {
                let request = MeshExplainRequest { from, method, path };
                let explanation = client.explain_mesh_call(&service, &request).await?;
                match output.is_json() {
                    true => output.json(&explanation),
                    false => output.print(&render::explanation(&request.from, &explanation)),
                }
            }
            Self::Ca(command) => command.run(context).await,
            Self::Token(command) => command.run(context).await,
            Self::Drain { workload, force, wait, wait_timeout_s } => {
                let drained =
                    client.drain_workload(&workload.service, &workload.workload, force).await;
                drained.map_err(|error| {
                    let local = "to drain a workload without a quorum, run `ballastd sidecar-drain` on its machine";
                    Failure::from(error).with_hint("not_able", "add --force").with_hint("no_quorum", local)
                })?;
                workload.warn_of_disconnected_callers(&client).await?;
                if wait {
                    workload.wait_until_idle(&client, wait_timeout_s).await?;
                }
                workload.report(context, "drained")
            }
            Self::Enable(workload) => {
                client.enable_workload(&workload.service, &workload.workload).await?;
                workload.note_obstacle(&client).await;
                workload.report(context, "enabled")
            }
            Self::Revoke(workload) => {
                client.revoke_workload(&workload.service, &workload.workload).await?;
                warn_of_disconnected_sidecars(&client).await?;
                workload.warn_of_tokens(&client).await;
                workload.report(context, "revoked")
            }
        }
    }
}

/// A sidecar that has lost the cluster keeps accepting the certificate of a revoked workload.
async fn warn_of_disconnected_sidecars(client: &Client) -> Result<(), Failure> {
    for it in client.mesh_status().await?.workloads.iter().filter(|it| is_disconnected(it)) {
        output::note(&safe(&format!(
            "warning: {}/{} is not connected to the cluster; if it is running, it still trusts this workload",
            it.service, it.name
        )));
    }
    Ok(())
}

fn is_disconnected(workload: &WorkloadStatus) -> bool {
    // One that has stopped in order has no health reason.
    workload.node.is_none() && (workload.state.is_running() || workload.health_reason.is_some())
}

impl Workload {
    /// A sidecar that has lost the cluster keeps calling the workloads that it knows.
    async fn warn_of_disconnected_callers(&self, client: &Client) -> Result<(), Failure> {
        let status = client.mesh_status().await?;
        let is_caller =
            |name: &str| status.edges.iter().any(|it| it.from == name && it.to == self.service);
        let disconnected = status.workloads.iter().filter(|it| is_disconnected(it) && !it.drained);
        for caller in disconnected.filter(|it| is_caller(&it.service)) {
            output::note(&safe(&format!(
                "warning: {}/{} is not connected to the cluster; if it is running, it may still call this workload",
                caller.service, caller.name
            )));
        }
        Ok(())
    }

    /// A revoked machine can enroll again with any valid token that it has.
    async fn warn_of_tokens(&self, client: &Client) {
        let tokens = client.mesh_tokens(&self.service).await.unwrap_or_default();
        let ids: Vec<_> = tokens.iter().map(|it| it.id.as_str()).collect();
        if !ids.is_empty() {
            output::note(&safe(&format!(
                "warning: the machine can enroll again if it has another token of {}; delete those with `ballastctl mesh token delete`: {}",
                self.service,
                ids.join(", ")
            )));
        }
    }

    /// Says why an enabled workload still gets no calls.
    async fn note_obstacle(&self, client: &Client) {
        let workloads = client.mesh_status().await.unwrap_or_default().workloads;
        let found =
            workloads.into_iter().find(|it| it.service == self.service && it.name == self.workload);
        if let Some(it) = found.filter(|it| it.state != WorkloadState::Healthy || it.drained) {
            let reason = it.health_reason.map(|it| format!(": {it}")).unwrap_or_default();
            let state = if it.state == WorkloadState::Healthy {
                "being checked"
            } else {
                it.state.as_str()
            };
            output::note(&safe(&format!("note: it gets no calls while it is {state}{reason}")));
        }
    }

    async fn wait_until_idle(&self, client: &Client, timeout_s: u32) -> Result<(), Failure> {
        let (mut idle_s, mut shown) = (0, None);
        for waited_s in 0..timeout_s.saturating_add(IDLE_S) {
            // The extra time is only for confirming that it stays idle.
            if waited_s >= timeout_s.max(1) && idle_s == 0 {
                break;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
            let workloads = client.mesh_status().await?.workloads;
            let found =
                workloads.iter().find(|it| it.service == self.service && it.name == self.workload);
            let count = found
                .filter(|it| it.state.is_running() || it.node.is_some())
                .map_or(Some(0), |it| it.in_flight_count);
            idle_s = if count == Some(0) { idle_s + 1 } else { 0 };
            if idle_s == IDLE_S {
                return Ok(());
            }
            if shown.replace(count) != Some(count) {
                output::note(&count.map_or("waiting for the sidecar to report".to_owned(), |it| {
                    format!("calls in flight: {it}")
                }));
            }
        }
        Err(Failure::Unfinished(format!(
            "the workload is drained, but was not idle within {timeout_s} s"
        )))
    }

    fn report(&self, context: &Context, outcome: &str) -> Result<(), Failure> {
        let Self { service, workload } = self;
        match context.output.is_json() {
            true => context
                .output
                .json(&json!({ "service": service, "workload": workload, "outcome": outcome })),
            false => {
                context.output.print(&safe(&format!("workload {workload} of {service} {outcome}")))
            }
        }
    }
}

impl Allow {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let service = client.get_fresh::<MeshServiceSpec>(&self.service).await?;
        let methods = self.methods.iter().map(|it| it.to_ascii_uppercase()).collect();
        let (rule, mut rules) =
            (MeshAllowRule::new(&self.from, methods, self.path_prefixes), service.spec.allow);
        if !rules.contains(&rule) {
            rules.push(rule);
        }
        let options = WriteOptions::new().if_revision(service.revision);
        let written = client
            .patch_value(
                ballast_model::Kind::MeshService,
                &self.service,
                &json!({ "spec": { "allow": rules } }),
                &options,
            )
            .await?;
        print_written(
            context.output,
            &written,
            &format!("{} allows these calls from {}", self.service, self.from),
        )
    }
}

impl Token {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        match self {
            Self::Create { service, valid_s, single_use } => {
                let created = client
                    .create_mesh_token(&service, &MeshTokenRequest { valid_s, single_use })
                    .await?;
                if output.is_json() {
                    return output.json(&created);
                }
                output::note(&format!(
                    "Created token {} for {}, valid until {}. Save it for `ballastd sidecar --token-file`; it will not be \
                     shown again.",
                    safe(&created.id),
                    safe(&service),
                    utc(created.expires_at_ms)
                ));
                output.print(&safe(&created.token.unwrap_or_default()))
            }
            Self::List { service } => match client.mesh_tokens(&service).await? {
                tokens if output.is_json() => output.json(&tokens),
                tokens => output.print(&render::tokens(&tokens).render(output.colours())),
            },
            Self::Delete { service, id } => {
                client.delete_mesh_token(&service, &id).await?;
                match output.is_json() {
                    true => {
                        output.json(&json!({ "service": service, "id": id, "outcome": "deleted" }))
                    }
                    false => output.print(&safe(&format!("token {id} of {service} deleted"))),
                }
            }
        }
    }
}
