use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use ballast_http::Headers;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::testing::{TestHost, compile, get, read};
use crate::{FilterSet, Outcome, Services};

mod links;

const MODIFIED: &str = "Sun, 13 Sep 2020 12:26:40 GMT";
const EARLIER: &str = "Sun, 13 Sep 2020 12:26:39 GMT";

/// A temporary directory in which `allowed` is allowed and `allowed/www` is the default root.
struct Site {
    directory: TempDir,
    host: TestHost,
    filters: FilterSet,
}

struct Reply {
    status: u16,
    headers: Headers,
    body: Vec<u8>,
    reason: Option<FailureReason>,
}

impl Site {
    /// `@` in `settings` stands for the allowed directory. Each file contains its own path.
    fn new(mut settings: Value, files: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let allowed = directory.path().join("allowed");
        fs::create_dir_all(allowed.join("www")).unwrap();
        settings.as_object_mut().unwrap().entry("root").or_insert("@/www".into());
        let settings = settings.to_string().replace('@', allowed.to_str().unwrap());
        let settings: Value = serde_json::from_str(&settings).unwrap();
        let directories = Arc::new(Directories::new([allowed]));
        let services = Services { directories, ..Services::default() };
        let filters = compile(json!({"static_files": settings}), &services);
        let host = TestHost::default();
        host.respond(|_, request| async move {
            let target = String::from_utf8(request.head.target).unwrap();
            Ok(Response::new(200).with_body(format!("pool {target}")))
        });
        let site = Self { directory, host, filters };
        files.iter().for_each(|path| site.write(path, path));
        site
    }

    /// `path` is relative to the default root.
    fn path(&self, path: &str) -> PathBuf {
        self.directory.path().join("allowed/www").join(path)
    }

    fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        let path = self.path(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        let modified = SystemTime::UNIX_EPOCH + Duration::from_secs(1_600_000_000);
        fs::File::open(path).unwrap().set_modified(modified).unwrap();
    }

    fn wait_a_second(&self) {
        self.host.now_ms.update(|now_ms| now_ms + 1_000);
    }

    async fn send(&self, request: RequestHead) -> Reply {
        let (Response { head, body }, log) = self.host.run(&self.filters, request).await;
        let body = read(body).await.unwrap();
        Reply { status: head.status, headers: head.headers, body, reason: log.reason }
    }

    async fn get(&self, target: &str, headers: &[(&str, &str)]) -> Reply {
        self.send(get(target, headers)).await
    }

    /// Checks the [`Reply::summary`] for each target.
    async fn expect(&self, cases: &[(&str, &str)]) {
        for (target, expected) in cases {
            assert_eq!(self.get(target, &[]).await.summary(), *expected, "{target}");
        }
    }
}

impl Reply {
    /// The body of a 200 response, the location of a redirect, or else the status.
    fn summary(&self) -> String {
        match self.status {
            200 => String::from_utf8_lossy(&self.body).into_owned(),
            301 => format!("to {}", self.header("location")),
            status => status.to_string(),
        }
    }

    fn header(&self, name: &str) -> &str {
        self.headers.get_str(name).unwrap_or_default()
    }
}

fn pattern(length: usize) -> Vec<u8> {
    (0..length).map(|i| (i % 251) as u8).collect()
}

#[tokio::test]
async fn files_and_index_files_are_served_and_directories_get_a_slash() {
    let files = ["index.html", "docs/index.htm", "a b/ü;.txt", "bare/x", "100%.txt"];
    let site = Site::new(json!({"index": ["index.html", "index.htm"]}), &files);
    site.expect(&[
        ("/", "index.html"),
        ("/docs/?q=1", "docs/index.htm"),
        ("/docs?q=1", "to /docs/?q=1"),
        ("//docs", "to /docs/"),
        ("/a%20b/%C3%BC%3B.txt", "a b/ü;.txt"),
        ("/100%25.txt", "100%.txt"),
        ("/./index.html;jsessionid=1", "index.html"),
        ("/index.html/", "404"),
        ("/bare", "404"),
        ("/bare/", "404"),
        ("*", "404"),
    ])
    .await;
    let reply = site.send(RequestHead { method: Method::PUT, ..get("/", &[]) }).await;
    assert_eq!((reply.status, reply.header("allow")), (405, "GET, HEAD"));
    assert_eq!(site.get("/none", &[]).await.reason, Some(FailureReason::FileNotFound));
}

