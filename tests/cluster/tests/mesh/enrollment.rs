//! How sidecars get their identity.

use std::process::Command;

use anyhow::{Result, ensure};
use ballast_model::mesh::WorkloadState;
use ballast_test_support::{Cluster, Lab, Sidecar, process};
use serde_json::json;

use super::LIMIT;

const SECRET: &str = "a secret that only the token issuer has";

/// Signs the claims in its first argument with HS256.
const SIGN: &str = r#"
import base64, hmac, sys
encode = lambda data: base64.urlsafe_b64encode(data).rstrip(b"=")
text = encode(b'{"alg":"HS256"}') + b"." + encode(sys.argv[1].encode())
print((text + b"." + encode(hmac.digest(sys.argv[2].encode(), text, "sha256"))).decode())
"#;

async fn service_account_token(account: &str, audience: &str) -> Result<Vec<u8>> {
    let pod = json!({ "pod": { "name": "web-7d9f", "uid": "4711" } });
    let claims = json!({ "sub": format!("system:serviceaccount:{account}"), "aud": [audience], "exp": u32::MAX, "kubernetes.io": pod });
    let mut python = Command::new("python3");
    python.args(["-c", SIGN, &claims.to_string(), SECRET]);
    Ok(process::run(python, LIMIT).await?.stdout)
}

async fn ensure_refused(sidecar: &mut Sidecar, token: &[u8], reason: &str) -> Result<()> {
    std::fs::write(sidecar.host().dir()?.join("sidecar.token"), token)?;
    sidecar.resume()?;
    ensure!(!sidecar.process()?.wait(LIMIT).await?.success());
    ensure!(
        sidecar.log().lines().last().is_some_and(|it| it.contains(reason)),
        "{}",
        sidecar.log()
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_valid_token_of_the_service_enrolls() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::one_node(&lab).await?;
    let kubernetes = json!({ "jwt_provider": "k8s", "service_accounts": ["shop/web"] });
    let declaration = json!({
        "meshes": [{ "name": "main", "spec": { "trust_domain": "shop.test", "port": cluster.nodes[0].host().free_port()? } }],
        "jwt_providers": [{ "name": "k8s", "spec": { "hmac": { "secret": SECRET }, "audiences": ["ballast"] } }],
        "mesh_services": [{ "name": "web", "spec": { "kubernetes": kubernetes } }, { "name": "other", "spec": {} }],
    });
    cluster.apply(&declaration).await?;
    let fingerprint =
        format!("--ca-fingerprint={}", cluster.client().mesh_status().await?.ca_fingerprint);
    let host = lab.host("web-7d9f", 21)?;
    let mut sidecar = Sidecar::prepare(&cluster, &host, "other", None)
        .await?
        .with(&[], &["--service=web", &fingerprint]);
    let file = host.dir()?.join("sidecar.token");
    let of_other = std::fs::read_to_string(&file)?;
    let mut parts: Vec<_> = of_other.split('.').collect();
    let zeros = "0".repeat(48);
    parts[1] = &zeros;
    for (token, reason) in [
        (of_other.clone().into_bytes(), "is for service other, not web"),
        (parts.join(".").into_bytes(), "unknown, expired, used up or deleted"),
        (of_other.as_bytes()[..40].to_vec(), "does not contain a complete enrollment token"),
        (
            service_account_token("shop:other", "ballast").await?,
            "is not in kubernetes.service_accounts",
        ),
        (service_account_token("shop:web", "vault").await?, "the service account token is invalid"),
    ] {
        ensure_refused(&mut sidecar, &token, reason).await?;
    }
    ensure!(cluster.client().mesh_status().await?.workloads.is_empty());

    let valid = service_account_token("shop:web", "ballast").await?;
    std::fs::write(&file, [b"\xef\xbb\xbf", &valid[..], b"\r\n"].concat())?;
    sidecar.resume()?;
    sidecar.wait_for_state(&cluster, WorkloadState::Healthy).await?;
    cluster.client().revoke_workload("web", "web-7d9f").await?;
    sidecar.process()?.wait(LIMIT).await?;
    ensure_refused(&mut sidecar, &valid, "this pod has been revoked").await
}
