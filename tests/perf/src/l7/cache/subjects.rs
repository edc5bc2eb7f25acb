//! The three caches, each on the proxies' CPU and without request logs. Each runs until its second value is dropped.

use std::fs;
use std::net::SocketAddr;

use anyhow::{Context, Result};
use ballast_model::NodeRole;
use ballast_test_support::process::Heir;
use ballast_test_support::{Cluster, Lab, NodeOptions, Process};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;

use super::objects::Origin;
use super::{MIB, Row};
use crate::l7::certificate::Certificate;
use crate::l7::origin::run_nginx;
use crate::l7::{PROXY_CPU, START_LIMIT, listening, program};
use crate::procfs;

pub(super) const MEMORY_BYTES: usize = 64 * MIB;
const DISK_BYTES: usize = 3 * 1024 * MIB;

pub(super) struct Cache {
    pub(super) name: &'static str,
    pub(super) version: String,
    /// The process that serves the requests.
    pub(super) pid: u32,
    pub(super) address: SocketAddr,
}

pub(super) async fn ballast(
    lab: &Lab,
    origin: &Origin,
    has_disk: bool,
    certificate: Option<&Certificate>,
) -> Result<(Cache, Cluster)> {
    let options =
        NodeOptions { wrapper: PROXY_CPU.to_vec(), ..NodeOptions::new(NodeRole::Traffic) };
    let mut cluster = Cluster::form(lab, &[("ballast", options)], |_| ()).await?;
    let host = cluster.nodes[0].host();
    let (address, member) = (host.socket(host.free_port()?), origin.address);
    let mut declaration = json!({
        "pools": [{"name": "origin", "spec": {"members": [{"address": member.ip(), "port": member.port()}]}}],
        "virtual_servers": [{"name": "cache", "spec": {
            "protocol": "http", "addresses": [address.ip()], "ports": [address.port()], "pool": "origin",
            "http": {"access_log": false, "request_id": {"enabled": false}, "filters": {"cache": {}}},
        }}],
    });
    if let Some(Certificate { chain_pem, key_pem, .. }) = certificate {
        declaration["certificates"] = json!([{"name": "bench", "spec": {"chain_pem": chain_pem, "private_key_pem": key_pem}}]);
        let spec = &mut declaration["virtual_servers"][0]["spec"];
        (spec["protocol"], spec["certificates"]) = (json!("https"), json!(["bench"]));
    }
    cluster.apply(&declaration).await?;
    let version = format!("Ballast {}", cluster.client().node_status().await?.version);
    let node = &mut cluster.nodes[0];
    let disk =
        if has_disk { format!("cache_disk_max_bytes = {DISK_BYTES}\n") } else { String::new() };
    let settings = fs::read_to_string(node.config())?;
    fs::write(
        node.config(),
        format!("{settings}\n[filters]\ncache_max_bytes = {MEMORY_BYTES}\n{disk}"),
    )?;
    node.restart(START_LIMIT).await?;
    listening(address).await?;
    let pid = node.pid().context("the node has stopped")?;
    Ok((Cache { name: "ballast", version, pid, address }, cluster))
}

pub(super) async fn nginx(
    lab: &Lab,
    origin: &Origin,
    row: &Row,
    certificate: Option<&Certificate>,
) -> Result<(Cache, Process)> {
    let host = lab.host("nginx", 42)?;
    let address = host.socket(host.free_port()?);
    // It keeps every file open, and without a master process it does not raise the limit itself.
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?;
    // Without sendfile, a small file takes fewer system calls. With tcp_nopush, 64 KiB responses stall for 40 ms.
    let sendfile = if row.needs_disk() { "sendfile on;" } else { "" };
    let slices = match row.range_bytes {
        Some(_) => {
            "slice 1m; proxy_cache_key $uri$slice_range; proxy_set_header Range $slice_range;"
        }
        None => "",
    };
    let mut tls = String::new();
    if let Some(Certificate { chain_pem, key_pem, .. }) = certificate {
        let path = host.dir()?.join("site.pem");
        fs::write(&path, format!("{chain_pem}{key_pem}"))?;
        tls = format!("ssl; ssl_certificate {0}; ssl_certificate_key {0}", path.display());
    }
    let http = format!(
        "upstream origin {{ server {}; keepalive 16; }}\n\
         proxy_cache_path {} levels=1 keys_zone=objects:16m inactive=1d use_temp_path=off;\n\
         server {{ listen {address} {tls}; open_file_cache max=16384 inactive=1h; open_file_cache_valid 1h; {sendfile}\n\
         location / {{ proxy_pass http://origin; proxy_http_version 1.1; proxy_set_header Connection \"\"; \
         proxy_cache objects; {slices} }} }}",
        origin.address,
        host.dir()?.join("cache").display(),
    );
    let process = run_nginx(&host, program::command(&host, PROXY_CPU, "nginx")?, &http, "")?;
    started(&process, address).await?;
    let build = program::output(&host, "nginx", "-v").await?;
    let version = format!("nginx {}", program::word_after(&build, "nginx/")?);
    Ok((Cache { name: "nginx", version, pid: process.id(), address }, process))
}

/// Debian packages the current Varnish as Vinyl Cache.
pub(super) async fn varnish(
    lab: &Lab,
    origin: &Origin,
    row: &Row,
) -> Result<(Cache, (Process, Heir))> {
    let host = lab.host("varnish", 43)?;
    let (address, dir) = (host.socket(host.free_port()?), host.dir()?);
    let storage = match row.needs_disk() {
        true => format!("file,{},{DISK_BYTES}", dir.join("storage").display()),
        false => format!("malloc,{MEMORY_BYTES}"),
    };
    let mut command = program::command(&host, PROXY_CPU, "vinyld")?;
    command.args(["-j", "none", "-F", "-T", "none", "-s", &storage, "-n"]).arg(dir.join("state"));
    command.args(["-a", &address.to_string(), "-b", &origin.address.to_string()]);
    // Its default command has options that only the compiler of its own Debian suite knows.
    command.args(["-p", "cc_command=exec cc -O2 -pthread -fpic -shared -o %o %s"]);
    command.args(["-p", "thread_pools=1", "-p", "vsl_mask=none"]);
    let manager = Process::start("varnish", command, &dir.join("varnish.log"))?;
    started(&manager, address).await?;
    let pid = procfs::child_of(manager.id()).context("Varnish has no worker process")?;
    let worker = Heir::of(pid)?;
    let build = program::output(&host, "vinyld", "-V").await?;
    let version = format!("Varnish ({})", program::word_after(&build, "(")?);
    Ok((Cache { name: "varnish", version, pid, address }, (manager, worker)))
}

async fn started(process: &Process, address: SocketAddr) -> Result<()> {
    listening(address).await.with_context(|| fs::read_to_string(process.log()).unwrap_or_default())
}
