//! Operator actions on members: previewing the effects, applying the change, and undoing it.

use std::collections::BTreeMap;

use ballast_client::MemberAction;
use ballast_model::{AdminState, Diagnostic};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::components::{Button, Concerns, Dialog, Icon, Look, Said, SelectField, Symbol};
use crate::facts;
use crate::i18n::{say, tr};
use crate::impact::Impact;
use crate::live::Live;
use crate::writing::{Refused, Step, Writer};

/// The actions on a pool's members, and those in progress.
#[derive(Clone, Copy)]
pub(crate) struct Actions {
    pool: StoredValue<String>,
    pub(crate) pending: RwSignal<BTreeMap<String, MemberAction>>,
    /// The steps that await confirmation in a dialog.
    asked: RwSignal<Vec<Step>>,
    impact: RwSignal<Impact>,
    /// What the API refused because too few healthy members would remain.
    refused: RwSignal<Option<Refused>>,
    writer: Writer,
}

impl Actions {
    /// Actions on the members of `pool`.
    pub(crate) fn new(pool: String) -> Self {
        Self {
            pool: StoredValue::new(pool),
            pending: RwSignal::new(BTreeMap::new()),
            asked: RwSignal::new(Vec::new()),
            impact: RwSignal::new(Impact::default()),
            refused: RwSignal::new(None),
            writer: Writer::here(),
        }
    }

    /// Handles an action button. Draining and forcing offline always need confirmation. Disabling needs it only if
    /// clients would be rejected.
    pub(crate) fn press(self, members: Vec<(String, AdminState)>, action: MemberAction) {
        let step = |(member, state)| Step::new(member, action, state);
        let steps: Vec<_> = members.into_iter().map(step).collect();
        self.impact.set(Impact::default());
        match action {
            MemberAction::Enable => self.run(steps, false),
            MemberAction::Disable => self.disable(steps),
            MemberAction::Drain { .. } | MemberAction::ForceOffline => {
                self.asked.set(steps.clone());
                let pool = self.pool.get_value();
                spawn_local(async move {
                    let impact = self.writer.plan_members(&pool, &steps).await;
                    // The dialog may be about other members by now.
                    if self.asked.try_with_untracked(|asked| *asked == steps) == Some(true) {
                        self.impact.set(impact);
                    }
                });
            }
        }
    }

    fn disable(self, steps: Vec<Step>) {
        let pool = self.pool.get_value();
        self.wait_for(&steps);
        spawn_local(async move {
            let impact = self.writer.plan_members(&pool, &steps).await;
            if !impact.is_grave() {
                return self.change(pool, steps, false).await;
            }
            self.forget(&steps);
            self.impact.try_set(impact);
            self.asked.try_set(steps);
        });
    }

    fn run(self, steps: Vec<Step>, force: bool) {
        let pool = self.pool.get_value();
        self.wait_for(&steps);
        spawn_local(self.change(pool, steps, force));
    }

    fn wait_for(self, steps: &[Step]) {
        self.pending.update(|pending| {
            pending.extend(steps.iter().map(|step| (step.member.clone(), step.action)));
        });
    }

    fn forget(self, steps: &[Step]) {
        self.pending.try_update(|pending| {
            for step in steps {
                pending.remove(&step.member);
            }
        });
    }

    async fn change(self, pool: String, steps: Vec<Step>, force: bool) {
        if let Some(refused) = self.writer.set_members(pool, steps.clone(), force).await {
            self.refused.try_set(Some(refused));
        }
        self.forget(&steps);
    }

    /// Runs the steps that the user has confirmed.
    fn confirm(self, action: MemberAction) {
        let mut steps = self.asked.get_untracked();
        self.asked.set(Vec::new());
        steps.iter_mut().for_each(|step| step.action = action);
        self.run(steps, false);
    }

    /// The member's name, or the number of members, for a dialog's title.
    fn whom(self) -> String {
        self.asked.with(|asked| match asked.as_slice() {
            [one] => one.member.clone(),
            several => {
                let count = several.len();
                say!("{count} members", count)
            }
        })
    }

    /// A notice if the server of a member that is being taken out is still enabled in other pools.
    fn elsewhere(self, live: Live) -> Option<AnyView> {
        let (declared, name) = (live.declared.read(), self.pool.get_value());
        let (declared, asked) = (declared.as_ref()?, self.asked.get());
        let members = &declared.pools.iter().find(|it| it.name == name)?.spec.members;
        let mut members =
            members.iter().filter(|it| asked.iter().any(|step| step.member == it.name()));
        let (member, pools) = members.find_map(|member| {
            Some((member, declared.also_enabled_in(&name, member)))
                .filter(|(_, pools)| !pools.is_empty())
        })?;
        let (address, pools) = (member.endpoint(), facts::listed(pools.into_iter()));
        let text =
            say!("{address} will still receive traffic in these pools: {pools}.", address, pools);
        let link = member.path.is_none().then(|| {
            let href = format!("/servers?q={}", member.socket_address().ip());
            view! { <a href=href>{tr!("Take it out of all pools")}</a> }
        });
        let notice = view! {
            <div class="notice warning"><Icon symbol=Symbol::Warning /><p>{text} " " {link}</p></div>
        };
        Some(notice.into_any())
    }

