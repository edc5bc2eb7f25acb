//! `member`: what operators do with a pool's members.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use ballast_client::{Client, ClientError, MemberAction, MemberGuard, Written};
use ballast_model::member_wait::{
    MemberGoal, MemberWait, conflicting_change, find_discovered, find_member,
};
use ballast_model::simulation::SimulationRequest;
use ballast_model::status::NodeReport;
use ballast_model::{AdminState, MemberSpec, PoolSpec, Resource};
use clap::{Args, Subcommand};
use tokio::time::Instant;

use super::simulate::render;
use super::{Context, print_written, write_options};
use crate::failure::Failure;
use crate::output::note;
use crate::text::{safe, utc};

/// How long `--wait` waits by default, in s.
const WAIT_DEFAULT_S: u64 = 300;
/// How long requests in flight at a drain's deadline may take to finish, in s.
const FINISH_S: u64 = 30;
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Enable, disable or drain a pool member, or force it offline
#[derive(Debug, Subcommand)]
pub(crate) enum Member {
    /// Enable a member; it receives traffic once new health checks pass
    Enable(Enable),
    /// Disable a member; it receives requests only from existing persistent (sticky) sessions
    Disable(TakeOut),
    /// Drain a member: send it no new clients, and keep persistent sessions until the deadline
    Drain(Drain),
    /// Force a member offline: send it no requests, and close its tunnels and TCP connections
    ForceOffline(ForceOffline),
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// Pool name
    pool: String,
    /// Member name, its address and port, or the name of a discovered container or instance
    member: String,
}

#[derive(Debug, Args)]
pub(crate) struct Enable {
    #[command(flatten)]
    target: Target,
    /// Wait until the member passes its health checks on every live node; otherwise fail with their result
    #[arg(long)]
    wait: bool,
    /// Timeout for --wait, in seconds
    #[arg(long, value_name = "N", requires = "wait", default_value_t = WAIT_DEFAULT_S)]
    wait_timeout_s: u64,
}

