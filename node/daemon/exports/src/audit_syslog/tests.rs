use ballast_model::format::FORMAT;
use ballast_model::{AnyDraft, Command, CommandBody, Draft, Edit, NodeRole, Origin, PoolSpec};
use ballast_raft_store::identity::{self, InitOptions};
use ballast_raft_store::{Listen, StoreConfig};
use ballastd_config::SyslogTransport;
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::net::{TcpListener, TcpSocket, UdpSocket};
use tokio_rustls::TlsAcceptor;

use super::*;

/// Timeout for every wait in these tests.
const LIMIT: Duration = Duration::from_secs(30);

async fn store(directory: &TempDir) -> Store {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let options = InitOptions {
        cluster_name: "test".to_owned(),
        node_name: "lb1".to_owned(),
        role: NodeRole::Traffic,
        cluster_address: listener.local_addr().unwrap().to_string(),
        api_addresses: Vec::new(),
        admin_password: None,
    };
    identity::init(directory.path(), &options).unwrap();
    let config = StoreConfig {
        identity: identity::load(directory.path()).unwrap(),
        state_dir: directory.path().to_owned(),
        listen: Listen::Bound(listener),
        snapshots: Default::default(),
    };
    let store = Store::open(config, Default::default()).await.unwrap();
    let mut watch = store.watch();
    let keeps = watch.wait_for(|snapshot| snapshot.state.format_of(store.node_id()) == FORMAT);
    timeout(LIMIT, keeps).await.unwrap().unwrap();
    store
}

async fn make_pool(store: &Store, name: &str) {
    make_pool_at(store, name, now_ms()).await;
}

async fn make_pool_at(store: &Store, name: &str, at_ms: u64) {
    let draft = AnyDraft::Pool(Draft::new(name, PoolSpec::default()));
    let command = Command {
        origin: Origin { actor: "ann".to_owned(), ..Origin::default() },
        at_ms,
        idempotency: None,
        note: None,
        body: CommandBody::Edit { edits: vec![Edit::put(draft, name)] },
    };
    store.propose(command).await.unwrap();
}

/// Reads messages until one mentions `pool`. Returns how many were read.
async fn read_until_pool(stream: &mut (impl AsyncRead + Unpin), pool: &str) -> usize {
    for count in 1.. {
        let mut length = 0;
        loop {
            match timeout(LIMIT, stream.read_u8()).await.unwrap().unwrap() {
                b' ' => break,
                digit => length = 10 * length + usize::from(digit - b'0'),
            }
        }
        let mut message = vec![0; length];
        timeout(LIMIT, stream.read_exact(&mut message)).await.unwrap().unwrap();
        let message = String::from_utf8(message).unwrap();
        assert!(
            message.starts_with("<109>1 20") && message.contains(" lb1 ballastd "),
            "{message}"
        );
        if message.contains(&format!("\"name\":\"{pool}\"")) {
            return count;
        }
    }
    0
}

fn receiver(transport: SyslogTransport, port: u16) -> SyslogReceiver {
    let host = "127.0.0.1".to_owned();
    SyslogReceiver { transport, host, port, ca_file: None, client_certificate: None }
}

