//! The plan's warnings about sites.

use anyhow::{Result, ensure};
use ballast_client::{Method, Request};
use ballast_test_support::{Lab, TestCa};
use serde_json::{Value, json};

use super::{World, apply, call, site};

#[tokio::test]
async fn the_plan_names_the_sites_that_lose_a_certificate() -> Result<()> {
    let lab = Lab::loopback()?;
    let World { web, cluster, address, .. } = &World::start(&lab).await?;
    let leaf = TestCa::new()?.issue(&["*.web.test"])?;
    let front = |certificates: &[&str]| {
        json!([{"name": "front", "spec": {"protocol": "https", "addresses": [address.ip()], "ports": [address.port()],
            "sites_only": true, "certificates": certificates, "priority": "high"}}])
    };
    let wild = json!({"name": "wild", "spec": {"chain_pem": leaf.chain_pem, "private_key_pem": leaf.key_pem}});
    cluster.apply(&json!({"certificates": [wild], "virtual_servers": front(&["wild"])})).await?;
    for (domain, is_missing) in [("a.b.web.test", true), ("a.web.test", false)] {
        let report = apply(web, json!({"sites": [site("web", "shop", domain)]})).await.unwrap();
        ensure!(report.contains("site_needs_certificate") == is_missing, "{report}");
    }
    let mut mutual = site("web", "mutual", "m.web.test");
    mutual["spec"]["client_auth"] = json!({"mode": "required", "ca_pem": TestCa::new()?.pem()});
    apply(web, json!({"sites": [mutual]})).await.unwrap();
    let explain =
        Request::api(Method::POST, ["explain"]).json(&json!({"site": "mutual", "path": "/"}))?;
    let explained = call(web, explain).await.unwrap();
    ensure!(explained.contains("fails without a client certificate"), "{explained}");
    let plan = |body: Value| {
        call(cluster.client(), Request::api(Method::POST, ["plan"]).json(&body).unwrap())
    };
    let removed = plan(json!({"virtual_servers": front(&[])})).await.unwrap();
    ensure!(removed.contains("has a certificate for a.web.test"), "{removed}");
    let mut automatic = site("web", "shop", "a.web.test");
    automatic["spec"]["acme"] = json!({"account": "ca"});
    let account = json!({"name": "ca", "spec": {"directory_url": format!("https://{address}/"), "terms_of_service_agreed": true}});
    let moved = plan(
        json!({"virtual_servers": front(&[]), "sites": [automatic], "acme_accounts": [account]}),
    )
    .await
    .unwrap();
    ensure!(moved.contains("domain_loses_certificate"), "{moved}");
    Ok(())
}

#[tokio::test]
async fn the_plan_warns_that_a_star_in_a_path_is_no_wildcard() -> Result<()> {
    let lab = Lab::loopback()?;
    let World { web, .. } = &World::start(&lab).await?;
    for (prefix, is_warned) in [("/private/*", true), ("/private", false)] {
        let mut shop = site("web", "shop", "a.web.test");
        shop["spec"]["protections"] =
            json!([{"name": "private", "when": {"path": {"prefix": prefix}}, "deny": true}]);
        let report = apply(web, json!({"sites": [shop]})).await.unwrap();
        ensure!(report.contains("path_wildcard") == is_warned, "{report}");
    }
    Ok(())
}

#[tokio::test]
async fn the_plan_warns_of_settings_that_do_not_work_together() -> Result<()> {
    let lab = Lab::loopback()?;
    let World { cluster, .. } = &World::start(&lab).await?;
    let ca = TestCa::new()?;
    let leaf = ca.issue(&["*.test"])?;
    let plain = |port: u16, http: Value| json!({"protocol": "http", "addresses": ["192.0.2.1"], "ports": [port], "sites_only": true, "http": http});
    let named = |name: &str, spec: Value| json!({"name": name, "spec": spec});
    let rules = json!([
        {"name": "local", "when": {"path": {"prefix": "/local"}}, "allow_sources": ["127.0.0.0/8"]},
        {"name": "login", "when": {"path": {"prefix": "/ops"}}, "filters": {"basic_auth": {"credential_set": "platform"}}},
        {"name": "direct", "when": {"path": {"prefix": "/direct"}}, "action": {"pool": "app"}},
    ]);
    let base = json!({"domains": ["a.test"], "virtual_servers": ["secure"], "pool": "app",
        "protections": [{"name": "old", "when": {"path": {"exact": "/old.php5"}}, "deny": true}]});
    let others = json!({
        "certificates": [named("wild", json!({"chain_pem": leaf.chain_pem, "private_key_pem": leaf.key_pem}))],
        "pools": [named("app", json!({})), named("php", json!({"protocol": "fastcgi", "fastcgi": {"root": "/srv"}}))],
        "credential_sets": [named("own", json!({}))],
        "scripts": [named("guard", json!({"source": "function on_request() end"}))],
        "policies": [named("shared", json!({"rules": rules}))],
        "virtual_servers": [
            named("secure", json!({"protocol": "https", "addresses": ["192.0.2.1"], "ports": [443], "sites_only": true,
                "certificates": ["wild"], "site_policies": ["shared"]})),
            named("forced", plain(80, json!({"force_https": {}}))),
            named("cdn", plain(81, json!({"trusted_proxies": ["198.51.100.0/24"]}))),
        ],
        "sites": [named("b", json!({"domains": ["b.test"], "virtual_servers": ["secure"], "pool": "app"}))],
    });
    for (field, value, code) in [
        ("filters", json!({"lua": {"scripts": ["guard"]}}), "site_scripts_skipped"),
        (
            "client_auth",
            json!({"mode": "optional", "ca_pem": ca.pem()}),
            "client_auth_shares_certificate",
        ),
        (
            "protections",
            json!([{"name": "own", "basic_auth": {"credential_set": "own", "user_header": "X-User"}}]),
            "identity_header_forgeable",
        ),
        (
            "protections",
            json!([{"name": "own", "basic_auth": {"credential_set": "own"}}]),
            "logins_conflict",
        ),
        (
            "routes",
            json!([{"name": "old", "fastcgi": {"root": "/srv", "script_extensions": [".php5"]}, "action": {"pool": "php"}}]),
            "script_path_unprotected",
        ),
        ("auto_ban", json!({"login_failures": 5}), "no_login_path"),
        ("virtual_servers", json!(["forced"]), "site_without_https"),
        ("virtual_servers", json!(["cdn", "secure"]), "site_policy_skipped"),
    ] {
        let mut changed = base.clone();
        changed[field] = value;
        if code == "no_login_path" {
            // The password of the site policy would count as a login.
            changed["virtual_servers"] = json!(["cdn"]);
        }
        for (spec, is_warned) in [(base.clone(), false), (changed, true)] {
            let mut declaration = others.clone();
            declaration["sites"].as_array_mut().unwrap().push(named("a", spec));
            let plan = Request::api(Method::POST, ["plan"]).json(&declaration)?;
            let plan = call(cluster.client(), plan).await.unwrap();
            ensure!(plan.contains(code) == is_warned, "{code}: {plan}");
        }
    }
    for (plain, is_warned) in [("forced", false), ("cdn", true)] {
        let mut declaration = others.clone();
        declaration["teams"] = json!([named(
            "web",
            json!({"label": "team=web", "virtual_servers": [plain, "secure"]})
        )]);
        let plan = Request::api(Method::POST, ["plan"]).json(&declaration)?;
        let plan = call(cluster.client(), plan).await.unwrap();
        ensure!(plan.contains("team_can_skip_protection") == is_warned, "{plain}: {plan}");
    }
    Ok(())
}
