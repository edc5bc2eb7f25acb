//! A data plane with one pool and one TCP virtual server, and members to play with.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ballast_balance::HealthReport;
use ballast_l4::{TcpHandlers, UdpHandlers};
use ballast_model::status::{Health, MemberStatus, VirtualServerStatus};
use ballast_model::{
    AnyDraft, Config, Draft, Edit, MemberSpec, PoolSpec, Protocol, Snapshot, State, Transport,
    VirtualServerSpec,
};
use ballast_telemetry::{AccessLog, AccessLogSink, CounterRegistry, FailureReason};
use ballast_test_kit::wait::until_some;
pub(crate) use ballast_test_kit::wait::{PATIENCE, soon as within};
use ballast_virtual_servers::{Pressure, PressureGauge};
use ballast_workers::listener::trial_address;
use ballast_workers::{DataPlane, DataPlaneConfig, Handlers, Inheritance};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

pub(crate) struct Site {
    plane: Arc<DataPlane>,
    counters: Arc<CounterRegistry>,
    access_log: AccessLog,
    folder: tempfile::TempDir,
    config: Config,
    index: u64,
    listen: SocketAddr,
}

impl Site {
    pub(crate) fn new() -> Self {
        Self::with_connection_max(1_000)
    }

    pub(crate) fn with_connection_max(connection_max_count: usize) -> Self {
        Self::start(connection_max_count, Inheritance::default())
    }

