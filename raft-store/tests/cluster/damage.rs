//! Stores that are corrupt, missing or in use. A node never starts from such a store by guessing its contents.

use std::path::PathBuf;

use ballast_raft_store::IdentityError;

use super::*;

fn files_below(directory: &Path, name: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    entries.filter(|path| path.file_name().unwrap().to_str().unwrap().ends_with(name)).collect()
}

async fn quarantined(damage: impl FnOnce(&Path)) {
    let mut node = first_node().await;
    for number in 0..60 {
        applied(node.store(), &format!("m{number}")).await;
    }
    let state_dir = node.directory.path().to_owned();
    let snapshots = state_dir.join("store/snapshots");
    wait_for("a snapshot", || files_below(&snapshots, ".snapshot").len() == 1).await;
    node.stop().await;
    damage(&state_dir);
    let error = open(&state_dir, node.address).await.err().expect("it opens damaged");
    let OpenError::Quarantined { quarantine, .. } = &error else { panic!("{error:?}") };
    assert!(error.to_string().contains("recover --sole-survivor"), "{error}");
    assert!(quarantine.join("identity/node.json").exists(), "nothing is deleted");
    // The node refuses to start under its old ID, and reports why.
    let again = open(&state_dir, node.address).await.err().unwrap();
    assert!(matches!(again, OpenError::Identity(IdentityError::Quarantined { .. })), "{again:?}");
}

fn overwrite(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = std::fs::read(path).unwrap();
    change(&mut bytes);
    std::fs::write(path, bytes).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn truncated_database_is_quarantined() {
    quarantined(|state_dir| {
        overwrite(&state_dir.join("store/db"), |bytes| bytes.truncate(bytes.len() / 3));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_database_is_quarantined() {
    quarantined(|state_dir| std::fs::remove_dir_all(state_dir.join("store")).unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_database_is_quarantined_even_without_its_sequence_file() {
    quarantined(|state_dir| {
        std::fs::remove_dir_all(state_dir.join("store")).unwrap();
        std::fs::remove_file(state_dir.join("store-sequence")).unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_snapshot_is_quarantined() {
    quarantined(|state_dir| {
        let snapshots = files_below(&state_dir.join("store/snapshots"), ".snapshot");
        overwrite(&snapshots[0], |bytes| *bytes.last_mut().unwrap() ^= 1);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_database_is_quarantined() {
    quarantined(|state_dir| {
        // Corrupt every copy of the entry in the file, so that the live one is certain to be hit.
        overwrite(&state_dir.join("store/db"), |bytes| {
            let needle = b"uid-m59";
            let found: Vec<_> =
                bytes.windows(needle.len()).enumerate().filter(|(_, w)| w == needle).collect();
            let found: Vec<usize> = found.into_iter().map(|(at, _)| at).collect();
            assert!(!found.is_empty());
            found.into_iter().for_each(|at| bytes[at] ^= 1);
        });
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn store_in_use_is_left_alone() {
    let node = first_node().await;
    let (_listener, address) = listen();
    drop(_listener);
    let error = open(node.directory.path(), address).await.err().unwrap();
    assert!(matches!(error, OpenError::Storage(_)), "{error:?}");
    applied(node.store(), "m").await;
    stop_all(vec![node]).await;
}

/// Regression test: rejoining used to need a token from an administrator, although the node could prove its identity.
#[tokio::test(flavor = "multi_thread")]
async fn node_with_a_damaged_store_rejoins_with_a_new_id() {
    let mut nodes = cluster().await;
    applied(nodes[0].store(), "m").await;
    let number = nodes[2].store().node_id();
    let (peer, address) = (nodes[0].address.to_string(), nodes[2].address);
    let options = join_options("c", address);
    let state_dir = nodes[2].directory.path().to_owned();
    nodes[2].stop().await;
    std::fs::remove_dir_all(state_dir.join("store")).unwrap();
    let error = open(&state_dir, address).await.err();
    assert!(matches!(error, Some(OpenError::Quarantined { .. })), "{error:?}");

    let report = identity::rejoin(&state_dir, &peer, &options).await.unwrap();
    assert_eq!(report.role, NodeRole::Witness);
    assert_ne!(report.node_id, number);
    nodes[2].start().await;
    wait_for("it votes, and its old number does not", || {
        let voters = nodes[0].store().status().voters;
        voters.len() == 3 && voters.contains(&report.node_id)
    })
    .await;
    wait_for("it has everything", || has(nodes[2].store(), "m")).await;

    let empty = TempDir::new().unwrap();
    let unknown = identity::rejoin(empty.path(), &peer, &options).await;
    assert!(matches!(unknown, Err(IdentityError::NoToken)), "{unknown:?}");
    stop_all(nodes).await;
}
