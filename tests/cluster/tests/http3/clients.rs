//! Independent clients: ngtcp2, aioquic, curl and Chromium.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use ballast_test_support::{process, programs, unpacked};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::json;

use super::{LIMIT, NAME, Site};

const LARGE_BYTES: usize = 4 << 20;

/// Runs ngtcp2's client, and returns the content of the response.
async fn gtlsclient(site: &Site, host: &str, path: &str, options: &[&str]) -> Result<Vec<u8>> {
    let directory = tempfile::tempdir_in(site.lab.dir())?;
    let mut command = Command::new("gtlsclient");
    command.args(["--quiet", "--exit-on-all-streams-close", "--sni", NAME]).args(options);
    command.arg("--download").arg(directory.path()).current_dir(site.lab.dir());
    command.args([host, &site.port.to_string(), &format!("https://{NAME}{path}")]);
    process::run(command, 2 * LIMIT).await.context("gtlsclient, of the package ngtcp2-client")?;
    let file = std::fs::read_dir(directory.path())?.next().context("no response")??;
    Ok(std::fs::read(file.path())?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ngtcp2_is_served_through_loss_key_updates_migration_and_retry() -> Result<()> {
    let mut site = Site::start(1).await?;
    site.spec["addresses"] = json!(["0.0.0.0", "::1"]);
    site.spec["http"]["quic"] = json!({"early_data": true});
    site.apply().await?;
    let host = site.address(0).ip().to_string();
    let content: Vec<u8> = (0..251).cycle().take(LARGE_BYTES).collect();
    std::fs::write(site.lab.dir().join("upload"), &content)?;
    for (host, options) in [
        (host.as_str(), &[][..]),
        ("::1", &[]),
        (&host, &["--tx-loss=0.05", "--rx-loss=0.05"]),
        (&host, &["--key-update=1ms"]),
        (&host, &["--change-local-addr=1ms"]),
        (&host, &["--change-local-addr=1ms", "--nat-rebinding"]),
        (&host, &["--ciphers=NORMAL:-VERS-ALL:+VERS-TLS1.3:-CIPHER-ALL:+CHACHA20-POLY1305"]),
        // A reserved version, which leads to version negotiation.
        (&host, &["--version=0x1a2a3a4a", "--preferred-versions=v1"]),
    ] {
        let options = [options, &["--http-method=POST", "--data=upload"]].concat();
        let echoed = gtlsclient(&site, host, "/echo", &options).await.context(options.join(" "))?;
        ensure!(echoed == content, "{options:?}: {} bytes", echoed.len());
    }
    let resuming = ["--session-file=session", "--tp-file=parameters"];
    gtlsclient(&site, &host, "/headers?delay_ms=100", &resuming).await?;
    let early = String::from_utf8(gtlsclient(&site, &host, "/headers", &resuming).await?)?;
    ensure!(early.contains(r#"["early-data","1"]"#) && early.contains(r#""3.0 "#), "{early}");

    ensure!(site.metric("quic_retries_total").await? == 0);
    site.spec["http"]["quic"] = json!({"retry": "always"});
    site.apply().await?;
    ensure!(gtlsclient(&site, &host, "/a", &["--nstreams=1000"]).await? == b"origin\n");
    ensure!(site.metric("quic_retries_total").await? > 0);
    ensure!(site.metric("virtual_server_http3_requests_total").await? == 1_010);
    site.logged(json!({"protocol": "http/3", "uri": "/echo", "status": 200})).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn aioquic_gets_websockets_trailers_grpc_and_client_authentication() -> Result<()> {
    let mut site = Site::start(1).await?;
    let client_auth = json!({"mode": "required", "ca_pem": site.ca.pem()});
    site.spec["tls"] = json!({"by_name": [{"server_names": ["mutual.test"], "tls": {"client_auth": client_auth}}]});
    site.spec["http"]["quic"] = json!({"early_data": true, "retry": "always"});
    site.spec["policies"] = json!(["grpc"]);
    let rule =
        json!({"name": "grpc", "when": {"path": {"prefix": "/Echo/"}}, "action": {"pool": "grpc"}});
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let member = listener.local_addr()?;
    tokio::spawn(async move {
        let echo = service_fn(async |request: Request<Incoming>| {
            Response::builder().header("content-type", "application/grpc").body(request.into_body())
        });
        let stream = TokioIo::new(listener.accept().await?.0);
        anyhow::Ok(http2::Builder::new(TokioExecutor::new()).serve_connection(stream, echo).await?)
    });
    let pool =
        json!({"protocol": "http2", "members": [{"address": member.ip(), "port": member.port()}]});
    site.cluster
        .apply(&json!({"pools": [{"name": "grpc", "spec": pool}],
            "policies": [{"name": "grpc", "spec": {"rules": [rule]}}]}))
        .await?;
    site.apply().await?;
    let (directory, identity) = (site.lab.dir(), site.ca.issue(&["alice"])?);
    site.ca.write_pem(&directory.join("ca.pem"))?;
    std::fs::write(directory.join("client.pem"), identity.chain_pem)?;
    std::fs::write(directory.join("client.key"), identity.key_pem)?;
    let python =
        programs::find("aioquic-python").context("`cargo xtask setup` installs aioquic")?;
    let mut command = Command::new(python);
    command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/http3/aioquic_client.py"));
    command.args([site.address(0).ip().to_string(), site.port.to_string()]).current_dir(directory);
    process::run(command, 2 * LIMIT).await?;
    site.logged(
        json!({"reason": "tls_handshake", "detail": "the client did not present a certificate"}),
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn chromium_loads_a_page_and_tcp_clients_get_alt_svc() -> Result<()> {
    let site = Site::start(1).await?;
    let (ip, port, directory) = (site.address(0).ip(), site.port, site.lab.dir());
    site.ca.write_pem(&directory.join("ca.pem"))?;
    let mut curl = Command::new("curl");
    curl.args(["-sSI", "--cacert", "ca.pem", "--resolve", &format!("{NAME}:{port}:{ip}")]);
    curl.arg(format!("https://{NAME}:{port}/")).current_dir(directory);
    let head = String::from_utf8(process::run(curl, LIMIT).await?.stdout)?;
    ensure!(head.contains(&format!("alt-svc: h3=\":{port}\"; ma=86400\r\n")), "{head}");

    let mut hash = Command::new("sh");
    let script = "openssl x509 -in ca.pem -pubkey -noout | openssl pkey -pubin -outform der \
                  | openssl dgst -sha256 -binary | base64";
    hash.args(["-c", script]).current_dir(directory);
    let hash = String::from_utf8(process::run(hash, LIMIT).await?.stdout)?;
    let mut chromium = Command::new("chromium-headless-shell");
    chromium
        .args(["--no-sandbox", "--disable-background-networking", "--enable-quic", "--dump-dom"])
        .args([
            format!("--user-data-dir={}", directory.join("chromium").display()),
            format!("--host-resolver-rules=MAP {NAME} {ip}, MAP * ~NOTFOUND"),
            format!("--origin-to-force-quic-on={NAME}:{port}"),
            format!("--ignore-certificate-errors-spki-list={}", hash.trim()),
            format!("https://{NAME}:{port}/headers"),
        ]);
    let page = String::from_utf8(process::run(chromium, 2 * LIMIT).await?.stdout)?;
    ensure!(page.contains(r#"["via","3.0 "#) && page.contains("Chrome"), "{page}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn curl_learns_alt_svc_and_uploads_through_a_retry() -> Result<()> {
    let mut site = Site::start(1).await?;
    site.spec["http"]["quic"] = json!({"retry": "always"});
    site.apply().await?;
    let (dir, content) = (site.lab.dir(), (0..251).cycle().take(LARGE_BYTES).collect::<Vec<u8>>());
    std::fs::write(dir.join("upload"), &content)?;
    std::fs::write(dir.join("ca.pem"), site.ca.pem())?;
    for (option, version) in [("--http2", "2"), ("--http3-only", "3")] {
        let mut curl = unpacked::trixie("usr/bin/curl")?;
        curl.current_dir(dir).args([
            option,
            "--noproxy",
            "*",
            "--cacert",
            "ca.pem",
            "--alt-svc",
            "alt-svc",
        ]);
        curl.args([
            "-sSo",
            "echoed",
            "--data-binary",
            "@upload",
            "-w",
            "%{http_version}",
            "--resolve",
        ]);
        curl.args([
            format!("{NAME}:{}:{}", site.port, site.address(0).ip()),
            format!("https://{NAME}:{}/echo", site.port),
        ]);
        ensure!(process::run(curl, 2 * LIMIT).await?.stdout == version.as_bytes());
        ensure!(std::fs::read(dir.join("echoed"))? == content, "{option}");
        ensure!(
            std::fs::read_to_string(dir.join("alt-svc"))?
                .contains(&format!("h3 {NAME} {}", site.port))
        );
    }
    ensure!(site.metric("quic_retries_total").await? > 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_without_a_name_gets_the_certificate_of_the_address() -> Result<()> {
    let mut site = Site::start(1).await?;
    let address = site.address(0).ip().to_string();
    let certificate = site.ca.issue(&[&address])?;
    let spec = json!({"chain_pem": certificate.chain_pem, "private_key_pem": certificate.key_pem});
    site.cluster.apply(&json!({"certificates": [{"name": "address", "spec": spec}]})).await?;
    site.spec["certificates"] = json!(["shop", "address"]);
    site.apply().await?;
    for name in [&address, NAME] {
        let connector = super::Connector::new(site.address(0), name, site.ca.pem(), false)?;
        connector.connect().await.with_context(|| format!("connecting to {name}"))?;
    }
    Ok(())
}
