//! Applies translations to Ballast, each as one atomic change.

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use ballast_client::{ApplyOptions, Client, ClientError};
use ballast_kubernetes::{
    CONTROLLER, Cluster, Id, Memory, Output, Rejections, Settings, class_events, translate,
};
use ballast_model::resource::Labels;
use ballast_model::{CertificateSpec, MemberSpec, MeshServiceSpec, PoolSpec, VirtualServerSpec};
use serde_json::Value;

use crate::nodes::Nodes;
use crate::observe::Observed;
use crate::options::Options;
use crate::report::Report;
use crate::{health, orphans};

/// Ballast reports some kinds of error one at a time.
const ATTEMPT_MAX_COUNT: usize = 1_000;

/// The state of one term as leader.
pub(crate) struct Ballast {
    nodes: Nodes,
    settings: Settings,
    health: health::Shared,
    memory: Memory,
    /// What Ballast is known to have.
    applied: Option<Output>,
    /// Obsolete resources that others refer to.
    orphans: Vec<String>,
    /// Changes up to this index are the controller's own, or have been overwritten.
    known_index: u64,
    /// The index at which the mesh services were read.
    mesh_index: Option<u64>,
    is_loaded: bool,
    may_reassign: bool,
}

impl Ballast {
    pub(crate) fn new(options: &Options, health: health::Shared) -> Result<Self> {
        Ok(Self {
            nodes: Nodes::new(options)?,
            settings: options.settings()?,
            health,
            memory: Memory::default(),
            applied: None,
            orphans: Vec::new(),
            known_index: 0,
            mesh_index: None,
            is_loaded: false,
            may_reassign: options.reassign_addresses,
        })
    }

    /// Has the next sync send everything.
    pub(crate) fn forget(&mut self) {
        (self.applied, self.memory.rejections) = (None, Rejections::default());
        self.mesh_index = None;
    }

    /// Returns what to tell Kubernetes, now that Ballast has the configuration.
    pub(crate) async fn sync(&mut self, cluster: &Cluster, observed: Observed) -> Result<Report> {
        if !self.is_loaded {
            self.load().await?;
            self.is_loaded = true;
        }
        if self.mesh_index != Some(observed.index) {
            self.load_mesh_services().await?;
            self.mesh_index = Some(observed.index);
        }
        self.memory.problems = observed.problems;
        if observed.index > self.known_index {
            // Someone else has made a change, perhaps to the controller's resources.
            (self.applied, self.known_index) = (None, observed.index);
        }
        for _ in 0..ATTEMPT_MAX_COUNT {
            let mut output =
                translate(cluster, &self.settings, &self.memory, &crate::now().to_string());
            self.memory.conversions.remove_unused();
            // A replica that has lost its lease during the translation must stop here.
            tokio::task::yield_now().await;
            if self.applied.as_ref().is_some_and(|it| it.resources == output.resources)
                || self.apply(&output).await?
            {
                self.memory.commit(&output);
                for orphan in &self.orphans {
                    let message = format!(
                        "{orphan} is no longer updated, because nothing in Kubernetes uses it; remove the references to it in Ballast"
                    );
                    output.events.extend(class_events(
                        cluster,
                        &self.settings,
                        "StillReferenced",
                        &message,
                    ));
                }
                self.health.send_modify(|it| {
                    it.warning_count = output.events.len();
                    it.free_address_count = self.settings.addresses.len()
                        - output.addresses.values().flatten().collect::<BTreeSet<_>>().len();
                });
                let report =
                    (std::mem::take(&mut output.statuses), std::mem::take(&mut output.events));
                self.applied = Some(output);
                return Ok(report);
            }
        }
        bail!("too many objects are invalid")
    }

    /// Continues with the addresses and certificates that the previous leader has left.
    async fn load(&mut self) -> Result<()> {
        let is_own = |labels: &Labels| labels.get(CONTROLLER) == Some(&self.settings.name);
        let servers = self.nodes.call(async |it| it.list_all::<VirtualServerSpec>().await).await?;
        for server in servers.into_iter().filter(|it| is_own(&it.labels)) {
            let Some(id) = Id::from_description(&server.description) else { continue };
            // A typo in `--addresses` must not renumber every site.
            if let Some(address) = server
                .spec
                .addresses
                .iter()
                .find(|it| !self.may_reassign && !self.settings.addresses.contains(it))
            {
                bail!(
                    "{id} has the address {address}, which is not in --addresses; add it, or pass --reassign-addresses"
                );
            }
            self.memory.servers.insert(server.name, serde_json::to_value(&server.spec)?);
            self.memory.addresses.insert(id, server.spec.addresses);
        }
        for pool in self.nodes.call(async |it| it.list_all::<PoolSpec>().await).await? {
            let unnamed =
                pool.spec.members.iter().filter(|it| it.name.is_none() && is_own(&pool.labels));
            self.memory.unnamed_members.extend(unnamed.map(MemberSpec::socket_address));
            if let Value::String(version) = serde_json::to_value(pool.spec.send_proxy_protocol)? {
                self.memory.proxy_protocols.insert(pool.name, version);
            }
        }
        let certificates =
            self.nodes.call(async |it| it.list_all::<CertificateSpec>().await).await?;
        self.memory.chains = certificates
            .into_iter()
            .filter(|it| is_own(&it.labels))
            .map(|it| (it.name, it.spec.chain_pem))
            .collect();
        Ok(())
    }

