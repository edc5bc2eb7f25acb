//! `bench waf`: the CPU time that CRS adds to a request, beside nginx with libmodsecurity.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_model::NodeRole;
use ballast_test_support::{Cluster, Lab, NodeOptions, Process, crs};
use ballast_waf::RuleSet;
use ballast_waf::samples::Random;
use serde_json::json;

use super::origin::{self, Origin};
use super::{Metrics, PROXY_CPU, listening, medians, program, wrk};
use crate::procfs::Usage;
use crate::report::{Bar, Report};

const ADDED: &str = "added_cpu_us";
const FORM: &str = "application/x-www-form-urlencoded";
const PEER_LIMIT: f64 = 0.05;
const GROWTH_LIMIT: f64 = 12.0;
/// So many different bodies are sent in turn, so that the automata do not just replay one input.
const VARIANT_COUNT: usize = 32;

/// Sends the lines of the file `BODIES` in turn, with a browser's headers.
const SCRIPT: &str = r#"
local requests, turn = {}, 0
function init()
  for body in io.lines("BODIES") do
    local headers = {Host = "shop.example.com", Accept = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8",
      ["User-Agent"] = "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
      ["Accept-Language"] = "en-US,en;q=0.5", ["Accept-Encoding"] = "gzip, deflate, br",
      Referer = "https://shop.example.com/products", Cookie = "session=9f86d081884c7d659a2feaa0; theme=dark"}
    if "TYPE" == "" then
      table.insert(requests, wrk.format("GET", "/?" .. body, headers))
    else
      headers["Content-Type"] = "TYPE"
      table.insert(requests, wrk.format("POST", "/", headers, body))
    end
  end
end
function request() turn = turn % #requests + 1 return requests[turn] end
"#;

/// A proxy's listeners: without the WAF, blocking, and only detecting.
struct Proxy {
    name: &'static str,
    pid: u32,
    addresses: Vec<SocketAddr>,
}

pub(crate) async fn run(rounds: u32) -> Result<Report> {
    let (lab, files) = (Lab::loopback()?, crs::files()?);
    let set = RuleSet::compile(files.iter().map(|(path, text)| (&path[..], &text[..])))?;
    let origin = Origin::start(&lab).await?;
    let (_cluster, ballast) = start_ballast(&lab, &origin, &files).await?;
    let (_process, nginx) = start_nginx(&lab, &origin, &set).await?;
    let mut report = Report::new("waf", rounds);
    report.versions = set.signatures().to_vec();
    write_script(&lab, "", |_| "q=%3Cscript%3E".into())?;
    for proxy in [&ballast, &nginx] {
        let outcome = wrk::scripted(&lab, proxy.addresses[1]).await?;
        ensure!(
            outcome.requests > 0 && outcome.failures >= outcome.requests,
            "{} does not block",
            proxy.name
        );
    }
    for (name, content_type) in [("get", ""), ("form", FORM), ("json", "application/json")] {
        write_script(&lab, content_type, |random| benign(name, random))?;
        let mut samples = BTreeMap::<_, Vec<_>>::new();
        for proxy in [&ballast, &nginx].repeat(rounds as usize) {
            samples.entry(proxy.name).or_default().push(measure(&lab, proxy, 1).await?);
        }
        report.add_row(row(name, &samples, ["ballast", "nginx"], PEER_LIMIT)?);
    }
    for name in ["prose", "random"] {
        let mut samples = BTreeMap::<_, Vec<_>>::new();
        for (size, bytes) in [("10 kB", 10_000), ("100 kB", 100_000)].repeat(rounds as usize) {
            write_script(&lab, FORM, |random| match name {
                "prose" => format!("text={}", &words(random, bytes / 3, "+")[..bytes]),
                _ => ["text=".into()]
                    .into_iter()
                    .chain((0..bytes / 3).map(|_| format!("%{:02x}", random.below(256))))
                    .collect(),
            })?;
            samples.entry(size).or_default().push(measure(&lab, &ballast, 2).await?);
        }
        report.add_row(row(name, &samples, ["100 kB", "10 kB"], GROWTH_LIMIT)?);
    }
    Ok(report)
}

fn row(
    name: &str,
    samples: &BTreeMap<&str, Vec<Metrics>>,
    [own, other]: [&str; 2],
    limit: f64,
) -> Result<Report> {
    let mut row = Report::new(name, samples[own].len() as u32);
    row.subjects =
        samples.iter().map(|(name, turns)| ((*name).to_owned(), medians(turns))).collect();
    let ratio = row.compare("ratio", samples, ADDED, own, &[other]).context("no rounds")?;
    row.bars.push(Bar::at_most(&format!("added CPU time, {own} / {other}"), ratio, limit));
    Ok(row)
}

async fn measure(lab: &Lab, proxy: &Proxy, listener: usize) -> Result<Metrics> {
    let cost_us = async |address| {
        let before = Usage::of(proxy.pid)?;
        let outcome = wrk::scripted(lab, address).await?;
        ensure!(outcome.requests > 0 && outcome.failures == 0, "requests to {} failed", proxy.name);
        Ok(Usage::of(proxy.pid)?.since(before).cpu_us / outcome.requests as f64)
    };
    let (plain_us, waf_us) =
        (cost_us(proxy.addresses[0]).await?, cost_us(proxy.addresses[listener]).await?);
    eprintln!("{}: {plain_us:.1} µs per request, {waf_us:.1} with the WAF", proxy.name);
    Ok([("plain_cpu_us".into(), plain_us), (ADDED.into(), waf_us - plain_us)].into())
}

