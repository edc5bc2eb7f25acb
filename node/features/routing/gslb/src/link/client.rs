//! Polls the nodes of one site.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use ballast_model::GlobalSiteSpec;
use ballast_model::gslb::{ChallengeDelivery, GlobalSiteStatus, SiteLink};
use ballast_net::Channel;
use rustls::{AlertDescription, CertificateError, Error};
use rustls_pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsConnector;

use super::pages::Download;
use super::{ALPN, Credentials, FRAME_MAX_BYTES, POLL_INTERVAL, REPORT_LIFETIME, Report, Request};
use crate::challenges::{self, SharedOrder};
use crate::digest::{Comparison, Digests};
use crate::health::{SiteView, spill_percent};
use crate::rtt::SharedRtts;

/// For the TCP and TLS handshakes together, across an ocean.
const CONNECT_LIMIT: Duration = Duration::from_secs(3);
/// A location's ACME orders outlast its last report by this long, so that a reconnection does not fail a validation.
const ORDER_LIFETIME: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// Failures in a row after which the attempts slow down to one in two seconds.
const FAST_RETRY_COUNT: u32 = 20;

/// Where a site's nodes are. Changing any of it reconnects.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct LinkSettings {
    pub(crate) hosts: Vec<String>,
    pub(crate) port: u16,
    pub(crate) ca_fingerprints: Vec<String>,
}

/// The connections to a site, which last until this is dropped.
pub(crate) struct Link {
    pub(crate) settings: LinkSettings,
    request: watch::Sender<Arc<Request>>,
    hosts: Vec<watch::Receiver<HostState>>,
    rtts: SharedRtts,
    started: Instant,
    /// A drain outlasts the link, so that shutting a drained site down cannot bring it clients.
    pub(crate) was_drained: bool,
    /// Ends the grace period of a new link, so that a reload cannot bring clients to a site that is down.
    pub(crate) was_unreachable: bool,
    comparison: Comparison,
    _tasks: JoinSet<()>,
}

#[derive(Default)]
struct HostState {
    /// The last report, with its time and the request that it responds to.
    report: Option<(Instant, Arc<Request>, Report)>,
    digests: Option<Arc<Digests>>,
    error: Option<String>,
}

impl HostState {
    fn report_within(&self, lifetime: Duration) -> Option<&Report> {
        self.report.as_ref().filter(|it| it.0.elapsed() < lifetime).map(|it| &it.2)
    }
}

struct Poller {
    host: String,
    port: u16,
    request: watch::Receiver<Arc<Request>>,
    state: watch::Sender<HostState>,
    download: Download,
    rtts: SharedRtts,
}

impl Link {
    /// Needs a tokio runtime. `previous` is the link that this one replaces.
    pub(crate) fn start(
        settings: LinkSettings,
        credentials: &Credentials,
        previous: Option<&Self>,
    ) -> Self {
        let request = watch::Sender::new(
            previous.map(|it| Arc::clone(&it.request.borrow())).unwrap_or_default(),
        );
        let (rtts, mut tasks) =
            (previous.map(|it| it.rtts.clone()).unwrap_or_default(), JoinSet::new());
        let connector = connector(credentials, settings.ca_fingerprints.clone());
        let hosts = settings.hosts.iter().map(|host| {
            let (state, receiver) = watch::channel(HostState::default());
            let poller = Poller {
                host: host.clone(),
                port: settings.port,
                request: request.subscribe(),
                state,
                download: Download::default(),
                rtts: rtts.clone(),
            };
            tasks.spawn(poller.run(connector.clone()));
            receiver
        });
        let (hosts, was_drained) = (hosts.collect(), previous.is_some_and(|it| it.was_drained));
        Self {
            settings,
            request,
            hosts,
            rtts,
            started: Instant::now(),
            was_drained,
            was_unreachable: previous.is_some_and(|it| it.was_unreachable),
            comparison: Comparison::default(),
            _tasks: tasks,
        }
    }

    pub(crate) fn set_request(&self, request: Request) {
        self.request.send_if_modified(|current| {
            **current != request && {
                *current = Arc::new(request);
                true
            }
        });
    }

