//! Prints the Prometheus rules and the Grafana dashboard as one JSON object. `files` holds the contents of
//! `packaging/monitoring`, and `guide` the manual's section on alerts. `cargo xtask fix` writes them to their files.
//!
//! Invariant: nothing is printed unless every metric that a query uses is in the list of metrics.

use serde_json::json;

mod alerts;
mod dashboard;
mod panels;
mod query;
mod rules;

fn main() -> Result<(), String> {
    let guide = format!("<!-- alerts: begin -->\n\n{}<!-- alerts: end -->\n", rules::guide());
    let files = json!({ "alerts.yaml": rules::file()?, "dashboard.json": dashboard::file()? });
    println!("{:#}", json!({ "files": files, "guide": guide }));
    Ok(())
}
