//! What a policy's page knows about the policy in use: its hit counts, and the rules that earlier policies shadow.

use std::collections::BTreeMap;
use std::sync::Arc;

use ballast_client::{Method, Request};
use ballast_model::Kind;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use crate::editor::Editor;
use crate::editor::state::FormState;
use crate::forms::rules;
use crate::forms::rules::hits::Hits;
use crate::forms::rules::shadows::{self, Chains, EarlierPolicy, Shadows};
use crate::live::now_ms;

/// Pause between reads of the hit counts, in ms per rule, because each response contains the whole policy.
const PAUSE_MS_PER_RULE: u64 = 2;
/// How long an unanswered read delays the next one, in ms.
const READ_MAX_MS: u64 = 30_000;

/// The hit counts, read whenever the cluster's status is; none before the first response.
pub(super) fn hits(editor: Editor, policy: String) -> Memo<Option<Hits>> {
    let hits = RwSignal::new(None);
    let next_ms = StoredValue::new(0);
    let request =
        Request::api(Method::GET, [Kind::Policy.plural(), &policy]).query("status", "true");
    let request = Arc::new(request);
    Effect::new(move |_| {
        editor.live.heard_ms.track();
        if now_ms() < next_ms.get_value() {
            return;
        }
        next_ms.set_value(now_ms() + READ_MAX_MS);
        let (client, request) = (editor.session.client(), Arc::clone(&request));
        spawn_local(async move {
            let response = client.send(&request).await;
            let document: Value = response.and_then(|it| it.json()).unwrap_or_default();
            let pause_ms = rules::of(&document).len() as u64 * PAUSE_MS_PER_RULE;
            next_ms.try_set_value(now_ms() + pause_ms);
            hits.try_set(Some(Hits::read(&document["status"])));
        });
    });
    Memo::new(move |_| hits.get())
}

/// The rules of the form that an earlier policy of a virtual server shadows, by position.
pub(super) fn shadowed(state: FormState, policy: String) -> Memo<BTreeMap<usize, Shadows>> {
    let live = state.editor.live;
    let chains = Memo::new(move |_| {
        live.declared.with(|declared| {
            let servers = declared.iter().flat_map(|declared| &declared.virtual_servers);
            shadows::chains(&policy, servers.map(|it| (&*it.name, &*it.spec.policies)))
        })
    });
    let earlier = earlier_policies(state.editor, chains);
    Memo::new(move |_| {
        let (document, earlier) = (state.document.read(), earlier.read());
        let find = |name: &str| earlier.get(name).map(|(_, policy)| policy);
        shadows::shadowed(rules::of(&document), &chains.read(), find)
    })
}

/// The revision and rules of each policy in `chains` that the account can see, by name.
fn earlier_policies(
    editor: Editor,
    chains: Memo<Chains>,
) -> RwSignal<BTreeMap<String, (u64, EarlierPolicy)>> {
    let loaded = RwSignal::new(BTreeMap::<String, (u64, EarlierPolicy)>::new());
    let wanted = Memo::new(move |_| {
        let (index, chains) = (editor.live.index.read(), chains.read());
        let items = chains.keys().flatten().filter_map(|name| index.find(Kind::Policy, name));
        items.map(|item| (item.name.clone(), item.revision)).collect::<BTreeMap<_, _>>()
    });
    let is_loading = StoredValue::new(false);
    Effect::new(move |_| {
        // Retries failed reads.
        editor.live.heard_ms.track();
        let mut missing = wanted.get();
        loaded.maybe_update(|loaded| {
            let count = loaded.len();
            loaded.retain(|name, (revision, _)| missing.get(name) == Some(revision));
            missing.retain(|name, _| !loaded.contains_key(name));
            loaded.len() != count
        });
        if missing.is_empty() || is_loading.get_value() {
            return;
        }
        is_loading.set_value(true);
        let client = editor.session.client();
        spawn_local(async move {
            let mut read = Vec::new();
            for (name, revision) in missing {
                if let Ok(document) = client.get_value(Kind::Policy, &name).await {
                    read.push((name, (revision, EarlierPolicy::new(&document))));
                }
            }
            is_loading.try_set_value(false);
            loaded.try_update(|loaded| loaded.extend(read));
        });
    });
    loaded
}