    /// Adds to `status` how the location's configuration differs from `own`.
    pub(crate) fn compare(&mut self, own: &Digests, status: &mut GlobalSiteStatus) {
        let states = self.hosts.iter().map(watch::Receiver::borrow);
        let current = states.filter(|it| it.report_within(REPORT_LIFETIME).is_some());
        let theirs: Vec<_> = current.filter_map(|it| it.digests.clone()).collect();
        status.compared = !theirs.is_empty();
        status.differences = self.comparison.update(own, &theirs, Instant::now().into_std());
    }

    /// The location's open ACME orders, once for each node that reports them.
    pub(crate) fn orders(&self) -> impl Iterator<Item = SharedOrder> {
        let states = self.hosts.iter().map(watch::Receiver::borrow);
        states
            .filter_map(|it| Some(it.report_within(ORDER_LIFETIME)?.orders.as_ref()?.open.clone()))
            .flatten()
    }

    /// The latest key for the location's browser challenge. It outlasts an outage, when its visitors move here.
    pub(crate) fn pass_key(&self) -> Option<[u8; 32]> {
        let keys = self.hosts.iter().filter_map(|host| {
            let state = host.borrow();
            let (at, _, report) = state.report.as_ref()?;
            Some((*at, report.pass_key?))
        });
        keys.max().map(|(_, key)| key)
    }

    /// Adds the location `site` to `delivery`, unless all its nodes respond to the challenges of an order.
    pub(crate) fn check_delivery(
        &self,
        site: &str,
        order_id: u64,
        delivery: &mut ChallengeDelivery,
    ) {
        for state in self.hosts.iter().map(watch::Receiver::borrow) {
            let orders = state.report_within(REPORT_LIFETIME).and_then(|it| it.orders.as_ref());
            match orders.map(|it| it.served.get(&order_id)) {
                Some(Some(true)) => {}
                Some(None) => _ = delivery.pending.insert(site.to_owned()),
                Some(Some(false)) | None => _ = delivery.unable.insert(site.to_owned()),
            }
        }
    }

    /// Sums up the current reports.
    pub(crate) fn view(&mut self, spec: &GlobalSiteSpec) -> SiteView {
        let mut view = SiteView { rtts: self.rtts.clone(), ..SiteView::default() };
        let (status, request) = (&mut view.status, self.request.borrow());
        let (mut nodes, mut is_drained) = (BTreeSet::new(), false);
        let is_new = !self.was_unreachable && self.started.elapsed() < CONNECT_LIMIT;
        for (host, state) in self.settings.hosts.iter().zip(&self.hosts) {
            let state = state.borrow();
            let Some((_, asked, report)) =
                state.report.as_ref().filter(|it| it.0.elapsed() < REPORT_LIFETIME)
            else {
                let error = state.error.as_deref().unwrap_or("no response");
                status.error =
                    status.error.take().or_else(|| (!is_new).then(|| format!("{host}: {error}")));
                continue;
            };
            status.reporting_count += 1;
            if nodes.insert(report.node_id) {
                status.connections = status.connections.saturating_add(report.connections);
            }
            is_drained |= report.drained;
            for name in &request.virtual_servers {
                // One that the node has not been asked about yet is left to the probes.
                let serves = report
                    .virtual_servers
                    .get(name)
                    // An older node reports only on the site's virtual server.
                    .or_else(|| report.virtual_servers.get(name.split_once('/')?.0))
                    .copied()
                    .or((!asked.virtual_servers.contains(name)).then_some(true));
                if let Some(serves) = serves {
                    *view.virtual_servers.entry(name.clone()).or_default() |= serves;
                }
            }
        }
        if status.reporting_count > 0 {
            self.was_drained = is_drained;
        }
        self.was_unreachable = status.reporting_count == 0 && !is_new;
        self.rtts.write().expire(ballast_clock::since_epoch().as_secs());
        *status = GlobalSiteStatus {
            link: match (status.reporting_count, is_new) {
                (0, true) => SiteLink::Connecting,
                (0, false) => SiteLink::Unreachable,
                _ => SiteLink::Connected,
            },
            node_count: self.hosts.len() as u32,
            spill_percent: spill_percent(status.connections, spec.connection_capacity),
            drained: self.was_drained,
            measured_network_count: self.rtts.read().len() as u32,
            ..std::mem::take(status)
        };
        view
    }
}

