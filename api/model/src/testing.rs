//! Configurations for tests: that of a cluster as it is when it is made, with nodes, which edits by
//! users can't add.

use crate::base::resource::Sealed;
use crate::config::Config;
use crate::config::edits::Edit;
use crate::config::rejection::Rejection;
use crate::log::command::{Command, CommandBody, Origin, Outcome};
use crate::plan::Declaration;
use crate::state::State;

/// Applies a declaration to `config` as entry `index`.
///
/// # Errors
/// It is rejected.
///
/// # Panics
/// It is not a declaration.
pub fn applied(
    config: &Config,
    declaration: &serde_json::Value,
    index: u64,
) -> Result<Config, Rejection> {
    let declaration: Declaration =
        crate::encoding::json::from_value(declaration).expect("a declaration");
    let edits = declaration.into_drafts().into_iter().map(|(_, mut draft)| {
        draft.tidy();
        let uid = format!("{}-{}", draft.kind().singular(), draft.name());
        Edit::put(draft, uid)
    });
    config.edited(&edits.collect::<Vec<_>>(), index, 0)
}

/// The configuration of a cluster that these edits made.
///
/// # Panics
/// When they are refused.
pub fn config(edits: impl IntoIterator<Item = Edit>) -> Config {
    let body = CommandBody::Bootstrap {
        cluster_name: "edge".to_owned(),
        cluster_uid: "uid".to_owned(),
        ca_certificate_pem: String::new(),
        ca_key_sealed: Sealed { key_id: 1, nonce: String::new(), ciphertext: String::new() },
        setup_code_hash: None,
        edits: edits.into_iter().collect(),
    };
    let command =
        Command { origin: Origin::default(), at_ms: 1, idempotency: None, note: None, body };
    let mut state = State::default();
    let outcome = state.rehearse(1, &command);
    assert!(matches!(outcome, Outcome::Applied { .. }), "{outcome:?}");
    state.config
}
