//! Named contexts, and commands that run at several of them.

use std::process::Command;
use std::sync::atomic::Ordering;

use serde_json::{Value, json};

use super::{Cluster, DECLARATION, PASSWORD};

/// The contexts `a`, `b` and `c`, which are saved in the home of the first cluster.
async fn locations() -> [Cluster; 3] {
    let all = [Cluster::start().await, Cluster::start().await, Cluster::start().await];
    for (name, cluster) in ["a", "b", "c"].into_iter().zip(&all) {
        sign_in(&all[0], cluster, &format!("--context {name}")).await;
    }
    all
}

async fn sign_in(home: &Cluster, Cluster { url, fingerprint, .. }: &Cluster, options: &str) {
    let password = home.file("password", PASSWORD);
    let line = format!(
        "login {url} -u admin --password-file {password} --ca-fingerprint {fingerprint} {options}"
    );
    home.succeeds(&words(&line)).await;
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Checks the exit code and each context's state, and returns the contexts.
async fn expect(home: &Cluster, line: &str, code: i32, states: &str) -> Value {
    let output = home.ctl(&words(&format!("{line} -o json"))).await;
    let errors = String::from_utf8_lossy(&output.stderr);
    let mut document: Value = serde_json::from_slice(&output.stdout).unwrap();
    let found =
        document["contexts"].as_array().into_iter().flatten().filter_map(|it| it["state"].as_str());
    assert_eq!(
        (output.status.code(), found.collect()),
        (Some(code), words(states)),
        "{line}: {errors}"
    );
    assert_eq!(document["error"].is_object(), states.contains("failed"));
    document["contexts"].take()
}

fn has_pool(all: &[Cluster; 3], name: &str) -> [bool; 3] {
    all.each_ref().map(|it| it.store.watch().borrow().state.config.pools.get(name).is_some())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_location_gets_the_shared_files_and_its_own() {
    let all = locations().await;
    let home = &all[0];
    let files = format!(
        "-f {} -f {}/{{context}}.json",
        home.file("shared.json", DECLARATION),
        home.home.path().display()
    );
    for name in ["a", "b", "c"] {
        let missing = home.fails(2, &words(&format!("apply --all-contexts {files}"))).await;
        assert!(missing.contains(&format!("{name}.json")), "{missing}");
        home.file(&format!("{name}.json"), &DECLARATION.replace("web", name));
    }
    expect(home, &format!("validate --all-contexts {files}"), 0, "done done done").await;
    let plan = format!("plan --all-contexts --detailed-exitcode {files}");
    let plans = expect(home, &plan, 2, "done done done").await;
    assert_eq!(has_pool(&all, "web"), [false; 3]);
    let [a, b, c] = [0, 1, 2].map(|at| &plans[at]["result"]["index"]);
    let apply = format!("apply --context c,a,b {files} --confirm-within 1h --if-index");
    for incomplete in [a.to_string(), format!("a={a},b={b}")] {
        home.fails(2, &words(&format!("{apply} {incomplete}"))).await;
    }
    let apply = format!("{apply} a={a},b={b},c={c}");
    let text = home.succeeds(&words(&apply)).await;
    assert!(text.starts_with("==> c <==\n") && text.ends_with(" --context b\n"), "{text}");
    expect(home, "confirm --all-contexts", 0, "done done done").await;
    assert_eq!((has_pool(&all, "web"), has_pool(&all, "b")), ([true; 3], [false, true, false]));
    expect(home, &plan, 0, "done done done").await;
    let outdated = expect(home, &apply, 1, "failed skipped skipped").await;
    assert_eq!(outdated[0]["error"]["code"], "configuration_changed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_applied_if_any_location_would_refuse() {
    let all = locations().await;
    let home = &all[0];
    let pools = ["w", "x", "y", "z"].map(|name| json!({"name": name, "spec": {"members": []}}));
    let old = home.file("old.json", &json!({"pools": pools}).to_string());
    home.succeeds(&["apply", "--context", "c", "-f", &old]).await;
    let apply = format!("apply --all-contexts -f {}", home.file("new.json", DECLARATION));
    expect(home, &format!("{apply} --prune"), 1, "skipped skipped failed").await;

    let token = home.succeeds(&words("token create look --role viewer --context c")).await;
    let (token, Cluster { url, fingerprint, .. }) = (home.file("token", &token), &all[2]);
    let login =
        format!("login {url} --context c --token-file {token} --ca-fingerprint {fingerprint}");
    home.succeeds(&words(&login)).await;
    expect(home, &apply, 1, "skipped skipped failed").await;

    sign_in(home, &all[1], "--context c").await;
    assert!(home.fails(1, &words(&apply)).await.contains("b and c are the same cluster"));
    for line in [&*apply.replacen("apply", "plan", 1), "status --all-contexts"] {
        expect(home, line, 1, "done done failed").await;
    }
    home.succeeds(&words("logout --context c")).await;
    assert!(home.fails(2, &words(&apply)).await.contains("context c is signed out"));
    assert_eq!(has_pool(&all, "web"), [false; 3]);
    home.succeeds(&words("context delete c")).await;
    expect(home, &apply, 0, "done done").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_stops_at_the_first_failure_and_status_does_not() {
    let all = locations().await;
    let apply = format!("apply --all-contexts -f {}", all[0].file("new.json", DECLARATION));
    all[1].view.2.store(true, Ordering::Relaxed);
    // A second attempt has nothing left to save at b, and must still not go past it.
    for _ in 0..2 {
        let errors = all[0].fails(1, &words(&apply)).await;
        assert!(errors.ends_with("done: a; failed: b; skipped: c\n"), "{errors}");
        assert_eq!(has_pool(&all, "web"), [true, true, false]);
    }
    all[1].view.2.store(false, Ordering::Relaxed);

    // As with `| head`, nobody reads the output.
    let mut command = Command::new(env!("CARGO_BIN_EXE_ballastctl"));
    command.args(words(&apply)).env("XDG_CONFIG_HOME", all[0].home.path().join("config"));
    command.stdout(std::io::pipe().unwrap().1);
    assert!(tokio::task::block_in_place(|| command.status()).unwrap().success());
    assert_eq!(has_pool(&all, "web"), [true; 3]);

    let [home, b, _c] = all;
    b.stop().await;
    expect(&home, &apply, 1, "skipped failed skipped").await;
    expect(&home, "cache purge shop --all --soft --context b,a", 1, "failed skipped").await;
    let contexts = expect(&home, "status --all-contexts", 1, "done failed done").await;
    assert_eq!(contexts[1]["error"]["code"], "no_response");
    assert_eq!(contexts[2]["result"]["cluster_name"], "test");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_context_uses_only_its_own_cluster_and_credential() {
    let all = locations().await;
    let home = &all[0];
    assert!(home.fails(2, &["status"]).await.contains("contexts: a, b, c"));
    sign_in(home, home, "").await;
    let apply = ["apply", "-f", &home.file("new.json", DECLARATION)];
    let others =
        [("BALLAST_URL", &*home.url), ("BALLAST_TOKEN", "blst_other"), ("BALLAST_CONTEXT", "c")];
    assert_eq!(home.ctl_with(&others, &apply).await.status.code(), Some(2));
    for context in ["typo", "../config", "", "a,", "a,a", "a,typo"] {
        home.fails(2, &[&apply[..], &["--context", context]].concat()).await;
    }
    for line in [
        "delete pool web --all-contexts",
        "apply -f - --all-contexts",
        "--context a status --all-contexts",
    ] {
        home.fails(2, &words(line)).await;
    }
    home.ctl_with(&others, &[&apply[..], &["--context", "b"]].concat()).await;
    assert_eq!(has_pool(&all, "web"), [false, true, false]);
    home.ctl_with(&others[2..], &apply).await;
    assert_eq!(has_pool(&all, "web"), [false, true, true]);
    home.succeeds(&apply).await;
    assert_eq!(has_pool(&all, "web"), [true; 3]);
    let list: Value =
        serde_json::from_str(&home.succeeds(&words("context list -o json")).await).unwrap();
    assert_eq!(
        list[1],
        json!({"name": "b", "url": all[1].url, "user": "admin", "selected": false})
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn incident_commands_can_continue_past_a_location_that_is_down() {
    let [home, b, c] = locations().await;
    let file = json!({"regions": [{"name": "deny", "spec": {"cidrs": []}}], "global_sites": [{"name": "fra", "spec": {}}]});
    let apply = format!("apply --all-contexts -f {}", home.file("new.json", &file.to_string()));
    home.fails(2, &words(&format!("{apply} --keep-going"))).await;
    home.succeeds(&words(&apply)).await;
    b.stop().await;
    for line in ["gslb status", "certificate status", "get regions"] {
        expect(&home, &format!("{line} --all-contexts"), 1, "done failed done").await;
    }
    for line in ["gslb drain fra", "gslb enable fra", "region add deny 192.0.2.1"] {
        expect(&home, &format!("{line} --all-contexts"), 1, "done failed skipped").await;
        expect(&home, &format!("{line} --all-contexts --keep-going"), 1, "done failed done").await;
    }
    assert_eq!(
        c.store.snapshot().state.config.regions.get("deny").unwrap().spec.networks(0).count(),
        1
    );
    for selection in ["--all-contexts", "--context a,b,c", "--context=a,b,c"] {
        let errors = home.fails(1, &words(&format!("gslb drain {selection} fra -m it's"))).await;
        assert!(
            errors.contains("\n  ballastctl --context b,c gslb drain fra -m 'it'\\''s'\n"),
            "{errors}"
        );
        assert!(
            errors.contains("`ballastctl --context b login") && !errors.contains("BALLAST_"),
            "{errors}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn confirm_accepts_an_unchanged_location_but_not_a_rollback() {
    let all = locations().await;
    let home = &all[0];
    let apply = format!("apply -f {} --confirm-within", home.file("new.json", DECLARATION));
    let run = async |line: &str| home.succeeds(&words(line)).await;
    run(&format!("{apply} 1s --context b")).await;
    let mut watch = all[1].store.watch();
    let undone = watch.wait_for(|it| !it.state.cluster.undone.is_empty());
    drop(tokio::time::timeout(std::time::Duration::from_secs(60), undone).await.unwrap().unwrap());
    run(&format!("{apply} 1h --context a")).await;
    assert!(run("status --context a").await.contains("`ballastctl --context a confirm "));
    let contexts = expect(home, "confirm --all-contexts", 1, "done failed done").await;
    assert_eq!(contexts[1]["error"]["code"], "change_undone");
    assert!(run("status --context b").await.contains("was rolled back"));

    run(&format!("{apply} 1h --all-contexts")).await;
    assert!(!run("status --context b").await.contains("was rolled back"));
    let other = json!({"pools": [{"name": "web", "spec": {"members": []}}]}).to_string();
    let other =
        format!("apply -f {} --confirm-within 1h --all-contexts", home.file("other.json", &other));
    expect(home, &other, 1, "skipped failed skipped").await;
    run("undo --context c").await;
    expect(home, "confirm --all-contexts", 1, "done done failed").await;
    expect(home, "undo --all-contexts", 1, "done failed done").await;

    // After the files are reverted too, the rollback no longer matters.
    run(&other).await;
    run("undo --all-contexts").await;
    run(&format!("{apply} 1h --context a,b")).await;
    expect(home, "confirm --context a,b", 0, "done done").await;
}