fn write_script(lab: &Lab, content_type: &str, body: impl Fn(&mut Random) -> String) -> Result<()> {
    let (file, random) = (lab.dir().join("bodies"), &mut Random(1));
    fs::write(&file, (0..VARIANT_COUNT).map(|_| body(random) + "\n").collect::<String>())?;
    let script =
        SCRIPT.replace("TYPE", content_type).replace("BODIES", &file.display().to_string());
    Ok(fs::write(lab.dir().join("requests.lua"), script)?)
}

fn words(random: &mut Random, count: usize, separator: &str) -> String {
    let all = [
        "Please",
        "leave",
        "the",
        "blue",
        "parcel",
        "with",
        "our",
        "neighbor,",
        "running",
        "shoes",
        "today.",
    ];
    (0..count).map(|_| *random.pick(&all)).collect::<Vec<_>>().join(separator)
}

fn benign(name: &str, random: &mut Random) -> String {
    let number = random.below(100_000);
    match name {
        "get" => format!("q={}&page={number}&sort=price_asc", words(random, 3, "+")),
        "form" => format!(
            "name=Ada+Example&email=ada{number}%40example.com&street=12+Main+Street&zip={number}&country=DE&note={}",
            words(random, 20, "+")
        ),
        _ => {
            let item = |index| json!({"sku": format!("AB-{}", number + index), "name": words(random, 3, " "), "price": 19.5});
            json!({"items": (0..20).map(item).collect::<Vec<_>>()}).to_string()
        }
    }
}

async fn start_ballast(
    lab: &Lab,
    origin: &Origin,
    files: &BTreeMap<String, String>,
) -> Result<(Cluster, Proxy)> {
    let options = NodeOptions {
        workers: 1,
        wrapper: PROXY_CPU.to_vec(),
        ..NodeOptions::new(NodeRole::Traffic)
    };
    let cluster = Cluster::form(lab, &[("a", options)], |_| ()).await?;
    let (node, mut addresses, mut servers) = (&cluster.nodes[0], Vec::new(), Vec::new());
    for mode in ["plain", "block", "detect"] {
        let address = node.host().socket(node.host().free_port()?);
        let filters = if mode == "plain" {
            json!({})
        } else {
            json!({"waf": {"rule_set": "crs", "mode": mode}})
        };
        servers.push(json!({"name": mode, "spec": {"protocol": "http", "addresses": [address.ip()],
            "ports": [address.port()], "pool": "web", "http": {"filters": filters, "access_log": {"enabled": false}}}}));
        addresses.push(address);
    }
    let member = json!({"address": origin.address.ip(), "port": origin.address.port()});
    let declaration = json!({"waf_rule_sets": [{"name": "crs", "spec": {"files": files}}],
        "pools": [{"name": "web", "spec": {"members": [member]}}], "virtual_servers": servers});
    cluster.apply(&declaration).await?;
    let pid = node.pid().context("the node has exited")?;
    Ok((cluster, Proxy { name: "ballast", pid, addresses }))
}

async fn start_nginx(lab: &Lab, origin: &Origin, set: &RuleSet) -> Result<(Process, Proxy)> {
    let host = lab.host("nginx", 42)?;
    let (rules, addresses) = (
        host.dir()?.join("rules.conf"),
        vec![host.socket(host.free_port()?), host.socket(host.free_port()?)],
    );
    let setup = "SecRuleEngine On\nSecRequestBodyAccess On\nSecResponseBodyAccess Off\nSecAuditEngine Off\n\
        SecRule REQUEST_HEADERS:Content-Type \"^application/json\" \"id:1,phase:1,nolog,ctl:requestBodyProcessor=JSON\"\n";
    fs::write(&rules, format!("{setup}Include /{}\n", set.load_order().join("\nInclude /")))?;
    let location = "location / { proxy_pass http://origin; proxy_http_version 1.1; proxy_set_header Connection \"\"; }";
    let http = format!(
        "upstream origin {{ server {}; keepalive 16; }}\nserver {{ listen {}; {location} }}\n\
         server {{ listen {}; modsecurity on; modsecurity_rules_file {}; {location} }}",
        origin.address,
        addresses[0],
        addresses[1],
        rules.display()
    );
    let module = program::unpacked()
        .unwrap_or_else(|| "/".into())
        .join("usr/lib/nginx/modules/ngx_http_modsecurity_module.so");
    ensure!(module.is_file(), "install the package libnginx-mod-http-modsecurity");
    let mut command = program::command(&host, PROXY_CPU, "nginx")?;
    command.args(["-g", &format!("load_module {};", module.display())]);
    let process = origin::run_nginx(&host, command, &http, "")?;
    listening(addresses[1]).await?;
    let pid = process.id();
    Ok((process, Proxy { name: "nginx", pid, addresses }))
}
