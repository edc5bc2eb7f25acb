use std::sync::Arc;

use ballast_model::MeshServiceSpec;
use rustls::{ClientConfig, ClientConnection, Connection, Error, ServerConfig, ServerConnection};
use serde_json::json;

use super::*;

const HOUR_S: u64 = 3_600;

fn now_s() -> u64 {
    rustls::pki_types::UnixTime::now().as_secs()
}

fn authority() -> Authority {
    Authority::generate("shop.test", now_s() - 100 * HOUR_S).unwrap()
}

/// A workload with a certificate that is valid for an hour from `issued_s`.
fn workload(authority: &Authority, service: &str, issued_s: u64) -> Arc<Credentials> {
    let KeyRequest { key_pem, request_pem } = KeyRequest::generate().unwrap();
    let chain_pem = authority
        .issue((service, "one", WorkloadId::random()), &request_pem, issued_s, HOUR_S)
        .unwrap();
    let credentials = Arc::<Credentials>::default();
    credentials.set(&chain_pem, &key_pem).unwrap();
    credentials
}

fn handshake(client: ClientConfig, server: ServerConfig) -> Result<Connection, Error> {
    handshake_for(None, client, server)
}

fn handshake_for(
    port: Option<&str>,
    client: ClientConfig,
    server: ServerConfig,
) -> Result<Connection, Error> {
    let address = std::net::IpAddr::from([10, 0, 0, 1]).into();
    let name =
        port.and_then(server_name::of_port).map_or(address, rustls::pki_types::ServerName::DnsName);
    let mut sides: [Connection; 2] = [
        ClientConnection::new(Arc::new(client), name)?.into(),
        ServerConnection::new(Arc::new(server))?.into(),
    ];
    for sender in [0, 1, 0] {
        let mut bytes = Vec::new();
        while sides[sender].wants_write() {
            sides[sender].write_tls(&mut bytes).unwrap();
        }
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            sides[1 - sender].read_tls(&mut rest).unwrap();
            sides[1 - sender].process_new_packets()?;
        }
    }
    let [_, server] = sides;
    assert!(!server.is_handshaking());
    Ok(server)
}

fn service(spec: serde_json::Value) -> MeshServiceSpec {
    serde_json::from_value(spec).unwrap()
}

#[test]
fn a_handshake_needs_current_unrevoked_certificates_of_this_mesh_and_the_expected_service() {
    let ca = authority();
    let (web, orders) = (workload(&ca, "web", now_s()), workload(&ca, "orders", now_s()));
    let call = |from: &Arc<Credentials>, to: &Arc<Credentials>| {
        handshake(
            from.client_config("orders"),
            Arc::new(Gate::new(Arc::clone(to), None)).server_config(),
        )
        .is_ok()
    };
    assert!(call(&web, &orders));
    assert!(!call(&web, &workload(&ca, "billing", now_s())));
    for (ca, issued_s) in [(&authority(), now_s()), (&ca, now_s() - 2 * HOUR_S)] {
        assert!(!call(&web, &workload(ca, "orders", issued_s)));
        assert!(!call(&workload(ca, "web", issued_s), &orders));
    }
    for (knows, revoked) in [(&web, &orders), (&orders, &web)] {
        knows.set_revoked([&revoked.identity().unwrap().workload.to_string()]);
        assert!(!call(&web, &orders));
        knows.set_revoked([]);
    }
}

#[test]
fn a_node_accepts_an_expired_certificate_for_renewal_and_no_workload_passes_for_a_node() {
    let (ca, node) = (authority(), Arc::<Credentials>::default());
    ca.certify_control_plane(&node, now_s()).unwrap();
    let connects = |from: Arc<Credentials>, to: &Arc<Credentials>| {
        handshake(from.control_client_config(ca.fingerprint()), to.control_server_config(to))
            .is_ok()
    };
    assert!(connects(Arc::default(), &node));
    assert!(connects(workload(&ca, "web", now_s() - 50 * HOUR_S), &node));
    assert!(!connects(workload(&authority(), "web", now_s() - 50 * HOUR_S), &node));
    assert!(!connects(Arc::default(), &workload(&ca, "control-plane", now_s())));
}

#[test]
fn the_gate_denies_by_default_reports_denials_and_cuts_callers_that_lose_access() {
    let ca = authority();
    let gate = Arc::new(Gate::new(workload(&ca, "orders", now_s()), None));
    let connection =
        handshake(workload(&ca, "web", now_s()).client_config("orders"), gate.server_config())
            .unwrap();
    // Only a node can speak for a site.
    let site = server_name::of_site("store", None).unwrap();
    let caller = gate.caller(connection.peer_certificates(), Some(site.as_ref())).unwrap();
    assert_eq!(caller.spiffe_id(), "spiffe://shop.test/service/web");
    for number in 0..100 {
        assert!(!caller.authorize(Some((b"GET", format!("/{number}?secret").as_bytes()))));
    }
    let report = gate.take_report();
    assert_eq!((report.inbound["web"].denied, report.denials["web"].len()), (100, 8));
    assert_eq!(report.denials["web"][0].request, Some(("GET".to_owned(), "/0".to_owned())));

    assert!(gate.update(&service(json!({ "allow": [{ "from": ["*"] }] }))).is_empty());
    assert!(caller.authorize(None));
    assert!(gate.update(&service(json!({ "authorization": "log_only" }))).is_empty());
    assert!(caller.authorize(None));
    assert_eq!(gate.update(&service(json!({}))), [caller.tag()].into());
}

