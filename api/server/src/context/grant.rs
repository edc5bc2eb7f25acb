//! The permission behind a long-running response, such as an event stream.
//!
//! Invariant: it is checked against the newest snapshot after an item is ready and before it is sent, so nothing that
//! happened after the permission was lost is delivered.

use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use ballast_clock::now_ms;
use ballast_model::{Role, Scope};
use tokio::time::{Instant, sleep};

use crate::base::failure::{Answer, Failure};
use crate::context::app::App;
use crate::context::auth::authenticate;
use crate::context::call::Call;
use crate::context::route::Access;

/// How often an idle stream is checked. This also catches a sign-out that could not be written to the log.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// What a caller was allowed when its request was admitted.
pub(crate) struct Grant {
    app: Arc<App>,
    headers: HeaderMap,
    source: String,
    role: Role,
    scope: Scope,
    /// A virtual server that a scoped caller must still own.
    server: Option<String>,
    /// The last successful check, so that a busy stream does not authenticate for every item.
    checked: Option<Checked>,
}

struct Checked {
    index: u64,
    at: Instant,
    expires_at_ms: Option<u64>,
}

impl Grant {
    pub(crate) fn of(call: &Call) -> Self {
        Self {
            app: Arc::clone(&call.app),
            headers: call.headers.clone(),
            source: call.source.clone(),
            role: match call.route.access {
                Access::AtLeast(role) => role,
                Access::Public => Role::Viewer,
            },
            scope: call.scope().clone(),
            server: None,
            checked: None,
        }
    }

    /// Also ends when the caller loses this virtual server, or this `site:NAME`.
    pub(crate) fn for_server(self, server: Option<String>) -> Self {
        Self { server, ..self }
    }

    /// The next item of a stream; none as soon as the permission is lost.
    pub(crate) async fn guard<T>(&mut self, next: impl Future<Output = Option<T>>) -> Option<T> {
        let mut next = std::pin::pin!(next);
        loop {
            // Cancel-safe: `next` is polled again, and dropped only when the stream ends.
            tokio::select! {
                item = &mut next => return item.filter(|_| self.holds()),
                () = sleep(CHECK_INTERVAL) => {}
            }
            if !self.holds() {
                return None;
            }
        }
    }

    /// Fails if the permission was lost.
    pub(crate) fn check(&mut self) -> Answer<()> {
        match self.holds() {
            true => Ok(()),
            false => Err(Failure::session_ended()),
        }
    }

    fn holds(&mut self) -> bool {
        let snapshot = self.app.snapshot();
        let is_current = |checked: &Checked| {
            checked.index == snapshot.index
                && checked.at.elapsed() < CHECK_INTERVAL
                && checked.expires_at_ms.is_none_or(|at_ms| at_ms > now_ms())
        };
        if self.checked.as_ref().is_some_and(is_current) {
            return true;
        }
        let owns = |name: &String| {
            let server = snapshot.state.config.frontend(name);
            self.scope.is_unlimited() || server.is_some_and(|it| self.scope.owns(it.labels))
        };
        let caller = authenticate(&self.app, &self.headers, &self.source).ok().flatten();
        let caller = caller.filter(|caller| {
            caller.role >= self.role
                && caller.scope == self.scope
                && !caller.must_enrol
                && self.server.as_ref().is_none_or(owns)
        });
        self.checked = caller.map(|caller| Checked {
            index: snapshot.index,
            at: Instant::now(),
            expires_at_ms: caller.expires_at_ms,
        });
        self.checked.is_some()
    }
}
