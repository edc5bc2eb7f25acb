//! The check before the switch, and the manual's list of annotations.

use ballast_kubernetes::check::{Input, Report, Verdict, check};
use serde_json::{Value, json};

use crate::ingress;

const REFERENCE: &str = include_str!("../../../../docs/reference/kubernetes.md");
/// The annotations of ingress-nginx 1.15.
const ANNOTATIONS: &str = "affinity affinity-canary-behavior affinity-mode allowlist-source-range app-root \
    auth-always-set-cookie auth-cache-duration auth-cache-key auth-keepalive auth-keepalive-requests \
    auth-keepalive-share-vars auth-keepalive-timeout auth-method auth-proxy-set-headers auth-realm auth-request-redirect \
    auth-response-headers auth-secret auth-secret-type auth-signin auth-signin-redirect-param auth-snippet \
    auth-tls-error-page auth-tls-match-cn auth-tls-pass-certificate-to-upstream auth-tls-secret auth-tls-verify-client \
    auth-tls-verify-depth auth-type auth-url backend-protocol canary canary-by-cookie canary-by-header \
    canary-by-header-pattern canary-by-header-value canary-weight canary-weight-total client-body-buffer-size \
    configuration-snippet connection-proxy-header cors-allow-credentials cors-allow-headers cors-allow-methods \
    cors-allow-origin cors-expose-headers cors-max-age custom-headers custom-http-errors default-backend \
    denylist-source-range disable-proxy-intercept-errors enable-access-log enable-cors enable-global-auth \
    enable-modsecurity enable-opentelemetry enable-owasp-core-rules enable-rewrite-log fastcgi-index \
    fastcgi-params-configmap force-ssl-redirect from-to-www-redirect http2-push-preload limit-allowlist \
    limit-burst-multiplier limit-connections limit-rate limit-rate-after limit-rpm limit-rps limit-whitelist load-balance \
    mirror-host mirror-request-body mirror-target modsecurity-snippet modsecurity-transaction-id \
    opentelemetry-operation-name opentelemetry-trust-incoming-span permanent-redirect permanent-redirect-code \
    preserve-trailing-slash proxy-body-size proxy-buffer-size proxy-buffering proxy-buffers-number proxy-busy-buffers-size \
    proxy-connect-timeout proxy-cookie-domain proxy-cookie-path proxy-http-version proxy-max-temp-file-size \
    proxy-next-upstream proxy-next-upstream-timeout proxy-next-upstream-tries proxy-read-timeout proxy-redirect-from \
    proxy-redirect-to proxy-request-buffering proxy-send-timeout proxy-ssl-ciphers proxy-ssl-name proxy-ssl-protocols \
    proxy-ssl-secret proxy-ssl-server-name proxy-ssl-verify proxy-ssl-verify-depth relative-redirects rewrite-target satisfy \
    server-alias server-snippet service-upstream session-cookie-change-on-failure session-cookie-conditional-samesite-none \
    session-cookie-domain session-cookie-expires session-cookie-max-age session-cookie-name session-cookie-path \
    session-cookie-samesite session-cookie-secure ssl-ciphers ssl-passthrough ssl-prefer-server-ciphers ssl-redirect \
    stream-snippet temporal-redirect temporal-redirect-code upstream-hash-by upstream-hash-by-subset \
    upstream-hash-by-subset-size upstream-vhost use-port-in-redirects use-regex whitelist-source-range x-forwarded-prefix";

fn object(name: &str, annotations: &[(&str, &str)]) -> Value {
    let mut object = ingress(annotations);
    (object["apiVersion"], object["kind"]) = ("networking.k8s.io/v1".into(), "Ingress".into());
    (object["metadata"]["name"], object["spec"]["rules"][0]["host"]) =
        (name.into(), format!("{name}.test").into());
    object
}

fn run(objects: Vec<Value>, is_complete: bool) -> Result<Report, String> {
    let certificate = [String::new(), String::new()];
    check(Input { objects, class: "lb", is_complete, certificate, verify: |_, _| Ok(()) })
}

