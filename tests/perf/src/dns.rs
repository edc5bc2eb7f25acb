//! The DNS responder beside Knot with its geoip module: CPU time per query, with a client subnet and a city database.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_test_support::{Cluster, Host, Lab, Process, geoip, process, wait_for};
use futures_util::future::try_join_all;
use serde_json::{Map, Value, json};

use crate::l7::{LOAD_CPU, share_cpu};
use crate::procfs::Usage;
use crate::report::{Bar, Report};
use crate::statistics::median;

const CPU_RATIO_LIMIT: f64 = 0.9;
const NETWORK_COUNT: u32 = 4_096;
const NAME_COUNT: u32 = 100;
const TURN_S: &str = "5";
const LIMIT: Duration = Duration::from_secs(60);
/// The country, coordinates and address of each site.
const SITES: [(&str, f64, f64, &str); 3] = [
    ("DE", 50.1, 8.7, "192.0.2.1"),
    ("US", 39.0, -77.5, "192.0.2.2"),
    ("JP", 35.7, 139.7, "192.0.2.3"),
];
/// The second network of the database, and so in the second site's country, as an EDNS option.
const SUBNET_OPTION: &str = "8:000118000b0001";

pub(crate) async fn run(rounds: u32) -> Result<Report> {
    let lab = Lab::namespaces()?;
    let (database, queries) = (lab.dir().join("city.mmdb"), lab.dir().join("queries"));
    write_database(&database).await?;
    fs::write(
        &queries,
        (0..NAME_COUNT).map(|number| format!("n{number}.g.test A\n")).collect::<String>(),
    )?;
    let mut cluster = Cluster::one_node(&lab).await?;
    let pid = geoip::load(&mut cluster.nodes[0], std::slice::from_ref(&database)).await?;
    let node = cluster.nodes[0].host().clone();
    cluster.apply(&configuration(node.ip())).await?;
    let (client, peer) = (lab.host("client", 31)?, lab.host("knot", 32)?);
    let knot = start_knot(&peer, &database)?;
    let subjects = [("ballast", &node, pid), ("knot", &peer, knot.id())];
    for (name, host, pid) in subjects {
        let responds = wait_for("the right response", LIMIT, async || {
            dig(&client, host).await.is_ok_and(|it| it == SITES[1].3)
        });
        responds.await.context(name)?;
        share_cpu(pid).await?;
    }
    let mut samples: BTreeMap<&str, Vec<BTreeMap<String, f64>>> = BTreeMap::new();
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}");
        let turns = subjects.map(|(_, host, pid)| turn(&client, host, pid, &queries));
        for ((name, ..), figures) in subjects.into_iter().zip(try_join_all(turns).await?) {
            samples.entry(name).or_default().push(figures);
        }
    }
    let mut report = Report::new("dns", rounds);
    for (name, turns) in &samples {
        let medians = turns[0]
            .keys()
            .map(|key| (key.clone(), median(&turns.iter().map(|it| it[key]).collect::<Vec<_>>())));
        report.subjects.insert((*name).to_owned(), medians.collect());
    }
    let ratio = report.compare(
        "CPU per query, ballast / knot",
        &samples,
        "cpu_us_per_query",
        "ballast",
        &["knot"],
    );
    report.bars.push(Bar::at_most(
        "CPU per query / Knot's",
        ratio.context("no rounds")?,
        CPU_RATIO_LIMIT,
    ));
    Ok(report)
}

async fn write_database(path: &Path) -> Result<()> {
    let records = (0..NETWORK_COUNT).map(|number| {
        let (country, latitude, longitude, _) = SITES[number as usize % SITES.len()];
        let location = json!({ "latitude": latitude + f64::from(number % 50) / 100.0, "longitude": longitude });
        let record = json!({ "country": { "iso_code": country, "names": { "en": country } }, "location": location });
        (format!("{}/24", Ipv4Addr::from_bits(11 << 24 | number << 8)), record)
    });
    geoip::write(path, &records.collect::<Map<_, _>>().into()).await
}

