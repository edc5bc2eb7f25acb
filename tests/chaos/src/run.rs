//! Executes a schedule against a deployment, and checks the history.
//!
//! Invariant: a wait for recovery that times out is not an error. The run continues, and the checker judges what was recorded.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_test_support::wait_for;
use tokio::time::{Instant, interval};

use crate::actions::{self, Operator};
use crate::check::{Rules, Violation, check};
use crate::faults;
use crate::history::{History, Owners, Planned, Span};
use crate::layout::{Deployment, GROUP, GroupSettings, Layout, MEMBERS};
use crate::observe::{self, Observers, Recorder};
use crate::schedule::{Action, Event, Fault, Schedule};
use crate::world::{NODE_LIMIT, World};

/// Timeout for a cluster to recover. BGP flap damping takes up to 80 s.
const RECOVERY_LIMIT: Duration = Duration::from_secs(100);
/// Clients count as served after this long without a failure.
const SERVED_MS: u64 = 2_000;

/// What to run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The cluster.
    pub deployment: Deployment,
    /// What happens to it.
    pub schedule: Schedule,
    /// What it is held to.
    pub rules: Rules,
    /// How long clients wait for a response.
    pub client_timeout_ms: u64,
    /// The traffic group's `tracking.automatic`.
    pub is_automatic: bool,
    /// Where the nodes' logs are copied if the run fails.
    pub log_dir: Option<PathBuf>,
}

/// The result of a run.
#[derive(Debug)]
pub struct Report {
    /// What was observed.
    pub history: History,
    /// What the checker found in it.
    pub violations: Vec<Violation>,
    /// Why the schedule was not completed: a fault could not be injected, or an action failed without a fault.
    pub error: Option<anyhow::Error>,
}

impl Report {
    /// Whether the schedule was completed without a violation.
    pub fn has_passed(&self) -> bool {
        self.violations.is_empty() && self.error.is_none()
    }
}

/// Runs a plan. `progress` is called with each step.
///
/// # Errors
/// If the deployment does not start.
pub async fn run(plan: &Plan, progress: &dyn Fn(&str)) -> Result<Report> {
    let group = GroupSettings { failback: plan.schedule.failback, is_automatic: plan.is_automatic };
    let world = World::start(plan.deployment, group).await?;
    let mut operator = Operator::default();
    world.configure().await?;
    await_health(&world).await?;
    if plan.deployment.layout != Layout::Bgp {
        // Which node wins the first election is a race, and a seed should always start from the same state.
        let first = world.host(0).name();
        let owns = async || {
            let owners = world.owners(0).await.unwrap_or_default();
            owners.iter().all(|it| it.nodes == [first])
                || world.clients[0].fail_over(GROUP, Some(first)).await.is_ok()
        };
        wait_for("the first node to own the group", NODE_LIMIT, owns).await?;
    }
    if plan.schedule.steps.iter().any(|it| it.event == Event::Act(Action::Restore)) {
        operator.back_up(&world).await?;
    }
    let observers = Observers::start(&world, plan.client_timeout_ms).await?;
    wait_for("clients to be served", NODE_LIMIT, async || observers.are_clients_served(SERVED_MS))
        .await?;
    let recorder = observers.recorder.clone();
    let mut run = Run { plan, world, operator, observers, recorder, active: Vec::new() };
    let error = run.execute(progress).await.err();
    let Run { world, observers, .. } = run;
    let mut history = observers.finish().await;
    if error.is_some() {
        // They were not read back.
        history.writes.clear();
    }
    let report = Report { violations: check(&history, &plan.rules), history, error };
    if let Some(dir) = plan.log_dir.as_ref().filter(|_| !report.has_passed()) {
        world.save_logs(dir)?;
    }
    Ok(report)
}

struct Run<'a> {
    plan: &'a Plan,
    world: World,
    operator: Operator,
    observers: Observers,
    recorder: Recorder,
    /// The active faults, with their index in the history.
    active: Vec<(Fault, usize)>,
}

