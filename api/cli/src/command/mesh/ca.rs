//! `ballastctl mesh ca`: shows and rotates the mesh's CA.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use ballast_client::Client;
use ballast_model::mesh::{MeshCaRequest, MeshCaRotation, MeshCaStep, MeshStatus};
use ballast_model::pem;
use clap::Subcommand;

use crate::command::Context;
use crate::command::unconfirmed::with_retries;
use crate::failure::Failure;
use crate::output::note;
use crate::text::{safe, utc};

#[derive(Debug, Subcommand)]
pub(crate) enum Ca {
    /// Show the CA, and what a rotation is waiting for
    Status,
    /// Replace the CA with a generated one or your own, and wait until all running workloads use it
    Rotate {
        /// PEM file with your own CA's certificate, usually an intermediate CA
        #[arg(long, value_name = "FILE")]
        certificate: Option<PathBuf>,
        /// PEM file with its private key [default: the certificate's file]
        #[arg(long, value_name = "FILE", requires = "certificate")]
        key: Option<PathBuf>,
        /// Allow a generated CA to replace your own
        #[arg(long, conflicts_with = "certificate")]
        generate: bool,
        /// How long to wait, in seconds; the rotation continues afterward
        #[arg(long, value_name = "SECONDS", default_value_t = 60)]
        wait_timeout_s: u32,
    },
    /// Stop trusting the old CA
    Finish {
        /// Finish even if stopped workloads or tokens still need the old CA. Revokes those workloads
        #[arg(long)]
        force: bool,
    },
    /// Delete the new CA and the enrollment tokens created since, if it has not issued workload certificates yet
    Cancel,
}

impl Ca {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let mut is_late = false;
        match self {
            Self::Status => {}
            Self::Rotate { certificate, key, generate, wait_timeout_s } => {
                let [certificate_pem, private_key_pem] =
                    [certificate, key].map(|it| it.as_deref().map(read));
                let request = MeshCaRequest {
                    certificate_pem: certificate_pem.transpose()?,
                    private_key_pem: private_key_pem.transpose()?,
                    generate,
                };
                client.rotate_mesh_ca(&request).await?;
                is_late =
                    !has_switched_within(&client, wait_timeout_s).await? && wait_timeout_s > 0;
            }
            Self::Finish { force } => {
                let rotation = client.mesh_status().await?.ca_rotation;
                client.finish_mesh_ca_rotation(force).await?;
                for workload in rotation.iter().flat_map(|it| &it.stopped_workloads) {
                    note(&format!("revoked {}; it needs a new token", safe(workload)));
                }
                if rotation.is_some() {
                    note(
                        "note: take a new backup; an earlier one would bring back the old CA in a new cluster",
                    );
                }
            }
            Self::Cancel => {
                let was_rotating = client.mesh_status().await?.ca_rotation.is_some();
                client.cancel_mesh_ca_rotation().await?;
                if was_rotating {
                    note(
                        "note: enrollment tokens that were created during the rotation are deleted too",
                    );
                }
            }
        }
        let status = client.mesh_status().await?;
        match context.output.is_json() {
            true => context.output.json(&serde_json::json!({
                "ca_pem": status.ca_pem,
                "ca_subject": status.ca_subject,
                "ca_fingerprint": status.ca_fingerprint,
                "ca_expires_at_ms": status.ca_expires_at_ms,
                "ca_rotation": status.ca_rotation,
            }))?,
            false => context.output.print(&render(&status))?,
        }
        match is_late {
            true => Err(Failure::Unfinished(
                "the rotation is still waiting, and continues automatically".to_owned(),
            )),
            false => Ok(()),
        }
    }
}

fn read(file: &Path) -> Result<String, Failure> {
    let bytes = std::fs::read(file).map_err(|source| Failure::unreadable(file, &source))?;
    Ok(pem::text_of(&bytes).into_owned())
}

async fn has_switched_within(client: &Client, timeout_s: u32) -> Result<bool, Failure> {
    let deadline = Instant::now() + Duration::from_secs(timeout_s.into());
    let mut shown = String::new();
    while Instant::now() < deadline {
        let rotation = with_retries(async || client.mesh_status().await).await?.ca_rotation;
        let Some(rotation) = rotation.filter(|it| it.step != MeshCaStep::Switched) else {
            return Ok(true);
        };
        let count = rotation.waiting_nodes.len() + rotation.waiting_workloads.len();
        let progress = format!("{} (nodes and workloads left: {count})", step(&rotation));
        if progress != shown {
            note(&progress);
        }
        shown = progress;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(false)
}

fn step(rotation: &MeshCaRotation) -> &'static str {
    match rotation.step {
        MeshCaStep::Distributing => "step 1 of 3, distributing the new CA",
        MeshCaStep::Reissuing => "step 2 of 3, issuing new certificates",
        MeshCaStep::Switched => {
            "ready to finish, because everything that is running uses the new CA"
        }
    }
}

fn render(status: &MeshStatus) -> String {
    if status.trust_domain.is_none() {
        return "The cluster has no mesh.".to_owned();
    }
    let mut lines = vec![
        format!("CA subject:     {}", safe(&status.ca_subject)),
        format!("CA fingerprint: {}", status.ca_fingerprint),
        format!("Expires:        {}", utc(status.ca_expires_at_ms)),
    ];
    if let Some(rotation) = &status.ca_rotation {
        lines.push(format!("Old CA:         {}", rotation.old_ca_fingerprint));
        lines.push(format!("Rotation:       {}", step(rotation)));
        let lists = [
            (
                &rotation.waiting_nodes,
                "Waiting for these nodes; start them, or remove those that are gone:",
            ),
            (
                &rotation.waiting_workloads,
                "Waiting for these workloads; their sidecars must be connected and up to date. Revoke any that no longer exist:",
            ),
            (
                &rotation.stopped_workloads,
                "These workloads are stopped; start or revoke them, or they will need a new token:",
            ),
            (
                &rotation.pinned_workloads,
                "Change --ca-fingerprint of these workloads to the new fingerprint:",
            ),
            (
                &rotation.old_tokens,
                "These tokens name the old CA; replace them where they are used, and delete them:",
            ),
        ];
        for (names, advice) in lists.into_iter().filter(|it| !it.0.is_empty()) {
            lines.extend([String::new(), advice.to_owned()]);
            lines.extend(names.iter().map(|it| format!("  {it}")));
        }
        if rotation.step == MeshCaStep::Switched {
            lines.extend([
                String::new(),
                "Take a new backup now, and another after you have ended the old CA's trust with: ballastctl mesh ca finish".to_owned(),
            ]);
        }
    }
    lines.iter().map(|line| format!("{}\n", safe(line))).collect()
}
