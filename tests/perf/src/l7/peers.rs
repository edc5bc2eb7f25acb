//! HAProxy and nginx, configured to do the work that ballast does.
//!
//! Of one thread each; both reuse connections to the origin, add X-Forwarded-For, -Proto, -Host and
//! -Port, and speak TLS 1.3 with AES-256-GCM, which is what clients of OpenSSL ask for first.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use ballast_test_support::{Host, Lab, Process};

use super::certificate::Certificate;
use super::origin::{self, Origin};
use super::scenario::{HOST_RULE_COUNT, Listener, USER_FIELD, rule_host};
use super::subject::{Running, Subject};
use super::{PROXY_CPU, listening, program, script, whole_site};

const SUITE: &str = "TLS_AES_256_GCM_SHA384";

/// The name of the cookie, where a peer needs one told.
const COOKIE: &str = "SRV";

pub(super) async fn haproxy(
    lab: &Lab,
    origin: &Origin,
    certificate: &Certificate,
    more_sections: &str,
) -> Result<Subject> {
    let host = lab.host("haproxy", 41)?;
    let dir = host.dir()?;
    let mut listeners = peer_listeners(&host)?;
    // It has no datagrams but for QUIC and logs.
    listeners.remove(&Listener::Udp);
    // It can only return a file that it read at startup, which is less work than serving a directory.
    listeners.remove(&Listener::Static);
    let pem = dir.join("haproxy.pem");
    fs::write(&pem, format!("{}{}", certificate.chain_pem, certificate.key_pem))?;
    let mut map = String::new();
    for number in 0..HOST_RULE_COUNT {
        writeln!(map, "{} load", rule_host(number))?;
    }
    fs::write(dir.join("hosts.map"), map)?;
    let config = dir.join("haproxy.cfg");
    fs::write(&config, haproxy_configuration(&listeners, origin, &dir, &pem)? + more_sections)?;
    let mut command = program::command(&host, PROXY_CPU, "haproxy")?;
    command.arg("-db").arg("-f").arg(&config);
    let process = Process::start("haproxy", command, &dir.join("haproxy.log"))?;
    let build = program::output(&host, "haproxy", "-vv").await?;
    let version = program::word_after(&build, "HAProxy version")?;
    let openssl = program::word_after(&build, ": OpenSSL")?;
    let version =
        format!("HAProxy {} (OpenSSL {openssl})", version.split('-').next().unwrap_or(version));
    let subject = of_process("haproxy", version, listeners, process).await?;
    script::check(subject.address(Listener::Script), origin.load[0]).await.context("haproxy")?;
    whole_site::check(lab, subject.address(Listener::Site), certificate)
        .await
        .context("haproxy")?;
    Ok(subject)
}

fn haproxy_configuration(
    listeners: &BTreeMap<Listener, SocketAddr>,
    origin: &Origin,
    dir: &Path,
    pem: &Path,
) -> Result<String> {
    let lua = script::haproxy_global(dir)?;
    let mut text = format!(
        "global\n  {lua}\n  nbthread 1\n  maxconn 8192\n  maxpipes 128\n  tune.ssl.cachesize 100000\n\
         defaults\n  mode http\n  timeout connect 5s\n  timeout client 60s\n  timeout server 60s\n  \
         option http-keep-alive\n  option forwardfor\n  http-reuse always\n"
    );
    for (listener, address) in listeners.iter().filter(|(it, _)| **it != Listener::Tcp) {
        let (pem, map) = (pem.display(), dir.join("hosts.map"));
        let tls = format!("ssl crt {pem} ssl-min-ver TLSv1.3 ciphersuites {SUITE}");
        let bind = match listener {
            Listener::Tls => format!("{address} {tls} alpn http/1.1"),
            Listener::Http2 => format!("{address} {tls} alpn h2"),
            Listener::Site => format!("{address} {tls} alpn h2,http/1.1"),
            _ if listener.is_http3() => format!("quic4@{address} {tls} alpn h3"),
            _ => address.to_string(),
        };
        let scheme = if listener.is_tls() { "https" } else { "http" };
        write!(
            text,
            "frontend front-{}\n  bind {bind}\n  \
             http-request set-header X-Forwarded-Proto {scheme}\n  \
             http-request set-header X-Forwarded-Host %[req.hdr(host)]\n  \
             http-request set-header X-Forwarded-Port %[dst_port]\n",
            listener.name()
        )?;
        match listener {
            Listener::HostRules => {
                writeln!(text, "  use_backend %[req.hdr(host),lower,map({},none)]", map.display())?;
            }
            Listener::Site | Listener::SiteHttp3 => text.push_str(&whole_site::haproxy(dir)?),
            Listener::Cookie => text.push_str("  default_backend sticky\n"),
            Listener::ByHeader => text.push_str("  default_backend by-header\n"),
            Listener::BySource => text.push_str("  default_backend by-source\n"),
            Listener::Bulk => text.push_str("  option splice-auto\n  default_backend bulk\n"),
            Listener::Cache => text.push_str("  default_backend cached\n"),
            Listener::Gzip => text.push_str(
                "  compression algo gzip\n  compression type text/html\n  default_backend origin\n",
            ),
            Listener::Script => text.push_str("  http-request lua.route\n  default_backend load\n"),
            Listener::Direct => text.push_str("  default_backend load\n"),
            Listener::Logged => {
                text.push_str("  log stdout format raw daemon\n  option httplog\n");
                text.push_str("  default_backend load\n");
            }
            _ => text.push_str("  default_backend origin\n"),
        }
    }
    writeln!(text, "backend none\nbackend origin\n  server origin {}", origin.address)?;
    writeln!(text, "backend load\n  server load {}", origin.load[0])?;
    writeln!(text, "backend sticky\n  cookie {COOKIE} insert indirect nocache")?;
    for (number, address) in origin.load.iter().enumerate() {
        writeln!(text, "  server o{number} {address} cookie o{number}")?;
    }
    let field = USER_FIELD.to_lowercase();
    for (name, kind, key) in [
        ("by-header", "string len 32", format!("req.hdr({field})")),
        ("by-source", "ip", "src".to_owned()),
    ] {
        writeln!(text, "backend {name}\n  stick-table type {kind} size 100k expire 30m")?;
        writeln!(text, "  stick on {key}")?;
        for (number, address) in origin.load.iter().enumerate() {
            writeln!(text, "  server o{number} {address}")?;
        }
    }
    let member = origin.address;
    writeln!(
        text,
        "cache pages\n  total-max-size 64\n  max-age 86400\n\
         backend cached\n  http-request cache-use pages\n  http-response cache-store pages\n  \
         http-after-response set-header Cache-Status \"haproxy; hit\" if {{ res.cache_hit }}\n  \
         server origin {member}"
    )?;
    writeln!(text, "backend bulk\n  option splice-auto\n  server origin {member}")?;
    writeln!(
        text,
        "defaults\n  mode tcp\n  timeout connect 5s\n  timeout client 60s\n  timeout server 60s\n\
         listen tcp\n  bind {}\n  option splice-auto\n  server origin {member}",
        listeners[&Listener::Tcp]
    )?;
    Ok(text)
}

