//! The certificate that the API and the console are served with.
//!
//! Invariant: connections are served with the last one that could be read; who renews it need tell nobody.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use arc_swap::ArcSwap;
use ballast_model::pem::text_of;
use ballast_raft_store::Identity;
use ballast_tls::pem;
use ballastd_config::NodeConfig;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

/// How often it is looked whether there is a new certificate.
const LOOK_INTERVAL: Duration = Duration::from_secs(60);

/// What the API is served with.
pub(crate) struct ApiTls {
    source: Source,
    current: Arc<Current>,
    config: Arc<ServerConfig>,
}

/// Where the certificate comes from.
enum Source {
    /// The node's own, and its key.
    Files(PathBuf, PathBuf),
    /// One of the cluster's authority, for these names.
    Authority(Identity, Vec<String>),
}

/// The certificate of now.
#[derive(Debug)]
struct Current(ArcSwap<CertifiedKey>);

impl ResolvesServerCert for Current {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.0.load_full())
    }
}

impl ApiTls {
    /// TLS 1.2 and 1.3 with the node's own certificate, or with one of the cluster's authority.
    ///
    /// # Errors
    /// It can't be read, or not be made.
    pub(crate) fn new(config: &NodeConfig, identity: &Identity) -> Result<Self> {
        let source = match &config.api_certificate {
            Some((chain, key)) => Source::Files(chain.clone(), key.clone()),
            None => Source::Authority(identity.clone(), names(config)),
        };
        Self::of(source)
    }

    fn of(source: Source) -> Result<Self> {
        let current = Arc::new(Current(ArcSwap::from_pointee(source.read()?)));
        let mut config =
            ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
                .with_safe_default_protocol_versions()?
                .with_no_client_auth()
                .with_cert_resolver(Arc::<Current>::clone(&current));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Self { source, current, config: Arc::new(config) })
    }

    /// For accepting connections; with the certificate of now, whichever that is.
    pub(crate) fn config(&self) -> &Arc<ServerConfig> {
        &self.config
    }

    /// Takes new certificates up until `stop`: one's own when its files are replaced, one of the cluster's authority
    /// before it ends.
    pub(crate) async fn keep_fresh(self: Arc<Self>, stop: CancellationToken) {
        let mut looks = interval(LOOK_INTERVAL);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut told = String::new();
        while stop.run_until_cancelled(looks.tick()).await.is_some() {
            let tls = Arc::clone(&self);
            let renewed = tokio::task::spawn_blocking(move || tls.renew()).await;
            match renewed.unwrap_or_else(|panicked| Err(panicked.into())) {
                Ok(is_new) => {
                    if is_new {
                        tracing::info!("loaded a new API certificate");
                    }
                    told.clear();
                }
                Err(error) => {
                    let error = format!("{error:#}");
                    // Once, and not at each look.
                    if told != error {
                        tracing::error!(
                            "cannot reload the API certificate; keeping the current one: {error}"
                        );
                    }
                    told = error;
                }
            }
        }
    }

    /// Whether there was a new one.
    fn renew(&self) -> Result<bool> {
        let read = self.source.read()?;
        let is_new = read.cert != self.current.0.load().cert;
        if is_new {
            self.current.0.store(Arc::new(read));
        }
        Ok(is_new)
    }
}

impl Source {
    fn read(&self) -> Result<CertifiedKey> {
        let (chain_pem, key_pem) = match self {
            Self::Files(chain, key) => {
                (read("certificate_file", chain)?, read("private_key_file", key)?)
            }
            Self::Authority(identity, names) => {
                let made = identity.api_certificate(names)?;
                (made.chain_pem.into_bytes(), made.private_key_pem.into_bytes())
            }
        };
        let chain = pem::certificates(&text_of(&chain_pem));
        let chain = chain.map_err(|fault| anyhow!("api.certificate_file {fault}"))?;
        let key = pem::private_key(&text_of(&key_pem));
        let key = key.map_err(|fault| anyhow!("api.private_key_file {fault}"))?;
        CertifiedKey::from_der(chain, key, &aws_lc_rs::default_provider())
            .context("the API certificate and private key are invalid or do not match")
    }
}

/// Everything that people may call this node.
fn names(config: &NodeConfig) -> Vec<String> {
    let advertised = config.cluster_advertise.rsplit_once(':').map_or("", |(host, _)| host);
    let listened = config.api_listen.iter().map(|address| address.ip());
    let mut names: Vec<String> = ["localhost", "127.0.0.1", &config.name, advertised]
        .into_iter()
        .map(|name| name.trim_matches(['[', ']']).to_owned())
        .chain(listened.filter(|ip: &IpAddr| !ip.is_unspecified()).map(|ip| ip.to_string()))
        .chain(config.api_names.iter().cloned())
        .filter(|name| !name.is_empty())
        .collect();
    names.sort();
    names.dedup();
    names
}

fn read(setting: &str, path: &Path) -> Result<Vec<u8>> {
    std::fs::read(path).with_context(|| format!("api.{setting}: cannot read {}", path.display()))
}

#[cfg(test)]
mod tests;
