//! The host's own naming rules: `/etc/hosts`, and the search list in `/etc/resolv.conf`.

use std::net::IpAddr;

/// The contents of both files. A file that does not exist is empty.
#[derive(Debug, Default)]
pub(crate) struct SystemNames {
    pub(crate) hosts: String,
    pub(crate) resolv_conf: String,
}

impl SystemNames {
    /// Reads the files. Blocks.
    pub(crate) fn read() -> Result<Self, String> {
        let read = |path: &str| match std::fs::read(path) {
            Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
            Err(error) => Err(format!("cannot read {path}: {error}")),
        };
        Ok(Self { hosts: read("/etc/hosts")?, resolv_conf: read("/etc/resolv.conf")? })
    }

    /// The addresses of all lines that have `host` as their name or as an alias; see hosts(5).
    pub(crate) fn addresses<'a>(&'a self, host: &'a str) -> impl Iterator<Item = IpAddr> + 'a {
        lines(&self.hosts).filter_map(move |mut words| {
            let address = words.next()?.parse().ok()?;
            words
                .any(|name| name.trim_end_matches('.').eq_ignore_ascii_case(host))
                .then_some(address)
        })
    }

    /// The names to query for `host`, in order; see `search` and `ndots` in resolv.conf(5).
    pub(crate) fn candidates(&self, host: &str) -> Vec<String> {
        let (mut domains, mut ndots) = (Vec::new(), 1);
        for mut words in lines(&self.resolv_conf) {
            match words.next() {
                Some("domain" | "search") => domains = words.collect(),
                Some("options") => {
                    let found = words.filter_map(|word| word.strip_prefix("ndots:")?.parse().ok());
                    ndots = found.last().unwrap_or(ndots);
                }
                _ => {}
            }
        }
        // RFC 6761 §6.3.
        if host.eq_ignore_ascii_case("localhost") {
            domains.clear();
        }
        let domains = domains.into_iter().map(|domain| domain.trim_matches('.'));
        let names =
            domains.filter(|domain| !domain.is_empty()).map(|domain| format!("{host}.{domain}"));
        let mut names: Vec<_> = names.filter(|name| name.len() <= 253).collect();
        let position = if host.matches('.').count() >= ndots { 0 } else { names.len() };
        names.insert(position, host.to_owned());
        names
    }
}

/// The words of each line, without comments.
fn lines(text: &str) -> impl Iterator<Item = impl Iterator<Item = &str>> {
    text.lines().map(|line| line.split(['#', ';']).next().unwrap_or_default().split_whitespace())
}
