//! Continues alone when `ballastd recover --sole-survivor` on this machine asks for it.

use std::sync::Arc;
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::Origin;
use ballast_raft_store::Store;
use ballast_raft_store::identity::AloneRequest;
use tokio_util::sync::CancellationToken;

use crate::view::View;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Serves requests until `stop`.
pub(crate) async fn follow(store: Store, view: Arc<View>, stop: CancellationToken) {
    let identity = store.identity();
    while stop.run_until_cancelled(tokio::time::sleep(POLL_INTERVAL)).await.is_some() {
        let Some(AloneRequest::Asked { expires_at_ms }) = identity.alone_request() else {
            continue;
        };
        if expires_at_ms < now_ms() || identity.set_alone_request(&AloneRequest::Underway).is_err()
        {
            continue;
        }
        let origin = Origin { actor: "node/recovery".to_owned(), ..Origin::default() };
        let result = match ballast_api::continue_alone(&store, &*view, origin, None).await {
            Ok(report) => AloneRequest::Done { report },
            Err(error) => {
                AloneRequest::Refused { why: format!("{:#}", anyhow::Error::from(error)) }
            }
        };
        if let Err(error) = identity.set_alone_request(&result) {
            tracing::warn!(%error, "cannot report the result to `ballastd recover`");
        }
    }
}
