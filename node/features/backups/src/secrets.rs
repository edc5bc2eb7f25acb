//! Checks, encrypts and decrypts the passphrase and access key of a schedule.

use ballast_api::base::failure::{Answer, Failure};
use ballast_api::changes::prepare::{authorities, in_spec, seal_if_changed};
use ballast_model::limits::BACKUP_TEXT_MAX_BYTES;
use ballast_model::spec::backup_schedule::BackupSecrets;
use ballast_model::{BackupLock, BackupScheduleSpec, Config, Draft, FieldErrors, Message, message};
use ballast_raft_store::ClusterKey;

pub(crate) fn seal(
    keys: &ClusterKey,
    config: &Config,
    draft: &mut Draft<BackupScheduleSpec>,
    errors: &mut FieldErrors,
) -> Answer<()> {
    let previous = config.backup_schedules.get(&draft.name).map(|it| &it.spec);
    in_spec(draft, errors, |spec, errors| {
        let secrets = spec.take_secrets(previous.and_then(|it| Some((it, open(keys, it).ok()?))));
        check(spec, &secrets, errors);
        if secrets != BackupSecrets::default() {
            let bytes = serde_json::to_vec(&secrets).map_err(Failure::internal)?;
            let present = previous.and_then(|it| it.secrets_sealed.clone());
            spec.secrets_sealed = Some(seal_if_changed(keys, &bytes, present));
        }
        Ok(())
    })
}

pub(crate) fn open(keys: &ClusterKey, spec: &BackupScheduleSpec) -> Result<BackupSecrets, Message> {
    let Some(sealed) = &spec.secrets_sealed else { return Ok(BackupSecrets::default()) };
    keys.open(sealed).ok().and_then(|it| serde_json::from_slice(&it).ok()).ok_or_else(|| {
        message!(
            "backup_schedule.secrets_unreadable",
            "cannot decrypt the schedule's secrets; enter them again"
        )
    })
}

pub(crate) fn lock(spec: &BackupScheduleSpec, secrets: &BackupSecrets) -> BackupLock {
    BackupLock { passphrase: secrets.passphrase.clone(), recipients: spec.recipients.clone() }
}

fn check(spec: &BackupScheduleSpec, secrets: &BackupSecrets, errors: &mut FieldErrors) {
    if let Err(error) = ballast_backup::check(&lock(spec, secrets)) {
        let field = if spec.recipients.is_empty() { "passphrase" } else { "recipients" };
        errors.push(field, "invalid_value", error.to_message());
    } else if let Some(passphrase) = &secrets.passphrase {
        check_length("passphrase", passphrase, errors);
    }
    let Some(bucket) = &spec.s3 else { return };
    errors.within("s3", |errors| {
        match secrets.secret_access_key.as_deref().filter(|it| !it.is_empty()) {
            Some(key) => check_length("secret_access_key", key, errors),
            None => errors.push(
                "secret_access_key",
                "required",
                message!(
                    "backup_schedule.secret_required",
                    "is required for a new endpoint or access key ID"
                ),
            ),
        }
        if let Some(pem) = &bucket.ca_pem {
            authorities("ca_pem", pem, errors);
        }
    });
}

fn check_length(field: &str, secret: &str, errors: &mut FieldErrors) {
    let max = BACKUP_TEXT_MAX_BYTES;
    errors.require(secret.len() <= max, field, "too_long", || {
        message!("backup_schedule.secret_too_long", "must be at most {max} bytes long", max)
    });
}
