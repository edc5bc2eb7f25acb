//! What is wrong with the cluster itself: its nodes, the replication, and what each node carries out.

use std::fmt;

use super::{Diagnosis, Subject, named};
use crate::base::kind::Kind;
use crate::base::words::counted;

diagnoses! {
    /// What is wrong with the cluster or one of its nodes.
    ClusterProblem {
        /// Too few voting nodes are responding, so the configuration is read-only.
        QuorumLost(Critical, "quorum_lost") {
            answering_count: usize,
            voter_count: usize,
            missing: Vec<String>,
            #[serde(default)]
            disk_full: Vec<String>,
            #[serde(default)]
            advertising: Vec<String>,
        }
        /// The nodes are electing a leader.
        NoLeader(Warning, "no_leader") {}
        /// The queried node is not part of the majority, which is operating without it.
        OutsideMajority(Warning, "outside_majority") { writable_nodes: Vec<String> }
        /// A node has been missing committed entries for several seconds. It is degraded and hands over its traffic
        /// groups.
        NodeStale(Warning, "node_stale") { node: String, applied_index: u64, missing_index: u64 }
        /// A node was dropped by `continue-alone` and has not rejoined.
        NodeDropped(Warning, "node_dropped") { node: String }
        /// A member's state was changed without a quorum. The change applies to one node only until it is merged into
        /// the Raft log.
        MemberChangePending(Warning, "member_change_pending") {
            node: String,
            pool: String,
            member: String,
            admin_state: String,
            actor: String,
        }
        /// The file system that holds a node's state directory is full.
        DiskFull(Critical, "disk_full") { node: String }
        /// The file system that holds a node's state directory is nearly full.
        DiskNearlyFull(Warning, "disk_nearly_full") { node: String, free_bytes: u64 }
        /// Another process was started from a copy of a node's state directory.
        NodeCopied(Critical, "node_copied") {
            node: Option<String>,
            node_id: u64,
            address: String,
            heard_before_s: u64,
        }
        /// A node is responding but is missing the latest Raft log entries.
        VoterLagging(Warning, "voter_lagging") { node: Option<String>, node_id: u64 }
        /// A node is not responding.
        NodeSilent(Warning, "node_silent") { node: String, error: String }
        /// A node has not applied the latest Raft log entries.
        NodeBehind(Warning, "node_behind") { node: String, entry_count: u64 }
        /// A plane (a component of a node) cannot apply the configuration.
        PlaneFailed(Warning, "plane_failed") { node: String, plane: String, error: String }
        /// A plane (a component of a node) is still running an older configuration.
        PlaneBehind(Warning, "plane_behind") {
            node: String,
            plane: String,
            applied_index: u64,
            newest_index: u64,
        }
        /// The clocks of two nodes differ.
        ClocksApart(Warning, "clocks_apart") {
            fast_node: String,
            slow_node: String,
            apart_ms: i64,
        }
        /// A change is awaiting confirmation and will be rolled back without it (confirmed commit).
        ChangeUnconfirmed(Info, "change_unconfirmed") {
            change: u64,
            actor: String,
            resource_count: usize,
            left_s: i64,
        }
        /// A change was not confirmed in time and cannot be rolled back.
        ChangeNotUndone(Warning, "change_not_undone") { change: u64, actor: String, error: String }
        /// A change was rolled back because it was not confirmed.
        ChangeUndone(Warning, "change_undone") {
            change: u64,
            actor: String,
            undone_index: u64,
            undone_by: String,
            overwritten: Vec<String>,
            left: Vec<String>,
        }
        /// A certificate's private key was exposed to everyone with read access to the configuration.
        KeyExposed(Warning, "certificate_key_exposed") { certificate: String }
        /// Users sign in through an LDAP directory that is queried without TLS.
        DirectoryExposed(Warning, "directory_exposed") { provider: String }
        /// There are more problems than are listed.
        MoreProblems(Info, "more_problems") { more_count: usize }
    }
}

