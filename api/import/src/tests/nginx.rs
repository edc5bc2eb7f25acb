//! nginx's order of processing, where a literal conversion would let other requests through.

use serde_json::{Value, json};

use super::{lines, resource, try_import};
use crate::{Imported, Outcome, Product};

const PROXY: &str = "proxy_pass http://192.0.2.1;";
const PHP: &str = "fastcgi_pass 192.0.2.1:9000;";
const PASSWORD: &str = "auth_basic a; auth_basic_user_file users;";

pub(super) fn server(text: &str) -> Imported {
    let text = text.replace("PROXY", PROXY).replace("PHP", PHP).replace("PASSWORD", PASSWORD);
    let text = format!("server {{ root /srv; {text} }}");
    try_import(
        Product::Nginx,
        &[("main", &text), ("users", "a:$apr1$abcdefgh$FBwExRW4dCc8aL.OvjpIE1\n")],
    )
    .unwrap()
}

fn rules(imported: &Imported) -> &[Value] {
    resource(imported, "sites", "default")["spec"]["routes"].as_array().unwrap()
}

/// Asserts that the password protects the first route with this text.
#[track_caller]
fn assert_protected(imported: &Imported, text: &str) {
    let protections =
        resource(imported, "sites", "default")["spec"]["protections"].as_array().unwrap();
    let name = &rule(imported, text)["name"];
    let covers = |it: &Value| match it["except_routes"].as_array() {
        Some(exempt) => !exempt.contains(name),
        None => it["routes"].as_array().unwrap().contains(name),
    };
    let mut passwords = protections.iter().filter(|it| it["basic_auth"].is_object());
    assert!(passwords.any(covers), "{}", imported.yaml);
}

/// The first rule whose JSON contains the text.
#[track_caller]
fn rule<'a>(imported: &'a Imported, text: &str) -> &'a Value {
    let found = rules(imported).iter().find(|it| it.to_string().contains(text));
    found.unwrap_or_else(|| panic!("no {text} in:\n{}", imported.yaml))
}

#[test]
fn a_fallback_runs_only_its_own_script() {
    for fallback in [
        "location / { try_files $uri $uri/ /index.php?$args; }",
        "location / { try_files $uri $uri/ @a; } location @a { rewrite ^ /index.php last; }",
        "if (!-e $request_filename) { rewrite ^(.*)$ /index.php?s=$1 last; }",
    ] {
        let imported = server(&format!(r"index index.php; {fallback} location ~ \.php$ {{ PHP }}"));
        let settings = &rules(&imported).last().unwrap()["fastcgi"];
        assert_eq!(settings["script_extensions"], json!([]), "{fallback}");
        assert_eq!(settings["front_controller"], "/index.php", "{fallback}");
    }
    let imported = server(r"index index.php; location / { } location ~ \.php$ { PHP }");
    assert_eq!(rules(&imported).last().unwrap()["action"], "stop");
}

