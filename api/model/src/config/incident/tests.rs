use serde_json::{Value, json};

use super::*;
use crate::config::edits::Edit;
use crate::config::reading::read_draft;
use crate::log::command::{Command, CommandBody, Origin, Outcome};
use crate::plan::{PlanOptions, plan};
use crate::spec::incident::{ROUTES, field, spell_out};
use crate::state::{DownMembers, PendingVerdict, State};
use crate::testing::applied;

const NETWORK: &str = "203.0.113.0/24";

/// A resource of each declarable kind that has actions.
fn documents() -> Vec<(Kind, ActionType, Value)> {
    let site = json!({"domains": ["shop.test"], "virtual_servers": ["front"], "pool": "web"});
    let email = json!({"host": "mail.test", "from": "lb@shop.test", "to": ["ops@shop.test"]});
    let region = json!({"cidrs": ["192.0.2.0/24"]});
    let pool = json!({"algorithm": "adaptive", "adaptive": {"holdout_percent": 9}});
    [
        (Kind::GlobalSite, ActionType::Drain, "fra", json!({})),
        (Kind::Notifier, ActionType::Silence, "ops", json!({"email": email})),
        (Kind::Pool, ActionType::Freeze, "web", pool),
        (Kind::Region, ActionType::Block, "bots", region),
        (Kind::Site, ActionType::Maintenance, "shop", site),
    ]
    .map(|(kind, action, name, spec)| (kind, action, json!({"name": name, "spec": spec})))
    .to_vec()
}

fn declared() -> Config {
    let front =
        json!({"protocol": "http", "addresses": ["192.0.2.1"], "ports": [80], "pool": "web"});
    let mut file = json!({"virtual_servers": [{"name": "front", "spec": front}]});
    for (kind, _, document) in documents() {
        file[kind.field()] = json!([document]);
    }
    applied(&Config::default(), &file, 1).unwrap()
}

fn target(kind: Kind, document: &Value) -> ResourceRef {
    ResourceRef { kind, name: document["name"].as_str().unwrap().to_owned() }
}

fn start(resource: &ResourceRef, action: ActionType, [since_ms, until_ms]: [u64; 2]) -> Edit {
    let started = IncidentAction {
        network: (action == ActionType::Block).then(|| NETWORK.parse().unwrap()),
        maintenance: (resource.kind == Kind::Site).then(Default::default),
        actor: Some("ada".to_owned()),
        since_ms: Some(since_ms),
        until_ms: Some(until_ms),
        ..IncidentAction::new(action, resource.clone())
    };
    Edit::set_action(resource.clone(), ActionChange::Start(Box::new(started)))
}

fn end(resource: &ResourceRef) -> Edit {
    let network = (resource.kind == Kind::Region).then(|| NETWORK.parse().unwrap());
    Edit::set_action(resource.clone(), ActionChange::End { network })
}

fn command(edit: Edit) -> Command {
    Command::new(Origin::default(), 1, CommandBody::Edit { edits: vec![edit] })
}

/// The draft that the API would write for `document`.
fn submitted(config: &Config, kind: Kind, document: &Value) -> AnyDraft {
    let mut draft = read_draft(kind, document.clone(), "").unwrap();
    draft.keep_actions(config);
    draft
}

#[test]
fn an_unchanged_file_keeps_every_action_and_shows_no_drift() {
    for (kind, action, document) in documents() {
        let resource = target(kind, &document);
        let config = declared().edited(&[start(&resource, action, [1, 9])], 2, 1).unwrap();
        let listed = config.actions_in_effect(5);
        assert_eq!(listed.len(), 1, "{kind:?}");
        assert_eq!((listed[0].action, listed[0].actor.as_deref()), (action, Some("ada")));
        let plan =
            plan(&config, 2, &[submitted(&config, kind, &document)], &PlanOptions::default());
        assert!(
            plan.is_empty() && plan.diagnostics.iter().all(|it| it.code != "incident_action_ended")
        );

        let mut changed = document.clone();
        changed["description"] = "changed".into();
        let next = config.edited(&[Edit::put(submitted(&config, kind, &changed), "")], 3, 1);
        assert_eq!(next.unwrap().actions_in_effect(5), listed);
        let exported = config.without_actions().resource(kind, &resource.name).unwrap();
        assert!(exported.to_draft().is_in(&declared()), "{exported:?}");
    }
}

