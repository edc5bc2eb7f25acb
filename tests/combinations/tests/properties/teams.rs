//! Teams are isolated: nothing that one team may write or send changes another team's responses, and nothing that it
//! reads contains another team's names or values. This runs on a real node, because scopes are part of the API.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result, ensure};
use ballast_client::{Client as Api, Method, Request as Call, Trust};
use ballast_test_support::{Cluster, Lab};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::client::{Client, Version};
use crate::generate::Generator;
use crate::member::Members;
use crate::runner::{self, Invalid};
use crate::scenario::{self, HOSTS, Request, Scenario, named};

/// Every name and value that team web must not see contains this.
const HIDDEN: &str = "classified";
/// The name of a rate limit zone that both teams think of.
const ZONE: &str = "login";
/// The domain of team db's site.
const DB_HOST: &str = "classified.test";
const OPENAPI: &str = include_str!("../../../../api/server/openapi.json");

/// What team web does.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Case {
    site: Scenario,
    /// A site resource on the port that both teams share.
    tenant: Value,
    /// Filters that an administrator adds to the team's virtual server.
    attached: serde_json::Map<String, Value>,
    /// Declarations that collide with what the other team has. They may be refused.
    attempts: Vec<Value>,
}

struct World {
    cluster: Cluster,
    web: Api,
    /// The listeners of team web, team db and the mesh, and the one for both teams' sites.
    addresses: [SocketAddr; 4],
    probe_count: AtomicU64,
}

/// Gives every resource of `declaration` to a team.
fn of_team(mut declaration: Value, team: &str) -> Value {
    let lists = declaration.as_object_mut().into_iter().flat_map(|it| it.values_mut());
    lists
        .filter_map(Value::as_array_mut)
        .flatten()
        .for_each(|it| it["labels"] = json!({"team": team}));
    declaration
}

fn limit() -> Value {
    json!({"key": [{"header": "X-Probe"}], "requests": 1, "interval_s": 3_600, "zone": ZONE, "across_policies": true})
}

fn listener(address: SocketAddr, mut spec: Value) -> Value {
    (spec["protocol"], spec["addresses"], spec["ports"]) =
        ("http".into(), json!([address.ip()]), json!([address.port()]));
    spec
}