#[derive(Debug, Args)]
pub(crate) struct TakeOut {
    #[command(flatten)]
    target: Target,
    /// Fail if fewer than N healthy members would remain
    #[arg(long, value_name = "N")]
    min_healthy: Option<u32>,
    /// Wait until every live node has applied the change
    #[arg(long)]
    wait: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ForceOffline {
    #[command(flatten)]
    target: Target,
    /// Fail if fewer than N healthy members would remain
    #[arg(long, value_name = "N")]
    min_healthy: Option<u32>,
    /// Wait until no live node has a request in flight to the member
    #[arg(long)]
    wait: bool,
    /// Timeout for --wait, in seconds
    #[arg(long, value_name = "N", requires = "wait", default_value_t = WAIT_DEFAULT_S)]
    wait_timeout_s: u64,
}

#[derive(Debug, Args)]
pub(crate) struct Drain {
    #[command(flatten)]
    target: Target,
    /// Drain even the last healthy member
    #[arg(long)]
    force: bool,
    /// Only predict the drain's effect on latency; the pool needs `record_timings`
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    /// Fail if fewer than N healthy members would remain [default: 1 if a virtual server uses the pool]
    #[arg(long, value_name = "N", conflicts_with = "force")]
    min_healthy: Option<u32>,
    /// Close the remaining sessions after N seconds. If omitted, there is no deadline and any earlier one is cleared
    #[arg(long, value_name = "N")]
    deadline_s: Option<u64>,
    /// Wait until no live node has a request or connection in flight to the member
    #[arg(long)]
    wait: bool,
    /// Timeout for --wait, in seconds [default: 300, or 30 past the deadline if that is later]
    #[arg(long, value_name = "N", requires = "wait")]
    wait_timeout_s: Option<u64>,
}

impl Member {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let mut guard = MemberGuard::default();
        let (target, action, wait, until) = match self {
            Self::Enable(it) => {
                let until = (MemberGoal::Healthy, it.wait_timeout_s);
                (it.target, MemberAction::Enable, it.wait, Some(until))
            }
            Self::Disable(it) => {
                guard.min_healthy = it.min_healthy;
                (it.target, MemberAction::Disable, it.wait, None)
            }
            Self::Drain(it) if it.dry_run => return preview(context, &it.target).await,
            Self::Drain(it) => {
                (guard.force, guard.min_healthy) = (it.force, it.min_healthy);
                let past_deadline_s = it.deadline_s.unwrap_or(0).saturating_add(FINISH_S);
                let timeout_s = it.wait_timeout_s.unwrap_or(past_deadline_s.max(WAIT_DEFAULT_S));
                let action = MemberAction::Drain { deadline_s: it.deadline_s };
                (it.target, action, it.wait, Some((MemberGoal::Idle, timeout_s)))
            }
            Self::ForceOffline(it) => {
                guard.min_healthy = it.min_healthy;
                let until = (MemberGoal::Idle, it.wait_timeout_s);
                (it.target, MemberAction::ForceOffline, it.wait, Some(until))
            }
        };
        let (client, options, start) = (context.client()?, write_options(wait), Instant::now());
        let pool = &target.pool;
        let hint = match (action, guard.min_healthy) {
            (MemberAction::Drain { .. }, None) => "to drain it anyway, pass --force",
            (MemberAction::Drain { .. }, Some(_)) => {
                "to drain it anyway, replace --min-healthy with --force"
            }
            _ => "to take it out of service anyway, lower or omit --min-healthy",
        };
        let written = client.guarded_member_action(pool, &target.member, action, guard, &options);
        let advised = |error| Failure::Client(error).with_hint("too_few_healthy_members", hint);
        let mut written: Written<Resource<PoolSpec>> = written.await.map_err(advised)?;
        let mut member = find_member(&written.value.spec, &target.member).cloned();
        if member.is_none() && written.value.spec.has_discovery() {
            let timeout_s = until.filter(|_| wait && action == MemberAction::Enable).map(|it| it.1);
            let Some(name) =
                discovered_name(&client, &written.value, &target.member, timeout_s).await?
            else {
                let text =
                    format!("{pool}/{}: enabled, but not discovered at present", target.member);
                return print_written(context.output, &written, &text);
            };
            member = written.value.spec.any_member(&name).map(Cow::into_owned);
        }
        let Some(member) = member else {
            return Err(changed(format!("{pool}/{} was removed by another change", target.member)));
        };
        let name = member.name();
        if !has_enabled_member(&written.value.spec) {
            note(&format!(
                "note: pool {} has no enabled members and will reject new clients",
                safe(pool)
            ));
        }
        // A warning is not worth failing a change that is stored.
        if let Ok(status) = client.status().await {
            if action != MemberAction::Enable {
                warn_of_other_uses(&status.nodes, pool, &member);
            }
            let nodes = status.nodes.iter().filter_map(|node| node.status.as_ref());
            let mut changes = nodes.flat_map(|node| &node.raft.pending_members);
            if changes.any(|it| it.pool == *pool && it.member == name) {
                note("note: the change is pending, and gets its own index when the quorum returns");
            }
        }
        let change = Change {
            client: &client,
            pool: &written.value,
            member: &member,
            state: state_of(action),
        };
        if let Some((goal, timeout_s)) = until.filter(|_| wait) {
            let waiting = MemberWait::new(goal, pool, &name, written.index, &written.not_applied)
                .following(&written.value.spec);
            if let Some(pending) = change.poll(waiting, start, timeout_s).await? {
                let (code, goal) = match goal {
                    MemberGoal::Idle => ("member_not_idle", "idle"),
                    _ => ("member_not_healthy", "healthy"),
                };
                let state = state(&member);
                let why = format!(
                    "{pool}/{name} is {state}, but not {goal} after {timeout_s} s: {pending}"
                );
                return Err(Failure::Wait { code, why });
            }
            // Nodes that were only slow have applied it by now.
            written.not_applied.retain(|entry| !entry.ends_with("=timeout"));
            if goal == MemberGoal::Healthy && written.value.spec.monitors.is_empty() {
                let pool = safe(pool);
                note(&format!("note: pool {pool} has no monitor, so the member was not checked"));
            }
        } else if wait {
            change.check_in_force().await?;
        }
        print_written(context.output, &written, &format!("{pool}/{name}: {}", state(&member)))
    }
}

