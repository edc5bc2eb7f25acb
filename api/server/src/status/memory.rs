//! Virtual servers whose requests fail for lack of buffering memory, and the one that holds the most of it.

use ballast_model::Diagnostic;
use ballast_model::diagnostic::ServingProblem;
use ballast_model::status::NodeReport;

use super::members::observers;

/// The holder has a problem of its own, so that scoped accounts see it only if it is theirs.
pub(super) fn problems(nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    for (node, status) in observers(nodes) {
        let servers = || status.virtual_servers.iter();
        let count = problems.len();
        problems.extend(servers().filter(|it| it.is_short_of_memory).map(|server| {
            ServingProblem::BufferingMemoryShort {
                virtual_server: server.name.clone(),
                node: node.to_owned(),
            }
        }));
        let holder =
            servers().filter(|it| it.buffered_bytes > 0).max_by_key(|it| it.buffered_bytes);
        if let Some(holder) = holder.filter(|_| problems.len() > count) {
            let (virtual_server, held_bytes) = (holder.name.clone(), holder.buffered_bytes);
            problems.push(ServingProblem::BufferingMemoryHeld {
                virtual_server,
                node: node.to_owned(),
                held_bytes,
            });
        }
    }
    problems.into_iter().map(Diagnostic::from).collect()
}

#[cfg(test)]
mod tests {
    use ballast_model::status::VirtualServerStatus;

    use super::*;

    #[test]
    fn a_shortage_names_the_virtual_server_that_holds_the_memory() {
        let codes = |is_short_of_memory| {
            let server = |name: &str| VirtualServerStatus {
                name: name.into(),
                ..VirtualServerStatus::default()
            };
            let mut node = crate::status::tests::report("a", 1);
            node.status.as_mut().unwrap().virtual_servers = vec![
                VirtualServerStatus { is_short_of_memory, buffered_bytes: 1, ..server("uploads") },
                VirtualServerStatus { buffered_bytes: 1 << 20, ..server("streams") },
            ];
            let describe =
                |it: Diagnostic| format!("{} {}", it.code, it.parameters["virtual_server"]);
            problems(&[node]).into_iter().map(describe).collect::<Vec<_>>()
        };
        assert_eq!(
            codes(true),
            [r#"buffering_memory_short "uploads""#, r#"buffering_memory_held "streams""#]
        );
        assert!(codes(false).is_empty());
    }
}
