use std::sync::Arc;

use rcgen::{CertificateParams, CertifiedKey, DnType, KeyPair, generate_simple_self_signed};
use rustls::ServerConfig;
use rustls_pki_types::PrivateKeyDer;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::*;

const HOST: &str = "shop.example.com";

fn self_signed() -> CertifiedKey<KeyPair> {
    generate_simple_self_signed([HOST.to_owned()]).unwrap()
}

/// Reads a request, sends `answer` as the response, and returns the request.
async fn answer(mut stream: impl AsyncRead + AsyncWrite + Unpin, answer: &str) -> String {
    let mut request = vec![0; 4096];
    let length = stream.read(&mut request).await.unwrap();
    // The client may close the connection once it has read enough.
    let _gone = stream.write_all(answer.as_bytes()).await;
    let _gone = stream.shutdown().await;
    String::from_utf8_lossy(&request[..length]).into_owned()
}

fn test(address: SocketAddr, is_secure: bool) -> ServerTest {
    let request = Request::builder().uri("/cart").header("host", HOST).body(()).unwrap();
    ServerTest { address, is_secure, host: HOST.to_owned(), request }
}

#[tokio::test]
async fn response_is_reported_with_a_truncated_body() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let body = "a".repeat(BODY_MAX_BYTES + 1);
    let response = format!(
        "HTTP/1.1 404 Not Found\r\nVia: a\r\nVia: b\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let served = tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        answer(stream, &response).await
    });
    let report = run(test(address, false)).await;
    assert_eq!((report.status, report.fault), (Some(404), None));
    assert_eq!(report.headers["via"], ["a", "b"]);
    assert!(report.is_cut && report.body == body[1..]);
    let request = served.await.unwrap();
    assert!(request.starts_with("GET /cart HTTP/1.1\r\n"), "{request}");
    assert!(request.contains(&format!("host: {HOST}\r\n")), "{request}");
}

#[tokio::test]
async fn connect_and_read_errors_are_reported() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (report, _) = tokio::join!(run(test(address, false)), async {
        drop(listener.accept().await.unwrap());
    });
    assert_eq!(report.status, None);
    assert!(report.fault.unwrap().starts_with("cannot read the response"));
    drop(listener);
    let report = run(test(address, false)).await;
    assert!(report.fault.unwrap().starts_with("cannot connect"));
}

#[tokio::test]
async fn untrusted_certificate_does_not_prevent_the_response() {
    let CertifiedKey { cert, signing_key } = self_signed();
    let key = PrivateKeyDer::try_from(signing_key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![cert.der().clone()], key)
        .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let served = tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        let stream = TlsAcceptor::from(Arc::new(config)).accept(stream).await.unwrap();
        let asked_for = stream.get_ref().1.server_name().map(str::to_owned);
        answer(stream, "HTTP/1.1 204 No Content\r\n\r\n").await;
        asked_for
    });
    let report = run(test(address, true)).await;
    assert_eq!((report.status, report.fault), (Some(204), None));
    assert_eq!(served.await.unwrap().as_deref(), Some(HOST));
}

#[test]
fn name_mismatch_and_unknown_ca_are_detected() {
    let shown = self_signed().cert;
    let mut params = CertificateParams::new([HOST.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, "another authority");
    let other = params
        .self_signed(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
        .unwrap();
    let judge = |trusted: &str, name: &'static str| {
        let trusted = Trusted::load(Some(trusted), &mut SystemRoots::default()).unwrap();
        let name = ServerName::try_from(name).unwrap();
        fault_of(trusted, &[shown.der().clone()], &name)
    };
    assert_eq!(judge(&shown.pem(), HOST), None);
    assert_eq!(judge(&shown.pem(), "b.test"), Some(ShownCertificateFault::NameMismatch));
    assert_eq!(judge(&other.pem(), HOST), Some(ShownCertificateFault::UnknownCa));
}
