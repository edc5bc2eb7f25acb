use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Mutex;
use std::sync::mpsc as std_mpsc;

use ballast_model::{
    AnyDraft, Config, Draft, Edit, Kind, PoolSpec, PoolTls, Protocol, State, VirtualServerSpec,
};
use ballast_telemetry::FailureReason;
use ballast_test_kit::wait::{PATIENCE, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;
use crate::datagram::{DatagramFactory, NoDatagrams};
use crate::handler::{
    Connection, ConnectionHandler, ConnectionTask, HandlerFactory, WorkerContext,
};
use crate::listener::trial_address;
use crate::listener::trial_address as vacant;

mod admission;
mod datagrams;
mod handshakes;

/// Sends the virtual server's name, then waits to be told to end; panics if the client says `!`,
/// and hangs with its whole thread after `?`.
#[derive(Clone)]
struct Greeter {
    /// Ends a hang.
    release: Arc<Mutex<std_mpsc::Receiver<()>>>,
}

impl HandlerFactory for Greeter {
    fn protocols(&self) -> &'static [Protocol] {
        &[Protocol::Http, Protocol::Tcp]
    }

    fn build(&self, _worker: &Rc<WorkerContext>) -> Rc<dyn ConnectionHandler> {
        Rc::new(self.clone())
    }
}

impl ConnectionHandler for Greeter {
    fn serve(self: Rc<Self>, connection: Connection) -> ConnectionTask {
        Box::pin(async move {
            let Connection { mut stream, admission, guard, .. } = connection;
            let Some(server) = admission.slot().current().load_full() else { return };
            if stream.write_all(server.name.as_bytes()).await.is_err() {
                return;
            }
            let mut byte = [0];
            let read = std::future::poll_fn(|cx| {
                use std::pin::Pin;
                use std::task::Poll;
                use tokio::io::{AsyncRead, ReadBuf};
                let mut buffer = ReadBuf::new(&mut byte);
                if Pin::new(&mut stream).poll_read(cx, &mut buffer).is_ready() {
                    return Poll::Ready(buffer.filled().first().copied());
                }
                if guard.check(cx).is_err() || guard.is_ending() {
                    Poll::Ready(None)
                } else {
                    Poll::Pending
                }
            });
            let read = read.await;
            assert_ne!(read, Some(b'!'), "as the client wished");
            if read == Some(b'?') {
                // An error: the test is over.
                let _ = self.release.lock().unwrap().recv();
            }
        })
    }
}

struct Site {
    plane: DataPlane,
    config: Config,
    index: u64,
    /// Ends a hang of a worker.
    release: std_mpsc::SyncSender<()>,
}

impl Site {
    fn new(any_address: AnyAddress) -> Self {
        Self::with(|config| config.any_address = any_address)
    }

    fn with(adjust: impl FnOnce(&mut DataPlaneConfig)) -> Self {
        Self::with_datagrams(adjust, Arc::new(NoDatagrams))
    }

    fn with_datagrams(
        adjust: impl FnOnce(&mut DataPlaneConfig),
        udp: Arc<dyn DatagramFactory>,
    ) -> Self {
        Self::start(adjust, udp, Inheritance::default())
    }

    fn inheriting(adjust: impl FnOnce(&mut DataPlaneConfig), inheritance: Inheritance) -> Self {
        Self::start(adjust, Arc::new(NoDatagrams), inheritance)
    }

    fn start(
        adjust: impl FnOnce(&mut DataPlaneConfig),
        udp: Arc<dyn DatagramFactory>,
        inheritance: Inheritance,
    ) -> Self {
        let mut config = DataPlaneConfig {
            pin_to_cpus: vec![0],
            connection_max_count: 3,
            pressure: PressureGauge::new(Pressure::default),
            ..DataPlaneConfig::for_trial(2)
        };
        adjust(&mut config);
        let (release, released) = std_mpsc::sync_channel(1);
        let greeter = Arc::new(Greeter { release: Arc::new(Mutex::new(released)) });
        let handlers = Handlers::default().with_streams(greeter).with_datagrams(udp);
        let plane = DataPlane::start_with(config, handlers, inheritance).unwrap();
        Self { plane, config: Config::default(), index: 0, release }
    }

    async fn edit(&mut self, edits: &[Edit]) -> Applied {
        self.index += 1;
        self.config = self.config.edited(edits, self.index, self.index).unwrap();
        let state = State { config: self.config.clone(), ..State::default() };
        self.plane.apply(Arc::new(Snapshot { index: self.index, state }));
        let mut applied = self.plane.applied();
        let wait = applied.wait_for(|applied| applied.index == self.index);
        tokio::time::timeout(PATIENCE, wait).await.unwrap().unwrap().clone()
    }
}

