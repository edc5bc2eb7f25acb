//! aiosmtpd.

use std::process::Command;

use serde_json::json;

use crate::harness::{Daemon, Folder, check, free_address, until};

/// A server with STARTTLS if it gets a certificate. The name in the greeting selects a failure.
const SERVER: &str = r#"
import asyncio, ssl, sys
from aiosmtpd.smtp import SMTP

class Handler:
    async def handle_EHLO(self, server, session, envelope, name, responses):
        session.host_name = name
        return {"old": ["502 5.5.1 Unknown command"], "busy": ["421 4.3.2 Shutting down"]}.get(name, responses)
    async def handle_QUIT(self, server, session, envelope):
        print("QUIT", "encrypted" if session.ssl else "plain", flush=True)
        return "221 Bye"

async def main(host, port, *files):
    context = None
    if files:
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        context.load_cert_chain(*files)
    factory = lambda: SMTP(Handler(), hostname="mail.test", tls_context=context)
    server = await asyncio.get_running_loop().create_server(factory, host, port)
    print("listening", flush=True)
    await server.serve_forever()

asyncio.run(main(*sys.argv[1:]))
"#;

async fn start(folder: &Folder, log: &str, files: &[&str]) -> (std::net::SocketAddr, Daemon) {
    let address = free_address();
    let mut server = Command::new("/usr/bin/python3");
    server.args(["-c", SERVER, &address.ip().to_string(), &address.port().to_string()]);
    server.args(files.iter().map(|name| folder.path(name)));
    (address, Daemon::start("python3-aiosmtpd", &mut server, &folder.path(log), "listening").await)
}

#[tokio::test]
async fn greets_upgrades_and_quits() {
    let folder = Folder::new();
    let (at, _server) = start(&folder, "log", &["cert.pem", "key.pem"]).await;
    let hello = |name| json!({ "type": "smtp", "smtp": { "hello": name } });
    check(at, json!({ "type": "smtp" })).await.passes("220 mail.test");
    check(at, hello("old")).await.passes("220 mail.test");
    check(at, hello("busy"))
        .await
        .fails("check_server_error", "EHLO failed: 421 4.3.2 Shutting down");
    let upgraded = || json!({ "type": "smtp", "encryption": folder.encryption("starttls") });
    check(at, upgraded()).await.passes("220 mail.test");
    let counts =
        || ["QUIT plain", "QUIT encrypted"].map(|line| folder.read("log").matches(line).count());
    until("a QUIT from each check", async || counts() == [3, 1]).await;

    let (plain, _server) = start(&folder, "plain.log", &[]).await;
    check(plain, upgraded()).await.fails("check_server_error", "STARTTLS failed: 454");
    let mysql = json!({ "type": "mysql", "mysql": { "user": "a" } });
    let postgresql = json!({ "type": "postgresql", "postgresql": { "user": "a" } });
    for other in [json!({ "type": "redis" }), json!({ "type": "ldap" }), mysql, postgresql] {
        check(plain, other).await.fails("protocol_not_spoken", "220 mail.test");
    }
}
