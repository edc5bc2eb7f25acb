//! What a restore does with credentials that were revoked or used up after the backup.
//!
//! Invariant: no session that has ended and no recovery code that was used on this cluster works again. Everything
//! else that grants access again is restored as requested, with a warning.

use std::collections::BTreeMap;

use ballast_model::plan::Warning;
use ballast_model::{AnyDraft, Config, CredentialSetSpec, Message, TokenSpec, UserSpec, message};

use crate::changes::warnings::reverts::trusted_again;

use crate::credentials::password;

const CODE: &str = "credential_restored";
/// Most users or keys that one warning names.
const NAMED_MAX_COUNT: usize = 10;

/// Adjusts an account from a backup to what `config` knows, and warns if it gains access.
pub(super) fn reconcile(
    draft: &mut AnyDraft,
    config: &Config,
    is_same_cluster: bool,
) -> Vec<Warning> {
    let (kind, name) = (draft.kind(), draft.name().to_owned());
    let effects = match draft {
        AnyDraft::User(draft) => {
            let present = config.users.get(&name).map(|it| &it.spec);
            keep_sessions_ended(&mut draft.spec, present);
            let mut effects = of_user(&draft.spec, present);
            effects.extend(keep_codes_used(&mut draft.spec, present, is_same_cluster));
            effects
        }
        AnyDraft::Token(draft) => {
            of_token(&draft.spec, config.tokens.get(&name).map(|it| &it.spec)).into_iter().collect()
        }
        AnyDraft::IdentityProvider(draft) if !draft.spec.disabled => {
            match config.identity_providers.get(&name) {
                None => vec![message!("restore.provider_created", "its users can sign in")],
                Some(present) if present.spec != draft.spec => {
                    vec![message!(
                        "restore.provider_changed",
                        "its users can sign in with the settings and roles from the backup"
                    )]
                }
                Some(_) => Vec::new(),
            }
        }
        AnyDraft::BackupSchedule(draft) => {
            let is_changed =
                config.backup_schedules.get(&name).is_none_or(|it| it.spec != draft.spec);
            Vec::from_iter(is_changed.then(|| {
                message!(
                    "restore.schedule_changed",
                    "new backups use the destination and keys from the backup"
                )
            }))
        }
        _ => return revived_for_clients(draft, config),
    };
    let resource = Message::resource(kind, &name);
    let warning = |effect: Message| {
        Warning::new(
            CODE,
            kind,
            &name,
            message!("restore.credential", "{resource}: {effect}", resource, effect),
        )
    };
    effects.into_iter().map(warning).collect()
}

/// Warns if an earlier version of a resource brings back a credential or a trusted CA that `config` does not have.
pub(crate) fn revived_for_clients(draft: &AnyDraft, config: &Config) -> Vec<Warning> {
    let (kind, name) = (draft.kind(), draft.name());
    let has_other_secret = || {
        draft.sealed().is_some_and(|saved| {
            let present = config.resource(kind, name).map(|it| it.to_draft());
            present.as_ref().and_then(AnyDraft::sealed) != Some(saved)
        })
    };
    let effects = match draft {
        AnyDraft::CredentialSet(saved) => {
            let none = CredentialSetSpec::default();
            of_set(&saved.spec, config.credential_sets.get(name).map_or(&none, |it| &it.spec))
        }
        AnyDraft::JwtProvider(_) | AnyDraft::Script(_) => {
            let effect = || {
                message!(
                    "restore.jwt_secret_valid",
                    "tokens signed with its earlier secret are valid"
                )
            };
            has_other_secret().then(effect).into_iter().collect()
        }
        AnyDraft::GlobalSite(saved) => {
            let is_trusted = |ca: &String| config.global_sites.iter().any(|it| it.spec.ca_fingerprints.contains(ca));
            saved.spec.ca_fingerprints.iter().filter(|it| !is_trusted(it)).map(|it| trusted_again(it)).collect()
        }
        AnyDraft::Region(_) => has_other_secret().then(|| message!(
            "restore.region_query",
            "it gets its earlier list and query strings; if a key in them was revoked, refreshes fail until you enter the current URL again"
        )).into_iter().collect(),
        _ => Vec::new(),
    };
    let resource = Message::resource(kind, name);
    let warning = |effect: Message| {
        let message = message!("restore.credential", "{resource}: {effect}", resource, effect);
        Warning::new(CODE, kind, name, message)
    };
    effects.into_iter().map(warning).collect()
}