fn pool() -> Edit {
    Edit::put(AnyDraft::Pool(Draft::new("p", PoolSpec::default())), "p-uid")
}

fn server(name: &str, listen: SocketAddr) -> Edit {
    server_of(Protocol::Tcp, name, listen)
}

fn server_of(protocol: Protocol, name: &str, listen: SocketAddr) -> Edit {
    let spec = VirtualServerSpec::new(protocol, listen, "p");
    Edit::put(AnyDraft::VirtualServer(Draft::new(name, spec)), format!("{name}-uid"))
}

/// The name that a connection to that address is greeted with.
async fn greeting(address: SocketAddr) -> (TcpStream, String) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let mut name = [0; 16];
    let read = tokio::time::timeout(PATIENCE, stream.read(&mut name)).await.unwrap();
    let count = read.unwrap_or(0);
    (stream, String::from_utf8_lossy(&name[..count]).into_owned())
}

/// The same of one that may be refused, which may show as early as while connecting; then empty.
async fn greeted(address: SocketAddr) -> String {
    let read = async {
        let mut name = [0; 16];
        let count = TcpStream::connect(address).await?.read(&mut name).await?;
        io::Result::Ok(String::from_utf8_lossy(&name[..count]).into_owned())
    };
    tokio::time::timeout(PATIENCE, read).await.unwrap().unwrap_or_default()
}

#[tokio::test]
async fn an_address_goes_from_one_virtual_server_to_another_without_closing() {
    let address = vacant();
    let mut site = Site::new(AnyAddress::default());
    site.edit(&[pool(), server("a", address)]).await;
    let (mut old, name) = greeting(address).await;
    assert_eq!(name, "a");
    site.edit(&[Edit::delete(Kind::VirtualServer, "a"), server("b", address)]).await;
    assert_eq!(greeting(address).await.1, "b");
    // The connection of the deleted one is asked to end.
    let read = tokio::time::timeout(PATIENCE, old.read(&mut [0])).await.unwrap();
    assert_eq!(read.unwrap(), 0);
}

#[tokio::test]
async fn an_address_changes_hands_by_a_flag_and_others_keep_their_connections() {
    let (address, other) = (vacant(), vacant());
    let is = |name: &str, enabled: bool| {
        let mut spec = VirtualServerSpec::new(Protocol::Tcp, address, "p");
        spec.enabled = enabled;
        Edit::put(AnyDraft::VirtualServer(Draft::new(name, spec)), format!("{name}-uid"))
    };
    let mut site = Site::with(|config| config.connection_max_count = 100);
    site.edit(&[pool(), server("c", other), is("blue", true), is("green", false)]).await;
    let (staying, _) = greeting(other).await;
    assert_eq!(greeting(address).await.1, "blue");
    for (on, off) in [("green", "blue"), ("blue", "green")] {
        let applied = site.edit(&[is(on, true), is(off, false)]).await;
        assert!(applied.errors.is_empty(), "{:?}", applied.errors);
        assert_eq!(greeting(address).await.1, on);
    }
    let read = staying.try_read(&mut [0]).map_err(|error| error.kind());
    assert_eq!(read, Err(io::ErrorKind::WouldBlock));
}

/// Clients that kept asking were served by the virtual server that had their address before, for as long as they did.
#[tokio::test]
async fn http_clients_follow_an_address_that_goes_to_another_virtual_server() {
    let (one, two, kept) = (vacant(), vacant(), vacant());
    let http = |name: &str, ports: &[SocketAddr]| {
        let mut spec = VirtualServerSpec::new(Protocol::Http, ports[0], "p");
        spec.ports = ports.iter().map(SocketAddr::port).collect();
        Edit::put(AnyDraft::VirtualServer(Draft::new(name, spec)), format!("{name}-uid"))
    };
    let mut site = Site::with(|config| config.connection_max_count = 100);
    site.edit(&[pool(), http("a", &[one, kept]), http("b", &[two])]).await;
    let (staying, _) = greeting(kept).await;
    for owners in [["b", "a"], ["a", "b"]] {
        let held = [greeting(one).await.0, greeting(two).await.0];
        let ports = |name| if owners[0] == name { one } else { two };
        site.edit(&[http("a", &[ports("a"), kept]), http("b", &[ports("b")])]).await;
        for mut client in held {
            let read = tokio::time::timeout(PATIENCE, client.read(&mut [0])).await;
            assert_eq!(read.expect("it is asked to end").unwrap(), 0);
        }
        assert_eq!([greeting(one).await.1, greeting(two).await.1], owners);
    }
    // Taken away, and nobody else's.
    let (mut client, _) = greeting(one).await;
    site.edit(&[http("a", &[kept])]).await;
    let read = tokio::time::timeout(PATIENCE, client.read(&mut [0])).await;
    assert_eq!(read.expect("it is asked to end").unwrap(), 0);
    let read = staying.try_read(&mut [0]).map_err(|error| error.kind());
    assert_eq!(read, Err(io::ErrorKind::WouldBlock), "its address has stayed");
}

