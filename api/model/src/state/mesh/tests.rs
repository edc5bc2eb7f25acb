use std::sync::Arc;

use serde_json::{Value, json};

use super::resolve::SidecarConfig;
use crate::base::resource::{Labels, Resource, Spec};
use crate::config::Table;
use crate::config::rejection::Rejection;
use crate::log::mesh::{Credential, EnrollmentToken, MeshChange, Registration, WorkloadState};
use crate::spec::pool::AdminState;
use crate::state::State;

fn put<S: Spec>(table: &mut Table<S>, name: &str, spec: Value) {
    let resource = Resource {
        name: name.to_owned(),
        labels: Labels::new(),
        description: "private".to_owned(),
        spec: serde_json::from_value(spec).unwrap(),
        uid: name.to_owned(),
        revision: 1,
        created_at_ms: 0,
        updated_at_ms: 0,
    };
    *table = std::mem::take(table).with(Arc::new(resource));
}

/// web calls orders and billing, and only orders allows it.
fn shop() -> State {
    let mut state = State::default();
    let config = &mut state.config;
    for name in ["web", "orders", "billing", "unrelated"] {
        put(&mut config.pools, name, json!({ "monitors": [name] }));
        put(&mut config.monitors, name, json!({ "type": "tcp" }));
        put(&mut config.policies, name, json!({ "rules": [] }));
        let mut spec = json!({ "pools": [name], "policies": [name] });
        match name {
            "web" => {
                spec["calls"] = json!([{ "service": "orders", "port": 1 }, { "service": "billing", "port": 2 }]);
            }
            "orders" => spec["allow"] = json!([{ "from": ["web"] }]),
            _ => {}
        }
        put(&mut config.mesh_services, name, spec);
    }
    state
}

fn add_token(state: &mut State, single_use: bool) -> Credential {
    let token = EnrollmentToken {
        ca_fingerprint: None,
        is_restored: false,
        service: "orders".to_owned(),
        secret_hash: String::new(),
        expires_at_ms: 100,
        single_use,
    };
    state.change_mesh(&MeshChange::CreateToken { id: "t".to_owned(), token }, 0).unwrap();
    Credential::Token("t".to_owned())
}

fn enroll(
    state: &mut State,
    id: &str,
    credential: &Credential,
    at_ms: u64,
) -> Result<(), Rejection> {
    let (id, credential) = (id.to_owned(), credential.clone());
    state.change_mesh(
        &MeshChange::Enroll {
            name: id.clone(),
            id,
            service: "orders".to_owned(),
            credential,
            drained: false,
        },
        at_ms,
    )
}

fn register(state: &mut State, id: &str, session: u64, workload_state: WorkloadState, pool: &str) {
    let address = Some(([10, 0, 0, id.as_bytes()[0]], 15_006).into());
    let registration = Registration {
        session,
        state: workload_state,
        pool: Some(pool.to_owned()),
        address,
        ..Registration::default()
    };
    state.change_mesh(&MeshChange::Register([(id.to_owned(), registration)].into()), 1).unwrap();
}

fn revoke(state: &mut State, workload: &str) {
    state
        .change_mesh(
            &MeshChange::Revoke { service: "orders".to_owned(), workload: workload.to_owned() },
            2,
        )
        .unwrap();
}

fn members(state: &State, pool: &str) -> Vec<(String, AdminState)> {
    let config = state.config_with_workloads();
    config
        .pools
        .get(pool)
        .unwrap()
        .spec
        .members
        .iter()
        .map(|it| (it.name.clone().unwrap(), it.admin_state))
        .collect()
}

#[test]
fn a_token_enrolls_until_it_expires_is_used_up_or_its_workload_is_revoked() {
    let mut state = shop();
    let token = add_token(&mut state, true);
    assert_eq!(enroll(&mut state, "a", &token, 100), Err(Rejection::AlreadyUsed));
    enroll(&mut state, "a", &token, 99).unwrap();
    assert_eq!(enroll(&mut state, "b", &token, 99), Err(Rejection::AlreadyUsed));

    let token = add_token(&mut state, false);
    enroll(&mut state, "b", &token, 1).unwrap();
    enroll(&mut state, "c", &token, 1).unwrap();
    revoke(&mut state, "b");
    assert_eq!(enroll(&mut state, "d", &token, 3), Err(Rejection::AlreadyUsed));
    assert_eq!(Vec::from_iter(state.mesh.revoked()), ["b"]);
}

