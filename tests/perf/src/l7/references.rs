//! Two subjects that no target refers to as peers: Caddy, and the floor.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::net::SocketAddr;

use anyhow::Result;
use ballast_test_support::{Host, Lab, Process, programs};

use super::certificate::Certificate;
use super::origin::Origin;
use super::scenario::Listener;
use super::subject::Subject;
use super::{PROXY_CPU, peers, program};

/// The name of the proxy that only copies bytes.
pub(super) const FLOOR: &str = "floor";

/// Starts the floor. It has no HTTP parser, so it serves the plaintext rows that need no routing, and logs nothing.
pub(super) async fn floor(lab: &Lab, origin: &Origin) -> Result<Subject> {
    let host = lab.host(FLOOR, 44)?;
    let listeners = listeners(&host, &[Listener::Direct, Listener::Plain, Listener::Logged])?;
    let mut command = host.command_with(PROXY_CPU, programs::find("ballast-perf")?);
    command.args(["drive", "copy"]);
    for (listener, address) in &listeners {
        let member = member(*listener, origin);
        command.arg(format!("--listen={address}")).arg(format!("--member={member}"));
    }
    let process = Process::start(FLOOR, command, &host.dir()?.join("floor.log"))?;
    peers::of_process(FLOOR, String::new(), listeners, process).await
}

/// Starts Caddy. It adds `X-Forwarded-For`, `-Proto` and `-Host` by default.
pub(super) async fn caddy(
    lab: &Lab,
    origin: &Origin,
    certificate: &Certificate,
) -> Result<Subject> {
    let host = lab.host("caddy", 43)?;
    let dir = host.dir()?;
    let wanted = [Listener::Direct, Listener::Plain, Listener::Tls, Listener::Http2];
    let listeners = listeners(&host, &wanted)?;
    let pem = dir.join("caddy.pem");
    fs::write(&pem, format!("{}{}", certificate.chain_pem, certificate.key_pem))?;
    let mut text = format!(
        "{{\nadmin off\nauto_https off\nocsp_stapling off\npersist_config off\ndefault_bind {ip}\n\
         default_sni {ip}\nservers {{\nprotocols h1 h2\n}}\n}}\n",
        ip = host.ip()
    );
    for (listener, address) in &listeners {
        let (scheme, tls) = match listener.is_tls() {
            true => ("https", format!("tls {0} {0}", pem.display())),
            false => ("http", String::new()),
        };
        writeln!(
            text,
            "{scheme}://:{port} {{\n{tls}\nreverse_proxy {member} {{\nheader_up X-Forwarded-Port {port}\n\
             transport http {{\ncompression off\nkeepalive_idle_conns_per_host 1024\n}}\n}}\n}}",
            port = address.port(),
            member = member(*listener, origin)
        )?;
    }
    let config = dir.join("Caddyfile");
    fs::write(&config, text)?;
    let mut command = program::command(&host, PROXY_CPU, "caddy")?;
    command.args(["run", "--config"]).arg(config);
    command.env("XDG_DATA_HOME", &dir).env("XDG_CONFIG_HOME", &dir);
    let process = Process::start("caddy", command, &dir.join("caddy.log"))?;
    let version = program::output(&host, "caddy", "version").await?;
    let build = program::output(&host, "caddy", "build-info").await?;
    let go = program::word_after(&build, "\tgo")?;
    let version = format!("Caddy {} (Go {go})", version.trim());
    peers::of_process("caddy", version, listeners, process).await
}

fn listeners(host: &Host, wanted: &[Listener]) -> Result<BTreeMap<Listener, SocketAddr>> {
    wanted.iter().map(|listener| Ok((*listener, host.socket(host.free_port()?)))).collect()
}

fn member(listener: Listener, origin: &Origin) -> SocketAddr {
    match listener {
        Listener::Direct | Listener::Logged => origin.load[0],
        _ => origin.address,
    }
}
