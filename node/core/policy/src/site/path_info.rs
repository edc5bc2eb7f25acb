//! Applies a protection to what a path with `PATH_INFO` runs. `/admin.php/a.css` runs `/admin.php`, and a front controller
//! treats `/index.php/orders` as `/orders`.

use ballast_model::spec::policy::script_paths;

use crate::condition::Condition;
use crate::request::{RequestView, Subject};

/// Stands for the paths that no rule names.
pub(super) const ANY_PATH: &[u8] = b"/_";

/// What a server can make of a path such as `/index.php/orders`.
pub(super) struct Reading<'a> {
    /// The script that runs: `/index.php`.
    pub(super) script: &'a [u8],
    /// The path that a front controller routes: `/orders`.
    pub(super) routed: Vec<u8>,
    /// For `/public/index.php/orders`, the path that the front controller of the whole site routes: `/orders`. It counts
    /// only for rules that do not cover [`ANY_PATH`], or an application could not be exempt in its own directory.
    pub(super) bare: &'a [u8],
    /// The same path below another script: `/_.php/orders`. A rule that covers it, but not the real path, has an exception
    /// that names the script.
    pub(super) renamed: Vec<u8>,
}

/// One reading for each script in `path`.
pub(super) fn readings(path: &[u8]) -> impl Iterator<Item = Reading<'_>> {
    script_paths(path).map(move |script| {
        let name_at = script.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1);
        let dot_at = script.iter().rposition(|byte| *byte == b'.').unwrap_or(name_at);
        let directory = &script[..name_at];
        Reading {
            script,
            routed: [directory, &path[script.len() + 1..]].concat(),
            bare: &path[script.len()..],
            renamed: [directory, b"_", &path[dot_at..]].concat(),
        }
    })
}

/// Whether the protection with the condition `when` covers a script in the path of `subject`, or the path without it. An
/// exception for paths below that very script, such as `/index.php/public`, still holds.
pub(super) fn protects_script<R: RequestView>(
    when: &Condition,
    has_exception: bool,
    subject: Subject<'_, R>,
    decoded: &mut Vec<u8>,
) -> bool {
    let not_exempt = match when {
        Condition::All(parts) if has_exception && parts.len() == 2 => &parts[1],
        _ => when,
    };
    readings(subject.path).any(|Reading { script, routed, bare, renamed }| {
        let mut holds = |condition: &Condition, path: &[u8]| {
            condition.matches(&Subject { path, ..subject }, decoded)
        };
        (holds(when, script) || holds(when, &routed) || holds(when, bare) && !holds(when, ANY_PATH))
            && (holds(not_exempt, subject.path) || !holds(not_exempt, &renamed))
    })
}
