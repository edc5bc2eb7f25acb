use serde_json::json;

use super::*;
use crate::Spec;

fn file(pool: &str) -> SiteSpec {
    let routes = json!([{ "name": "api", "when": { "path": { "prefix": "/api" } }, "action": { "pool": pool } }]);
    let spec = json!({ "domains": ["a.test"], "virtual_servers": ["http"], "pool": pool, "routes": routes });
    serde_json::from_value(spec).unwrap()
}

fn stored(route: Option<&str>, state: RolloutState) -> SiteSpec {
    let settings =
        RolloutSettings { route: route.map(str::to_owned), ..RolloutSettings::new("v2") };
    let mut site = file("v1");
    site.set_rollout(Rollout::new(settings, "v1").with_state(state), 1_000);
    site
}

fn written(mut document: SiteSpec, stored: &SiteSpec) -> SiteSpec {
    document.inherit(stored);
    document
}

#[test]
fn a_routine_apply_changes_nothing_in_any_state() {
    use RolloutState as S;
    for route in [None, Some("api")] {
        for state in [S::Preparing, S::Running, S::Paused, S::Promoted, S::RolledBack, S::Aborted] {
            let stored = stored(route, state);
            assert_eq!(written(file("v1"), &stored), stored);
            assert_eq!(written(stored.clone(), &stored), stored);
            assert_eq!(file("v1").predates_promotion(&stored), state == S::Promoted);
            assert_eq!(
                stored.pool_of(route).unwrap(),
                if state == S::Promoted { "v2" } else { "v1" }
            );
        }
    }
}

#[test]
fn a_document_that_was_read_earlier_does_not_undo_a_rollback() {
    let read = stored(None, RolloutState::Running);
    let mut current = read.clone();
    // The clock of a new leader is behind.
    current.set_rollout(read.rollout.clone().unwrap().with_state(RolloutState::RolledBack), 5);
    assert_eq!(written(current.clone(), &read), current);
    assert_eq!(written(read, &current), current);
}

#[test]
fn no_earlier_copy_undoes_any_later_change_of_a_rollout() {
    use RolloutState as S;
    let histories = [
        &[S::Running, S::Promoted, S::Aborted, S::Finished][..],
        &[S::Paused, S::Promoted, S::Finished],
        &[S::Promoted, S::Aborted, S::Preparing, S::Promoted],
        &[S::Running, S::RolledBack, S::Preparing, S::Promoted, S::Finished],
    ];
    for route in [None, Some("api")] {
        for history in histories {
            let mut copies = vec![stored(route, history[0])];
            for state in &history[1..] {
                let mut site = copies[copies.len() - 1].clone();
                site.set_rollout(site.rollout.clone().unwrap().with_state(*state), 0);
                for copy in &copies {
                    assert_eq!(written(copy.clone(), &site), site, "{history:?}");
                }
                copies.push(site);
            }
        }
    }
}

#[test]
fn a_file_that_names_another_pool_ends_the_rollout() {
    for state in [RolloutState::Running, RolloutState::Promoted] {
        for pool in ["v2", "v3"] {
            assert_eq!(written(file(pool), &stored(None, state)), file(pool));
        }
        let without_route = SiteSpec { routes: Vec::new(), ..file("v1") };
        assert_eq!(written(without_route, &stored(Some("api"), state)).rollout, None);
    }
}

#[test]
fn only_the_target_is_split_and_only_while_both_pools_are_used() {
    let splits = |site: SiteSpec| -> Vec<_> {
        let rules = site.rules().policy.rules.into_iter();
        let split = rules.filter_map(|rule| match rule.action {
            Action::Split(split) => Some((rule.name, split.pools[0].percent)),
            _ => None,
        });
        split.collect()
    };
    assert_eq!(splits(stored(Some("api"), RolloutState::Running)), [("api".to_owned(), 10)]);
    assert_eq!(splits(stored(None, RolloutState::Promoted)), [("(rollout)".to_owned(), 100)]);
    assert_eq!(splits(stored(None, RolloutState::RolledBack)), []);
    let references = stored(None, RolloutState::RolledBack).references();
    assert!(references.iter().all(|it| it.target.name != "v2"));
}

#[test]
fn a_finished_rollout_leaves_the_pool_to_the_file() {
    let mut site = stored(None, RolloutState::Promoted);
    site.set_rollout(site.rollout.clone().unwrap().with_state(RolloutState::Finished), 2_000);
    assert_eq!(written(site.clone(), &stored(None, RolloutState::Promoted)).pool, "v2");
    assert_eq!(written(file("v1"), &site).pool, "v1");
}

#[test]
fn the_cause_of_a_rollback_is_the_kind_that_is_farthest_above_its_limit() {
    let pool = |[error_count, retry_count, client_error_count, redirect_count]: [u64; 4]| {
        PoolMeasurement {
            request_count: 100,
            error_count,
            retry_count,
            client_error_count,
            redirect_count,
            average_us: 0,
        }
    };
    for (canary, expected) in [
        ([3, 0, 8, 50], Excess::Errors),
        ([1, 30, 0, 40], Excess::Retries),
        ([0, 0, 30, 40], Excess::ClientErrors),
        ([0, 0, 0, 100], Excess::Redirects),
    ] {
        assert_eq!(pool(canary).excess_over(&pool([0, 0, 0, 40])), expected);
    }
}
