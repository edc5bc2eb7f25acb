//! Tests of the engine through its public interface.

use std::sync::Arc;

use ballast_waf::samples::Sample;
use ballast_waf::{Diagnostic, RuleSet, Settings, Tuning};

mod bodies;
mod crs;
mod differential;
mod language;
mod libmodsecurity;

fn tuned(rules: &str) -> Arc<Tuning> {
    Arc::new(Tuning::new(
        RuleSet::compile([("a.conf", rules)]).unwrap().into(),
        &Settings::default(),
    ))
}

/// CRS, with `more` as a file that is loaded first.
fn crs_with(more: &str) -> Result<Arc<RuleSet>, Diagnostic> {
    let files = ballast_test_support::crs::files().unwrap();
    let files = files.iter().map(|(path, text)| (&path[..], &text[..]));
    RuleSet::compile(files.chain([("modsecurity.conf", more)])).map(Arc::new)
}

/// A request with `value` in the argument `a`.
fn with_argument(value: &str) -> Sample {
    Sample::get(&value.bytes().fold("/?a=".to_owned(), |mut all, it| {
        all += &format!("%{it:02x}");
        all
    }))
}

fn matched_ids(tuning: &Arc<Tuning>, sample: &Sample) -> Vec<u32> {
    sample.inspect(tuning).matches().iter().map(|it| it.rule).collect()
}
