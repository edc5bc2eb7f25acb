use ballast_model::{CertificateSpec, Draft, Sealed, State};

use super::*;

const CHAIN: &str = "-----BEGIN CERTIFICATE-----\nMAMCAQU=\n-----END CERTIFICATE-----\n";
const KEY: &str = "-----BEGIN PRIVATE KEY-----\nMAMCAQA=\n-----END PRIVATE KEY-----\n";

fn command(edits: Vec<Edit>) -> Command {
    let body = CommandBody::Edit { edits };
    Command { origin: Origin::default(), at_ms: 1, idempotency: None, note: None, body }
}

fn stored(name: &str, chain_pem: String) -> Edit {
    let sealed = Sealed { key_id: 1, nonce: String::new(), ciphertext: name.to_owned() };
    let private_key_sealed = Some(sealed);
    let spec = CertificateSpec { chain_pem, private_key_sealed, ..CertificateSpec::default() };
    Edit::put(AnyDraft::Certificate(Draft::new(name, spec)), name)
}

#[test]
fn keys_of_earlier_versions_are_taken_out_by_an_edit_and_stay_noted() {
    let mut state = State::default();
    let site = format!("{CHAIN}{KEY}");
    state.apply(1, &command(vec![stored("good", CHAIN.to_owned()), stored("site", site)]));
    let edits = edits(&state.config);
    assert_eq!(edits.iter().map(|edit| &*edit.name).collect::<Vec<_>>(), ["site"]);
    assert!(state.check(&command(edits.clone())).is_ok(), "the log takes it");

    state.apply(2, &command(edits));
    assert!(super::edits(&state.config).is_empty());
    assert!(!serde_json::to_string(&state).unwrap().contains("MAMCAQA"));
    let spec = &state.config.certificates.get("site").unwrap().spec;
    assert!(spec.chain_pem.starts_with(CHAIN) && spec.has_exposed_key());
    assert_eq!(spec.private_key_sealed.as_ref().unwrap().ciphertext, "site");
}
