//! The backup file format: JSON encrypted with age. Anyone who has the key can decrypt it, with or without Ballast.
//!
//! The files are ASCII-armored (age-encryption.org/v1), so the end marker distinguishes a truncated file from a
//! modified one. Invariant: the plaintext is only ever written to the encryptor.

#![forbid(unsafe_code)]

use std::io;

use age::armor::{ArmoredReader, ArmoredWriter, Format};
use age::secrecy::SecretString;
use age::{DecryptError, Decryptor, EncryptError, Encryptor};
use ballast_model::backup::{BackupError, BackupLock};
use ballast_model::{Backup, Message, message};
use serde_json::Value;

/// Minimum passphrase length, in characters.
pub const PASSPHRASE_MIN_CHARS: usize = 12;
/// Maximum number of recipients of a backup.
pub const RECIPIENT_MAX_COUNT: usize = 32;

/// The first line of an armored file.
const BEGIN: &[u8] = b"-----BEGIN AGE ENCRYPTED FILE-----";
/// The last line of an armored file.
const END: &[u8] = b"-----END AGE ENCRYPTED FILE-----";
/// The prefix of a binary (unarmored) file.
const BEGIN_BINARY: &[u8] = b"age-encryption.org/";
/// The scrypt work factor for new backups, as a power of two. The node briefly needs 64 MiB.
const WORK_FACTOR: u8 = 16;
/// The highest work factor that is accepted when opening a backup. It needs 1 GiB.
const WORK_FACTOR_MAX: u8 = 20;

/// The key that decrypts a backup.
pub enum Key {
    /// The passphrase.
    Passphrase(String),
    /// The contents of an identity file with secret keys, as written by `age-keygen`.
    Identities(String),
}

