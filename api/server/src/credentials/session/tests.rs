use std::sync::Arc;

use ballast_model::command::Origin;
use ballast_model::{Command, Draft, Outcome, Role, UserSpec};

use super::*;

fn snapshot(hash: &str, disabled: bool) -> Snapshot {
    let spec = UserSpec {
        role: Role::Viewer,
        password_hash: Some(hash.to_owned()),
        disabled,
        ..UserSpec::default()
    };
    let mut snapshot = Snapshot::default();
    let edits = vec![Edit::put(AnyDraft::User(Draft::new("ann", spec)), "u")];
    let body = CommandBody::Edit { edits };
    let command =
        Command { origin: Origin::default(), at_ms: 0, idempotency: None, note: None, body };
    snapshot.state.apply(1, &command);
    assert!(snapshot.state.config.users.get("ann").is_some());
    snapshot
}

#[test]
fn session_is_good_on_every_node_with_the_same_key() {
    let (claims, value) = Sessions::new(&[7; 32]).open("ann", "h", 0);
    let elsewhere = Sessions::new(&[7; 32]);
    assert_eq!(elsewhere.verify(&value, &snapshot("h", false), 1), Some(claims));
    assert_eq!(Sessions::new(&[8; 32]).verify(&value, &snapshot("h", false), 1), None);
}

#[test]
fn session_dies_with_time_password_user_and_revocation() {
    let sessions = Sessions::new(&[7; 32]);
    let (claims, value) = sessions.open("ann", "h", 0);
    let good = snapshot("h", false);
    assert!(sessions.verify(&value, &good, SESSION_LIFETIME_MS - 1).is_some());
    assert!(sessions.verify(&value, &good, SESSION_LIFETIME_MS).is_none());
    assert!(sessions.verify(&value, &snapshot("other", false), 1).is_none());
    assert!(sessions.verify(&value, &snapshot("h", true), 1).is_none());
    assert!(sessions.verify(&value, &Snapshot::default(), 1).is_none());
    sessions.revoke(&claims, 1);
    assert!(sessions.verify(&value, &good, 1).is_none());
}

/// Somebody who signed in and out all the time kept everybody from signing out.
#[test]
fn signing_out_works_however_often_it_is_done() {
    let sessions = Sessions::new(&[7; 32]);
    let mut snapshot =
        snapshot("$argon2id$v=19$m=19456,t=2,p=1$c2FsdHNhbHQ$aGFzaGhhc2hoYXNo", false);
    let open = |snapshot: &Snapshot| {
        let user = snapshot.state.config.users.get("ann").unwrap();
        sessions.open("ann", user.spec.password_hash.as_ref().unwrap(), 0)
    };
    let mut index = 1;
    let mut end = |snapshot: &mut Snapshot, claims: &Claims| {
        index += 1;
        let body = sessions.ending(claims, &snapshot.state, 1);
        let command =
            Command { origin: Origin::default(), at_ms: 1, idempotency: None, note: None, body };
        let outcome = snapshot.state.apply(index, &command);
        assert!(matches!(outcome, Outcome::Applied { .. }), "{outcome:?}");
    };
    let (_, other) = open(&snapshot);
    for _ in 0..REVOKED_PER_USER_MAX_COUNT {
        let (claims, _) = open(&snapshot);
        end(&mut snapshot, &claims);
    }
    let revoked_count = |snapshot: &Snapshot| snapshot.state.cluster.revoked_sessions.len();
    assert_eq!(revoked_count(&snapshot), REVOKED_PER_USER_MAX_COUNT);
    assert!(sessions.verify(&other, &snapshot, 1).is_some());
    let (claims, value) = open(&snapshot);
    end(&mut snapshot, &claims);
    assert_eq!(revoked_count(&snapshot), REVOKED_PER_USER_MAX_COUNT);
    assert!(sessions.verify(&value, &snapshot, 1).is_none());
    assert!(sessions.verify(&other, &snapshot, 1).is_none(), "all sessions of the user end");
    assert!(sessions.verify(&open(&snapshot).1, &snapshot, 1).is_some());

    // Others have taken all places.
    let all = (0..REVOKED_SESSION_MAX_COUNT).map(|i| (i.to_string(), 9)).collect();
    Arc::make_mut(&mut snapshot.state.cluster).revoked_sessions = all;
    let (claims, value) = open(&snapshot);
    end(&mut snapshot, &claims);
    assert!(sessions.verify(&value, &snapshot, 1).is_none());
}

#[test]
fn changed_session_is_refused() {
    let sessions = Sessions::new(&[7; 32]);
    let (_, value) = sessions.open("ann", "h", 0);
    let good = snapshot("h", false);
    for i in 0..value.len() {
        let mut changed = value.clone().into_bytes();
        changed[i] = if changed[i] == b'A' { b'B' } else { b'A' };
        let changed = String::from_utf8(changed).unwrap();
        // The last characters of base64 may hold bits that mean nothing.
        if URL_SAFE_NO_PAD.decode(changed.split('.').next_back().unwrap()).is_ok() {
            assert!(sessions.verify(&changed, &good, 1).is_none(), "changed at {i}");
        }
    }
    for nonsense in ["", ".", "a.b", &value[1..]] {
        assert!(sessions.verify(nonsense, &good, 1).is_none());
    }
}

#[test]
fn cookies_are_found_among_others_and_the_clusters_own_first() {
    let found =
        |headers: &HeaderMap| from_cookies(headers, COOKIE, "12ab").collect::<Vec<_>>().join(" ");
    let mut headers = HeaderMap::new();
    headers.append("cookie", format!("a=b; xyz; {COOKIE}-34cd=another").parse().unwrap());
    assert_eq!(found(&headers), "");
    headers.append("cookie", format!("c=d; {COOKIE}=v.w").parse().unwrap());
    assert_eq!(found(&headers), "v.w");
    headers.append("cookie", format!("{COOKIE}-12ab=own").parse().unwrap());
    assert_eq!(found(&headers), "own v.w");
}

#[test]
fn clusters_have_cookies_of_their_own() {
    let [one, other] = [1, 2].map(|key| Sessions::new(&[key; 32]));
    let names = |sessions: &Sessions| {
        sessions.cookies("v").map(|cookie| cookie.split_once('=').unwrap().0.to_owned())
    };
    assert_eq!(names(&one)[0], COOKIE, "what earlier versions look for");
    assert_ne!(names(&one)[1], names(&other)[1]);
    assert_eq!(names(&one), names(&Sessions::new(&[1; 32])), "every node knows it");
}
