//! What the two processes say to each other.
//!
//! Invariant: a message has the same meaning in every version that understands its [`PROTOCOL`]; another
//! meaning is another protocol, and processes that have none in common part before anything was given up.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

/// The newest protocol that this version speaks: one more for every release that says or means something else.
pub const PROTOCOL: u32 = 1;
/// The oldest one.
const OLDEST_PROTOCOL: u32 = 1;

/// How either side introduces itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The oldest protocol that it speaks.
    pub oldest_protocol: u32,
    /// The newest.
    pub newest_protocol: u32,
    /// Its version, for people.
    pub version: String,
    /// Its process.
    pub pid: u32,
    /// The node's number in the cluster.
    pub node_id: u64,
    /// The newest configuration format that it reads. Absent from 0.2.0 and earlier, which also ignore
    /// [`ToOld::Count`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<u32>,
    /// Whether it understands [`ToNew::Earlier`] and [`ToOld::ExitOnClose`].
    #[serde(default)]
    pub shares_channels: bool,
    /// The upgrade timeout in the file that a new process has just read, in ms. It can extend that of the old process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_timeout_ms: Option<u64>,
    /// The `[kernel]` settings in that file, which the old process checks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kernel: Option<KernelSettings>,
}

/// The settings of the XDP program that a reload cannot change freely.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KernelSettings {
    /// The interfaces that are listed by name.
    pub interfaces: Vec<String>,
    /// Where the XDP program is pinned, if anywhere.
    pub pin_dir: Option<String>,
}

impl Hello {
    /// Of this process.
    pub fn new(version: &str, node_id: u64) -> Self {
        Self {
            oldest_protocol: OLDEST_PROTOCOL,
            newest_protocol: PROTOCOL,
            version: version.to_owned(),
            pid: std::process::id(),
            node_id,
            format: None,
            shares_channels: false,
            upgrade_timeout_ms: None,
            kernel: None,
        }
    }

    /// Whether this process can go on with the other one, and by which protocol.
    ///
    /// # Errors
    /// Why not, in a sentence.
    pub fn accepts(&self, other: &Self) -> Result<u32, String> {
        if other.oldest_protocol > self.newest_protocol
            || other.newest_protocol < self.oldest_protocol
        {
            return Err(format!(
                "version {} supports handover protocols {} to {}, but version {} supports {} to {}",
                self.version,
                self.oldest_protocol,
                self.newest_protocol,
                other.version,
                other.oldest_protocol,
                other.newest_protocol
            ));
        }
        if other.node_id != self.node_id {
            return Err(format!(
                "this process has node ID {}, but the other process has node ID {}",
                self.node_id, other.node_id
            ));
        }
        Ok(self.newest_protocol.min(other.newest_protocol))
    }
}

/// What the old process says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "say", rename_all = "snake_case")]
pub enum ToNew {
    /// First of all.
    Hello(Hello),
    /// Sockets come along: those of the node itself at first, those of virtual servers before
    /// [`Self::Go`], when no more are opened.
    Sockets {
        /// Whether the service manager has them open, too. Who does not know of it takes them for others.
        #[serde(default)]
        of_manager: bool,
    },
    /// The channel to a still older process comes along. The most recent is sent first, before [`Self::SocketsDone`].
    Earlier(Hello),
    /// There are no more that the new process needs to be prepared.
    SocketsDone,
    /// The store is closed: open it. A parcel comes along, with what is known of members; before it, one
    /// with what is known of clients and rate limits.
    Go {
        /// The index of the configuration that was carried out.
        index: u64,
    },
    /// Take these traffic groups over as they stand; they are owned by nobody else now.
    Own {
        /// Those that are Active here.
        groups: Vec<OwnedGroup>,
        /// The groups for which a fault has degraded the node.
        #[serde(default)]
        degraded: Vec<String>,
        /// Whether the node has not reached its cluster since it started.
        #[serde(default)]
        is_behind: bool,
        /// Some clients that have connected recently.
        #[serde(default)]
        clients: Vec<IpAddr>,
        /// Some listeners that another node has been able to connect to.
        #[serde(default)]
        listeners: Vec<SocketAddr>,
        /// The clients that got no reply over this node's route.
        #[serde(default)]
        misrouted: Vec<IpAddr>,
    },
    /// The BGP sessions and DNS listeners, in a parcel. Their sockets came before, as [`Self::Sockets`]. It is sent only if
    /// there are any, and so never to a version that does not know it.
    Routing,
    /// Sessions of datagrams, with a socket each, in their order.
    Sessions {
        /// What is known of each.
        sessions: Vec<MovedSession>,
    },
    /// It is done: datagrams are the new process's to read, and clients that were here end. A parcel comes
    /// along, with what has changed of clients.
    Done,
    /// The response to [`ToOld::Count`]. A parcel comes along, with the connections of the process and of those
    /// before it.
    Counted,
    /// A purge that the old process has applied to its own cache, in a parcel. Older versions ignore it.
    Purge,
}