#[tokio::test]
async fn the_redirect_keeps_the_prefix_that_a_rule_removed() {
    let site = Site::new(json!({}), &["index.html", "docs/index.html"]);
    for (original, rewritten, expected) in [
        ("/app/docs?a", "/docs?a", Some("/app/docs/?a")),
        ("/app", "/", Some("/app/")),
        ("/app/docs/", "/docs", None),
    ] {
        let cx = site.host.context(get(original, &[]));
        let mut chain = FilterSet::chain([&site.filters].into_iter(), &cx.destination).unwrap();
        let outcome = chain.request(&cx, &mut get(rewritten, &[]).into()).await;
        let Outcome::Respond(response) = outcome else { panic!("{outcome:?}") };
        assert_eq!(response.head.headers.get_str("location"), expected);
    }
}

#[tokio::test]
async fn no_path_or_link_leaves_the_root() {
    let site = Site::new(json!({"serve_dotfiles": true}), &["a/b", "../secret", "../www2/secret"]);
    for (target, link) in [
        ("../secret".into(), "up"),
        ("..".into(), "parent"),
        (site.path("../secret"), "absolute"),
        (site.path("../www2"), "sibling"),
        ("loop".into(), "loop"),
        ("a/b".into(), "inside"),
        (site.path("a"), "absolute-inside"),
    ] {
        symlink::<PathBuf, _>(target, site.path(link)).unwrap();
    }
    let (fifo, mode) = (rustix::fs::FileType::Fifo, rustix::fs::Mode::RWXU);
    rustix::fs::mknodat(rustix::fs::CWD, site.path("fifo"), fifo, mode, 0).unwrap();
    site.expect(&[("/inside", "a/b"), ("/absolute-inside/b", "a/b")]).await;
    let long = format!("/{}", "x".repeat(5_000));
    for target in [
        "/../secret",
        "/%2e%2E/secret",
        "/..;/secret",
        "/..%2fsecret",
        "/%252e%252e/secret",
        "/a%2Fb",
        "/a\\b",
        "/a/b%00",
        "/a/b%",
        "/up",
        "/parent/secret",
        "/absolute",
        "/sibling/secret",
        "/loop",
        "/fifo",
        &long,
    ] {
        site.expect(&[(target, "404")]).await;
    }
}

#[tokio::test]
async fn a_root_link_can_be_switched_but_not_out_of_the_allowed_directories() {
    let site = Site::new(json!({"root": "@/current"}), &["../1/v", "../2/v", "../../outside/v"]);
    assert_eq!(site.get("/v", &[]).await.reason, Some(FailureReason::FileRootUnavailable));
    for (release, expected) in [("../1", "../1/v"), ("../2", "../2/v"), ("../../outside", "503")] {
        symlink(site.path(release), site.path("../next")).unwrap();
        fs::rename(site.path("../next"), site.path("../current")).unwrap();
        site.wait_a_second();
        site.expect(&[("/v", expected)]).await;
    }
}

#[tokio::test]
async fn a_root_that_is_not_allowed_fails_its_requests() {
    for root in ["@-not", "@-not/${host}", "@/../allowed-not"] {
        let site = Site::new(json!({"root": root, "fallback": "pool"}), &["../../allowed-not/a"]);
        let reply = site.get("/a", &[]).await;
        assert_eq!((reply.status, reply.reason), (503, Some(FailureReason::FileRootUnavailable)));
    }
}