fn of_set(saved: &CredentialSetSpec, present: &CredentialSetSpec) -> Vec<Message> {
    let hashes: BTreeMap<_, _> =
        present.users.iter().map(|user| (&user.name, &user.password_hash)).collect();
    let users = saved.users.iter().filter(|it| hashes.get(&it.name) != Some(&&it.password_hash));
    let expiry = |at_ms: Option<u64>| at_ms.unwrap_or(u64::MAX);
    let expiries: BTreeMap<_, _> = present
        .api_keys
        .iter()
        .map(|key| (&key.secret_sha256, expiry(key.expires_at_ms)))
        .collect();
    let now_ms = ballast_clock::now_ms();
    let keys = saved.api_keys.iter().filter(|key| {
        expiry(key.expires_at_ms)
            > expiries.get(&key.secret_sha256).map_or(now_ms, |at| now_ms.max(*at))
    });
    let users = listed(users.map(|user| user.name.as_str())).map(|names| {
        message!(
            "restore.set_users_valid",
            "the earlier passwords of these users are valid; if they were revoked, revoke them again: {names}",
            names
        )
    });
    let keys = listed(keys.map(|key| key.name.as_str())).map(|names| {
        message!(
            "restore.set_keys_valid",
            "these earlier API keys are valid; if they were revoked, revoke them again: {names}",
            names
        )
    });
    users.into_iter().chain(keys).collect()
}

/// The first names and the number of the others. Returns `None` if there are no names.
fn listed<'a>(mut names: impl Iterator<Item = &'a str>) -> Option<String> {
    let first = names.by_ref().take(NAMED_MAX_COUNT).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => Some(first).filter(|first| !first.is_empty()),
        count => Some(format!("{first} (+{count})")),
    }
}

/// Sessions are bound to the exact text of the password hash, so the backup's text is never stored as it is.
fn keep_sessions_ended(saved: &mut UserSpec, present: Option<&UserSpec>) {
    let unchanged = present.filter(|it| it.disabled == saved.disabled && has_password(it, saved));
    saved.password_hash = match unchanged {
        Some(present) => present.password_hash.clone(),
        None => saved.password_hash.take().map(|hash| password::renamed(&hash).unwrap_or(hash)),
    };
}

/// Leaves only recovery codes that are known to be unused. A cluster that does not have the user and did not make the
/// backup can't know, and takes them all.
fn keep_codes_used(
    saved: &mut UserSpec,
    present: Option<&UserSpec>,
    is_same_cluster: bool,
) -> Option<Message> {
    let factor = saved.second_factor.as_mut().filter(|it| !it.recovery_hashes.is_empty())?;
    let enrolled = present.and_then(|it| it.second_factor.as_ref());
    if let Some(enrolled) = enrolled.filter(|it| it.enrolled_at_ms == factor.enrolled_at_ms) {
        factor.recovery_hashes.retain(|hash| enrolled.recovery_hashes.contains(hash));
        return None;
    }
    if present.is_none() && !is_same_cluster {
        return Some(message!(
            "restore.recovery_codes_valid",
            "the recovery codes that were unused at the time of the backup are valid"
        ));
    }
    factor.recovery_hashes.clear();
    Some(message!(
        "restore.recovery_codes_dropped",
        "the recovery codes are not restored, because some may have been used"
    ))
}

fn of_user(saved: &UserSpec, present: Option<&UserSpec>) -> Vec<Message> {
    if saved.disabled {
        return Vec::new();
    }
    let Some(present) = present else {
        return vec![message!(
            "restore.user_created",
            "can sign in with the password from the backup"
        )];
    };
    let enrolment = |user: &UserSpec| user.second_factor.as_ref().map(|it| it.enrolled_at_ms);
    let effects = [
        (present.disabled, message!("restore.user_enabled", "is enabled again")),
        (
            !has_password(present, saved),
            message!("restore.password_valid", "the password from the backup is valid again"),
        ),
        (
            enrolment(saved).is_some() && enrolment(saved) != enrolment(present),
            message!("restore.2fa_device_valid", "the 2FA device from the backup is valid again"),
        ),
        (
            saved.role > present.role || !present.scope.includes(&saved.scope),
            message!("restore.user_widened", "regains a higher role or a wider scope"),
        ),
        (
            present.second_factor_required && !saved.second_factor_required,
            message!("restore.2fa_optional", "can sign in without 2FA again"),
        ),
    ];
    effects.into_iter().filter_map(|(applies, effect)| applies.then_some(effect)).collect()
}

/// A token that exists keeps its present secret.
fn of_token(saved: &TokenSpec, present: Option<&TokenSpec>) -> Option<Message> {
    if saved.expires_at_ms.is_some_and(|at_ms| at_ms <= ballast_clock::now_ms()) {
        return None;
    }
    match present {
        None => Some(message!(
            "restore.token_created",
            "its secret from the backup is valid; if the token was revoked, delete it again"
        )),
        Some(present) => (!present.includes(saved)).then(|| {
            message!(
                "restore.token_widened",
                "regains a higher role, a wider scope, more networks or a later expiry"
            )
        }),
    }
}

fn has_password(user: &UserSpec, of: &UserSpec) -> bool {
    password::is_same(user.password_hash.as_deref(), of.password_hash.as_deref())
}
