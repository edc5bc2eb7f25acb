//! OpenLDAP.

use std::process::Command;

use serde_json::json;

use crate::harness::{Daemon, Folder, check, free_address, run, until};

const CONFIG: &str = "\
include /etc/ldap/schema/core.schema
modulepath /usr/lib/ldap
moduleload back_mdb
TLSCertificateFile {dir}cert.pem
TLSCertificateKeyFile {dir}key.pem
database mdb
dbnosync
suffix o=example
rootdn cn=check,o=example
rootpw hunter2
directory {dir}
";

#[tokio::test]
async fn binds_reads_an_entry_and_unbinds() {
    let (folder, at) = (Folder::new(), free_address());
    let config = folder.write("slapd.conf", &CONFIG.replace("{dir}", &folder.path("")), 0o600);
    let entry =
        folder.write("entry.ldif", "dn: o=example\nobjectClass: organization\no: example\n", 0o600);
    run("slapd", Command::new("/usr/sbin/slapadd").arg("-f").arg(&config).arg("-l").arg(entry));
    let mut server = Command::new("/usr/sbin/slapd");
    server.arg("-f").arg(&config).args(["-d", "stats", "-h", &format!("ldap://{at}")]);
    let _daemon = Daemon::start("slapd", &mut server, &folder.path("log"), "slapd starting").await;
    // It logs that before it listens. This is connection 1000.
    until("its port", async || tokio::net::TcpStream::connect(at).await.is_ok()).await;

    let bound = |password: &str, entry: &str| json!({ "type": "ldap", "password": password, "ldap": { "bind_dn": "cn=check,o=example", "entry_dn": entry } });
    check(at, json!({ "type": "ldap" })).await.passes("bind succeeded");
    check(at, bound("hunter2", "o=example")).await.passes("bind and search succeeded");
    check(at, bound("guess", "o=example"))
        .await
        .fails("check_server_error", "bind failed: invalidCredentials (49)");
    check(at, bound("hunter2", "ou=gone,o=example"))
        .await
        .fails("check_server_error", "search failed: noSuchObject (32)");
    let mut upgraded = bound("hunter2", "o=example");
    upgraded["encryption"] = folder.encryption("starttls");
    check(at, upgraded).await.passes("bind and search succeeded");
    until("an unbind from each check", async || folder.read("log").matches("UNBIND").count() == 5)
        .await;
    assert!(folder.read("log").contains("TLS established"));
}
