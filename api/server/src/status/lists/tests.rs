use rcgen::{
    CertificateParams, CertificateRevocationListParams, Issuer, KeyIdMethod, KeyPair,
    KeyUsagePurpose, SerialNumber, date_time_ymd,
};
use serde_json::json;

use super::*;

/// A list that is good in January of that year.
fn list(year: i32) -> String {
    let mut authority = CertificateParams::default();
    authority.key_usages = vec![KeyUsagePurpose::CrlSign];
    let list = CertificateRevocationListParams {
        this_update: date_time_ymd(year, 1, 1),
        next_update: date_time_ymd(year, 1, 31),
        crl_number: SerialNumber::from(1),
        issuing_distribution_point: None,
        revoked_certs: Vec::new(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    list.signed_by(&Issuer::new(
        authority,
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
    ))
    .unwrap()
    .pem()
    .unwrap()
}

fn server(name: &str, tls: &serde_json::Value) -> Resource<VirtualServerSpec> {
    let spec =
        json!({ "protocol": "https", "addresses": [], "ports": [], "pool": "p", "tls": tls });
    let server = json!({ "name": name, "spec": spec, "uid": name, "revision": 1, "created_at_ms": 1,
        "updated_at_ms": 1 });
    serde_json::from_value(server).unwrap()
}

/// Everybody was locked out, and the status said that all is well.
#[test]
fn virtual_servers_are_named_whose_lists_end() {
    let asking = |year| {
        let auth = json!({ "mode": "required", "ca_pem": "", "crl_pem": list(year) });
        json!({ "client_auth": auth })
    };
    let by_name = json!({ "by_name": [{ "server_names": ["a.test"], "tls": asking(2029) }] });
    let servers = [
        server("ending", &asking(2030)),
        server("good", &asking(2031)),
        server("plain", &json!({})),
        server("over", &by_name),
    ];
    let now_s = date_time_ymd(2030, 1, 28).unix_timestamp();
    let [ended, ending] = problems(servers.iter(), now_s)
        .map(|problems| problems.iter().map(ToString::to_string).collect::<Vec<_>>());
    assert_eq!((ended.len(), ending.len()), (1, 1), "{ended:?} {ending:?}");
    assert!(ended[0].starts_with("virtual server over: ") && ended[0].contains("2029-01-31"));
    assert!(ending[0].starts_with("virtual server ending: ") && ending[0].contains("in 3 days"));
}