#[tokio::test]
async fn dotfiles_are_hidden_except_well_known() {
    let files = [".env", ".git/config", ".well-known/security.txt", ".well-known/.key"];
    let site = Site::new(json!({}), &files);
    site.expect(&[
        ("/.env", "404"),
        ("/%2egit/config", "404"),
        ("/.well-known/.key", "404"),
        ("/.well-known/security.txt", ".well-known/security.txt"),
    ])
    .await;
    Site::new(json!({"serve_dotfiles": true}), &files).expect(&[("/.env", ".env")]).await;
}

#[tokio::test]
async fn a_php_site_serves_assets_and_forwards_everything_else() {
    let settings = json!({"index": ["index.php", "index.html"], "fallback": "pool"});
    let files = ["index.php", "my admin/index.php", "a.css", "lib.php/mode.php.js", "img/x.png"];
    let site = Site::new(settings, &files);
    site.expect(&[
        ("/a.css", "a.css"),
        ("/lib.php/mode.php.js", "lib.php/mode.php.js"),
        ("/?p=1", "pool /index.php?p=1"),
        ("/my%20admin", "to /my%20admin/"),
        ("/my%20admin/", "pool /my%20admin/index.php"),
        ("/index.php/a/b", "pool /index.php/a/b"),
        ("/2026/hello/", "pool /2026/hello/"),
        ("/img", "pool /img"),
    ])
    .await;
    for (target, expected) in [("/", "pool /index.php"), ("/a.css", "pool /a.css")] {
        let reply = site.send(RequestHead { method: Method::POST, ..get(target, &[]) }).await;
        assert_eq!(reply.summary(), expected);
    }
}

#[tokio::test]
async fn script_source_is_never_sent() {
    let copies =
        ["a.php", "b.PHP", "a.php.bak", "a.php~", "a.php.gz", "a.php.", "a.php ", "c.php7"];
    let site = Site::new(json!({"precompressed": true}), &copies);
    site.write("a.p\u{200b}hp", "source");
    symlink("a.php", site.path("link.txt")).unwrap();
    let spellings = ["/a.ph%70", "/a%2ephp", "/a.php/", "/a.php/.", "/a.php;.css", "/a.php%00.css"];
    let others = ["/link.txt", "/a.p%E2%80%8Bhp"];
    let targets = copies.map(|name| format!("/{}", names::encode(name.as_bytes())));
    for target in targets.iter().map(String::as_str).chain(spellings).chain(others) {
        assert_eq!(site.get(target, &[("Accept-Encoding", "gzip")]).await.status, 404, "{target}");
    }
    Site::new(json!({"script_extensions": []}), &["a.php"]).expect(&[("/a.php", "a.php")]).await;
}

#[tokio::test]
async fn try_paths_and_fallback_roots_are_searched_in_order() {
    let settings = json!({
        "try_paths": ["${path}/index.html", "${path}", "${path}.html", "/icons${path}"],
        "fallback_roots": ["@/overlay"],
    });
    let files = ["a/index.html", "a.html", "b.html", "icons/c", "../overlay/c", "../overlay/d"];
    let site = Site::new(settings, &files);
    let cases = [("/a", "a/index.html"), ("/b", "b.html"), ("/c", "icons/c"), ("/e", "404")];
    site.expect(&cases).await;
    site.expect(&[("/d", "../overlay/d")]).await;
}

#[tokio::test]
async fn the_spa_page_replaces_missing_pages_but_not_missing_assets() {
    let site = Site::new(json!({"spa_fallback": "/index.html"}), &["index.html", "app.js"]);
    site.expect(&[("/users/j.doe", "index.html"), ("/app.js", "app.js"), ("/old.js", "404")]).await;
    site.expect(&[("/de.json", "404"), ("/robots.txt", "404"), ("/.well-known/x", "404")]).await;
    for (target, expected) in [("/", "no-cache"), ("/users", "no-cache"), ("/app.js", "")] {
        assert_eq!(site.get(target, &[]).await.header("cache-control"), expected);
    }
}

