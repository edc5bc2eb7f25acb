//! `wait=healthy` and `wait=idle`: waiting for the effect of a state change, after the change is stored.

use std::time::Duration;

use axum::response::Response;
use ballast_model::member_wait::{MemberGoal, MemberWait, conflicting_change_message};
use ballast_model::{AdminState, NodeRole, message};
use futures_util::future::join_all;
use tokio::time::Instant;

use super::member_name;
use crate::base::constants::INDEX_HEADER;
use crate::base::failure::{Answer, Failure};
use crate::changes::write::{WAIT_DEFAULT_MS, WAIT_MAX_MS};
use crate::context::call::Call;
use crate::peers::protocol::{VERIFY_MEMBER, VerifyMember};
use crate::peers::reports::reports;

/// The pause between two status requests starts at the first value and doubles up to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(500));
/// How long a node may take to start new health checks.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(3);

/// What the caller waits for beyond `wait=applied`.
pub(super) struct Wait {
    goal: MemberGoal,
    state: AdminState,
    start: Instant,
    timeout: Duration,
}

impl Wait {
    /// Reads the `wait` parameter, and replaces it with `applied` for the write itself.
    pub(super) fn take(call: &mut Call, state: AdminState) -> Answer<Option<Self>> {
        let enables = state == AdminState::Enabled;
        let goal = match call.parameter("wait") {
            None => return Ok(None),
            // Clients that wait for this expect a healthy member to get traffic when the response arrives.
            Some("applied") if enables => MemberGoal::Checked,
            Some("applied") => return Ok(None),
            Some("healthy") if enables => MemberGoal::Healthy,
            Some("idle") if !enables => MemberGoal::Idle,
            Some(other) => {
                let expected = if enables { "applied, healthy" } else { "applied, idle" };
                return Err(Failure::not_one_of("wait", other, expected));
            }
        };
        call.query.retain(|(key, _)| key != "wait");
        call.query.push(("wait".to_owned(), "applied".to_owned()));
        let timeout_ms = call.number("wait_timeout_ms", WAIT_DEFAULT_MS, 0, WAIT_MAX_MS)?;
        let wait =
            Self { goal, state, start: Instant::now(), timeout: Duration::from_millis(timeout_ms) };
        Ok((!call.flag("dry_run")?).then_some(wait))
    }

    /// Returns the `response` of the write once the goal is reached.
    pub(super) async fn finish(self, call: &Call, response: Response) -> Answer {
        let (app, member) = (&call.app, member_name(call));
        let pool = || app.snapshot().state.config.pools.get(call.name()).cloned();
        let written = pool();
        let is_monitored = written.as_ref().is_some_and(|pool| match pool.spec.member(&member) {
            Some(declared) => pool.spec.is_monitored(declared),
            None => !pool.spec.monitors.is_empty(),
        });
        if self.goal == MemberGoal::Checked && !is_monitored {
            return Ok(response);
        }
        let headers = response.headers().clone();
        let header = |name| headers.get(name).and_then(|value| value.to_str().ok());
        let index = header(INDEX_HEADER).and_then(|index| index.parse().ok()).unwrap_or_default();
        let not_applied = header("x-ballast-not-applied").unwrap_or_default();
        let not_applied: Vec<_> = not_applied.split(", ").map(str::to_owned).collect();
        if self.state == AdminState::Enabled && is_monitored {
            verify(call, &member, &not_applied).await;
        }
        let check_unchanged = || {
            let Some(before) = written.as_ref().and_then(|pool| pool.spec.any_member(&member))
            else {
                return Err(Failure::missing_member(call.name(), &member));
            };
            let change =
                conflicting_change_message(&before, self.state, pool().as_ref().map(|it| &it.spec));
            change.map_or(Ok(()), |detail| {
                Err(Failure::new(
                    409,
                    "member_changed",
                    "The member changed during the wait",
                    detail,
                ))
            })
        };
        let mut wait = MemberWait::new(self.goal, call.name(), &member, index, &not_applied);
        if let Some(pool) = &written {
            wait = wait.following(&pool.spec);
        }
        let mut pause = PAUSES.0;
        let pending = loop {
            let nodes = reports(app, &app.snapshot().state.config).await;
            // `wait=applied` promises nothing about the member's state afterwards.
            if self.goal != MemberGoal::Checked {
                check_unchanged()?;
            }
            let elapsed = self.start.elapsed();
            let elapsed_ms = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
            let Some(pending) = wait.pending(&nodes, elapsed_ms) else { return Ok(response) };
            let left = self.timeout.saturating_sub(elapsed);
            if left.is_zero() || app.shutdown.is_cancelled() {
                break pending;
            }
            tokio::time::sleep(pause.min(left)).await;
            pause = (pause * 2).min(PAUSES.1);
        };
        match self.goal {
            MemberGoal::Healthy => Err(Failure::new(
                424,
                "member_not_healthy",
                "The member is not healthy",
                message!(
                    "api.member_not_healthy",
                    "{member} is enabled and will receive traffic once its health checks pass: \
                     {pending}",
                    member,
                    pending
                ),
            )),
            MemberGoal::Idle => Err(Failure::new(
                424,
                "member_not_idle",
                "The member is still in use",
                message!(
                    "api.member_not_idle",
                    "{member} receives no new clients but is not idle yet: {pending}",
                    member,
                    pending
                ),
            )),
            _ => Ok(response),
        }
    }
}

/// Has every traffic node start new checks: if the member was enabled already, the write has started none.
async fn verify(call: &Call, member: &str, not_applied: &[String]) {
    let (app, snapshot) = (&call.app, call.app.snapshot());
    let request = &VerifyMember { pool: call.name().to_owned(), member: member.to_owned() };
    let nodes = snapshot.state.config.nodes.iter().filter(|node| {
        node.spec.role == NodeRole::Traffic
            && !not_applied.contains(&format!("{}=unreachable", node.name))
    });
    join_all(nodes.map(|node| async move {
        let id = node.spec.node_id;
        if id == app.store.node_id() {
            return app.node.verify_member(request.pool.clone(), request.member.clone()).await;
        }
        let result: Result<(), _> =
            app.store.peers().call(id, VERIFY_MEMBER, request, VERIFY_TIMEOUT).await;
        // The wait skips a silent node too, and nodes of version 0.2 do not know the request.
        if let Err(error) = result
            && !matches!(error, ballast_raft_store::PeerError::Refused { status: 404, .. })
        {
            tracing::warn!(node = node.name, member, %error, "requesting new health checks failed");
        }
    }))
    .await;
}
