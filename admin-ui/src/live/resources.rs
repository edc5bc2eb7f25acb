//! The documents of all resources of one kind, for the few pages that need more than the index.

use std::sync::Arc;

use ballast_client::ListQuery;
use ballast_model::{Kind, Problem};
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use super::Live;
use crate::session::{Session, explain};

/// All resources of a kind, or the error from loading them. `None` until the first response.
pub(crate) type Read = Option<Result<Arc<Vec<Value>>, Problem>>;

/// Loads all resources of a kind, and reloads on every change. With `status`, includes the status that nodes report.
pub(crate) fn read_all(kind: Kind, status: bool) -> RwSignal<Read> {
    let (session, live) = (Session::here(), Live::here());
    let read: RwSignal<Read> = RwSignal::new(None);
    Effect::new(move |_| {
        live.index.track();
        let client = session.client();
        spawn_local(async move {
            let query = ListQuery { status, ..ListQuery::default() };
            let found = match client.list_values(kind, query).await {
                Err(error) if error.status() == Some(401) => return session.expired(),
                found => found.map(Arc::new).map_err(|error| explain(&error)),
            };
            // If a reload fails, keep the loaded list and its search.
            let is_read = read.try_with_untracked(|read| matches!(read, Some(Ok(_))));
            if found.is_ok() || is_read == Some(false) {
                read.try_set(Some(found));
            }
        });
    });
    read
}