/// Each site has the region of its country, as each of Knot's records has.
fn configuration(address: Ipv4Addr) -> Value {
    let named = |spec: &dyn Fn(&str, &str) -> Value| {
        SITES.map(|(name, _, _, address)| json!({ "name": name, "spec": spec(name, address) }))
    };
    let targets = SITES.map(|(name, ..)| json!({ "site": name, "pool": name, "regions": [name] }));
    let names = (0..NAME_COUNT).map(|number| {
        json!({ "name": format!("n{number}"), "spec": { "zone": "g", "domain": format!("n{number}.g.test"), "targets": targets } })
    });
    let servers = json!([{ "host": "ns.other.test" }]);
    json!({
        "regions": named(&|country, _| json!({ "countries": [country] })),
        "pools": named(&|_, address| json!({ "members": [{ "address": address, "port": 443 }] })),
        "global_sites": named(&|_, _| json!({})),
        // The limiter runs, but the load stays below its limit.
        "dns_zones": [{ "name": "g", "spec": { "domain": "g.test", "addresses": [address], "name_servers": servers, "rate_limit_per_s": 1_000_000 } }],
        "global_names": names.collect::<Value>(),
    })
}

fn start_knot(host: &Host, database: &Path) -> Result<Process> {
    let dir = host.dir()?;
    let records: String = SITES
        .iter()
        .map(|(country, _, _, address)| format!("  - geo: \"{country}\"\n    A: {address}\n"))
        .collect();
    fs::write(
        dir.join("geo.conf"),
        (0..NAME_COUNT).map(|number| format!("n{number}.g.test:\n{records}")).collect::<String>(),
    )?;
    fs::write(
        dir.join("g.test.zone"),
        "@ 60 SOA ns.other.test. hostmaster 1 7200 900 1209600 60\n@ 60 NS ns.other.test.\n",
    )?;
    let (path, ip, database) = (dir.display(), host.ip(), database.display());
    let configuration = format!(
        "server:\n  listen: {ip}@53\n  rundir: {path}\n  edns-client-subnet: on\n  udp-workers: 1\n\
         database:\n  storage: {path}\n\
         mod-geoip:\n  - id: geo\n    config-file: {path}/geo.conf\n    ttl: 30\n    mode: geodb\n    geodb-file: {database}\n    \
         geodb-key: [country/iso_code]\n\
         zone:\n  - domain: g.test\n    storage: {path}\n    module: mod-geoip/geo\n"
    );
    fs::write(dir.join("knot.conf"), configuration)?;
    let mut command = host.command("/usr/sbin/knotd");
    command.arg("-c").arg(dir.join("knot.conf"));
    Process::start("knotd", command, &dir.join("knot.log"))
}

async fn dig(client: &Host, server: &Host) -> Result<String> {
    let mut dig = client.command("dig");
    dig.arg(format!("@{}", server.ip())).args([
        "n0.g.test",
        "+short",
        "+subnet=11.0.1.0/24",
        "+tries=1",
    ]);
    Ok(String::from_utf8(process::run(dig, LIMIT).await?.stdout)?.trim().to_owned())
}

async fn turn(
    client: &Host,
    server: &Host,
    pid: u32,
    queries: &Path,
) -> Result<BTreeMap<String, f64>> {
    let mut dnsperf = client.command_with(LOAD_CPU, "dnsperf");
    dnsperf
        .args([
            "-s",
            &server.ip().to_string(),
            "-l",
            TURN_S,
            "-c",
            "8",
            "-q",
            "64",
            "-E",
            SUBNET_OPTION,
            "-d",
        ])
        .arg(queries);
    let before = Usage::of(pid)?;
    let output = String::from_utf8(process::run(dnsperf, LIMIT).await?.stdout)?;
    let cpu_us = Usage::of(pid)?.since(before).cpu_us;
    ensure!(cpu_us > 0.0, "process {pid} is not the one that responds");
    let number = |label: &str| -> Result<f64> {
        let rest = output.split_once(label).with_context(|| format!("no {label} in {output}"))?.1;
        Ok(rest.split_whitespace().next().unwrap_or_default().parse()?)
    };
    let count = number("Queries completed:")?;
    ensure!(number("NOERROR")? == count, "some responses were errors: {output}");
    let figures = [
        ("cpu_us_per_query", cpu_us / count),
        ("queries_per_s", number("Queries per second:")?),
        ("lost", number("Queries lost:")?),
    ];
    Ok(figures.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}
