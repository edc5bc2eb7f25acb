//! When tokens were last used on each node.

use std::collections::BTreeMap;
use std::time::Duration;

use ballast_model::{Resource, TokenSpec};
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::base::token_uses::{TokenUse, TokenUses};
use crate::context::app::App;
use crate::peers::protocol::TOKEN_USES;

/// Timeout for a request to another node.
const PEER_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Token usage by node name. `None` if the node does not respond or runs an older version.
pub(super) struct Seen(Vec<(String, Option<BTreeMap<String, TokenUse>>)>);

impl Seen {
    pub(super) async fn gather(app: &App) -> Self {
        let snapshot = app.snapshot();
        let nodes = snapshot.state.config.nodes.iter().map(|node| async {
            let id = node.spec.node_id;
            let uses = if id == app.store.node_id() {
                app.node.token_uses().map(TokenUses::all)
            } else {
                app.store.peers().call(id, TOKEN_USES, &(), PEER_TIMEOUT).await.ok()
            };
            (node.name.clone(), uses)
        });
        Self(join_all(nodes).await)
    }

    pub(super) fn of(&self, token: &Resource<TokenSpec>) -> Value {
        let nodes = self.0.iter().map(|(node, uses)| {
            let last_use = uses.as_ref().and_then(|uses| uses.get(&token.uid));
            json!({ "node": node, "answers": uses.is_some(), "last_use": last_use })
        });
        json!({ "nodes": nodes.collect::<Vec<_>>() })
    }
}
