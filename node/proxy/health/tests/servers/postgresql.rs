//! PostgreSQL.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::process::{Signal, geteuid};
use serde_json::{Value, json};

use crate::harness::{Daemon, Folder, check, free_address, run};

const PACKAGE: &str = "postgresql";
const NOBODY: u32 = 65_534;
const HBA: &str = "\
local all all trust
hostssl all secure 127.0.0.0/8 scram-sha-256
host all scram 127.0.0.0/8 scram-sha-256
host all legacy 127.0.0.0/8 md5
host all clear 127.0.0.0/8 password
host all admin 127.0.0.0/8 trust
";
const USERS: &str = "\
CREATE USER secure PASSWORD 'sécret';
CREATE USER scram PASSWORD 'sécret';
CREATE USER clear PASSWORD 'sécret';
SET password_encryption = md5;
CREATE USER legacy PASSWORD 'sécret';
";

/// A program of the installed version. PostgreSQL refuses to run as root.
fn program(name: &str) -> Command {
    let versions = Path::new("/usr/lib/postgresql").read_dir().expect("install postgresql");
    let paths = versions.map(|version| version.unwrap().path().join("bin").join(name));
    let mut command =
        Command::new(paths.filter(|path| path.exists()).max().expect("install postgresql"));
    if geteuid().is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    command.current_dir("/").env("LC_ALL", "C");
    command
}

fn monitor(user: &str, password: Option<&str>, mut settings: Value) -> Value {
    settings["user"] = user.into();
    let mut monitor = json!({ "type": "postgresql", "postgresql": settings });
    if let Some(password) = password {
        monitor["password"] = password.into();
    }
    monitor
}

#[tokio::test]
async fn logs_in_with_each_method_and_follows_a_promotion() {
    let (folder, at) = (Folder::new(), free_address());
    if geteuid().is_root() {
        for name in ["", "key.pem"] {
            std::os::unix::fs::chown(folder.path(name), Some(NOBODY), Some(NOBODY)).unwrap();
        }
    }
    let data = folder.path("data");
    run(PACKAGE, program("initdb").args(["-D", &data, "-U", "admin", "-E", "UTF8", "--no-sync"]));
    let users = std::fs::File::open(folder.write("users.sql", USERS, 0o644)).unwrap();
    run(
        PACKAGE,
        program("postgres").args(["--single", "-F", "-D", &data, "postgres"]).stdin(users),
    );
    folder.write("data/pg_hba.conf", HBA, 0o644);
    folder.write("data/standby.signal", "", 0o644);
    let mut server = program("postgres");
    server.args([
        "-F",
        "-l",
        "-D",
        &data,
        "-k",
        &data,
        "-h",
        &at.ip().to_string(),
        "-p",
        &at.port().to_string(),
    ]);
    server.arg(format!("--ssl_cert_file={}", folder.path("cert.pem")));
    server.arg(format!("--ssl_key_file={}", folder.path("key.pem")));
    let ready = "ready to accept read-only connections";
    let mut daemon = Daemon::start(PACKAGE, &mut server, &folder.path("log"), ready).await;
    // Also stops its children and removes its shared memory.
    daemon.stop_signal = Signal::QUIT;

    let password = Some("sécret");
    let role = |user, role: &str| monitor(user, password, json!({ "role": role }));
    for user in ["scram", "legacy", "clear", "admin"] {
        check(at, role(user, "replica")).await.passes("(replica) responded");
    }
    check(at, role("scram", "primary")).await.fails("check_wrong_role", "pg_is_in_recovery() = t");
    check(at, monitor("scram", None, json!({}))).await.passes("accepted the connection");
    let mut encrypted = role("secure", "replica");
    encrypted["encryption"] = folder.encryption("tls");
    check(at, encrypted).await.passes("(replica)");
    let log = folder.read("log");
    let complaints = ["FATAL", "ERROR", "incomplete", "could not", "EOF"];
    assert!(!complaints.iter().any(|word| log.contains(word)), "{log}");

    run(PACKAGE, program("pg_ctl").args(["promote", "--wait", "-D", &data]));
    check(at, role("scram", "primary")).await.passes("(primary)");
    check(at, role("scram", "replica")).await.fails("check_wrong_role", "is a primary");
    let query = |query: &str| {
        monitor("scram", password, json!({ "query": query, "expect_regex": "^1 NULL$" }))
    };
    check(at, query("VALUES (1, NULL), (2, 2)")).await.passes("responded");
    check(at, query("SELECT 2")).await.fails("check_query_unexpected", "returned \"2\"");
    check(at, query("SELECT 1/0"))
        .await
        .fails("check_server_error", "ERROR 22012: division by zero");

    check(at, monitor("scram", Some("guess"), json!({})))
        .await
        .fails("check_server_error", "28P01: password authentication failed");
    check(at, role("secure", "any")).await.fails("check_server_error", "no pg_hba.conf entry");
    check(at, monitor("scram", None, json!({ "role": "primary" })))
        .await
        .fails("check_server_error", "requires a password");
    check(at, monitor("admin", None, json!({ "database": "gone" })))
        .await
        .fails("check_server_error", "database \"gone\" does not exist");
}
