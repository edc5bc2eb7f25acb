//! Connects to the Ballast cluster. Credentials are sent only to nodes with a certificate from the recorded CA.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, bail};
use ballast_client::{Client, Trust};
use clap::Args;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::secret::{CA_FINGERPRINT, Secret, TOKEN};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Args)]
pub(crate) struct Cluster {
    /// Secret for the CA fingerprint and the administrator's credentials
    #[arg(long)]
    pub(crate) secret: String,
    /// API addresses of all nodes, separated by commas
    #[arg(long, required = true, value_delimiter = ',')]
    api: Vec<SocketAddr>,
}

impl Cluster {
    /// Returns a client of the first ready node, with the Secret's token if it has one.
    pub(crate) async fn connect(&self, secret: &Secret) -> Result<Client> {
        let fingerprint = secret.require(CA_FINGERPRINT)?;
        let mut errors = Vec::new();
        for address in &self.api {
            let trust = Trust::CaFingerprint(fingerprint.to_owned());
            let client = Client::builder(format!("https://{address}")).trust(trust).build()?;
            match client.ready().await {
                Ok(()) => {
                    client.set_bearer(secret.find(TOKEN).map(str::to_owned));
                    return Ok(client);
                }
                Err(error) => errors.push(error.summary()),
            }
        }
        bail!("no node of the cluster in Secret {} is ready: {}", self.secret, errors.join("; "))
    }

    /// Guards against creating a second cluster after the Secret was lost.
    pub(crate) async fn ensure_absent(&self) -> Result<()> {
        for address in &self.api {
            if let Ok(Ok(_)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
                bail!(
                    "refusing to create a cluster, because {address} accepts connections; if that is a \
                     node of this release, restore Secret {}",
                    self.secret
                );
            }
        }
        Ok(())
    }
}
