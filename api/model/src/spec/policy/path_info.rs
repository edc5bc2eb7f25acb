//! Extends the protection of a script to every path that runs it.
//!
//! PHP and other application servers run `/login.php` for `/login.php/x` too, and pass the rest as `PATH_INFO`.

use super::{Action, Condition, PathMatch, PolicyRule};

/// File name extensions of scripts that servers run with a `PATH_INFO`.
const SCRIPT_EXTENSIONS: [&str; 10] =
    ["asp", "aspx", "cfm", "cgi", "fcgi", "jsp", "php", "phtml", "pl", "py"];

impl PolicyRule {
    /// Makes `exact` conditions that name a script also match the paths below it, if that only adds protection.
    pub fn cover_path_info(&mut self) {
        if self.only_protects() {
            self.widen_script_paths();
        }
    }

    pub(crate) fn widen_script_paths(&mut self) {
        self.when.iter_mut().for_each(widen);
    }

    /// If the rule protects what it matches: each path that it matches exactly, and whether
    /// [`cover_path_info`](Self::cover_path_info) extends it.
    pub(crate) fn protected_paths(&self) -> Vec<(&str, bool)> {
        let mut paths = Vec::new();
        self.when.iter().filter(|_| self.protects()).for_each(|it| collect(it, &mut paths));
        paths.into_iter().map(|path| (path, self.only_protects() && is_script(path))).collect()
    }

    /// Whether its condition names a script that is not an index, which could be the front controller of many pages.
    pub fn names_script(&self) -> bool {
        fn names(condition: &Condition) -> bool {
            match condition {
                Condition::All(list) | Condition::Any(list) => list.iter().any(names),
                Condition::Path(PathMatch::Exact(path) | PathMatch::Prefix(path)) => {
                    is_script(path) && !path.contains("/index.")
                }
                _ => false,
            }
        }
        self.when.as_ref().is_some_and(names)
    }

    /// Whether it [is a guard](Self::is_guard), or has a WAF or a challenge.
    pub fn protects(&self) -> bool {
        self.is_guard() || self.filters.challenge.is_some() || self.filters.waf.is_some()
    }

    /// A rule that routes, rewrites or disables filters could take requests away from a later protection.
    fn only_protects(&self) -> bool {
        let is_harmless = match &self.action {
            Action::Continue | Action::Close => true,
            Action::Respond(respond) => respond.status >= 400,
            Action::Pool(_) | Action::Split(_) | Action::Redirect(_) | Action::Stop => false,
        };
        // The WAF settings of a rule replace the virtual server's, and are often weaker.
        let replaces = !self.filters.disable.is_empty() || self.filters.waf.is_some();
        self.protects() && is_harmless && !replaces && self.rewrite.is_none()
    }
}

/// The leading parts of `path` that a server may run as a script, with the rest as its `PATH_INFO`. Servers stop at the
/// first script, so there is at most one for each extension.
pub fn script_paths(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut is_seen = [false; SCRIPT_EXTENSIONS.len()];
    let dots = path.iter().enumerate().filter(|(_, byte)| **byte == b'.');
    dots.filter_map(move |(dot, _)| {
        let follows = |known: &&str| {
            let end = dot + 1 + known.len();
            path.get(end) == Some(&b'/')
                && path[dot + 1..end].eq_ignore_ascii_case(known.as_bytes())
        };
        let kind = SCRIPT_EXTENSIONS.iter().position(follows)?;
        let is_first = !std::mem::replace(&mut is_seen[kind], true);
        is_first.then(|| &path[..=dot + SCRIPT_EXTENSIONS[kind].len()])
    })
}

fn is_script(path: &str) -> bool {
    let extension = path.rsplit_once('.').map_or("", |(_, extension)| extension);
    SCRIPT_EXTENSIONS.iter().any(|known| known.eq_ignore_ascii_case(extension))
}

/// Paths under `not` are exemptions, and stay as they are.
fn widen(condition: &mut Condition) {
    match condition {
        Condition::All(list) | Condition::Any(list) => list.iter_mut().for_each(widen),
        Condition::Path(PathMatch::Exact(path)) if is_script(path) => {
            *condition = Condition::Path(PathMatch::Prefix(std::mem::take(path)));
        }
        _ => {}
    }
}

fn collect<'a>(condition: &'a Condition, paths: &mut Vec<&'a str>) {
    match condition {
        Condition::All(list) | Condition::Any(list) => {
            list.iter().for_each(|it| collect(it, paths));
        }
        Condition::Path(PathMatch::Exact(path)) => paths.push(path),
        _ => {}
    }
}