    fn start(connection_max_count: usize, inheritance: Inheritance) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let sink = AccessLogSink::File(folder.path().join("access.log"));
        let access_log = AccessLog::start(&sink).unwrap();
        let counters = Arc::new(CounterRegistry::new(2));
        let config = DataPlaneConfig {
            connection_max_count,
            socket_directories: [folder.path().to_owned()].into(),
            counters: Arc::clone(&counters),
            pressure: PressureGauge::new(Pressure::default),
            // A secret stands where ciphertext belongs.
            unseal: Arc::new(|sealed| Ok(sealed.ciphertext.clone().into_bytes())),
            ..DataPlaneConfig::for_trial(2)
        };
        let handlers = Handlers::default()
            .with_streams(Arc::new(TcpHandlers::new(access_log.clone())))
            .with_datagrams(Arc::new(UdpHandlers::new(access_log.clone())));
        let plane = Arc::new(DataPlane::start_with(config, handlers, inheritance).unwrap());
        let listen = trial_address();
        let config = Config::default();
        Self { plane, counters, access_log, folder, config, index: 0, listen }
    }

    /// Hands over to another data plane, as to that of another process.
    pub(crate) async fn hand_over(&self) -> Self {
        let (config, index, listen) = (self.config.clone(), self.index, self.listen);
        let inheritance = Inheritance { is_held: true, ..Inheritance::default() };
        let heir = Self { config, index, listen, ..Self::start(1_000, inheritance) };
        within(async {
            heir.plane.inherit(self.plane.share().await).await;
            heir.apply().await;
            heir.plane.open(Transport::Tcp).await;
            heir.plane.adopt_sessions(self.plane.give_sessions().await).await;
            heir.plane.open(Transport::Udp).await;
            self.plane.leave_to_successor().await;
        })
        .await;
        heir
    }

    /// A path at which this node allows a Unix socket.
    pub(crate) fn socket_path(&self) -> String {
        self.folder.path().join("member.sock").display().to_string()
    }

    pub(crate) fn plane(&self) -> Arc<DataPlane> {
        Arc::clone(&self.plane)
    }

    pub(crate) async fn put_pool(&mut self, change: impl FnOnce(&mut PoolSpec)) {
        self.put_pool_named("pool", change).await;
    }

    pub(crate) async fn put_pool_named(&mut self, name: &str, change: impl FnOnce(&mut PoolSpec)) {
        let mut spec = PoolSpec::default();
        change(&mut spec);
        let draft = AnyDraft::Pool(Draft::new(name, spec));
        self.edit(Edit::put(draft, format!("uid-{name}"))).await;
    }

    /// Where it listens.
    pub(crate) async fn put_server(
        &mut self,
        change: impl FnOnce(&mut VirtualServerSpec),
    ) -> SocketAddr {
        let mut spec = VirtualServerSpec::new(Protocol::Tcp, self.listen, "pool");
        change(&mut spec);
        self.edit(Edit::put(AnyDraft::VirtualServer(Draft::new("tcp", spec)), "uid-tcp")).await;
        self.listen
    }

    pub(crate) async fn edit(&mut self, edit: Edit) {
        self.index += 1;
        self.config = self.config.edited(&[edit], self.index, 0).unwrap();
        let errors = self.apply().await;
        // After a hand-over nothing is opened here.
        let is_grave = |error: &&String| !error.ends_with("the node is draining");
        assert_eq!(errors.iter().find(is_grave), None);
    }

    /// What of the configuration can't be carried out.
    async fn apply(&self) -> Vec<String> {
        let state = State { config: self.config.clone(), ..State::default() };
        self.plane.apply(Arc::new(Snapshot { index: self.index, state }));
        let mut applied = self.plane.applied();
        let applied = within(applied.wait_for(|applied| applied.index == self.index)).await;
        applied.unwrap().errors.clone()
    }

    pub(crate) fn member_status(&self, index: usize) -> MemberStatus {
        let pools = self.plane.pools();
        let pools = pools.borrow();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        pools["pool"].members()[index].status("pool", now.as_millis() as u64)
    }

    /// Has monitors find that of a member.
    pub(crate) fn set_health(&self, index: usize, health: Health) {
        let pools = self.plane.pools();
        let report = HealthReport { health, ..HealthReport::default() };
        pools.borrow()["pool"].members()[index].state.set_health(report);
    }

    pub(crate) async fn until_member(&self, index: usize, holds: impl Fn(&MemberStatus) -> bool) {
        until_some(|| holds(&self.member_status(index)).then_some(())).await;
    }

    /// Until so many connections wait for a member with room.
    pub(crate) async fn until_waiting(&self, count: usize) {
        until_some(|| {
            let pools = self.plane.pools();
            let pools = pools.borrow();
            (pools["pool"].queue().waiting_count() == count).then_some(())
        })
        .await;
    }

    /// Until no connection is left, and none is counted as in flight.
    pub(crate) async fn until_idle(&self) {
        until_some(|| {
            let pools = self.plane.pools();
            let pools = pools.borrow();
            let in_flight: u64 =
                pools["pool"].members().iter().map(|m| m.state.traffic.in_flight()).sum();
            (in_flight == 0 && self.plane.totals().connections == 0).then_some(())
        })
        .await;
    }

    pub(crate) async fn until_status(
        &self,
        holds: impl Fn(&VirtualServerStatus) -> bool,
    ) -> VirtualServerStatus {
        until_some(|| self.counters.statuses().into_iter().next().filter(&holds)).await
    }

    /// Until a connection has failed for that reason.
    pub(crate) async fn until_reason(&self, code: &str) {
        let reason = FailureReason::ALL.iter().find(|reason| reason.code() == code).unwrap();
        until_some(|| (self.counters.all()[0].totals().failures_for(*reason) > 0).then_some(()))
            .await;
    }

    /// What the access log holds, once it holds something.
    pub(crate) async fn records(&self) -> Vec<serde_json::Value> {
        self.records_of(1).await
    }

    /// What the access log holds, once it holds that much.
    pub(crate) async fn records_of(&self, count: usize) -> Vec<serde_json::Value> {
        until_some(|| (self.access_log.totals().written_total >= count as u64).then_some(())).await;
        let text = std::fs::read_to_string(self.folder.path().join("access.log")).unwrap();
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

pub(crate) fn member(address: SocketAddr) -> MemberSpec {
    MemberSpec::new(address)
}

/// Ends with the test.
pub(crate) struct Server(JoinHandle<()>);

impl Server {
    pub(crate) fn of(task: JoinHandle<()>) -> Self {
        Self(task)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A member that sends back what it gets.
pub(crate) async fn echo() -> (SocketAddr, Server) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut buffer = vec![0; 16 * 1024];
                // Ends with the connection, however that goes.
                while let Ok(count) = stream.read(&mut buffer).await {
                    if count == 0 || stream.write_all(&buffer[..count]).await.is_err() {
                        return;
                    }
                }
            });
        }
    });
    (address, Server(server))
}

/// Sends 3,000,000 bytes and the end, while they come back.
pub(crate) async fn exchange_much(client: impl AsyncRead + AsyncWrite) {
    let (mut reader, mut writer) = tokio::io::split(client);
    let sent: Vec<u8> = (0..3_000_000_u32).map(|i| ((i * 31) >> 3) as u8).collect();
    let mut received = Vec::new();
    let write = async {
        writer.write_all(&sent).await.unwrap();
        writer.shutdown().await.unwrap();
    };
    within(async { tokio::join!(write, reader.read_to_end(&mut received)).1.unwrap() }).await;
    assert!(received == sent, "{} of {} bytes", received.len(), sent.len());
}

/// Closes a connection by a reset.
#[expect(clippy::needless_pass_by_value, reason = "dropping it is the point")]
pub(crate) fn reset(stream: TcpStream) {
    socket2::SockRef::from(&stream).set_linger(Some(Duration::ZERO)).unwrap();
}

/// Connects, and is reset; which may show as early as while connecting.
pub(crate) async fn assert_reset(address: SocketAddr) {
    let read = within(async { TcpStream::connect(address).await?.read(&mut [0]).await }).await;
    assert_eq!(read.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
}