/// An error creating a backup.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
#[non_exhaustive]
pub enum SealError {
    /// The passphrase or the recipients are missing or invalid.
    Lock(Message),
    /// Writing the backup failed.
    Write(#[from] io::Error),
}

/// An error opening a backup.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
#[non_exhaustive]
pub enum OpenError {
    /// The file is corrupt or was modified.
    Altered,
    /// The scrypt work factor of the file exceeds the limit.
    Costly,
    /// The file was decrypted, but its content is not a usable backup.
    Content(#[from] BackupError),
    /// The file is not an age file.
    Foreign,
    /// The given line of the identity file is not a valid secret key.
    Identity(usize),
    /// The file is encrypted to recipients, but a passphrase was given.
    NeedsIdentity,
    /// The file is encrypted with a passphrase, but secret keys were given.
    NeedsPassphrase,
    /// The file is truncated.
    Truncated,
    /// None of the given keys decrypts the file.
    WrongIdentity,
    /// The passphrase is wrong.
    WrongPassphrase,
}

impl SealError {
    /// Returns the error as a translatable message.
    pub fn to_message(&self) -> Message {
        match self {
            Self::Lock(message) => message.clone(),
            Self::Write(_) => message!("backup_file.write_failed", "cannot write the backup"),
        }
    }
}

impl OpenError {
    /// Returns the error as a translatable message.
    pub fn to_message(&self) -> Message {
        match self {
            Self::Altered => message!(
                "backup_file.corrupt",
                "the backup is corrupt or was modified; use another copy"
            ),
            Self::Costly => message!(
                "backup_file.work_factor",
                "checking the backup's passphrase would exceed the memory limit; decrypt the file with `age -d`"
            ),
            Self::Content(error) => {
                message!("backup_file.unusable", "the file {cause}", cause = error.message())
            }
            Self::Foreign => {
                message!("backup_file.not_age", "the file is not a backup: it has no age header")
            }
            Self::Identity(line) => message!(
                "backup_file.invalid_identity",
                "line {line} of the identity file is not an age secret key (AGE-SECRET-KEY-…)",
                line
            ),
            Self::NeedsIdentity => message!(
                "backup_file.needs_identity",
                "the backup is encrypted to recipients; decrypt it with a recipient's secret key"
            ),
            Self::NeedsPassphrase => message!(
                "backup_file.needs_passphrase",
                "the backup is encrypted with a passphrase, not with a key"
            ),
            Self::Truncated => {
                message!("backup_file.truncated", "the backup is truncated; copy it again")
            }
            Self::WrongIdentity => message!(
                "backup_file.wrong_identity",
                "none of the secret keys can decrypt the backup; it is encrypted to other recipients"
            ),
            Self::WrongPassphrase => {
                message!("backup_file.wrong_passphrase", "incorrect passphrase")
            }
        }
    }
}

/// Checks that `lock` has either an acceptable passphrase or valid recipients.
///
/// # Errors
/// Returns [`SealError::Lock`] with the reason if it does not.
pub fn check(lock: &BackupLock) -> Result<(), SealError> {
    match (&lock.passphrase, lock.recipients.as_slice()) {
        (None, []) => Err(SealError::Lock(message!(
            "backup_file.key_required",
            "a backup requires a passphrase or at least one recipient"
        ))),
        (Some(_), [_, ..]) => Err(SealError::Lock(message!(
            "backup_file.key_conflict",
            "a backup can have a passphrase or recipients, but not both"
        ))),
        (Some(passphrase), []) if passphrase.chars().count() < PASSPHRASE_MIN_CHARS => {
            Err(SealError::Lock(message!(
                "backup_file.passphrase_too_short",
                "the passphrase must be at least {min} characters long, because anyone with the file can guess it offline",
                min = PASSPHRASE_MIN_CHARS
            )))
        }
        (Some(_), []) => Ok(()),
        (None, texts) => recipients(texts).map(drop),
    }
}

/// Encrypts `backup` and returns the file. With a passphrase, this takes a moment and needs 64 MiB.
///
/// # Errors
/// Fails if `lock` is invalid or the backup cannot be written.
pub fn seal(backup: &Backup, lock: &BackupLock) -> Result<Vec<u8>, SealError> {
    check(lock)?;
    let recipients = match &lock.passphrase {
        Some(passphrase) => {
            let mut recipient = age::scrypt::Recipient::new(SecretString::from(passphrase.clone()));
            recipient.set_work_factor(WORK_FACTOR);
            vec![Box::new(recipient) as Box<dyn age::Recipient>]
        }
        None => recipients(&lock.recipients)?,
    };
    let encryptor =
        Encryptor::with_recipients(recipients.iter().map(|it| &**it as &dyn age::Recipient));
    let encryptor = encryptor.map_err(|error| match error {
        EncryptError::Io(error) => SealError::Write(error),
        EncryptError::IncompatibleRecipients { .. } => SealError::Lock(message!(
            "backup_file.mixed_recipients",
            "post-quantum recipients (age1pq1…) cannot be combined with other recipients"
        )),
        other => SealError::Lock(Message::verbatim(other)),
    })?;
    let mut file = Vec::new();
    let armor = ArmoredWriter::wrap_output(&mut file, Format::AsciiArmor)?;
    let mut inside = encryptor.wrap_output(armor)?;
    serde_json::to_writer(&mut inside, backup).map_err(io::Error::from)?;
    inside.finish()?.finish()?;
    Ok(file)
}

/// Whether the file is encrypted with a passphrase rather than to recipients.
///
/// # Errors
/// Fails if the file is not a backup or is truncated.
pub fn has_passphrase(file: &[u8]) -> Result<bool, OpenError> {
    Ok(decryptor(file)?.is_scrypt())
}

/// Decrypts and parses a backup file.
///
/// # Errors
/// Returns a separate [`OpenError`] variant for each cause.
pub fn open(file: &[u8], key: &Key) -> Result<Backup, OpenError> {
    let content = decrypt(file, key, WORK_FACTOR_MAX)?;
    let document: Value = serde_json::from_slice(&content)
        .map_err(|error| BackupError::Foreign(error.to_string()))?;
    Ok(Backup::read(document)?)
}

/// Decrypts a file to its JSON text. This needs no more memory than creating a backup, so a node can afford it.
///
/// # Errors
/// Fails like [`open`], except that the text is not validated.
pub fn content(file: &[u8], key: &Key) -> Result<Vec<u8>, OpenError> {
    decrypt(file, key, WORK_FACTOR)
}

fn decrypt(file: &[u8], key: &Key, work_factor_max: u8) -> Result<Vec<u8>, OpenError> {
    let decryptor = decryptor(file)?;
    let (identities, refused) = match (key, decryptor.is_scrypt()) {
        (Key::Passphrase(_), false) => return Err(OpenError::NeedsIdentity),
        (Key::Identities(_), true) => return Err(OpenError::NeedsPassphrase),
        (Key::Passphrase(passphrase), true) => {
            let mut identity = age::scrypt::Identity::new(SecretString::from(passphrase.clone()));
            identity.set_max_work_factor(work_factor_max);
            (vec![Box::new(identity) as Box<dyn age::Identity>], OpenError::WrongPassphrase)
        }
        (Key::Identities(text), false) => (identities(text)?, OpenError::WrongIdentity),
    };
    let mut reader = decryptor
        .decrypt(identities.iter().map(|it| &**it as &dyn age::Identity))
        .map_err(|error| match error {
            DecryptError::DecryptionFailed | DecryptError::NoMatchingKeys => refused,
            DecryptError::ExcessiveWork { .. } => OpenError::Costly,
            other => from_decrypt_error(&other),
        })?;
    let mut content = Vec::new();
    io::Read::read_to_end(&mut reader, &mut content).map_err(|error| from_io_error(&error))?;
    Ok(content)
}

type Reader<'a> = ArmoredReader<io::BufReader<&'a [u8]>>;

fn decryptor(file: &[u8]) -> Result<Decryptor<Reader<'_>>, OpenError> {
    let is_armored = file.trim_ascii().starts_with(BEGIN);
    // A binary file may end in any byte, so it must not be trimmed.
    let file = if is_armored { file.trim_ascii() } else { file };
    if (is_armored && !file.ends_with(END)) || BEGIN.starts_with(file) {
        return Err(OpenError::Truncated);
    }
    if !is_armored && !file.starts_with(BEGIN_BINARY) {
        return Err(OpenError::Foreign);
    }
    Decryptor::new_buffered(ArmoredReader::new(file)).map_err(|error| from_decrypt_error(&error))
}

fn from_decrypt_error(error: &DecryptError) -> OpenError {
    match error {
        DecryptError::Io(error) => from_io_error(error),
        _ => OpenError::Altered,
    }
}

fn from_io_error(error: &io::Error) -> OpenError {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => OpenError::Truncated,
        _ => OpenError::Altered,
    }
}

