//! Root directories of static files that nodes cannot use: status problems and plan warnings.

use std::collections::BTreeSet;

use ballast_model::diagnostic::ServingProblem;
use ballast_model::plan::Warning;
use ballast_model::status::{NodeReport, UnavailableRoot};
use ballast_model::{Config, Diagnostic, Kind};

use crate::base::node::NodeView;

/// A resource's kind and name, and a directory that it uses.
type Use<'a> = (Kind, &'a str, &'a str);

/// One problem for each node and each use of a root that the node reports as unavailable.
pub(crate) fn problems(config: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let statuses = nodes.iter().flat_map(|node| &node.status);
    let affected = statuses.filter(|status| !status.unavailable_roots.is_empty());
    affected
        .flat_map(|it| describe(&config.file_roots(), &it.name, &it.unavailable_roots))
        .collect()
}

/// Checks the roots of the resources for which `is_changed` is true on the node that handles the request.
pub(crate) fn warnings(
    node: &dyn NodeView,
    config: &Config,
    is_changed: impl Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let mut uses = config.file_roots();
    uses.retain(|(kind, name, _)| is_changed(*kind, name));
    if uses.is_empty() {
        return Vec::new();
    }
    let unavailable = node.check_roots(uses.iter().map(|it| it.2.to_owned()).collect());
    if unavailable.is_empty() {
        return Vec::new();
    }
    describe(&uses, &node.status().name, &unavailable).into_iter().map(Warning::from).collect()
}

fn describe(
    uses: &BTreeSet<Use<'_>>,
    node: &str,
    unavailable: &[UnavailableRoot],
) -> Vec<Diagnostic> {
    let problems = uses.iter().filter_map(|&(kind, name, root)| {
        let cause = unavailable.iter().find(|it| it.root == root)?.cause;
        let (name, node, root) = (name.to_owned(), node.to_owned(), root.to_owned());
        Some(ServingProblem::FileRootUnavailable { kind, name, node, root, cause }.into())
    });
    problems.collect()
}
