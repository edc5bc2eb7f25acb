//! Prompts users who are required to set up 2FA. Until they do, the API rejects everything else.

use leptos::prelude::*;

use crate::components::{Button, Dialog, Look, Symbol, Toasts};
use crate::i18n::tr;
use crate::live::Live;
use crate::parts::{ClusterPage, Deferred, LazyView};
use crate::session::Session;

/// The problem code that the API returns for such users.
const REQUIRED: &str = "second_factor_required";

/// The enrollment dialog. Open from the first rejected request until the user has saved the recovery codes.
#[component]
pub(crate) fn MustEnrol() -> impl IntoView {
    let (live, session, toasts) = (Live::here(), Session::here(), Toasts::here());
    let is_asked = Memo::new(move |_| {
        live.problem.with(|problem| problem.as_ref().is_some_and(|it| it.code == REQUIRED))
    });
    let open = RwSignal::new(false);
    Effect::new(move |_| {
        if is_asked.get() {
            open.set(true);
        }
    });
    let done = Callback::new(move |()| {
        open.set(false);
        live.refresh();
    });
    let title = Signal::derive(|| tr!("Set up two-factor authentication").to_owned());
    let hint =
        || tr!("Your administrator requires 2FA. You need an authenticator app on your phone.");
    view! {
        <Dialog title open>
            <div class="stack">
                <p>{hint()}</p>
                <Deferred piece=LazyView::Cluster(ClusterPage::Enrol(done)) />
                <Button
                    look=Look::Quiet
                    symbol=Symbol::SignOut
                    text=tr!("Sign out")
                    press=move || session.sign_out(toasts)
                />
            </div>
        </Dialog>
    }
}
