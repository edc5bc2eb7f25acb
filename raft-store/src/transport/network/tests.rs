use std::sync::Arc;

use tempfile::TempDir;

use super::*;
use crate::identity::testing::first_node;
use crate::store::contact::Contact;

/// It answers with status 200 all the same, and counted for the quorum that a removal must leave.
#[tokio::test]
async fn node_whose_store_has_stopped_is_no_replica() {
    let directory = TempDir::new().unwrap();
    let contact = Arc::new(Contact::default());
    let peers = Peers::new(&first_node(directory.path()), Arc::clone(&contact)).unwrap();
    let network = PeerNetwork::new(2, peers, Flushes::default());
    let hear = |answer: Result<AppendEntriesResponse<u64>, RaftError<u64>>| {
        let answer = to_json(&answer).unwrap();
        network.read::<AppendEntriesResponse<u64>, openraft::error::Infallible>(Ok(answer))
    };
    hear(Err(RaftError::Fatal(Fatal::Panicked))).unwrap_err();
    assert!(!contact.is_replicating(2));
    hear(Ok(AppendEntriesResponse::Success)).unwrap();
    assert!(contact.is_replicating(2));
}
