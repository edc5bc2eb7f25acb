//! Sockets that the service manager has open, too, and no virtual server wants: closing them here would leave
//! their clients waiting for an answer, so they are accepted and reset, as if nobody listened.
//!
//! Invariant: nobody is refused where a virtual server listens.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::time::Duration;

use socket2::SockRef;
use tokio::task::JoinSet;

use crate::reconcile::Listener;

/// Pause after an error, such as that the process has no descriptor left.
const ERROR_PAUSE: Duration = Duration::from_millis(100);

/// Tasks that refuse clients, by where; they end with it.
#[derive(Debug, Default)]
pub(crate) struct Unwanted(BTreeMap<Listener, JoinSet<()>>);

impl Unwanted {
    /// Refuses clients of these sockets as well. Needs a tokio runtime.
    pub(crate) fn refuse(&mut self, listener: Listener, sockets: Vec<TcpListener>) {
        let mut tasks = JoinSet::new();
        for socket in sockets {
            match tokio::net::TcpListener::from_std(socket) {
                Ok(socket) => drop(tasks.spawn(reset_all(socket))),
                Err(error) => {
                    tracing::warn!(%error, "cannot reject connections on an unused socket; clients will wait");
                }
            }
        }
        self.0.insert(listener, tasks);
    }

    /// Whether clients there are refused.
    pub(crate) fn contains(&self, listener: Listener) -> bool {
        self.0.contains_key(&listener)
    }

    /// Refuses nobody there any more.
    pub(crate) async fn leave(&mut self, listener: Listener) {
        if let Some(mut tasks) = self.0.remove(&listener) {
            tasks.shutdown().await;
        }
    }

    /// Refuses nobody any more.
    pub(crate) async fn leave_all(&mut self) {
        while let Some((_, mut tasks)) = self.0.pop_first() {
            tasks.shutdown().await;
        }
    }
}

async fn reset_all(socket: tokio::net::TcpListener) {
    loop {
        match socket.accept().await {
            Ok((stream, _)) => {
                // Closed without it, the client would take it for an answer that is empty.
                let _gone = SockRef::from(&stream).set_linger(Some(Duration::ZERO));
            }
            Err(_) => tokio::time::sleep(ERROR_PAUSE).await,
        }
    }
}
