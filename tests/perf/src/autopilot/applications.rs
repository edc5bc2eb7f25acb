//! Real applications under gunicorn. Their members share the machine's CPUs, which the twin does not model.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_test_support::postgres::Postgres;
use ballast_test_support::queueing::Generator;
use ballast_test_support::{Process, wait_for};

use super::{Bed, Server, pause};

const LIMIT: Duration = Duration::from_secs(60);
/// Three members, and two to add.
const SERVER_COUNT: usize = 5;
/// The CPUs that the recorded traffic keeps busy.
const CPU_LOAD: f64 = 0.9;
const TABLE: &str = "CREATE TABLE orders AS SELECT id, id % 500 AS customer, random() AS amount FROM generate_series(1, 200000) id; \
                     ALTER TABLE orders ADD PRIMARY KEY (id); ANALYZE orders;";

/// Members with one sync worker each, and the rate to send.
pub(super) async fn cpu_bound(bed: &Bed) -> Result<(Vec<Server>, f64)> {
    start(bed, &["application:compute"], "").await
}

/// Members with two threads each, which share one database.
pub(super) async fn on_postgresql(bed: &Bed) -> Result<(Postgres, (Vec<Server>, f64))> {
    let database = Postgres::start(&bed.host, TABLE).await?;
    let target = database.connection_string();
    Ok((database, start(bed, &["--threads=2", "application:query"], &target).await?))
}

async fn start(bed: &Bed, arguments: &[&str], database: &str) -> Result<(Vec<Server>, f64)> {
    fs::write(bed.lab.dir().join("application.py"), include_str!("application.py"))?;
    let mut servers = Vec::new();
    for _ in 0..SERVER_COUNT {
        let address = bed.host.socket(bed.host.free_port()?);
        // The short timeout makes its worker notice soon when it is killed.
        let mut command = bed.host.command("gunicorn");
        command
            .current_dir(bed.lab.dir())
            .env("DATABASE", database)
            .arg(format!("--bind={address}"))
            .args(["--timeout=4", "--keep-alive=60"])
            .args(arguments);
        let process = Process::start("gunicorn", command, &bed.lab.dir().join("gunicorn.log"))
            .context("gunicorn (Debian package gunicorn)")?;
        wait_for("gunicorn to listen", LIMIT, async || TcpStream::connect(address).is_ok()).await?;
        servers.push(Server { address, process });
    }
    let rate_per_s = CPU_LOAD * 1e3 / service_ms(servers[0].address).await?;
    Ok((servers, rate_per_s))
}

/// Roughly the mean service time on this machine.
async fn service_ms(address: SocketAddr) -> Result<f64> {
    let load = Generator::start(address, 20.0, false, 1);
    pause(Duration::from_secs(3)).await;
    load.take();
    pause(Duration::from_secs(5)).await;
    let results = load.take();
    ensure!(results.count() > 0 && results.error_percent() == 0.0, "the application fails");
    Ok(1.2 * results.percentile_ms(50.0))
}
