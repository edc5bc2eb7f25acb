//! Runs a monitor once against the members of a pool, without affecting their health.

use std::sync::Arc;

use ballast_balance::{Member, Pool};
use ballast_model::monitor_test::{MEMBER_MAX_COUNT, MemberCheck, TIMEOUT_MAX_MS};
use ballast_model::{AdminState, MonitorSpec, PoolSetting};
use futures_util::future::join_all;

use crate::probe::{Outcome, probe};
use crate::targets::{TargetKey, link_of, probe_address};

/// Checks up to [`MEMBER_MAX_COUNT`] members at once, as the prober would. Enabled members come first.
pub async fn run(pool: &Pool, mut monitor: MonitorSpec, is_for_streams: bool) -> Vec<MemberCheck> {
    monitor.timeout_ms = monitor.timeout_ms.min(TIMEOUT_MAX_MS);
    let monitored = pool.members().iter().filter(|member| member.uses(PoolSetting::Monitors));
    let mut members: Vec<&Arc<Member>> = monitored.collect();
    members.sort_by_key(|member| member.state.admin.state() != AdminState::Enabled);
    members.truncate(MEMBER_MAX_COUNT);
    let mut checks = Vec::new();
    for member in members {
        checks.push(check(pool, member, &monitor, is_for_streams));
    }
    join_all(checks).await
}

async fn check(
    pool: &Pool,
    member: &Member,
    monitor: &MonitorSpec,
    is_for_streams: bool,
) -> MemberCheck {
    let key = TargetKey::new(pool, member, "", monitor);
    let link = link_of(pool, &key, monitor, is_for_streams);
    let mut check = MemberCheck::default();
    check.member = member.name.to_string();
    match probe(probe_address(member.address, monitor), &link, monitor).await {
        Outcome::Found(found) => {
            (check.passed, check.detail, check.diagnostic) =
                (found.passed, found.facts, found.failure);
        }
        Outcome::Said { .. } => {
            (check.passed, check.detail) = (true, "the agent responded".to_owned());
        }
        Outcome::NotTried { why } => check.detail = why,
    }
    check
}
