//! nginx's servers as sites that people can read and change.

use serde_json::{Value, json};

use super::nginx::server;
use super::{convert, lines, resource, try_import};
use crate::{Imported, Options, Outcome, Product, Source, import};

fn nginx(text: &str) -> Imported {
    let text = text
        .replace("PROXY", "proxy_pass http://192.0.2.1;")
        .replace("TLS", "listen 443 ssl; ssl_certificate CHAIN;");
    let chain = "/etc/letsencrypt/live/a/fullchain.pem";
    let pem = "-----BEGIN CERTIFICATE-----\n!\n-----END CERTIFICATE-----\n";
    try_import(Product::Nginx, &[("main", &text.replace("CHAIN", chain)), (chain, pem)]).unwrap()
}

fn site<'a>(imported: &'a Imported, name: &str) -> &'a Value {
    &resource(imported, "sites", name)["spec"]
}

#[test]
fn each_server_is_a_site_and_the_default_one_gets_all_other_hosts() {
    let imported = nginx(
        r"server { server_name wiki.test; location /private { allow 10.0.0.0/8; deny all; PROXY } location / { PROXY } }
          server { server_name .git.test; location / { PROXY } }
          server { server_name ~^w\d+$ old.test; return 410; }",
    );
    assert_eq!(imported.report.resource_counts.get("policies"), None);
    let git = site(&imported, "git.test");
    assert_eq!(
        (&git["domains"], &git["pool"]),
        (&json!(["git.test", "*.git.test"]), &json!("192.0.2.1"))
    );
    let wiki = site(&imported, "wiki.test");
    assert_eq!(wiki["domains"], json!(["wiki.test", "old.test", "*"]));
    assert_eq!(
        wiki["protections"],
        json!([{ "name": "allow-sources", "allow_sources": ["10.0.0.0/8"], "routes": ["wiki.test-private"] }])
    );
}

#[test]
fn a_server_on_two_ports_is_one_site() {
    let imported = nginx(
        "server { listen 80; TLS server_name a.test; location / { proxy_set_header P $scheme; PROXY } }",
    );
    let site = site(&imported, "a.test");
    assert_eq!(
        (&site["virtual_servers"], &site["redirect_to_https"]),
        (&json!(["https-443", "http-80"]), &json!(false))
    );
    assert_eq!(site["routes"][0]["request_headers"]["set"]["P"], "${scheme}");
}