#[tokio::test]
async fn the_wildcard_address_means_what_the_node_says() {
    let port = vacant().port();
    let any = AnyAddress { ipv4: [127, 0, 0, 9].into(), ..AnyAddress::default() };
    let mut site = Site::new(any);
    let applied = site
        .edit(&[
            pool(),
            server("a", ([0, 0, 0, 0], port).into()),
            server("b", ([127, 0, 0, 9], port).into()),
        ])
        .await;
    assert_eq!(greeting(([127, 0, 0, 9], port).into()).await.1, "a");
    assert!(TcpStream::connect(("127.0.0.1", port)).await.is_err());
    let opened = &applied.listeners[0];
    assert_eq!(opened.declared, format!("0.0.0.0:{port}"));
    assert_eq!(opened.address, format!("127.0.0.9:{port}"));
    let refused = &applied.listeners[1];
    assert!(!refused.listening);
    let why = refused.error.as_deref().unwrap();
    let belongs = "is used by virtual server a on this node";
    assert_eq!(why, format!("127.0.0.9:{port} {belongs}"));
}

#[tokio::test]
async fn a_new_virtual_server_takes_no_address_from_one_that_serves() {
    let port = vacant().port();
    let (any, there) = (([0, 0, 0, 0], port).into(), ([127, 0, 0, 9], port).into());
    let mut site = Site::new(AnyAddress { ipv4: [127, 0, 0, 9].into(), ..AnyAddress::default() });
    site.edit(&[pool(), server("p", any)]).await;
    for name in ["a", "z"] {
        let applied = site.edit(&[server(name, there)]).await;
        assert!(applied.errors[0].contains("virtual server p"), "{:?}", applied.errors);
        assert_eq!(greeting(there).await.1, "p");
        site.edit(&[Edit::delete(Kind::VirtualServer, name)]).await;
    }
}

#[tokio::test]
async fn a_panic_costs_its_connection_and_nothing_else() {
    let address = vacant();
    let mut site = Site::new(AnyAddress::default());
    site.edit(&[pool(), server("a", address)]).await;
    let (mut stream, _) = greeting(address).await;
    stream.write_all(b"!").await.unwrap();
    assert_eq!(stream.read(&mut [0]).await.unwrap_or(0), 0);
    for _ in 0..8 {
        assert_eq!(greeting(address).await.1, "a");
        until(|| site.plane.totals().connections == 0).await;
    }
    assert_eq!(site.plane.totals().panics_total, 1);
    let totals = site.plane.counters.all()[0].totals();
    assert_eq!(totals.failures_for(FailureReason::Internal), 1);
    assert_eq!(totals.failures_total(), 1);
}

#[tokio::test]
async fn connections_of_the_whole_node_are_limited_at_the_limit_and_not_below() {
    let address = vacant();
    let mut site = Site::new(AnyAddress::default());
    site.edit(&[pool(), server("a", address)]).await;
    let mut held = Vec::new();
    for _ in 0..3 {
        let (stream, name) = greeting(address).await;
        assert_eq!(name, "a");
        held.push(stream);
    }
    assert_eq!(greeted(address).await, "");
    assert_eq!(site.plane.totals().refused_total, 1);
}

#[tokio::test]
async fn statuses_tell_what_listens_and_who_was_served() {
    let address = vacant();
    let mut site = Site::new(AnyAddress::default());
    let applied = site.edit(&[pool(), server("a", address)]).await;
    assert_eq!(applied.errors, Vec::<String>::new());
    let expected = ListenerStatus {
        http3: false,
        virtual_server: "a".to_owned(),
        declared: address.to_string(),
        address: address.to_string(),
        listening: true,
        error: None,
        error_key: None,
    };
    assert_eq!(site.plane.listener_statuses(), [expected]);
    let _held = greeting(address).await;
    let [status] = site.plane.virtual_server_statuses().try_into().unwrap();
    assert_eq!((status.name.as_str(), status.connections), ("a", 1));
    assert!(site.plane.pools().borrow().contains_key("p"));
    site.plane.shutdown().await;
    assert!(TcpStream::connect(address).await.is_err());
}

