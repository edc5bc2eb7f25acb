use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::*;

const HOUR_MS: u64 = 60 * 60 * 1_000;

/// An ARI response with a window from 04:00 to 05:00 on January 1, 1970.
const WINDOW: &str = r#"{"suggestedWindow": {"start": "1970-01-01T04:00:00Z", "end": "1970-01-01T05:00:00Z"},
    "explanationURL": "https://ca.test/why"}"#;

#[test]
fn renewal_time_is_chosen_once_per_window() {
    let told: RenewalInfo = serde_json::from_str(WINDOW).unwrap();
    let chosen = renewal(&told, None, 0).unwrap();
    assert!((4 * HOUR_MS..=5 * HOUR_MS).contains(&chosen.at_ms), "{chosen:?}");
    assert_eq!(chosen.explanation_url.as_deref(), Some("https://ca.test/why"));
    assert_eq!(renewal(&told, Some(&chosen), 0), None);
    let moved = Renewal { window_end_ms: 6 * HOUR_MS, ..chosen };
    assert!(renewal(&told, Some(&moved), 0).is_some());
    // A window in the past: the CA is about to revoke the certificate.
    assert_eq!(renewal(&told, None, 7 * HOUR_MS).unwrap().at_ms, 7 * HOUR_MS);
}

/// Starts a mock CA that responds by path over TLS. Returns its address, its root in PEM and its server certificate.
async fn authority(answer: fn(&str) -> String) -> (String, String, CertificateDer<'static>) {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let ca_pem = params.self_signed(&key).unwrap().pem();
    let issuer = Issuer::new(params, key);
    let mut leaf = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    leaf.distinguished_name = rcgen::DistinguishedName::new();
    leaf.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let certificate = leaf.signed_by(&key, &issuer).unwrap().der().clone();
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.clone()], key)
        .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let host = address.clone();
    drop(tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let Ok(mut stream) = acceptor.accept(stream).await else { continue };
            let mut request = vec![0; 4_096];
            let length = stream.read(&mut request).await.unwrap_or(0);
            let head = String::from_utf8_lossy(&request[..length]).into_owned();
            let body = answer(head.split(' ').nth(1).unwrap_or_default()).replace("HOST", &host);
            let length = body.len();
            let text = format!(
                "HTTP/1.1 200 OK\r\nRetry-After: 7200\r\nContent-Length: {length}\r\n\r\n{body}"
            );
            let _gone = stream.write_all(text.as_bytes()).await;
            let _gone = stream.shutdown().await;
        }
    }));
    (address, ca_pem, certificate)
}

#[tokio::test]
async fn renewal_window_is_fetched_from_the_ca() {
    let (address, ca_pem, certificate) = authority(|path| match path {
        "/dir" => r#"{"newNonce": "https://HOST/nonce", "newAccount": "https://HOST/account",
            "newOrder": "https://HOST/order", "renewalInfo": "https://HOST/window"}"#
            .to_owned(),
        path if path.starts_with("/window/") && path.contains('.') => WINDOW.to_owned(),
        path => format!("nobody asks for {path}"),
    })
    .await;
    let (_, key) = instant_acme::Key::generate_pkcs8().unwrap();
    let http = Box::new(CaClient::new(Some(ca_pem)).await.unwrap());
    let client = Account::builder_with_http(http);
    let client = client.from_parts(String::new(), key, format!("https://{address}/dir")).await;
    let identifier = CertificateIdentifier::try_from(&certificate).unwrap();
    let (told, pause) = client.unwrap().renewal_info(&identifier).await.unwrap();
    assert!(renewal(&told, None, 0).is_some());
    assert!(pause > Duration::from_secs(7_000), "{pause:?}");
}
