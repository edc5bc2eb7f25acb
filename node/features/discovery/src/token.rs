//! Encrypts a source's ACL token.

use ballast_api::base::failure::Answer;
use ballast_api::changes::prepare::{authorities, in_spec, seal_if_changed};
use ballast_model::{Config, DiscoverySourceSpec, Draft, FieldErrors, message};
use ballast_raft_store::ClusterKey;

pub(crate) fn seal(
    keys: &ClusterKey,
    config: &Config,
    draft: &mut Draft<DiscoverySourceSpec>,
    errors: &mut FieldErrors,
) -> Answer<()> {
    let previous = config.discovery_sources.get(&draft.name).map(|it| &it.spec);
    in_spec(draft, errors, |spec, errors| {
        let previous = previous.filter(|it| it.kind == spec.kind);
        let stored = previous.and_then(|it| it.secret_sealed.clone());
        // A token that is read from a file ends with a line break.
        spec.secret_sealed = match spec.acl_token.take().as_deref().map(str::trim) {
            Some("") => None,
            Some(token) => {
                errors.require(
                    token.bytes().all(|it| it.is_ascii_graphic()),
                    "acl_token",
                    "invalid_value",
                    || {
                        message!(
                            "discovery.invalid_token",
                            "must consist of printable ASCII characters without spaces"
                        )
                    },
                );
                Some(seal_if_changed(keys, token.as_bytes(), stored))
            }
            None => {
                // Otherwise, anyone who can edit the source could have the token sent to their own server.
                let is_same_server = previous.is_some_and(|it| it.url == spec.url);
                errors.require(stored.is_none() || is_same_server, "acl_token", "required", || {
                    message!(
                        "discovery.token_required",
                        "is required when the URL changes; set it to an empty string to use no token"
                    )
                });
                stored
            }
        };
        if let Some(pem) = &spec.ca_pem {
            authorities("ca_pem", pem, errors);
        }
        Ok(())
    })
}
