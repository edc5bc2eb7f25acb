//! Warnings about monitors that probably do not check what was intended.

use super::Warning;
use crate::base::kind::Kind;
use crate::config::AnyDraft;
use crate::message;

/// Warns about each script step with a backslash where a line ending was probably meant.
pub(super) fn warnings(draft: &AnyDraft) -> Vec<Warning> {
    let AnyDraft::Monitor(draft) = draft else { return Vec::new() };
    let steps = draft.spec.tcp.iter().flat_map(|tcp| &tcp.steps).zip(1_usize..);
    let escaped = steps.filter(|(step, _)| {
        let mut texts = [&step.send, &step.send_line, &step.expect].into_iter().flatten();
        texts.any(|text| text.contains(r"\r\n") || text.ends_with(r"\n"))
    });
    let warning = |(_, step): (_, usize)| {
        let message = message!(
            "plan.monitor_literal_escape",
            "step {step} contains a literal backslash, not a line ending; use send_line, or double quotes in YAML",
            step
        );
        Warning::about("monitor_literal_escape", Kind::Monitor, &draft.name, message)
    };
    escaped.map(warning).collect()
}