#[test]
fn denied_paths_are_listed_without_their_ids() {
    for (path, listed) in [
        ("/v1/orders/7/cancel", "/v1/orders/"),
        ("/users/9f86d081-884c", "/users/"),
        ("/2024/oauth2", "/2024/oauth2"),
        ("/orders/7/../admin", "/orders/7/../admin"),
    ] {
        assert_eq!(Denial::new(Some((b"GET", path.as_bytes()))).request.unwrap().1, listed);
    }
}

#[test]
fn rules_match_callers_methods_and_whole_unambiguous_path_segments() {
    let allow = service(
        json!({ "allow": [{ "from": ["*"], "methods": ["GET"], "path_prefixes": ["/api/"] }] }),
    )
    .allow;
    let allows = |caller: &str, method: &str, target: &str| {
        rules::find(&allow, caller, Some((method.as_bytes(), target.as_bytes()))).is_some()
    };
    for target in ["/api", "/api/", "/api/x", "/api?x=/../y", "/%61pi/x"] {
        assert!(allows("web", "GET", target), "{target}");
    }
    for target in [
        "/",
        "/apix",
        "/API",
        "/api/../admin",
        "/api/%2e%2e/admin",
        "/api/..;/admin",
        "/api/..\\admin",
        "/admin/../api",
        "/api%2f..",
        "*",
    ] {
        assert!(!allows("web", "GET", target), "{target}");
    }
    assert!(!allows("web", "HEAD", "/api") && !allows("ingress", "GET", "/api"));
    assert_eq!(rules::find(&allow, "web", None), None);
}

#[test]
fn reports_count_only_for_known_services_and_leave_the_window() {
    let counts = json!({ "calls": u64::MAX, "buckets": { "40": 99, "255": 1 } });
    let report = serde_json::from_value(
        json!({ "inbound": { "web": counts, "unknown": counts }, "failed": { "db": 2 } }),
    )
    .unwrap();
    let mut window = TrafficWindow::default();
    for _ in 0..2 {
        window.add("orders", &report, |name| name != "unknown", 1_000);
    }
    let [outbound, inbound] = window.reports(1_000 + WINDOW_S - 1).try_into().unwrap();
    assert_eq!((outbound.to.as_str(), outbound.recent.errors), ("db", 4));
    assert_eq!((inbound.recent.calls, inbound.recent.quantile_ms(0.5)), (u64::MAX, Some(1.152)));
    assert_eq!(window.reports(1_000 + WINDOW_S), []);
}

#[test]
fn a_site_name_survives_the_server_name() {
    for (name, port) in
        [("Shop_v2.example-1", None), (&"x".repeat(100), server_name::of_port("feed"))]
    {
        let encoded = server_name::of_site(name, port.as_ref().map(AsRef::as_ref)).unwrap();
        assert_eq!(server_name::site(encoded.as_ref()).as_deref(), Some(name));
    }
    assert_eq!(server_name::site("zz.site"), None);
}

#[test]
fn a_retired_ca_is_no_longer_trusted() {
    let (old, new) = (authority(), authority());
    let (web, orders) = (workload(&old, "web", now_s()), workload(&new, "orders", now_s()));
    let connects = |authorities: &Authorities| {
        orders.set_cas(authorities.published());
        handshake(
            web.client_config("orders"),
            Arc::new(Gate::new(Arc::clone(&orders), None)).server_config(),
        )
        .is_ok()
    };
    let rotating = Authorities::new(old).begin(new).switch();
    web.set_cas(rotating.published());
    assert!(connects(&rotating));
    assert_eq!((web.ca_generation(), orders.ca_generation()), (None, Some(2)));
    assert!(!connects(&rotating.finish()));
}

#[test]
fn a_port_refuses_a_connection_that_is_meant_for_another_one() {
    let ca = authority();
    let (web, orders) = (workload(&ca, "web", now_s()), workload(&ca, "orders", now_s()));
    let ports = [None, Some("admin"), Some("feed")];
    for (meant, reached) in ports.into_iter().flat_map(|it| ports.map(|other| (it, other))) {
        let gate = Arc::new(Gate::new(Arc::clone(&orders), reached));
        let result = handshake_for(meant, web.client_config("orders"), gate.server_config());
        assert_eq!(result.is_ok(), meant == reached, "{meant:?} at {reached:?}");
    }
}
