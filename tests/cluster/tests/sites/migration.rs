//! What imports and Ingresses need of a node: passthrough beside sites, shared persistence, pages from a pool, and limits.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_test_support::{Lab, TestCa};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::{World, account, apply, owned, site};

/// A member that responds once it has an HTTP head or the end of the data, with its name and what it got.
async fn member(name: &'static str) -> Result<Value> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut got = Vec::new();
            while !got.ends_with(b"\r\n\r\n")
                && stream.read_buf(&mut got).await.is_ok_and(|it| it > 0)
            {}
            let body = format!("<{name}> {}", String::from_utf8_lossy(&got));
            let head = format!(
                "HTTP/1.1 200 OK\r\nContent-Type: text/x-{name}\r\nConnection: close\r\nContent-Length: {}",
                body.len()
            );
            _ = stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await;
        }
    });
    Ok(json!({"name": name, "address": address.ip(), "port": address.port()}))
}

/// Sends each piece in a segment of its own from this address, and returns the response.
async fn exchange(from: [u8; 4], to: SocketAddr, pieces: &[&[u8]]) -> Result<Vec<u8>> {
    let socket = tokio::net::TcpSocket::new_v4()?;
    socket.bind((from, 0).into())?;
    let (mut stream, mut response): (TcpStream, _) = (socket.connect(to).await?, Vec::new());
    stream.set_nodelay(true)?;
    for piece in pieces {
        stream.write_all(piece).await?;
        tokio::task::yield_now().await;
    }
    if !pieces.concat().starts_with(b"GET") {
        stream.shutdown().await?;
    }
    _ = stream.read_to_end(&mut response).await;
    Ok(response)
}

fn listener(world: &World, protocol: &str, mut spec: Value) -> Result<(SocketAddr, Value)> {
    let address =
        SocketAddr::from((world.address.ip(), world.cluster.nodes[0].host().free_port()?));
    (spec["protocol"], spec["addresses"], spec["ports"]) =
        (json!(protocol), json!([address.ip()]), json!([address.port()]));
    Ok((address, json!({"name": format!("port-{}", address.port()), "spec": spec})))
}

/// A `ClientHello` that has only a server name.
fn hello(name: &str) -> Vec<u8> {
    let vector = |content: &[u8]| [&(content.len() as u16).to_be_bytes(), content].concat();
    let names = vector(&vector(&[&[0][..], &vector(name.as_bytes())].concat()));
    let extensions = vector(&[&[0, 0][..], &names].concat());
    let body = [&[3, 3][..], &[7; 32], &[0], &vector(&[0x13, 0x01]), &[1, 0], &extensions].concat();
    [&[22, 3, 1][..], &vector(&[&[1, 0][..], &vector(&body)].concat())].concat()
}

#[tokio::test]
async fn an_https_virtual_server_passes_only_the_listed_names_through() -> Result<()> {
    let lab = Lab::loopback()?;
    let (world, issued) = (World::start(&lab).await?, TestCa::new()?.issue(&["own.test"])?);
    let routes = json!({"routes": [{"server_names": ["passed.test"], "pool": "inner"}]});
    let spec = json!({"sites_only": true, "certificates": ["own"], "tls_passthrough": routes});
    let (address, server) = listener(&world, "https", spec)?;
    let certificate = json!({"name": "own", "spec": {"chain_pem": issued.chain_pem, "private_key_pem": issued.key_pem}});
    let pool = json!({"name": "inner", "spec": {"members": [member("inner").await?]}});
    world
        .cluster
        .apply(
            &json!({"certificates": [certificate], "pools": [pool], "virtual_servers": [server]}),
        )
        .await?;
    let (passed, local) = (hello("passed.test"), [127, 0, 0, 1]);
    for pieces in [vec![&passed[..]], passed.chunks(7).collect()] {
        let response = String::from_utf8(exchange(local, address, &pieces).await?)?;
        ensure!(response.contains("<inner>") && response.contains("passed.test"), "{response}");
    }
    // The node's own TLS refuses this ClientHello with an alert.
    let response = exchange(local, address, &[&hello("own.test")]).await?;
    ensure!(response.first() == Some(&21), "{response:?}");
    // A client that leaves in the middle must not be waited for.
    let response = exchange(local, address, &[&passed[..20]]).await?;
    ensure!(!response.starts_with(b"HTTP"), "{response:?}");
    Ok(())
}

#[tokio::test]
async fn a_client_stays_with_its_server_across_the_pools_of_a_group() -> Result<()> {
    let lab = Lab::loopback()?;
    let (world, mut pools, mut servers, mut addresses) =
        (World::start(&lab).await?, Vec::new(), Vec::new(), Vec::new());
    // Round robin alone would give each client another server in each pool.
    for (protocol, names) in [("http", ["a", "b", "c"]), ("tcp", ["b", "c", "a"])] {
        let members = [member(names[0]).await?, member(names[1]).await?, member(names[2]).await?];
        let spec = json!({"algorithm": "round_robin", "members": members, "persistence_table": {"group": "shop"}});
        pools.push(json!({"name": protocol, "spec": spec}));
        let (address, server) = listener(
            &world,
            protocol,
            json!({"pool": protocol, "persistence": {"type": "source"}}),
        )?;
        servers.push(server);
        addresses.push(address);
    }
    world.cluster.apply(&json!({"pools": pools, "virtual_servers": servers})).await?;
    let mut used = std::collections::BTreeSet::new();
    for client in 1..=12 {
        let mut names = Vec::new();
        addresses.reverse();
        for address in &addresses {
            let request = b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
            let response =
                String::from_utf8(exchange([127, 0, 9, client], *address, &[request]).await?)?;
            names.push(response.split(['<', '>']).nth(1).context(response.clone())?.to_owned());
        }
        ensure!(names[0] == names[1], "client {client}: {names:?}");
        used.extend(names);
    }
    ensure!(used.len() == 3, "{used:?}");
    let foreign = owned("db", "joins", &json!({"persistence_table": {"group": "shop"}}));
    let refusal = apply(&world.db, json!({"pools": [foreign]})).await.err().unwrap_or_default();
    ensure!(refusal.contains("outside your scope"), "{refusal}");
    Ok(())
}

