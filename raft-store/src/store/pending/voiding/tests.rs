use std::sync::Arc;

use serde_json::json;

use super::*;
use crate::storage::STORE_DIR;

#[test]
fn a_change_is_void_once_an_older_version_has_had_a_quorum() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join(STORE_DIR)).unwrap();
    let change = json!({
        "id": "a", "pool": "web", "pool_uid": "uid", "member": "m", "origin": { "actor": "ada" }, "at_ms": 1,
        "base": { "admin_state": "enabled" }, "state": { "admin_state": "forced_offline" }, "log_index": 10,
    });
    pending_file::write(directory.path(), &[serde_json::from_value(change).unwrap()]).unwrap();
    let voided = |format, log_index| {
        let mut state = State::default();
        Arc::make_mut(&mut state.cluster).formats.insert(1, format);
        read(directory.path(), &state, 1, log_index)[0].voided
    };
    assert_eq!(voided(OPERATIONS, 20), None, "it stopped between catching up and merging");
    assert_eq!(voided(OPERATIONS - 1, 10), None, "it was upgraded without a quorum");
    assert_eq!(voided(OPERATIONS - 1, 11), Some(PendingVerdict::RolledBack));
    assert_eq!(voided(OPERATIONS, 12), Some(PendingVerdict::RolledBack), "the verdict is stored");
}
