//! The step-by-step results of a sign-in attempt, shown to administrators who test a provider.

use ballast_model::sign_in::ProviderTestStep;

/// The steps, in the order in which they ran.
#[derive(Debug, Default)]
pub(super) struct Steps(pub(super) Vec<ProviderTestStep>);

impl Steps {
    /// Records a successful step.
    pub(super) fn done(&mut self, step: &str, detail: impl Into<String>) {
        self.note(step, true, false, detail.into());
    }

    /// Records a failed step.
    pub(super) fn failed(&mut self, step: &str, detail: impl Into<String>) {
        self.note(step, false, false, detail.into());
    }

    /// Records a step that could not be checked.
    pub(super) fn skipped(&mut self, step: &str, detail: impl Into<String>) {
        self.note(step, true, true, detail.into());
    }

    fn note(&mut self, step: &str, ok: bool, skipped: bool, detail: String) {
        self.0.push(ProviderTestStep { step: step.to_owned(), ok, detail, skipped });
    }
}
