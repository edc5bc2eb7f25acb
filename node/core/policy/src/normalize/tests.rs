use proptest::prelude::*;

use super::{host, is_ambiguous, path};

fn host_of(authority: &str) -> String {
    let mut buffer = b"left over".to_vec();
    host(authority.as_bytes(), &mut buffer);
    String::from_utf8(buffer).unwrap()
}

fn path_of(text: &str) -> String {
    String::from_utf8(path(text.as_bytes(), &mut Vec::new()).to_vec()).unwrap()
}

#[test]
fn a_host_is_lower_case_without_port_and_final_dot() {
    for (authority, expected) in [
        ("Example.COM", "example.com"),
        ("example.com:8080", "example.com"),
        ("example.com.", "example.com"),
        ("example.com.:80", "example.com"),
        ("[2001:DB8::1]:443", "[2001:db8::1]"),
        ("[2001:db8::1]", "[2001:db8::1]"),
        ("[broken", "[broken"),
        ("", ""),
        (":80", ""),
    ] {
        assert_eq!(host_of(authority), expected, "{authority:?}");
    }
}

#[test]
fn a_host_that_is_too_long_is_none() {
    assert_eq!(host_of(&"a".repeat(super::HOST_MAX_BYTES)).len(), super::HOST_MAX_BYTES);
    assert_eq!(host_of(&"a".repeat(super::HOST_MAX_BYTES + 1)), "");
}

#[test]
fn a_path_has_one_form() {
    for (written, expected) in [
        ("/", "/"),
        ("/a/b", "/a/b"),
        ("/a/b/", "/a/b/"),
        ("//a///b//", "/a/b/"),
        ("/%61dmin", "/admin"),
        ("/a/./b", "/a/b"),
        ("/a/../b", "/b"),
        ("/a/b/..", "/a/"),
        ("/a/.", "/a/"),
        ("/..", "/"),
        ("/../../a", "/a"),
        ("/a/%2e%2E/b", "/b"),
        ("/a/.../b", "/a/.../b"),
        ("/.well-known/x", "/.well-known/x"),
        ("/a;x=1/b;y", "/a/b"),
        ("/a/..;/b", "/b"),
        ("/a/.;x/b", "/a/b"),
        ("/a/;x/b", "/a/b"),
        ("/a/;x", "/a/"),
        ("/a/..;x", "/"),
        ("/a%3bx/b", "/a%3Bx/b"),
        ("/v1/users%3Aimport", "/v1/users:import"),
        ("/%40%21%24%26%27%28%29%2a%2B%2c%3d", "/@!$&'()*+,="),
        ("/a{x}\"<>^`|", "/a%7Bx%7D%22%3C%3E%5E%60%7C"),
        ("/a%7bx%7D", "/a%7Bx%7D"),
        ("/a%5b1%5D", "/a[1]"),
        ("/%25%3f%23%20%c3%A4", "/%25%3F%23%20%C3%A4"),
        ("/a%2fb", "/a%2Fb"),
        ("/a%252e", "/a%252e"),
        ("/a%", "/a%25"),
        ("/a%2", "/a%252"),
        ("/a%zz", "/a%25zz"),
        ("/%%361dmin", "/%2561dmin"),
        ("/%%32e%%32e/b", "/%252e%252e/b"),
        ("/%u0061dmin", "/%25u0061dmin"),
        ("/a%0d%0ab", "/a%0D%0Ab"),
        ("*", "*"),
        ("", ""),
        ("a/../b", "a/../b"),
    ] {
        assert_eq!(path_of(written), expected, "{written:?}");
    }
}

proptest! {
    #[test]
    fn normalising_again_changes_nothing(written in "/[a-b./%2e5]{0,24}") {
        let once = path_of(&written);
        prop_assert!(once.starts_with('/'));
        prop_assert!(!once.contains("//"));
        prop_assert!(once.split('/').all(|segment| segment != "." && segment != ".."));
        prop_assert_eq!(path_of(&once), once);
    }
}

proptest! {
    #[test]
    fn how_an_octet_is_written_changes_nothing(path in "/[!-~&&[^%#?/;]]{1,8}") {
        let escape = |octet: u8| format!("%{octet:02x}");
        let escaped: String = path.bytes().skip(1).map(escape).collect();
        prop_assert_eq!(path_of(&format!("/{escaped}")), path_of(&path));
    }
}

#[test]
fn a_path_of_which_members_see_different_segments_is_ambiguous() {
    for path in
        ["/admin%2Fx", "/admin%2fx", "/x%5c..", "/x%5C", "/a\\b", "/x%00", "/%%2f", "/a%2%2F"]
    {
        assert!(is_ambiguous(path.as_bytes()), "{path}");
    }
    for path in ["/a//../b", "/a/..", "/..;x/b", "/a/%2e%2E/b", "/a/.%2e;/b", "/../"] {
        assert!(is_ambiguous(path.as_bytes()), "{path}");
    }
    for path in ["/%%361dmin", "/%%32F", "/%u0061dmin", "/a%2", "/a%", "/a%zz", "/a%+1"] {
        assert!(is_ambiguous(path.as_bytes()), "{path}");
    }
    for path in ["/", "/a/b", "/a%20b", "/a%252Fb", "/%c3%a4", "/a;b"] {
        assert!(!is_ambiguous(path.as_bytes()), "{path}");
    }
    for path in ["/a//b", "/a/./b", "/a/...", "/..a", "/a..", "/a;..", "/.%2ea", "/%2e"] {
        assert!(!is_ambiguous(path.as_bytes()), "{path}");
    }
}
