use rcgen::CertifiedKey as Issued;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::ServerName;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::*;

/// How long what must happen is waited for, by the clock of the test.
const PATIENCE: Duration = Duration::from_secs(20 * 60);

fn issue() -> Issued<rcgen::KeyPair> {
    rcgen::generate_simple_self_signed(["lb.test".to_owned()]).unwrap()
}

/// Whether a client that trusts that certificate alone gets through to the API.
async fn is_served(tls: &ApiTls, trusted: &Issued<rcgen::KeyPair>) -> bool {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.cert.der().clone()).unwrap();
    let provider = Arc::new(aws_lc_rs::default_provider());
    let client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let (near, far) = tokio::io::duplex(64 * 1024);
    let name = ServerName::try_from("lb.test").unwrap();
    let connecting = TlsConnector::from(Arc::new(client)).connect(name, near);
    let accepting = TlsAcceptor::from(Arc::clone(tls.config())).accept(far);
    let (connected, _accepted) = tokio::join!(connecting, accepting);
    connected.is_ok()
}

/// It was read at the start alone: the API could not be used once that one had expired.
#[tokio::test(start_paused = true)]
async fn certificate_is_served_as_soon_as_its_files_are_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let [chain, key] = ["api.crt", "api.key"].map(|name| folder.path().join(name));
    let (first, second) = (issue(), issue());
    std::fs::write(&chain, first.cert.pem()).unwrap();
    std::fs::write(&key, first.signing_key.serialize_pem()).unwrap();
    let source = Source::Files(chain.clone(), key.clone());
    let tls = Arc::new(ApiTls::of(source).unwrap());
    assert!(is_served(&tls, &first).await);

    std::fs::write(&chain, second.cert.pem()).unwrap();
    let error = tls.renew().unwrap_err();
    assert_eq!(
        error.to_string(),
        "the API certificate and private key are invalid or do not match"
    );
    assert!(is_served(&tls, &first).await, "the one that there was stays");

    let stop = CancellationToken::new();
    let keeping = tokio::spawn(Arc::clone(&tls).keep_fresh(stop.clone()));
    std::fs::write(&key, second.signing_key.serialize_pem()).unwrap();
    let replaced = async {
        while !is_served(&tls, &second).await {
            // tidy: on virtual time, which passes at once.
            tokio::time::sleep(LOOK_INTERVAL / 2).await;
        }
    };
    tokio::time::timeout(PATIENCE, replaced).await.expect("it is replaced");
    stop.cancel();
    keeping.await.unwrap();
}