    /// The action that awaits confirmation.
    fn action(self) -> Option<MemberAction> {
        self.asked.with(|asked| asked.first().map(|step| step.action))
    }
}

/// The choice of a drain's deadline, in seconds from now.
pub(crate) fn deadline_field(value: RwSignal<Option<u64>>) -> AnyView {
    let choices = vec![
        (Some(30), tr!("after 30 seconds")),
        (Some(60), tr!("after 1 minute")),
        (Some(300), tr!("after 5 minutes")),
        (Some(900), tr!("after 15 minutes")),
        (Some(3_600), tr!("after 1 hour")),
        (None, tr!("Never")),
    ];
    view! { <SelectField label=tr!("Close remaining sessions") value choices /> }.into_any()
}

/// Asks for the drain deadline, after which a member's remaining sessions are closed.
#[component]
pub(crate) fn DrainDialog(actions: Actions) -> impl IntoView {
    let live = Live::here();
    let dismiss = Callback::new(move |()| actions.asked.set(Vec::new()));
    let title = Signal::derive(move || say!("Drain {member}", member = actions.whom()));
    let content = move || {
        let deadline = RwSignal::new(Some(300_u64));
        let submit = move |event: SubmitEvent| {
            event.prevent_default();
            actions.confirm(MemberAction::Drain { deadline_s: deadline.get_untracked() });
        };
        let preview = untrack(|| {
            let members =
                actions.asked.with(|asked| asked.iter().map(|step| step.member.clone()).collect());
            crate::pages::autopilot::drain_preview(actions.pool.get_value(), members)
        });
        view! {
            <form class="stack" on:submit=submit>
                <p>{tr!("New clients go to other members immediately. Persistent sessions stay on this member until the deadline that you choose.")}</p>
                {preview}
                <Concerns impact=actions.impact />
                {move || actions.elsewhere(live)}
                {deadline_field(deadline)}
                <div class="dialog-foot">
                    <Button text=tr!("Cancel") press=dismiss />
                    <Button look=Look::Primary symbol=Symbol::Draining submit=true text=tr!("Drain") />
                </div>
            </form>
        }
    };
    let open = Memo::new(move |_| matches!(actions.action(), Some(MemberAction::Drain { .. })));
    view! {
        <Dialog title open dismiss>
            {content()}
        </Dialog>
    }
}

/// Asks for confirmation before a member is disabled or forced offline, which may close its connections or leave no
/// member to serve clients.
#[component]
pub(crate) fn TakeOutDialog(actions: Actions) -> impl IntoView {
    let live = Live::here();
    let dismiss = Callback::new(move |()| actions.asked.set(Vec::new()));
    let is_offline = Memo::new(move |_| actions.action() == Some(MemberAction::ForceOffline));
    let title = Signal::derive(move || {
        let member = actions.whom();
        match is_offline.get() {
            true => say!("Force {member} offline?", member),
            false => say!("Disable {member}?", member),
        }
    });
    let confirm = move || {
        if let Some(action) = untrack(|| actions.action()) {
            actions.confirm(action);
        }
    };
    let content = move || {
        let text = if is_offline.get() { tr!("Force offline") } else { tr!("Disable") };
        view! {
            <div class="stack">
                {is_offline.get().then(|| view! { <p>{tr!("The member will receive no new requests. Requests in progress will finish, but tunnels and TCP connections will be closed.")}</p> })}
                <Concerns impact=actions.impact />
                {move || actions.elsewhere(live)}
                <div class="dialog-foot">
                    <Button text=tr!("Cancel") press=dismiss />
                    <Button look=Look::Danger symbol=Symbol::Offline text press=confirm />
                </div>
            </div>
        }
    };
    let open = Memo::new(move |_| {
        let action = actions.action();
        matches!(action, Some(MemberAction::Disable | MemberAction::ForceOffline))
    });
    view! {
        <Dialog title open dismiss>
            {content}
        </Dialog>
    }
}

/// Asks for confirmation before the last healthy member is drained.
#[component]
pub(crate) fn LastMemberDialog(actions: Actions) -> impl IntoView {
    let dismiss = Callback::new(move |()| actions.refused.set(None));
    let title = Signal::derive(|| tr!("Drain the last healthy member?").to_owned());
    let force = move || {
        if let Some(refused) = actions.refused.get_untracked() {
            actions.refused.set(None);
            actions.run(refused.steps, true);
        }
    };
    let content = move || {
        let mut diagnostic = Diagnostic::text_only("");
        diagnostic.set_message(actions.refused.get()?.problem.to_message());
        let text = tr!("Drain anyway");
        Some(view! {
            <div class="stack">
                <p class="reason"><Said diagnostic /></p>
                <div class="dialog-foot">
                    <Button text=tr!("Cancel") press=dismiss />
                    <Button look=Look::Danger symbol=Symbol::Draining text press=force />
                </div>
            </div>
        })
    };
    let open = Memo::new(move |_| actions.refused.with(Option::is_some));
    view! {
        <Dialog title open dismiss>
            {content}
        </Dialog>
    }
}