#[test]
fn a_file_that_gives_the_field_ends_the_action_with_a_warning() {
    for (kind, action, mut document) in documents() {
        let config = declared();
        let config =
            config.edited(&[start(&target(kind, &document), action, [1, 9])], 2, 1).unwrap();
        spell_out(kind, &mut document);
        let draft = submitted(&config, kind, &document);
        let plan = plan(&config, 2, std::slice::from_ref(&draft), &PlanOptions::default());
        assert!(plan.diagnostics.iter().any(|it| it.code == "incident_action_ended"), "{kind:?}");
        let next = config.edited(&[Edit::put(draft, "")], 3, 1).unwrap();
        assert!(next.actions.is_empty() && next.actions_in_effect(5).is_empty(), "{kind:?}");
    }
}

#[test]
fn a_field_that_a_file_set_is_listed_and_follows_the_file() {
    let drained = json!({"global_sites": [{"name": "fra", "spec": {"drained": true}}]});
    let config = applied(&declared(), &drained, 2).unwrap();
    let listed = config.actions_in_effect(5);
    assert_eq!((listed[0].action, &listed[0].actor), (ActionType::Drain, &None));
    let draft = submitted(&config, Kind::GlobalSite, &json!({"name": "fra", "spec": {}}));
    assert_eq!(config.edited(&[Edit::put(draft, "")], 3, 1).unwrap().actions_in_effect(5), []);
}

#[test]
fn an_action_ends_at_its_deadline_and_with_its_resource() {
    for (kind, action, document) in documents() {
        let resource = target(kind, &document);
        let config = declared().edited(&[start(&resource, action, [1, 9])], 2, 1).unwrap();
        let shown = |now_ms| {
            let mut shown = config.clone();
            shown.overlay_deadlines(now_ms);
            shown.resource(kind, &resource.name).unwrap()
        };
        assert!(shown(8).to_draft().is_in(&config));
        assert_eq!(shown(9).revision(), 2);
        assert!(kind == Kind::Region || shown(9).to_draft().is_in(&declared()), "{kind:?}");
        assert_eq!(config.actions_in_effect(9), []);
        if kind != Kind::Pool {
            let deleted = config.edited(&[Edit::delete(kind, &resource.name)], 3, 1).unwrap();
            assert!(deleted.actions.is_empty());
        }
    }
}

#[test]
fn a_new_deadline_is_a_change_and_a_repetition_is_not() {
    let fra = ResourceRef { kind: Kind::GlobalSite, name: "fra".to_owned() };
    let mut config = declared();
    for (index, until_ms, revision) in [(2, 9, 2), (3, 9, 2), (4, 20, 4)] {
        config =
            config.edited(&[start(&fra, ActionType::Drain, [index, until_ms])], index, 1).unwrap();
        assert_eq!(config.revision(fra.kind, &fra.name), Some(revision));
    }
    let stored: Config = serde_json::from_value(serde_json::to_value(&config).unwrap()).unwrap();
    assert_eq!(stored, config);
}

#[test]
fn an_automatic_rollback_neither_starts_nor_ends_an_action() {
    for (kind, action, mut document) in documents() {
        let resource = target(kind, &document);
        let (starting, ending) = (start(&resource, action, [1, 9]), end(&resource));
        document["description"] = "changed".into();
        for (first, second, count) in [(&starting, &ending, 0), (&ending, &starting, 1)] {
            let mut state = State { config: declared(), ..State::default() };
            state.apply(2, &command(first.clone()));
            let edits = vec![Edit::put(submitted(&state.config, kind, &document), "")];
            let body = CommandBody::ProvisionalEdit {
                edits,
                confirm_within_ms: 60_000,
                auto_confirm: false,
            };
            state.apply(3, &Command::new(Origin::default(), 1, body));
            state.apply(4, &command(second.clone()));
            let undo = Command::new(
                Origin::default(),
                1,
                CommandBody::Undo { change: 3, merged: Vec::new(), failed_check: None },
            );
            assert!(matches!(state.apply(5, &undo), Outcome::Applied { .. }));
            assert_eq!(state.config.resource(kind, &resource.name).unwrap().description(), "");
            assert_eq!(state.config.actions_in_effect(5).len(), count, "{kind:?}");
        }
    }
}

