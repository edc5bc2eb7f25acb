//! `PURGE` requests to a virtual server with a WAF or a challenge.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_purge_from_a_listed_source_skips_the_waf_and_the_challenge() -> Result<()> {
    let mut site = Site::start(1).await?;
    site.put("credential_sets", "staff", &json!({})).await?;
    let other = post("/?q=attack", FORM, "");
    let purge = Sample { method: "PURGE".to_owned(), ..other.clone() };
    // A purge that finds nothing responds with 404.
    for (filter, settings, expected) in [
        ("waf", json!({"rule_set": "rules", "mode": "block"}), [404, 403, 403]),
        ("challenge", json!({"when": "always"}), [404, 403, 403]),
        ("basic_auth", json!({"credential_set": "staff"}), [401, 401, 401]),
    ] {
        site.spec["http"]["filters"] =
            json!({filter: settings, "cache": {}, "cache_purge": {"sources": ["127.0.0.2"]}});
        site.apply().await?;
        let replies = [
            site.send(0, 2, &purge).await,
            site.send(0, 3, &purge).await,
            site.send(0, 2, &other).await,
        ];
        assert_eq!(replies.map(|it| it.status), expected, "{filter}");
    }
    Ok(())
}
