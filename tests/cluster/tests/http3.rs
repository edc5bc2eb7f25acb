//! HTTP/3 on real nodes.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use ballast_model::NodeRole;
use ballast_test_support::http3::Connector;
use ballast_test_support::{Cluster, Lab, NodeOptions, Origin, TestCa, wait_for};
use serde_json::{Value, json};

mod clients;
mod early_data;
mod errors;
mod survival;

const LIMIT: Duration = Duration::from_secs(30);
const NAME: &str = "shop.test";

/// Nodes with four workers and a virtual server with HTTP/3 on all their addresses.
struct Site {
    cluster: Cluster,
    _origin: Origin,
    ca: TestCa,
    port: u16,
    /// The virtual server.
    spec: Value,
    lab: Lab,
}

impl Site {
    async fn start(node_count: usize) -> Result<Self> {
        let (lab, ca) = (Lab::loopback()?, TestCa::new()?);
        let origin = Origin::start(&lab.host("origin", 21)?).await?;
        let access_log = lab.dir().join("access.log").display().to_string();
        let options = NodeOptions { workers: 4, access_log, ..NodeOptions::new(NodeRole::Traffic) };
        let plan = [("a", options.clone()), ("b", options)];
        let cluster = Cluster::form(&lab, &plan[..node_count], |_| ()).await?;
        let (certificate, member) = (ca.issue(&[NAME, "mutual.test"])?, origin.http());
        cluster
            .apply(&json!({
                "certificates": [{"name": "shop", "spec": {
                    "chain_pem": certificate.chain_pem, "private_key_pem": certificate.key_pem}}],
                "pools": [{"name": "web", "spec": {"members": [{"address": member.ip(), "port": member.port()}]}}],
            }))
            .await?;
        // Tickets and connection IDs need the cluster's first key.
        let has_key = async || {
            cluster.nodes.iter().any(|it| it.log().contains("rotated the session ticket key"))
        };
        wait_for("the ticket key", LIMIT, has_key).await?;
        let port = cluster.nodes[0].host().free_port()?;
        let spec = json!({"protocol": "https", "addresses": ["0.0.0.0"], "ports": [port], "pool": "web",
            "certificates": ["shop"], "http": {"http3": true}});
        let site = Self { cluster, _origin: origin, ca, port, spec, lab };
        site.apply().await?;
        Ok(site)
    }

    async fn apply(&self) -> Result<()> {
        let declaration = json!({"virtual_servers": [{"name": "shop", "spec": self.spec}]});
        self.cluster.apply(&declaration).await.map(drop)
    }

    fn address(&self, node: usize) -> SocketAddr {
        self.cluster.nodes[node].host().socket(self.port)
    }

    fn connector(&self) -> Result<Connector> {
        Connector::new(self.address(0), NAME, self.ca.pem(), true)
    }

    /// The sum, over all nodes, of the samples that start with `ballast_` and `name`.
    async fn metric(&self, name: &str) -> Result<u64> {
        let mut sum = 0;
        for index in 0..self.cluster.nodes.len() {
            let text = self.cluster.client_of(index).metrics().await?;
            let lines = text.lines().filter(|line| line.starts_with(&format!("ballast_{name}")));
            sum +=
                lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum::<u64>();
        }
        Ok(sum)
    }

    /// Waits for an access log record that has all of these fields.
    async fn logged(&self, fields: Value) -> Result<()> {
        let has_fields = |line: &str| {
            let record: Value = serde_json::from_str(line).unwrap_or_default();
            fields.as_object().into_iter().flatten().all(|(name, value)| record[name] == *value)
        };
        let log = || std::fs::read_to_string(self.lab.dir().join("access.log")).unwrap_or_default();
        wait_for(&format!("the record {fields}"), LIMIT, async || log().lines().any(has_fields))
            .await
    }
}
