use std::collections::BTreeMap;

use ballast_model::ServerTls;
use ballast_model::issuance::{Issuance, Order};
use ballast_model::spec::certificate::acme::Ordered;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use tokio::io::AsyncReadExt;
use tokio_rustls::TlsConnector;

use super::*;
use crate::client_tls::ClientHandshake;
use crate::tls::TlsSettings;
use crate::tls::certificate::tests::certificate;

/// A state with one pending challenge for `name`.
pub(crate) fn state(challenge: ChallengeType, name: &str, key_authorization: &str) -> State {
    let asked =
        Challenge { name: name.to_owned(), key_authorization: key_authorization.to_owned() };
    let order = Order {
        url: "https://ca.test/order/1".to_owned(),
        ordered: Ordered {
            directory_url: "https://ca.test/dir".to_owned(),
            names: [name.to_owned()].into(),
            profile: None,
            key_type: Default::default(),
        },
        begun_at_ms: 0,
        challenge,
        challenges: vec![asked],
        private_key_sealed: None,
    };
    let issuance = Issuance { order: Some(order), ..Issuance::default() };
    let issuances = BTreeMap::from([("site".to_owned(), issuance)]);
    State { issuances: Arc::new(issuances), ..State::default() }
}

#[test]
fn token_is_served_while_its_order_is_open() {
    let mut store = ChallengeStore::default();
    assert!(!store.update(&State::default()));
    assert!(store.update(&state(ChallengeType::Http01, "a.test", "token.thumb")));
    assert!(store.of(Protocol::Tcp).is_none() && store.of(Protocol::Tls).is_none());
    let challenges = store.of(Protocol::Http).unwrap();
    let answer = challenges.response(b"/.well-known/acme-challenge/token").unwrap();
    assert_eq!((answer.status, answer.body.as_str()), (200, "token.thumb"));
    for other in ["/.well-known/acme-challenge/", "/.well-known/acme-challenge/toke", "/token", ""]
    {
        assert!(challenges.response(other.as_bytes()).is_none(), "{other}");
    }
    // A new state with the same challenge does not change the virtual servers.
    assert!(!store.update(&state(ChallengeType::Http01, "a.test", "token.thumb")));
    assert!(store.update(&State::default()));
    assert!(store.of(Protocol::Http).is_none());
    assert_eq!(store.version(Protocol::Http), 0);
}

#[test]
fn server_names_are_lowercase_and_addresses_use_reverse_dns() {
    for (name, asked) in [
        ("A.test", "a.test"),
        ("192.0.2.1", "1.2.0.192.in-addr.arpa"),
        ("2001:db8::1", "1.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.8.b.d.0.1.0.0.2.ip6.arpa"),
    ] {
        assert_eq!(&*server_name(name), asked);
    }
}

/// Accepts every certificate, because rustls cannot parse one with the critical `acmeIdentifier` extension.
#[derive(Debug)]
struct Authority;

impl ServerCertVerifier for Authority {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        default_provider().signature_verification_algorithms.supported_schemes()
    }
}

/// Connects with this server name and ALPN protocols. Returns the leaf certificate, and whether the server closed.
async fn asked(challenges: &Challenges, name: &str, protocols: &[&str]) -> (Vec<u8>, bool) {
    let tls =
        TlsSettings::new(&Arc::default(), "uid", vec![b"http/1.1".to_vec()], &ServerTls::default());
    let tls = tls.unwrap();
    tls.set_certificates(&[certificate(&["a.test"])]);
    let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Authority))
        .with_no_client_auth();
    config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
    let (client, server) = tokio::io::duplex(16 * 1024);
    let name = ServerName::try_from(name.to_owned()).unwrap();
    let connector = TlsConnector::from(Arc::new(config));
    let mut handshake = ClientHandshake::new(server);
    let (client, served) = tokio::join!(
        connector.connect(name, client),
        handshake.accept(tls.profiles(), Some(challenges), [127, 0, 0, 1].into())
    );
    let (mut client, served) = (client.unwrap(), served.unwrap());
    let leaf = client.get_ref().1.peer_certificates().unwrap()[0].to_vec();
    drop(served);
    let is_at_end = client.read(&mut [0]).await.is_ok_and(|count| count == 0);
    assert_eq!(is_at_end, handshake.is_validation);
    (leaf, is_at_end)
}

#[tokio::test]
async fn only_acme_tls_clients_get_the_challenge_certificate() {
    let mut store = ChallengeStore::default();
    store.update(&state(ChallengeType::TlsAlpn01, "a.test", "token.thumb"));
    let challenges = store.of(Protocol::Https).unwrap();
    let proof = digest(&SHA256, b"token.thumb");
    let proves = |leaf: &[u8]| leaf.windows(32).any(|part| part == proof.as_ref());
    let (leaf, is_at_end) = asked(&challenges, "a.test", &["acme-tls/1"]).await;
    assert!(proves(&leaf) && is_at_end);
    let (leaf, is_at_end) = asked(&challenges, "a.test", &["http/1.1"]).await;
    assert!(!proves(&leaf) && !is_at_end);
    // RFC 8737 §3: a CA offers no other protocol.
    let (leaf, is_at_end) = asked(&challenges, "a.test", &["acme-tls/1", "http/1.1"]).await;
    assert!(!proves(&leaf) && !is_at_end);
}

#[test]
fn token_of_another_location_is_served_only_for_its_name() {
    let (mut store, state) = (ChallengeStore::default(), State::default());
    store.update(&state);
    let challenge =
        Challenge { name: "a.test".to_owned(), key_authorization: "token.thumb".to_owned() };
    store.set_remote(vec![(ChallengeType::Http01, challenge)]);
    assert!(store.update(&state));
    let (challenges, path) =
        (store.of(Protocol::Http).unwrap(), b"/.well-known/acme-challenge/token");
    assert!(challenges.response(path).is_some() && challenges.allows_host(path, b"A.test:80"));
    assert!(!challenges.allows_host(path, b"b.test") && !challenges.allows_host(path, b""));
    store.set_remote(Vec::new());
    assert!(store.update(&state) && store.of(Protocol::Http).is_none());
}
