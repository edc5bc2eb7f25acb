use std::fs;

use super::*;

#[test]
fn if_needed_creates_a_cluster_only_once() {
    let directory = tempfile::tempdir().unwrap();
    let (config, state) = (directory.path().join("node.toml"), directory.path().join("state"));
    let text = format!("name = 'lb1'\nstate_dir = {state:?}\ncluster.listen = '127.0.0.1:7400'");
    fs::write(&config, text).unwrap();
    let init = |if_needed| {
        let (config, cluster_name) = (config.clone(), "test".to_owned());
        run(&Arguments { config, cluster_name, if_needed, json: false })
    };
    let uid = || identity::load(&state).map(|it| it.cluster_uid().to_owned());

    init(true).unwrap();
    let first = uid().unwrap();
    init(true).unwrap();
    assert_eq!(uid().unwrap(), first);
    init(false).unwrap_err();

    fs::create_dir(state.join("quarantine-1")).unwrap();
    fs::rename(state.join("identity"), state.join("quarantine-1/identity")).unwrap();
    init(true).unwrap();
    assert!(matches!(uid(), Err(IdentityError::Quarantined { .. })));
}
