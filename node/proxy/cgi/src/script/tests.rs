use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

/// The script's name and path info, separated by a space.
fn find(settings: &Value, path: &str) -> Result<String, Refusal> {
    let settings = serde_json::from_value(settings.clone()).unwrap();
    let script = Script::find(&settings, &Path::parse(path.as_bytes())?, false);
    let Script { name, path_info } = script.ok_or(Refusal::NoScript)?;
    Ok(String::from_utf8_lossy(&[name, path_info].join(&b' ')).trim_end().to_owned())
}

#[test]
fn the_path_is_split_after_the_first_script() {
    for (path, expected) in [
        ("/", "/index.php"),
        ("/blog/", "/blog/index.php"),
        ("//a/./b%20c.php", "/a/b c.php"),
        ("/a.php/", "/a.php /"),
        ("/a.php/b.php/c%2Fd", "/a.php /b.php/c/d"),
        ("/v1.2/.well-known/a.php", "/v1.2/.well-known/a.php"),
    ] {
        assert_eq!(find(&json!({}), path).as_deref(), Ok(expected), "{path}");
    }
}

#[test]
fn other_files_are_never_run() {
    for path in [
        "/upload.jpg",
        "/upload.jpg/x.php",
        "/upload.jpg/",
        "/upload%2Ejpg/a/x.php",
        "/upload.jpg%2Fx.php",
        "/a.php.jpg",
        "/.php",
        "/a%0Ab.php",
        "/status",
    ] {
        assert_eq!(find(&json!({}), path), Err(Refusal::NoScript), "{path}");
    }
    let allowed = json!({"allow_dotted_directories": true});
    assert_eq!(find(&allowed, "/example.com/").unwrap(), "/example.com/index.php");
}

#[test]
fn unsafe_paths_are_refused() {
    for path in
        ["*", "/../a.php", "/%2e%2E/a.php", "/a.php/..%2Fb", "/..%5Ca.php", "/a%00.php", "/%4"]
    {
        assert_eq!(find(&json!({}), path), Err(Refusal::InvalidPath), "{path}");
    }
}

#[test]
fn the_front_controller_gets_what_names_no_script() {
    let wordpress = json!({"front_controller": "/app.php", "index_directories": ["/wp-admin/"]});
    for path in ["/", "/2026/post/", "/upload.jpg/x.php", "/wp-admin/images/"] {
        assert_eq!(find(&wordpress, path).unwrap(), "/app.php", "{path}");
    }
    assert_eq!(find(&wordpress, "/wp-admin/").unwrap(), "/wp-admin/index.php");
    assert_eq!(find(&wordpress, "/wp-login.php").unwrap(), "/wp-login.php");
    let laravel = json!({"front_controller": "/index.php", "script_extensions": []});
    assert_eq!(find(&laravel, "/storage/evil.php").unwrap(), "/index.php");
}

#[test]
fn without_scripts_the_whole_path_is_the_name() {
    let settings = json!({"script_extensions": [], "ping_path": "/ping"});
    assert_eq!(find(&settings, "/Shibboleth.sso/Login").unwrap(), "/Shibboleth.sso/Login");
    assert_eq!(find(&settings, "/").unwrap(), "/");
    assert_eq!(find(&settings, "//ping"), Err(Refusal::NoScript));
}

proptest! {
    #[test]
    fn a_script_stays_below_the_root(path in "/(/|\\.|\\.\\.|%2[efEF]|%5c|%00|%|a|\\.php|\\.jpg){0,10}") {
        if let Ok(found) = find(&json!({}), &path) {
            let name = found.split(' ').next().unwrap();
            prop_assert!(name.ends_with(".php") && !name.contains(['\0', '\\']), "{}", name);
            let mut segments = name.split('/').skip(1);
            prop_assert!(segments.all(|it| !matches!(it, "" | "." | "..") && !it.ends_with("a.jpg")));
        }
    }
}
