//! Two clusters respond to DNS queries for one zone, as dig and Unbound see it.

use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::gslb::{ChoiceReason, DnsExplainRequest, GslbSummary, SiteLink, TargetState};
use ballast_model::{GlobalSiteSpec, NodeRole};
use ballast_test_support::{
    Cluster, Host, Lab, Load, LoadOptions, NodeOptions, Origin, Process, Segment, geoip, process,
    wait_for,
};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT};
use serde_json::{Value, json};

const SITES: [&str; 2] = ["fra", "iad"];

struct Sites {
    clusters: Vec<Cluster>,
    origins: Vec<Origin>,
    client: Host,
    lab: Lab,
}

impl Sites {
    /// Each site is one node, which serves its origin on port 80.
    async fn start() -> Result<Self> {
        let lab = Lab::namespaces()?;
        let (mut clusters, mut origins) = (Vec::new(), Vec::new());
        for (site, last) in SITES.into_iter().zip([10, 15]) {
            let plan = [(site, NodeOptions::new(NodeRole::Traffic))];
            let cluster =
                Cluster::form_at(&lab, (&format!("operator-{site}"), last), &plan, |_| ()).await?;
            let origin = Origin::start(&lab.host(&format!("origin-{site}"), last + 10)?).await?;
            let members = json!([{ "address": origin.http().ip(), "port": origin.http().port() }]);
            cluster.apply(&json!({
                "monitors": [{ "name": "tcp", "spec": { "type": "tcp", "interval_ms": 1_000, "timeout_ms": 1_000, "rise": 1, "fall": 2 } }],
                "pools": [{ "name": "app", "spec": { "members": members, "monitors": ["tcp"] } }],
                "virtual_servers": [{ "name": "shop", "spec": { "protocol": "http", "addresses": ["0.0.0.0"], "ports": [80], "pool": "app" } }],
            })).await?;
            clusters.push(cluster);
            origins.push(origin);
        }
        Ok(Self { clusters, origins, client: lab.host("client", 31)?, lab })
    }

    fn host(&self, site: usize) -> &Host {
        self.clusters[site].nodes[0].host()
    }

    fn site(&self, site: usize) -> Value {
        let (latitude, longitude) = [(50.1, 8.7), (39.0, -77.5)][site];
        json!({ "name": SITES[site], "spec": {
            "ca_fingerprints": [self.clusters[site].identity.ca_fingerprint_sha256], "hosts": [self.host(site).ip()],
            "location": { "latitude": latitude, "longitude": longitude },
        } })
    }

    /// The same configuration serves both sites. `names` are the methods of the global names, by their first label.
    async fn configure(&self, names: &[(&str, &str)]) -> Result<()> {
        let addresses = [0, 1].map(|site| self.host(site).ip());
        let pools = [0, 1].map(|site| json!({ "name": SITES[site], "spec": { "members": [{ "address": addresses[site], "port": 80 }], "monitors": ["tcp"] } }));
        let targets =
            SITES.map(|site| json!({ "site": site, "pool": site, "virtual_server": "shop" }));
        let names = names.iter().map(|(name, method)| {
            json!({ "name": name, "spec": { "zone": "g", "domain": format!("{name}.shop.g.test"), "method": method, "targets": targets, "ttl_s": 1 } })
        });
        let zone = json!({ "domain": "g.test", "addresses": addresses, "name_servers": [{ "host": "ns.g.test", "addresses": addresses }] });
        let configuration = json!({
            "pools": pools, "global_sites": [self.site(0), self.site(1)], "dns_zones": [{ "name": "g", "spec": zone }],
            "global_names": names.collect::<Value>(),
        });
        for cluster in &self.clusters {
            cluster.apply(&configuration).await?;
        }
        for site in [0, 1] {
            self.wait_for(site, "both sites to be up", |it| {
                it.sites.iter().all(|it| it.reporting_count == 1)
                    && it
                        .names
                        .iter()
                        .flat_map(|it| &it.targets)
                        .all(|it| it.state == TargetState::Up)
            })
            .await?;
        }
        Ok(())
    }

    async fn wait_for(
        &self,
        site: usize,
        what: &str,
        wanted: impl Fn(&GslbSummary) -> bool,
    ) -> Result<()> {
        self.clusters[site]
            .wait_for_status(what, RETURN_LIMIT, |it| {
                !GslbSummary::of(it).sites.is_empty() && wanted(&GslbSummary::of(it))
            })
            .await
            .map(drop)
    }

