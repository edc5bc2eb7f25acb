//! Settings of the static file filter.

use std::collections::BTreeMap;

use super::{FilterSettings, Filters};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::policy::syntax;

/// In a root: the request's host name.
pub const HOST: &str = "${host}";
/// In [`StaticFiles::try_paths`]: the request's path.
pub const PATH: &str = "${path}";

const LIST_MAX_COUNT: usize = 16;
const CONTENT_TYPE_MAX_COUNT: usize = 256;
const PATH_MAX_BYTES: usize = 1_024;

/// Serves files from a directory on each node, with range requests and conditional requests. The directory must be
/// inside one of `filters.allowed_directories` in `node.toml`. No path can leave it, and no symbolic
/// link unless `symlink_targets` allows that.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StaticFiles {
    /// The document root, such as `/var/www/shop`. The request's path, after any rewrite, is looked up below it.
    /// `${host}` stands for the request's host name. Required unless `internal_locations` is set.
    pub root: Option<String>,
    /// More directories (up to 16), searched in order if `root` has no matching file. They may contain `${host}`.
    #[field(omit_default)]
    pub fallback_roots: Vec<String>,
    /// The value of `${host}` for hosts that have no directory of their own. If omitted, they have no files.
    pub default_host: Option<String>,
    /// Directories (up to 16) outside the root that symbolic links may lead into, such as `/var/www/shop/shared`. Each
    /// must be inside an allowed directory. If empty, links that leave the root match no file.
    #[field(omit_default)]
    pub symlink_targets: Vec<String>,
    /// Whether FastCGI members get the root with its symbolic links resolved, in place of the pool's `fastcgi.root`, like
    /// `$realpath_root` in nginx. PHP then runs a new release as soon as its link is switched. Requires `fallback: pool`.
    #[field(omit_default)]
    pub resolve_root: bool,
    /// File names (up to 16) that are tried in order when a directory is requested.
    #[field(default = vec!["index.html".to_owned()])]
    pub index: Vec<String>,
    /// Paths below the root (up to 16) that are tried in order, like `try_files` in nginx. `${path}` stands for the
    /// request's path, as in `${path}.html`. If empty, only the request's path is tried.
    #[field(omit_default)]
    pub try_paths: Vec<String>,
    /// The page of a single-page application (SPA), such as `/index.html`. It is sent when no file matches, except for
    /// requests for scripts, style sheets, images, fonts, data files and `/.well-known/`.
    pub spa_fallback: Option<String>,
    /// What happens to requests that no file matches: `not_found` responds with 404, and `pool` forwards them.
    #[field(default = StaticFallback::NotFound)]
    pub fallback: StaticFallback,
    /// Extensions (up to 16) of server-side scripts. These files and their backup copies are never sent. With
    /// `fallback: pool`, requests for them are forwarded.
    #[field(default = [".php", ".phtml", ".phar"].map(str::to_owned).into())]
    pub script_extensions: Vec<String>,
    /// Whether to list the contents of directories that have no index file.
    pub directory_listing: bool,
    /// Whether to serve files and directories whose names start with a dot. `.well-known` is always served.
    pub serve_dotfiles: bool,
    /// Whether to send `NAME.br`, `NAME.zst` or `NAME.gz` in place of `NAME` if it exists and the client accepts it.
    pub precompressed: bool,
    /// Media types by file extension, such as `.log: text/plain`. They override the built-in types.
    #[field(omit_default, count = 0..=CONTENT_TYPE_MAX_COUNT)]
    pub content_types: BTreeMap<String, String>,
    /// The media type of files with an unknown extension.
    #[field(default = "application/octet-stream")]
    pub default_content_type: String,
    /// Directories (up to 16) whose files are sent only when a member's response names them in `X-Accel-Redirect`.
    #[field(omit_default)]
    pub internal_locations: Vec<InternalLocation>,
}

/// What happens to a request that no file matches.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StaticFallback {
    /// The client gets 404.
    #[default]
    NotFound,
    /// The request is forwarded to the pool. So are requests with methods other than `GET` and `HEAD`.
    Pool,
}

/// Maps the paths in `X-Accel-Redirect` to a directory.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InternalLocation {
    /// The start of the path in the header, such as `/protected`. The first location that matches is used.
    pub prefix: String,
    /// The directory in which the rest of the path is looked up.
    pub root: String,
}

/// The part of `root` that is the same for all hosts.
pub fn base_directory(root: &str) -> &str {
    match root.split_once(HOST) {
        Some((start, _)) => &start[..start.rfind('/').unwrap_or_default().max(1).min(start.len())],
        None => root,
    }
}

/// Whether `host` can replace `${host}`: it names exactly one directory, which is not hidden.
pub fn is_directory_host(host: &[u8]) -> bool {
    let is_allowed = |byte: &u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-' | b'_');
    (1..=253).contains(&host.len()) && host[0] != b'.' && host.iter().all(is_allowed)
}

