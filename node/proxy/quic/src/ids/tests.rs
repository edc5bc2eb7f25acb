use super::*;

fn address() -> SocketAddr {
    "192.0.2.1:443".parse().unwrap()
}

fn node(server_id: u16, secrets: &[u8]) -> (Ids, Owner) {
    let own = Owner { server_id, process: 70_000 + u32::from(server_id), worker: 3 };
    let ids = Ids::new(own).unwrap();
    ids.set_secrets(QuicSecrets(secrets.iter().map(|byte| [*byte; 32]).collect()));
    ids.select_address(address());
    (ids, own)
}

fn short(id: &ConnectionId) -> Vec<u8> {
    [&[0x40], &id[..], &[0; 20]].concat()
}

fn reset_token(ids: &Ids, id: &ConnectionId) -> [u8; 32] {
    let mut token = [0; 32];
    ids.sign(id, &mut token);
    token
}

#[test]
fn another_node_finds_the_owner_and_the_reset_token_after_a_rotation() {
    let ((mut issuer, owner), (other, _)) = (node(1, &[1]), node(2, &[3, 2, 1]));
    let id = issuer.generate_cid();
    assert_ne!(id, issuer.generate_cid());
    let long = [&[0xe0, 0, 0, 0, 1, 19], &id[..]].concat();
    assert_eq!(other.owner(&short(&id), address()), Some(owner));
    assert_eq!(other.owner(&long, address()), Some(owner));
    assert_eq!(reset_token(&other, &id), reset_token(&issuer, &id));
    assert_eq!(ballast_l4_packet::quic::server_id(short(&id).first_chunk().unwrap()), 1);
}

#[test]
fn an_id_means_nothing_at_another_address_or_in_another_cluster() {
    let (mut issuer, _) = node(1, &[1]);
    let id = issuer.generate_cid();
    for elsewhere in ["192.0.2.2:443", "192.0.2.1:444", "[2001:db8::1]:443"] {
        assert_eq!(issuer.owner(&short(&id), elsewhere.parse().unwrap()), None);
    }
    assert_eq!(node(1, &[9]).0.owner(&short(&id), address()), None);
    for length in 0..=ID_BYTES {
        assert_eq!(issuer.owner(&short(&id)[..length], address()), None);
    }
}

#[test]
fn a_retry_can_be_completed_on_another_node_after_a_rotation() {
    let ((issuer, _), (other, _)) = (node(1, &[1]), node(2, &[2, 1]));
    let id = issuer.for_retry(|| issuer.clone().generate_cid());
    assert_eq!(other.owner(&short(&id), address()), None);
    let mut token = b"client address".to_vec();
    issuer.aead_from_hkdf(b"nonce").seal(&mut token, b"").unwrap();
    assert!(node(3, &[9]).0.aead_from_hkdf(b"nonce").open(&mut token.clone(), b"").is_err());
    let opened = other.aead_from_hkdf(b"nonce").open(&mut token, b"").unwrap();
    assert_eq!(opened, b"client address");
}