impl World {
    async fn start(lab: &Lab, members: &Members) -> Result<Self> {
        let cluster = Cluster::one_node(lab).await?;
        let host = cluster.nodes[0].host();
        let addresses =
            [host.free_port()?, host.free_port()?, host.free_port()?, host.free_port()?]
                .map(|port| (host.ip(), port).into());
        let resources = scenario::resources(members);
        cluster.apply(&of_team(resources.clone(), "web")).await?;
        let name = |kind: &str| format!("{HIDDEN}-{kind}");
        let script = format!(
            "function on_request() request.set_header('X-Platform', '{HIDDEN}') print('{HIDDEN}') end"
        );
        let waf = format!(r#"SecRule ARGS "@contains attack" "id:7,phase:1,deny,msg:'{HIDDEN}'""#);
        let server = json!({"pool": name("pool"), "policies": [name("policy")], "http": {"filters": {"cache": {}}}});
        let zone = json!({"domain": "g.test", "addresses": [host.ip()], "enabled": false, "name_servers": [{"host": "ns.test"}]});
        let shared =
            |name, spec: &Value| json!({"name": name, "labels": {"shared": "true"}, "spec": spec});
        cluster.apply(&json!({"dns_zones": [shared("g", &zone)], "global_sites": [shared("here", &json!({}))]})).await?;
        let team = |name: &str, domains: &[&str]| {
            named(
                name,
                &json!({"label": format!("team={name}"), "domains": domains, "virtual_servers": ["front"]}),
            )
        };
        let front = named("front", &listener(addresses[3], json!({"sites_only": true})));
        let mut teams = [team("web", &HOSTS), team("db", &[DB_HOST, "db.g.test"])];
        // Team web may use the ports that are taken, so that it runs into the conflicts.
        (teams[0]["spec"]["addresses"], teams[0]["spec"]["port_ranges"]) =
            (json!(["0.0.0.0/0"]), json!(["1-65535"]));
        cluster.apply(&json!({"virtual_servers": [front], "teams": teams})).await?;
        let mut own_limit = limit();
        own_limit["across_policies"] = json!(false);
        let site = json!({
            "domains": [DB_HOST], "virtual_servers": ["front"], "pool": name("pool"), "filters": {"cache": {}},
            "protections": [{"name": name("protection"), "rate_limits": [own_limit]}],
        });
        let target = json!({"site": "here", "pool": name("pool")});
        let other = json!({
            "pools": [named(&name("pool"), &resources["pools"][1]["spec"])],
            "policies": [named(&name("policy"), &json!({"rules": [{"name": name("rule"), "rate_limits": [limit()]}]}))],
            "virtual_servers": [named(&name("server"), &listener(addresses[1], server))],
            "sites": [named(&name("site"), &site)],
            "scripts": [named("attached", &json!({"source": script, "limits": {"time_max_us": 10_000}}))],
            "waf_rule_sets": [named("attached", &json!({"files": {"own.conf": waf}}))],
            "global_names": [named(&name("name"), &json!({"zone": "g", "domain": "db.g.test", "targets": [target]}))],
            // Every team needs the trust domain, so it is not hidden.
            "meshes": [named(&name("mesh"), &json!({"trust_domain": "mesh.test", "port": addresses[2].port()}))],
        });
        cluster.apply(&of_team(other, "db")).await?;
        let token = named("web", &json!({"role": "editor", "scope": ["team=web"]}));
        let token: Value = cluster
            .client()
            .send(&Call::api(Method::POST, ["tokens"]).json(&token)?)
            .await?
            .json()?;
        let web = cluster.nodes[0]
            .client(Trust::CaFingerprint(cluster.identity.ca_fingerprint_sha256.clone()))?;
        web.set_bearer(Some(token["secret"].as_str().context("no secret")?.to_owned()));
        Ok(Self { cluster, web, addresses, probe_count: AtomicU64::new(0) })
    }

    fn case(&self, generator: &mut Generator) -> Case {
        let server =
            |address, spec| json!({"virtual_servers": [named("second", &listener(address, spec))]});
        let target = json!({"site": "here", "pool": "a"});
        let attempts = [
            json!({"policies": [named("site", &json!({"rules": [{"name": "r", "rate_limits": [limit()]}]}))]}),
            json!({"global_names": [named("own", &json!({"zone": "g", "domain": "db.g.test", "targets": [target]}))]}),
            server(self.addresses[1], json!({"pool": "a"})),
            server(self.addresses[2], json!({"pool": "a"})),
            server(([0, 0, 0, 0], self.addresses[1].port()).into(), json!({"pool": "a"})),
        ];
        let attached = json!({"lua": {"scripts": ["attached"]}, "waf": {"rule_set": "attached", "mode": "block"}});
        let mut attached = attached.as_object().cloned().unwrap_or_default();
        attached.retain(|_, _| generator.chance(50));
        let attempts = attempts.into_iter().filter(|_| generator.chance(50)).collect();
        let site = generator.scenario(&[]);
        let mut tenant = generator.site("tenant", &HOSTS);
        tenant["spec"]["virtual_servers"] = json!(["front"]);
        Case { site, tenant, attached, attempts }
    }

    /// Makes a call as team web, and checks what it reads. Returns whether the call succeeded.
    async fn call(&self, call: Call) -> Result<bool> {
        let result = self.web.send(&call).await;
        let text = match &result {
            Ok(response) => String::from_utf8_lossy(&response.body).into_owned(),
            Err(error) => serde_json::to_string(error.problem().with_context(|| error.chain())?)?,
        };
        if let Some(at) = text.find(HIDDEN) {
            let around = text.floor_char_boundary(at.saturating_sub(200))
                ..text.floor_char_boundary(at + 100);
            anyhow::bail!("team web reads …{}…", &text[around]);
        }
        Ok(result.is_ok())
    }

    async fn apply(&self, declaration: Value) -> Result<bool> {
        self.call(
            Call::api(Method::POST, ["apply"])
                .query("wait", "applied")
                .json(&of_team(declaration, "web"))?,
        )
        .await
    }

    async fn holds(&self, case: &Case) -> Result<usize> {
        let mut site = json!({});
        case.site.add_to(&mut site, self.addresses[0]);
        site["sites"] = json!([case.tenant]);
        self.apply(site.clone()).await?.then_some(()).context(Invalid)?;
        for (name, settings) in &case.attached {
            site["virtual_servers"][0]["spec"]["http"]["filters"][name] = settings.clone();
        }
        self.cluster.apply(&of_team(site, "web")).await.context(Invalid)?;
        for attempt in &case.attempts {
            self.call(Call::api(Method::POST, ["plan"]).json(&of_team(attempt.clone(), "web"))?)
                .await?;
            self.apply(attempt.clone()).await?;
        }
        let [mut web, mut db, mut front] =
            [0, 1, 3].map(|team| Client::new(Version::Http1, self.addresses[team], None));
        for request in &case.site.requests {
            let probe = self.probe_count.fetch_add(1, Ordering::Relaxed).to_string();
            let Request { method, host, target, headers, .. } = request;
            let asked = json!({"virtual_server": "site", "method": method, "host": host, "path": target, "headers": headers});
            ensure!(
                self.call(Call::api(Method::POST, ["explain"]).json(&asked)?).await?,
                "explain fails for {asked}"
            );
            web.send(&request.with("x-probe", &probe)).await?;
            front.send(&request.with("x-probe", &format!("{probe}-site"))).await?;
            // The same URL and the same key, which would share a cached response or a rate limit.
            for (db, host, probe) in
                [(&mut front, DB_HOST, format!("{probe}-site")), (&mut db, host.as_str(), probe)]
            {
                let (host, headers) = (host.to_owned(), [("x-probe".to_owned(), probe)].into());
                let expected = format!("<p>{:?}", ["b", &host, target, ""]);
                let same = Request {
                    method: "GET".into(),
                    host,
                    headers,
                    body: String::new(),
                    ..request.clone()
                };
                let response = db.send(&same).await?;
                ensure!(
                    response.text()?.starts_with(expected.trim_end_matches(']')),
                    "team db gets {response:?}"
                );
            }
        }
        let attack = serde_json::from_value(
            json!({"method": "GET", "host": "shop.test", "target": "/?q=attack"}),
        )?;
        web.send(&attack).await?;
        self.read_everything().await
    }

    /// Calls every `GET` route of the API that needs at most the name of the team's resources.
    async fn read_everything(&self) -> Result<usize> {
        let (api, mut count) = (serde_json::from_str::<Value>(OPENAPI)?, 0);
        let paths = api["paths"]
            .as_object()
            .context("no paths")?
            .iter()
            .filter(|(_, it)| it.get("get").is_some());
        // Streams never end, and the description of the API is the same for everyone.
        let is_wanted = |path: &&String| {
            !["events", "tail", "openapi.json", "packets"]
                .iter()
                .any(|it| path.ends_with(&format!("/{it}")))
        };
        for path in paths.map(|(path, _)| path).filter(is_wanted) {
            let path = path.replace("{name}", "site").replace("{index}", "9");
            count += usize::from(
                self.call(Call::at(Method::GET, path[1..].split('/'))).await.context(path)?,
            );
        }
        Ok(count)
    }
}

#[tokio::test]
async fn teams_are_isolated() -> Result<()> {
    let (lab, members) = (Lab::loopback()?, Members::start().await?);
    let world = World::start(&lab, &members).await?;
    runner::check("teams", 0..8, |it| world.case(it), async |it| world.holds(it).await).await
}
