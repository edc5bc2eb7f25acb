//! Incident actions: the list of those in effect, and the dialog that starts one.

use ballast_client::{ActionOptions, WriteOptions};
use ballast_model::incident::{ActionType, IncidentAction};
use ballast_model::spec::site::Maintenance;
use ballast_model::{Cidr, Kind, Problem, ResourceRef, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::components::{
    Badge, Button, Dialog, Failure, Look, ObjectLink, SelectField, Table, TextField, Toasts, Tone,
    clock_to_s,
};
use crate::i18n::{say, tr};
use crate::live::Live;
use crate::pasted::half_width;
use crate::session::{Session, explain_write};
use crate::{format, kind};

/// The durations that the dialog offers, in seconds.
const DURATIONS_S: [u64; 5] = [900, 3_600, 14_400, 86_400, 604_800];

/// What a page needs to start or end an action.
#[derive(Clone, Copy)]
pub(super) struct Actions {
    session: Session,
    live: Live,
    toasts: Toasts,
}

impl Actions {
    pub(super) fn here() -> Self {
        Self { session: Session::here(), live: Live::here(), toasts: Toasts::here() }
    }

    /// Whether the user may start and end actions on this resource.
    pub(super) fn may_change(self, ResourceRef { kind, name }: &ResourceRef) -> bool {
        let is_in_scope = self.live.index.with(|index| {
            let item = index.find(*kind, name);
            item.is_some_and(|item| self.live.scope.with(|scope| scope.owns(&item.labels)))
        });
        is_in_scope && self.session.may(Role::Operator)
    }

    /// Starts `action` or, without one, ends the resource's action.
    pub(super) async fn set(
        self,
        ResourceRef { kind, name }: &ResourceRef,
        action: Option<ActionType>,
        mut options: ActionOptions,
    ) -> Result<(), Problem> {
        options.write = WriteOptions::new().wait_applied();
        let written = self.session.client().set_action(*kind, name, action, &options).await;
        self.live.refresh();
        let written = written.map_err(|error| explain_write(&error))?;
        let title = format::sentence(&kind::title(*kind, name));
        let state = action.map_or(tr!("Action ended"), state_text);
        self.toasts.taken(say!("{title}: {state}", title, state), &written.not_applied);
        Ok(())
    }

    /// Ends the resource's action, or a region's block of `network`.
    fn end(self, resource: ResourceRef, network: Option<Cidr>) {
        let mut options = ActionOptions::default();
        options.networks.extend(network);
        spawn_local(async move {
            if let Err(problem) = self.set(&resource, None, options).await {
                let title = kind::title(resource.kind, &resource.name);
                self.toasts.bad(format::sentence(&title), &problem);
            }
        });
    }
}

/// The actions in effect: all of them, or those `of` one resource. Shows nothing if there are none.
pub(super) fn list(of: Option<ResourceRef>) -> AnyView {
    let actions = Actions::here();
    let listed = Memo::new(move |_| {
        actions.live.status.with(|status| {
            let Some(status) = status else { return (Vec::new(), 0) };
            let is_shown = |it: &&IncidentAction| of.as_ref().is_none_or(|of| *of == it.resource);
            let more_count = status.action_count.saturating_sub(status.actions.len());
            let shown: Vec<_> = status.actions.iter().filter(is_shown).cloned().collect();
            (shown, if of.is_none() { more_count } else { 0 })
        })
    });
    let card = move || {
        let (listed, more_count) = listed.get();
        if listed.is_empty() {
            return None;
        }
        let title = tr!("Incident actions");
        let heads =
            [tr!("Resource"), tr!("Action"), tr!("Started by"), tr!("Until"), tr!("Reason"), ""];
        let heads = heads.map(|text| (text, "")).to_vec();
        let rows: Vec<_> = listed.into_iter().map(|action| row(actions, action)).collect();
        let more = (more_count > 0).then(|| say!("and {count} more", count = more_count));
        Some(view! {
            <section class="card stack" aria-label=title>
                <h2>{title}</h2>
                <Table caption=title heads>{rows}</Table>
                {more.map(|more| view! { <p class="quiet">{more}</p> })}
            </section>
        })
    };
    card.into_any()
}

fn row(actions: Actions, action: IncidentAction) -> AnyView {
    let IncidentAction { action, resource, network, actor, note, since_ms, until_ms, .. } = action;
    let title = kind::title(resource.kind, &resource.name);
    let (label, target) = (say!("End the action on {title}", title), resource.clone());
    let press = move || actions.end(target.clone(), network);
    let end =
        actions.may_change(&resource).then(|| view! { <Button text=tr!("End") label press /> });
    let actor = actor.unwrap_or_else(|| tr!("Set in the configuration").to_owned());
    view! {
        <tr>
            <th scope="row"><ObjectLink resource /></th>
            <td>
                <Badge tone=Tone::Warning text=state_text(action) />
                " "
                {network.map(|it| it.to_string())}
            </td>
            <td>{actor} " " <span class="quiet small">{since_ms.map(clock_to_s)}</span></td>
            <td>{until_ms.map_or_else(|| tr!("No deadline").to_owned(), clock_to_s)}</td>
            <td>{note}</td>
            <td>{end}</td>
        </tr>
    }
    .into_any()
}

fn state_text(action: ActionType) -> &'static str {
    match action {
        ActionType::Block => tr!("Added temporarily"),
        ActionType::Drain => tr!("Drained"),
        ActionType::Freeze => tr!("Frozen"),
        ActionType::Maintenance => tr!("Maintenance"),
        ActionType::Offline => tr!("Offline"),
        _ => tr!("Silenced"),
    }
}

