//! Runs the sessions of all peers, and hands them to the next process during an upgrade.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;

use ballast_model::BfdSettings;
use ballast_model::bgp::{BgpSessionStatus, BgpState};
use serde::{Deserialize, Serialize};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use crate::route::Routes;
use crate::session;

mod connection;
mod detector;
mod socket;

use detector::{Detector, Thread};

/// The settings of a peer.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerSettings {
    /// The router.
    pub address: SocketAddr,
    /// The candidates for the node's end of the connection.
    pub source_addresses: Vec<IpAddr>,
    /// The node's AS number.
    pub local_asn: u32,
    /// The router's AS number.
    pub remote_asn: u32,
    /// The BGP identifier for IPv6 sessions. IPv4 sessions use their source address.
    pub router_id: Ipv4Addr,
    /// The proposed hold time.
    pub hold_time_s: u16,
    /// Whether packets must have a TTL of 255.
    pub ttl_security: bool,
    /// The TCP MD5 key.
    pub password: Option<Vec<u8>>,
}

/// An established session, for the next process. Its socket is passed separately.
#[derive(Serialize, Deserialize)]
pub struct Handover {
    name: String,
    settings: PeerSettings,
    since_ms: u64,
    routes: Routes,
    session: session::Saved,
    bfd: Option<detector::Saved>,
}

/// The BGP speaker of a node. Without peers, it has no task or thread.
pub struct Speaker {
    peers: BTreeMap<String, Peer>,
    bfd_thread: Thread,
}

struct Peer {
    /// Each connection reads them when it opens.
    settings: watch::Sender<PeerSettings>,
    routes: watch::Sender<Routes>,
    status: watch::Receiver<BgpSessionStatus>,
    /// The number of BFD failures, by which the connection learns of a new one.
    failures: watch::Sender<u64>,
    detector: Option<Detector>,
    end: oneshot::Sender<End>,
    task: JoinHandle<Option<(OwnedFd, session::Saved)>>,
}

/// How a task ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    ShutDown,
    HandOver,
}

impl Speaker {
    /// A speaker without peers. The BFD thread calls `prioritize` when it starts.
    pub fn new(prioritize: fn()) -> Self {
        Self { peers: BTreeMap::new(), bfd_thread: Thread::new(prioritize) }
    }

    /// Starts and ends sessions to match `wanted`. Needs a tokio runtime.
    pub async fn configure(
        &mut self,
        wanted: BTreeMap<String, (PeerSettings, Option<BfdSettings>)>,
    ) {
        let is_obsolete = |name: &String, peer: &mut Peer| {
            wanted.get(name).is_none_or(|it| peer.needs_restart(&it.0))
        };
        let obsolete: Vec<_> = self.peers.extract_if(.., is_obsolete).collect();
        for (_, peer) in obsolete {
            peer.finish(End::ShutDown).await;
        }
        for (name, (settings, bfd)) in wanted {
            let peer = self
                .peers
                .entry(name.clone())
                .or_insert_with(|| Peer::start(name, settings.clone(), Routes::new(), None));
            peer.settings.send_replace(settings.clone());
            if let Some(old) = peer.detector.take_if(|it| bfd.is_none_or(|bfd| !it.configure(bfd)))
            {
                old.finish(End::ShutDown).await;
            }
            if let (Some(bfd), None) = (bfd, &peer.detector) {
                peer.detector =
                    self.bfd_thread.start(&settings, detector::Saved::new(bfd), &peer.failures);
            }
        }
    }

    /// Sets the routes of every peer, by its name.
    pub fn announce(&self, routes_for: impl Fn(&str) -> Routes) {
        for (name, peer) in &self.peers {
            let routes = routes_for(name);
            peer.routes.send_if_modified(|current| std::mem::replace(current, routes) != *current);
        }
    }

    /// The status of each session.
    pub fn statuses(&self) -> Vec<BgpSessionStatus> {
        let status = |peer: &Peer| BgpSessionStatus {
            bfd: peer.detector.as_ref().map(Detector::state),
            ..peer.status.borrow().clone()
        };
        self.peers.values().map(status).collect()
    }

    /// Gives up the established sessions without closing them. BFD keeps transmitting for a moment, to cover the gap.
    pub async fn hand_over(&mut self) -> Vec<(Handover, OwnedFd)> {
        let mut handovers = Vec::new();
        for (name, mut peer) in std::mem::take(&mut self.peers) {
            let (settings, routes) = (peer.settings.borrow().clone(), peer.routes.borrow().clone());
            let (since_ms, detector) = (peer.status.borrow().since_ms, peer.detector.take());
            let established = peer.finish(End::HandOver).await;
            let bfd = match detector {
                Some(it) => {
                    it.finish(if established.is_some() { End::HandOver } else { End::ShutDown })
                        .await
                }
                None => None,
            };
            if let Some((socket, session)) = established {
                handovers
                    .push((Handover { name, settings, since_ms, routes, session, bfd }, socket));
            }
        }
        handovers
    }

    /// Continues a session of the previous process, with its settings and routes until they are replaced.
    pub fn adopt(&mut self, handover: Handover, socket: OwnedFd) {
        let Handover { name, settings, since_ms, routes, session, bfd } = handover;
        let inherited = connection::Inherited { socket, session, since_ms };
        let mut peer = Peer::start(name.clone(), settings.clone(), routes, Some(inherited));
        peer.detector =
            bfd.and_then(|saved| self.bfd_thread.start(&settings, saved, &peer.failures));
        self.peers.insert(name, peer);
    }
}

impl Peer {
    fn start(
        name: String,
        settings: PeerSettings,
        routes: Routes,
        inherited: Option<connection::Inherited>,
    ) -> Self {
        let mut status = BgpSessionStatus {
            peer: name,
            since_ms: ballast_clock::now_ms(),
            ..Default::default()
        };
        if let Some(inherited) = &inherited {
            (status.state, status.since_ms, status.established_total) =
                (BgpState::Established, inherited.since_ms, 1);
            status.announced.clone_from(&inherited.session.announced);
        }
        let (publish, status) = watch::channel(status);
        let (routes, failures, (end, ended)) =
            (watch::Sender::new(routes), watch::Sender::new(0), oneshot::channel());
        let settings = watch::Sender::new(settings);
        let task = connection::Task {
            settings: settings.subscribe(),
            routes: routes.subscribe(),
            failures: failures.subscribe(),
            status: publish,
            end: ended,
        };
        Self {
            settings,
            routes,
            status,
            failures,
            detector: None,
            end,
            task: tokio::spawn(task.run(inherited)),
        }
    }

    /// All nodes would restart their sessions at once, so an established one continues if it can.
    fn needs_restart(&self, new: &PeerSettings) -> bool {
        let (mut old, status) = (self.settings.borrow().clone(), self.status.borrow());
        if status.state == BgpState::Established {
            (old.hold_time_s, old.router_id) = (new.hold_time_s, new.router_id);
            if status.local_address.is_some_and(|it| new.source_addresses.contains(&it)) {
                old.source_addresses.clone_from(&new.source_addresses);
            }
        }
        old != *new
    }

    async fn finish(self, end: End) -> Option<(OwnedFd, session::Saved)> {
        // An error means that the task has already ended.
        let _ended = self.end.send(end);
        let established = self.task.await.ok().flatten();
        if let Some(detector) = self.detector {
            detector.finish(end).await;
        }
        established
    }
}