impl Poller {
    async fn run(mut self, connector: Result<TlsConnector, Error>) {
        let mut failure_count = 0_u32;
        loop {
            let started = Instant::now();
            let Err(error) = self.poll(&connector).await;
            self.state.send_modify(|state| state.error = Some(describe(&error, self.port)));
            let has_reported =
                self.state.borrow().report.as_ref().is_some_and(|it| it.0 >= started);
            failure_count = if has_reported { 0 } else { failure_count.saturating_add(1) };
            sleep(if failure_count < FAST_RETRY_COUNT {
                RETRY_INTERVAL
            } else {
                8 * RETRY_INTERVAL
            })
            .await;
        }
    }

    async fn poll(&mut self, connector: &Result<TlsConnector, Error>) -> io::Result<Infallible> {
        let connector = connector.as_ref().map_err(|error| io::Error::other(error.clone()))?;
        let connecting = async {
            let stream = TcpStream::connect((self.host.as_str(), self.port)).await?;
            stream.set_nodelay(true)?;
            connector.connect(ServerName::from(stream.peer_addr()?.ip()), stream).await
        };
        let stream = timeout(CONNECT_LIMIT, connecting).await??;
        let mut channel = Channel::new(stream, FRAME_MAX_BYTES, REPORT_LIFETIME);
        loop {
            let (request, next) =
                (Arc::clone(&self.request.borrow_and_update()), Instant::now() + POLL_INTERVAL);
            let paged =
                Request { digests_after: self.download.cursor(), ..Request::clone(&request) };
            let exchange = async {
                channel.send(&paged).await?;
                channel.receive::<Report>().await
            };
            let mut report = timeout(REPORT_LIFETIME, exchange).await???;
            let now_s = ballast_clock::since_epoch().as_secs();
            for (network, rtt_us) in std::mem::take(&mut report.rtts) {
                self.rtts.write().set(network, rtt_us, now_s);
            }
            self.download.receive(report.digests.take(), &request.own_digests)?;
            if let Some(orders) = &mut report.orders {
                challenges::limit(&mut orders.open);
            }
            self.state.send_replace(HostState {
                digests: self.download.complete.clone(),
                report: Some((Instant::now(), request, report)),
                error: None,
            });
            let _due = tokio::time::timeout_at(next, self.request.changed()).await;
        }
    }
}

fn connector(
    credentials: &Credentials,
    ca_fingerprints: Vec<String>,
) -> Result<TlsConnector, Error> {
    let verifier = ballast_trust::server_verifier(&credentials.provider, move |chain| {
        let results = ca_fingerprints.iter().map(|it| chain.verify_issuer_fingerprint(it));
        results
            .reduce(|first, second| first.or(second))
            .unwrap_or(Err(CertificateError::UnknownIssuer.into()))
    });
    let provider = Arc::clone(&credentials.provider);
    let mut config = ballast_trust::client_builder(provider, &[&rustls::version::TLS13], verifier)?
        .with_client_auth_cert(credentials.chain.clone(), credentials.key.clone_key())?;
    config.alpn_protocols = vec![ALPN.to_vec()];
    Ok(Arc::new(config).into())
}

fn describe(error: &io::Error, port: u16) -> String {
    match (error.get_ref().and_then(|it| it.downcast_ref()), error.kind()) {
        (Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)), _) => {
            "its CA does not match ca_fingerprints; compare with `ballastctl cluster status` at that location".to_owned()
        }
        (Some(Error::AlertReceived(AlertDescription::UnknownCA)), _) => {
            "it does not trust this cluster; add a location with this cluster's CA fingerprint there".to_owned()
        }
        (_, io::ErrorKind::ConnectionRefused) => {
            format!("connection to port {port} refused; a running cluster listens once it has a location with its own CA fingerprint")
        }
        (_, io::ErrorKind::TimedOut) => format!("no response on port {port}"),
        _ => error.to_string(),
    }
}