#[test]
fn revoking_a_pod_covers_its_earlier_and_later_enrollments() {
    let (mut state, pod) = (shop(), Credential::Pod("uid".to_owned()));
    enroll(&mut state, "a", &pod, 1).unwrap();
    enroll(&mut state, "b", &pod, 1).unwrap();
    revoke(&mut state, "b");
    assert_eq!(Vec::from_iter(state.mesh.revoked()), ["a", "b"]);
    assert_eq!(enroll(&mut state, "c", &pod, 3), Err(Rejection::AlreadyUsed));
}

#[test]
fn only_healthy_workloads_of_the_pools_own_service_are_members() {
    let mut state = shop();
    let token = add_token(&mut state, false);
    for (id, health, pool) in [
        ("a", WorkloadState::Healthy, "orders"),
        ("b", WorkloadState::Unhealthy, "orders"),
        ("c", WorkloadState::Healthy, "billing"),
    ] {
        enroll(&mut state, id, &token, 1).unwrap();
        register(&mut state, id, 2, health, pool);
    }
    assert_eq!(members(&state, "orders"), [("a".to_owned(), AdminState::Enabled)]);
    assert_eq!(members(&state, "billing"), []);

    let mut resetting = state.clone();
    put(&mut resetting.config.pools, "orders", json!({ "on_member_down": "reset" }));
    register(&mut resetting, "a", 3, WorkloadState::Unhealthy, "orders");
    let closed = members(&resetting, "orders");
    assert!(!closed.is_empty() && closed.iter().all(|it| it.1 == AdminState::ForcedOffline));

    register(&mut state, "a", 1, WorkloadState::Offline, "orders");
    assert_eq!(members(&state, "orders").len(), 1, "a stale session changed the registration");
    revoke(&mut state, "a");
    register(&mut state, "a", 3, WorkloadState::Healthy, "orders");
    assert_eq!(members(&state, "orders"), [("a".to_owned(), AdminState::ForcedOffline)]);
}

#[test]
fn a_revoked_workload_does_not_close_the_connections_of_its_successor() {
    let mut state = shop();
    let token = add_token(&mut state, false);
    // Both have the same address.
    for (id, health) in [("a1", WorkloadState::Offline), ("a2", WorkloadState::Unhealthy)] {
        enroll(&mut state, id, &token, 1).unwrap();
        register(&mut state, id, 2, health, "orders");
    }
    revoke(&mut state, "a1");
    assert_eq!(members(&state, "orders"), []);
}

#[test]
fn the_workloads_of_a_renamed_pool_serve_until_one_has_joined_it() {
    let mut state = shop();
    let token = add_token(&mut state, false);
    for id in ["a", "b"] {
        enroll(&mut state, id, &token, 1).unwrap();
        register(&mut state, id, 2, WorkloadState::Healthy, "former");
    }
    assert_eq!(members(&state, "orders").len(), 2);
    register(&mut state, "b", 3, WorkloadState::Healthy, "orders");
    assert_eq!(members(&state, "orders"), [("b".to_owned(), AdminState::Enabled)]);
}

#[test]
fn a_new_workload_takes_the_name_of_a_stopped_one_but_not_of_a_running_one() {
    for (first_state, names) in
        [(WorkloadState::Offline, ["a-a", "a"]), (WorkloadState::Healthy, ["a", "a-b"])]
    {
        let mut state = shop();
        let credential = add_token(&mut state, false);
        enroll(&mut state, "a", &credential, 1).unwrap();
        register(&mut state, "a", 1, first_state, "orders");
        let [id, service, name] = ["b", "orders", "a"].map(str::to_owned);
        state
            .change_mesh(&MeshChange::Enroll { id, service, name, credential, drained: false }, 1)
            .unwrap();
        assert_eq!(Vec::from_iter(state.mesh.workloads.values().map(|it| it.name.as_str())), names);
    }
}

#[test]
fn a_workload_of_a_backup_keeps_its_name_from_its_replacement() {
    let mut state = shop();
    let token = add_token(&mut state, false);
    enroll(&mut state, "a", &token, 1).unwrap();
    register(&mut state, "a", 1, WorkloadState::Offline, "orders");
    Arc::make_mut(&mut state.mesh).mark_restored(1, 60);
    let (service, name, credential) =
        ("orders".to_owned(), "a".to_owned(), Credential::Certificate);
    let readmission =
        MeshChange::Enroll { id: "new".to_owned(), service, name, credential, drained: false };
    state.change_mesh(&readmission, 2).unwrap();
    revoke(&mut state, "a");
    assert_eq!(state.mesh.revoked().collect::<Vec<_>>(), ["a"]);
}