#[test]
fn a_merge_never_lifts_or_shortens_what_the_other_side_started() {
    use PendingVerdict::{Applies, Overruled};
    for (kind, action, document) in documents() {
        let resource = target(kind, &document);
        let starting = |since_ms, until_ms| start(&resource, action, [since_ms, until_ms]);
        for (own, other, verdict, until_ms) in [
            (end(&resource), None, Applies, None),
            (end(&resource), Some(starting(3, 30)), Overruled, Some(30)),
            (starting(2, 20), Some(starting(3, 30)), Overruled, Some(30)),
            (starting(2, 40), Some(starting(3, 30)), Applies, Some(40)),
            (starting(2, 20), Some(end(&resource)), Applies, Some(20)),
        ] {
            let mut state = State { config: declared(), ..State::default() };
            state.apply(2, &command(starting(1, 9)));
            let pending =
                [state.pending_action("a".to_owned(), &command(own.clone()), &own).unwrap()];
            if let Some(other) = other {
                state.apply(3, &command(other));
            }
            assert_eq!(state.judge_pending(&pending, &DownMembers::new()), [verdict]);
            let mut shown = state.clone();
            shown.overlay_pending(&pending, &DownMembers::new());
            let merged = state.apply(4, &state.merge_command(&pending[0], verdict, "lb1"));
            assert!(matches!(merged, Outcome::Applied { .. }), "{merged:?}");
            assert_eq!(shown.config.actions, state.config.actions);
            assert_eq!(state.config.actions.iter().next().and_then(|it| it.until_ms), until_ms);
        }
    }
}

#[test]
fn a_file_keeps_the_time_of_forget_clients() {
    let pool = |spec| json!({"name": "db", "spec": spec});
    let forgotten = pool(json!({"persistence_table": {"forgotten_until_ms": 7}}));
    let config = applied(&Config::default(), &json!({"pools": [forgotten]}), 1).unwrap();
    let draft = submitted(&config, Kind::Pool, &pool(json!({})));
    assert!(plan(&config, 1, &[draft], &PlanOptions::default()).is_empty());
    assert_eq!(config.without_actions().pools.get("db").unwrap().spec.persistence_table, None);
}

#[test]
fn only_deny_lists_leave_a_region_to_operators() {
    let server = |action: &str| {
        let rules = json!([{"action": action, "regions": ["bots"]}]);
        let spec = json!({"protocol": "tcp", "addresses": ["192.0.2.2"], "ports": [22], "pool": "web", "connection_rules": rules});
        json!({"virtual_servers": [{"name": "ssh", "spec": spec}]})
    };
    let policy = |rule| json!({"policies": [{"name": "p", "spec": {"rules": [rule]}}]});
    for (file, only_denies) in [
        (server("drop"), true),
        (server("allow"), false),
        (policy(json!({"name": "r", "deny_regions": ["bots"]})), true),
        (
            policy(json!({"name": "r", "when": {"region": ["bots"]}, "action": {"pool": "web"}})),
            false,
        ),
    ] {
        assert_eq!(
            applied(&declared(), &file, 2).unwrap().only_denies("bots"),
            only_denies,
            "{file}"
        );
    }
}

#[test]
fn every_kind_with_a_field_has_a_route_that_ends_its_action() {
    for kind in Kind::ALL {
        assert_eq!(field(*kind).is_some(), ROUTES.iter().any(|it| (it.0, it.1) == (*kind, None)));
    }
}