#[expect(
    deprecated,
    reason = "most people have keys of this kind, and so has the age of distributions"
)]
fn recipients(texts: &[String]) -> Result<Vec<Box<dyn age::Recipient>>, SealError> {
    if texts.len() > RECIPIENT_MAX_COUNT {
        let message = message!(
            "backup_file.too_many_recipients",
            "a backup can have at most {max} recipients",
            max = RECIPIENT_MAX_COUNT
        );
        return Err(SealError::Lock(message));
    }
    let recipient = |(number, text): (usize, &String)| {
        let text = text.trim();
        let quantum_safe = text.parse::<age::pq::Recipient>();
        let recipient = match quantum_safe {
            Ok(recipient) => Ok(Box::new(recipient) as Box<dyn age::Recipient>),
            Err(_) => text
                .parse::<age::x25519::Recipient>()
                .map(|recipient| Box::new(recipient) as Box<dyn age::Recipient>),
        };
        // Do not echo the value, which could be a secret key.
        recipient.map_err(|_| {
            SealError::Lock(message!(
                "backup_file.invalid_recipient",
                "recipient {number} is not an age public key (age1…)",
                number
            ))
        })
    };
    (1..).zip(texts).map(recipient).collect()
}

fn identities(text: &str) -> Result<Vec<Box<dyn age::Identity>>, OpenError> {
    let lines = (1..).zip(text.lines().map(str::trim));
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let identity = |(number, line): (usize, &str)| {
        let quantum_safe = line.parse::<age::pq::Identity>();
        match quantum_safe {
            Ok(identity) => Ok(Box::new(identity) as Box<dyn age::Identity>),
            Err(_) => line
                .parse::<age::x25519::Identity>()
                .map(|identity| Box::new(identity) as Box<dyn age::Identity>)
                .map_err(|_| OpenError::Identity(number)),
        }
    };
    lines.map(identity).collect()
}

#[cfg(test)]
mod tests;
