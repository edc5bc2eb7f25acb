//! `adaptive` beside HAProxy's `leastconn` and `random(2)`. Each has its own members, and all get the same arrivals at
//! the same time, so that noise on the machine affects all alike.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_test_support::queueing::{Behavior, Generator};
use ballast_test_support::{Process, wait_for};
use serde_json::json;

use super::{Bed, Server, members, pause};
use crate::report::{Bar, Report};
use crate::statistics::median;

const OWN: &str = "adaptive";
const PEERS: [&str; 2] = ["leastconn", "random(2)"];
const WORKER_COUNT: usize = 4;
const SERVICE_MS: f64 = 30.0;
const UTILIZATION: f64 = 0.7;
/// Opens connections. The noisy neighbor starts after it, so the time to learn about that counts.
const WARM_UP: Duration = Duration::from_secs(2);

struct Scenario {
    name: &'static str,
    /// Changes the members, of which there are eight.
    prepare: fn(&mut [Behavior]),
    /// Whether the first member runs at a fifth of its speed during the middle two thirds of the measurement.
    has_neighbor: bool,
    figure: &'static str,
    limit: f64,
}

const EXCESS: &str = "p99_above_service_ms";
const SCENARIOS: [Scenario; 4] = [
    Scenario { name: "equal", prepare: |_| (), has_neighbor: false, figure: "p99_ms", limit: 1.1 },
    Scenario {
        name: "unequal",
        prepare: |members| members[4..].iter_mut().for_each(|it| it.service_ms /= 0.4),
        has_neighbor: false,
        figure: EXCESS,
        limit: 0.7,
    },
    Scenario {
        name: "noisy-neighbor",
        prepare: |_| (),
        has_neighbor: true,
        figure: EXCESS,
        limit: 0.7,
    },
    Scenario {
        name: "fails-fast",
        prepare: |members| members[0].failure_percent = 90.0,
        has_neighbor: false,
        figure: "error_percent",
        limit: 0.05,
    },
];

pub(super) async fn run(bed: &Bed, rounds: u32) -> Result<Vec<Report>> {
    let mut rows = Vec::new();
    for scenario in &SCENARIOS {
        let mut samples: BTreeMap<&str, Vec<BTreeMap<String, f64>>> = BTreeMap::new();
        for round in 1..=rounds {
            eprintln!("{}: round {round} of {rounds}", scenario.name);
            for (subject, figures) in one_round(bed, scenario, round).await? {
                samples.entry(subject).or_default().push(figures);
            }
        }
        let mut report = Report::new(scenario.name, rounds);
        for (name, turns) in &samples {
            let medians = turns[0].keys().map(|key| {
                (key.clone(), median(&turns.iter().map(|it| it[key]).collect::<Vec<_>>()))
            });
            report.subjects.insert((*name).to_owned(), medians.collect());
        }
        let name = format!("{} / the better peer's", scenario.figure);
        let ratio =
            report.compare(&name, &samples, scenario.figure, OWN, &PEERS).context("no rounds")?;
        report.bars.push(Bar::at_most(&name, ratio, scenario.limit));
        rows.push(report);
    }
    Ok(rows)
}

async fn one_round(
    bed: &Bed,
    scenario: &Scenario,
    round: u32,
) -> Result<Vec<(&'static str, BTreeMap<String, f64>)>> {
    let healthy = Behavior::new(WORKER_COUNT, SERVICE_MS);
    let mut behaviors = vec![healthy.clone(); 8];
    (scenario.prepare)(&mut behaviors);
    let rate_per_s = UTILIZATION
        * behaviors.iter().map(|it| it.workers as f64 * 1e3 / it.service_ms).sum::<f64>();
    let (mut subjects, mut peers) = (Vec::new(), Vec::new());
    for name in [OWN, PEERS[0], PEERS[1]] {
        let mut servers = Vec::new();
        for behavior in &behaviors {
            servers.push(bed.origin(behavior).await?);
        }
        let address = if name == OWN {
            bed.serve(
                &format!("{}-{round}", scenario.name),
                &json!({ "algorithm": OWN, "members": members(&servers) }),
            )
            .await?
        } else {
            let address = bed.host.socket(bed.host.free_port()?);
            peers.push(haproxy(bed, name, address, &servers).await?);
            address
        };
        subjects.push((name, address, servers));
    }
    let loads: Vec<_> =
        subjects.iter().map(|it| Generator::start(it.1, rate_per_s, true, round.into())).collect();
    pause(WARM_UP).await;
    loads.iter().for_each(|load| drop(load.take()));
    for (sixths, service_ms) in [(1, 5.0 * SERVICE_MS), (4, SERVICE_MS), (1, SERVICE_MS)] {
        pause(bed.period * sixths / 6).await;
        for (_, _, servers) in subjects.iter().filter(|_| scenario.has_neighbor) {
            let mut stream = TcpStream::connect(servers[0].address)?;
            write!(stream, "GET /set/{service_ms} HTTP/1.1\r\n\r\n")?;
            stream.read_exact(&mut [0; 12])?;
        }
    }
    let figures = subjects.iter().zip(&loads).map(|((name, ..), load)| {
        let results = load.take();
        let figures = [
            ("p50_ms", results.percentile_ms(50.0)),
            ("p99_ms", results.percentile_ms(99.0)),
            (EXCESS, results.percentile_ms(99.0) - healthy.p99_ms()),
            ("error_percent", results.error_percent()),
        ];
        (*name, figures.map(|(name, value)| (name.to_owned(), value)).into())
    });
    Ok(figures.collect())
}

async fn haproxy(
    bed: &Bed,
    algorithm: &str,
    address: SocketAddr,
    servers: &[Server],
) -> Result<Process> {
    let lines: String = servers
        .iter()
        .enumerate()
        .map(|(index, it)| format!("  server m{index} {}\n", it.address))
        .collect();
    let path = bed.lab.dir().join(format!("haproxy-{}.cfg", address.port()));
    let text = format!(
        "global\n  nbthread 1\n  maxconn 4096\ndefaults\n  mode http\n  timeout connect 3s\n  timeout client 60s\n  \
         timeout server 60s\n  http-reuse always\nlisten pool\n  bind {address}\n  balance {algorithm}\n{lines}"
    );
    fs::write(&path, text)?;
    let mut command = bed.host.command("haproxy");
    command.arg("-db").arg("-f").arg(&path);
    let process = Process::start("haproxy", command, &path.with_extension("log"))
        .context("haproxy (Debian package haproxy)")?;
    wait_for("HAProxy to listen", Duration::from_secs(10), async || {
        TcpStream::connect(address).is_ok()
    })
    .await?;
    Ok(process)
}
