//! What is wrong with the cluster itself: its nodes, the replication, and what each node carries out.

use super::Subject;
use super::phrase::{Phrase, clauses, duration, if_any, join, list, term};
use super::rollout::figures;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::reason::CheckFailure;
use crate::base::words::counted;
use crate::spec::site::rollout::PoolMeasurement;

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
        says "no quorum, so the configuration is read-only (nodes keep serving the last one): {answering_count} of \
            {voter_count} voting nodes are responding, {needed_count} required; {causes}",
            needed_count = voter_count / 2 + 1,
            causes = clauses(QuorumCause::all(*voter_count, missing, disk_full, advertising).iter().map(quorum_cause));
        /// The nodes are electing a leader.
        NoLeader(Warning, "no_leader") {}
        says "a leader election is in progress; configuration changes wait until it completes";
        /// The queried node is not part of the majority, which is operating without it.
        OutsideMajority(Warning, "outside_majority") { writable_nodes: Vec<String> }
        says "this node cannot reach the leader or cannot store changes, but the cluster has a quorum; send \
            changes to {writable_nodes}",
            writable_nodes = join(writable_nodes, phrase!(" or "));
        /// A node has been missing committed entries for several seconds. It is degraded and hands over its traffic
        /// groups.
        NodeStale(Warning, "node_stale") { node: String, applied_index: u64, missing_index: u64 }
        about Subject::new(Kind::Node, node);
        says "node {node} has a stale configuration (applied index {applied_index}, committed index \
            {missing_index}) and is handing its traffic groups to an up-to-date node; check its disk and its \
            connection to the leader";
        /// A node was dropped by `continue-alone` and has not rejoined.
        NodeDropped(Warning, "node_dropped") { node: String }
        says "node {node} was dropped when the cluster continued alone; run `ballastd rejoin` on it, or remove \
            it permanently with `ballastctl node remove {node}`";
        /// A member's state was changed without a quorum. The change applies to one node only until it is merged into
        /// the Raft log.
        MemberChangePending(Warning, "member_change_pending") {
            node: String,
            pool: String,
            member: String,
            admin_state: String,
            actor: String,
        }
        about Subject::member(pool, member).on(node);
        says "pool {pool}: {actor} set member {member} to {admin_state} without a quorum. Only {node} has this \
            change; the other nodes get it when the quorum returns",
            admin_state = term("admin_state", admin_state);
        /// An incident action was started or ended without a quorum. The change applies to one node only until it is
        /// merged into the Raft log.
        ActionPending(Warning, "action_pending") {
            node: String,
            kind: String [sample "site".to_owned()],
            name: String,
        }
        about Subject::new(Kind::from_noun(kind).unwrap_or(Kind::Node), name).on(node);
        says "{resource}: an incident action was changed without a quorum. Only {node} has this change; the other \
            nodes get it when the quorum returns",
            resource = Message::resource(Kind::from_noun(kind).unwrap_or(Kind::Node), name);
        /// The file system that holds a node's state directory is full.
        DiskFull(Critical, "disk_full") { node: String }
        about Subject::new(Kind::Node, node);
        says "the disk of {node} is full, so the node may be unable to store changes or vote; free at least 16 \
            MiB on the file system that holds its state directory";
        /// The file system that holds a node's state directory is nearly full.
        DiskNearlyFull(Warning, "disk_nearly_full") { node: String, free_bytes: u64 }
        about Subject::new(Kind::Node, node);
        says "the disk of {node} is nearly full: {free_mib} MiB are free for its state directory",
            free_mib = free_bytes >> 20;
        /// Another process was started from a copy of a node's state directory.
        NodeCopied(Critical, "node_copied") {
            node: Option<String> [sample None],
            node_id: u64,
            address: String,
            heard_before_s: u64,
        }
        about node.as_ref().map(|node| Subject::new(Kind::Node, node));
        says "a process on {address} was started from a copy of the state directory of {node} and is being \
            rejected (last seen {heard_before_s} s ago); stop it and delete the copy to prevent duplicate \
            addresses and conflicting writes",
            node = called(node.as_deref(), *node_id);
        /// A node is responding but is missing the latest Raft log entries.
        VoterLagging(Warning, "voter_lagging") { node: Option<String> [sample None], node_id: u64 }
        about node.as_ref().map(|node| Subject::new(Kind::Node, node));
        says "{node} has been missing the latest Raft log entries for several seconds; its network or disk is \
            slow, or it cannot reach the leader",
            node = called(node.as_deref(), *node_id);
        /// A node is not responding.
        NodeSilent(Warning, "node_silent") { node: String, error: String }
        about Subject::new(Kind::Node, node);
        says "node {node} is not responding: {error}";
        /// A node has not applied the latest Raft log entries.
        NodeBehind(Warning, "node_behind") { node: String, entry_count: u64 }
        about Subject::new(Kind::Node, node);
        says "node {node} is {entries} behind in the Raft log", entries = counted(*entry_count, "entry", "entries");
        /// A plane (a component of a node) cannot apply the configuration, or cannot do its work.
        PlaneFailed(Warning, "plane_failed") { node: String, plane: String, error: String }
        about Subject::new(Kind::Node, node);
        says "node {node}: {plane} has an error: {error}", plane = function_of(plane);
        /// A plane (a component of a node) is still running an older configuration.
        PlaneBehind(Warning, "plane_behind") {
            node: String,
            plane: String,
            applied_index: u64,
            newest_index: u64,
        }
        about Subject::new(Kind::Node, node);
        says "node {node}: {plane} has applied index {applied_index}, but the latest is {newest_index}",
            plane = function_of(plane);
        /// A Kubernetes controller reports that it cannot update its resources.
        ControllerFailing(Warning, "controller_failing") { controller: String, error: String }
        says "the Kubernetes controller {controller} is stalled, so pools no longer follow their pods: {error}";
        /// A Kubernetes controller that has reported before has stopped doing so, and its pools still exist.
        ControllerSilent(Warning, "controller_silent") { controller: String }
        says "the Kubernetes controller {controller} has stopped reporting, so pools no longer follow their pods; \
            check its pods and its token";
        /// The clocks of two nodes differ.
        ClocksApart(Warning, "clocks_apart") {
            fast_node: String,
            slow_node: String,
            apart_ms: i64,
        }
        about Subject::new(Kind::Node, fast_node);
        says "the clock of node {fast_node} is {apart} ahead of node {slow_node}; synchronize both with NTP, \
            because tokens, certificates and logs depend on the time",
            apart = fine_duration(apart_ms / 1_000);
        /// A change is awaiting confirmation and will be rolled back without it (confirmed commit).
        ChangeUnconfirmed(Info, "change_unconfirmed") {
            change: u64,
            actor: String,
            resource_count: usize,
            left_s: i64,
            #[serde(default)]
            auto_confirm: bool,
            #[serde(default)]
            lacks_quorum: bool,
        }
        says "change {change} by {actor} ({resources}) will be rolled back in {left} unless it is confirmed; \
            {check}run `ballastctl confirm {change}`{quorum}",
            quorum = match lacks_quorum {
                true => phrase!("; neither can happen until the cluster has a quorum again"),
                false => Phrase::default(),
            },
            check = match auto_confirm {
                true => phrase!("wait for the automatic check of its traffic, or "),
                false => Phrase::default(),
            },
            resources = counted(*resource_count, "resource", "resources"),
            left = fine_duration(*left_s);
        /// A change was not confirmed in time and cannot be rolled back.
        ChangeNotUndone(Warning, "change_not_undone") { change: u64, actor: String, error: String }
        says "change {change} by {actor} was not confirmed in time and cannot be rolled back: {error}; fix the \
            cause, or confirm the change";
        /// A change was rolled back because it was not confirmed.
        ChangeUndone(Warning, "change_undone") {
            change: u64,
            actor: String,
            undone_index: u64,
            undone_by: String,
            overwritten: Vec<String>,
            left: Vec<String>,
            #[serde(default)]
            kept: Vec<String>,
        }
        says "change {change} by {actor} was not confirmed and was rolled back by {undone_by} (change \
            {undone_index}){overwritten}{left}{kept}",
            kept = if_any(kept, |names| phrase!("; later edits to these resources by other users or by a rollout were kept: {names}", names)),
            overwritten = if_any(overwritten, |names| {
                phrase!("; later changes to these resources were also rolled back: {names}", names)
            }),
            left = if_any(left, |names| phrase!("; kept because other resources use them: {names}", names));
        /// A change with `auto_confirm` did not pass its check. `cause` is `errors`, `latency`, `traffic`, `inconclusive`,
        /// `hanging`, `silent_node`, `discovery`, `unavailable`, `untried`, `pending_removal`, `overwritten` or `mesh`.
        ChangeFailedCheck(Warning, "change_failed_check") {
            change: u64,
            actor: String,
            cause: CheckFailure,
            resource: String,
            before: PoolMeasurement,
            after: PoolMeasurement,
        }
        says "change {change} by {actor} did not pass its check and was rolled back, because {why}{measured}",
            measured = match cause {
                CheckFailure::Errors | CheckFailure::Latency | CheckFailure::Traffic | CheckFailure::Inconclusive => phrase!(
                    "; the check measured {after} after the change, and {before} before it",
                    after = figures(after),
                    before = figures(before)
                ),
                _ => Phrase::default(),
            },
            why = match cause {
                CheckFailure::Errors => phrase!("more requests to {resource} failed", resource),
                CheckFailure::Latency if after.average_us <= before.average_us => {
                    phrase!("most requests to {resource} took longer, which the averages hide", resource)
                }
                CheckFailure::Latency => phrase!("requests to {resource} took longer", resource),
                CheckFailure::Traffic => phrase!("clearly fewer requests to {resource} succeeded", resource),
                CheckFailure::Inconclusive if resource.is_empty() => phrase!("too few requests were measured to tell"),
                CheckFailure::Inconclusive => phrase!("requests to {resource} looked worse, and there were too few to tell", resource),
                CheckFailure::Hanging => phrase!("many requests to {resource} were still waiting for a response", resource),
                CheckFailure::SilentNode => phrase!("a node did not report its traffic"),
                CheckFailure::Discovery => phrase!("a discovery source of {resource} failed, or listed no instance", resource),
                CheckFailure::Unavailable => phrase!("members of {resource} were unavailable or failing", resource),
                CheckFailure::Untried => phrase!("clients stayed on draining members of {resource}, so the new members got too few requests", resource),
                CheckFailure::PendingRemoval => phrase!("it would have removed a site or a domain from labels later"),
                CheckFailure::Overwritten => phrase!("a later change had already overwritten it"),
                CheckFailure::Mesh => phrase!("calls in the service mesh are not measured"),
            };
        /// A certificate's private key was exposed to everyone with read access to the configuration.
        KeyExposed(Warning, "certificate_key_exposed") { certificate: String }
        about Subject::new(Kind::Certificate, certificate);
        says "certificate {certificate}: its private key was readable by everyone with read access to the \
            configuration; replace the certificate and key, and revoke the old certificate";
        /// Users sign in through an LDAP directory that is queried without TLS.
        DirectoryExposed(Warning, "directory_exposed") { provider: String }
        about Subject::new(Kind::IdentityProvider, provider);
        says "identity provider {provider}: passwords are sent in cleartext because plain is true; enable TLS \
            on the directory server";
        /// There are more problems than are listed.
        MoreProblems(Info, "more_problems") { more_count: usize }
        says "and {more_count} more";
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

