//! The connection to Ballast's API, which fails over between nodes.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, anyhow};
use ballast_client::{Client, ClientError};

use crate::options::{self, Options};

/// While a call is slow, its node is checked at this interval, and must respond within it.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The last node gets longer to respond: it may only be busy, and there is no other to try.
const LAST_NODE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Nodes {
    /// With their URLs. The first one is in use.
    clients: Vec<(String, Client)>,
    token_file: PathBuf,
}

impl Nodes {
    pub(crate) fn new(options: &Options) -> Result<Self> {
        options::read(&options.token_file)?;
        let clients = options
            .url
            .iter()
            .map(|url| Ok((url.clone(), Client::builder(url).trust(options.trust()?).build()?)));
        Ok(Self {
            clients: clients.collect::<Result<_>>()?,
            token_file: options.token_file.clone(),
        })
    }

    /// Tries each node until one handles the call. A refusal is returned as a [`ClientError`].
    pub(crate) async fn call<T>(
        &mut self,
        call: impl AsyncFn(&Client) -> Result<T, ClientError>,
    ) -> Result<T> {
        // Kubernetes replaces the file when the token is rotated.
        let (token, mut failures) = (options::read(&self.token_file)?, Vec::new());
        for remaining in (0..self.clients.len()).rev() {
            let (url, client) = &mut self.clients[0];
            client.set_bearer(Some(token.clone()));
            let timeout = if remaining > 0 { CHECK_INTERVAL } else { LAST_NODE_TIMEOUT };
            let failure = tokio::select! {
                result = call(client) => match result {
                    Err(error) if error.problem().is_none_or(|it| it.status >= 500) => error.to_string(),
                    result => return Ok(result?),
                },
                () = silence(client, timeout) => format!("{url} does not respond"),
            };
            failures.push(failure);
            self.clients.rotate_left(1);
        }
        failures.dedup();
        Err(anyhow!(failures.join("; ")))
    }
}

/// Returns once the node has stopped responding. A machine that loses power closes no connections.
async fn silence(client: &Client, timeout: Duration) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let result = tokio::time::timeout(timeout, client.ready()).await;
        if !result.is_ok_and(|it| it.err().is_none_or(|error| error.problem().is_some())) {
            return;
        }
    }
}