#[tokio::test]
async fn the_host_chooses_the_root() {
    let settings = json!({"root": "@/${host}/pub", "default_host": "other", "fallback": "pool"});
    let files = ["../a.test/pub/x", "../a.test/pub/s.php", "../other/pub/x", "../pub/x"];
    let site = Site::new(settings, &files);
    for (host, expected) in [("A.test.:8443", "a.test"), ("b.test", "other"), ("..", "other")] {
        let reply = site.send(RequestHead::new(Method::GET, host, "/x")).await;
        assert_eq!(reply.summary(), format!("../{expected}/pub/x"));
    }
    let request = RequestHead::new(Method::GET, "a.test", "/s.php");
    let cx = site.host.context(request.clone());
    let mut chain = FilterSet::chain([&site.filters].into_iter(), &cx.destination).unwrap();
    assert!(matches!(chain.request(&cx, &mut request.into()).await, Outcome::Continue));
    let root = format!("{}/allowed/a.test/pub", site.directory.path().display());
    let expected = [("DOCUMENT_ROOT", root.into_bytes())];
    assert_eq!(chain.select_upstream(&cx).parameters, expected);
    Site::new(json!({"root": "@/${host}"}), &["x"]).expect(&[("/www/x", "404")]).await;
}

#[tokio::test]
async fn conditions_are_evaluated_in_the_order_of_the_rfc() {
    let site = Site::new(json!({}), &["a.txt"]);
    let first = site.get("/a.txt", &[]).await;
    assert_eq!(first.header("last-modified"), MODIFIED);
    let etag = first.header("etag");
    let (weak, list) = (format!("W/{etag}"), format!("\"x\", {etag}"));
    let range = ("Range", "bytes=0-0");
    let cases: [(&[(&str, &str)], u16); 16] = [
        (&[("If-None-Match", &list)], 304),
        (&[("If-None-Match", &weak), range], 304),
        (&[("If-None-Match", "*")], 304),
        (&[("If-None-Match", "\"x\""), ("If-Modified-Since", MODIFIED)], 200),
        (&[("If-Modified-Since", MODIFIED)], 304),
        (&[("If-Modified-Since", EARLIER)], 200),
        (&[("If-Modified-Since", "yesterday")], 200),
        (&[("If-Match", &list), ("If-Unmodified-Since", EARLIER)], 200),
        (&[("If-Match", &weak), ("If-None-Match", etag)], 412),
        (&[("If-Unmodified-Since", EARLIER)], 412),
        (&[("If-Unmodified-Since", MODIFIED)], 200),
        (&[("If-Range", etag), range], 206),
        (&[("If-Range", MODIFIED), range], 206),
        (&[("If-Range", &weak), range], 200),
        (&[("If-Range", EARLIER), range], 200),
        (&[("If-Range", "\"x\""), range], 200),
    ];
    for (headers, status) in cases {
        assert_eq!(site.get("/a.txt", headers).await.status, status, "{headers:?}");
    }
}

#[tokio::test]
async fn equal_files_have_equal_entity_tags_on_all_nodes() {
    let nodes = [Site::new(json!({}), &["small"]), Site::new(json!({}), &["small"])];
    nodes.iter().for_each(|node| node.write("large", pattern(100_000)));
    // A small file need not even have the same modification time.
    fs::write(nodes[1].path("small"), "small").unwrap();
    for target in ["/small", "/large"] {
        let (one, other) = (nodes[0].get(target, &[]).await, nodes[1].get(target, &[]).await);
        assert_eq!(one.header("etag"), other.header("etag"));
    }
    let before = nodes[0].get("/small", &[]).await;
    nodes[0].write("small", "SMALL");
    nodes[0].expect(&[("/small", "small")]).await;
    nodes[0].wait_a_second();
    let after = nodes[0].get("/small", &[("If-None-Match", before.header("etag"))]).await;
    assert_eq!(after.summary(), "SMALL");
}