impl StaticFiles {
    /// Whether `name` ends with one of the script extensions, in any case.
    pub fn is_script(&self, name: &[u8]) -> bool {
        let Some(dot) = name.iter().rposition(|byte| *byte == b'.') else { return false };
        self.bare_script_extensions().any(|it| name[dot + 1..].eq_ignore_ascii_case(it.as_bytes()))
    }

    /// The script extensions without their leading dots.
    pub fn bare_script_extensions(&self) -> impl Iterator<Item = &str> {
        self.script_extensions.iter().map(|extension| extension.trim_start_matches('.'))
    }

    /// The directories that must exist on every traffic node.
    pub fn directories(&self) -> impl Iterator<Item = &str> {
        let internal = self.internal_locations.iter().map(|location| &location.root);
        let roots = self.root.iter().chain(&self.fallback_roots).chain(internal);
        roots.chain(&self.symlink_targets).map(|it| base_directory(it))
    }

    fn validate_roots(&self, errors: &mut FieldErrors) {
        match &self.root {
            Some(root) => directory(errors, "root", root, true),
            None => {
                let needs_root = self.internal_locations.is_empty()
                    || !self.fallback_roots.is_empty()
                    || !self.try_paths.is_empty()
                    || self.spa_fallback.is_some()
                    || self.directory_listing;
                errors.require(!needs_root, "root", "required", || {
                    message!(
                        "static_files.root_required",
                        "is required unless only internal_locations are served"
                    )
                });
            }
        }
        each(errors, "fallback_roots", &self.fallback_roots, |errors, at, root| {
            directory(errors, at, root, true);
        });
        each(errors, "symlink_targets", &self.symlink_targets, |errors, at, target| {
            directory(errors, at, target, false);
        });
        let forwards = self.root.is_some() && self.fallback == StaticFallback::Pool;
        errors.require(!self.resolve_root || forwards, "resolve_root", "not_allowed", || {
            message!(
                "static_files.resolve_root_without_pool",
                "is only allowed when root is set and fallback is pool"
            )
        });
        if let Some(host) = &self.default_host {
            let is_used = self.root.as_ref().is_some_and(|root| root.contains(HOST));
            let is_valid = is_used && is_directory_host(host.as_bytes());
            errors.require(is_valid, "default_host", "invalid_host", || {
                message!(
                    "static_files.invalid_default_host",
                    "must be a lowercase host name, and root must contain {placeholder}",
                    placeholder = HOST
                )
            });
        }
        each(errors, "internal_locations", &self.internal_locations, |errors, at, location| {
            errors.within(at, |errors| {
                file_path(errors, "prefix", &location.prefix);
                directory(errors, "root", &location.root, false);
            });
        });
    }

    fn validate_names(&self, errors: &mut FieldErrors) {
        let reaches_pool = |errors: &mut FieldErrors, at: &str, name: &str| {
            let is_usable =
                self.fallback == StaticFallback::Pool || !self.is_script(name.as_bytes());
            errors.require(is_usable, at, "conflict", || {
                message!(
                    "static_files.script_without_pool",
                    "names a script, which is never sent as a file; set fallback to pool"
                )
            });
        };
        each(errors, "index", &self.index, |errors, at, name| {
            let is_valid = !name.is_empty() && !name.contains('/') && is_plain(name);
            errors.require(is_valid, at, "invalid_path", || {
                message!("static_files.invalid_index", "must be a file name, such as index.html")
            });
            reaches_pool(errors, at, name);
        });
        each(errors, "try_paths", &self.try_paths, |errors, at, template| {
            let example = template.replacen(PATH, "/path", 1);
            let is_valid = example.starts_with('/') && is_plain(&example) && !example.contains('?');
            errors.require(is_valid, at, "invalid_path", || {
                message!(
                    "static_files.invalid_try_path",
                    "must start with / or {placeholder}, and must not contain a query, . or .. \
                     segments, or more than that one placeholder",
                    placeholder = PATH
                )
            });
            reaches_pool(errors, at, template);
        });
        if let Some(path) = &self.spa_fallback {
            file_path(errors, "spa_fallback", path);
            reaches_pool(errors, "spa_fallback", path);
        }
    }
}

impl FilterSettings for StaticFiles {
    fn validate(&self, errors: &mut FieldErrors) {
        self.validate_roots(errors);
        self.validate_names(errors);
        each(errors, "script_extensions", &self.script_extensions, |errors, at, text| {
            extension(errors, at, text);
        });
        errors.within("content_types", |errors| {
            for (key, value) in self.content_types.iter().take(CONTENT_TYPE_MAX_COUNT) {
                extension(errors, key, key);
                media_type(errors, key, value);
            }
        });
        media_type(errors, "default_content_type", &self.default_content_type);
    }
}

