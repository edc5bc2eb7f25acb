//! Runs monitors, and starts servers in temporary directories.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use ballast_balance::{Observed, PersistenceKey, PoolRegistry, ResolvedMember};
use ballast_health::{Environment, Prober, ProberOptions, Programs};
use ballast_model::status::{Health, MemberStatus};
use ballast_model::{AnyDraft, Config, Edit, Kind};
use ballast_test_kit::certificates::Ca;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Handle;
use tokio::time::{interval, timeout};

/// How long the tests wait for what must happen.
const PATIENCE: Duration = Duration::from_secs(60);

/// A prober with the pool `db` and the monitor `m`.
pub(crate) struct Node {
    prober: Prober,
    _registry: PoolRegistry,
}

impl Node {
    /// `monitor` may have a `password`. Unless it says otherwise, it checks each member once.
    pub(crate) fn start(
        mut pool: Value,
        mut monitor: Value,
        more: Vec<Edit>,
        programs: Programs,
    ) -> Self {
        let fields = monitor.as_object_mut().unwrap();
        if let Some(password) = fields.remove("password") {
            fields.insert("password_sealed".to_owned(), sealed(password.as_str().unwrap()));
        }
        fields.entry("interval_ms").or_insert(3_600_000.into());
        fields.entry("timeout_ms").or_insert(30_000.into());
        pool.as_object_mut().unwrap().entry("monitors").or_insert(json!(["m"]));
        let edits = [more, vec![put(Kind::Monitor, "m", &monitor), put(Kind::Pool, "db", &pool)]];
        let config = Config::default().edited(&edits.concat(), 1, 0).unwrap();
        let mut registry = PoolRegistry::new(1, PersistenceKey::new(&[0; 32]), || 0);
        let sockets =
            pool["members"].as_array().into_iter().flatten().filter_map(|it| it["path"].as_str());
        registry.set_socket_directories(
            sockets.filter_map(|it| PathBuf::from(it).parent().map(PathBuf::from)).collect(),
        );
        registry.reconcile(&config, 0);
        registry.observe(resolved(&pool), 0);
        let environment =
            Environment::new(Arc::new(|it| Ok(it.ciphertext.clone().into())), programs);
        let prober = Prober::start(ProberOptions::new(1), environment, &Handle::current());
        prober.apply(1, &config, registry.pools());
        Self { prober, _registry: registry }
    }

    pub(crate) fn statuses(&self) -> Vec<MemberStatus> {
        self.prober.statuses()
    }

    /// The status of each member after its first check.
    pub(crate) async fn first_round(self) -> Vec<MemberStatus> {
        let mut done = self.prober.first_round_done();
        timeout(PATIENCE, done.wait_for(|done| *done)).await.unwrap().unwrap();
        self.prober.shutdown().await;
        self.statuses()
    }
}

/// Resolves each of the pool's `dns_members` to the address of [`free_address`].
fn resolved(pool: &Value) -> Observed {
    let hosts = pool["dns_members"].as_array().into_iter().flatten().map(|dns| {
        let port = u16::try_from(dns["port"].as_u64().unwrap()).unwrap();
        let address = SocketAddr::new(free_address().ip(), port);
        let member = ResolvedMember { address, weight: 1, priority: 0, leaving: false };
        ((dns["host"].as_str().unwrap().to_owned(), Some(port)), vec![member])
    });
    let resolved = Arc::new([("db".to_owned(), Arc::new(hosts.collect()))].into());
    Observed { resolved, ..Observed::default() }
}

pub(crate) fn put(kind: Kind, name: &str, spec: &Value) -> Edit {
    Edit::put(AnyDraft::from_value(kind, json!({ "name": name, "spec": spec })).unwrap(), name)
}

/// A secret as the tests' environment decrypts it.
pub(crate) fn sealed(secret: &str) -> Value {
    json!({ "key_id": 1, "nonce": "", "ciphertext": secret })
}

pub(crate) fn pool(addresses: &[SocketAddr]) -> Value {
    let members = addresses.iter().map(|it| json!({ "address": it.ip(), "port": it.port() }));
    json!({ "members": members.collect::<Vec<_>>() })
}

