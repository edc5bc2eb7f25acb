//! Two clusters as the locations of one global name. Pebble resolves names with the DNS responder of `fra`.

use ballast_client::{ActionOptions, Trust, WriteOptions};
use ballast_model::gslb::GslbSummary;
use ballast_model::incident::ActionType;
use ballast_model::status::ClusterStatus;
use ballast_model::{Draft, Kind};

use super::*;

const DIFFERS: &str = "global_configuration_differs";

struct Locations {
    clusters: [Cluster; 2],
    dns_port: u16,
    web_ports: (u16, u16),
    lab: Lab,
}

impl Locations {
    /// `fra` has one node, and `iad` has two.
    async fn start() -> Result<Self> {
        let lab = Lab::loopback()?;
        let [dns_port, link_port, http_port, tls_port] = common_ports(&lab)?;
        let plan =
            ["fra-1", "iad-1", "iad-2"].map(|name| (name, NodeOptions::new(NodeRole::Traffic)));
        let fra = Cluster::form_at(&lab, ("operator-fra", 10), &plan[..1], |_| ()).await?;
        let iad = Cluster::form_at(&lab, ("operator-iad", 15), &plan[1..], |_| ()).await?;
        let this = Self { clusters: [fra, iad], dns_port, web_ports: (http_port, tls_port), lab };
        let sites = ["fra", "iad"].into_iter().zip(&this.clusters).map(|(name, cluster)| {
            let hosts: Vec<_> = cluster.nodes.iter().map(|it| it.host().ip()).collect();
            let pool = json!({"name": name, "spec": {"members": [{"address": hosts[0], "port": http_port}]}});
            let site = json!({"name": name, "labels": {"shared": "true"}, "spec": {
                "ca_fingerprints": [cluster.identity.ca_fingerprint_sha256], "hosts": hosts, "port": link_port,
            }});
            (site, pool)
        });
        let (sites, pools): (Vec<_>, Vec<_>) = sites.unzip();
        this.apply(&json!({"global_sites": sites, "pools": pools})).await?;
        Ok(this)
    }

    async fn add_zone(&self) -> Result<()> {
        for (at, cluster) in self.clusters.iter().enumerate() {
            let zone = json!({"name": "g", "spec": {
                "domain": "g.test", "addresses": [self.name_server(at).ip()], "port": self.dns_port,
                "name_servers": [{"host": "ns.other.test"}],
                "records": [{"domain": "alias.g.test", "type": "cname", "value": "www.g.test"}],
            }});
            cluster.apply(&json!({"dns_zones": [zone]})).await?;
        }
        Ok(())
    }

    async fn apply(&self, configuration: &Value) -> Result<()> {
        for cluster in &self.clusters {
            cluster.apply(configuration).await?;
        }
        Ok(())
    }

    fn name_server(&self, at: usize) -> SocketAddr {
        self.clusters[at].nodes[0].host().socket(self.dns_port)
    }

    /// The SOA record of each location.
    async fn soa_records(&self) -> Result<[String; 2]> {
        let ask = async |server: SocketAddr| {
            let mut dig = Command::new("dig");
            dig.args([
                &format!("@{}", server.ip()),
                "-p",
                &server.port().to_string(),
                "g.test",
                "SOA",
                "+short",
            ]);
            String::from_utf8(process::run(dig, LIMIT).await.ok()?.stdout)
                .ok()
                .filter(|it| it.starts_with("ns."))
        };
        wait_for_some("SOA records", LIMIT, async || {
            Some([ask(self.name_server(0)).await?, ask(self.name_server(1)).await?])
        })
        .await
    }

    async fn wait_for_agreement(&self) -> Result<()> {
        let agrees = |status: &ClusterStatus| {
            GslbSummary::of(status).sites.iter().any(|it| it.compared && it.differences.is_empty())
                && status.diagnostics.iter().all(|it| it.code != DIFFERS)
        };
        for cluster in &self.clusters {
            cluster.wait_for_status("the locations to agree", LIMIT, agrees).await?;
        }
        Ok(())
    }

    /// Has both locations obtain and then renew a certificate with each account, without a single failure.
    async fn certify(
        &self,
        resolver: Option<SocketAddr>,
        orders: &[(&str, Value, &[&str])],
    ) -> Result<()> {
        let (authority, fra) = (TestCa::new()?, self.name_server(0).ip());
        let mut pebble =
            Pebble::start_with_dns(&self.lab, &authority, self.web_ports, fra, resolver)?;
        let root = self.lab.dir().join("root.pem");
        fs::write(&root, pebble.root_pem().await?)?;
        self.apply(&json!({
            "acme_accounts": orders.iter().map(|it| account(&pebble, &authority, it.0, &it.1)).collect::<Value>(),
            "certificates": orders.iter().map(|it| certificate(it.0, it.0, it.2)).collect::<Value>(),
            "pools": [{"name": "nobody", "spec": {}}],
            "virtual_servers": [
                server("plain", self.web_ports.0, &json!({"protocol": "http"})),
                server("secure", self.web_ports.1, &json!({"protocol": "https", "certificates": [orders[0].0]})),
            ],
        })).await?;
        let all = self
            .clusters
            .iter()
            .flat_map(|cluster| orders.iter().map(move |it| (cluster.client(), it.0, None)));
        let mut all: Vec<_> = all.collect();
        for is_renewal in [false, true] {
            for (client, name, _) in all.iter().filter(|_| is_renewal) {
                client.renew_certificate(name).await?;
            }
            for (client, name, before) in &mut all {
                let has_ended =
                    |it: &IssuanceReport| it.obtained_at_ms > *before || it.failure.is_some();
                let report = wait_for_issuance(client, name, "the order to end", has_ended).await?;
                ensure!(report.failure.is_none(), "{name}: {report:?}");
                *before = report.obtained_at_ms;
            }
        }
        wait_until_served_by_all(&self.clusters[1], self.web_ports.1, (orders[0].2[0], &root), "")
            .await
            .map(drop)
    }
}

