//! HTTP/3 load that follows GOAWAY as browsers do, and never repeats a request.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::{Connector, Http3Client, LIMIT};
use crate::wait_for;

/// What a load has done.
#[derive(Debug, Default)]
pub struct Totals {
    /// Responses with status 200.
    pub responses: AtomicU64,
    /// Handshakes.
    pub connections: AtomicU64,
    is_stopping: AtomicBool,
}

/// Requests that are sent as fast as responses arrive.
#[derive(Debug)]
pub struct Http3Load {
    totals: Arc<Totals>,
    clients: JoinSet<Result<()>>,
}

impl Http3Load {
    /// Starts so many connections, each with so many requests for `path` in flight.
    pub fn start(
        connector: &Connector,
        path: &str,
        connection_count: u32,
        stream_count: u32,
    ) -> Self {
        let (totals, mut clients) = (Arc::<Totals>::default(), JoinSet::new());
        for _ in 0..connection_count {
            let (connector, path, totals) =
                (connector.clone(), path.to_owned(), Arc::clone(&totals));
            clients.spawn(async move {
                let current = Mutex::new(None);
                let streams = (0..stream_count).map(|_| send(&connector, &path, &current, &totals));
                try_join_all(streams).await.map(drop)
            });
        }
        Self { totals, clients }
    }

    /// What it has done so far.
    pub fn totals(&self) -> &Totals {
        &self.totals
    }

    /// Waits for `count` more responses.
    ///
    /// # Errors
    /// They do not arrive, or a request has failed.
    pub async fn wait_for_responses(&mut self, count: u64) -> Result<()> {
        let wanted = self.totals.responses.load(Relaxed) + count;
        let has_enough = async || self.totals.responses.load(Relaxed) >= wanted;
        let waited = wait_for("HTTP/3 responses", LIMIT, has_enough).await;
        self.clients.try_join_next().transpose()?.transpose()?;
        waited
    }

    /// Lets the requests in flight finish.
    ///
    /// # Errors
    /// Any request has failed.
    pub async fn stop(self) -> Result<Arc<Totals>> {
        self.totals.is_stopping.store(true, Relaxed);
        self.clients.join_all().await.into_iter().collect::<Result<()>>()?;
        Ok(self.totals)
    }
}

async fn send(
    connector: &Connector,
    path: &str,
    current: &Mutex<Option<Arc<Http3Client>>>,
    totals: &Totals,
) -> Result<()> {
    while !totals.is_stopping.load(Relaxed) {
        let mut current = current.lock().await;
        let client = match current.clone().filter(|client| !client.has_goaway()) {
            Some(client) => client,
            None => {
                totals.connections.fetch_add(1, Relaxed);
                Arc::clone(current.insert(Arc::new(connector.connect().await?)))
            }
        };
        drop(current);
        let status = client.get(path).await?.status;
        ensure!(status == 200, "status {status}");
        totals.responses.fetch_add(1, Relaxed);
    }
    Ok(())
}