impl Filters {
    /// The directories that these filters serve files from.
    pub fn directories(&self) -> impl Iterator<Item = &str> {
        let pages = self.error_pages.iter().flat_map(|settings| settings.directories());
        self.static_files.iter().flat_map(|settings| settings.directories()).chain(pages)
    }
}

fn each<T>(
    errors: &mut FieldErrors,
    field: &str,
    items: &[T],
    check: impl Fn(&mut FieldErrors, &str, &T),
) {
    errors.count(field, items.len(), 0, LIST_MAX_COUNT);
    errors.within(field, |errors| {
        for (i, item) in items.iter().enumerate().take(LIST_MAX_COUNT) {
            check(errors, &i.to_string(), item);
        }
    });
}

/// Whether `path` has no control characters, placeholders or dot segments.
fn is_plain(path: &str) -> bool {
    path.len() <= PATH_MAX_BYTES
        && !path.contains(char::is_control)
        && !path.contains("${")
        && !path.split('/').any(|segment| segment == "." || segment == "..")
}

fn directory(errors: &mut FieldErrors, at: &str, path: &str, allows_host: bool) {
    let example = path.replacen(HOST, "host", usize::from(allows_host));
    if allows_host && example.contains("${") {
        let message = message!(
            "static_files.invalid_root_placeholder",
            "must not contain any placeholder other than a single {placeholder}",
            placeholder = HOST
        );
        return errors.push(at, "invalid_path", message);
    }
    errors.require(path.starts_with('/') && is_plain(&example), at, "invalid_path", || {
        message!(
            "static_files.invalid_root",
            "must be an absolute path of at most {max} bytes without . or .. segments, such as \
             /var/www/shop",
            max = PATH_MAX_BYTES
        )
    });
}

fn file_path(errors: &mut FieldErrors, at: &str, path: &str) {
    errors.require(path.starts_with('/') && is_plain(path), at, "invalid_path", || {
        message!(
            "static_files.invalid_path",
            "must start with / and must not contain placeholders, or . or .. segments"
        )
    });
}

fn extension(errors: &mut FieldErrors, at: &str, text: &str) {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_+".contains(&byte);
    let text = text.strip_prefix('.').unwrap_or(text);
    let is_valid = (1..=32).contains(&text.len()) && text.bytes().all(is_allowed);
    errors.require(is_valid, at, "invalid_path", || {
        message!("static_files.invalid_extension", "must be a single file extension, such as .pdf")
    });
}

fn media_type(errors: &mut FieldErrors, at: &str, text: &str) {
    errors.require(syntax::is_media_type(text), at, "invalid_content_type", || {
        message!("static_files.invalid_content_type", "must be a media type, such as text/plain")
    });
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::base::settings::Settings;

    fn pointers(settings: Value) -> Vec<String> {
        let mut errors = FieldErrors::default();
        let settings = serde_json::from_value::<StaticFiles>(settings).unwrap();
        settings.check_limits(&mut errors);
        settings.validate(&mut errors);
        errors.into_vec().into_iter().map(|error| error.pointer).collect()
    }

    #[test]
    fn invalid_settings_are_reported_at_their_field() {
        for (field, value, pointer) in [
            ("root", json!(null), "/root"),
            ("root", json!("www"), "/root"),
            ("root", json!("/srv/../etc"), "/root"),
            ("root", json!("/srv/${path}"), "/root"),
            ("default_host", json!("localhost"), "/default_host"),
            ("symlink_targets", json!(["/srv/${host}"]), "/symlink_targets/0"),
            ("resolve_root", json!(true), "/resolve_root"),
            ("index", json!(["a/index.html"]), "/index/0"),
            ("index", json!(["index.html", "index.PHP"]), "/index/1"),
            ("try_paths", json!(["$uri"]), "/try_paths/0"),
            ("try_paths", json!(["${path}/../x"]), "/try_paths/0"),
            ("spa_fallback", json!("index.html"), "/spa_fallback"),
            ("script_extensions", json!(["*.php"]), "/script_extensions/0"),
            ("content_types", json!({"log": "text"}), "/content_types/log"),
        ] {
            let mut settings = json!({"root": "/srv/www"});
            settings[field] = value;
            assert_eq!(pointers(settings), [pointer]);
        }
    }

    #[test]
    fn usual_sites_are_valid() {
        for settings in [
            json!({"root": "/srv/${host}/htdocs", "default_host": "localhost"}),
            json!({"root": "/srv/blog", "index": ["index.php"], "fallback": "pool"}),
            json!({"root": "/srv/docs", "try_paths": ["${path}", "${path}.html", "/a${path}"]}),
            json!({"internal_locations": [{"prefix": "/protected", "root": "/srv/private"}]}),
        ] {
            assert_eq!(pointers(settings), [""; 0]);
        }
    }

    #[test]
    fn the_base_directory_ends_before_the_host() {
        let roots = ["/srv/www", "/srv/site-${host}/htdocs", "/${host}"];
        assert_eq!(roots.map(base_directory), ["/srv/www", "/srv", "/"]);
    }
}