#[test]
fn certbots_two_servers_become_one_site_that_renews_its_certificate() {
    let text = "server { server_name a.test; TLS location / { PROXY } }
        server { if ($host = a.test) { return 301 https://$host$request_uri; } listen 80; server_name a.test; return 404; }";
    let imported = nginx(text);
    assert_eq!(imported.report.resource_counts["sites"], 1);
    let own = site(&imported, "a.test");
    assert_eq!(
        (&own["acme"], &own["certificates"]),
        (&json!({ "account": "letsencrypt" }), &json!(["a"]))
    );
    assert_eq!(own["redirect_to_https"], Value::Null);
    assert_eq!(imported.report.copied_files, ["/etc/letsencrypt/live/a/fullchain.pem"]);

    // A wildcard needs the DNS challenge.
    let imported = nginx(&text.replace("server_name a.test", "server_name *.a.test"));
    assert_eq!(
        (&site(&imported, "a.test")["acme"], lines(&imported, Outcome::Unconverted)),
        (&Value::Null, vec![1])
    );
    // A redirect with an exception stays a route.
    let imported = nginx(&text.replace("if ($host = a.test)", "if ($uri != /open)"));
    assert!(site(&imported, "a.test-http")["routes"].is_array());
}

#[test]
fn a_location_has_at_most_two_routes_on_average_and_an_upstream_one_pool() {
    let imported = server(
        r"index index.html index.php;
          location / { try_files $uri $uri/ /index.html; }
          location /docs/ { rewrite ^/docs/(.*)$ /$1.html last; }
          location = /private.html { deny all; }
          location /static/ { expires 1h; }
          location ~ \.php$ { PHP }",
    );
    assert!(
        site(&imported, "default")["routes"].as_array().unwrap().len() <= 2 * 5,
        "{}",
        imported.yaml
    );
    assert_eq!(
        (imported.yaml.matches("status: 403").count(), imported.report.resource_counts["pools"]),
        (1, 1)
    );
}

#[test]
fn routing_starts_over_only_if_nothing_needs_the_original_request() {
    let rewrite = "location /a/ { rewrite ^/a/(.*) /b/$1 last; }";
    for (rest, expected) in [
        ("location /b/ { PROXY }", true),
        ("location /b/ { internal; PROXY }", false),
        ("location /b/ { proxy_set_header U $request_uri; PROXY }", false),
        ("if ($uri ~ ^/b/) { return 403; } location /b/ { PROXY }", false),
        ("rewrite ^/b/ /c; location /b/ { PROXY }", false),
    ] {
        assert_eq!(
            server(&format!("{rewrite} {rest}")).yaml.contains("rematch"),
            expected,
            "{rest}"
        );
    }
}

#[test]
fn a_protection_covers_exactly_the_locations_that_inherit_it() {
    let imported = server(
        "PASSWORD location /open { auth_basic off; PROXY } location /a { PROXY } location / { PROXY }",
    );
    assert_eq!(
        site(&imported, "default")["protections"][0]["except_routes"],
        json!(["ambiguous-path", "open"])
    );
    let imported = server("PASSWORD location /a { PROXY } location / { PROXY }");
    assert_eq!(site(&imported, "default")["protections"][0]["routes"], Value::Null);
}

#[test]
fn a_protection_that_is_not_valid_denies_its_routes() {
    let text = "limit_req_zone $binary_remote_addr zone=z:1m rate=0r/s;
        server { location /a { limit_req zone=z; proxy_pass http://192.0.2.1; } location / { return 204; } }";
    let imported = convert(Product::Nginx, text);
    assert_eq!(
        site(&imported, "default")["protections"],
        json!([{ "name": "rate-limits", "deny": true, "except_routes": ["root"] }])
    );
    assert_eq!(imported.report.summary.denied, 1);
}

#[test]
fn a_chunked_upload_to_php_fits_in_the_buffer() {
    let imported = server(r"client_max_body_size 8m; location ~ \.php$ { PHP }");
    assert_eq!(
        resource(&imported, "virtual_servers", "http-80")["spec"]["http"]["buffering"]["request_max_bytes"],
        8 << 20
    );
}

#[test]
fn a_simple_proxy_has_few_differences_that_matter() {
    let report = nginx("server { listen 80; location / { PROXY } }").report;
    assert_eq!(report.defaults.iter().filter(|it| !it.rare).count(), 3, "{:#?}", report.defaults);
}

/// A machine with Laravel's link from `public/storage`, and the host `lb1`.
struct Machine(&'static str);

impl Source for Machine {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        (path == "main").then(|| self.0.into())
    }

    fn list(&self, directory: &str) -> Option<Vec<String>> {
        match directory {
            "/shop/public" => Some(vec!["inner".to_owned(), "storage".to_owned()]),
            "/shop/storage/app" => Some(Vec::new()),
            _ => None,
        }
    }

    fn link(&self, path: &str) -> Option<String> {
        let name = path.strip_prefix("/shop/public/")?;
        Some(if name == "storage" { "../storage/app" } else { "./storage/a.png" }.to_owned())
    }

    fn address(&self, host: &str) -> Option<std::net::IpAddr> {
        (host == "lb1").then(|| [192, 0, 2, 7].into())
    }

    fn variable(&self, _: &str) -> Option<String> {
        None
    }
}

fn on_machine(product: Product, text: &'static str) -> Imported {
    import(product, &["main".to_owned()], &Machine(text), &Options::default()).unwrap()
}

#[test]
fn links_that_leave_the_root_are_followed() {
    let imported = on_machine(Product::Nginx, "server { root /shop/public; }");
    assert_eq!(
        site(&imported, "default")["routes"][0]["filters"]["static_files"]["symlink_targets"],
        json!(["/shop/storage/app"])
    );
    assert!(imported.report.node_settings.contains("/shop/storage/app"));
    assert!(
        !on_machine(Product::Nginx, "server { root /shop/public; disable_symlinks on; }")
            .yaml
            .contains("symlink")
    );
}

#[test]
fn a_listener_can_have_a_host_name() {
    for (product, text) in [
        (Product::Nginx, "server { listen lb1:80; }"),
        (Product::Haproxy, "listen a\n bind lb1:80\n server a :8000"),
    ] {
        assert!(on_machine(product, text).yaml.contains("addresses: [192.0.2.7]"), "{text}");
        let entries = convert(product, text).report.entries;
        assert!(
            entries.iter().flat_map(|it| &it.notes).any(|it| it.effects == ["listener"]),
            "{entries:#?}"
        );
    }
}

#[test]
fn bandwidth_limits_proxied_error_pages_and_zones_of_several_servers_are_converted() {
    let imported = nginx(
        "limit_req_zone $binary_remote_addr zone=all:1m rate=5r/s; limit_req zone=all;
         server { server_name a.test; limit_rate 100k; limit_rate_after 1m; location / { PROXY } }
         server { server_name b.test; error_page 502 /errors/502.html; location / { PROXY }
                  location /errors/ { proxy_pass http://192.0.2.2/pages/; } }",
    );
    assert_eq!(lines(&imported, Outcome::Unconverted), [0; 0]);
    let (a, b) = (site(&imported, "a.test"), site(&imported, "b.test"));
    assert_eq!(
        a["filters"]["bandwidth"],
        json!({ "download_bytes_per_s": 102_400, "after_bytes": 1_048_576 })
    );
    let page = json!({ "statuses": [502], "pool": "192.0.2.2", "path": "/pages/502.html" });
    assert_eq!(b["filters"]["error_pages"]["pages"], json!([page]));
    assert!(
        [a, b].iter().all(|it| it["protections"][0]["rate_limits"][0]["across_policies"] == true)
    );
}

#[test]
fn the_hosts_that_a_frontend_routes_become_sites() {
    let imported = convert(
        Product::Haproxy,
        "defaults\n mode http\nfrontend web\n bind :80\n http-request set-header A b
         http-request deny if { hdr(host) -i wiki.test } !{ src 10.0.0.0/8 }
         use_backend api if { hdr(host) -i shop.test www.shop.test } { path_beg /api/ }
         use_backend shop if { hdr(host) -i shop.test www.shop.test }
         use_backend wiki if { hdr(host) -i wiki.test }
         default_backend api
         backend api\n server a 192.0.2.1:80\nbackend shop\n server a 192.0.2.2:80\nbackend wiki\n server a 192.0.2.3:80\n",
    );
    let server = &resource(&imported, "virtual_servers", "web")["spec"];
    assert_eq!((&server["sites_only"], &server["site_policies"]), (&json!(true), &json!(["web"])));
    let shop = site(&imported, "shop.test");
    assert_eq!(
        (&shop["domains"], &shop["pool"]),
        (&json!(["shop.test", "www.shop.test"]), &json!("shop"))
    );
    assert_eq!(shop["routes"][0]["action"]["pool"], "api");
    assert_eq!(
        site(&imported, "wiki.test")["protections"][0]["allow_sources"],
        json!(["10.0.0.0/8"])
    );
    assert_eq!(site(&imported, "web-default")["pool"], "api");
}

#[test]
fn backends_with_one_stick_table_share_persistence() {
    let imported = convert(
        Product::Haproxy,
        "listen a\n bind :80\n stick-table type ip size 1k\n stick on src\n server x 192.0.2.1:80
         listen b\n bind :443\n stick on src table a\n server x 192.0.2.1:443\n",
    );
    assert_eq!(lines(&imported, Outcome::Unconverted), [0; 0]);
    for name in ["a", "b"] {
        assert_eq!(resource(&imported, "pools", name)["spec"]["persistence_table"]["group"], "a");
    }
}

#[test]
fn a_connection_limit_is_not_widened_to_other_locations_or_sites() {
    let limit = "limit_conn c 1;";
    for (server, location, other, is_converted) in
        [("", limit, "", false), (limit, "", "", false), (limit, "", limit, true)]
    {
        let text = format!(
            "limit_conn_zone $binary_remote_addr zone=c:1m;
            server {{ server_name a.test; {server} location / {{ return 200; }} location /dl {{ {location} return 200; }} }}
            server {{ server_name b.test; {other} return 200; }}"
        );
        let imported = convert(Product::Nginx, &text);
        let limits = &resource(&imported, "virtual_servers", "http-80")["spec"]["source_limits"];
        assert_eq!(
            (limits.is_object(), lines(&imported, Outcome::Unconverted).contains(&2)),
            (is_converted, !is_converted)
        );
    }
}

#[test]
fn a_protection_of_all_routes_also_covers_routes_that_are_added_later() {
    let text = "userlist u\n user ann password $1$12345678$aaaaaaaaaaaaaaaaaaaaaa\nfrontend f\n mode http\n bind :80\n \
        acl shop hdr(host) -i shop.test\n http-request auth if shop { path_beg /ops } !{ http_auth(u) }\n \
        use_backend cart if shop { path_beg /cart }\n use_backend web if shop\n\
        backend cart\n mode http\n server a 192.0.2.1:80\nbackend web\n mode http\n server a 192.0.2.2:80";
    let imported = convert(Product::Haproxy, text);
    let protection = &site(&imported, "shop.test")["protections"][0];
    assert!(protection["when"].is_object() && protection["routes"].is_null(), "{protection}");
}

#[test]
fn the_access_rules_of_a_server_cover_new_routes_whatever_its_other_locations_do() {
    for text in [
        "allow 10.0.0.0/8; deny all; location / { PROXY } error_page 502 /50x.html; location = /50x.html { root /srv; }",
        "PASSWORD location / { return 404; } location /app { PROXY }",
    ] {
        let imported = server(text);
        let protections = &site(&imported, "default")["protections"];
        assert!(
            protections[0].is_object() && protections[0]["routes"].is_null(),
            "{}",
            imported.yaml
        );
    }
    let imported = server(
        "location /a { satisfy any; allow 10.0.0.0/8; deny all; PASSWORD PROXY } location / { PROXY }",
    );
    let when = &site(&imported, "default")["protections"][0]["when"];
    assert_eq!(*when, json!({"not": {"source": ["10.0.0.0/8"]}}), "{}", imported.yaml);
}

#[test]
fn the_limit_of_a_client_comes_before_a_shared_one_and_a_key_is_set_before_it_is_read() {
    let text = "limit_req_zone $binary_remote_addr zone=one:1m rate=1r/m; limit_req_zone $server_name zone=all:1m rate=5r/m;
        server { server_name a.test; limit_req zone=all; limit_req zone=one; location / { proxy_pass http://192.0.2.1; } }";
    let imported = convert(Product::Nginx, text);
    let protections = &site(&imported, "a.test")["protections"];
    assert_eq!(protections[0]["rate_limits"][0]["key"], json!(["address"]), "{}", imported.yaml);
    assert!(protections[1]["routes"].is_array(), "{}", imported.yaml);
}

#[test]
fn settings_that_several_routes_repeat_are_written_once() {
    let headers: String = (0..6)
        .flat_map(|it| {
            ["add_header X-Policy-".into(), it.to_string(), " some-value always;".into()]
        })
        .collect();
    let imported = nginx(&format!(
        "server {{ {headers} location /a {{ PROXY }} location /b {{ add_header B b; PROXY }} location / {{ return 410; }} }}"
    ));
    assert_eq!(imported.yaml.matches("X-Policy-5").count(), 1, "{}", imported.yaml);
    assert!(imported.yaml.contains("response_headers: *response-headers\n"), "{}", imported.yaml);
}

#[test]
fn an_internal_error_page_causes_no_copies_of_the_locations() {
    let imported = nginx(
        "server { server_name a.test; error_page 502 /50x.html; location = /50x.html { internal; root /srv; }
           location /go/ { rewrite ^/go/(.*) /$1 last; } location /a { PROXY } location / { PROXY } }",
    );
    assert!(
        site(&imported, "a.test")["routes"].as_array().unwrap().len() <= 4,
        "{}",
        imported.yaml
    );
}

#[test]
fn an_exception_from_a_servers_password_does_not_match_with_parameters() {
    for (exception, is_rejected) in [("auth_basic off;", true), ("", false)] {
        let imported = nginx(&format!(
            "server {{ auth_basic x; auth_basic_user_file /u; location = /health {{ {exception} PROXY }} location / {{ PROXY }} }}"
        ));
        assert_eq!(imported.yaml.contains("ambiguous-path"), is_rejected, "{}", imported.yaml);
    }
}

#[test]
fn an_error_page_does_not_publish_a_restricted_location() {
    let private = "location /private/ { allow 10.0.0.0/8; deny all; root /srv; }";
    let page = "error_page 502 /private/a.txt;";
    let own = nginx(&format!("server {{ location /e/ {{ {page} PROXY }} {private} }}"));
    assert!(!own.yaml.contains("a.txt"), "{}", own.yaml);
    assert_eq!(lines(&own, Outcome::Unconverted), [1]);
    let inherited = nginx(&format!("server {{ {page} location /e/ {{ PROXY }} {private} }}"));
    assert!(inherited.yaml.contains("disable: [error_pages]"), "{}", inherited.yaml);
}

#[test]
fn a_filter_for_all_types_gets_valid_ranges() {
    let imported =
        server("gzip on; gzip_types *; sub_filter a b; sub_filter_types *; location / { PROXY }");
    assert_eq!(imported.yaml.matches("application/*").count(), 2, "{}", imported.yaml);
}
