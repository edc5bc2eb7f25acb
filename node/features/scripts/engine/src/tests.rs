//! Tests of the sandbox and the API, through test runs.

use ballast_model::script::{ScriptTest, ScriptTestReport};
use ballast_model::{AnyDraft, Edit, Kind, ScriptSpec, testing};
use serde_json::{Value, json};

mod bounds;
mod calls;
mod checks;
mod recipes;
mod table;

/// A script with the highest time limit, because tests are not optimized.
fn spec(source: &str) -> ScriptSpec {
    let mut spec = ScriptSpec::new(source);
    spec.limits.time_max_us = 10_000;
    (spec.pools, spec.regions) = (vec!["auth".into(), "canary".into()], vec!["office".into()]);
    spec.parameters.insert("greeting".into(), "hello".into());
    spec
}

fn run_spec(spec: &ScriptSpec, sample: Value) -> ScriptTestReport {
    let office = json!({"name": "office", "spec": {"cidrs": ["10.0.0.0/8"]}});
    let config =
        testing::config([Edit::put(AnyDraft::from_value(Kind::Region, office).unwrap(), "u")]);
    let test: ScriptTest = serde_json::from_value(sample).unwrap();
    crate::test("s", spec, &config.regions, &test).unwrap()
}

/// Runs a script that must not fail, and returns the report as JSON.
fn run(source: &str, sample: Value) -> Value {
    let report = run_spec(&spec(source), sample);
    assert_eq!(report.error, None);
    json!(report)
}

/// The error of a request handler whose body starts on line 2.
fn error_of(body: &str) -> String {
    let report = run_spec(&spec(&format!("function on_request()\n{body}\nend")), json!({}));
    assert_eq!(report.response.unwrap().status, 500, "{body}");
    report.error.unwrap().message
}