    async fn dig(&self, server: &Host, query: &str) -> Result<String> {
        let mut dig = self.client.command("dig");
        dig.arg(format!("@{}", server.ip())).args(query.split(' ')).args(["+tries=1", "+time=5"]);
        let output =
            process::run(dig, LIMIT).await.context("dig (Debian package bind9-dnsutils)")?;
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Waits until `server` names `site`.
    async fn expect(&self, server: &Host, query: &str, site: usize) -> Result<()> {
        let mut last = String::new();
        let waited = wait_for("the right site", RETURN_LIMIT, async || {
            last = self
                .dig(server, &format!("{query} +short"))
                .await
                .unwrap_or_else(|error| format!("{error:#}"));
            last.trim() == self.host(site).ip().to_string()
        })
        .await;
        waited.with_context(|| {
            format!("{} responds to {query} with {last:?}, not {}", server.name(), SITES[site])
        })
    }

    /// Starts a resolver to which the zone is delegated. It minimizes query names, and passes client subnets on.
    fn unbound(&self) -> Result<(Host, Process)> {
        let host = self.lab.host("resolver", 32)?;
        let (dir, [first, second]) = (host.dir()?, [0, 1].map(|site| self.host(site).ip()));
        let configuration = format!(
            "server:\n interface: 0.0.0.0\n access-control: 0.0.0.0/0 allow\n username: \"\"\n chroot: \"\"\n pidfile: \"\"\n \
             use-syslog: no\n module-config: \"subnetcache iterator\"\n send-client-subnet: 0.0.0.0/0\n local-zone: test. nodefault\n \
             qname-minimisation-strict: yes\n use-caps-for-id: yes\nstub-zone:\n name: g.test\n stub-addr: {first}\n stub-addr: {second}\n"
        );
        std::fs::write(dir.join("unbound.conf"), configuration)?;
        ensure!(
            std::fs::exists("/usr/sbin/unbound")?,
            "unbound is missing (Debian package unbound)"
        );
        let mut command = host.command("/usr/sbin/unbound");
        command.args(["-d", "-c"]).arg(dir.join("unbound.conf"));
        Ok((host, Process::start("unbound", command, &dir.join("unbound.log"))?))
    }

    async fn patch_site(&self, at: usize, site: &str, spec: Value) -> Result<()> {
        let (patch, options) = (json!({ "spec": spec }), WriteOptions::new());
        Ok(self.clusters[at]
            .client()
            .patch::<GlobalSiteSpec>(site, &patch, &options)
            .await
            .map(drop)?)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resolvers_are_sent_to_a_site_that_serves() -> Result<()> {
    const WWW: &str = "www.shop.g.test";
    let mut sites = Sites::start().await?;
    sites.clusters[0].apply(&json!({ "global_sites": [sites.site(0)] })).await?;
    sites.clusters[1].apply(&json!({ "global_sites": [sites.site(0)] })).await?;
    sites
        .wait_for(1, "a stranger to be refused", |it| {
            it.sites[0].error.as_ref().is_some_and(|it| it.contains("does not trust this cluster"))
        })
        .await?;
    sites.configure(&[("www", "failover")]).await?;
    let (resolver, _unbound) = sites.unbound()?;
    sites.expect(&resolver, WWW, 0).await?;
    sites.expect(sites.host(1), "www.shop.g.test +tcp", 0).await?;
    for (query, expected) in [
        ("nothing.g.test", "NXDOMAIN"),
        ("www.shop.g.test AAAA", "NOERROR"),
        ("g.test SOA", "hostmaster.g.test."),
    ] {
        let response = sites.dig(&resolver, query).await?;
        ensure!(response.contains(expected), "{response}");
    }

    sites.clusters[0].use_node(0).await?;
    sites.clusters[0].ctl().run(["gslb", "drain", "fra"]).await?;
    sites.expect(sites.host(1), WWW, 1).await.context("a drain at home reaches the other site")?;
    sites.clusters[0].ctl().run(["gslb", "enable", "fra"]).await?;
    sites.expect(&resolver, WWW, 0).await?;

    sites.lab.partition(Segment::Clients, &[sites.host(0)], &[sites.host(1)])?;
    for site in [0, 1] {
        sites
            .wait_for(site, "the partition", |it| it.sites[1 - site].link == SiteLink::Unreachable)
            .await?;
        sites
            .expect(sites.host(site), WWW, site)
            .await
            .context("each site of a partition serves")?;
    }
    sites.clusters[1].nodes[0].upgrade(RETURN_LIMIT).await?;
    assert_eq!(
        sites.dig(sites.host(1), "www.shop.g.test +short").await?.trim(),
        sites.host(1).ip().to_string(),
        "an unreachable site stays out across a reload"
    );
    sites.lab.heal()?;
    sites.expect(sites.host(1), WWW, 0).await?;

    sites.clusters[0].nodes[0].upgrade(RETURN_LIMIT).await?;
    assert_eq!(
        sites.dig(sites.host(0), "www.shop.g.test +short").await?.trim(),
        sites.host(0).ip().to_string()
    );

    // The node still accepts connections, so only its report tells.
    sites.origins[0].kill()?;
    sites
        .wait_for(1, "the report", |it| it.names[0].targets[0].state == TargetState::ReportedDown)
        .await?;
    sites.expect(&resolver, WWW, 1).await?;
    sites.origins[1].kill()?;
    sites.clusters[1]
        .wait_for_status("an outage", RETURN_LIMIT, |it| {
            it.diagnostics.iter().any(|it| it.code == "global_name_down")
        })
        .await?;
    assert_eq!(
        sites.dig(sites.host(1), "www.shop.g.test +short").await?.lines().count(),
        2,
        "all sites, and never NXDOMAIN"
    );
    for origin in &mut sites.origins {
        origin.resume().await?;
    }
    sites.expect(sites.host(1), WWW, 0).await?;

    sites.clusters[0].nodes[0].power_off()?;
    sites.expect(&resolver, WWW, 1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sites_are_selected_by_distance_region_load_and_measured_latency() -> Result<()> {
    let mut sites = Sites::start().await?;
    let region = |name: &str, spec: Value| json!({ "regions": [{ "name": name, "spec": spec }] });
    let refusal =
        sites.clusters[0].apply(&region("france", json!({ "countries": ["fr"] }))).await.err();
    ensure!(format!("{refusal:?}").contains("geoip.databases"), "{refusal:?}");
    let place = |country: &str, latitude: f64, longitude: f64| json!({ "country": { "iso_code": country, "names": { "en": "x" } }, "location": { "latitude": latitude, "longitude": longitude } });
    let databases = ["city", "asn"].map(|name| sites.lab.dir().join(format!("{name}.mmdb")));
    let places = json!({ "198.51.100.0/24": place("FR", 48.9, 2.4), "203.0.113.0/24": place("CA", 43.7, -79.4), "2001:db8::/32": place("CA", 43.7, -79.4) });
    geoip::write(&databases[0], &places).await?;
    geoip::write(
        &databases[1],
        &json!({ format!("{}/32", sites.client.ip()): { "autonomous_system_number": 64_496 } }),
    )
    .await?;
    for cluster in &mut sites.clusters {
        geoip::load(&mut cluster.nodes[0], &databases).await?;
    }
    sites.configure(&[("fast", "latency"), ("near", "distance"), ("www", "failover")]).await?;
    let ((resolver, _unbound), first) = (sites.unbound()?, &sites.clusters[0]);
    sites.expect(&resolver, "near.shop.g.test +subnet=198.51.100.0/24", 0).await?;
    sites.expect(&resolver, "near.shop.g.test +subnet=203.0.113.0/24", 1).await?;
    sites.expect(sites.host(0), "near.shop.g.test +subnet=2001:db8::/48", 1).await?;
    let explain = async |name: &str, source: IpAddr| {
        first.client().explain_dns(name, &DnsExplainRequest { source, ipv6: false }).await
    };
    let explanation = explain("near", "203.0.113.9".parse()?).await?;
    assert_eq!(
        (explanation.site.as_deref(), explanation.reason),
        (Some("iad"), ChoiceReason::Distance)
    );
    ensure!(
        explanation.targets[1].distance_km.is_some_and(|km| km.abs_diff(546) < 5),
        "Toronto to Ashburn: {explanation:?}"
    );

    first.apply(&region("france", json!({ "countries": ["fr"] }))).await?;
    let targets = json!([{ "site": "fra", "pool": "fra" }, { "site": "iad", "pool": "iad", "regions": ["france"] }]);
    first.apply(&json!({ "global_names": [{ "name": "fr", "spec": { "zone": "g", "domain": "fr.g.test", "targets": targets } }] })).await?;
    sites.expect(sites.host(0), "fr.g.test +subnet=198.51.100.0/24", 1).await?;
    sites.expect(sites.host(0), "fr.g.test +subnet=203.0.113.0/24", 0).await?;

    let options = LoadOptions {
        connections: 8,
        rate: Some(40.0),
        ..LoadOptions::new(format!("http://{}/", sites.host(0).ip()))
    };
    let mut load = Load::start(&sites.client, &options).await?;
    load.wait_for_requests(16).await?;
    sites.patch_site(1, "fra", json!({ "connection_capacity": 8 })).await?;
    sites.expect(sites.host(1), "www.shop.g.test", 1).await.context("a full site spills over")?;
    ensure!(load.stop().await?.failed_count() == 0);
    sites.expect(sites.host(1), "www.shop.g.test", 0).await?;
    wait_for("round-trip times to both sites", RETURN_LIMIT, async || {
        let explanation = explain("fast", sites.client.ip().into()).await;
        explanation.is_ok_and(|it| {
            it.reason == ChoiceReason::Latency && it.targets.iter().all(|it| it.rtt_us.is_some())
        })
    })
    .await?;

    let mut denial = region("hoster", json!({ "asns": [64_496] }));
    denial["policies"] = json!([{ "name": "deny", "spec": { "rules": [{ "name": "hoster", "deny_regions": ["hoster"] }] } }]);
    denial["virtual_servers"] = json!([{ "name": "guarded", "spec": { "protocol": "http", "addresses": ["0.0.0.0"], "ports": [81], "pool": "app", "policies": ["deny"] } }]);
    first.apply(&denial).await?;
    for (host, is_denied) in [(&sites.client, true), (&resolver, false)] {
        let mut load = Load::start(
            host,
            &LoadOptions {
                rate: Some(20.0),
                ..LoadOptions::new(format!("http://{}:81/", sites.host(0).ip()))
            },
        )
        .await?;
        wait_for("a response", LIMIT, async || {
            load.snapshot().await.is_ok_and(|it| it.ok + it.failed_count() > 0)
        })
        .await?;
        let report = load.stop().await?;
        assert_eq!(
            (report.ok == 0, report.failed_count() > 0),
            (is_denied, is_denied),
            "{report:?}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_client_of_a_resolver_does_not_turn_off_ipv6_for_the_others() -> Result<()> {
    let sites = Sites::start().await?;
    sites.configure(&[]).await?;
    let (resolver, _unbound) = sites.unbound()?;
    let member = |address: Value| json!({ "address": address, "port": 80 });
    let [fra, iad] = [0, 1].map(|site| member(json!(sites.host(site).ip())));
    let targets = SITES.map(|site| json!({ "site": site, "pool": site, "regions": [site] }));
    let configuration = json!({
        "regions": [
            { "name": "fra", "spec": { "cidrs": ["198.51.100.0/24"] } },
            { "name": "iad", "spec": { "cidrs": ["203.0.113.0/24", format!("{}/32", resolver.ip())] } },
        ],
        "pools": [
            { "name": "fra", "spec": { "members": [fra] } },
            { "name": "iad", "spec": { "members": [iad, member(json!("2001:db8::1"))] } },
        ],
        "global_names": [{ "name": "www", "spec": { "zone": "g", "domain": "www.g.test", "targets": targets } }],
    });
    for (site, cluster) in sites.clusters.iter().enumerate() {
        cluster.apply(&configuration).await?;
        sites.expect(sites.host(site), "www.g.test +subnet=203.0.113.0/24", 1).await?;
    }
    sites.expect(&resolver, "www.g.test +subnet=192.168.77.0/24", 1).await?;
    sites.expect(&resolver, "www.g.test +subnet=198.51.100.0/24", 0).await?;
    for subnet in ["198.51.100.0/24", "203.0.113.0/24"] {
        let response =
            sites.dig(&resolver, &format!("www.g.test AAAA +subnet={subnet} +short")).await?;
        ensure!(response.trim() == "2001:db8::1", "{subnet}: {response}");
    }
    Ok(())
}
