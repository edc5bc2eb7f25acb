//! Performs an operator's actions, in the way that the manual describes.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use ballast_client::{Client, ClientError, MemberAction, RestoreOptions, WriteOptions};
use ballast_model::backup::{BackupFile, BackupLock};
use ballast_model::{Availability, PlanOptions};
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::wait_for;
use rustix::process::Signal;
use tokio::time::timeout;

use crate::layout::{Deployment, GROUP, Layout, MEMBERS, Mode, SITES, site_of};
use crate::schedule::Action;
use crate::world::{NODE_LIMIT, World, empty};

/// Timeout for one call of the API.
const CALL_LIMIT: Duration = Duration::from_secs(15);

/// What the operator remembers between actions.
#[derive(Default)]
pub(crate) struct Operator {
    revision: u32,
    backup: Option<BackupFile>,
    /// The drain or maintenance that may be in effect.
    lasting: Option<Action>,
}

/// How often an action may reset open connections, according to docs/bgp.md: in mode `proxy`, whenever the router's set of
/// next hops changes. In all other cases the manual promises that no request like those of these clients is lost.
pub(crate) fn reset_count(deployment: Deployment, action: Action) -> usize {
    match action {
        _ if deployment != (Deployment { layout: Layout::Bgp, mode: Mode::Proxy }) => 0,
        Action::Maintenance(_) | Action::Resume => 1,
        Action::Restart(_) | Action::Replace(_) => 2,
        _ => 0,
    }
}

impl Operator {
    /// Takes the backup that [`Action::Restore`] restores.
    pub(crate) async fn back_up(&mut self, world: &World) -> Result<()> {
        let passphrase = Some(world.cluster.password().to_owned());
        let lock = BackupLock { passphrase: passphrase.clone(), ..BackupLock::default() };
        let file = String::from_utf8(world.clients[0].back_up(&lock).await?)?;
        self.backup = Some(BackupFile { file, passphrase });
        Ok(())
    }

    /// Fails if Ballast refuses the action, which it may do during a fault.
    pub(crate) async fn perform(&mut self, world: &mut World, action: Action) -> Result<()> {
        match action {
            Action::Apply => {
                self.revision += 1;
                let (declaration, plan, write) =
                    (world.declaration(self.revision), PlanOptions::default(), WriteOptions::new());
                call(world, async |it| it.apply(&declaration, &plan, &write).await.map(drop)).await
            }
            Action::Drain(_) | Action::Maintenance(_) => {
                self.lasting = Some(action);
                set_lasting(world, action, true).await
            }
            Action::Resume => {
                let action = self.lasting.take().context("nothing is drained or in maintenance")?;
                // A change that was made without a quorum overrides this one, unless it has been merged.
                let has_merged = async || {
                    let Ok(Ok(status)) = timeout(CALL_LIMIT, world.clients[0].status()).await
                    else {
                        return false;
                    };
                    let mut nodes = status.nodes.iter().map(|it| it.status.as_ref());
                    status.writable
                        && nodes.all(|it| it.is_some_and(|it| it.raft.pending_members.is_empty()))
                };
                wait_for("a quorum of all nodes", NODE_LIMIT, has_merged).await?;
                persist(async || set_lasting(world, action, false).await).await
            }
            Action::Failover => {
                call(world, async |it| it.fail_over(GROUP, None).await.map(drop)).await
            }
            Action::Restore => {
                let (backup, options) = (
                    self.backup.as_ref().context("there is no backup")?,
                    RestoreOptions::default(),
                );
                call(world, async |it| it.restore_file(backup, &options).await.map(drop)).await
            }
            Action::Upgrade(node) => world.cluster.nodes[node].upgrade(NODE_LIMIT).await.map(drop),
            Action::Restart(node) => {
                stop(world, node).await?;
                world.cluster.nodes[node].start()
            }
            Action::Replace(node) => replace(world, node).await,
        }
    }
}

async fn set_lasting(world: &World, action: Action, is_on: bool) -> Result<()> {
    let write = WriteOptions::new();
    match action {
        Action::Drain(member) => {
            let action =
                if is_on { MemberAction::Drain { deadline_s: None } } else { MemberAction::Enable };
            let (pool, member) = (SITES[site_of(member)], MEMBERS[member]);
            call(world, async |it| it.member_action(pool, member, action, &write).await.map(drop))
                .await
        }
        Action::Maintenance(node) => {
            let availability =
                if is_on { Availability::Maintenance } else { Availability::Available };
            let name = world.host(node).name();
            call(world, async |it| it.set_availability(name, availability, &write).await.map(drop))
                .await
        }
        _ => Err(anyhow!("{action:?} does not last")),
    }
}

/// Stops a node as systemd does: with SIGTERM, and with SIGKILL if that takes too long.
async fn stop(world: &mut World, index: usize) -> Result<()> {
    let node = &mut world.cluster.nodes[index];
    node.signal_all(Signal::TERM);
    // After a timeout, the requests that SIGKILL loses show in the history.
    drop(wait_for("the node to stop", NODE_LIMIT, async || !node.has_process()).await);
    node.sigkill()
}

/// Follows "Replace a dead node" in docs/cluster.md.
async fn replace(world: &mut World, index: usize) -> Result<()> {
    stop(world, index).await?;
    empty(&world.host(index).dir()?.join("state"))?;
    world.clear_kernel(index).await?;
    let peer = usize::from(index == 0);
    let (client, node) = (&world.clients[peer], &world.cluster.nodes[index]);
    // Each step is refused until the other nodes have noticed that the node is gone.
    let ticket = if world.deployment.layout == Layout::Pair {
        let name = client.status().await?.cluster_name;
        persist(async || Ok(client.continue_alone(&name).await?)).await?;
        persist(async || Ok(client.create_join_token(node.role()).await?)).await?
    } else {
        persist(async || Ok(client.create_replacement_token(node.name()).await?)).await?
    };
    node.join(&ticket.token, world.cluster.nodes[peer].cluster_address()).await?;
    world.cluster.nodes[index].start()
}

/// Sends a request to one running node after the other, until one accepts it.
async fn call(
    world: &World,
    request: impl AsyncFn(&Client) -> Result<(), ClientError>,
) -> Result<()> {
    let mut error = anyhow!("no node is running");
    for (client, _) in world.clients.iter().zip(&world.is_down).filter(|(_, is_down)| !**is_down) {
        error = match timeout(CALL_LIMIT, request(client)).await {
            Ok(Ok(())) => return Ok(()),
            // The other nodes would take as long to say the same.
            Ok(Err(error)) if error.code() == Some("no_quorum") => return Err(error.into()),
            Ok(Err(error)) => error.into(),
            Err(elapsed) => elapsed.into(),
        };
    }
    Err(error)
}

/// Repeats a step until it succeeds.
async fn persist<T>(step: impl AsyncFn() -> Result<T>) -> Result<T> {
    let mut last = String::new();
    let waited = wait_for_some("the cluster to accept a request", NODE_LIMIT, async || {
        step().await.map_err(|error| last = format!("{error:#}")).ok()
    });
    waited.await.with_context(|| last)
}