pub(super) async fn nginx(
    lab: &Lab,
    origin: &Origin,
    certificate: &Certificate,
) -> Result<Subject> {
    let host = lab.host("nginx", 42)?;
    let dir = host.dir()?;
    let listeners = peer_listeners(&host)?;
    let chain = dir.join("chain.pem");
    let key = dir.join("key.pem");
    fs::write(&chain, &certificate.chain_pem)?;
    fs::write(&key, &certificate.key_pem)?;
    let http = nginx_configuration(&listeners, origin, &dir, (chain, key))?;
    let stream = nginx_streams(&listeners, origin);
    let command = program::command(&host, PROXY_CPU, "nginx")?;
    let process = origin::run_nginx(&host, command, &http, &stream)?;
    let build = program::output(&host, "nginx", "-V").await?;
    let (version, openssl) =
        (program::word_after(&build, "nginx/")?, program::word_after(&build, "OpenSSL")?);
    let version = format!("nginx {version} (OpenSSL {openssl})");
    let subject = of_process("nginx", version, listeners, process).await?;
    script::check(subject.address(Listener::Script), origin.load[0]).await.context("nginx")?;
    whole_site::check(lab, subject.address(Listener::Site), certificate).await.context("nginx")?;
    Ok(subject)
}

fn nginx_streams(listeners: &BTreeMap<Listener, SocketAddr>, origin: &Origin) -> String {
    let (tcp, udp) = (listeners[&Listener::Tcp], listeners[&Listener::Udp]);
    format!(
        "upstream tcp {{ server {}; }}\nserver {{ listen {tcp}; tcp_nodelay on; proxy_buffer_size 256k; proxy_pass tcp; }}\n\
         upstream udp {{ server {}; }}\nserver {{ listen {udp} udp; proxy_timeout 60s; proxy_pass udp; }}\n",
        origin.address, origin.datagrams.address
    )
}