fn verdicts(report: &Report) -> Vec<(&str, Verdict)> {
    report.entries.iter().map(|it| (it.object.as_str(), it.verdict)).collect()
}

#[test]
fn the_worst_come_first_and_global_settings_are_not_overlooked() {
    let mut foreign = object("foreign", &[]);
    foreign["spec"]["ingressClassName"] = "traefik".into();
    let data = json!({"global-auth-url": "https://sso.test", "use-gzip": "false", "worker-processes": "2"});
    let settings = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "ingress-nginx-controller"}, "data": data});
    let list = json!({"kind": "List", "items": [
        object("plain", &[("auth-type", "basic"), ("auth-secret", "users"), ("auth-url", "http://sso.auth.svc:81/")]),
        object("limited", &[("limit-connections", "5")]),
        object("lua", &[("configuration-snippet", "access_by_lua_file a.lua;")]),
        object("invalid", &[("upstream-vhost", "not a host")]),
    ]});
    let report = run(vec![list, Value::Null, foreign, settings], false).unwrap();
    let expected = [
        ("ConfigMap default/ingress-nginx-controller", Verdict::Refused),
        ("Ingress default/invalid", Verdict::Refused),
        ("Ingress default/lua", Verdict::Refused),
        ("Ingress default/limited", Verdict::Differs),
        ("Ingress default/plain", Verdict::Works),
    ];
    assert_eq!(verdicts(&report), expected);
    assert_eq!(
        report.entries[0].findings,
        ["global-auth-url is not read; set auth-url on each Ingress"]
    );
    assert_eq!(report.assumed, ["Service auth/sso", "Secret default/users", "Service default/web"]);
    assert_eq!(report.other_count, 1);
}

#[test]
fn a_missing_service_is_a_finding_in_a_cluster_and_a_bad_file_is_an_error() {
    let report = run(vec![object("shop", &[])], true).unwrap();
    assert_eq!(verdicts(&report), [("Ingress default/shop", Verdict::Refused)]);
    for (pointer, value, text) in [
        ("/apiVersion", json!("extensions/v1beta1"), "networking.k8s.io/v1"),
        ("/metadata/annotations", json!({"a": true}), "put it in quotes"),
        ("/metadata", json!(5), "metadata.name"),
        ("/spec/rules", json!("x"), "cannot read Ingress"),
    ] {
        let mut broken = object("shop", &[]);
        *broken.pointer_mut(pointer).unwrap() = value;
        assert!(run(vec![broken], false).unwrap_err().contains(text), "{pointer}");
    }
}

#[test]
fn the_manual_lists_every_annotation_and_no_value_stops_the_translation() {
    let listed: Vec<_> =
        REFERENCE.split('`').skip(1).step_by(2).filter_map(|it| it.split(':').next()).collect();
    let is_listed = |name: &&str| {
        listed.iter().any(|it| {
            it == name
                || it.strip_suffix('*').is_some_and(|it| it.len() > 4 && name.starts_with(it))
        })
    };
    let missing: Vec<_> = ANNOTATIONS.split_whitespace().filter(|it| !is_listed(it)).collect();
    assert!(missing.is_empty(), "add these to docs/reference/kubernetes.md: {missing:?}");
    for value in ["", "true", "0", "99999999999", "$é ${", "/a b", "https://$host:$1/?a=$b"] {
        let objects = ANNOTATIONS.split_whitespace().map(|name| object(name, &[(name, value)]));
        let report = run(objects.chain([object("the-neighbor", &[])]).collect(), false).unwrap();
        assert!(
            verdicts(&report).contains(&("Ingress default/the-neighbor", Verdict::Works)),
            "{value}"
        );
        assert!(
            report
                .entries
                .iter()
                .all(|it| it.findings.is_empty() == (it.verdict == Verdict::Works))
        );
    }
}