#[tokio::test]
async fn ranges_of_small_and_large_files() {
    let site = Site::new(json!({}), &[]);
    for length in [100, 300_000] {
        let (content, target) = (pattern(length), format!("/{length}"));
        site.write(&target[1..], &content);
        let ranged = async |range: &str| site.get(&target, &[("Range", range)]).await;
        for (range, part) in [
            ("bytes=2-4", 2..5),
            ("bytes=7-", 7..length),
            ("bytes=-3", length - 3..length),
            ("bytes=1-99999999999999999999999", 1..length),
            ("bytes=900000-, 0-0", 0..1),
        ] {
            let reply = ranged(range).await;
            let position = format!("bytes {}-{}/{length}", part.start, part.end - 1);
            assert_eq!((reply.status, reply.header("content-range")), (206, position.as_str()));
            assert!(reply.body == content[part], "{range}");
        }
        for range in ["bytes=4-2", "bytes=", "bytes=+1-2", "items=0-1", "bytes=0-,0-"] {
            let reply = ranged(range).await;
            assert!(reply.status == 200 && reply.body == content, "{range}");
        }
        for range in ["bytes=300000-", "bytes=-0"] {
            let reply = ranged(range).await;
            let position = format!("bytes */{length}");
            assert_eq!((reply.status, reply.header("content-range")), (416, position.as_str()));
        }
    }
}

#[tokio::test]
async fn several_ranges_are_sent_as_multipart() {
    let site = Site::new(json!({}), &["abc.txt"]);
    let reply = site.get("/abc.txt", &[("Range", "bytes=0-1,-3")]).await;
    let boundary = reply.header("content-type").strip_prefix("multipart/byteranges; boundary=");
    let expected = "\r\n--B\r\nContent-Type: text/plain\r\nContent-Range: bytes 0-1/7\r\n\r\nab\
                    \r\n--B\r\nContent-Type: text/plain\r\nContent-Range: bytes 4-6/7\r\n\r\ntxt\
                    \r\n--B--\r\n";
    assert_eq!(reply.body, expected.replace('B', boundary.unwrap()).as_bytes());
}

#[tokio::test]
async fn a_file_that_is_not_in_the_page_cache_is_sent_whole() {
    let site = Site::new(json!({}), &[]);
    site.write("large", pattern(1_000_000));
    let file = fs::File::open(site.path("large")).unwrap();
    file.sync_all().unwrap();
    rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).unwrap();
    assert!(site.get("/large", &[]).await.body == pattern(1_000_000));
}

#[tokio::test]
async fn a_download_survives_replacement_and_fails_on_truncation() {
    let site = Site::new(json!({}), &["next"]);
    site.write("large", pattern(200_000));
    let (response, _) = site.host.run(&site.filters, get("/large", &[])).await;
    fs::rename(site.path("next"), site.path("large")).unwrap();
    assert!(read(response.body).await.unwrap() == pattern(200_000));
    site.write("large", pattern(200_000));
    let (response, _) = site.host.run(&site.filters, get("/large", &[])).await;
    site.write("large", pattern(100_000));
    assert!(read(response.body).await.unwrap_err().to_string().contains("truncated"));
}

#[tokio::test]
async fn precompressed_files_follow_accept_encoding() {
    let files = ["a.js", "a.js.gz", "a.js.br", "only.js.gz"];
    let site = Site::new(json!({"precompressed": true}), &files);
    for (accepted, file, coding) in [
        ("gzip, br, zstd", "a.js.br", "br"),
        ("br;q=0.0, GZIP;q=0.5", "a.js.gz", "gzip"),
        ("*, br; q=0", "a.js.gz", "gzip"),
        ("zstd", "a.js", ""),
        ("*;q=0", "a.js", ""),
    ] {
        let reply = site.get("/a.js", &[("Accept-Encoding", accepted)]).await;
        assert_eq!((reply.summary().as_str(), reply.header("content-encoding")), (file, coding));
        assert_eq!(reply.header("content-type"), "text/javascript");
        assert_eq!(reply.header("vary"), "Accept-Encoding");
    }
    assert_eq!(site.get("/only.js", &[("Accept-Encoding", "gzip")]).await.status, 404);
}

