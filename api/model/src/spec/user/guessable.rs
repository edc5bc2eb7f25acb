//! Detects passwords that meet the length requirement but are easy to guess.
//!
//! NIST SP 800-63B §5.1.1.2 requires rejecting common words, repetitions, sequences and the product's name. Weak
//! passwords of the required length follow a few patterns, so this matches patterns instead of a list of millions.

use crate::base::message::Message;
use crate::message;

/// Minimum number of distinct characters.
const DIFFERENT_MIN_COUNT: usize = 5;
/// Character sequences from keyboard layouts and the alphabet.
const RUNS: [&str; 6] = [
    "abcdefghijklmnopqrstuvwxyz",
    "01234567890",
    "qwertyuiopasdfghjklzxcvbnm",
    "qwertzuiopasdfghjklyxcvbnm",
    "azertyuiopqsdfghjklmwxcvbn",
    "1qaz2wsx3edc4rfv5tgb6yhn7ujm",
];
/// Common words that people turn into passwords by adding digits and symbols.
const WORDS: [&str; 16] = [
    "admin",
    "administrator",
    "ballast",
    "changeme",
    "default",
    "iloveyou",
    "letmein",
    "loadbalancer",
    "login",
    "master",
    "password",
    "passwort",
    "root",
    "secret",
    "test",
    "welcome",
];

/// Returns the reason if the password is easy to guess.
pub(super) fn fault(password: &str) -> Option<Message> {
    let lower = password.to_lowercase();
    let mut different: Vec<char> = lower.chars().collect();
    different.sort_unstable();
    different.dedup();
    if different.len() < DIFFERENT_MIN_COUNT {
        return Some(message!(
            "user.password_repetitive",
            "is too easy to guess: it has too few different characters"
        ));
    }
    if is_run(&lower) {
        return Some(message!(
            "user.password_sequence",
            "is too easy to guess: it follows the keyboard or the alphabet"
        ));
    }
    is_words(&lower).then(|| {
        message!("user.password_common", "is too easy to guess: it is based on a common word")
    })
}

/// Whether `text` consists mostly of long pieces of [`RUNS`], forward or backward.
fn is_run(text: &str) -> bool {
    let chars: Vec<char> = text.chars().collect();
    let follows = |pair: &[char]| {
        let (forwards, backwards): (String, String) =
            (pair.iter().collect(), pair.iter().rev().collect());
        RUNS.iter().any(|run| run.contains(&forwards) || run.contains(&backwards))
    };
    let breaks = chars.windows(2).filter(|pair| !follows(pair)).count();
    breaks * 4 < chars.len()
}

/// Whether `text` consists only of common words, after trimming digits and symbols from both ends and undoing
/// substitutions such as `0` for `o`.
fn is_words(text: &str) -> bool {
    let is_letter_like = |c: char| c.is_alphabetic() || matches!(c, '@' | '$');
    let core = text.trim_matches(|c: char| !is_letter_like(c));
    let plain: String = core
        .chars()
        .map(|c| match c {
            '0' => 'o',
            '1' | '!' => 'i',
            '3' => 'e',
            '4' | '@' => 'a',
            '5' | '$' => 's',
            other => other,
        })
        .filter(|c| c.is_alphabetic())
        .collect();
    let mut rest = plain.as_str();
    while let Some(shorter) = WORDS.iter().rev().find_map(|word| rest.strip_prefix(*word)) {
        rest = shorter;
    }
    rest.is_empty() && !plain.is_empty()
}

#[cfg(test)]
mod tests;
