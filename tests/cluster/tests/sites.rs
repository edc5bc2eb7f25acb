//! Two teams publish sites on one port of a real node.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_client::{Client, Method, Request, Trust};
use ballast_test_support::{Cluster, Lab, TestCa};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

mod migration;
mod operations;
mod warnings;

struct World {
    cluster: Cluster,
    address: SocketAddr,
    web: Client,
    db: Client,
}

impl World {
    async fn start(lab: &Lab) -> Result<Self> {
        let cluster = Cluster::one_node(lab).await?;
        let host = cluster.nodes[0].host();
        let address = SocketAddr::from((host.ip(), host.free_port()?));
        let team = |name: &str| {
            json!({"name": name, "spec": {
                "label": format!("team={name}"), "domains": [format!("*.{name}.test")], "virtual_servers": ["front"],
                "member_addresses": ["192.0.2.0/24"], "quotas": {"site_max_count": 2, "member_max_count": 1}}})
        };
        let staff = json!({"users": [{"name": "ann", "password": "a long password"}]});
        let rules = json!([
            {"name": "mark", "response_headers": {"set": {"X-Platform": "yes"}},
             "request_headers": {"set": {"X-Edge": "1"}}},
            {"name": "login", "when": {"path": {"prefix": "/internal"}},
             "filters": {"basic_auth": {"credential_set": "platform"}}},
            {"name": "local", "when": {"path": {"prefix": "/local"}}, "allow_sources": ["127.0.0.0/8"]},
        ]);
        let front = json!({
            "protocol": "http", "addresses": [address.ip()], "ports": [address.port()], "sites_only": true,
            "site_policies": ["platform"], "priority": "high"});
        let config = json!({
            "credential_sets": [{"name": "platform", "spec": staff}],
            "policies": [{"name": "platform", "spec": {"rules": rules}}],
            "virtual_servers": [{"name": "front", "spec": front}],
            "teams": [team("web"), team("db")],
        });
        cluster.apply(&config).await?;
        cluster.use_node(0).await?;
        let (web, db) = (
            account(&cluster, "web", &["team=web"]).await?,
            account(&cluster, "db", &["team=db"]).await?,
        );
        Ok(Self { cluster, address, web, db })
    }