impl Diagnosis for ClusterProblem {
    fn resource(&self) -> Option<Subject> {
        let node = |name: &str| Subject::new(Kind::Node, name);
        match self {
            Self::QuorumLost { .. }
            | Self::NoLeader {}
            | Self::OutsideMajority { .. }
            | Self::NodeDropped { .. }
            | Self::ChangeUnconfirmed { .. }
            | Self::ChangeNotUndone { .. }
            | Self::ChangeUndone { .. }
            | Self::MoreProblems { .. } => None,
            Self::NodeCopied { node: name, .. } | Self::VoterLagging { node: name, .. } => {
                name.as_deref().map(node)
            }
            Self::NodeSilent { node: name, .. }
            | Self::NodeBehind { node: name, .. }
            | Self::NodeStale { node: name, .. }
            | Self::DiskFull { node: name }
            | Self::DiskNearlyFull { node: name, .. }
            | Self::PlaneFailed { node: name, .. }
            | Self::PlaneBehind { node: name, .. }
            | Self::ClocksApart { fast_node: name, .. } => Some(node(name)),
            Self::MemberChangePending { node, pool, member, .. } => {
                Some(Subject::member(pool, member).on(node))
            }
            Self::KeyExposed { certificate } => Some(Subject::new(Kind::Certificate, certificate)),
            Self::DirectoryExposed { provider } => {
                Some(Subject::new(Kind::IdentityProvider, provider))
            }
        }
    }
}

impl fmt::Display for ClusterProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::QuorumLost { answering_count, voter_count, missing, disk_full, advertising } => {
                let needed_count = voter_count / 2 + 1;
                write!(
                    f,
                    "no quorum, so the configuration is read-only (traffic is not affected): {answering_count} of \
                     {voter_count} voting nodes are responding, {needed_count} required; "
                )?;
                let causes = QuorumCause::all(*voter_count, missing, disk_full, advertising);
                f.write_str(&causes.iter().map(quorum_cause).collect::<Vec<_>>().join("; "))
            }
            Self::NoLeader {} => f.write_str(
                "a leader election is in progress; configuration changes wait until it completes",
            ),
            Self::OutsideMajority { writable_nodes } => write!(
                f,
                "this node cannot reach the leader or cannot store changes, but the cluster has a quorum; send \
                 changes to {}",
                writable_nodes.join(" or ")
            ),
            Self::NodeStale { node, applied_index, missing_index } => write!(
                f,
                "node {node} has a stale configuration (applied index {applied_index}, committed index \
                 {missing_index}) and is handing its traffic groups to an up-to-date node; check its disk and its \
                 connection to the leader"
            ),
            Self::NodeDropped { node } => write!(
                f,
                "node {node} was dropped when the cluster continued alone; run `ballastd rejoin` on it, or remove it \
                 permanently with `ballastctl node remove {node}`"
            ),
            Self::MemberChangePending { node, pool, member, admin_state, actor } => write!(
                f,
                "pool {pool}: {actor} set member {member} to {admin_state} without a quorum. Only {node} has this \
                 change; the other nodes get it when the quorum returns"
            ),
            Self::DiskFull { node } => write!(
                f,
                "the disk of {node} is full, so the node may be unable to store changes or vote; free at least 16 \
                 MiB on the file system that holds its state directory"
            ),
            Self::DiskNearlyFull { node, free_bytes } => write!(
                f,
                "the disk of {node} is nearly full: {} MiB are free for its state directory",
                free_bytes >> 20
            ),
            Self::NodeCopied { node, node_id, address, heard_before_s } => write!(
                f,
                "a process on {address} was started from a copy of the state directory of {} and is being rejected \
                 (last seen {heard_before_s} s ago); stop it and delete the copy to prevent duplicate addresses and \
                 conflicting writes",
                called(node.as_deref(), *node_id)
            ),
            Self::VoterLagging { node, node_id } => write!(
                f,
                "{} has been missing the latest Raft log entries for several seconds; its network or disk is slow, \
                 or it cannot reach the leader",
                called(node.as_deref(), *node_id)
            ),
            Self::NodeSilent { node, error } => write!(f, "node {node} is not responding: {error}"),
            Self::NodeBehind { node, entry_count } => {
                let entries = counted(*entry_count, "entry", "entries");
                write!(f, "node {node} is {entries} behind in the Raft log")
            }
            Self::PlaneFailed { node, plane, error } => {
                write!(f, "node {node}: the {plane} plane cannot apply the configuration: {error}")
            }
            Self::PlaneBehind { node, plane, applied_index, newest_index } => write!(
                f,
                "node {node}: the {plane} plane has applied index {applied_index}, but the latest is {newest_index}"
            ),
            Self::ClocksApart { fast_node, slow_node, apart_ms } => write!(
                f,
                "the clock of node {fast_node} is {} ahead of node {slow_node}; synchronize both with NTP, because \
                 tokens, certificates and logs depend on the time",
                apart(*apart_ms)
            ),
            Self::ChangeUnconfirmed { change, actor, resource_count, left_s } => write!(
                f,
                "change {change} by {actor} ({}) will be rolled back in {} unless it is confirmed; run `ballastctl \
                 confirm {change}`",
                counted(*resource_count, "resource", "resources"),
                apart(left_s.saturating_mul(1_000))
            ),
            Self::ChangeNotUndone { change, actor, error } => write!(
                f,
                "change {change} by {actor} was not confirmed in time and cannot be rolled back: {error}; fix the \
                 cause, or confirm the change"
            ),
            Self::ChangeUndone { change, actor, undone_index, undone_by, overwritten, left } => {
                write!(
                    f,
                    "change {change} by {actor} was not confirmed and was rolled back by {undone_by} (change \
                     {undone_index}){}{}",
                    named(
                        "; later changes to these resources were also rolled back: ",
                        overwritten
                    ),
                    named("; kept because other resources use them: ", left)
                )
            }
            Self::KeyExposed { certificate } => write!(
                f,
                "certificate {certificate}: its private key was readable by everyone with read access to the \
                 configuration; replace the certificate and key, and revoke the old certificate"
            ),
            Self::DirectoryExposed { provider } => write!(
                f,
                "identity provider {provider}: passwords are sent in cleartext because plain is true; enable TLS on \
                 the directory server"
            ),
            Self::MoreProblems { more_count } => write!(f, "and {more_count} more"),
        }
    }
}

