//! The WAF, bans and the browser challenge on real nodes.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_model::NodeRole;
use ballast_test_support::{Cluster, Lab, NodeOptions, Origin};
use ballast_waf::samples::Sample;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;

mod bans;
mod cdn;
mod challenge;
mod learning;
mod pages;
mod purge;
mod waf;

const LIMIT: Duration = Duration::from_secs(30);
const FORM: &str = "application/x-www-form-urlencoded";
const RULES: &str = r#"SecRule ARGS|REQUEST_COOKIES "@contains attack" "id:1,deny,msg:'Attack'"
SecRule RESPONSE_BODY "@contains leak" "id:2,phase:4,deny,msg:'Leak'""#;

/// The virtual server `site`, with a blocking WAF. It trusts 127.0.0.9 as a proxy.
struct Site {
    cluster: Cluster,
    _origin: Origin,
    port: u16,
    spec: Value,
    lab: Lab,
}

#[derive(Debug)]
struct Reply {
    /// 0 if the connection was closed.
    status: u16,
    text: String,
}

impl Reply {
    fn header(&self, name: &str) -> Result<&str> {
        let mut fields = self.text.lines().filter_map(|line| line.split_once(": "));
        Ok(fields.find(|it| it.0.eq_ignore_ascii_case(name)).with_context(|| self.text.clone())?.1)
    }
}

impl Site {
    async fn start(node_count: usize) -> Result<Self> {
        let lab = Lab::loopback()?;
        let origin = Origin::start(&lab.host("origin", 21)?).await?;
        let access_log = lab.dir().join("access.log").display().to_string();
        let files = lab.dir().join("files");
        std::fs::create_dir(&files)?;
        let options = NodeOptions {
            access_log,
            allowed_directory: Some(files),
            ..NodeOptions::new(NodeRole::Traffic)
        };
        let cluster =
            Cluster::form(&lab, &[("a", options.clone()), ("b", options)][..node_count], |_| ())
                .await?;
        cluster.use_node(0).await?;
        let port = cluster.nodes[0].host().free_port()?;
        let spec = json!({"protocol": "http", "addresses": ["0.0.0.0"], "ports": [port], "pool": "web",
            "http": {"trusted_proxies": ["127.0.0.9"], "filters": {"waf": {"rule_set": "rules", "mode": "block"}}}});
        let member = origin.http();
        let site = Self { cluster, _origin: origin, port, spec, lab };
        site.set_member(member).await?;
        site.set_rules(json!({"own.conf": RULES})).await?;
        site.apply().await?;
        Ok(site)
    }

    async fn put(&self, list: &str, name: &str, spec: &Value) -> Result<()> {
        self.cluster.apply(&json!({list: [{"name": name, "spec": spec}]})).await.map(drop)
    }

    /// Replaces a file that the nodes may read, and returns its path.
    fn write(&self, name: &str, content: &str) -> Result<std::path::PathBuf> {
        let [new, path] = ["new", name].map(|name| self.lab.dir().join("files").join(name));
        std::fs::write(&new, content)?;
        std::fs::rename(new, &path)?;
        Ok(path)
    }

    async fn set_policy(&mut self, rules: Value) -> Result<()> {
        self.put("policies", "rules", &json!({"rules": rules})).await?;
        self.spec["policies"] = json!(["rules"]);
        self.apply().await
    }

    async fn set_member(&self, member: SocketAddr) -> Result<()> {
        self.put(
            "pools",
            "web",
            &json!({"members": [{"address": member.ip(), "port": member.port()}]}),
        )
        .await
    }

    async fn set_rules(&self, files: Value) -> Result<()> {
        self.put("waf_rule_sets", "rules", &json!({"files": files})).await
    }

    async fn set_waf(&mut self, field: &str, value: impl Into<Value>) -> Result<()> {
        self.spec["http"]["filters"]["waf"][field] = value.into();
        self.apply().await
    }

    async fn apply(&self) -> Result<()> {
        self.put("virtual_servers", "site", &self.spec).await
    }

    /// Sends a request to a node, from 127.0.0.`client`.
    async fn send(&self, node: usize, client: u8, sample: &Sample) -> Reply {
        let mut bytes =
            format!("{} {} HTTP/1.1\r\nConnection: close\r\n", sample.method, sample.target)
                .into_bytes();
        for (name, value) in &sample.headers {
            bytes.extend([name.as_bytes(), b": ", value, b"\r\n"].concat());
        }
        bytes.extend(b"\r\n".iter().chain(&sample.body));
        let mut response = Vec::new();
        let exchange = async {
            let socket = TcpSocket::new_v4()?;
            socket.bind(([127, 0, 0, client], 0).into())?;
            let mut stream =
                socket.connect(self.cluster.nodes[node].host().socket(self.port)).await?;
            stream.write_all(&bytes).await?;
            stream.read_to_end(&mut response).await
        };
        let _closed = tokio::time::timeout(LIMIT, exchange).await.expect("no response");
        let text = String::from_utf8_lossy(&response).into_owned();
        Reply { status: text.get(9..12).and_then(|it| it.parse().ok()).unwrap_or(0), text }
    }

    async fn status(&self, sample: &Sample) -> u16 {
        self.send(0, 2, sample).await.status
    }

    async fn explain(&self, path: &str) -> Result<String> {
        let request = json!({"virtual_server": "site", "host": "app.test", "path": path, "source": "127.0.0.2"});
        let report = self.cluster.client().explain(&serde_json::from_value(request)?).await?;
        Ok(format!("{} {:?}", report.verdict, report.filters))
    }

    async fn ban(&self, server: &str, network: &str) -> Result<()> {
        self.cluster.ctl().run(["security", "ban", server, network]).await.map(drop)
    }

    async fn wait_for_problem(&self, code: &str) -> Result<()> {
        self.cluster
            .wait_for_status(code, LIMIT, |it| it.diagnostics.iter().any(|it| it.code == code))
            .await
            .map(drop)
    }
}

fn post(target: &str, content_type: &str, body: impl Into<Vec<u8>>) -> Sample {
    Sample { target: target.into(), ..Sample::post(content_type, body) }
}

/// A multipart form. Each part is the rest of its `Content-Disposition`, and its content.
fn multipart(target: &str, parts: &[(&str, &str)]) -> Sample {
    let part = |(name, content): &(&str, &str)| {
        format!("--x7Kq\r\nContent-Disposition: form-data; {name}\r\n\r\n{content}\r\n")
    };
    post(
        target,
        "multipart/form-data; boundary=x7Kq",
        parts.iter().map(part).collect::<String>() + "--x7Kq--\r\n",
    )
}
