//! Settings that older nodes can read, but do not support together.

use std::collections::BTreeMap;

use crate::base::kind::Kind;
use crate::base::log_format::{IDENTITIES, OPERATIONS};
use crate::base::validate::FieldErrors;
use crate::config::AnyDraft;
use crate::config::edits::{Edit, EditAction};
use crate::message;
use crate::spec::policy::{Piece, PolicyRule, Variable};
use crate::spec::pool::{Algorithm, PoolSpec};
use crate::spec::virtual_server::VirtualServerSpec;
use crate::state::State;

impl State {
    /// Notes the scripts, templates and passthrough routes that would fail on an older node, because they use a call,
    /// option or variable that it lacks.
    pub(super) fn check_calls_and_variables(&self, edits: &[Edit], errors: &mut FieldErrors) {
        let Some(nodes) = self.nodes_before(IDENTITIES) else { return };
        for edit in edits {
            let EditAction::Put { draft, .. } = &edit.action else { continue };
            let pointer = match &**draft {
                AnyDraft::Script(script) => {
                    let source = script.spec.source.replace(' ', "");
                    let is_new =
                        source.contains("request.set_private") || source.contains("private=false");
                    is_new.then(|| "/spec/source".to_owned())
                }
                AnyDraft::Policy(policy) => policy
                    .spec
                    .rules
                    .iter()
                    .position(uses_new_variable)
                    .map(|at| format!("/spec/rules/{at}")),
                AnyDraft::VirtualServer(server) => {
                    let is_new =
                        server.spec.protocol.is_http() && server.spec.tls_passthrough.is_some();
                    is_new.then(|| "/spec/tls_passthrough".to_owned())
                }
                _ => None,
            };
            if let Some(pointer) = pointer {
                errors.of(edit.resource(), |errors| {
                    errors.at(&pointer, "not_understood", || {
                        message!(
                            "format.not_supported",
                            "is not supported by {nodes} yet; upgrade all nodes first",
                            nodes
                        )
                    });
                });
            }
        }
    }

    /// Notes the edits that would combine `least_connections` with a kernel mode while an older node is in the cluster.
    pub(super) fn check_combinations(&self, edits: &[Edit], errors: &mut FieldErrors) {
        let is_relevant = |edit: &Edit| matches!(edit.kind, Kind::Pool | Kind::VirtualServer);
        let names = self.nodes_before(OPERATIONS).filter(|_| edits.iter().any(is_relevant));
        let Some(names) = names else { return };
        let (pools, servers) = (self.config.pools.iter(), self.config.virtual_servers.iter());
        let mut pools: Specs<PoolSpec> = pools.map(|it| (&*it.name, (&it.spec, None))).collect();
        let mut servers: Specs<VirtualServerSpec> =
            servers.map(|it| (&*it.name, (&it.spec, None))).collect();
        for edit in edits {
            match &edit.action {
                EditAction::Put { draft, .. } => match &**draft {
                    AnyDraft::Pool(it) => {
                        pools.insert(&it.name, (&it.spec, Some(edit)));
                    }
                    AnyDraft::VirtualServer(it) => {
                        servers.insert(&it.name, (&it.spec, Some(edit)));
                    }
                    _ => {}
                },
                EditAction::Delete if edit.kind == Kind::VirtualServer => {
                    servers.remove(edit.name.as_str());
                }
                _ => {}
            }
        }
        let mut refused = BTreeMap::new();
        for (server, server_edit) in servers.values().filter(|it| it.0.mode.forwards_packets()) {
            let regions = server.packet_settings().region_pools.iter().map(|it| &it.pool);
            for name in regions.chain([&server.pool]) {
                let Some((pool, pool_edit)) = pools.get(name.as_str()) else { continue };
                let place = pool_edit.map(|edit| (edit.resource(), "/spec/algorithm"));
                let place = place.or(server_edit.map(|edit| (edit.resource(), "/spec/mode")));
                refused.extend(
                    place
                        .filter(|_| pool.algorithm == Algorithm::LeastConnections)
                        .map(|place| (place, server.mode.as_str())),
                );
            }
        }
        for ((resource, pointer), mode) in refused {
            errors.of(resource, |errors| {
                errors.at(pointer, "not_understood", || {
                    message!(
                        "format.least_connections_not_supported",
                        "enables least_connections in mode {mode}, which is not supported by \
                         {nodes} yet; upgrade all nodes first",
                        mode,
                        nodes = names
                    )
                });
            });
        }
    }
}

fn uses_new_variable(rule: &PolicyRule) -> bool {
    let mut pieces = rule.templates().into_iter().flat_map(|it| it.pieces().unwrap_or_default());
    pieces.any(|it| matches!(it, Piece::Variable(Variable::Country | Variable::ForwardedFor)))
}

/// Specs by name as they will be, each with the edit that declares it.
type Specs<'a, S> = BTreeMap<&'a str, (&'a S, Option<&'a Edit>)>;