#[tokio::test]
async fn an_address_that_is_free_once_the_configuration_is_the_newest_is_no_problem_any_more() {
    let occupant = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = occupant.local_addr().unwrap();
    let mut site = Site::new(AnyAddress::default());
    let applied = site.edit(&[pool(), server("a", address)]).await;
    assert_eq!(applied.errors.len(), 1, "{:?}", applied.errors);
    drop(occupant);
    site.plane.settle().await;
    let mut applied = site.plane.applied();
    let wait = applied.wait_for(|applied| applied.errors.is_empty());
    tokio::time::timeout(PATIENCE, wait).await.expect("it is told of still").unwrap();
    assert_eq!(greeting(address).await.1, "a");
}

#[tokio::test]
async fn quiescing_leaves_tcp_and_other_addresses_alone() {
    let (http, other, tcp) = (vacant(), vacant(), vacant());
    let http = SocketAddr::from(([127, 0, 0, 9], http.port()));
    let tcp = SocketAddr::from(([127, 0, 0, 9], tcp.port()));
    let mut site = Site::new(AnyAddress::default());
    site.edit(&[
        pool(),
        server_of(Protocol::Http, "a", http),
        server_of(Protocol::Http, "b", other),
        server("c", tcp),
    ])
    .await;
    let (mut moving, _) = greeting(http).await;
    let (staying, _) = greeting(other).await;
    let (lasting, _) = greeting(tcp).await;
    let addresses = [http.ip()];
    let quiesced = site.plane.quiesce(&addresses, QUIESCE_MAX);
    assert_eq!(tokio::time::timeout(PATIENCE, quiesced).await.unwrap().left_count, 0);
    assert_eq!(moving.read(&mut [0]).await.unwrap(), 0);
    until(|| site.plane.totals().connections <= 2).await;
    assert_eq!(site.plane.totals().connections, 2);
    for kept in [staying, lasting] {
        let read = kept.try_read(&mut [0]).map_err(|error| error.kind());
        assert_eq!(read, Err(io::ErrorKind::WouldBlock));
    }
}

#[tokio::test]
async fn a_worker_that_hangs_is_told_of_until_it_runs_again() {
    const LIMIT: Duration = Duration::from_millis(500);
    let address = vacant();
    let mut site = Site::new(AnyAddress::default());
    site.edit(&[pool(), server("a", address)]).await;
    let (mut stream, _) = greeting(address).await;
    until(|| site.plane.stalled(LIMIT).is_none()).await;
    stream.write_all(b"?").await.unwrap();
    until(|| site.plane.stalled(LIMIT).is_some()).await;
    let stalled = || site.plane.liveness().iter().filter(|age| **age > LIMIT).count();
    // The other one is well, whatever else the machine does.
    until(|| stalled() == 1).await;
    let told = site.plane.stalled(LIMIT).unwrap();
    assert!(!told.is_waiting, "{told}");
    assert!(told.to_string().contains(" has not run for "), "{told}");
    site.release.send(()).unwrap();
    until(|| site.plane.stalled(LIMIT).is_none()).await;
    assert_eq!(site.plane.liveness().len(), 2);
}

#[tokio::test]
async fn an_error_that_stood_before_is_none_of_another_change() {
    let occupant = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = occupant.local_addr().unwrap();
    let mut site = Site::new(AnyAddress::default());
    let first = site.edit(&[pool(), server("a", address)]).await;
    assert_eq!(first.errors_since(first.index).count(), 1);
    let other = site.edit(&[server("b", trial_address())]).await;
    assert_eq!((other.errors.len(), other.errors_since(other.index).count()), (1, 0), "{other:?}");
}

/// The second attempt of a pipeline said that all was carried out.
#[tokio::test]
async fn a_pool_that_cannot_be_secured_is_refused_with_each_change_of_it() {
    let nonsense = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n".to_owned();
    let pool = |description: &str| {
        let tls = PoolTls { ca_pem: Some(nonsense.clone()), ..PoolTls::default() };
        let spec = PoolSpec { tls: Some(tls), ..PoolSpec::default() };
        Edit::put(AnyDraft::Pool(Draft::new("p", spec).described(description)), "p-uid")
    };
    let mut site = Site::new(AnyAddress::default());
    for description in ["first", "second"] {
        let applied = site.edit(&[pool(description)]).await;
        assert_eq!(applied.errors_since(applied.index).count(), 1, "{description}: {applied:?}");
        assert_eq!(applied.refused.len(), 1);
        assert_eq!(applied.refused[0].to_string(), "pools/p");
    }
}
