//! Validates the Prometheus alerts and the Grafana dashboard in `packaging/monitoring` with `promtool`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(path)
}

/// Runs `promtool` on a rules file, and fails with its output if it reports an error.
fn promtool(what: &str, file: &Path) {
    let run = Command::new("promtool").args([what, "rules"]).arg(file).output();
    let output = run.expect("promtool runs; the Debian package prometheus has it");
    let said = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(output.status.success(), "{}{}", said(&output.stdout), said(&output.stderr));
}

#[test]
fn each_alert_fires_only_for_its_own_condition() {
    let rules = repository("packaging/monitoring/alerts.yaml");
    promtool("check", &rules);
    let cases = repository("node/core/telemetry/tests/monitoring/alerts.yaml");
    promtool("test", &cases);
    let (rules, cases) = (fs::read_to_string(rules).unwrap(), fs::read_to_string(cases).unwrap());
    let alerts: Vec<_> =
        rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    assert!(!alerts.is_empty());
    for alert in alerts {
        let fires = format!("labels: 'ALERTS{{alertname=\"{alert}\", alertstate=\"firing\"");
        assert!(cases.contains(&fires), "no test has {alert} fire");
    }
}

#[test]
fn dashboard_has_no_fixed_data_source_and_its_queries_parse() {
    let text = fs::read_to_string(repository("packaging/monitoring/dashboard.json")).unwrap();
    let dashboard: Value = serde_json::from_str(&text).unwrap();
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let variables = list(&dashboard["templating"]["list"]);
    let variables: BTreeSet<_> = variables.iter().filter_map(|it| it["name"].as_str()).collect();
    let (mut ids, mut rules) = (BTreeSet::new(), String::from("groups:\n- name: a\n  rules:\n"));
    let panels = list(&dashboard["panels"]);
    let collapsed: Vec<_> = panels.iter().flat_map(|row| list(&row["panels"])).collect();
    for panel in panels.into_iter().chain(collapsed) {
        assert!(ids.insert(panel["id"].to_string()), "two panels have the id {}", panel["id"]);
        for target in list(&panel["targets"]) {
            assert_eq!(target["datasource"]["uid"], "${datasource}", "{panel}");
            let query = target["expr"].as_str().unwrap().replace("$__rate_interval", "5m");
            for rest in query.split('$').skip(1) {
                let name = rest.split('"').next().unwrap();
                assert!(variables.contains(name), "no variable is called {name}: {query}");
            }
            // A JSON string is also valid YAML. Rule names must be unique.
            let number = rules.len();
            rules += &format!("  - record: a:b{number}\n    expr: {}\n", Value::from(query));
        }
    }
    assert!(variables.contains("datasource") && rules.contains("record"));
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("queries.yaml");
    fs::write(&file, rules).unwrap();
    promtool("check", &file);
}

#[test]
fn every_feature_with_an_alert_has_a_panel() {
    let features = |file: &str| -> BTreeSet<String> {
        let text = fs::read_to_string(repository(file)).unwrap();
        let words = text.split(|c: char| !c.is_alphanumeric() && !"_:".contains(c));
        let names = words.filter_map(|word| word.strip_prefix("ballast_"));
        names.filter_map(|name| name.split('_').next()).map(str::to_owned).collect()
    };
    let shown = features("packaging/monitoring/dashboard.json");
    let alerted = features("packaging/monitoring/alerts.yaml");
    assert!(alerted.contains("mesh"));
    assert_eq!(alerted.difference(&shown).collect::<Vec<_>>(), [""; 0]);
}