    async fn load_mesh_services(&mut self) -> Result<()> {
        let list = async |client: &Client| match client.list_all::<MeshServiceSpec>().await {
            // The node's version has no mesh.
            Err(error) if error.status() == Some(404) => Ok(Vec::new()),
            result => result,
        };
        let services = self.nodes.call(list).await?;
        self.memory.mesh_services = services.into_iter().map(|it| (it.name, it.spec)).collect();
        Ok(())
    }

    async fn send(&mut self, declaration: &Value, options: &ApplyOptions) -> Result<()> {
        let report = self
            .nodes
            .call(async |it| it.apply_as::<Value>(declaration, options).await)
            .await?
            .value;
        let index = report["index"].as_u64().unwrap_or_default();
        if options.plan.prune || (report["applied"] == true && index == self.known_index + 1) {
            self.known_index = self.known_index.max(index);
        }
        Ok(())
    }

    /// Applies a complete configuration, and deletes what it does not have.
    async fn replace(&mut self, output: &Output, declaration: &Value) -> Result<()> {
        let (mut options, name) = (ApplyOptions::default(), self.settings.name.clone());
        (options.allow_empty, options.plan.prune) = (true, true);
        options.plan.label = Some((CONTROLLER.to_owned(), name.clone()));
        self.orphans = match self.send(declaration, &options).await {
            Err(error) if orphans::is_referenced(&error) => {
                // Old sites and virtual servers go first, because new ones may need their domains and ports.
                orphans::delete(&mut self.nodes, &name, output, &orphans::KINDS[..2]).await?;
                self.send(declaration, &ApplyOptions::default()).await?;
                orphans::delete(&mut self.nodes, &name, output, &orphans::KINDS).await?
            }
            result => result.map(|()| Vec::new())?,
        };
        Ok(())
    }

    /// Returns false if the next attempt can do better.
    async fn apply(&mut self, output: &Output) -> Result<bool> {
        // Only a complete configuration can delete resources.
        let before = self
            .applied
            .as_ref()
            .filter(|it| it.resources.keys().all(|key| output.resources.contains_key(key)));
        let (declaration, is_complete) =
            (output.declaration(&self.settings, before), before.is_none());
        let sent = if is_complete {
            self.replace(output, &declaration).await
        } else {
            self.send(&declaration, &ApplyOptions::default()).await
        };
        let Err(error) = sent else {
            self.health.send_modify(|it| it.change_count += 1);
            return Ok(true);
        };
        let Some(problem) = error.downcast_ref().and_then(ClientError::problem) else {
            return Err(error);
        };
        if !is_complete {
            // The cause may be in a resource that was not sent, or that someone has deleted.
            self.applied = None;
            return Ok(false);
        }
        // Working around this would remove every route.
        let is_too_new = |pointer: &str| pointer == "/sites" || pointer.ends_with("/sites_only");
        if let Some(fault) = problem.errors.iter().find(|it| is_too_new(&it.pointer)) {
            bail!(
                "this controller writes sites; upgrade the Ballast nodes first ({})",
                fault.message
            );
        }
        let mut has_learned = false;
        // A resource that has lost its label, or whose name someone else has taken.
        for taken in problem.referrers.iter().filter(|_| problem.code == "outside_scope") {
            let field = taken.kind.field();
            let mut declared = declaration[field].as_array().into_iter().flatten();
            if let Some(at) = declared.position(|it| it["name"] == taken.name) {
                let why = format!(
                    "{taken} exists in Ballast without the label {CONTROLLER}={}; add the label, or delete it there",
                    self.settings.name
                );
                has_learned |=
                    self.memory.rejections.add(&declaration, &format!("/{field}/{at}"), &why);
            }
        }
        // A token with the wrong scope is no object's fault, but a domain that belongs to a team is.
        let is_own = |code: &str, pointer: &str| {
            code != "outside_scope" || pointer.contains("/spec/domains/")
        };
        for fault in problem.errors.iter().filter(|it| is_own(&it.code, &it.pointer)) {
            tracing::debug!(resource = ?fault.resource, "{} {}", fault.pointer, fault.message);
            let hint = if fault.code == "unknown_reference" {
                " (resources in Ballast need the label shared=true)"
            } else {
                ""
            };
            if self.memory.rejections.add(
                &declaration,
                &fault.pointer,
                &format!("{}{hint}", fault.message),
            ) {
                has_learned = true;
                if fault.code.ends_with("_conflict") {
                    self.memory.rejections.add_conflict(&declaration, &fault.pointer);
                }
            }
        }
        match problem.errors.first() {
            _ if has_learned => Ok(false),
            Some(fault) => bail!("{error}: {} {}", fault.pointer, fault.message),
            None => Err(error),
        }
    }
}