/// The status as JSON, for a new account that sees only the shared locations.
async fn status_for_team(cluster: &Cluster, name: &str) -> Result<String> {
    let spec = serde_json::from_str(r#"{"role": "viewer", "scope": ["team=web"]}"#)?;
    let token = cluster
        .client()
        .create_token(&Draft::new(name, spec), &WriteOptions::new().wait_applied())
        .await?;
    let team = cluster.nodes[0]
        .client(Trust::CaFingerprint(cluster.identity.ca_fingerprint_sha256.clone()))?;
    team.set_bearer(Some(token.value.secret));
    Ok(serde_json::to_string(&team.status().await?)?)
}

fn www(order: [&str; 2]) -> Value {
    let targets = order.map(|site| json!({"site": site, "pool": site}));
    json!({"global_names": [{"name": "www", "spec": {"zone": "g", "domain": "www.g.test", "targets": targets}}]})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drained_standby_obtains_and_renews_certificates_with_every_challenge() -> Result<()> {
    let locations = Locations::start().await?;
    locations.add_zone().await?;
    locations.apply(&www(["fra", "iad"])).await?;
    let (standby, drain) = (locations.clusters[1].client(), Some(ActionType::Drain));
    standby.set_action(Kind::GlobalSite, "iad", drain, &ActionOptions::default()).await?;
    locations.wait_for_agreement().await?;
    let orders = [
        ("by-http", json!({}), &["www.g.test", "alias.g.test"][..]),
        ("by-tls", json!({"challenge": "tls-alpn-01"}), &["www.g.test"]),
        ("by-dns", json!({"challenge": "dns-01", "use_dns_zones": true}), &["g.test", "*.g.test"]),
    ];
    locations.certify(Some(locations.name_server(0)), &orders).await?;
    let outside = json!({"certificates": [certificate("outside", "by-dns", &["other.test"])]});
    let refusal = format!("{:?}", locations.apply(&outside).await);
    ensure!(refusal.contains("not in an enabled DNS zone"), "{refusal}");
    Ok(())
}

/// As with anycast, the CA reaches `fra` whichever location has placed the order.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locations_share_challenges_without_a_zone() -> Result<()> {
    let orders = [
        ("by-http", json!({}), &["anycast.test"][..]),
        ("by-tls", json!({"challenge": "tls-alpn-01"}), &["anycast.test"]),
    ];
    Locations::start().await?.certify(None, &orders).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_difference_is_a_problem_at_every_location_and_shows_in_the_serial() -> Result<()> {
    let locations = Locations::start().await?;
    locations.add_zone().await?;
    locations.wait_for_agreement().await?;
    let before = locations.soa_records().await?;
    ensure!(before[0] == before[1], "{before:?}");
    for (at, order, expected) in [
        (0, ["fra", "iad"], ["is missing at location iad", "exists at location fra but not here"]),
        (
            1,
            ["iad", "fra"],
            ["has different settings at location iad", "has different settings at location fra"],
        ),
    ] {
        locations.clusters[at].apply(&www(order)).await?;
        for (cluster, text) in locations.clusters.iter().zip(expected) {
            let text = format!("global name www {text}");
            cluster
                .wait_for_status(&text, LIMIT, |it| it.problems.iter().any(|it| it.contains(&text)))
                .await?;
            cluster.use_node(0).await?;
            let table = cluster.ctl().run(["gslb", "status"]).await?;
            ensure!(table.contains("global-names/www") && table.contains(&text), "{table}");
            let seen = status_for_team(cluster, &format!("team-{at}")).await?;
            ensure!(
                seen.contains("\"compared\"") && !seen.contains("www") && !seen.contains(DIFFERS),
                "{seen}"
            );
        }
        let records = locations.soa_records().await?;
        ensure!(records[0] != records[1], "{records:?}");
    }
    locations.apply(&www(["fra", "iad"])).await?;
    locations.wait_for_agreement().await?;
    let after = locations.soa_records().await?;
    ensure!(after[0] == after[1] && after != before, "{before:?} {after:?}");
    Ok(())
}
