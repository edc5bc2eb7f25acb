//! The service mesh, with real nodes and sidecars.
//!
//! ```text
//!  shop ─► web (2 relays) ─► orders (2 origins)
//!           ├─► stock (gRPC)          intruder: calls all three, and no rule allows it
//!           └─► db (TCP)
//! ```

mod authorization;
mod enrollment;
mod faults;
mod lifecycle;
mod ports;
mod restore;
mod rotation;
mod services;
mod upgrade;

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_test_support::{Cluster, Lab, Origin, Sidecar, process, wait_for};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

const LIMIT: Duration = Duration::from_secs(60);

struct Shop {
    web: Vec<Sidecar>,
    orders: Vec<(Sidecar, Origin)>,
    db: Sidecar,
    _stock: Sidecar,
    cluster: Cluster,
    lab: Lab,
    ports: Ports,
}

#[derive(Clone, Copy)]
struct Ports {
    shop: u16,
    orders: u16,
    stock: u16,
    db: u16,
}

impl Shop {
    async fn start(cluster: Cluster, lab: Lab, certificate_lifetime_s: u32) -> Result<Self> {
        cluster.use_node(0).await?;
        let port = || cluster.nodes[0].host().free_port();
        let ports = Ports { shop: port()?, orders: port()?, stock: port()?, db: port()? };
        cluster.apply(&declaration(ports, port()?, certificate_lifetime_s)).await?;
        let mut orders = Vec::new();
        for (name, last) in [("orders-1", 21), ("orders-2", 22)] {
            let origin = Origin::start(&lab.host(name, last)?).await?;
            orders.push((
                Sidecar::start(&cluster, origin.host(), "orders", Some(origin.http())).await?,
                origin,
            ));
        }
        let db =
            Sidecar::start(&cluster, &lab.host("db-1", 23)?, "db", Some(orders[0].1.tcp())).await?;
        let stock =
            Sidecar::start(&cluster, &lab.host("stock-1", 24)?, "stock", Some(serve_grpc().await?))
                .await?;
        let mut web = Vec::new();
        for (name, last) in [("web-1", 25), ("web-2", 26)] {
            let host = lab.host(name, last)?;
            let app = serve_relay(host.socket(ports.orders)).await?;
            web.push(Sidecar::start(&cluster, &host, "web", Some(app)).await?);
        }
        let shop = Self { web, orders, db, _stock: stock, cluster, lab, ports };
        wait_for_status(&shop.url("/"), &[], "200").await?;
        Ok(shop)
    }

    async fn on_one_node() -> Result<Self> {
        let lab = Lab::loopback()?;
        Self::start(Cluster::one_node(&lab).await?, lab, 3_600).await
    }

    /// Through the virtual server.
    fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.cluster.nodes[0].host().socket(self.ports.shop))
    }

    /// As the application of `caller` reaches orders.
    fn orders_url(&self, caller: &Sidecar, path: &str) -> String {
        format!("http://{}{path}", caller.local(self.ports.orders))
    }

    async fn wait_for_problem(&self, code: &str) -> Result<()> {
        let quoted = format!("\"{code}\"");
        let has_it = |status: &_| json!(status).to_string().contains(&quoted);
        self.cluster.wait_for_status(code, LIMIT, has_it).await.map(drop)
    }
}

fn declaration(ports: Ports, mesh_port: u16, certificate_lifetime_s: u32) -> Value {
    let named = |name: &str, spec: Value| json!({ "name": name, "spec": spec });
    let calls = [("orders", ports.orders), ("stock", ports.stock), ("db", ports.db)];
    let calls = calls.map(|(service, port)| json!({ "service": service, "port": port }));
    let mesh = json!({ "trust_domain": "shop.test", "port": mesh_port, "certificate_lifetime_s": certificate_lifetime_s });
    let orders_rules = json!([{ "from": ["web"], "methods": ["GET"] }, { "from": ["web"], "path_prefixes": ["/echo"] }]);
    json!({
        "meshes": [named("main", mesh)],
        "pools": [
            named("web", json!({})),
            named("orders", json!({})),
            named("stock", json!({ "protocol": "http2" })),
            named("db", json!({})),
        ],
        "mesh_services": [
            named("web", json!({ "pools": ["web"], "allow": [{ "from": ["ingress"] }], "calls": calls })),
            named("orders", json!({ "pools": ["orders"], "allow": orders_rules })),
            named("stock", json!({ "pools": ["stock"], "allow": [{ "from": ["web"], "path_prefixes": ["/shop.Stock/Get"] }] })),
            named("db", json!({ "protocol": "tcp", "pools": ["db"], "allow": [{ "from": ["web"] }] })),
            named("intruder", json!({ "calls": calls })),
        ],
        "virtual_servers": [
            named("shop", json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [ports.shop], "pool": "web" })),
        ],
    })
}

/// An application that passes each connection on to `next`.
async fn serve_relay(next: SocketAddr) -> Result<SocketAddr> {
    serve(move |mut stream| async move {
        let mut onward = TcpStream::connect(next).await?;
        onward.set_nodelay(true)?;
        Ok(copy_bidirectional(&mut stream, &mut onward).await.map(drop)?)
    })
    .await
}

/// A gRPC server that echoes the request's messages and trailers.
async fn serve_grpc() -> Result<SocketAddr> {
    serve(async |stream| {
        let echo = service_fn(async |request: Request<Incoming>| {
            Response::builder().header("content-type", "application/grpc").body(request.into_body())
        });
        Ok(http2::Builder::new(TokioExecutor::new())
            .serve_connection(TokioIo::new(stream), echo)
            .await?)
    })
    .await
}

async fn serve<F>(handle: impl Fn(TcpStream) -> F + Send + 'static) -> Result<SocketAddr>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(handle(stream));
        }
    });
    Ok(address)
}

/// The response with its head. It is empty if there is none.
async fn curl(url: &str, options: &[&str]) -> Result<String> {
    let mut command = Command::new("curl");
    command
        .args(["--silent", "--include", "--path-as-is", "--max-time", "20"])
        .args(options)
        .arg(url);
    Ok(String::from_utf8_lossy(&process::try_run(command, LIMIT).await?.stdout).into_owned())
}

async fn status_of(url: &str, options: &[&str]) -> Result<String> {
    Ok(curl(url, options).await?.split(' ').nth(1).unwrap_or_default().to_owned())
}

async fn wait_for_status(url: &str, options: &[&str], status: &str) -> Result<()> {
    wait_for(&format!("status {status} from {url}"), LIMIT, async || {
        status_of(url, options).await.is_ok_and(|it| it == status)
    })
    .await
}

/// A connection to db, after its greeting.
async fn connect_to_db(address: SocketAddr) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(address).await?;
    let mut greeting = [0; "orders-1\n".len()];
    tokio::time::timeout(LIMIT, stream.read_exact(&mut greeting)).await?.context("no greeting")?;
    Ok(stream)
}

async fn wait_for_close(mut stream: TcpStream) -> Result<()> {
    let _reset = tokio::time::timeout(LIMIT, stream.read_to_end(&mut Vec::new()))
        .await
        .context("the connection is still open")?;
    Ok(())
}