/// A session of datagrams that changes its process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedSession {
    /// The cookie of the listening socket that its client sends to (`SO_COOKIE`, socket(7)).
    pub listener: u64,
    /// The client.
    pub client: SocketAddr,
    /// Which of the node's addresses it reached, where the socket has several.
    pub reached: Option<IpAddr>,
    /// The pool's uid.
    pub pool: String,
    /// The member.
    pub member: SocketAddr,
    /// How long it has lasted, in µs.
    pub age_us: u64,
    /// Datagrams that went to the member, and that came from it.
    pub asked_count: u64,
    /// See above.
    pub answered_count: u64,
    /// Bytes of them.
    pub received_bytes: u64,
    /// See above.
    pub sent_bytes: u64,
}

/// A traffic group that changes its process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnedGroup {
    /// Its name.
    pub name: String,
    /// Whether an operator moved it here.
    pub is_manual: bool,
}

/// What the new process says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "say", rename_all = "snake_case")]
pub enum ToOld {
    /// First of all.
    Hello(Hello),
    /// Everything is ready but for what the store has to say.
    Prepared,
    /// It accepts clients.
    Serving,
    /// It owns the groups.
    Owning,
    /// After it has taken over: the configuration is another one, which comes along as a parcel. Connections
    /// that are still with the old process go by it.
    Changed {
        /// Its index.
        index: u64,
    },
    /// After it has taken over: asks for the connections that are still with the old process.
    Count,
    /// After it has taken over: these floating addresses are about to leave the node. Older versions ignore it.
    Cut {
        /// The old process closes its connections to them.
        addresses: Vec<IpAddr>,
    },
    /// The response to [`ToNew::Purge`].
    Purged {
        /// The number of removed responses, or the error.
        result: Result<u64, String>,
    },
    /// Long after: another process has taken over from it in turn, and its end is no failure of the node.
    Succeeded,
    /// After it has taken over: says what it means if the channel closes. Older versions ignore it.
    ExitOnClose {
        /// Set while all newer processes hold the channel: it then closes only if the newest one has died.
        is_on: bool,
    },
    /// It can't go on, and ends.
    Failed {
        /// Why, in a sentence.
        why: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_without_a_common_protocol_part() {
        let own = Hello::new("1.0.0", 3);
        assert_eq!(own.accepts(&Hello::new("1.1.0", 3)), Ok(1));
        let newer = Hello { oldest_protocol: 2, newest_protocol: 3, ..own.clone() };
        assert!(own.accepts(&newer).unwrap_err().contains("supports handover protocols 1 to 1"));
        assert!(newer.accepts(&own).is_err());
        let wide = Hello { newest_protocol: 3, ..own.clone() };
        assert_eq!((own.accepts(&wide), wide.accepts(&own)), (Ok(1), Ok(1)));
    }

    #[test]
    fn another_node_is_refused() {
        let why = Hello::new("1.0.0", 3).accepts(&Hello::new("1.0.0", 4)).unwrap_err();
        assert!(why.contains("node ID 3") && why.contains("node ID 4"), "{why}");
    }
}
