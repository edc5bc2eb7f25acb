//! What was observed during a run. Times are in milliseconds since its start, and every series is sorted by them.

use std::collections::BTreeSet;

/// Everything that the checker knows.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The sites and their clients.
    pub sites: Vec<Site>,
    /// The nodes, traffic nodes first.
    pub nodes: Vec<Node>,
    /// When faults were active. Their descriptions are only for the timeline.
    pub faults: Vec<(Span, String)>,
    /// The operator's actions.
    pub actions: Vec<Planned>,
    /// The names of the resources whose creation was acknowledged, and when.
    pub writes: Vec<(u64, String)>,
    /// Who had each address after each healing.
    pub owners: Vec<Owners>,
    /// Other events, only for the timeline.
    pub notes: Vec<(u64, String)>,
    /// The end of the run.
    pub end_ms: u64,
}

/// A period that includes both ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span {
    /// Its start.
    pub from_ms: u64,
    /// Its end.
    pub to_ms: u64,
}

/// A request of a client or of a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// When it began.
    pub at_ms: u64,
    /// Why it failed.
    pub failure: Option<String>,
}

/// A site, or a virtual server in a kernel mode.
#[derive(Clone, Debug, Default)]
pub struct Site {
    /// Its name.
    pub name: String,
    /// The requests of clients that open a new connection for each, at a constant rate.
    pub requests: Vec<Attempt>,
    /// The failed requests of a client that keeps its connection open. Their times are approximate.
    pub keep_alive_failures: Vec<Attempt>,
    /// The members of its pool.
    pub members: Vec<Member>,
}

/// A member, as measured without Ballast.
#[derive(Clone, Debug, Default)]
pub struct Member {
    /// Its name.
    pub name: String,
    /// For each traffic node: requests from that node's machine to the member.
    pub paths: Vec<Vec<Attempt>>,
    /// When the operator may have had it out of service.
    pub drained: Vec<Span>,
}

/// A node.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// Its name.
    pub name: String,
    /// Requests from the clients' machine to a plain web server on the node's machine. Empty for a witness.
    pub front: Vec<Attempt>,
    /// Whether its process responded at all.
    pub liveness: Vec<Attempt>,
    /// When the operator may have had it in maintenance.
    pub drained: Vec<Span>,
    /// The statuses that it returned.
    pub statuses: Vec<Status>,
    /// The names of the written resources that it had at the end.
    pub stored: BTreeSet<String>,
}

/// The cluster's status according to one node.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// When it arrived.
    pub at_ms: u64,
    /// Its warnings and critical problems.
    pub problems: Vec<Problem>,
}

/// A problem in a status.
#[derive(Clone, Debug, Default)]
pub struct Problem {
    /// Its code.
    pub code: String,
    /// The sites and virtual servers that it names.
    pub names: Vec<String>,
    /// Its text.
    pub message: String,
}

/// An operator's action.
#[derive(Clone, Debug, Default)]
pub struct Planned {
    /// From its start until it had taken effect.
    pub span: Span,
    /// What was done.
    pub text: String,
    /// Why it did not succeed.
    pub error: Option<String>,
    /// The documented limit: how many times it may reset the connections that are open at that moment.
    pub reset_count: usize,
}

/// The nodes that attract an address's traffic, according to their kernels or to the router.
#[derive(Clone, Debug, Default)]
pub struct Owners {
    /// When they were read.
    pub at_ms: u64,
    /// The address.
    pub address: String,
    /// The nodes.
    pub nodes: Vec<String>,
    /// Whether the address is meant to have several, as with BGP.
    pub is_shared: bool,
}

impl Span {
    /// The period between two times.
    pub fn new(from_ms: u64, to_ms: u64) -> Self {
        Self { from_ms, to_ms }
    }

    /// Whether it includes this time.
    pub fn contains(self, at_ms: u64) -> bool {
        (self.from_ms..=self.to_ms).contains(&at_ms)
    }

    /// Whether the two have a moment in common.
    pub fn overlaps(self, other: Self) -> bool {
        self.from_ms <= other.to_ms && other.from_ms <= self.to_ms
    }

    /// The attempts of a series that began in it.
    pub fn of(self, series: &[Attempt]) -> &[Attempt] {
        let rest = &series[series.partition_point(|it| it.at_ms < self.from_ms)..];
        &rest[..rest.partition_point(|it| it.at_ms <= self.to_ms)]
    }
}

impl Owners {
    /// Whether there are as many as there should be.
    pub fn are_right(&self) -> bool {
        self.nodes.len() == 1 || self.is_shared && !self.nodes.is_empty()
    }
}

/// The attempts that failed.
pub fn failures(series: &[Attempt]) -> impl DoubleEndedIterator<Item = &Attempt> {
    series.iter().filter(|it| it.failure.is_some())
}
