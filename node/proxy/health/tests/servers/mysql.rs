//! MariaDB.

use std::net::SocketAddr;
use std::process::Command;

use serde_json::{Value, json};

use crate::harness::{Daemon, Folder, check, free_address, run};

const PACKAGE: &str = "mariadb-server-core";

struct MariaDb {
    _daemon: Daemon,
    address: SocketAddr,
    folder: Folder,
}

impl MariaDb {
    async fn start(has_tls: bool) -> Self {
        let (folder, address) = (Folder::new(), free_address());
        let mut options = vec![
            "--no-defaults".to_owned(),
            format!("--datadir={}", folder.path("data")),
            format!("--tmpdir={}", folder.path("")),
            "--innodb-log-file-size=4M".to_owned(),
            "--innodb-buffer-pool-size=16M".to_owned(),
            "--debug-no-sync".to_owned(),
        ];
        if rustix::process::geteuid().is_root() {
            options.push("--user=root".to_owned());
        }
        let mut install = Command::new("mariadb-install-db");
        install.args(&options).args(["--skip-test-db", "--auth-root-authentication-method=normal"]);
        run(PACKAGE, &mut install);
        let mut server = Command::new("/usr/sbin/mariadbd");
        server.args(&options).arg("--skip-name-resolve").args([
            format!("--bind-address={}", address.ip()),
            format!("--port={}", address.port()),
            format!("--socket={}", folder.path("socket")),
        ]);
        match has_tls {
            true => server.args([
                "--ssl-cert",
                &folder.path("cert.pem"),
                "--ssl-key",
                &folder.path("key.pem"),
            ]),
            false => server.arg("--skip-ssl"),
        };
        let daemon =
            Daemon::start(PACKAGE, &mut server, &folder.path("log"), "ready for connections").await;
        let this = Self { _daemon: daemon, address, folder };
        this.sql("CREATE USER plain; CREATE USER app IDENTIFIED BY 'sécret'");
        this
    }

    fn sql(&self, statement: &str) -> String {
        let mut client = Command::new("mariadb");
        client.args(["--no-defaults", "--default-character-set=utf8mb4", "-uroot", "-N", "-S"]);
        run("mariadb-client-core", client.args([&self.folder.path("socket"), "-e", statement]))
    }
}

fn as_app(mut settings: Value) -> Value {
    settings["user"] = "app".into();
    json!({ "type": "mysql", "mysql": settings, "password": "sécret" })
}

#[tokio::test]
async fn logs_in_checks_role_and_query_and_aborts_no_connection() {
    let server = MariaDb::start(true).await;
    let at = server.address;
    check(at, json!({ "type": "mysql", "mysql": { "user": "plain" } })).await.passes("-MariaDB");
    check(at, as_app(json!({ "role": "primary" }))).await.passes("(primary) responded");
    check(at, as_app(json!({ "role": "replica" })))
        .await
        .fails("check_wrong_role", "read_only = 0");
    server.sql("SET GLOBAL read_only = ON");
    check(at, as_app(json!({ "role": "primary" }))).await.fails("check_wrong_role", "is a replica");
    check(at, as_app(json!({ "role": "replica", "database": "information_schema" })))
        .await
        .passes("(replica)");

    let query =
        |query: &str, pattern: &str| as_app(json!({ "query": query, "expect_regex": pattern }));
    check(at, query("SELECT 1, NULL, REPEAT('x', 300) UNION SELECT 2, 2, 2", "^1 NULL x{300}$"))
        .await
        .passes("responded");
    check(at, query("SHOW STATUS LIKE 'wsrep_ready'", "ON$"))
        .await
        .fails("check_query_unexpected", "\"wsrep_ready OFF\"");
    check(at, query("DO 1", "")).await.fails("check_query_unexpected", "no rows");
    check(at, query("SELECT nothing", ""))
        .await
        .fails("check_server_error", "query failed: error 1054: Unknown column");

    let mut encrypted = query("SHOW STATUS LIKE 'Ssl_version'", "TLSv1");
    encrypted["encryption"] = server.folder.encryption("tls");
    check(at, encrypted).await.passes("responded");
    let aborted = server
        .sql("SHOW GLOBAL STATUS WHERE Variable_name IN ('Aborted_clients', 'Aborted_connects')");
    assert_eq!(aborted, "Aborted_clients\t0\nAborted_connects\t0");
    assert!(!server.folder.read("log").contains("Aborted connection"));

    check(at, query("SELECT REPEAT('x', 100000)", ""))
        .await
        .fails("protocol_not_spoken", "longer than 65536 bytes");
}

#[tokio::test]
async fn failed_logins_say_why_and_finish_the_handshake() {
    let server = MariaDb::start(false).await;
    let at = server.address;
    let wrong = json!({ "type": "mysql", "mysql": { "user": "app" }, "password": "guess" });
    check(at, wrong)
        .await
        .fails("check_server_error", "login failed: error 1045: Access denied for user 'app'");
    let mut encrypted = as_app(json!({}));
    encrypted["encryption"] = server.folder.encryption("tls");
    check(at, encrypted).await.fails("check_server_error", "does not offer TLS");
    let log = server.folder.read("log");
    assert!(log.contains("(using password: NO)"), "the password is not sent without TLS: {log}");
    // These are the ones that count toward `max_connect_errors`.
    assert_eq!(
        server.sql("SHOW GLOBAL STATUS LIKE 'Aborted_connects_preauth'"),
        "Aborted_connects_preauth\t0"
    );
}