#[tokio::test]
async fn media_types_come_from_the_extension() {
    let settings = json!({"content_types": {".PDF": "a/b"}, "default_content_type": "c/d"});
    let cases = [
        ("a.HTML", "text/html"),
        ("a.wasm", "application/wasm"),
        ("a.svg", "image/svg+xml"),
        ("a.woff2", "font/woff2"),
        ("a.pdf", "a/b"),
        ("html", "c/d"),
    ];
    let site = Site::new(settings, &cases.map(|case| case.0));
    for (name, expected) in cases {
        assert_eq!(site.get(&format!("/{name}"), &[]).await.header("content-type"), expected);
    }
}

#[tokio::test]
async fn a_listing_shows_names_as_text_and_only_what_can_be_served() {
    let files = ["<d>/<b a=\"1\">&", "<d>/z/x", "<d>/.env", "<d>/a.php", "<d>/data:x", "../secret"];
    let site = Site::new(json!({"directory_listing": true}), &files);
    symlink("../../secret", site.path("<d>/link")).unwrap();
    let page = site.get("/%3Cd%3E/", &[]).await.summary();
    assert!(page.contains("<h1>Index of /&lt;d&gt;/</h1>"), "{page}");
    let links = page.split("<a href=").skip(1).map(|rest| rest.split("</a>").next().unwrap());
    let expected = [
        r#""../">../"#,
        r#""./z/">z/"#,
        r#""./%3Cb%20a%3D%221%22%3E%26">&lt;b a="1"&gt;&amp;"#,
        r#""./data%3Ax">data:x"#,
    ];
    assert_eq!(links.collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn a_member_can_name_a_file_in_an_internal_location() {
    let locations = json!([{"prefix": "/protected/", "root": "@/www/private"}]);
    let settings = json!({"fallback": "pool", "internal_locations": locations});
    let site = Site::new(settings, &["private/a b.pdf", "public"]);
    site.expect(&[("/private/a%20b.pdf", "pool /private/a%20b.pdf")]).await;
    site.host.respond(|_, request| async move {
        Ok(Response::new(200)
            .with_header("X-Accel-Redirect", request.head.query().unwrap())
            .with_header("Content-Disposition", "attachment")
            .with_header("ETag", "\"member\""))
    });
    site.expect(&[
        ("/get?/protected/a%20b.pdf", "private/a b.pdf"),
        ("/get?/protected/../public", "404"),
        ("/get?/protected/%2e%2e%2fpublic", "404"),
        ("/get?/protected/", "404"),
        ("/get?/protected-not/a", "502"),
    ])
    .await;
    let reply = site.get("/get?/protected/a%20b.pdf", &[("Range", "bytes=0-6")]).await;
    assert_eq!((reply.status, reply.body.as_slice()), (206, b"private".as_slice()));
    assert_eq!(reply.header("content-type"), "application/pdf");
    assert_eq!(reply.header("content-disposition"), "attachment");
    assert_eq!((reply.header("x-accel-redirect"), reply.headers.get_all("etag").count()), ("", 1));
}

#[tokio::test]
async fn explain_names_the_file() {
    let site = Site::new(json!({}), &["index.html"]);
    site.host.is_dry_run.set(true);
    let cx = site.host.context(get("/", &[]));
    let mut chain = FilterSet::chain([&site.filters].into_iter(), &cx.destination).unwrap();
    chain.request(&cx, &mut get("/", &[]).into()).await;
    let expected = format!("responds with the file {}", site.path("index.html").display());
    assert_eq!(cx.take_explanations()[0].1, expected);
}

#[tokio::test]
async fn a_missing_spa_page_is_a_failure_of_the_site() {
    let site = Site::new(json!({"spa_fallback": "/index.html"}), &[]);
    assert_eq!(site.get("/", &[]).await.reason, Some(FailureReason::FileRootUnavailable));
    site.expect(&[("/users", "503"), ("/app.js", "404")]).await;
}
