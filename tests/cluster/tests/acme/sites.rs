//! The automatic certificates of sites.

use ballast_client::{Method, Request};

use super::locations::preview;
use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_file_points_to_the_rollback_that_restores_its_certificate() -> Result<()> {
    let (lab, ca) = (Lab::loopback()?, TestCa::new()?);
    let [plain_port, port] = common_ports(&lab)?;
    let mut pebble = Pebble::start(&lab, &ca, (plain_port, port), lab.address(NODES[0]).into())?;
    let cluster =
        Cluster::form(&lab, &[("a", NodeOptions::new(NodeRole::Traffic))], |_| ()).await?;
    let root = lab.dir().join("root.pem");
    fs::write(&root, pebble.root_pem().await?)?;
    let account = account(&pebble, &ca, "ca", &json!({"challenge": "tls-alpn-01"}));
    let file = |domain: &str| {
        json!({
            "acme_accounts": [account],
            "pools": [{"name": "web", "spec": {}}],
            "virtual_servers": [{"name": "https", "spec": {"protocol": "https", "addresses": ["0.0.0.0"], "ports": [port], "sites_only": true}}],
            "sites": [{"name": "blog", "spec": {"domains": [domain], "virtual_servers": ["https"], "pool": "web", "acme": {"account": "ca"}}}],
        })
    };
    for domain in ["old.example", "new.example"] {
        ensure!(
            !preview(cluster.client(), "apply", &file(domain))
                .await?
                .contains("certificate_in_history")
        );
        cluster.apply(&file(domain)).await?;
        wait_until_served_by_all(&cluster, port, (domain, &root), "").await?;
    }
    drop(pebble);
    let plan = preview(cluster.client(), "apply", &file("old.example")).await?;
    let index = plan
        .split("back to index ")
        .nth(1)
        .and_then(|it| it.split(' ').next())
        .context(plan.clone())?;
    let rollback =
        Request::api(Method::POST, ["rollback"]).json(&json!({"to": index.parse::<u64>()?}))?;
    cluster.client().send(&rollback).await?;
    wait_until_served_by_all(&cluster, port, ("old.example", &root), "").await.map(drop)
}
