//! Applies a protection to what a path with `PATH_INFO` runs. `/admin.php/a.css` runs `/admin.php`, and a front controller
//! treats `/index.php/orders` as `/orders`.

use ballast_model::spec::policy::script_paths;

use crate::condition::Condition;
use crate::request::{RequestView, Subject};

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
    script_paths(subject.path).any(|script| {
        let mut holds = |condition: &Condition, path: &[u8]| {
            condition.matches(&Subject { path, ..subject }, decoded)
        };
        let name_at = script.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1);
        let dot_at = script.iter().rposition(|byte| *byte == b'.').unwrap_or(name_at);
        // The same path below a script of another name.
        let other = || [&script[..name_at], b"_", &subject.path[dot_at..]].concat();
        let routed = || [&script[..name_at], &subject.path[script.len() + 1..]].concat();
        (holds(when, script) || holds(when, &routed()))
            && (holds(not_exempt, subject.path) || !holds(not_exempt, &other()))
    })
}
