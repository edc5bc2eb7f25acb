use super::*;

#[test]
fn easily_guessed_passwords_are_rejected() {
    for password in [
        "aaaaaaaaaaaa",
        "1234567890",
        "abcdefghij",
        "qwertyuiop",
        "poiuytrewq",
        "Password123",
        "P@ssw0rd2024!",
        "Administrator1",
        "welcomewelcome",
        "ballast-admin-1",
    ] {
        assert!(fault(password).is_some(), "{password}");
    }
}

#[test]
fn passphrases_and_random_passwords_are_accepted() {
    for password in [
        "correct horse battery",
        "just looking around",
        "a new one, longer",
        "another long one",
        "Tr7-kd92mzQ",
    ] {
        assert_eq!(fault(password), None, "{password}");
    }
}
