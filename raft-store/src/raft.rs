//! openraft's types as used here. They never leave this crate.

use std::fmt;
use std::io::Cursor;
use std::sync::{Arc, Weak};

use ballast_model::{Command, Outcome};
use openraft::{BasicNode, EntryPayload};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

openraft::declare_raft_types!(
    /// What the log holds and how nodes are named.
    pub(crate) TypeConfig:
        D = EncodedCommand,
        R = Option<Outcome>,
        NodeId = u64,
        Node = BasicNode,
        Entry = openraft::Entry<TypeConfig>,
        SnapshotData = Cursor<Vec<u8>>,
        Responder = openraft::impls::OneshotResponder<TypeConfig>,
        AsyncRuntime = openraft::TokioRuntime,
);

pub(crate) type Raft = openraft::Raft<TypeConfig>;
pub(crate) type Entry = openraft::Entry<TypeConfig>;
pub(crate) type LogId = openraft::LogId<u64>;
pub(crate) type Vote = openraft::Vote<u64>;
pub(crate) type StorageError = openraft::StorageError<u64>;
pub(crate) type StorageIOError = openraft::StorageIOError<u64>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<u64, BasicNode>;
pub(crate) type StoredMembership = openraft::StoredMembership<u64, BasicNode>;
pub(crate) type RaftMetrics = openraft::RaftMetrics<u64, BasicNode>;

/// A command as the JSON that its proposer wrote. It is carried and stored verbatim and read once
/// per node, so that a large declaration costs a copy of a pointer everywhere else.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct EncodedCommand {
    /// In the box that it was made in: a large one is not copied.
    text: Arc<Box<RawValue>>,
    /// What was read of it, while somebody waits for its outcome.
    #[serde(skip)]
    read: Weak<Command>,
}

impl EncodedCommand {
    pub(crate) fn encode(command: &Command) -> Result<Self, serde_json::Error> {
        let text = Arc::new(serde_json::value::to_raw_value(command)?);
        Ok(Self { text, read: Weak::new() })
    }

    /// What it says. Clones that are made later have it for as long as it is held.
    pub(crate) fn decode(&mut self) -> Result<Arc<Command>, serde_json::Error> {
        if let Some(command) = self.read.upgrade() {
            return Ok(command);
        }
        let command = Arc::new(serde_json::from_str(self.text.get())?);
        self.read = Arc::downgrade(&command);
        Ok(command)
    }

    pub(crate) fn len_bytes(&self) -> usize {
        self.text.get().len()
    }

    pub(crate) fn as_str(&self) -> &str {
        self.text.get()
    }
}

/// Bytes of an entry's command, which are nearly all that it takes.
pub(crate) fn command_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(command) => command.len_bytes(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

impl fmt::Debug for EncodedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Never the text: it may hold secrets.
        write!(f, "EncodedCommand({} bytes)", self.len_bytes())
    }
}
