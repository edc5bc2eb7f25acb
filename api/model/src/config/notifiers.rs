//! Rules for notifiers that depend on other resources.

use super::Config;
use super::routing::check_count;
use crate::base::kind::Kind;
use crate::base::limits::NOTIFIER_MAX_COUNT;
use crate::base::resource::Draft;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::notifier::{NotifierEvent, NotifierSpec};

impl Config {
    /// A notifier with a team's label looks as if it were limited to that team, so it must not send everything.
    pub(super) fn check_notifier(&self, draft: &Draft<NotifierSpec>, errors: &mut FieldErrors) {
        check_count(Kind::Notifier, self.notifiers.len(), NOTIFIER_MAX_COUNT, errors);
        errors.within("spec", |errors| {
            errors.require(draft.spec.events != [NotifierEvent::Recoveries], "events", "invalid_value", || {
                message!("notifier.only_recoveries", "must include problems or certificates, because a recovery follows only a problem that was sent")
            });
        });
        let of_users = self.users.iter().flat_map(|it| it.spec.scope.selectors());
        let of_tokens = self.tokens.iter().flat_map(|it| it.spec.scope.selectors());
        let mut in_use =
            self.teams.iter().map(|it| &it.spec.label).chain(of_users).chain(of_tokens);
        if draft.spec.scope.is_unlimited()
            && let Some(label) = in_use.find(|it| it.matches(&draft.labels))
        {
            errors.at("/spec/scope", "required", || {
                message!(
                    "notifier.scope_required",
                    "is required, because the notifier has the scope label {label}; without a \
                     scope, it would send the problems of all teams",
                    label
                )
            });
        }
    }
}
