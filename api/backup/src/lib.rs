//! Backups as files: JSON inside age, which anybody opens who has the key, with Ballast or without.
//!
//! The files are armored (age-encryption.org/v1): the mark at their end tells one that was cut off from one that was
//! altered. Invariant: what is inside is never written but into the encryption.

#![forbid(unsafe_code)]

use std::io;

use age::armor::{ArmoredReader, ArmoredWriter, Format};
use age::secrecy::SecretString;
use age::{DecryptError, Decryptor, EncryptError, Encryptor};
use ballast_model::backup::{BackupError, BackupLock};
use ballast_model::{Backup, Message, message};
use serde_json::Value;

/// Shortest passphrase, in characters.
pub const PASSPHRASE_MIN_CHARS: usize = 12;
/// Most recipients of a backup.
pub const RECIPIENT_MAX_COUNT: usize = 32;

/// What begins an armored file.
const BEGIN: &[u8] = b"-----BEGIN AGE ENCRYPTED FILE-----";
/// What ends it.
const END: &[u8] = b"-----END AGE ENCRYPTED FILE-----";
/// What begins a file without armor.
const BEGIN_BINARY: &[u8] = b"age-encryption.org/";
/// What scrypt costs a node that makes a backup, as a power of two: 64 MiB for a moment.
const WORK_FACTOR: u8 = 16;
/// The most that it may cost to open one: 1 GiB.
const WORK_FACTOR_MAX: u8 = 20;

/// What opens a backup.
pub enum Key {
    /// The passphrase.
    Passphrase(String),
    /// The text of a file of secret keys, as `age-keygen` writes it.
    Identities(String),
}

/// Why there is no backup.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
#[non_exhaustive]
pub enum SealError {
    /// Who may open it is not said, or not in a way that can be used.
    Lock(Message),
    /// It can't be written.
    Write(#[from] io::Error),
}

/// Why a backup can't be opened.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
#[non_exhaustive]
pub enum OpenError {
    /// Its content is not what was written.
    Altered,
    /// Its passphrase was made to cost more than may be spent on it.
    Costly,
    /// It is open, but can't be used.
    Content(#[from] BackupError),
    /// It is something else.
    Foreign,
    /// A secret key can't be read.
    Identity(usize),
    /// It is for recipients.
    NeedsIdentity,
    /// It has a passphrase.
    NeedsPassphrase,
    /// Its end is missing.
    Truncated,
    /// No key that was given opens it.
    WrongIdentity,
    /// The passphrase is wrong.
    WrongPassphrase,
}

impl SealError {
    /// The error with its key.
    pub fn to_message(&self) -> Message {
        match self {
            Self::Lock(message) => message.clone(),
            Self::Write(_) => message!("backup_file.write_failed", "cannot write the backup"),
        }
    }
}

impl OpenError {
    /// The error with its key.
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

/// Checks that somebody could open what `lock` locks.
///
/// # Errors
/// What is wrong with it.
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

/// The file that holds `backup`. Takes a moment and 64 MiB where there is a passphrase.
///
/// # Errors
/// Where nobody could open it.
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

/// Whether a passphrase opens the file, rather than a key.
///
/// # Errors
/// Where the file is no backup, or was cut off.
pub fn has_passphrase(file: &[u8]) -> Result<bool, OpenError> {
    Ok(decryptor(file)?.is_scrypt())
}

/// The backup in a file.
///
/// # Errors
/// Why it can't be opened; each reason has its own.
pub fn open(file: &[u8], key: &Key) -> Result<Backup, OpenError> {
    let content = decrypt(file, key, WORK_FACTOR_MAX)?;
    let document: Value = serde_json::from_slice(&content)
        .map_err(|error| BackupError::Foreign(error.to_string()))?;
    Ok(Backup::read(document)?)
}

/// The JSON text in a file. It takes no more memory than making a backup does, so that a node has it to spare.
///
/// # Errors
/// As [`open`], but for what is wrong with the text.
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
            other => broken(&other),
        })?;
    let mut content = Vec::new();
    io::Read::read_to_end(&mut reader, &mut content).map_err(|error| unreadable(&error))?;
    Ok(content)
}

type Reader<'a> = ArmoredReader<io::BufReader<&'a [u8]>>;

fn decryptor(file: &[u8]) -> Result<Decryptor<Reader<'_>>, OpenError> {
    let is_armored = file.trim_ascii().starts_with(BEGIN);
    // A file without armor may end in any byte.
    let file = if is_armored { file.trim_ascii() } else { file };
    if (is_armored && !file.ends_with(END)) || BEGIN.starts_with(file) {
        return Err(OpenError::Truncated);
    }
    if !is_armored && !file.starts_with(BEGIN_BINARY) {
        return Err(OpenError::Foreign);
    }
    Decryptor::new_buffered(ArmoredReader::new(file)).map_err(|error| broken(&error))
}

fn broken(error: &DecryptError) -> OpenError {
    match error {
        DecryptError::Io(error) => unreadable(error),
        _ => OpenError::Altered,
    }
}

fn unreadable(error: &io::Error) -> OpenError {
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
        // It is not repeated: it may be a secret key.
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