    /// The whole response.
    async fn get(&self, host: &str, target: &str, headers: &str) -> Result<String> {
        let (mut stream, mut response) = (TcpStream::connect(self.address).await?, String::new());
        let request =
            format!("GET {target} HTTP/1.1\r\nHost: {host}\r\n{headers}Connection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        stream.read_to_string(&mut response).await?;
        Ok(response)
    }
}

async fn account(cluster: &Cluster, name: &str, scope: &[&str]) -> Result<Client> {
    let token = json!({"name": name, "spec": {"role": "editor", "scope": scope}});
    let token: Value = cluster
        .client()
        .send(&Request::api(Method::POST, ["tokens"]).json(&token)?)
        .await?
        .json()?;
    let client = cluster.nodes[0]
        .client(Trust::CaFingerprint(cluster.identity.ca_fingerprint_sha256.clone()))?;
    client.set_bearer(Some(token["secret"].as_str().context("no secret")?.to_owned()));
    Ok(client)
}

fn owned(team: &str, name: &str, spec: &Value) -> Value {
    json!({"name": name, "labels": {"team": team}, "spec": spec})
}

/// A site that responds with its name.
fn site(team: &str, name: &str, domain: &str) -> Value {
    let routes = json!([{"name": "all", "action": {"respond": {"status": 200, "body": name}}}]);
    owned(team, name, &json!({"domains": [domain], "virtual_servers": ["front"], "routes": routes}))
}

/// The body of the response, or the problem.
async fn call(client: &Client, request: Request) -> Result<String, String> {
    match client.send(&request).await {
        Ok(response) => Ok(String::from_utf8_lossy(&response.body).into_owned()),
        Err(error) => Err(json!(error.problem()).to_string()),
    }
}

async fn apply(client: &Client, declaration: Value) -> Result<String, String> {
    call(
        client,
        Request::api(Method::POST, ["apply"]).query("wait", "applied").json(&declaration).unwrap(),
    )
    .await
}

#[tokio::test]
async fn a_team_gets_only_what_it_was_given() -> Result<()> {
    let lab = Lab::loopback()?;
    let World { web, db, address, cluster } = &World::start(&lab).await?;
    apply(web, json!({"sites": [site("web", "shop", "shop.web.test")]})).await.unwrap();
    let members = json!({"members": [{"address": "192.0.2.1", "port": 80}, {"address": "192.0.2.2", "port": 80}]});
    let own_port =
        json!({"protocol": "http", "addresses": [address.ip()], "ports": [1], "sites_only": true});
    let mut purging = site("db", "purging", "a.db.test");
    purging["spec"]["filters"] =
        json!({"cache_purge": {"sources": ["10.0.0.0/8"], "virtual_server": "front"}});
    let three: Vec<_> =
        ["a", "b", "c"].iter().map(|it| site("db", it, &format!("{it}.db.test"))).collect();
    let leaf = TestCa::new()?.issue(&["a.db.test"])?;
    let more = json!({"label": "team=db", "domains": ["*.test"]});
    for (declaration, expected) in [
        (json!({"sites": [site("db", "copy", "other.web.test")]}), "not one of the domains"),
        (json!({"sites": [site("db", "all", "*.test")]}), "not one of the domains"),
        (json!({"sites": three}), "site_max_count"),
        (json!({"sites": [purging]}), "unknown_reference"),
        (
            json!({"pools": [owned("db", "far", &json!({"members": [{"address": "198.51.100.1", "port": 80}]}))]}),
            "member_addresses",
        ),
        (json!({"pools": [owned("db", "big", &members)]}), "member_max_count"),
        (json!({"virtual_servers": [owned("db", "own", &own_port)]}), "addresses and ports"),
        (json!({"virtual_servers": [owned("db", "front", &own_port)]}), "outside_scope"),
        (json!({"teams": [owned("db", "db", &more)]}), "cannot change teams"),
        (
            json!({"certificates": [owned("db", "site.later", &json!({"chain_pem": leaf.chain_pem, "private_key_pem": leaf.key_pem}))]}),
            "automatic certificates of sites",
        ),
    ] {
        let problem = apply(db, declaration.clone()).await.expect_err(&declaration.to_string());
        ensure!(
            problem.contains(expected) && !problem.contains("shop"),
            "{declaration}: {problem}"
        );
    }
    let test = |client, host: &str| {
        let request = Request::api(Method::POST, ["virtual-servers", "site:shop", "test"]);
        call(client, request.json(&json!({"host": host})).unwrap())
    };
    ensure!(test(web, "").await.unwrap().contains(r#""body":"shop""#));
    ensure!(test(web, "a.db.test").await.unwrap_err().contains("must be a domain of the site"));
    ensure!(test(db, "").await.unwrap_err().contains("not_found"));
    let twin = apply(web, json!({"sites": [site("web", "twin", "shop.web.test")]})).await;
    ensure!(twin.unwrap_err().contains("is already served by"));
    let grant = json!({"teams": [{"name": "db", "spec": {"label": "team=db", "domains": ["shop.web.test"]}}]});
    let plan =
        call(cluster.client(), Request::api(Method::POST, ["plan"]).json(&grant)?).await.unwrap();
    ensure!(plan.contains("team_domain_in_use"), "{plan}");
    let usage = call(web, Request::api(Method::GET, ["teams", "web"]).query("status", "true"))
        .await
        .unwrap();
    ensure!(usage.contains(r#""site_count":1"#), "{usage}");

    let range = json!({"protocol": "http", "addresses": ["192.0.2.1"], "port_ranges": ["2000-2999"], "sites_only": true});
    let max_count = cluster.client().status().await?.nodes[0]
        .status
        .as_ref()
        .and_then(|it| it.listener_max_count);
    let servers = (0..=max_count.context("no limit")? / 1_000).take(50).map(|number| {
        let mut spec = range.clone();
        spec["addresses"] = json!([format!("192.0.2.{number}")]);
        json!({"name": format!("range-{number}"), "spec": spec})
    });
    let plan = Request::api(Method::POST, ["plan"])
        .json(&json!({"virtual_servers": servers.collect::<Vec<_>>()}))?;
    let problem = call(cluster.client(), plan).await.expect_err("more listeners than descriptors");
    ensure!(problem.contains("listeners"), "{problem}");
    Ok(())
}

#[tokio::test]
async fn teams_share_a_port_without_seeing_each_other() -> Result<()> {
    let lab = Lab::loopback()?;
    let world = World::start(&lab).await?;
    let World { web, db, cluster, .. } = &world;
    let mut shop = site("web", "shop", "shop.web.test");
    shop["spec"]["filters"] = json!({"cache": {}});
    shop["spec"]["protections"] = json!([{"name": "login", "when": {"path": {"prefix": "/internal"}},
        "basic_auth": {"credential_set": "own"}}]);
    let own = json!({"users": [{"name": "bob", "password": "another password"}]});
    apply(web, json!({"sites": [shop], "credential_sets": [owned("web", "own", &own)]}))
        .await
        .unwrap();
    let down = json!({"domains": ["classified.db.test"], "virtual_servers": ["front"], "pool": "classified"});
    let pool = owned("db", "classified", &json!({}));
    apply(db, json!({"sites": [owned("db", "classified", &down)], "pools": [pool]})).await.unwrap();

    let response = world.get("shop.web.test", "/", "").await?;
    ensure!(response.ends_with("shop") && response.contains("X-Platform: yes"), "{response}");
    ensure!(world.get("classified.db.test", "/", "").await?.starts_with("HTTP/1.1 503"));
    ensure!(world.get("unknown.test", "/", "").await?.starts_with("HTTP/1.1 404"));
    // A site's own login does not replace that of the administrator.
    let bob = "Authorization: Basic Ym9iOmFub3RoZXIgcGFzc3dvcmQ=\r\n";
    ensure!(world.get("shop.web.test", "/internal", bob).await?.starts_with("HTTP/1.1 401"));

    let status = call(db, Request::api(Method::GET, ["status"])).await.unwrap();
    ensure!(status.contains("site classified: all requests fail"), "{status}");
    let metrics = web.metrics().await?;
    ensure!(
        metrics.contains(r#"ballast_site_requests_total{site="shop",class="2xx"} 1"#),
        "{metrics}"
    );
    let explain = |body: Value| Request::api(Method::POST, ["explain"]).json(&body).unwrap();
    let mut read =
        vec![metrics, call(web, explain(json!({"site": "shop", "path": "/"}))).await.unwrap()];
    ensure!(read[1].contains("site:shop/all"), "{}", read[1]);
    let login = call(web, explain(json!({"site": "shop", "path": "/internal"}))).await.unwrap();
    ensure!(login.contains("outside your scope") && !login.contains("X-Edge"), "{login}");
    for path in [
        "status",
        "sites",
        "teams",
        "virtual-servers/front",
        "export",
        "sites/shop/cache",
        "security/report",
    ] {
        read.push(call(web, Request::api(Method::GET, path.split('/'))).await.expect(path));
    }
    read.push(
        call(web, Request::api(Method::GET, ["measurements"]).query("site", "shop")).await.unwrap(),
    );
    ensure!(read.iter().all(|text| !text.contains("classified")), "{read:#?}");
    for refused in [
        explain(json!({"site": "classified", "path": "/"})),
        explain(json!({"site": "shop", "host": "classified.db.test", "path": "/"})),
        Request::api(Method::GET, ["tail"]).query("site", "classified"),
        Request::api(Method::GET, ["tail"]).query("virtual_server", "front"),
        Request::api(Method::GET, ["measurements"]).query("site", "classified"),
        Request::api(Method::POST, ["sites", "classified", "cache", "purge"])
            .json(&json!({"all": true}))?,
    ] {
        call(web, refused).await.expect_err("it is about another team");
    }
    cluster.ctl().run(["cache", "purge", "site:shop", "--all"]).await?;
    Ok(())
}

#[tokio::test]
async fn host_rules_are_converted_by_an_ordinary_plan() -> Result<()> {
    let lab = Lab::loopback()?;
    let world = World::start(&lab).await?;
    let rule = |host: &str| json!({"name": host, "when": {"host": [host]}, "action": {"respond": {"status": 200, "body": host}}});
    let front = json!({"protocol": "http", "addresses": [world.address.ip()], "ports": [world.address.port()],
        "policies": ["hosts"], "priority": "high"});
    let config = json!({
        "policies": [{"name": "hosts", "spec": {"rules": [rule("a.test"), rule("b.test")]}}],
        "virtual_servers": [{"name": "front", "spec": front}],
    });
    world.cluster.apply(&config).await?;
    let sites =
        async || call(world.cluster.client(), Request::api(Method::GET, ["sites"])).await.unwrap();
    world.cluster.ctl().run(["convert", "front"]).await?;
    ensure!(!sites().await.contains("a.test"));
    world.cluster.ctl().run(["convert", "front", "--apply", "--wait"]).await?;
    ensure!(sites().await.contains("a.test"));
    ensure!(world.get("b.test", "/", "").await?.ends_with("b.test"));
    let again = Request::api(Method::POST, ["plan"]).json(&config)?;
    let again = call(world.cluster.client(), again).await.unwrap();
    ensure!(again.contains("host_rule_shadowed"), "{again}");
    Ok(())
}

#[tokio::test]
async fn a_team_cannot_get_around_the_rules_for_all_sites() -> Result<()> {
    let lab = Lab::loopback()?;
    let world = World::start(&lab).await?;
    let World { web, cluster, .. } = &world;
    let mut shop = site("web", "shop", "shop.web.test");
    shop["spec"]["filters"] = json!({"lua": {"scripts": ["move"]}});
    let source = "function on_request() request.set_path(request.query('to') or '/') end";
    apply(
        web,
        json!({"sites": [shop], "scripts": [owned("web", "move", &json!({"source": source}))]}),
    )
    .await
    .unwrap();
    for (target, status) in [("/?to=/other", 200), ("/?to=/internal", 403)] {
        let response = world.get("shop.web.test", target, "").await?;
        ensure!(response.starts_with(&format!("HTTP/1.1 {status}")), "{target}: {response}");
    }
    let explain = Request::api(Method::POST, ["explain"])
        .json(&json!({"site": "shop", "path": "/?to=/internal"}))?;
    let explained = call(web, explain).await.unwrap();
    ensure!(explained.contains(r#""status":403"#), "{explained}");

    let test = |client, body: Value| {
        call(
            client,
            Request::api(Method::POST, ["virtual-servers", "site:shop", "test"])
                .json(&body)
                .unwrap(),
        )
    };
    ensure!(test(web, json!({"path": "/local"})).await.unwrap_err().contains("node's address"));
    ensure!(
        test(cluster.client(), json!({"path": "/local"}))
            .await
            .unwrap()
            .contains(r#""status":200"#)
    );
    ensure!(test(web, json!({"port": 1})).await.unwrap_err().contains("must be a port"));

    let wider = account(cluster, "wider", &["team=web", "env=dev"]).await?;
    let far = json!({"name": "far", "labels": {"env": "dev"}, "spec": {"members": [{"address": "198.51.100.1", "port": 80}]}});
    ensure!(apply(&wider, json!({"pools": [far]})).await.unwrap_err().contains("member_addresses"));

    let grant = json!({"teams": [{"name": "db", "spec": {"label": "team=db", "domains": ["shop.web.test"]}}]});
    let account = json!({"name": "ca", "labels": {"shared": "true"}, "spec": {
        "directory_url": format!("https://{}/", world.address), "terms_of_service_agreed": true}});
    cluster.apply(&grant).await?;
    cluster.apply(&json!({"acme_accounts": [account]})).await?;
    let mut automatic = site("web", "shop", "shop.web.test");
    apply(web, json!({"sites": [automatic.clone()]})).await.unwrap();
    automatic["spec"]["acme"] = json!({"account": "ca"});
    ensure!(
        apply(web, json!({"sites": [automatic]}))
            .await
            .unwrap_err()
            .contains("not one of the domains")
    );
    Ok(())
}

#[tokio::test]
async fn a_team_does_not_choose_what_a_shared_pool_runs() -> Result<()> {
    let lab = Lab::loopback()?;
    let World { web, cluster, .. } = &World::start(&lab).await?;
    let php = json!({"name": "php", "labels": {"shared": "true"}, "spec": {"protocol": "fastcgi", "fastcgi": {"root": "/srv/a"}}});
    cluster.apply(&json!({"pools": [php]})).await?;
    let with = |field: &str, value: Value| {
        let mut spec =
            json!({"domains": ["a.web.test"], "virtual_servers": ["front"], "pool": "php"});
        spec[field] = value;
        json!({"sites": [owned("web", "a", &spec)]})
    };
    apply(web, with("enabled", json!(true))).await.unwrap();
    for declaration in [
        with("routes", json!([{"name": "other", "fastcgi": {"root": "/srv/b"}}])),
        with(
            "filters",
            json!({"static_files": {"root": "/srv/b", "resolve_root": true, "fallback": "pool"}}),
        ),
    ] {
        let problem = apply(web, declaration).await.unwrap_err();
        ensure!(problem.contains("FastCGI pool outside your scope"), "{problem}");
    }
    Ok(())
}
