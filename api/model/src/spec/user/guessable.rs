//! Passwords that are long enough and yet among the first that anybody tries.
//!
//! NIST SP 800-63B §5.1.1.2 asks to refuse common words, repetitions, runs, and what the product is called. Those
//! of the required length follow few patterns, so that patterns are looked for, not a list of millions.

use crate::message;
use crate::message::Message;

/// Fewest different characters.
const DIFFERENT_MIN_COUNT: usize = 5;
/// What stands beside each other on keyboards and in alphabets.
const RUNS: [&str; 6] = [
    "abcdefghijklmnopqrstuvwxyz",
    "01234567890",
    "qwertyuiopasdfghjklzxcvbnm",
    "qwertzuiopasdfghjklyxcvbnm",
    "azertyuiopqsdfghjklmwxcvbn",
    "1qaz2wsx3edc4rfv5tgb6yhn7ujm",
];
/// Words that passwords are made of by adding digits and signs.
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

/// Why a password is soon guessed, if it is.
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

/// Whether it is made of long pieces of runs, forwards or backwards.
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

/// Whether nothing but common words is left without digits and signs at the ends, with letters for the digits
/// that stand for them.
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
