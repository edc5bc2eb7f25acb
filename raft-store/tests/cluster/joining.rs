//! Join tokens.

use ballast_raft_store::IdentityError;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn join_token_works_once_and_only_for_its_cluster() {
    let (a, stranger) = (first_node().await, first_node().await);
    let token = a.store().create_join_token(NodeRole::Traffic, origin(), None).await.unwrap();
    let directory = TempDir::new().unwrap();
    let (_listener, address) = listen();
    let options = join_options("b", address);
    // The token is never sent to another cluster.
    let elsewhere = stranger.address.to_string();
    let wrong = identity::join(directory.path(), &token.text, &elsewhere, &options).await;
    assert!(matches!(wrong, Err(IdentityError::Peer { .. })), "{wrong:?}");
    let peer = a.address.to_string();
    let before = a.store().status().last_log_index;
    identity::join(directory.path(), &token.text, &peer, &options).await.unwrap();
    // One entry adds the node, and another adds it to the Raft membership.
    let log_index = before + 2;
    wait_for("b is a learner", || a.store().status().last_log_index == log_index).await;
    let other = TempDir::new().unwrap();
    let used = identity::join(other.path(), &token.text, &peer, &join_options("c", address)).await;
    assert!(matches!(used, Err(IdentityError::Refused { .. })), "{used:?}");
    assert_eq!(a.store().status().last_log_index, log_index, "a refusal costs no entry");
    let garbage = identity::join(other.path(), "garbage", &peer, &options).await;
    assert!(matches!(garbage, Err(IdentityError::NotAToken)));
    stop_all(vec![a, stranger]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_join_token_is_refused() {
    let a = first_node().await;
    let token = a.store().create_join_token(NodeRole::Traffic, origin(), None).await.unwrap();
    // Recreate the same ticket with an expiry in the past.
    let ticket = a.store().snapshot().state.cluster.join_tickets[&token.id].clone();
    let body = CommandBody::CreateJoinTicket {
        id: token.id.clone(),
        secret_hash: ticket.secret_hash,
        role: ticket.role,
        expires_at_ms: 1,
    };
    a.store().propose(Command { at_ms: 0, ..command(body) }).await.unwrap();
    let directory = TempDir::new().unwrap();
    let (_listener, address) = listen();
    let peer = a.address.to_string();
    let joined =
        identity::join(directory.path(), &token.text, &peer, &join_options("b", address)).await;
    assert!(matches!(joined, Err(IdentityError::Refused { .. })), "{joined:?}");
    stop_all(vec![a]).await;
}