#[test]
fn a_revocation_outlasts_the_longest_certificate() {
    let mut state = shop();
    enroll(&mut state, "a", &Credential::Pod("uid".to_owned()), 1).unwrap();
    revoke(&mut state, "a");
    let clean_up = MeshChange::CleanUp { unaddressed: Vec::new(), expired: vec!["a".to_owned()] };
    let lifetime_ms = u64::from(crate::base::limits::MESH_CERTIFICATE_MAX_S) * 1_000;
    state.change_mesh(&clean_up, lifetime_ms + 2).unwrap();
    assert_eq!(state.mesh.revoked().count(), 1);
    state.change_mesh(&clean_up, 2 * lifetime_ms).unwrap();
    assert!(state.mesh.is_empty());
}

#[test]
fn a_sidecar_receives_only_what_its_service_needs() {
    fn names<S>(table: &Table<S>) -> Vec<&str> {
        table.iter().map(|it| it.name.as_str()).collect()
    }
    let state = shop();
    let config = SidecarConfig::of("web", &state.config, &state.config_with_workloads()).unwrap();
    assert_eq!(names(&config.resources.pools), ["billing", "orders"]);
    assert_eq!(names(&config.resources.policies), ["orders"]);
    assert_eq!(names(&config.resources.monitors), ["web"]);
    assert!(config.resources.mesh_services.iter().all(|it| it.spec.allow.is_empty()));
    let text = serde_json::to_string(&config).unwrap();
    assert!(!text.contains("unrelated") && !text.contains("private"), "{text}");
    assert_eq!(serde_json::from_str::<SidecarConfig>(&text).unwrap(), config);
}

#[test]
fn after_a_restore_a_caller_keeps_its_members_until_the_cluster_confirms_them() {
    let sent = |state: &State| {
        let mut config =
            SidecarConfig::of("web", &state.config, &state.config_with_workloads()).unwrap();
        config.confirmed = state.confirmed_for(&config, 100);
        config
    };
    let mut restored = shop();
    let token = add_token(&mut restored, false);
    for (id, state) in [("a", WorkloadState::Healthy), ("b", WorkloadState::Unhealthy)] {
        enroll(&mut restored, id, &token, 1).unwrap();
        register(&mut restored, id, 1, state, "orders");
    }
    // After the backup, b takes over from a, and c enrolls.
    let mut lost = restored.clone();
    enroll(&mut lost, "c", &token, 1).unwrap();
    register(&mut lost, "a", 1, WorkloadState::Unhealthy, "orders");
    for id in ["b", "c"] {
        register(&mut lost, id, 1, WorkloadState::Healthy, "orders");
    }
    let own = sent(&lost);
    assert_eq!(own.with_members_of(&own, &[], 100), None);
    Arc::make_mut(&mut restored.mesh).mark_restored(100, 60);
    let names = |state: &State, now_s| {
        let config = sent(state).with_members_of(&own, &[], now_s).unwrap_or_else(|| sent(state));
        let members = config.resources.pools.get("orders").unwrap().spec.members.iter();
        members.map(|it| it.name().into_owned()).collect::<String>()
    };
    assert_eq!((&*names(&restored, 100), &*names(&restored, 160)), ("bc", "a"));
    enroll(&mut restored, "c", &Credential::Certificate, 1).unwrap();
    assert_eq!(names(&restored, 100), "bc");
    // The caller's member b is the successor of the workload whose revocation is repeated.
    let mut repeated = restored.clone();
    revoke(&mut repeated, "b");
    for (revoked, state) in [("b", AdminState::Enabled), ("other", AdminState::ForcedOffline)] {
        let config = sent(&repeated).with_members_of(&own, &[revoked.to_owned()], 100).unwrap();
        assert_eq!(
            config.resources.pools.get("orders").unwrap().spec.members[0].admin_state,
            state
        );
    }
    let mut cycled = restored.clone();
    for drained in [true, false] {
        let (service, workload) = ("orders".to_owned(), "a".to_owned());
        cycled.change_mesh(&MeshChange::SetDrained { service, workload, drained }, 1).unwrap();
    }
    assert_eq!(names(&cycled, 100), "abc");
    register(&mut restored, "a", 2, WorkloadState::Healthy, "orders");
    register(&mut restored, "b", 2, WorkloadState::Unhealthy, "orders");
    assert_eq!(names(&restored, 100), "ac");
    revoke(&mut restored, "c");
    assert_eq!(
        enroll(&mut restored, "c", &Credential::Certificate, 3),
        Err(Rejection::AlreadyUsed)
    );
}

