//! Applies translations to Ballast, each as one atomic change.

use std::path::PathBuf;

use anyhow::{Result, anyhow, bail};
use ballast_client::{ApplyOptions, Client, ClientError};
use ballast_kubernetes::{CONTROLLER, Cluster, Memory, Output, Rejections, Settings, translate};
use ballast_model::VirtualServerSpec;
use serde_json::Value;

use crate::options::{self, Options};
use crate::report::Report;

/// Ballast reports some kinds of error one at a time.
const ATTEMPT_MAX_COUNT: usize = 1_000;

pub(crate) struct Ballast {
    /// The first one is in use.
    nodes: Vec<Client>,
    token_file: PathBuf,
    settings: Settings,
    memory: Memory,
    /// What Ballast is known to have.
    applied: Option<Output>,
    are_addresses_checked: bool,
}

impl Ballast {
    pub(crate) fn new(options: &Options) -> Result<Self> {
        options::read(&options.token_file)?;
        let nodes = options
            .url
            .iter()
            .map(|url| Ok(Client::builder(url).trust(options.trust()?).build()?));
        let (nodes, token_file) = (nodes.collect::<Result<_>>()?, options.token_file.clone());
        Ok(Self {
            nodes,
            token_file,
            settings: options.settings()?,
            memory: Memory::default(),
            applied: None,
            are_addresses_checked: options.reassign_addresses,
        })
    }

    /// Has the next sync send everything.
    pub(crate) fn forget(&mut self) {
        (self.applied, self.memory.rejections) = (None, Rejections::default());
    }

    /// Returns what to tell Kubernetes, now that Ballast has the configuration.
    pub(crate) async fn sync(&mut self, cluster: &Cluster) -> Result<Report> {
        if !self.are_addresses_checked {
            self.check_addresses().await?;
            self.are_addresses_checked = true;
        }
        for _ in 0..ATTEMPT_MAX_COUNT {
            let mut output = translate(cluster, &self.settings, &self.memory, &crate::now());
            if self.applied.as_ref().is_some_and(|it| it.resources == output.resources)
                || self.apply(&output).await?
            {
                self.memory.addresses = std::mem::take(&mut output.addresses);
                let report =
                    (std::mem::take(&mut output.statuses), std::mem::take(&mut output.events));
                self.applied = Some(output);
                return Ok(report);
            }
        }
        bail!("too many objects are invalid")
    }

    /// A typo in `--addresses` must not renumber every site.
    async fn check_addresses(&mut self) -> Result<()> {
        self.nodes[0].set_bearer(Some(options::read(&self.token_file)?));
        let listed = self.nodes[0].list_all::<VirtualServerSpec>().await;
        let servers = listed.inspect_err(|_| self.nodes.rotate_left(1))?;
        for server in
            servers.iter().filter(|it| it.labels.get(CONTROLLER) == Some(&self.settings.name))
        {
            if let Some(address) =
                server.spec.addresses.iter().find(|it| !self.settings.addresses.contains(it))
            {
                bail!(
                    "{} has the address {address}, which is not in --addresses; add it, or pass --reassign-addresses",
                    server.description
                );
            }
        }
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
        let mut options = ApplyOptions::default();
        options.allow_empty = is_complete;
        (options.plan.prune, options.plan.label) =
            (is_complete, is_complete.then(|| (CONTROLLER.to_owned(), self.settings.name.clone())));
        // Kubernetes replaces the file when the token is rotated.
        self.nodes[0].set_bearer(Some(options::read(&self.token_file)?));
        let Err(error) = self.nodes[0].apply_as::<Value>(&declaration, &options).await else {
            return Ok(true);
        };
        if error.problem().is_some() && !is_complete {
            // The cause may be in a resource that was not sent, or that someone has deleted.
            self.applied = None;
            return Ok(false);
        }
        if self.learn(&declaration, &error) {
            return Ok(false);
        }
        self.nodes.rotate_left(1);
        if error.problem().is_some_and(|it| (400..500).contains(&it.status)) {
            bail!(
                "{error} (the token needs the role editor and the scope {CONTROLLER}={})",
                self.settings.name
            );
        }
        Err(anyhow!(error))
    }

    fn learn(&mut self, declaration: &Value, error: &ClientError) -> bool {
        let faults = error.problem().into_iter().flat_map(|problem| &problem.errors);
        let new = faults.filter(|fault| {
            self.memory.rejections.add(declaration, &fault.pointer, &fault.message)
        });
        new.inspect(|fault| tracing::debug!(resource = ?fault.resource, "{} {}", fault.pointer, fault.message)).count() > 0
    }
}
