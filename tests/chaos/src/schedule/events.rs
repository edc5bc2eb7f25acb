//! The faults and actions that a schedule is made of. Nodes and members are given by their index.

use ballast_test_support::Segment;

use crate::layout::{Layout, MEMBERS};

/// Something that breaks, and is healed later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A fault of a node.
    Node(usize, NodeFault),
    /// A fault of a member.
    Member(usize, MemberFault),
    /// The switch drops frames between two parties.
    Partition {
        /// The network.
        segment: Segment,
        /// The sender.
        from: Party,
        /// The receiver.
        to: Party,
        /// Whether frames in the other direction still pass.
        is_one_way: bool,
    },
}

/// What breaks on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeFault {
    /// It loses all links, its processes and its kernel's state at once.
    Power,
    /// Its processes get SIGKILL.
    Crash,
    /// Its processes get SIGSTOP.
    Freeze,
    /// An interface loses its carrier.
    Link(Segment),
    /// Its default route is deleted.
    DefaultRoute,
    /// Its route to the members is a black hole.
    MemberRoute,
    /// Its switch port silently drops large packets.
    Mtu(Segment),
    /// The disk of its state directory is full.
    FullDisk,
    /// Its time of day jumps, and jumps back when the fault is healed.
    ClockJump {
        /// How far ahead it is.
        by_s: i64,
    },
}

/// What breaks on a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberFault {
    /// It accepts connections and never responds.
    Hang,
    /// It resets each connection that sends data.
    Reset,
    /// It responds with 500 while its health check passes.
    Errors,
    /// It refuses connections.
    Crash,
}

/// One side of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Party {
    /// A node.
    Node(usize),
    /// The router, and so all clients.
    Router,
    /// All members.
    Members,
}

/// What an operator does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Applies a changed configuration.
    Apply,
    /// Drains a member until [`Action::Resume`].
    Drain(usize),
    /// Puts a node in maintenance until [`Action::Resume`].
    Maintenance(usize),
    /// Ends the drain or the maintenance.
    Resume,
    /// Fails the traffic group over.
    Failover,
    /// Hands a node over to a new process.
    Upgrade(usize),
    /// Stops a node gracefully, and starts it.
    Restart(usize),
    /// Restores the backup from the start of the run.
    Restore,
    /// Stops a node gracefully, and joins an empty one under its name.
    Replace(usize),
}

impl Fault {
    /// Whether healing one of the two would heal or disturb the other.
    pub(super) fn conflicts_with(self, other: Self) -> bool {
        use NodeFault::{ClockJump, Link, Power};
        match (self, other) {
            (Self::Node(node, one), Self::Node(other_node, other)) if node == other_node => {
                one == other
                    || one.stops_the_process() && other.stops_the_process()
                    || matches!(
                        (one, other),
                        (Power, Link(_)) | (Link(_), Power) | (ClockJump { .. }, ClockJump { .. })
                    )
            }
            (Self::Member(one, _), Self::Member(other, _)) => one == other,
            (
                Self::Partition { segment, from, to, .. },
                Self::Partition { segment: other, from: a, to: b, .. },
            ) => segment == other && ((from, to) == (a, b) || (from, to) == (b, a)),
            _ => false,
        }
    }

    /// Whether the action needs a process that this fault takes away.
    pub(super) fn prevents(self, action: Action) -> bool {
        matches!((self, action), (Self::Node(node, fault), Action::Upgrade(target) | Action::Restart(target))
            if node == target && fault.stops_the_process())
    }

    /// A description for the timeline.
    pub fn describe(self, layout: Layout) -> String {
        let party = |party| match party {
            Party::Node(node) => layout.nodes()[node],
            Party::Router => "the router",
            Party::Members => "the members",
        };
        match self {
            Self::Node(node, fault) => format!("{} {}", layout.nodes()[node], fault.describe()),
            Self::Member(member, fault) => {
                let what = match fault {
                    MemberFault::Hang => "hangs",
                    MemberFault::Reset => "resets connections",
                    MemberFault::Errors => "responds with 500",
                    MemberFault::Crash => "refuses connections",
                };
                format!("{} {what}", MEMBERS[member])
            }
            Self::Partition { segment, from, to, is_one_way } => {
                let (first, second) = if is_one_way { ("from", "to") } else { ("between", "and") };
                format!(
                    "the {} network drops frames {first} {} {second} {}",
                    network(segment),
                    party(from),
                    party(to)
                )
            }
        }
    }
}

impl NodeFault {
    pub(crate) fn stops_the_process(self) -> bool {
        matches!(self, Self::Power | Self::Crash | Self::Freeze)
    }

    fn describe(self) -> String {
        match self {
            Self::Power => "has no power".to_owned(),
            Self::Crash => "is killed".to_owned(),
            Self::Freeze => "is frozen".to_owned(),
            Self::Link(segment) => format!("has no {} link", network(segment)),
            Self::DefaultRoute => "has no default route".to_owned(),
            Self::MemberRoute => "has no route to the members".to_owned(),
            Self::Mtu(segment) => {
                format!("loses large packets on the {} network", network(segment))
            }
            Self::FullDisk => "has a full disk".to_owned(),
            Self::ClockJump { by_s } => format!("has its clock off by {by_s:+} s"),
        }
    }
}

impl Action {
    /// Whether it stays in effect until [`Action::Resume`].
    pub(super) fn lasts(self) -> bool {
        matches!(self, Self::Drain(_) | Self::Maintenance(_))
    }

    /// A description for the timeline.
    pub fn describe(self, layout: Layout) -> String {
        let nodes = layout.nodes();
        match self {
            Self::Apply => "apply a change".to_owned(),
            Self::Drain(member) => format!("drain {}", MEMBERS[member]),
            Self::Maintenance(node) => format!("put {} in maintenance", nodes[node]),
            Self::Resume => "end the drain or maintenance".to_owned(),
            Self::Failover => "fail the group over".to_owned(),
            Self::Upgrade(node) => format!("upgrade {}", nodes[node]),
            Self::Restart(node) => format!("restart {}", nodes[node]),
            Self::Restore => "restore the backup".to_owned(),
            Self::Replace(node) => format!("replace {}", nodes[node]),
        }
    }
}

fn network(segment: Segment) -> &'static str {
    match segment {
        Segment::Clients => "front",
        Segment::Cluster => "cluster",
        Segment::Members => "back",
    }
}
