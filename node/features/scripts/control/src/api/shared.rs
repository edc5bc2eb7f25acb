//! Reading and writing a script's shared table. Neither needs a quorum.

use std::time::Duration;

use axum::http::{Method, StatusCode};
use ballast_api::base::constants::NOTE;
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::schema;
use ballast_api::context::accesses;
use ballast_api::context::call::{self, Call};
use ballast_api::context::route::{Access, Route};
use ballast_api::peers::gather::gather;
use ballast_model::script::{KEY_MAX_BYTES, SharedWrite, SharedWriteReport};
use ballast_model::{FieldErrors, Kind, Role, message};
use ballast_script::ScriptStore;
use serde_json::{Value, json};

use super::sync::{self, Stored};
use crate::Scripts;

const TIMEOUT: Duration = Duration::from_secs(1);
const BODY_MAX_BYTES: usize = 16 * 1024;

pub(super) fn routes() -> [Route; 2] {
    let (path, operator) = ("/api/v1/scripts/{name}/shared", Access::AtLeast(Role::Operator));
    [
        Route::new(Method::GET, path, operator, async |call| list(&call).await)
            .described("read_shared_table", "Lists the entries of a script's shared table")
            .for_limited()
            .with_parameters(&["prefix"])
            .with_own_parameters(|_| {
                let schema = json!({ "type": "string", "maxLength": KEY_MAX_BYTES });
                Some((schema, "Only keys that start with this"))
            })
            .answers("200", "The entries", schema("SharedEntries")),
        Route::new(Method::POST, path, operator, async |call| write(&call).await)
            .described("write_shared_table", "Sets or deletes an entry of a script's shared table")
            .for_limited()
            .with_parameters(NOTE)
            .reads(BODY_MAX_BYTES)
            .takes(schema("SharedWrite"))
            .answers("200", "The nodes that have the entry", schema("SharedWriteReport")),
    ]
}

/// The script's uid. The table of a shared script holds the data of every team that uses it, so only its owners get it.
fn uid(call: &Call) -> Answer<String> {
    let snapshot = call.snapshot();
    let script = snapshot.state.config.scripts.get(call.name());
    let own = script.filter(|script| call.scope().owns(&script.labels));
    own.map(|script| script.uid.clone()).ok_or_else(|| Failure::missing(Kind::Script, call.name()))
}

fn local_store(call: &Call) -> Option<&ScriptStore> {
    call.app.features.get::<Scripts>().store.as_deref()
}

async fn list(call: &Call) -> Answer {
    let query = (uid(call)?, call.parameter("prefix").unwrap_or_default().to_owned());
    let mut entries = sync::list_here(local_store(call), &query);
    if entries.is_none() {
        let all = gather(&call.app.store, (sync::LIST, &query), TIMEOUT, Ok(entries)).await;
        entries = all.into_iter().find_map(|(_, result)| result.ok().flatten());
    }
    failure::json(StatusCode::OK, &entries.ok_or_else(|| unavailable(call.name()))?)
}

/// Elsewhere in the API, `null` means that a field is absent. Here it deletes the entry.
fn read_write(call: &Call) -> Answer<SharedWrite> {
    let mut body = call.json_value()?;
    let null = body.get_mut("value").filter(|value| value.is_null());
    let is_deletion = null.map(|value| *value = false.into()).is_some();
    let mut write: SharedWrite = call::read(body)?;
    if is_deletion {
        write.value = Value::Null;
    }
    Ok(write)
}

async fn write(call: &Call) -> Answer {
    let (name, request) = (call.name(), (uid(call)?, read_write(call)?));
    let mut errors = FieldErrors::default();
    request.1.validate(&mut errors);
    if !errors.is_empty() {
        return Err(Failure::invalid(errors));
    }
    // Keys and values are left out, because they can be session IDs.
    accesses::wrote_shared(call, &accesses::with_note(call, name.into())?).await;
    let local = Ok(sync::write_here(local_store(call), &request));
    let (mut report, mut is_full) = (SharedWriteReport::default(), false);
    for (node, result) in gather(&call.app.store, (sync::WRITE, &request), TIMEOUT, local).await {
        is_full |= matches!(result, Ok(Stored::Full));
        match result {
            Ok(Stored::Yes) => report.nodes.push(node),
            _ => report.pending_nodes.push(node),
        }
    }
    match (report.nodes.is_empty(), is_full) {
        (false, _) => failure::json(StatusCode::OK, &report),
        (true, false) => Err(unavailable(name)),
        (true, true) => {
            let detail = message!(
                "script.table_full",
                "the shared table of script {name} is full; delete entries or raise \
                 limits.entry_max_count",
                name
            );
            Err(Failure::new(409, "table_full", "Table full", detail))
        }
    }
}

fn unavailable(name: &str) -> Failure {
    let detail = message!(
        "script.table_unavailable",
        "no traffic node has the shared table of script {name} yet; check the nodes and try again",
        name
    );
    Failure::new(409, "table_unavailable", "Table unavailable", detail)
}
