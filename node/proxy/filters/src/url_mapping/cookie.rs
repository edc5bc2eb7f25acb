//! Translates the attributes of `Set-Cookie` (RFC 6265 §5.2).

use super::Mapper;
use super::url::strip_prefix;

impl Mapper<'_> {
    /// The cookie with its public `Path` and `Domain`. Everything else keeps its spelling.
    pub(super) fn public_cookie(&self, value: &[u8]) -> Vec<u8> {
        let mut attributes = value.split(|byte| *byte == b';');
        let mut cookie = attributes.next().unwrap_or_default().to_vec();
        // Browsers drop such a cookie unless its path is `/`.
        let needs_root = cookie.get(..7).is_some_and(|it| it.eq_ignore_ascii_case(b"__Host-"));
        let mut is_secure = false;
        for attribute in attributes {
            let at = attribute.iter().position(|byte| *byte == b'=').unwrap_or(attribute.len());
            let (name, old) = (&attribute[..at], attribute.get(at + 1..).unwrap_or_default());
            let is = |wanted: &str| name.trim_ascii().eq_ignore_ascii_case(wanted.as_bytes());
            is_secure |= is("secure");
            let new = if is("path") && !needs_root {
                self.public_path(old.trim_ascii())
            } else if is("domain") {
                self.public_domain(old.trim_ascii()).map(<[u8]>::to_vec)
            } else {
                None
            };
            match new {
                Some(new) if new.is_empty() => {}
                Some(new) => cookie.extend([b";", name, b"=", &new].concat()),
                None => cookie.extend([b";", attribute].concat()),
            }
        }
        if self.settings.secure_cookies && self.public.origin.is_https && !is_secure {
            cookie.extend(b"; Secure");
        }
        cookie
    }

    fn public_path(&self, path: &[u8]) -> Option<Vec<u8>> {
        if !path.starts_with(b"/") {
            return None;
        }
        let listed = self.settings.cookie_paths.iter().find_map(|it| {
            Some((
                trimmed(it.public.as_bytes()),
                strip_prefix(path, trimmed(it.member.as_bytes()))?,
            ))
        });
        let (public, member) = (self.public.prefix, self.member.prefix);
        let (prefix, rest) = match (listed, strip_prefix(path, member)) {
            (Some(found), _) => found,
            (None, _) if !self.settings.automatic => return None,
            (None, Some(rest)) => (public, rest),
            // The cookie is for more than the member's prefix, so it must cover the public one.
            (None, None) if path != b"/" && strip_prefix(member, trimmed(path)).is_some() => {
                (public, &[][..])
            }
            (None, None) => return None,
        };
        // `/app/` would not cover `/app`, which is the member's `/`.
        let rest = if path == b"/" { &[] } else { rest };
        let path = [prefix, rest].concat();
        Some(if path.is_empty() { b"/".to_vec() } else { path })
    }

    /// An empty result removes the attribute.
    fn public_domain(&self, domain: &[u8]) -> Option<&[u8]> {
        let is = |other: &[u8]| without_dot(domain).eq_ignore_ascii_case(without_dot(other));
        let listed = self.settings.cookie_domains.iter().find(|it| is(it.member.as_bytes()));
        let is_internal = is(self.member.origin.host()) && !is(self.public.origin.host());
        let automatic = (self.settings.automatic && is_internal).then_some(&[][..]);
        listed.map(|it| it.public.as_bytes()).or(automatic)
    }
}

fn trimmed(path: &[u8]) -> &[u8] {
    path.strip_suffix(b"/").unwrap_or(path)
}

fn without_dot(domain: &[u8]) -> &[u8] {
    domain.strip_prefix(b".").unwrap_or(domain)
}
