use super::*;

#[tokio::test]
async fn a_hash_by_another_name_is_of_the_same_password() {
    let passwords = Passwords::default();
    let hash = passwords.hash("correct horse").await.unwrap();
    let once = renamed(&hash).unwrap();
    let twice = renamed(&once).unwrap();
    assert!(hash != once && once != twice && once.len() == twice.len(), "{hash} {once} {twice}");
    assert!(passwords.verify("correct horse", Some(&twice)).await.unwrap());
    assert!(!passwords.verify("wrong horse", Some(&twice)).await.unwrap());
    assert_eq!(renamed("no hash"), None);
    let again = passwords.hash("correct horse").await.unwrap();
    assert!(is_same(Some(&hash), Some(&twice)) && !is_same(Some(&hash), Some(&again)));
    assert!(is_same(None, None) && !is_same(None, Some(&hash)));
}