/// One reason why the cluster has no quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum QuorumCause<'a> {
    /// The voters are responding, but have not elected a leader.
    NoLeader,
    /// These voters are not responding.
    Missing(&'a [String]),
    /// The other node of a pair is not responding, so this node may continue alone.
    PeerMissing(&'a str),
    /// This voter's disk is full.
    DiskFull(&'a str),
    /// This voter is not responding, but still sends VRRP advertisements.
    Advertising(&'a str),
}

impl<'a> QuorumCause<'a> {
    /// The causes that the parameters of [`ClusterProblem::QuorumLost`] describe.
    pub fn all(
        voter_count: usize,
        missing: &'a [String],
        disk_full: &'a [String],
        advertising: &'a [String],
    ) -> Vec<Self> {
        let mut causes = Vec::new();
        causes.extend((!missing.is_empty()).then_some(Self::Missing(missing)));
        causes.extend(disk_full.iter().map(|node| Self::DiskFull(node)));
        causes.extend(advertising.iter().map(|node| Self::Advertising(node)));
        match (missing, causes.len()) {
            (_, 0) => vec![Self::NoLeader],
            ([peer], 1) if voter_count == 2 => vec![Self::PeerMissing(peer)],
            _ => causes,
        }
    }
}

fn quorum_cause(cause: &QuorumCause<'_>) -> String {
    match cause {
        QuorumCause::NoLeader => "no leader has been elected yet".to_owned(),
        QuorumCause::Missing(nodes) => format!("missing: {}", nodes.join(", ")),
        QuorumCause::PeerMissing(peer) => format!(
            "missing: {peer}. Members can still be drained; if {peer} stays down, run `ballastctl cluster \
             continue-alone`"
        ),
        QuorumCause::DiskFull(node) => format!("{node} cannot vote because its disk is full"),
        QuorumCause::Advertising(node) => {
            format!("{node} still sends VRRP advertisements, so check the cluster link to it")
        }
    }
}

/// A node by its name, or by its number where it is not declared any more.
fn called(node: Option<&str>, node_id: u64) -> String {
    node.map_or_else(|| format!("node ID {node_id}"), |node| format!("node {node}"))
}

/// A difference of clocks in the largest unit that leaves something to tell.
fn apart(ms: i64) -> String {
    let seconds = ms / 1_000;
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}