/// The action that the page of such a resource offers, with its button's text and what it does.
fn offered(kind: Kind) -> Option<(ActionType, &'static str, &'static str)> {
    Some(match kind {
        Kind::GlobalSite => (
            ActionType::Drain,
            tr!("Drain"),
            tr!("New clients go to other locations, unless no other location is up."),
        ),
        Kind::Notifier => (
            ActionType::Silence,
            tr!("Silence" @ "notifier"),
            tr!("Nothing is sent. Problems that remain are sent when the silence ends."),
        ),
        Kind::Region => (
            ActionType::Block,
            tr!("Add temporarily"),
            tr!("The network belongs to the region until the deadline."),
        ),
        Kind::Site => (
            ActionType::Maintenance,
            tr!("Start maintenance"),
            tr!("All requests to the site get 503."),
        ),
        _ => return None,
    })
}

/// The button that starts a resource's action, and its dialog.
pub(super) fn start_button(resource: ResourceRef) -> Option<AnyView> {
    let (action, text, hint) = offered(resource.kind)?;
    let (actions, open) = (Actions::here(), RwSignal::new(false));
    let title = say!("{title}: {state}", title = resource.name, state = text);
    let resource = StoredValue::new(resource);
    let is_in_maintenance = Memo::new(move |_| {
        let status = actions.live.status.read();
        let mut all = status.iter().flat_map(|it| &it.actions);
        action == ActionType::Maintenance && all.any(|it| it.resource == *resource.read_value())
    });
    let button = move || match is_in_maintenance.get() {
        true => {
            view! { <Button text=tr!("End maintenance") press=move || actions.end(resource.get_value(), None) /> }
        }
        false => view! { <Button text=format!("{text}…") press=move || open.set(true) /> },
    };
    let view = view! {
        <Show when=move || actions.may_change(&resource.read_value())>{button}</Show>
        <Dialog title=Signal::stored(title) open dismiss=Callback::new(move |()| open.set(false))>
            {move || open.get().then(|| form(actions, resource.get_value(), (action, text, hint), open))}
        </Dialog>
    };
    Some(view.into_any())
}

fn form(
    actions: Actions,
    resource: ResourceRef,
    (action, text, hint): (ActionType, &'static str, &'static str),
    open: RwSignal<bool>,
) -> AnyView {
    let (is_block, is_maintenance) =
        (action == ActionType::Block, action == ActionType::Maintenance);
    let (network, note) = (RwSignal::new(String::new()), RwSignal::new(String::new()));
    let (duration_s, busy) = (RwSignal::new(Some(3_600)), RwSignal::new(false));
    let (error, problem) = (RwSignal::new(None::<String>), RwSignal::new(None::<Problem>));
    let mut choices = DURATIONS_S.map(|s| (Some(s), format::span(s * 1_000))).to_vec();
    choices.extend((!is_block).then(|| (None, tr!("No deadline").to_owned())));
    let submit =
        move |event: leptos::ev::SubmitEvent| {
            event.prevent_default();
            let mut options = ActionOptions::default();
            let typed = half_width(&network.read_untracked());
            let words = typed.split([',', ';', ' ']).filter(|it| !it.is_empty());
            let networks = words.map(str::parse).collect::<Result<Vec<Cidr>, _>>().ok();
            let networks = networks.filter(|it| !is_block || !it.is_empty());
            error.set(networks.is_none().then(|| {
                tr!("Enter an IP address or a network, such as 203.0.113.0/24.").to_owned()
            }));
            match networks {
                None => return,
                Some(networks) if is_maintenance => {
                    options.maintenance.insert(Maintenance::default()).allow_sources = networks;
                }
                Some(networks) => options.networks = networks,
            }
            options.duration_s = duration_s.get_untracked();
            options.note = Some(note.get_untracked()).filter(|it| !it.trim().is_empty());
            busy.set(true);
            let resource = resource.clone();
            spawn_local(async move {
                let done = actions.set(&resource, Some(action), options).await;
                busy.try_set(false);
                if done.is_ok() {
                    open.try_set(false);
                }
                problem.try_set(done.err());
            });
        };
    view! {
        <form class="stack" on:submit=submit>
            <p>{hint} " " {tr!("Applying a configuration file or rolling back does not end this action.")}</p>
            {is_block.then(|| view! { <TextField label=tr!("Network") value=network error focus=true /> })}
            {is_maintenance.then(|| view! {
                <TextField label=tr!("Allowed addresses") value=network error placeholder="192.0.2.0/24, 198.51.100.7"
                    hint=tr!("These clients are still served, so that you can test the site.") />
            })}
            <SelectField label=tr!("Duration") value=duration_s choices />
            <TextField label=tr!("Reason") value=note />
            {move || problem.get().map(|problem| view! { <Failure title=tr!("Could not start the action") problem /> })}
            <div class="dialog-foot">
                <Button text=tr!("Cancel") press=move || open.set(false) />
                <Button look=Look::Primary text busy submit=true />
            </div>
        </form>
    }
    .into_any()
}
