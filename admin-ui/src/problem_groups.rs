//! Groups problems by the resource that causes them. Each group has all of that resource's diagnostics, and the
//! virtual servers that cannot serve clients because of it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ballast_model::diagnostic::{Explained, Severity, Subject, by_cause};
use ballast_model::{Diagnostic, Kind, ResourceRef};
use serde_json::Value;

use crate::index::reference;

/// The problems of one resource.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ProblemGroup {
    /// `None` for the cluster as a whole.
    pub(crate) about: Option<ResourceRef>,
    /// The virtual servers that cannot serve clients because of it.
    pub(crate) unserved: Vec<String>,
    /// A cause with its symptoms first, then by severity, worst first.
    pub(crate) problems: Vec<Diagnostic>,
}

impl ProblemGroup {
    /// The severity of the worst problem.
    pub(crate) fn severity(&self) -> Severity {
        self.problems
            .iter()
            .map(|it| it.severity)
            .min_by_key(|it| rank(*it))
            .unwrap_or(Severity::Info)
    }
}

/// Groups all problems. The groups that take down the most virtual servers come first.
pub(crate) fn problem_groups(problems: &[Diagnostic]) -> Vec<ProblemGroup> {
    let mut found = BTreeMap::<Option<ResourceRef>, (BTreeSet<String>, Vec<Diagnostic>)>::new();
    let mut explained = by_cause(problems);
    explained.sort_by_key(|it| (it.symptoms.is_empty(), rank(it.cause.severity)));
    for Explained { cause, symptoms } in explained {
        let (unserved, own) = found.entry(about(cause)).or_default();
        for problem in [cause].into_iter().chain(symptoms) {
            unserved.extend(unserved_servers(problem));
            own.push(problem.clone());
        }
    }
    let trouble = |(about, (unserved, problems)): (_, (BTreeSet<String>, Vec<Diagnostic>))| {
        ProblemGroup { about, unserved: unserved.into_iter().collect(), problems }
    };
    let mut problem_groups: Vec<_> = found.into_iter().map(trouble).collect();
    problem_groups.sort_by_key(|it| (Reverse(it.unserved.len()), rank(it.severity())));
    problem_groups
}

/// The monitor whose check failed, in a member's reason or in a problem that it causes.
pub(crate) fn monitor_of(diagnostic: &Diagnostic) -> Option<&str> {
    let of_cause = || diagnostic.parameters.get("cause")?.pointer("/parameters/monitor");
    diagnostic.parameters.get("monitor").or_else(of_cause)?.as_str()
}

fn rank(severity: Severity) -> u8 {
    match severity {
        Severity::Critical => 0,
        Severity::Warning => 1,
        Severity::Info => 2,
    }
}

/// The resource that causes a problem. If a pool is down, that is the pool rather than the virtual server.
fn about(problem: &Diagnostic) -> Option<ResourceRef> {
    let cause = problem.parameters.get("cause").and_then(|cause| cause.get("resource"));
    let cause = cause.filter(|_| problem.parameters.contains_key("virtual_servers"));
    let text = |cause: &Value, name: &str| Some(cause.get(name)?.as_str()?.to_owned());
    let cause = cause.and_then(|cause| resource(&text(cause, "kind")?, &text(cause, "name")?));
    let own = |subject: &Subject| resource(&subject.kind, &subject.name);
    cause.or_else(|| problem.resource.as_ref().and_then(own))
}

/// `None` for a kind from a newer version, which has no page in this console.
fn resource(kind: &str, name: &str) -> Option<ResourceRef> {
    let kind = Kind::ALL.iter().find(|known| known.singular() == kind)?;
    Some(reference(*kind, name))
}

fn unserved_servers(problem: &Diagnostic) -> Vec<String> {
    if problem.severity != Severity::Critical {
        return Vec::new();
    }
    let named = problem.parameters.get("virtual_servers").and_then(Value::as_array);
    if let Some(named) = named {
        return named.iter().filter_map(Value::as_str).map(str::to_owned).collect();
    }
    let subject = problem.resource.iter();
    let servers = subject.filter(|subject| subject.kind == Kind::VirtualServer.singular());
    servers.map(|server| server.name.clone()).collect()
}

#[cfg(test)]
mod tests;
