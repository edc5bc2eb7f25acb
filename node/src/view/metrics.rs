//! Metrics of what no plane knows by itself: the build, and the replication.

use std::path::Path;

use ballast_clock::now_ms;
use ballast_model::Config;
use ballast_model::incident::ActionType;
use ballast_model::status::{NodeStatus, PlaneStatus};
use ballast_telemetry::prometheus::Metrics;
use ballast_telemetry::prometheus::families::{self};
use ballastd_process::logging;
use rustix::fs::StatVfs;

/// Writes the family of the node's clock.
pub(crate) fn write_clock(metrics: &mut Metrics) {
    metrics.single(families::CLOCK, now_ms() as f64 / 1_000.0);
}

/// Writes the families of the file system that holds the node's state. Without a sample where it does not answer: 0 would
/// say that it is full.
pub(crate) fn write_state_dir(metrics: &mut Metrics, directory: &Path) {
    let found = rustix::fs::statvfs(directory).ok();
    let mut bytes = |family, blocks: fn(&StatVfs) -> u64| {
        let mut family = metrics.family(family);
        if let Some(found) = &found {
            family.sample(&[], blocks(found).saturating_mul(found.f_frsize));
        }
    };
    bytes(families::STATE_DIR_FREE, |found| found.f_bavail);
    bytes(families::STATE_DIR_SIZE, |found| found.f_blocks);
}

/// Writes the number of incident actions of each type.
pub(crate) fn write_actions(metrics: &mut Metrics, config: &Config) {
    let actions = config.actions_in_effect(now_ms());
    let mut family = metrics.family(families::INCIDENT_ACTIONS);
    for action in ActionType::ALL {
        let count = actions.iter().filter(|it| it.action == *action).count();
        family.sample(&[("action", action.as_str())], count);
    }
}

/// Writes the families of the node as a whole.
pub(crate) fn write_node(metrics: &mut Metrics, status: &NodeStatus) {
    metrics.family(families::BUILD_INFO).sample(
        &[("version", &status.version), ("role", status.role.as_str()), ("node", &status.name)],
        1,
    );
    metrics.single(families::PROCESS_START_TIME, status.started_at_ms as f64 / 1_000.0);
    metrics.single(families::LOG_DROPPED_TOTAL, logging::dropped_count());
    metrics.single(families::OLD_PROCESSES, status.old_processes.len() as u64);
    write_raft(metrics, status);
    write_planes(metrics, &status.planes);
    let failed = status.listeners.iter().filter(|listener| !listener.listening).count();
    let listening = status.listeners.len() - failed;
    let mut listeners = metrics.family(families::LISTENERS);
    listeners.sample(&[("state", "listening")], listening);
    listeners.sample(&[("state", "failed")], failed);
}

fn write_raft(metrics: &mut Metrics, status: &NodeStatus) {
    let raft = &status.raft;
    let mut gauge = |family, value: u64| metrics.single(family, value);
    gauge(families::RAFT_TERM, raft.term);
    gauge(families::RAFT_LAST_LOG_INDEX, raft.last_log_index);
    gauge(families::RAFT_APPLIED_INDEX, raft.applied_index);
    gauge(families::RAFT_VOTERS, raft.voters.len() as u64);
    gauge(families::RAFT_IS_LEADER, u64::from(raft.leader_id == Some(status.node_id)));
    gauge(families::RAFT_HAS_QUORUM, u64::from(raft.has_quorum));
    gauge(families::RAFT_STALE, u64::from(raft.missing_index.is_some()));
    gauge(families::PENDING_MEMBER_CHANGES, raft.pending_members.len() as u64);
    gauge(families::STATE_DIR_FULL, u64::from(raft.disk.is_some_and(|disk| disk.full)));
}

fn write_planes(metrics: &mut Metrics, planes: &[PlaneStatus]) {
    let mut applied = metrics.family(families::PLANE_APPLIED_INDEX);
    for plane in planes {
        applied.sample(&[("plane", &plane.plane)], plane.applied_index);
    }
    let mut errors = metrics.family(families::PLANE_ERROR);
    for plane in planes {
        errors.sample(&[("plane", &plane.plane)], u8::from(plane.error.is_some()));
    }
}
