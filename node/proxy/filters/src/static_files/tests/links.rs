//! Symbolic links that leave the root, and roots that are links.

use super::*;

#[tokio::test]
async fn a_link_leaves_the_root_only_into_a_listed_and_allowed_directory() {
    let files = ["../shared/a", "../shared/b.php", "../shared-2/a", "../../outside/a"];
    for (targets, shared) in [(json!([]), "404"), (json!(["@/shared", "@/escape"]), files[0])] {
        let site = Site::new(json!({"symlink_targets": targets}), &files);
        for (target, link) in [
            ("../shared", "uploads"),
            ("../shared/b.php", "source.txt"),
            ("../shared-2", "sibling"),
            ("../shared-2", "../shared/onward"),
            ("../outside", "../escape"),
            ("../escape", "outside"),
        ] {
            symlink(target, site.path(link)).unwrap();
        }
        site.expect(&[("/uploads/a", shared)]).await;
        for target in
            ["/source.txt", "/sibling/a", "/uploads/onward/a", "/outside/a", "/../shared/a"]
        {
            site.expect(&[(target, "404")]).await;
        }
    }
}

#[tokio::test]
async fn a_link_does_not_publish_an_internal_location() {
    let internal = json!([{"prefix": "/protected", "root": "@/shared/private"}]);
    let settings = json!({"symlink_targets": ["@/shared"], "internal_locations": internal});
    let site = Site::new(settings, &["../shared/a", "../shared/private/a"]);
    symlink("../shared", site.path("uploads")).unwrap();
    site.expect(&[("/uploads/a", "../shared/a"), ("/uploads/private/a", "404")]).await;
}

#[tokio::test]
async fn the_log_and_explain_name_a_link_that_is_not_followed() {
    let site = Site::new(json!({"fallback": "pool"}), &["../shared/a"]);
    symlink("../shared/a", site.path("a")).unwrap();
    let names_link = |text: &str| text.contains("/shared/a, ") && text.contains("symlink_targets");
    assert!(names_link(&site.host.run(&site.filters, get("/a", &[])).await.1.detail));
    site.host.is_dry_run.set(true);
    let cx = site.host.context(get("/a", &[]));
    let mut chain = FilterSet::chain([&site.filters].into_iter(), &cx.destination).unwrap();
    chain.request(&cx, &mut get("/a", &[]).into()).await;
    assert!(cx.take_explanations().iter().any(|(_, text)| names_link(text)));
}

#[tokio::test]
async fn a_resolved_root_follows_the_release_link() {
    let settings = json!({"root": "@/current", "fallback": "pool", "resolve_root": true});
    let site = Site::new(settings, &["../r1/a.php", "../r2/a.php"]);
    for release in ["r1", "r2"] {
        symlink(release, site.path("../next")).unwrap();
        fs::rename(site.path("../next"), site.path("../current")).unwrap();
        site.wait_a_second();
        let root = site.path("..").join(release).canonicalize().unwrap();
        for target in ["/a.php", "/route"] {
            let cx = site.host.context(get(target, &[]));
            let mut chain = FilterSet::chain([&site.filters].into_iter(), &cx.destination).unwrap();
            chain.request(&cx, &mut get(target, &[]).into()).await;
            let expected = [("DOCUMENT_ROOT", root.as_os_str().as_bytes().to_vec())];
            assert_eq!(chain.select_upstream(&cx).parameters, expected);
        }
    }
}
