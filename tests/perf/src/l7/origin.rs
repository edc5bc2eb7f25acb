//! Where the proxies send what they are asked: an nginx that answers at once, and the load itself. And the folder
//! things of every nginx here.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use ballast_test_support::{Host, Lab, Process};

use super::content::{LARGE_PAGE, SMALL_PAGE};
use super::{LOAD_CPU, LOAD_CPU_INDEX, listening, program};
use crate::driver::udp::Echo;

/// Members of pools that choose among some.
const MEMBER_COUNT: usize = 4;

/// Sizes of the files that it serves beside its short text.
const FILES: [(&str, usize); 3] =
    [("16k", 16 * 1024), ("1m", 1024 * 1024), ("64m", 64 * 1024 * 1024)];

pub(super) struct Origin {
    /// The nginx.
    pub(super) address: SocketAddr,
    /// The directory with its files.
    pub(super) root: PathBuf,
    /// Where the load is the member itself, while it runs.
    pub(super) load: Vec<SocketAddr>,
    /// Sends datagrams back.
    pub(super) datagrams: Echo,
    _process: Process,
}

impl Origin {
    pub(super) async fn start(lab: &Lab) -> Result<Self> {
        let host = &lab.host("origin", 21)?;
        let dir = host.dir()?;
        for (name, bytes) in FILES {
            fs::write(dir.join(name), vec![b'x'; bytes])?;
        }
        fs::create_dir_all(dir.join("assets"))?;
        for (name, bytes, _) in crate::driver::browser::FILES {
            fs::write(dir.join("assets").join(name), vec![b'x'; bytes])?;
        }
        for page in [SMALL_PAGE, LARGE_PAGE] {
            fs::write(dir.join(page.name), page.content())?;
        }
        let address = host.socket(host.free_port()?);
        let server = format!(
            "server {{ listen {address}; default_type text/plain; root {}; sendfile on; \
             open_file_cache max=16 inactive=1h; \
             location ~ [.]html$|^/assets/ {{ add_header Cache-Control max-age=86400; }} \
             location = / {{ return 200 \
             \"The quick brown fox jumps over the lazy dog, and back again.\\n\"; }} }}",
            dir.display()
        );
        let process = start_nginx(host, LOAD_CPU, &server)?;
        listening(address).await?;
        let datagrams = Echo::start(host.socket(host.free_port()?), LOAD_CPU_INDEX)?;
        let mut load = Vec::new();
        for _ in 0..MEMBER_COUNT {
            load.push(host.socket(host.free_port()?));
        }
        Ok(Self { address, root: dir, load, datagrams, _process: process })
    }
}

/// Starts the installed nginx as a member.
pub(crate) fn start_nginx(host: &Host, cpu: &[&str], http: &str) -> Result<Process> {
    run_nginx(host, host.command_with(cpu, "nginx"), http, "")
}

/// nginx as one process with everything it writes below the host's folder; without `stream` it loads no
/// modules.
pub(super) fn run_nginx(
    host: &Host,
    mut command: Command,
    http: &str,
    stream: &str,
) -> Result<Process> {
    let dir = host.dir()?;
    let config = dir.join("nginx.conf");
    fs::write(&config, configuration(&dir, http, stream))?;
    command.arg("-c").arg(&config).arg("-e").arg(dir.join("error.log"));
    Process::start("nginx", command, &dir.join("nginx.log"))
}

fn configuration(dir: &Path, http: &str, stream: &str) -> String {
    let dir = dir.display();
    let (module, stream) = match stream {
        "" => Default::default(),
        stream => {
            let prefix = program::unpacked().map(|root| root.join("usr/lib/nginx"));
            let modules = prefix.unwrap_or_default().join("modules");
            let load = |name| format!("load_module {}/{name}_module.so; ", modules.display());
            (
                ["ngx_stream", "ndk_http", "ngx_http_lua"].map(load).concat(),
                format!("stream {{\n{stream}}}\n"),
            )
        }
    };
    let folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|kind| format!("{kind}_temp_path {dir}/{kind};"))
        .join(" ");
    format!(
        "{module}daemon off; master_process off; worker_processes 1; pid {dir}/nginx.pid;\n\
         events {{ worker_connections 8192; }}\n\
         http {{ access_log off; keepalive_requests 1000000000; keepalive_timeout 300s; tcp_nodelay on; \
         {folders}\n{http}\n}}\n{stream}"
    )
}