#[tokio::test]
async fn a_site_gets_error_pages_from_a_pool_and_whole_bodies_under_a_limit() -> Result<()> {
    let lab = Lab::loopback()?;
    let world = World::start(&lab).await?;
    let pools = [
        ("app", json!([member("app").await?])),
        ("pages", json!([member("pages").await?])),
        ("empty", json!([])),
    ];
    let pools = pools.map(|(name, members)| json!({"name": name, "spec": {"members": members}}));
    let route = |name: &str, pages: &str| {
        let filters =
            json!({"error_pages": {"pages": [{"pool": pages, "path": "/${status}.html"}]}});
        json!({"name": name, "when": {"path": {"prefix": format!("/{name}")}}, "filters": filters, "action": {"pool": "empty"}})
    };
    let spec = json!({
        "domains": ["shop.test"], "virtual_servers": ["front"], "pool": "app", "routes": [route("down", "pages"), route("lost", "empty")],
        "filters": {"bandwidth": {"download_bytes_per_s": 50_000, "after_bytes": 10}},
        "persistence": {"type": "cookie"}, "persistence_cookie": {"same_site": "strict", "always_secure": true},
    });
    world
        .cluster
        .apply(&json!({"pools": pools, "sites": [{"name": "shop", "spec": spec}]}))
        .await?;
    let page =
        world.get("shop.test", "/down?a", "Cookie: secret=1\r\nAccept: text/plain\r\n").await?;
    for part in [
        "HTTP/1.1 503",
        "text/x-pages",
        "<pages> GET /503.html",
        "X-Format: text/plain",
        "X-Original-URI: /down?a",
    ] {
        ensure!(page.contains(part) && !page.contains("secret"), "{part}: {page}");
    }
    let unchanged = world.get("shop.test", "/lost", "").await?;
    ensure!(
        unchanged.starts_with("HTTP/1.1 503") && unchanged.contains("no_member"),
        "{unchanged}"
    );
    let padding = format!("X-Padding: {}\r\n", "x".repeat(9_000));
    let limited = world.get("shop.test", "/", &padding).await?;
    ensure!(
        limited.contains(&padding) && limited.contains("; SameSite=Strict; Secure"),
        "{limited}"
    );
    Ok(())
}

#[tokio::test]
async fn only_a_site_on_an_accounts_own_port_can_have_a_teams_domain_and_no_site_joins_a_foreign_zone()
-> Result<()> {
    let lab = Lab::loopback()?;
    let world = World::start(&lab).await?;
    let (other, (_, mut server)) = (
        account(&world.cluster, "k", &["team=k"]).await?,
        listener(&world, "http", json!({"sites_only": true}))?,
    );
    let limited = |mut site: Value| {
        let limit = json!({"requests": 1, "zone": "login", "across_policies": true});
        site["spec"]["protections"] = json!([{"name": "limit", "rate_limits": [limit]}]);
        site
    };
    let mut own = limited(site("k", "all", "*"));
    (server["labels"], own["spec"]["virtual_servers"]) =
        (json!({"team": "k"}), json!([server["name"]]));
    apply(&other, json!({"virtual_servers": [server], "sites": [own]}))
        .await
        .map_err(anyhow::Error::msg)?;
    for (client, site) in [
        (&other, site("k", "shared", "a.web.test")),
        (&world.web, limited(site("web", "joins", "a.web.test"))),
    ] {
        let refusal = apply(client, json!({"sites": [site]})).await.err().unwrap_or_default();
        ensure!(
            refusal.contains("outside your scope") || refusal.contains("unknown_reference"),
            "{refusal}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_protection_with_exempt_routes_covers_all_other_requests() -> Result<()> {
    let lab = Lab::loopback()?;
    let world = World::start(&lab).await?;
    let route = |name: &str, enabled: bool| json!({"name": name, "enabled": enabled, "when": {"path": {"prefix": format!("/{name}")}}, "action": {"pool": "app"}});
    let spec = json!({
        "domains": ["shop.test"], "virtual_servers": ["front"], "pool": "app",
        "routes": [route("open", true), route("closed", true), route("off", false)],
        "protections": [{"name": "staff", "allow_sources": ["192.0.2.0/24"], "except_routes": ["open", "off"]}],
    });
    let pool = json!({"name": "app", "spec": {"members": [member("app").await?]}});
    world
        .cluster
        .apply(&json!({"pools": [pool], "sites": [{"name": "shop", "spec": spec}]}))
        .await?;
    for (path, status) in [("/open", 200), ("/closed", 403), ("/off", 403), ("/", 403)] {
        let response = world.get("shop.test", path, "").await?;
        ensure!(response.starts_with(&format!("HTTP/1.1 {status}")), "{path}: {response}");
    }
    Ok(())
}