#[test]
fn after_a_restore_a_standby_does_not_share_the_calls_of_a_member_that_only_the_caller_knows() {
    let mut restored = shop();
    let token = add_token(&mut restored, false);
    enroll(&mut restored, "s", &token, 1).unwrap();
    register(&mut restored, "s", 1, WorkloadState::Healthy, "orders");
    Arc::make_mut(&mut restored.mesh).find_mut("orders", "s").unwrap().registration.standby = true;
    let mut lost = restored.clone();
    enroll(&mut lost, "a", &token, 1).unwrap();
    register(&mut lost, "a", 1, WorkloadState::Healthy, "orders");
    // The same machine as the standby, with another port.
    Arc::make_mut(&mut lost.mesh).find_mut("orders", "a").unwrap().registration.address =
        Some(([10, 0, 0, b's'], 15_007).into());
    let registry = Arc::make_mut(&mut restored.mesh);
    registry.mark_restored(100, 60);
    registry.find_mut("orders", "s").unwrap().registration.is_restored = false;
    let [own, mut sent] = [&lost, &restored]
        .map(|it| SidecarConfig::of("web", &it.config, &it.config_with_workloads()).unwrap());
    sent.confirmed = restored.confirmed_for(&sent, 100);
    let merged = sent.with_members_of(&own, &[], 100).unwrap();
    assert_eq!(
        merged.resources.pools.get("orders").unwrap().spec,
        own.resources.pools.get("orders").unwrap().spec
    );
}

#[test]
fn a_sidecar_that_enrolls_again_gets_the_drain_of_its_own_machine() {
    // The second workload has a suffix, and the third machine is new.
    for (drained_id, expected) in [("a", [true, false, true]), ("b", [false, true, false])] {
        let mut state = shop();
        let token = add_token(&mut state, false);
        for id in ["a", "b"] {
            let (service, name, credential) = ("orders".to_owned(), "db".to_owned(), token.clone());
            let change = MeshChange::Enroll {
                id: id.to_owned(),
                service,
                name,
                credential,
                drained: id == drained_id,
            };
            state.change_mesh(&change, 1).unwrap();
            register(&mut state, id, 1, WorkloadState::Healthy, "orders");
        }
        let was_drained = |last| state.mesh.was_drained("orders", "db", [10, 0, 0, last].into());
        assert_eq!(b"abc".map(was_drained), expected);
    }
}

#[test]
fn the_last_enrollment_decides_the_drain_in_whatever_order_the_entries_were_revoked() {
    for (is_last_drained, revoked_last) in
        [(true, "a1"), (true, "a2"), (false, "a1"), (false, "a2")]
    {
        let mut state = shop();
        let token = add_token(&mut state, false);
        for (id, drained, at_ms) in [("a2", !is_last_drained, 1), ("a1", is_last_drained, 2)] {
            let (service, name, credential) = ("orders".to_owned(), "db".to_owned(), token.clone());
            let change =
                MeshChange::Enroll { id: id.to_owned(), service, name, credential, drained };
            state.change_mesh(&change, at_ms).unwrap();
            register(&mut state, id, 1, WorkloadState::Offline, "orders");
            // After a restore, the later entry is the one with the suffix.
            Arc::make_mut(&mut state.mesh).mark_restored(0, 0);
        }
        let workload = state.mesh.workloads[revoked_last].name.clone();
        state
            .change_mesh(&MeshChange::Revoke { service: "orders".to_owned(), workload }, 9)
            .unwrap();
        for unaddressed in [Vec::new(), vec![revoked_last.to_owned()]] {
            state
                .change_mesh(&MeshChange::CleanUp { unaddressed, expired: Vec::new() }, 9)
                .unwrap();
            assert_eq!(
                state.mesh.was_drained("orders", "db", [10, 0, 0, b'a'].into()),
                is_last_drained
            );
        }
    }
}

