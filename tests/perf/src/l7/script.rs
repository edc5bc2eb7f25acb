//! The `script` row: the same Lua script for each proxy. It reads three headers and sets one.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Result, ensure};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::{START_LIMIT, program};

/// The headers of each request. `{}` is the number of the client.
pub(super) const HEADERS: [&str; 3] = ["X-Tenant: acme", "X-Zone: eu-1", "X-User: user-{}"];

pub(super) const BALLAST: &str = r#"function on_request()
  local get = request.header
  request.set_header("X-Route", get("x-tenant") .. "/" .. get("x-zone") .. "/" .. get("x-user"))
end"#;

const HAPROXY: &str = r#"core.register_action("route", {"http-req"}, function(txn)
  local f = txn.f
  txn.http:req_set_header("X-Route",
    f:req_fhdr("x-tenant") .. "/" .. f:req_fhdr("x-zone") .. "/" .. f:req_fhdr("x-user"))
end)"#;

/// For nginx's `server` block.
pub(super) const NGINX: &str = r#"rewrite_by_lua_block {
  local var = ngx.var
  ngx.req.set_header("X-Route", var.http_x_tenant .. "/" .. var.http_x_zone .. "/" .. var.http_x_user)
}"#;

/// Writes HAProxy's script, and returns the line for its `global` section.
pub(super) fn haproxy_global(dir: &Path) -> Result<String> {
    let file = dir.join("route.lua");
    fs::write(&file, HAPROXY)?;
    Ok(format!("lua-load-per-thread {}", file.display()))
}

/// The line for nginx's `http` block.
pub(super) fn nginx_http() -> String {
    let root = program::unpacked().unwrap_or_else(|| "/".into());
    format!("lua_package_path \"{};;\";\n", root.join("usr/share/lua/5.1/?.lua").display())
}

/// Checks that the proxy at `address` runs the script, by acting as its `member` for one request.
pub(super) async fn check(address: SocketAddr, member: SocketAddr) -> Result<()> {
    let listener = TcpListener::bind(member).await?;
    let headers = HEADERS.join("\r\n").replace("{}", "7");
    let mut client = TcpStream::connect(address).await?;
    let request = format!("GET / HTTP/1.1\r\nHost: a\r\n{headers}\r\nConnection: close\r\n\r\n");
    client.write_all(request.as_bytes()).await?;
    let (mut stream, _) = tokio::time::timeout(START_LIMIT, listener.accept()).await??;
    let (mut lines, mut head) = (BufReader::new(&mut stream).lines(), Vec::new());
    while let Some(line) = lines.next_line().await?.filter(|line| !line.is_empty()) {
        head.push(line.to_lowercase());
    }
    stream.write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n").await?;
    let has_run = head.iter().any(|line| line == "x-route: acme/eu-1/user-7");
    ensure!(has_run, "the script did not set its header: {head:?}");
    Ok(())
}
