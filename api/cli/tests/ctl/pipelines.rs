//! What CI pipelines and deploy scripts do with `ballastctl`.

use std::fs;

use serde_json::Value;

use super::{Cluster, DECLARATION, GROUPS, PASSWORD};

pub(super) async fn signed_in() -> Cluster {
    let cluster = Cluster::start().await;
    let password = cluster.file("password", &format!("{PASSWORD}\n"));
    let login = ["login", &cluster.url, "--username", "admin", "--password-file", &password];
    cluster.succeeds(&[&login[..], &["--ca-fingerprint", &cluster.fingerprint]].concat()).await;
    cluster
}

fn folder(cluster: &Cluster, name: &str) -> String {
    let path = cluster.home.path().join(name);
    fs::create_dir_all(&path).unwrap();
    path.display().to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_secret_from_the_environment_reaches_neither_the_output_nor_the_folder() {
    let cluster = signed_in().await;
    folder(&cluster, "site/policies");
    let site = folder(&cluster, "site");
    let text = "kind: policy\nname: origin\nspec:\n  secrets: {origin: !env SITE_NOTE}\n  rules:\n  - name: r\n    \
                request_headers: {set: {X-Origin: \"${secret.origin}\"}}\n";
    let file = cluster.file("site/policies/origin.yaml", text);
    let mut printed = cluster.succeeds(&["apply", "-f", &site]).await;
    assert!(
        printed.contains("/spec/secrets: \"(secret)\"") && printed.contains("X-Origin"),
        "{printed}"
    );
    printed += &cluster.succeeds(&["get", "policy", "origin", "-o", "yaml"]).await;
    assert!(!printed.contains("elsewhere"), "{printed}");

    // In a plain header value it is readable: apply warns, and an export leaves the file alone.
    let plain = text
        .replace("  secrets: {origin: !env SITE_NOTE}\n", "")
        .replace("\"${secret.origin}\"", "!env SITE_NOTE");
    fs::write(&file, &plain).unwrap();
    let warned = cluster.fails(0, &["apply", "-f", &site]).await;
    assert!(warned.contains("origin.yaml:6: every viewer can read"), "{warned}");
    let noted = cluster.fails(0, &["export", "--split", &site]).await;
    assert!(
        noted.contains("policies/origin is not exported") && !noted.contains("not part"),
        "{noted}"
    );
    assert_eq!(fs::read_to_string(&file).unwrap(), plain);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_label_accepts_one_warning() {
    let cluster = signed_in().await;
    let monitor = |code: &str| {
        let text = format!(
            "kind: monitor\nname: m\nlabels: {{ballast.lb/accept-{code}: \"true\"}}\n\
             spec: {{type: redis, use_password: true, password: secret}}\n"
        );
        cluster.file("monitor.yaml", &text)
    };
    let file = monitor("other");
    assert!(cluster.fails(1, &["validate", "--strict", "-f", &file]).await.contains("clear text"));
    assert!(cluster.succeeds(&["apply", "-f", &file]).await.contains("clear text"));
    monitor("monitor_password_in_clear");
    cluster.succeeds(&["validate", "--strict", "-f", &file]).await;
    assert!(!cluster.succeeds(&["apply", "-f", &file]).await.contains("clear text"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_are_validated_without_a_node() {
    let cluster = Cluster::start().await;
    let site = folder(&cluster, "site");
    cluster.file("site/empty.yaml", "");
    cluster.file("site/web.json", DECLARATION);
    let server = "kind: virtual-server\nname: shop\nspec:\n  protocol: http\n  addresses: [0.0.0.0]\n  ports: [80]\n  pool: web\n";
    cluster.file("site/shop.yaml", server);
    assert_eq!(
        cluster.succeeds(&["validate", "--strict", "-f", &site]).await,
        "2 resources are valid\n"
    );

    let other = server.replace("shop", "other").replace("[80]", "[81]").replace("web", "elsewhere");
    cluster.file(
        "site/other.yaml",
        &format!(
            "{other}---\nkind: monitor\nname: m\nspec: {{type: tcp, port: !env-value UNSET}}\n"
        ),
    );
    let warned = cluster.fails(0, &["validate", "-f", &site]).await;
    assert!(
        warned.contains("other.yaml:7: pools/elsewhere is not defined in these files"),
        "{warned}"
    );
    assert!(warned.contains("other.yaml:11: the variable UNSET is not set"), "{warned}");
    cluster.fails(1, &["validate", "--strict", "-f", &site]).await;

    cluster.file("site/other.yaml", &server.replace("shop", "other"));
    cluster.file("site/web.json", &DECLARATION.replace("80", "0"));
    cluster.file(
        "site/alive.yaml",
        "kind: monitor\nname: m\nspec:\n  type: tcp\n  rize: 1\n  fall: x\n",
    );
    let errors = cluster.fails(1, &["validate", "-f", &site]).await;
    for part in [
        "alive.yaml:5: /spec/rize",
        "alive.yaml:6: /spec/fall",
        "web.json:2: pools/web",
        "other.yaml:",
    ] {
        assert!(errors.contains(part), "{part}: {errors}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plans_show_new_resources_and_what_get_prints_can_be_applied() {
    let cluster = signed_in().await;
    let file = cluster.file("web.json", DECLARATION);
    let created = cluster.succeeds(&["apply", "-f", &file]).await;
    assert!(
        created.contains("  /spec/members/0: {\"address\":\"10.0.0.1\",\"port\":80}\n"),
        "{created}"
    );
    for get in
        ["get pool web -o yaml", "get pools -o yaml", "get pool web -o json", "get pools -o json"]
    {
        let printed = cluster.succeeds(&get.split(' ').collect::<Vec<_>>()).await;
        let file = cluster.file("printed", &printed.replace("round_robin", "least_connections"));
        let planned = cluster.succeeds(&["plan", "-f", &file]).await;
        assert!(planned.starts_with("update pools/web\n  /spec/algorithm:"), "{get}: {planned}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_script_names_several_nodes_and_a_ca_file_and_checks_the_status() {
    let cluster = signed_in().await;
    let token = cluster.succeeds(&["token", "create", "ci", "--role", "editor"]).await;
    let info: Value =
        serde_json::from_str(&cluster.succeeds(&["cluster", "status", "-o", "json"]).await)
            .unwrap();
    let ca = cluster.file("ca.pem", info["ca_certificate_pem"].as_str().unwrap());
    cluster.succeeds(&["logout"]).await;
    // Bound, so that nobody else gets the port, and not listening.
    let dead = tokio::net::TcpSocket::new_v4().unwrap();
    dead.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let urls = format!("https://{},{}", dead.local_addr().unwrap(), cluster.url);
    let variables =
        [("BALLAST_URL", urls.as_str()), ("BALLAST_TOKEN", &token), ("BALLAST_CA_CERT", &ca)];
    let exit_code =
        async |arguments: &[&str]| cluster.ctl_with(&variables, arguments).await.status.code();
    assert_eq!(exit_code(&["status", "--check"]).await, Some(0));
    assert_eq!(
        cluster.ctl_with(&variables[..2], &["status"]).await.status.code(),
        Some(1),
        "no CA, no trust"
    );
    // Nobody owns this group.
    assert_eq!(exit_code(&["apply", "-f", &cluster.file("groups.json", GROUPS)]).await, Some(0));
    assert_eq!(exit_code(&["status"]).await, Some(0));
    assert_eq!(exit_code(&["status", "--check"]).await, Some(1));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_the_last_file_of_a_kind_deletes_its_resource() {
    let cluster = signed_in().await;
    let text = "pools: [{name: web, labels: {team: blog}, spec: {}}]\nmonitors: [{name: m, labels: {team: blog}, spec: {type: tcp}}]";
    cluster.succeeds(&["apply", "-f", &cluster.file("all.yaml", text)]).await;
    let site = folder(&cluster, "site");
    cluster.succeeds(&["export", "--label", "team=blog", "--split", &site]).await;
    fs::remove_file(format!("{site}/monitors/m.yaml")).unwrap();
    let applied =
        cluster.succeeds(&["apply", "-f", &site, "--prune", "--label", "team=blog"]).await;
    assert!(applied.contains("delete monitors/m"), "{applied}");
    cluster.stop().await;
}