fn quorum_cause(cause: &QuorumCause<'_>) -> Phrase {
    match *cause {
        QuorumCause::NoLeader => phrase!("no leader has been elected yet"),
        QuorumCause::Missing(nodes) => phrase!("missing: {nodes}", nodes = list(nodes)),
        QuorumCause::PeerMissing(peer) => phrase!(
            "missing: {peer}. Members can still be drained; if {peer} stays down, run `ballastctl cluster \
             continue-alone`",
            peer
        ),
        QuorumCause::DiskFull(node) => phrase!("{node} cannot vote because its disk is full", node),
        QuorumCause::Advertising(node) => {
            phrase!("{node} still sends VRRP advertisements, so check the cluster link to it", node)
        }
    }
}

/// A node by its name, or by its ID if it is no longer configured.
fn called(node: Option<&str>, node_id: u64) -> Phrase {
    match node {
        Some(node) => phrase!("node {node}", node),
        None => phrase!("node ID {node_id}", node_id),
    }
}

/// A duration in the largest unit of which it has at least two.
fn fine_duration(s: i64) -> Phrase {
    duration(s).in_english(match s {
        ..120 => return phrase!("{s} s", s),
        120..7_200 => format!("{} min", s / 60),
        7_200..172_800 => format!("{} h", s / 3_600),
        _ => format!("{} days", s / 86_400),
    })
}

/// What a plane does, in an operator's words.
fn function_of(plane: &str) -> Phrase {
    let english = match plane {
        "backup" => "the automatic backup",
        "ha" => "failover",
        "health" => "health checking",
        "kernel" => "kernel forwarding",
        "measurements" => "the metrics history",
        "proxy" => "the proxy",
        "store" => "the configuration store",
        other => other,
    };
    Phrase::Term { key: format!("{plane} @plane"), english: english.to_owned() }
}
