use super::*;
use crate::base::settings::Settings;

fn pointers(tls: &ServerTls) -> Vec<String> {
    let mut errors = FieldErrors::default();
    tls.check_limits(&mut errors);
    tls.validate(&mut errors, Protocol::Tls);
    errors.into_vec().into_iter().map(|fault| fault.pointer).collect()
}

#[test]
fn an_empty_object_asks_clients_for_nothing() {
    let tls: ServerTls = serde_json::from_str("{}").unwrap();
    assert_eq!(tls, ServerTls::default());
    assert_eq!(pointers(&tls), [""; 0]);
}

#[test]
fn authorities_lists_and_versions_are_checked() {
    let auth = ClientAuth {
        mode: ClientAuthMode::Required,
        ca_pem: "nothing".to_owned(),
        crl_pem: Some("nothing".to_owned()),
        identity_headers: true,
    };
    let tls = ServerTls {
        min_version: TlsVersion::Tls13,
        max_version: TlsVersion::Tls12,
        client_auth: Some(auth),
        ..ServerTls::default()
    };
    assert_eq!(pointers(&tls), ["/min_version", "/client_auth/ca_pem", "/client_auth/crl_pem"]);
}

#[test]
fn members_are_told_who_clients_are_unless_it_is_said_otherwise() {
    let read = |more: &str| {
        let text = format!(r#"{{"client_auth": {{"mode": "optional", "ca_pem": ""{more}}}}}"#);
        let tls: ServerTls = serde_json::from_str(&text).unwrap();
        tls.client_auth.unwrap().identity_headers
    };
    assert!(read(""));
    assert!(!read(r#", "identity_headers": false"#));
}

#[test]
fn names_have_settings_of_their_own_once() {
    let read = |text: &str| serde_json::from_str::<ServerTls>(text).unwrap();
    let good = r#"{"by_name": [
        {"server_names": ["a.test", "*.b.test"], "tls": {"min_version": "1.3"}},
        {"server_names": ["b.test"], "tls": {}}
    ]}"#;
    assert_eq!(pointers(&read(good)), [""; 0]);
    let bad = r#"{"by_name": [
        {"server_names": ["a.test", "a b"], "tls": {"min_version": "1.3", "max_version": "1.2"}},
        {"server_names": ["A.test"], "tls": {"unknown_name": "refuse"}},
        {"server_names": [], "tls": {"by_name": [{"server_names": ["c.test"], "tls": {}}]}}
    ]}"#;
    let at = |pointer: &str| format!("/by_name/{pointer}");
    assert_eq!(
        pointers(&read(bad)),
        [
            at("0/server_names/1"),
            at("0/tls/min_version"),
            at("1/server_names/0"),
            at("1/tls/unknown_name"),
            at("2/server_names"),
            at("2/tls/by_name"),
        ]
    );
}

#[test]
fn protocols_to_agree_on_are_bounded_and_for_streams_alone() {
    let named = |names: &[&str]| ServerTls {
        alpn_protocols: names.iter().map(|name| (*name).to_owned()).collect(),
        ..ServerTls::default()
    };
    assert_eq!(pointers(&named(&["postgresql", &"x".repeat(255)])), [""; 0]);
    assert_eq!(
        pointers(&named(&["a", "", "a", &"x".repeat(256)])),
        ["/alpn_protocols/2", "/alpn_protocols/1", "/alpn_protocols/3"]
    );
    assert_eq!(
        pointers(&named(&["1", "2", "3", "4", "5", "6", "7", "8", "9"])),
        ["/alpn_protocols"]
    );
}

#[test]
fn certificates_of_clients_are_for_all_names_alike_where_all_lead_to_the_same_pool() {
    let text = r#"{"by_name": [{"server_names": ["a.test"], "tls": {"client_auth":
        {"mode": "required", "ca_pem": "-----BEGIN CERTIFICATE-----AA==-----END CERTIFICATE-----"}}}]}"#;
    let tls: ServerTls = serde_json::from_str(text).unwrap();
    assert_eq!(pointers(&tls), ["/by_name/0/tls/client_auth"]);
    let mut errors = FieldErrors::default();
    tls.check_limits(&mut errors);
    tls.validate(&mut errors, Protocol::Https);
    assert!(errors.is_empty());
}
