//! Problems in the service mesh.

use super::Subject;
use super::phrase::some_of;
use crate::base::kind::Kind;

diagnoses! {
    /// A problem in the service mesh.
    #[non_exhaustive]
    MeshProblem {
        /// A service that others call has no healthy workload in a pool that receives calls.
        NoWorkload(Critical, "mesh_no_workload") { service: String, pool: String }
        about Subject::new(Kind::MeshService, service);
        says "calls to pool {pool} of mesh service {service} fail, because it has no healthy workload that is in service";
        /// A service denies calls from a caller that is configured to make them.
        CallsDenied(Critical, "mesh_calls_denied") { service: String, caller: String }
        about Subject::new(Kind::MeshService, service);
        says "mesh service {service} denies calls from {caller}; add an allow rule if they are intended";
        /// At least 10% of the calls from one service to another fail.
        CallsFailing(Critical, "mesh_calls_failing") { service: String, caller: String, error_percent: u32 }
        about Subject::new(Kind::MeshService, service);
        says "{error_percent}% of the calls from {caller} to mesh service {service} fail";
        /// A workload fails its health checks or its calls, is ejected by callers, or has died.
        WorkloadUnhealthy(Warning, "mesh_workload_unhealthy") { service: String, workload: String, reason: String }
        about Subject::new(Kind::MeshService, service);
        says "workload {workload} of mesh service {service} has a problem: {reason}";
        /// Only standby workloads of a pool are healthy.
        StandbyServing(Warning, "mesh_standby_serving") { service: String, pool: String }
        about Subject::new(Kind::MeshService, service);
        says "calls to pool {pool} of mesh service {service} go to a standby, because no other workload can take them";
        /// A standby of a TCP service still has connections, although other workloads take the new ones.
        StandbyConnected(Warning, "mesh_standby_connected") { service: String, workload: String, connection_count: u64 }
        about Subject::new(Kind::MeshService, service);
        says "standby {workload} of mesh service {service} still has open connections ({connection_count}), although new ones go \
            to other workloads; restart its sidecar to close them";
        /// Sidecars that may still be serving are not connected to the cluster.
        SidecarsDisconnected(Warning, "mesh_sidecars_disconnected") { service: String, workloads: Vec<String> }
        about Subject::new(Kind::MeshService, service);
        says "sidecars of mesh service {service} are not connected, so they get no changes, revocations or new \
            certificates: {workloads}";
        /// A sidecar cannot apply part of its configuration.
        SidecarFailed(Critical, "mesh_sidecar_failed") { service: String, workload: String, error: String }
        about Subject::new(Kind::MeshService, service);
        says "workload {workload} of mesh service {service} cannot apply its configuration: {error}";
        /// A sidecar could not be upgraded. The problem lasts until an upgrade succeeds, or the sidecar restarts.
        UpgradeFailed(Warning, "mesh_upgrade_failed") { service: String, workload: String, error: String }
        about Subject::new(Kind::MeshService, service);
        says "workload {workload} of mesh service {service} still runs its previous sidecar, because the upgrade failed: {error}";
        /// A rotation of the mesh's CA is in progress. `waiting` lists what still depends on the old CA.
        CaRotating(Warning, "mesh_ca_rotating") { mesh: String, waiting: Vec<String> }
        about Subject::new(Kind::Mesh, mesh);
        says "mesh {mesh} trusts two CAs until its rotation is finished: {next}",
            next = match waiting.is_empty() {
                true => phrase!("run `ballastctl mesh ca finish`"),
                false => phrase!("`ballastctl mesh ca status` shows why it waits for {waiting}", waiting = some_of(waiting)),
            };
        /// The certificate of the mesh's CA expires within 30 days, or has expired.
        CaExpiring(Warning, "mesh_ca_expiring") { mesh: String, left_days: u64, has_expired: bool }
        about Subject::new(Kind::Mesh, mesh);
        says "the CA of mesh {mesh} {when}; replace it with `ballastctl mesh ca rotate`",
            when = match (has_expired, left_days) {
                (true, _) => phrase!("has expired"),
                (false, 0) => phrase!("expires within a day"),
                (false, left_days) => phrase!("has {left_days} days of validity left", left_days),
            };
        /// A pool requires a PostgreSQL primary, and several of its workloads are primaries that get calls or have connections.
        SeveralPrimaries(Warning, "mesh_several_primaries") { service: String, workloads: Vec<String> }
        about Subject::new(Kind::MeshService, service);
        says "workloads {workloads} of mesh service {service} are primaries that can get writes; stop the old primary's \
              server, because a drain does not close its connections";
        /// Sidecars reject the cluster, because they expect a CA that the mesh does not have. `fingerprint` has its first digits.
        OtherCa(Warning, "mesh_other_ca") { mesh: String, sources: Vec<String>, fingerprint: String }
        about Subject::new(Kind::Mesh, mesh);
        says "the sidecars at {sources} reject mesh {mesh}, because they expect the CA {fingerprint}; restore a backup that has that CA, or \
              give them a new token unless you have revoked them; calls between sidecars of different CAs fail",
            sources = some_of(sources);
        /// A node cannot accept sidecars.
        NotListening(Warning, "mesh_not_listening") { mesh: String, node: String, error: String }
        about Subject::new(Kind::Mesh, mesh);
        says "{node} cannot accept the sidecars of mesh {mesh}: {error}";
    }
}
