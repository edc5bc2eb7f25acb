//! Two clusters as the locations of one global name. Pebble resolves names with the DNS responder of `fra`.

use ballast_client::{ActionOptions, Method, Request, Trust, WriteOptions};
use ballast_model::gslb::{GslbSummary, SiteLink, TargetState};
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

/// The response to a dry run, with its warnings.
pub(super) async fn preview(client: &Client, path: &str, body: &Value) -> Result<String> {
    let request = Request::api(Method::POST, [path]).query("dry_run", "true").json(body)?;
    Ok(client.send(&request).await?.json::<Value>()?.to_string())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_target_follows_the_health_of_its_own_site() -> Result<()> {
    let locations = Locations::start().await?;
    locations.add_zone().await?;
    let site = |name: &str, pool: &str| json!({"name": name, "spec": {"domains": [format!("{name}.g.test")], "virtual_servers": ["http"], "pool": pool}});
    let name = |name: &str, hosted: Option<&str>| {
        let targets = ["fra", "iad"].map(
            |it| json!({"site": it, "pool": it, "virtual_server": "http", "hosted_site": hosted}),
        );
        json!({"name": name, "spec": {"zone": "g", "domain": format!("{name}.g.test"), "targets": targets}})
    };
    let names = ["blog", "missing", "shop"].map(|it| name(it, Some(it)));
    locations.apply(&json!({
        "pools": [{"name": "empty", "spec": {}}, {"name": "app", "spec": {"members": [{"address": "127.0.0.1", "port": locations.web_ports.1}]}}],
        "virtual_servers": [{"name": "http", "spec": {"protocol": "http", "addresses": ["0.0.0.0"], "ports": [locations.web_ports.0], "sites_only": true}}],
        "sites": [site("blog", "app"), site("shop", "app")],
        "global_names": names,
    })).await?;
    let (up, down, fra) = (TargetState::Up, TargetState::ReportedDown, &locations.clusters[0]);
    for (pool, state) in [("empty", down), ("app", up)] {
        fra.apply(&json!({"sites": [site("shop", pool)]})).await?;
        let is_seen = |status: &ClusterStatus| {
            let targets = GslbSummary::of(status).names.into_iter().flat_map(|it| it.targets);
            targets.map(|it| it.state).eq([up, up, down, down, state, up])
        };
        for cluster in &locations.clusters {
            cluster.wait_for_status("the health of the sites", LIMIT, is_seen).await?;
        }
    }
    for (hosted, code) in [
        (None, "sites_unchecked"),
        (Some("shopp"), "hosted_site_missing"),
        (Some("blog"), "hosted_site_unmonitored"),
    ] {
        let plan = preview(fra.client(), "apply", &json!({"global_names": [name("shop", hosted)]}))
            .await?;
        ensure!(plan.contains(code), "{plan}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_location_knows_itself_after_a_key_rotation_and_reports_its_retired_ca() -> Result<()> {
    const RETIRED: &str = "global_ca_retired";
    let mut locations = Locations::start().await?;
    let [fra, iad] = &mut locations.clusters;
    fra.client().change_cluster_keys().await?;
    // The rotation replaces the CA and ends all sessions.
    let (client, password) = (fra.nodes[0].client(Trust::Insecure)?, fra.password().to_owned());
    let fingerprint = wait_for_some("the rotation", LIMIT, async || {
        fra.nodes[0].adopt_heirs();
        let Ok(status) = client.status().await else {
            let _later = client.log_in("admin", &password).await;
            return None;
        };
        let is_local = GslbSummary::of(&status).sites.first()?.link == SiteLink::Local;
        let info = client.cluster().await.ok().filter(|it| it.steps.is_empty())?;
        (is_local && status.diagnostics.iter().any(|it| it.code == RETIRED))
            .then_some(info.ca_fingerprint_sha256)
    })
    .await;
    fra.nodes[0].adopt_heirs();
    let patch = json!({"spec": {"ca_fingerprints": [fingerprint?]}});
    for (client, warning) in [(&client, RETIRED), (iad.client(), "credential_restored")] {
        let before = client.get_value(Kind::GlobalSite, "fra").await?;
        client
            .patch_value(Kind::GlobalSite, "fra", &patch, &WriteOptions::new().wait_applied())
            .await?;
        ensure!(client.status().await?.diagnostics.iter().all(|it| it.code != RETIRED));
        let plan = preview(client, "rollback", &json!({"to": before["revision"]})).await?;
        ensure!(plan.contains(warning), "{plan}");
        let old_file = json!({"global_sites": [{"name": "fra", "spec": before["spec"]}]});
        let plan = preview(client, "apply", &old_file).await?;
        ensure!(plan.contains(warning), "{plan}");
    }
    let is_linked = |it: &ClusterStatus| {
        GslbSummary::of(it).sites.first().is_some_and(|it| it.link == SiteLink::Connected)
    };
    iad.wait_for_status("the link", LIMIT, is_linked).await?;
    let plan = preview(&client, "apply", &json!({"global_sites": [{"name": "fra", "spec": {"ca_fingerprints": ["ab".repeat(32)], "hosts": ["127.0.0.1"]}}]})).await?;
    ensure!(plan.contains("own_location_missing"), "{plan}");
    Ok(())
}
