//! The clients of the sources' APIs. A feed watches one query, and sends each result to the watcher.

mod consul;
mod docker;
mod endpoint;

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use ballast_balance::DiscoveredMember;
use ballast_model::spec::discovery_source::DiscoveryType;
use ballast_model::{CertificateSpec, DiscoverySourceSpec, Message, PoolService, Resource};
use ballast_raft_store::ClusterKey;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

use self::endpoint::Endpoint;
use crate::listing::Listing;

/// The pause after a failure.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The shortest time between two queries of a feed, however often the source changes.
const QUERY_PAUSE: Duration = Duration::from_millis(100);

/// The latest result of a feed. None before the first one.
pub(crate) type Latest = Option<Result<Arc<Listing>, Message>>;

/// A Consul service and its tags. None for the whole source.
pub(crate) type Query = Option<(String, Vec<String>)>;

/// The members that pools have from a feed, including those that are leaving.
pub(crate) type InUse = watch::Receiver<Vec<DiscoveredMember>>;

/// A source, and the certificate that is presented to it.
#[derive(Clone)]
pub(crate) struct Source {
    pub(crate) resource: Arc<Resource<DiscoverySourceSpec>>,
    pub(crate) certificate: Option<Arc<Resource<CertificateSpec>>>,
}

/// Where a feed sends its results.
pub(crate) struct Outlet {
    pub(crate) latest: watch::Sender<Latest>,
    /// The instances that have stopped since the last listing, while the source fails. Others may get their addresses before it recovers.
    pub(crate) stopped: watch::Sender<BTreeSet<String>>,
    pub(crate) wake: Arc<Notify>,
}

impl Outlet {
    fn send(&self, result: Result<Listing, Message>) {
        self.latest.send_replace(Some(result.map(Arc::new)));
        self.wake.notify_one();
    }
}

impl Source {
    /// Whether a feed of `other` can continue for this one.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let revision = |it: &Self| it.certificate.as_ref().map(|it| it.revision);
        self.resource.spec == other.resource.spec && revision(self) == revision(other)
    }

    /// The query that lists the instances of `service`. One list of containers serves all services.
    pub(crate) fn query_for(&self, service: &PoolService) -> Query {
        let is_consul = self.resource.spec.kind == DiscoveryType::Consul;
        is_consul.then(|| (service.service.clone(), service.tags.clone()))
    }

    /// Whether it lists containers on this machine, or by their addresses in the engine's own networks.
    pub(crate) fn has_local_addresses(&self) -> bool {
        let spec = &self.resource.spec;
        spec.kind != DiscoveryType::Consul
            && (spec.socket_path().is_some() || !spec.published_ports)
    }

    /// Watches `query` until the task is aborted.
    pub(crate) async fn feed(
        self,
        (query, members): (Query, InUse),
        keys: ClusterKey,
        outlet: Outlet,
    ) -> Infallible {
        let endpoint = loop {
            match Endpoint::new(&self, &keys).await {
                Ok(endpoint) => break endpoint,
                Err(error) => outlet.send(Err(error)),
            }
            sleep(RETRY_PAUSE * 10).await;
        };
        match self.resource.spec.kind {
            DiscoveryType::Consul => {
                consul::watch(&endpoint, &self.resource.spec, (&query, members), &outlet).await
            }
            _ => docker::watch(&endpoint, &self.resource, members, &outlet).await,
        }
    }
}