#[test]
fn index_files_and_fallback_pages_keep_their_access_rules() {
    let imported = server("location / { } location = /a/index.html { PASSWORD }");
    assert_protected(&imported, r#""exact":"/a/""#);
    let imported = server("location / { } location = /a/index.html { deny all; }");
    assert_eq!(rule(&imported, r#""exact":"/a/""#)["filters"]["static_files"]["index"], json!([]));
    let imported = server("location / { try_files $uri /a/b.html; } location /a/ { PASSWORD }");
    assert_protected(&imported, "/a/b.html");
}

#[test]
fn files_keep_the_headers_and_the_body_limit_of_their_location() {
    let imported = server(
        "location / { client_max_body_size 9m; add_header X-File 1; try_files $uri @a; }
         location @a { client_max_body_size 5; add_header X-App 1; PROXY }",
    );
    assert!(rule(&imported, "X-File")["when"]["path"].is_object());
    assert!(rule(&imported, "X-App")["when"]["not"].is_object());
    assert!(rules(&imported).iter().all(|it| it["body_max_bytes"] != 5));
}

#[test]
fn a_cache_key_is_complete_or_nothing_is_cached() {
    let cached = |key| {
        server(&format!(
            "location / {{ set $k $uri$cookie_id; proxy_cache c; proxy_cache_key {key}; PROXY }}"
        ))
    };
    assert_eq!(
        resource(&cached("$k"), "sites", "default")["spec"]["filters"]["cache"]["key"]["cookies"],
        json!(["id"])
    );
    assert!(!cached("$uri$remote_addr").yaml.contains("cache:"));
}

#[test]
fn the_real_ip_header_becomes_the_client_address_header() {
    for (line, header) in
        [("real_ip_header CF-Connecting-IP;", "CF-Connecting-IP"), ("", "X-Real-IP")]
    {
        let yaml = server(&format!(
            "set_real_ip_from 192.0.2.9; {line} allow 10.0.0.0/8; deny all; location / {{ PROXY }}"
        ))
        .yaml;
        assert!(yaml.contains(&format!("client_address_header: {header}")), "{yaml}");
        assert!(yaml.contains("10.0.0.0/8") && !yaml.contains("${peer_address}"), "{yaml}");
    }
}

#[test]
fn a_server_trusts_only_its_own_proxies() {
    let imported = server(
        "set_real_ip_from 192.0.2.9; real_ip_header X-Forwarded-For; }
         server { server_name b; allow 10.0.0.0/8; deny all; location / { PROXY }",
    );
    let site = resource(&imported, "sites", "b").to_string();
    assert!(
        site.contains("${peer_address}") && site.contains("403") && !site.contains("source"),
        "{site}"
    );
}

#[test]
fn conditions_read_the_first_parameter_in_any_case() {
    rule(&server("if ($arg_token != a) { return 403; }"), "(?i)(?:^|&)token=");
}

#[test]
fn limited_methods_skip_the_rewrite_module() {
    let imported = server(
        "location / { limit_except GET { deny all; } if ($request_method = OPTIONS) { return 204; } PROXY }",
    );
    assert!(!imported.yaml.contains("204"), "{}", imported.yaml);
}

#[test]
fn each_cookie_has_its_own_header() {
    let imported =
        server("location / { add_header Set-Cookie a=1; add_header Set-Cookie b=2; PROXY }");
    assert_ne!(rule(&imported, "a=1"), rule(&imported, "b=2"));
}

#[test]
fn a_nested_prefix_does_not_skip_outer_regular_expressions() {
    let imported =
        server(r"location / { location ^~ /a { PROXY } } location ~ \.sql$ { deny all; }");
    let first = rules(&imported).iter().find(|it| !it["action"].is_null()).unwrap();
    assert_eq!(first["action"]["respond"]["status"], 403);
}

#[test]
fn a_subrequest_keeps_its_conditions() {
    let imported = server(
        "location / { auth_request /a; PROXY } location = /a { if ($http_k != a) { return 401; } return 204; }",
    );
    assert_eq!(imported.report.summary.denied, 0);
    assert_eq!(
        rules(&imported).iter().filter(|it| it["action"]["respond"]["status"] == 401).count(),
        2
    );
}

#[test]
fn what_may_restrict_access_is_denied() {
    for text in [
        "location / { include office.conf; PROXY }",
        "location / { include acl.d/*.conf; PROXY }",
        "location / { auth_request /a; PROXY } location = /a { proxy_set_header X-Role admin; PROXY }",
        r"location ~ \.php$ { rewrite (?<!index)\.php /index.php; PHP }",
    ] {
        assert_eq!(lines(&server(text), Outcome::Denied), [1], "{text}");
    }
    for text in [
        "location / { include proxy.conf; PROXY }",
        r"location ~ \.php$ { rewrite ^/(?!index|v[12]) /index.php; PHP }",
    ] {
        assert_eq!(server(text).report.summary.denied, 0, "{text}");
    }
}

#[test]
fn only_rewritten_requests_enter_an_internal_location() {
    let imported = server("rewrite ^/v1/(.*) /int/$1; location /int/ { internal; PROXY }");
    let refusal = rule(&imported, r#""status":404"#)["when"].to_string();
    assert!(refusal.contains(r#"{"not":{"path":{"regex":"^/v1/"}}}"#), "{}", imported.yaml);
}

#[test]
fn a_client_cannot_supply_a_header_that_comes_from_the_auth_service() {
    let imported = server(
        "location = /auth { internal; PROXY }
        location / { auth_request /auth; PROXY
            auth_request_set $u $upstream_http_x_user; auth_request_set $c $upstream_cookie_c;
            proxy_set_header A $u; proxy_set_header B $u; proxy_set_header C $c;
            location /open { auth_request off; PROXY } }",
    );
    assert_eq!(
        resource(&imported, "sites", "default")["spec"]["protections"][0]["forward_auth"]["copy_headers_as"],
        json!({ "x-user": "A" })
    );
    rule(&imported, r#""remove":["B","C"]"#);
    rule(&imported, r#""remove":["A","B","C"]"#);
}

#[test]
fn parameters_do_not_lead_into_an_exception() {
    let imported = server("location / { deny all; } location /public/ { PROXY }");
    assert!(rule(&imported, r#""status":400"#)["when"].to_string().contains("sent_path"));
    assert!(!server("location /a/ { deny all; } location / { PROXY }").yaml.contains("sent_path"));
}

#[test]
fn locations_keep_what_the_original_does() {
    for (text, expected) in [
        ("location / { if (!-f $request_filename) { return 403; } PROXY }", "Access denied"),
        (
            r"location ~ \.php$ { if (!-f $document_root$fastcgi_script_name) { return 404; } PHP }",
            r#"\\.php/"#,
        ),
        (
            "rewrite ^/(a)$ /b?c=$1 last; location /b { if ($arg_c = a) { return 403; } PROXY }",
            "(?:^|&)c=(",
        ),
        (
            "error_page 404 /e; location = /e { return 404 gone; } location / { PROXY }",
            r#""body":"gone","content_type":"text/plain","statuses":[404]"#,
        ),
        (
            "location / { limit_except GET { proxy_pass http://192.0.2.2; } PROXY }",
            r#""pool":"192.0.2.2""#,
        ),
        (
            "location / { try_files /maint.on @a; } location @a { PROXY }",
            r#""try_paths":["/maint.on"]"#,
        ),
        (
            "location / { error_page 404 = @b; return 404; } location @b { return 201; }",
            r#""status":201"#,
        ),
        ("location /files { alias /www; }", "^/files[^/]"),
        ("location /robots.txt { alias /www/r.txt; }", r#""root":"/www""#),
        ("location = /a { return 301 $request_uri/; }", r#""set":"${path}/""#),
        (r"if ($request_uri ~ ^/(.*)\.html) { return 301 /$1; }", r#""to":"/$1""#),
        ("location ^~ /i/ { internal; root /www; } location / { PROXY }", r#""root":"/www/i""#),
        ("location ~ ^/i/(.+) { if ($1 = 'a b') { return 403; } }", "%20"),
        ("location / { PASSWORD PROXY proxy_set_header U $remote_user; }", r#""user_header":"U""#),
        (
            "PASSWORD location / { try_files $uri @a; } location @a { PROXY proxy_set_header U $remote_user; }",
            r#""remove":["U"]"#,
        ),
        ("location '/b/{x}' { deny all; }", "%7B"),
        (r"location ~ ^/a/.$ { deny all; }", "%.."),
        ("if ($ssl_client_serial = 0A) { return 403; }", "(?i)^0A$"),
    ] {
        let site = resource(&server(text), "sites", "default").to_string();
        assert!(site.contains(expected), "{text}: {site}");
    }
}

#[test]
fn expires_can_depend_on_the_media_type() {
    let map = "map $sent_http_content_type $e { default 1h; ~image/ max; text/html off; }";
    let imported = super::convert(
        Product::Nginx,
        &format!("{map} server {{ expires $e; location / {{ {PROXY} }} }}"),
    );
    let edits: Vec<_> =
        rules(&imported).iter().filter_map(|it| it.get("response_headers")).collect();
    let images = json!({ "expires_s": 315_360_000, "content_types": ["image/*"], "except_content_types": ["text/html"] });
    assert_eq!(
        edits,
        [&images, &json!({ "expires_s": 3_600, "except_content_types": ["text/html", "image/*"] })]
    );
}

/// The cache filter of a location, and whether all directives were converted.
fn cache(text: &str) -> (Value, bool) {
    let imported = server(&format!("location / {{ PROXY proxy_cache a; {text} }}"));
    let site = &resource(&imported, "sites", "default")["spec"];
    assert!(!site.to_string().contains("Range"), "{site}");
    let mut places = site["routes"].as_array().into_iter().flatten().chain([site]);
    let filter = places.find_map(|it| it["filters"].get("cache")).unwrap();
    (filter.clone(), lines(&imported, Outcome::Unconverted).is_empty())
}

#[test]
fn ignored_headers_become_overrides_only_for_requests_without_cookies() {
    let ttl = json!([{ "statuses": ["200"], "ttl_s": 60 }]);
    for (text, expected) in [
        ("set-cookie; proxy_hide_header Set-Cookie", json!({ "strip_set_cookie": true })),
        (
            "Expires; proxy_ignore_headers Cache-Control",
            json!({ "ttl": ttl, "ignore_no_store": true, "ignore_private": true }),
        ),
        ("Cache-Control", Value::Null),
        ("Cache-Control Expires; proxy_cache_valid 404 0", Value::Null),
        ("Vary; proxy_hide_header Set-Cookie", Value::Null),
    ] {
        let (filter, is_converted) =
            cache(&format!("proxy_cache_valid 200 1m; proxy_ignore_headers {text};"));
        assert_eq!(
            (&filter["overrides"], is_converted),
            (&expected, !expected.is_null()),
            "{text}"
        );
        assert_eq!(filter["ignore_cookie_names"], json!(expected.is_null().then_some(["*"])));
        assert!(filter.get("ignore_cookies").is_none());
    }
}

#[test]
fn slices_keep_the_cache_and_the_range_of_the_client() {
    let (filter, is_converted) = cache(
        "slice 1m; proxy_cache_key $uri$slice_range; proxy_set_header Range $slice_range; proxy_cache_valid 206 1h;",
    );
    assert!(is_converted && filter["max_sliced_bytes"].is_u64(), "{filter}");
    assert_eq!(filter["default_ttl"][0]["statuses"], json!(["206", "200"]));
    assert_eq!(cache("slice 1m;").0.get("default_ttl"), None);
}