/// The full name of a discovered member. With `timeout_s`, waits for its source to list it, and fails if it does not.
async fn discovered_name(
    client: &Client,
    pool: &Resource<PoolSpec>,
    member: &str,
    timeout_s: Option<u64>,
) -> Result<Option<String>, Failure> {
    let start = Instant::now();
    loop {
        let found = find_discovered(pool, member, &client.status().await?.nodes).into_iter().next();
        let (None, Some(timeout_s)) = (&found, timeout_s) else { return Ok(found) };
        if start.elapsed().as_secs() >= timeout_s {
            let why = format!(
                "{}/{member} is enabled, but its source has not reported it as healthy within {timeout_s} s",
                pool.name
            );
            return Err(Failure::Wait { code: "member_not_healthy", why });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Prints what the pool's digital twin predicts for a drain.
async fn preview(context: &Context, Target { pool, member }: &Target) -> Result<(), Failure> {
    let (client, output) = (context.client()?, context.output);
    let spec = client.get::<PoolSpec>(pool).await?.spec;
    let name =
        find_member(&spec, member).map_or_else(|| member.clone(), |it| it.name().into_owned());
    let report = client
        .simulate(pool, &SimulationRequest { drain: vec![name], ..SimulationRequest::default() })
        .await?;
    if output.is_json() {
        output.json(&report)
    } else {
        output.print(&render::summary(&report, output.colours()))
    }
}

/// A state change that is stored.
struct Change<'a> {
    client: &'a Client,
    /// The pool as the write returned it.
    pool: &'a Resource<PoolSpec>,
    member: &'a MemberSpec,
    state: AdminState,
}

impl Change<'_> {
    /// Polls the status until the goal is reached. Returns what is still missing `timeout_s` after `start`.
    async fn poll(
        &self,
        mut wait: MemberWait,
        start: Instant,
        timeout_s: u64,
    ) -> Result<Option<String>, Failure> {
        loop {
            let status = async {
                let status = self.client.status().await?;
                self.check_in_force().await.map(|()| status)
            };
            let status = status.await;
            let elapsed = start.elapsed();
            let elapsed_ms = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
            let pending = match status {
                Ok(status) => wait.pending(&status.nodes, elapsed_ms),
                // The node may be restarting.
                Err(Failure::Client(error @ ClientError::Transport { .. })) => {
                    Some(error.summary())
                }
                Err(failure) => return Err(failure),
            };
            if pending.is_none() || elapsed.as_secs() >= timeout_s {
                return Ok(pending);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Fails if another change has replaced this one.
    async fn check_in_force(&self) -> Result<(), Failure> {
        let pool = match self.client.get::<PoolSpec>(&self.pool.name).await {
            // Another node responded, which is behind.
            Ok(pool) if pool.revision < self.pool.revision => return Ok(()),
            Ok(pool) => Some(pool.spec),
            Err(error) if error.code() == Some("not_found") => None,
            Err(error) => return Err(error.into()),
        };
        match conflicting_change(self.member, self.state, pool.as_ref()) {
            Some(why) => Err(changed(format!("{}/{why}", self.pool.name))),
            None => Ok(()),
        }
    }
}

fn changed(why: String) -> Failure {
    Failure::Wait { code: "member_changed", why }
}

fn state_of(action: MemberAction) -> AdminState {
    match action {
        MemberAction::Disable => AdminState::Disabled,
        MemberAction::Drain { .. } => AdminState::Draining,
        MemberAction::Enable => AdminState::Enabled,
        MemberAction::ForceOffline => AdminState::ForcedOffline,
    }
}

/// Warns of other enabled members at the same address: restarting the server would fail their requests.
fn warn_of_other_uses(nodes: &[NodeReport], pool: &str, member: &MemberSpec) {
    let (name, address) = (member.name(), member.endpoint());
    let seen = nodes.iter().flat_map(|node| &node.status).flat_map(|status| &status.members);
    let others: BTreeSet<_> = seen
        .filter(|it| it.address == address && it.admin_state == AdminState::Enabled)
        .filter(|it| it.pool != pool || it.member != name)
        .map(|it| format!("{}/{}", it.pool, it.member))
        .collect();
    if !others.is_empty() {
        let others = Vec::from_iter(others).join(", ");
        note(&format!("warning: {address} still receives traffic as member {}", safe(&others)));
    }
}

fn has_enabled_member(pool: &PoolSpec) -> bool {
    let declared = pool.members.iter().map(|member| member.admin_state);
    let mut states = declared.chain(pool.dns_members.iter().map(|dns| dns.admin_state));
    !pool.services.is_empty() || states.any(|state| state == AdminState::Enabled)
}

/// What the operator wants of a member, with the deadline where there is one.
pub(super) fn state(member: &MemberSpec) -> String {
    let name = member.admin_state.as_str().replace('_', " ");
    match (member.admin_state, member.drain_until_ms) {
        (AdminState::Draining, Some(until_ms)) => format!("{name} until {}", utc(until_ms)),
        _ => name,
    }
}