impl Run<'_> {
    async fn execute(&mut self, progress: &dyn Fn(&str)) -> Result<()> {
        let layout = self.plan.deployment.layout;
        for step in &self.plan.schedule.steps {
            self.pause(step.after_ms).await?;
            match step.event {
                Event::Inject(fault) => {
                    let text = fault.describe(layout);
                    progress(&text);
                    self.inject(fault, text.clone()).await.context(text)?;
                }
                Event::Heal(fault) => self
                    .heal(fault)
                    .await
                    .with_context(|| format!("healing: {}", fault.describe(layout)))?,
                Event::Act(action) => {
                    progress(&action.describe(layout));
                    self.act(action).await?;
                }
                Event::Recover => self.recover().await?,
                Event::AwaitHealth => self.await_quiet().await?,
            }
        }
        self.await_clearing().await;
        self.read_writes().await
    }

    /// Lets time pass, and starts the nodes that exit meanwhile.
    async fn pause(&mut self, length_ms: u64) -> Result<()> {
        let (end, mut ticks) = (
            Instant::now() + Duration::from_millis(length_ms),
            interval(Duration::from_millis(50)),
        );
        let mut restart_at = Instant::now();
        while ticks.tick().await < end {
            if Instant::now() >= restart_at {
                for name in self.world.supervise()? {
                    self.recorder.note(format!("{name} has exited, and is started again"));
                    restart_at = Instant::now() + Duration::from_secs(2);
                }
            }
        }
        Ok(())
    }

    async fn inject(&mut self, fault: Fault, text: String) -> Result<()> {
        let span = Span::new(self.recorder.now_ms(), u64::from(u32::MAX));
        self.active.push((fault, self.recorder.history().faults.len()));
        self.recorder.history().faults.push((span, text));
        faults::inject(&mut self.world, fault).await
    }

    async fn heal(&mut self, fault: Fault) -> Result<()> {
        faults::heal(&mut self.world, fault).await?;
        let position =
            self.active.iter().position(|(it, _)| *it == fault).context("it is not active")?;
        let (_, index) = self.active.remove(position);
        self.recorder.history().faults[index].0.to_ms = self.recorder.now_ms();
        Ok(())
    }

    async fn act(&mut self, action: Action) -> Result<()> {
        let (from_ms, text) =
            (self.recorder.now_ms(), action.describe(self.plan.deployment.layout));
        let result = self.operator.perform(&mut self.world, action).await;
        let (to_ms, mut history) = (self.recorder.now_ms(), self.recorder.history());
        let History { sites, nodes, .. } = &mut *history;
        let members = sites
            .iter_mut()
            .flat_map(|it| &mut it.members)
            .map(|it| (it.name.as_str(), &mut it.drained));
        let target = match action {
            Action::Drain(member) => MEMBERS[member],
            Action::Maintenance(node) => self.plan.deployment.layout.nodes()[node],
            _ => "",
        };
        for (name, drained) in
            members.chain(nodes.iter_mut().map(|it| (it.name.as_str(), &mut it.drained)))
        {
            drained.extend((name == target).then_some(Span::new(from_ms, u64::MAX)));
            drained
                .iter_mut()
                .filter(|_| action == Action::Resume)
                .for_each(|it| it.to_ms = it.to_ms.min(to_ms));
        }
        let may_fail =
            history.faults.iter().any(|(it, _)| it.to_ms + self.plan.rules.recover_ms > from_ms);
        history.actions.push(Planned {
            span: Span::new(from_ms, to_ms),
            text: text.clone(),
            error: result.as_ref().err().map(|error| format!("{error:#}")),
            reset_count: actions::reset_count(self.plan.deployment, action),
        });
        if may_fail && action != Action::Resume { Ok(()) } else { result.context(text) }
    }

    async fn recover(&mut self) -> Result<()> {
        let end = Instant::now() + RECOVERY_LIMIT;
        loop {
            self.pause(500).await?;
            let owners = self.world.owners(self.recorder.now_ms()).await?;
            let are_all_up = self
                .recorder
                .history()
                .nodes
                .iter()
                .all(|it| it.liveness.last().is_some_and(|it| it.failure.is_none()));
            let has_recovered = are_all_up
                && owners.iter().all(Owners::are_right)
                && self.observers.are_clients_served(SERVED_MS);
            if has_recovered || Instant::now() > end {
                self.recorder.history().owners.extend(owners);
                return Ok(());
            }
        }
    }

    /// Waits until the checker no longer attributes failures to a fault, and the cluster is healthy.
    async fn await_quiet(&mut self) -> Result<()> {
        let healed_ms = self.recorder.history().faults.iter().map(|(it, _)| it.to_ms).max();
        let quiet_ms = healed_ms.map_or(0, |it| it + self.plan.rules.recover_ms);
        self.pause(quiet_ms.saturating_sub(self.recorder.now_ms())).await?;
        if let Err(error) = await_health(&self.world).await {
            self.recorder.note(format!("{error:#}"));
        }
        self.pause(1_000).await
    }

    /// Observes until no status names a site, or for long enough that the checker can tell that it still does.
    async fn await_clearing(&self) {
        let limit = Duration::from_millis(self.plan.rules.clear_ms + 5_000);
        let has_cleared = async || {
            let history = self.recorder.history();
            let latest = history.nodes.iter().filter_map(|it| it.statuses.last());
            latest.flat_map(|it| &it.problems).all(|it| it.names.is_empty())
        };
        drop(wait_for("problems to clear", limit, has_cleared).await);
    }

    /// Records the writes that each node has, once it has had time to catch up.
    async fn read_writes(&mut self) -> Result<()> {
        self.observers.stop_writing().await;
        let written = self.recorder.history().writes.clone();
        for (index, client) in self.world.clients.iter().enumerate() {
            let has_all = async || {
                observe::stored(client)
                    .await
                    .is_ok_and(|it| written.iter().all(|(_, name)| it.contains(name)))
            };
            drop(wait_for("the node to catch up", NODE_LIMIT, has_all).await);
            let stored = observe::stored(client)
                .await
                .with_context(|| format!("reading from {}", self.world.host(index).name()))?;
            self.recorder.history().nodes[index].stored.extend(stored);
        }
        Ok(())
    }
}

/// Waits until no node's status has a problem, and each address has all the owners that it can have.
pub(crate) async fn await_health(world: &World) -> Result<()> {
    let (end, mut ticks) = (Instant::now() + RECOVERY_LIMIT, interval(Duration::from_millis(500)));
    loop {
        ticks.tick().await;
        let mut troubles = Vec::new();
        for client in &world.clients {
            match observe::problems(client).await {
                Some(problems) => troubles.extend(problems.into_iter().map(|it| it.message)),
                None => troubles.push("a node does not respond".to_owned()),
            }
        }
        for it in world.owners(0).await? {
            if it.nodes.len()
                != if it.is_shared { world.deployment.layout.traffic_count() } else { 1 }
            {
                troubles.push(format!("the owners of {} are {:?}", it.address, it.nodes));
            }
        }
        if troubles.is_empty() {
            return Ok(());
        }
        anyhow::ensure!(
            Instant::now() < end,
            "the cluster does not become healthy: {}",
            troubles.join("; ")
        );
    }
}
