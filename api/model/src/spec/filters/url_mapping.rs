//! Settings of the URL mapping filter.

use super::FilterSettings;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::policy::syntax;

/// Maximum number of entries in each list.
const LIST_MAX_COUNT: usize = 64;

/// Translates between public URLs and the member's, like nginx's `proxy_redirect` or Apache's `ProxyPassReverse`. It
/// changes `Location`, `Content-Location`, `Refresh` and `Set-Cookie` in responses, and the WebDAV headers `Destination`
/// and `If` in requests. Bodies are not changed.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UrlMapping {
    /// Whether to restore the scheme, host and path prefix that the client used in the member's URLs and cookies. This
    /// applies only where no explicit mapping matches.
    #[field(default = true)]
    pub automatic: bool,
    /// URL prefixes to translate, such as `http://app.internal:8080/` to `/app/`. Each side is an absolute URL or a
    /// path. The first match applies.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub urls: Vec<Mapping>,
    /// Prefixes of the cookie attribute `Path` to translate, such as `/` to `/app`.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub cookie_paths: Vec<Mapping>,
    /// Values of the cookie attribute `Domain` to translate. An empty `public` removes the attribute, which limits the
    /// cookie to the requested host.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub cookie_domains: Vec<Mapping>,
    /// Whether to add the attribute `Secure` to cookies when the client uses HTTPS.
    pub secure_cookies: bool,
}

/// A value as the member uses it, and as clients see it. Paths are matched on whole segments.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mapping {
    /// The value that the member uses.
    pub member: String,
    /// The value that clients see.
    pub public: String,
}

impl FilterSettings for UrlMapping {
    fn validate(&self, errors: &mut FieldErrors) {
        type Check = fn(&mut FieldErrors, &str, &str);
        let lists: [(_, _, Check); 3] = [
            ("urls", &self.urls, url),
            ("cookie_paths", &self.cookie_paths, cookie_path),
            ("cookie_domains", &self.cookie_domains, cookie_domain),
        ];
        for (field, list, check) in lists {
            errors.within(field, |errors| {
                for (i, mapping) in list.iter().enumerate().take(LIST_MAX_COUNT) {
                    errors.within(i, |errors| {
                        check(errors, "member", &mapping.member);
                        check(errors, "public", &mapping.public);
                    });
                }
            });
        }
    }
}

fn url(errors: &mut FieldErrors, segment: &str, url: &str) {
    let (is_valid, path) = match url.strip_prefix("http://").or(url.strip_prefix("https://")) {
        Some(rest) => {
            let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            let is_host = |b: u8| b.is_ascii_alphanumeric() || b".-_:[]".contains(&b);
            ((1..=260).contains(&authority.len()) && authority.bytes().all(is_host), path)
        }
        None => (url.starts_with('/'), url),
    };
    let is_valid = is_valid && !path.starts_with("//");
    errors.require(is_valid, segment, "invalid_url", || {
        message!(
            "url_mapping.invalid_url",
            "must be an http or https URL, or a path that starts with one '/'"
        )
    });
    if is_valid && !path.is_empty() {
        syntax::path(errors, segment, path);
    }
}

fn cookie_path(errors: &mut FieldErrors, segment: &str, path: &str) {
    syntax::path(errors, segment, path);
    errors.require(!path.contains(';'), segment, "invalid_path", || {
        message!("url_mapping.semicolon", "must not contain ';'")
    });
}

fn cookie_domain(errors: &mut FieldErrors, segment: &str, domain: &str) {
    let is_name = (1..=254).contains(&domain.len())
        && domain.bytes().all(|b| b.is_ascii_alphanumeric() || b".-_".contains(&b));
    errors.require(
        is_name || (domain.is_empty() && segment == "public"),
        segment,
        "invalid_host",
        || {
            message!(
                "policy.invalid_host",
                "must be a hostname of letters, digits, '.', '-' and '_'"
            )
        },
    );
}