#[test]
fn a_restore_keeps_the_drain_and_revocation_of_a_name_that_is_taken() {
    // The name belongs to a replacement, or to the same workload from an older backup.
    for (present_id, admin_state) in
        [("a2", AdminState::Disabled), ("a1", AdminState::ForcedOffline)]
    {
        let [mut saved, mut state] = [("a1", true), (present_id, false)].map(|(id, drained)| {
            let mut state = shop();
            let (service, name, credential) =
                ("orders".to_owned(), "db".to_owned(), add_token(&mut state, false));
            let change =
                MeshChange::Enroll { id: id.to_owned(), service, name, credential, drained };
            state.change_mesh(&change, 1).unwrap();
            register(&mut state, id, 1, WorkloadState::Healthy, "orders");
            state
        });
        revoke(&mut saved, "db");
        for change in state.mesh.restoring((*saved.mesh).clone()) {
            state.change_mesh(&change, 3).unwrap();
        }
        assert_eq!(Vec::from_iter(state.mesh.revoked()), ["a1"]);
        assert!(state.mesh.workloads[present_id].drained);
        assert_eq!(members(&state, "orders"), [("db".to_owned(), admin_state)]);
    }
}

#[test]
fn a_former_entry_has_a_successor_although_both_have_a_suffix() {
    let mut state = shop();
    let token = add_token(&mut state, false);
    for (id, at_ms) in [("a1", 1), ("a2", 2), ("a3", 3)] {
        let (service, name, credential) = ("orders".to_owned(), "db".to_owned(), token.clone());
        let change =
            MeshChange::Enroll { id: id.to_owned(), service, name, credential, drained: false };
        state.change_mesh(&change, at_ms).unwrap();
        register(&mut state, id, 1, WorkloadState::Offline, "orders");
        if id == "a2" {
            Arc::make_mut(&mut state.mesh).mark_restored(0, 0);
        }
    }
    register(&mut state, "a3", 2, WorkloadState::Healthy, "orders");
    let mesh = &state.mesh;
    assert_eq!(mesh.successor("a1", &mesh.workloads["a1"]).unwrap().name, "db-a3");
    assert!(mesh.namesake("a1", &mesh.workloads["a1"]).is_none());
    assert_eq!(mesh.namesake("a2", &mesh.workloads["a2"]).unwrap().name, "db-a3");
    assert_eq!(["a1", "a3"].map(|id| mesh.predecessors(id, &mesh.workloads[id]).len()), [0, 2]);

    // The backup says that it runs.
    register(&mut state, "a2", 2, WorkloadState::Healthy, "orders");
    assert!(state.mesh.namesake("a2", &state.mesh.workloads["a2"]).is_none());
    Arc::make_mut(&mut state.mesh).mark_restored(0, 0);
    assert!(state.mesh.namesake("a2", &state.mesh.workloads["a2"]).is_some());
}

#[test]
fn revoking_a_readmitted_workload_deletes_the_restored_tokens_and_blocks_its_name() {
    let mut state = shop();
    add_token(&mut state, false);
    Arc::make_mut(&mut state.mesh).mark_restored(0, 0);
    enroll(&mut state, "a", &Credential::Certificate, 1).unwrap();
    assert!(!state.mesh.is_revoked_since_restore("orders", "a"));
    revoke(&mut state, "a");
    assert!(state.mesh.tokens.is_empty() && state.mesh.is_revoked_since_restore("orders", "a"));
    Arc::make_mut(&mut state.mesh).mark_restored(1, 0);
    assert!(!state.mesh.is_revoked_since_restore("orders", "a"));
}

#[test]
fn a_workload_stays_in_a_renamed_pool_while_others_have_already_moved() {
    for (follows_first_pool, member_count) in [(true, 2), (false, 1)] {
        let mut state = shop();
        let token = add_token(&mut state, false);
        for (id, pool) in [("a", "orders"), ("b", "former")] {
            enroll(&mut state, id, &token, 1).unwrap();
            register(&mut state, id, 1, WorkloadState::Healthy, pool);
        }
        let registration =
            Registration { follows_first_pool, ..state.mesh.workloads["b"].registration.clone() };
        state
            .change_mesh(&MeshChange::Register([("b".to_owned(), registration)].into()), 1)
            .unwrap();
        assert_eq!(members(&state, "orders").len(), member_count);
    }
}