pub(crate) async fn check(address: SocketAddr, monitor: Value) -> Checked {
    let node = Node::start(pool(&[address]), monitor, Vec::new(), Programs::default());
    Checked(node.first_round().await.remove(0))
}

/// The result of one check.
#[must_use]
pub(crate) struct Checked(pub(crate) MemberStatus);

impl Checked {
    #[track_caller]
    pub(crate) fn passes(self, text: &str) {
        let MemberStatus { health, reason, .. } = self.0;
        assert!(health == Health::Up && reason.contains(text), "{health:?}: {reason}");
    }

    #[track_caller]
    pub(crate) fn fails(self, code: &str, text: &str) {
        let MemberStatus { health, reason, diagnostic, .. } = self.0;
        assert!(health == Health::Down && reason.contains(text), "{health:?}: {reason}");
        assert_eq!(diagnostic.unwrap().code, code, "{reason}");
    }
}

pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let mut ticks = interval(Duration::from_millis(25));
    let waiting = async {
        while !holds().await {
            ticks.tick().await;
        }
    };
    assert!(timeout(PATIENCE, waiting).await.is_ok(), "timed out waiting for {what}");
}

/// A free port on a loopback address that only this process uses.
pub(crate) fn free_address() -> SocketAddr {
    let [_, a, b, c] = std::process::id().to_be_bytes();
    let listener = TcpListener::bind((Ipv4Addr::new(127, a | 0x40, b, c), 0)).unwrap();
    listener.local_addr().unwrap()
}

/// Runs a command from Debian's `package` to its end, and returns its output.
#[track_caller]
pub(crate) fn run(package: &str, command: &mut Command) -> String {
    let output = command.output();
    let output = output.unwrap_or_else(|error| panic!("{command:?}: {error}; install {package}"));
    let [out, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(output.status.success(), "{command:?}: {out}{errors}");
    out.trim().to_owned()
}

/// A temporary directory with a CA (`ca.pem`) and a certificate for `db.test` (`cert.pem`, `key.pem`).
pub(crate) struct Folder(TempDir);

impl Folder {
    pub(crate) fn new() -> Self {
        let folder = Self(tempfile::tempdir().unwrap());
        let ca = Ca::new("test CA");
        let leaf = ca.issue(&["db.test"]);
        folder.write("cert.pem", &leaf.pem, 0o644);
        folder.write("key.pem", &leaf.key_pem, 0o600);
        folder.write("ca.pem", &ca.pem, 0o644);
        folder
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().to_owned()
    }

    pub(crate) fn write(&self, name: &str, text: &str, mode: u32) -> PathBuf {
        fs::write(self.path(name), text).unwrap();
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(mode)).unwrap();
        self.path(name).into()
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    /// A monitor's `encryption` that verifies the certificate.
    pub(crate) fn encryption(&self, mode: &str) -> Value {
        json!({ "mode": mode, "ca_pem": self.read("ca.pem"), "server_name": "db.test" })
    }
}

/// A server that is stopped when this is dropped.
pub(crate) struct Daemon {
    child: Child,
    pub(crate) stop_signal: Signal,
}

impl Daemon {
    /// Starts a server from Debian's `package`, and waits until the file `log` has its output `ready`.
    pub(crate) async fn start(
        package: &str,
        command: &mut Command,
        log: &str,
        ready: &str,
    ) -> Self {
        let file = File::create(log).unwrap();
        let child =
            command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file).spawn();
        let child = child.unwrap_or_else(|error| panic!("{command:?}: {error}; install {package}"));
        let mut daemon = Self { child, stop_signal: Signal::KILL };
        until(ready, async || {
            let has_exited = daemon.child.try_wait().unwrap().is_some();
            let output = fs::read_to_string(log).unwrap_or_default();
            assert!(!has_exited, "{package} exited: {output}");
            output.contains(ready)
        })
        .await;
        daemon
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            let _gone = kill_process(Pid::from_child(&self.child), self.stop_signal);
            let _reaped = self.child.wait();
        }
    }
}
