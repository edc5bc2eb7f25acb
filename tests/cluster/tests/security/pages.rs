//! Error, block and challenge pages in a site's own design.

use anyhow::{Result, ensure};
use ballast_waf::samples::Sample;
use serde_json::json;

use super::Site;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_kind_of_page_shows_the_request_id() -> Result<()> {
    let mut site = Site::start(1).await?;
    let body = "id=${request_id} `${own}`";
    let file = site.write("403.html", body)?;
    for (older, filter) in [
        (json!([{"body": body}]), json!(null)),
        (json!([]), json!({"pages": [{"body": body}]})),
        (json!([]), json!({"pages": [{"file": file}]})),
    ] {
        site.spec["http"]["error_pages"] = older;
        site.spec["http"]["filters"]["error_pages"] = filter;
        site.apply().await?;
        let blocked = || Sample::get("/?q=attack");
        let malformed = Sample::get("/").with_header("Content-Length", "x");
        for request in [
            blocked(),
            blocked().with_header("X-Request-ID", "mine-1"),
            blocked().with_header("X-Request-ID", "<b>"),
            malformed,
        ] {
            let reply = site.send(0, 2, &request).await;
            let page = body.replace("${request_id}", reply.header("x-request-id")?);
            ensure!(reply.text.ends_with(&page) && !reply.text.contains("<b>"), "{reply:?}");
        }
    }
    site.set_policy(json!([{"name": "plain", "filters": {"disable": ["error_pages"]}}])).await?;
    ensure!(!site.send(0, 2, &Sample::get("/?q=attack")).await.text.contains("${own}"));
    site.spec["http"]["error_pages"] = json!([{"body": "${host}"}]);
    let report = site
        .cluster
        .apply(&json!({"virtual_servers": [{"name": "site", "spec": site.spec}]}))
        .await?;
    ensure!(format!("{report:?}").contains("page_variable"), "{report:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sites_pages_cover_bans_protections_and_maintenance() -> Result<()> {
    let mut site = Site::start(1).await?;
    site.spec["http"]["filters"]["error_pages"] = json!({"pages": [{"body": "shared page"}]});
    site.apply().await?;
    let pages =
        json!({"pages": [{"statuses": [403, 503], "file": site.write("own.html", "own page")?}]});
    let app = json!({"domains": ["app.test"], "virtual_servers": ["site"], "filters": {"error_pages": pages},
        "protections": [{"name": "office", "allow_sources": ["127.0.0.2", "127.0.0.3"]}]});
    site.put("sites", "app", &app).await?;
    site.ban("site:app", "127.0.0.3").await?;
    let expect = async |client, status, page: &str| {
        let reply = site.send(0, client, &Sample::get("/")).await;
        ensure!(reply.status == status && reply.text.ends_with(page), "{client}: {reply:?}");
        Ok(())
    };
    expect(2, 404, "shared page").await?;
    expect(3, 403, "own page").await?;
    expect(4, 403, "own page").await?;
    site.cluster.ctl().run(["site", "maintenance", "app", "--wait"]).await?;
    expect(2, 503, "own page").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_challenge_on_one_path_has_its_own_page_and_hides_its_cookie_on_all_paths() -> Result<()>
{
    let mut site = Site::start(1).await?;
    let login = json!({"path": {"prefix": "/login"}});
    let rules =
        |challenge| json!([{"name": "login", "when": login, "filters": {"challenge": challenge}}]);
    ensure!(site.set_policy(rules(json!({"page": "no placeholder"}))).await.is_err());
    let challenge = json!({"page": "<h1>Shop {data} ${request_id}</h1>${challenge}"});
    let cache = json!({"cache": {"default_ttl": [{"statuses": ["200"], "ttl_s": 600}]}});
    site.spec["http"]["filters"] = cache.clone();
    site.set_policy(rules(challenge.clone())).await?;
    let shop = json!({"domains": ["shop.test"], "virtual_servers": ["site"], "pool": "web", "filters": cache,
        "protections": [{"name": "login", "when": login, "challenge": challenge}]});
    site.put("sites", "shop", &shop).await?;
    for host in ["app.test", "shop.test"] {
        let get = |path| Sample::get(path).with_header("Host", host);
        let page = site.send(0, 2, &get("/login").with_header("X-Request-ID", "r1")).await;
        ensure!(
            page.text.contains("<h1>Shop {data} r1</h1><div id=\"ballast-challenge\""),
            "{page:?}"
        );
        ensure!(page.header("content-security-policy")?.contains("style-src 'self'"));
        let cookie = page.header("set-cookie")?.split(';').next().unwrap_or_default();
        ensure!(site.status(&get("/login").with_header("Cookie", cookie)).await == 200);
        for result in ["stored", "hit"] {
            let reply = site.send(0, 2, &get("/headers").with_header("Cookie", cookie)).await;
            ensure!(
                reply.header("cache-status")?.contains(result)
                    && !reply.text.contains("ballast_challenge"),
                "{reply:?}"
            );
        }
    }
    Ok(())
}
