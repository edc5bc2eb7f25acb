//! `status`: everything that is not as it should be, then the nodes, then the members.

use std::fmt::Write;

use ballast_model::AdminState;
use ballast_model::NodeRole;
use ballast_model::diagnostic::{Explained, Severity, by_cause};
use ballast_model::status::{ClusterStatus, Health, MemberStatus, NodeReport, NodeStatus};
use ballast_model::words::counted;
use clap::{Args, ValueEnum};

use super::Context;
use super::events::{member_reason, member_word};
use crate::failure::Failure;
use crate::output::{Field, Table, Tone};
use crate::text::{safe, utc};

/// Show problems, nodes, incident actions, and members that receive no traffic, with the reasons
#[derive(Debug, Args)]
pub(crate) struct Status {
    /// Exit with 1 if any problem has this severity or higher (warning if no value is given)
    #[arg(long, value_name = "SEVERITY", num_args = 0..=1, default_missing_value = "warning")]
    check: Option<Level>,
}

/// The lowest severity that fails a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Level {
    /// Something has failed or is about to
    Warning,
    /// Clients are being rejected, or the configuration cannot be changed
    Critical,
}

impl Status {
    pub(crate) async fn run(&self, context: &Context) -> Result<(), Failure> {
        let status = context.client()?.status().await?;
        if context.output.is_json() {
            context.output.json(&status)?;
        } else {
            context
                .output
                .print(&context.with_option(&render(&status, context.output.colours())))?;
        }
        match self.check.map_or(0, |level| failing_count(&status, level)) {
            0 => Ok(()),
            count => Err(Failure::Unfinished(format!(
                "the cluster has {}",
                counted(count, "problem", "problems")
            ))),
        }
    }
}

fn failing_count(status: &ClusterStatus, level: Level) -> usize {
    // Older nodes give no severities.
    let without_severity = status.problems.len().saturating_sub(status.diagnostics.len());
    let failing = status.diagnostics.iter().filter(|diagnostic| match diagnostic.severity {
        Severity::Critical => true,
        Severity::Warning => level == Level::Warning,
        Severity::Info => false,
    });
    without_severity + failing.count()
}

pub(super) fn render(status: &ClusterStatus, colours: bool) -> String {
    let mut text = String::new();
    if status.problems.is_empty() {
        text.push_str(&Tone::Good.paint("no problems found", colours));
        text.push('\n');
    }
    for line in problem_lines(status) {
        let _infallible = writeln!(text, "{}", Tone::Bad.paint(&line, colours));
    }
    let writable = if status.writable { "writable" } else { "read-only" };
    let leader = status.leader.as_deref().unwrap_or("none");
    let _infallible = writeln!(
        text,
        "\ncluster {}: index {}, {writable}, leader {}",
        safe(&status.cluster_name),
        status.index,
        safe(leader)
    );
    let _infallible = write!(text, "\n{}", nodes(status).render(colours));
    for table in [super::incident::table(status), old_processes(status), members(status)] {
        if table.len() > 0 {
            let _infallible = write!(text, "\n\n{}", table.render(colours));
        }
    }
    text
}

/// Each cause, with its symptoms indented below it.
fn problem_lines(status: &ClusterStatus) -> Vec<String> {
    // Older nodes send only the sentences.
    if status.diagnostics.len() != status.problems.len() {
        return status.problems.iter().map(|it| format!("! {}", safe(it))).collect();
    }
    let mut lines = Vec::new();
    for Explained { cause, symptoms } in by_cause(&status.diagnostics) {
        lines.push(format!("! {}", safe(&cause.message)));
        let (mut members, mut others): (Vec<_>, Vec<_>) =
            symptoms.into_iter().partition(|it| it.code == "member_down");
        if members.len() == 1 {
            others.append(&mut members);
        }
        lines.extend(others.iter().map(|it| format!("    {}", safe(&it.message))));
        if !members.is_empty() {
            lines.push(format!("    {} members are down on that node; see below", members.len()));
        }
    }
    lines
}

/// Processes that still have connections after an upgrade or reload.
fn old_processes(status: &ClusterStatus) -> Table {
    let mut table = Table::new(&["NODE", "OLD PROCESS", "VERSION", "CONNECTIONS"]);
    for report in &status.nodes {
        for old in report.status.iter().flat_map(|node| &node.old_processes) {
            let connections = match &old.error {
                Some(error) => Field::toned(error, Tone::Bad),
                None if old.counted_index == 0 => "".into(),
                None => old.connections.into(),
            };
            let (pid, version) = (old.pid.to_string(), old.version.as_str());
            table.row(vec![report.name.as_str().into(), pid.into(), version.into(), connections]);
        }
    }
    table
}

fn nodes(status: &ClusterStatus) -> Table {
    let mut table =
        Table::new(&["NODE", "ROLE", "STATE", "APPLIED", "MEMBERS UP", "REQUESTS", "VERSION"]);
    for report in &status.nodes {
        table.row(match &report.status {
            Some(node) => node_row(report, node),
            None => silent_row(report),
        });
    }
    table
}

fn node_row(report: &NodeReport, node: &NodeStatus) -> Vec<Field> {
    let planes = node.planes.iter().map(|plane| plane.applied_index);
    let applied = planes.fold(node.raft.applied_index, u64::min);
    let up = node.members.iter().filter(|m| matches!(m.health, Health::Up | Health::Unmonitored));
    let (up, all) = (up.count(), node.members.len());
    let standby_count = node.members.iter().filter(|member| member.is_standby()).count();
    let tone = if up + standby_count == all { Tone::Good } else { Tone::Between };
    let requests = node.virtual_servers.iter().map(|server| server.requests_total).sum::<u64>();
    let is_traffic = report.role == NodeRole::Traffic;
    vec![
        report.name.as_str().into(),
        report.role.as_str().into(),
        Field::toned(&node.raft.state, Tone::Good),
        applied.into(),
        if is_traffic { Field::toned(format!("{up}/{all}"), tone) } else { "".into() },
        if is_traffic { requests.into() } else { "".into() },
        node.version.as_str().into(),
    ]
}

fn silent_row(report: &NodeReport) -> Vec<Field> {
    let mut row: Vec<Field> = vec![
        report.name.as_str().into(),
        report.role.as_str().into(),
        Field::toned("no response", Tone::Bad),
    ];
    row.extend((0..4).map(|_| Field::from("")));
    row
}

/// Members that do not get all traffic, as each node sees them.
fn members(status: &ClusterStatus) -> Table {
    let mut table =
        Table::new(&["POOL", "MEMBER", "ADMIN STATE", "HEALTH", "SINCE", "NODE", "REASON"]);
    for report in &status.nodes {
        let members = report.status.iter().flat_map(|node| &node.members);
        for member in members.filter(|member| !gets_traffic(member)) {
            table.row(member_row(report, member));
        }
    }
    table
}

fn gets_traffic(member: &MemberStatus) -> bool {
    member.admin_state == AdminState::Enabled
        && matches!(member.health, Health::Up | Health::Unmonitored)
}

fn member_row(report: &NodeReport, member: &MemberStatus) -> Vec<Field> {
    let (health, tone) = member_word(member);
    vec![
        member.pool.as_str().into(),
        member.member.as_str().into(),
        match member.admin_state {
            AdminState::Enabled => Field::from("enabled"),
            other => Field::toned(other.as_str().replace('_', " "), Tone::Between),
        },
        Field::toned(health, tone),
        utc(member.since_ms).into(),
        report.name.as_str().into(),
        member_reason(member).into(),
    ]
}
