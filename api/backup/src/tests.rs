use age::secrecy::ExposeSecret as _;
use ballast_model::backup::{Backup, BackupLock, BackupOrigin};
use ballast_model::{Sealed, Snapshot};

use super::{
    BEGIN, END, Key, OpenError, SealError, WORK_FACTOR, check, content, has_passphrase, open, seal,
};

const PASSPHRASE: &str = "correct horse battery";
/// An X25519 key pair, the most common kind.
const IDENTITY: &str = "AGE-SECRET-KEY-1GQ9778VQXMMJVE8SK7J6VT8UJ4HDQAJUVSFCWCM02D8GEWQ72PVQ2Y5J33";
const RECIPIENT: &str = "age1t7rxyev2z3rw82stdlrrepyc39nvn86l5078zqkf5uasdy86jp6svpy7pa";

fn backup() -> Backup {
    let origin = BackupOrigin { version: "1.0.0".to_owned(), node: "a".to_owned(), at_ms: 1 };
    let mut backup = Backup::new(&Snapshot::default(), origin, |_: &Sealed| None);
    // Large enough to span more than one age chunk.
    backup.missing = (0..10_000).map(|number| format!("marked secret {number}")).collect();
    backup
}

fn recipients(recipients: &[&str]) -> BackupLock {
    let recipients = recipients.iter().map(|it| (*it).to_owned()).collect();
    BackupLock { passphrase: None, recipients }
}

fn identity(text: impl Into<String>) -> Key {
    Key::Identities(text.into())
}

#[test]
fn only_the_correct_passphrase_decrypts_a_backup() {
    let lock = BackupLock { passphrase: Some(PASSPHRASE.to_owned()), recipients: Vec::new() };
    let file = seal(&backup(), &lock).unwrap();
    assert!(has_passphrase(&file).unwrap());
    assert_eq!(open(&file, &Key::Passphrase(PASSPHRASE.to_owned())).unwrap(), backup());
    let text = content(&file, &Key::Passphrase(PASSPHRASE.to_owned())).unwrap();
    assert!(text.starts_with(b"{\"ballast_backup\":"));
    let wrong = open(&file, &Key::Passphrase("correct horse".to_owned()));
    assert!(matches!(wrong, Err(OpenError::WrongPassphrase)), "{wrong:?}");
    let wrong = open(&file, &identity(IDENTITY));
    assert!(matches!(wrong, Err(OpenError::NeedsPassphrase)), "{wrong:?}");
}

/// The file's own header sets the scrypt work factor.
#[test]
fn excessive_scrypt_work_factor_is_rejected() {
    let (salt, key, factor) = ("A".repeat(22), "A".repeat(43), WORK_FACTOR + 1);
    let head = format!("age-encryption.org/v1\n-> scrypt {salt} {factor}\n{key}\n--- {key}\n");
    let file = [head.as_bytes(), &[0; 48]].concat();
    let refused = content(&file, &Key::Passphrase(PASSPHRASE.to_owned()));
    assert!(matches!(refused, Err(OpenError::Costly)), "{refused:?}");
}

#[test]
fn only_a_recipient_key_decrypts_a_backup() {
    let file = seal(&backup(), &recipients(&[RECIPIENT])).unwrap();
    assert!(!has_passphrase(&file).unwrap());
    let other = age::pq::Identity::generate();
    let other_text = other.to_string().expose_secret().to_owned();
    let keys = format!("# mine\n{other_text}\n{IDENTITY}\n");
    assert_eq!(open(&file, &identity(keys)).unwrap(), backup());
    let wrong = open(&file, &identity(&*other_text));
    assert!(matches!(wrong, Err(OpenError::WrongIdentity)), "{wrong:?}");
    let wrong = open(&file, &Key::Passphrase(PASSPHRASE.to_owned()));
    assert!(matches!(wrong, Err(OpenError::NeedsIdentity)), "{wrong:?}");
    let unreadable = open(&file, &identity(format!("# mine\n{RECIPIENT}")));
    assert!(matches!(unreadable, Err(OpenError::Identity(2))), "{unreadable:?}");

    let file = seal(&backup(), &recipients(&[&other.to_public().to_string()])).unwrap();
    assert_eq!(open(&file, &identity(other_text)).unwrap(), backup());
}

#[test]
fn truncated_modified_and_foreign_files_have_distinct_errors() {
    let file = seal(&backup(), &recipients(&[RECIPIENT])).unwrap();
    assert!(file.starts_with(BEGIN) && file.trim_ascii().ends_with(END));
    assert!(!String::from_utf8_lossy(&file).contains("marked secret"));
    let key = || identity(IDENTITY);
    for length in [0, 5, BEGIN.len(), BEGIN.len() + 70, file.len() / 2, file.len() - 10] {
        let cut = open(&file[..length], &key());
        assert!(matches!(cut, Err(OpenError::Truncated)), "{length} bytes: {cut:?}");
    }
    for place in [file.len() / 3, file.len() - END.len() - 70] {
        let mut altered = file.clone();
        // Replace the next Base64 letter, so that line breaks are not affected.
        let place = (place..).find(|place| altered[*place].is_ascii_lowercase()).unwrap();
        altered[place] = if altered[place] == b'a' { b'b' } else { b'a' };
        let opened = open(&altered, &key());
        assert!(matches!(opened, Err(OpenError::Altered)), "byte {place}: {opened:?}");
    }
    let foreign = open(b"{\"pools\": []}", &key());
    assert!(matches!(foreign, Err(OpenError::Foreign)), "{foreign:?}");
}

#[test]
fn missing_key_short_passphrase_and_invalid_recipient_are_rejected() {
    let refused = |lock: &BackupLock| match check(lock) {
        Err(SealError::Lock(why)) => why.text,
        other => panic!("{other:?}"),
    };
    assert!(refused(&BackupLock::default()).contains("requires a passphrase"));
    let short = BackupLock { passphrase: Some("short".to_owned()), ..BackupLock::default() };
    assert!(refused(&short).contains("at least 12 characters"));
    let why = refused(&recipients(&[RECIPIENT, IDENTITY]));
    assert!(why.contains("recipient 2") && !why.contains("SECRET"), "{why}");
}