/// Exports until the status has an error, and returns it.
async fn export_until_error(store: &Store, receiver: SyslogReceiver) -> AuditExport {
    let status = ExportStatus::default();
    let failed = async {
        loop {
            match status.get().filter(|export| export.error.is_some()) {
                Some(export) => return export,
                // tidy: polling a condition under a deadline
                None => sleep(Duration::from_millis(20)).await,
            }
        }
    };
    tokio::select! {
        () = follow(store.clone(), receiver, status.clone(), CancellationToken::new()) => unreachable!(),
        export = timeout(LIMIT, failed) => export.unwrap(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receiver_that_requires_a_client_certificate_gets_it_and_its_refusal_is_reported() {
    let directory = TempDir::new().unwrap();
    let store = store(&directory).await;
    make_pool(&store, "one").await;
    let [server, client] = ["127.0.0.1", "lb1"]
        .map(|name| rcgen::generate_simple_self_signed([name.to_owned()]).unwrap());
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let clients = ballast_tls::Trusted::load(Some(&client.cert.pem()), &mut Default::default());
    let key = ballast_tls::pem::private_key(&server.signing_key.serialize_pem()).unwrap();
    let config = rustls::ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients.unwrap().client_verifier(&provider, &[], true).unwrap())
        .with_single_cert(vec![server.cert.der().clone()], key);
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut receiver = receiver(SyslogTransport::Tls, listener.local_addr().unwrap().port());
    let receiving = tokio::spawn(async move {
        loop {
            if let Ok(mut stream) = acceptor.accept(listener.accept().await.unwrap().0).await {
                return read_until_pool(&mut stream, "one").await;
            }
        }
    });
    let files = TempDir::new().unwrap();
    let file = |name: &str, text: String| {
        std::fs::write(files.path().join(name), text).unwrap();
        files.path().join(name)
    };
    receiver.ca_file = Some(file("ca", server.cert.pem()));
    assert!(export_until_error(&store, receiver.clone()).await.pending_count > 0);
    assert!(!receiving.is_finished());

    let chain = file("chain", client.cert.pem());
    receiver.client_certificate =
        Some((chain.clone(), file("other", server.signing_key.serialize_pem())));
    let error = export_until_error(&store, receiver.clone()).await.error.unwrap();
    assert!(error.contains("does not match the certificate"), "{error}");

    receiver.client_certificate = Some((chain, file("key", client.signing_key.serialize_pem())));
    tokio::select! {
        () = follow(store.clone(), receiver, ExportStatus::default(), CancellationToken::new()) => unreachable!(),
        count = timeout(LIMIT, receiving) => assert!(count.unwrap().unwrap() > 0),
    }
    store.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_udp_port_is_an_error() {
    let directory = TempDir::new().unwrap();
    let store = store(&directory).await;
    make_pool(&store, "one").await;
    // A socket connected to itself reserves the port, but refuses datagrams from other senders.
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    socket.connect(address).await.unwrap();
    let export = export_until_error(&store, receiver(SyslogTransport::Udp, address.port())).await;
    assert!(export.pending_count > 0 && export.error.unwrap().contains("refused"));
    store.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_resumes_from_the_checkpoint_however_old_the_backlog_is() {
    let directory = TempDir::new().unwrap();
    let store = store(&directory).await;
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let receiver = receiver(SyslogTransport::Tcp, socket.local_addr().unwrap().port());
    export_until_error(&store, receiver.clone()).await;
    make_pool_at(&store, "old", now_ms() - 60 * REPEATED_MS).await;
    let last_index = async || store.history().await.records().next_back().unwrap().index;
    let index = last_index().await;
    let export = export_until_error(&store, receiver.clone()).await;
    assert!(export.pending_count == 1 && export.lag_s >= 3_600, "{export:?}");

    let (listener, stop) = (socket.listen(8).unwrap(), CancellationToken::new());
    let sending =
        tokio::spawn(follow(store.clone(), receiver, ExportStatus::default(), stop.clone()));
    let (mut stream, _) = timeout(LIMIT, listener.accept()).await.unwrap().unwrap();
    assert_eq!(read_until_pool(&mut stream, "old").await, 1);
    let mut watch = store.watch();
    let saved = watch.wait_for(|it| it.state.cluster.audit_exported_index == Some(index));
    timeout(2 * LIMIT, saved).await.unwrap().unwrap();
    assert_eq!(
        last_index().await,
        index,
        "a checkpoint is in the history, and would be exported in turn"
    );
    stop.cancel();
    sending.await.unwrap();
    store.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_that_were_removed_before_the_export_are_reported_to_status_and_receiver() {
    use ballast_model::history::Access;
    use ballast_model::limits::{ACCESS_MAX_COUNT, ACCESSES_KEPT_MAX_COUNT};

    let directory = TempDir::new().unwrap();
    let store = store(&directory).await;
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let receiver = receiver(SyslogTransport::Tcp, socket.local_addr().unwrap().port());
    assert_eq!(export_until_error(&store, receiver.clone()).await.lost, None);
    let mut access = Access::default();
    access.action = "sign_in".to_owned();
    for _ in 0..=ACCESSES_KEPT_MAX_COUNT / ACCESS_MAX_COUNT {
        let body = CommandBody::RecordAccesses { accesses: vec![access.clone(); ACCESS_MAX_COUNT] };
        store.propose(Command::new(Origin::default(), now_ms(), body)).await.unwrap();
    }
    let (first, last) = export_until_error(&store, receiver.clone()).await.lost.unwrap();
    assert_eq!(last, store.history().await.dropped_index());

    let listener = socket.listen(8).unwrap();
    let receiving = async {
        let (mut stream, mut start) = (listener.accept().await.unwrap().0, [0; 2_048]);
        stream.read_exact(&mut start).await.unwrap();
        String::from_utf8_lossy(&start).into_owned()
    };
    let text = tokio::select! {
        () = follow(store.clone(), receiver, ExportStatus::default(), CancellationToken::new()) => unreachable!(),
        text = timeout(LIMIT, receiving) => text.unwrap(),
    };
    let notice = format!(r#""action":"entries_lost","subject":"{first}-{last}""#);
    assert!(text.contains(&notice) && text.contains(r#""action":"sign_in""#), "{text}");
    store.shutdown().await;
}

#[test]
fn entry_counts_as_delivered_only_if_the_connection_stays_up() {
    let (mut progress, start) = (Progress::new(3), Instant::now());
    progress.sent(5, start);
    progress.sent(8, start + CONFIRMATION_DELAY / 2);
    progress.connection_was_up(start + CONFIRMATION_DELAY / 2);
    assert_eq!(progress.delivered, 3);
    progress.connection_was_up(start + CONFIRMATION_DELAY);
    progress.rewind();
    progress.connection_was_up(start + 2 * CONFIRMATION_DELAY);
    assert_eq!((progress.delivered, progress.sent), (5, 5));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missed_entries_are_sent_after_reconnecting() {
    let directory = TempDir::new().unwrap();
    let store = store(&directory).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let receiver = receiver(SyslogTransport::Tcp, listener.local_addr().unwrap().port());
    let stop = CancellationToken::new();
    let sending =
        tokio::spawn(follow(store.clone(), receiver, ExportStatus::default(), stop.clone()));
    make_pool(&store, "one").await;
    let (mut stream, _) = timeout(LIMIT, listener.accept()).await.unwrap().unwrap();
    assert_eq!(read_until_pool(&mut stream, "one").await, 1);
    drop(stream);
    make_pool(&store, "two").await;
    let (mut stream, _) = timeout(LIMIT, listener.accept()).await.unwrap().unwrap();
    read_until_pool(&mut stream, "two").await;
    stop.cancel();
    sending.await.unwrap();
    store.shutdown().await;
}

#[test]
fn long_resource_list_is_truncated_to_fit_the_message() {
    let resource = |number: usize| ballast_model::history::AuditedResource {
        resource: ballast_model::ResourceRef {
            kind: ballast_model::Kind::Pool,
            name: format!("pool-{number}-{}", "x".repeat(100)),
        },
        before_sha256: None,
        after_sha256: None,
        operation: None,
    };
    let changed: Vec<_> = (0..100).map(resource).collect();
    let entry = AuditEntry { changed, changed_count: 100, at_ms: 1_000, ..AuditEntry::default() };
    let message = message(entry, "lb1");
    assert!(message.starts_with("<109>1 1970-01-01T00:00:01.000Z lb1 ballastd "), "{message}");
    assert!(message.len() <= MESSAGE_MAX_BYTES && message.contains("\"changed_count\":100"));
}