fn nginx_configuration(
    listeners: &BTreeMap<Listener, SocketAddr>,
    origin: &Origin,
    dir: &Path,
    (chain, key): (PathBuf, PathBuf),
) -> Result<String> {
    let keepalive = "keepalive 1024; keepalive_requests 1000000000;";
    let mut text = format!(
        "map_hash_max_size 65536; map_hash_bucket_size 128;\n\
         ssl_certificate {}; ssl_certificate_key {}; ssl_protocols TLSv1.3; \
         ssl_conf_command Ciphersuites {SUITE}; ssl_session_cache shared:tls:16m;\n\
         upstream origin {{ server {}; {keepalive} }}\n\
         upstream load {{ server {}; {keepalive} }}\n",
        chain.display(),
        key.display(),
        origin.address,
        origin.load[0]
    );
    text.extend([script::nginx_http(), whole_site::nginx_http()]);
    let members: String = origin.load.iter().map(|address| format!("server {address}; ")).collect();
    writeln!(
        text,
        "upstream sticky {{ hash $cookie_{COOKIE} consistent; {members} {keepalive} }}"
    )?;
    for (name, key) in [("by_header", nginx_field().as_str()), ("by_source", "$remote_addr")] {
        writeln!(text, "upstream {name} {{ hash {key} consistent; {members} {keepalive} }}")?;
    }
    text.push_str("map $host $by_host {\n  default none;\n");
    for number in 0..HOST_RULE_COUNT {
        writeln!(text, "  {} load;", rule_host(number))?;
    }
    text.push_str("}\n");
    // Without sendfile, a small file takes fewer system calls.
    let open_files = "open_file_cache max=16 inactive=1h;";
    writeln!(
        text,
        "proxy_cache_path {} keys_zone=pages:1m inactive=1d;\n\
         server {{ listen {}; root {}; {open_files} }}",
        dir.join("cache").display(),
        listeners[&Listener::Static],
        origin.root.display()
    )?;
    let access_log =
        format!("access_log {} combined buffer=64k flush=1s;", dir.join("access.log").display());
    let others = [Listener::Static, Listener::Tcp, Listener::Udp];
    for (listener, address) in listeners.iter().filter(|(it, _)| !others.contains(it)) {
        let listen = match listener {
            Listener::Tls => format!("{address} ssl"),
            Listener::Http2 | Listener::Site => format!("{address} ssl http2"),
            _ if listener.is_http3() => format!("{address} quic; quic_gso on"),
            _ => address.to_string(),
        };
        let upstream = match listener {
            Listener::Direct | Listener::Logged | Listener::Script => "load",
            Listener::HostRules => "$by_host",
            Listener::Cookie => "sticky",
            Listener::ByHeader => "by_header",
            Listener::BySource => "by_source",
            _ => "origin",
        };
        let settings = match listener {
            Listener::Logged => access_log.clone(),
            // With the default buffers, it takes three times the CPU time and writes to a temporary file.
            Listener::Bulk | Listener::Http3Bulk => "proxy_buffering off; proxy_buffer_size 256k; proxy_buffers 4 256k;".to_owned(),
            Listener::Cache => format!(
                "proxy_cache pages; {open_files} add_header Cache-Status \"nginx; $upstream_cache_status\";"
            ),
            // The buffers hold the whole page, so that none of it goes through a temporary file.
            Listener::Gzip => {
                "gzip on; gzip_comp_level 1; gzip_vary on; proxy_buffer_size 64k; proxy_buffers 4 64k;"
                    .to_owned()
            }
            Listener::Script => script::NGINX.to_owned(),
            _ => String::new(),
        };
        let servers = match listener {
            Listener::Site | Listener::SiteHttp3 => whole_site::nginx_servers(&access_log),
            _ => vec![settings],
        };
        for settings in servers {
            writeln!(
                text,
                "server {{ listen {listen}; {settings} {} }}",
                nginx_location(*listener, upstream)
            )?;
        }
    }
    Ok(text)
}

fn nginx_location(listener: Listener, upstream: &str) -> String {
    // Over HTTP/3, nginx has no `Host` header.
    let host = if listener.is_http3() { "$host" } else { "$http_host" };
    format!(
        "location / {{ proxy_pass http://{upstream}; \
         proxy_http_version 1.1; proxy_set_header Connection \"\"; \
         proxy_set_header Host {host}; \
         proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; \
         proxy_set_header X-Forwarded-Proto $scheme; \
         proxy_set_header X-Forwarded-Host {host}; \
         proxy_set_header X-Forwarded-Port $server_port; }}"
    )
}

pub(super) async fn of_process(
    name: &'static str,
    version: String,
    listeners: BTreeMap<Listener, SocketAddr>,
    process: Process,
) -> Result<Subject> {
    for address in streams(&listeners) {
        listening(address).await.with_context(|| name.to_owned())?;
    }
    let pid = process.id();
    let cookie = format!("{COOKIE}=o1");
    Ok(Subject {
        name,
        version,
        pid,
        listeners,
        cookie,
        running: Running::Process { _process: process },
    })
}

/// How nginx calls the field that names clients.
fn nginx_field() -> String {
    format!("$http_{}", USER_FIELD.to_lowercase().replace('-', "_"))
}

/// Those that accept connections.
pub(super) fn streams(
    listeners: &BTreeMap<Listener, SocketAddr>,
) -> impl Iterator<Item = SocketAddr> {
    listeners
        .iter()
        .filter(|(it, _)| **it != Listener::Udp && !it.is_http3())
        .map(|(_, address)| *address)
}

/// The same for a peer. Those of Debian 12 have no HTTP/3.
fn peer_listeners(host: &Host) -> Result<BTreeMap<Listener, SocketAddr>> {
    let mut listeners = listeners(host)?;
    listeners.retain(|listener, _| !listener.is_http3() || program::unpacked().is_some());
    Ok(listeners)
}

/// An address for each listener.
pub(super) fn listeners(host: &Host) -> Result<BTreeMap<Listener, SocketAddr>> {
    let mut listeners = BTreeMap::new();
    for listener in Listener::ALL {
        listeners.insert(listener, host.socket(host.free_port()?));
    }
    Ok(listeners)
}
