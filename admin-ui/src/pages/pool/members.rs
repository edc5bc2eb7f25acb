//! A pool's member list, with search for large pools, and actions on one member or on many.

use std::collections::BTreeMap;
use std::sync::Arc;

use ballast_client::MemberAction;
use ballast_model::{AdminState, Kind, MemberSpec, Problem, Role};
use leptos::prelude::*;
use serde_json::Value;

use super::changes::{AddDialog, MEMBERS, RemoveDialog, WeightDialog, set_weight};
use crate::components::{
    BulkAction, Button, Column, Empty, List, Look, RowActions, Symbol, Toasts,
};
use crate::editor::{Editor, Entry};
use crate::format;
use crate::i18n::{say, tr};
use crate::list::{Cell, Row};
use crate::live::Live;
use crate::pages::change::QuickChange;
use crate::pages::member::{ActionButtons, Actions, MemberDialog, down_reason, note};
use crate::pages::object::mesh_link;
use crate::problem_groups::monitor_of;
use crate::rates::{Meter, Subject};
use crate::session::Session;
use crate::summary::MemberRow;

/// A list of up to this many members needs no summary of the unhealthy ones.
const FEW_COUNT: usize = 10;
/// Maximum number of unhealthy members in the summary above the list.
const TROUBLED_MAX_COUNT: usize = 5;

/// The member list with its actions and dialogs.
#[component]
pub(super) fn Members(
    /// The pool.
    name: String,
    rows: Memo<Vec<MemberRow>>,
    actions: Actions,
) -> impl IntoView {
    let editor = Editor::here();
    let (opened, adding) = (RwSignal::new(None::<String>), RwSignal::new(false));
    let (weighed, removed) = (RwSignal::new(Vec::new()), RwSignal::new(Vec::new()));
    let is_empty = Memo::new(move |_| rows.with(Vec::is_empty));
    let has_resolved = Memo::new(move |_| rows.with(|rows| rows.iter().any(|it| it.is_resolved)));
    let (pool, session) = (name.clone(), Session::here());
    let is_own = is_in_scope(name.clone());
    let service = mesh_service(name.clone(), rows);
    let is_mesh = move || service.with(Option::is_some);
    let stored = StoredValue::new(name.clone());
    let may_edit = Signal::derive(move || editor.may_change(Kind::Pool, &stored.read_value()));
    let edit = Callback::new(move |member: String| {
        opened.set(None);
        let title = say!("Edit member {member}", member);
        editor.edit_entry(Kind::Pool, &stored.read_value(), title, Entry::named(MEMBERS, member));
    });
    let mesh_note = move || {
        let link = mesh_link(&service.get()?);
        Some(
            view! { <div class="small members-note"><p class="quiet">{tr!("The members of this pool are the healthy workloads of a mesh service.")}</p>{link}</div> },
        )
    };
    let list = move || {
        if is_empty.get() && is_mesh() {
            return view! { <Empty symbol=Symbol::Mesh title=tr!("No healthy workloads") hint=tr!("A workload joins this pool while its sidecar is running and its application is healthy.") /> }
                .into_any();
        }
        if is_empty.get() {
            return view! { <Empty symbol=Symbol::Pools title=tr!("No members") hint=tr!("Members are the servers that receive this pool's traffic.") /> }
                .into_any();
        }
        let bulk = if is_own.get() && !is_mesh() {
            bulk_actions(rows, actions, weighed, removed)
        } else {
            Vec::new()
        };
        view! { <MemberList pool=pool.clone() rows actions opened bulk /> }.into_any()
    };
    view! {
        <div class="card-head">
            <h2 id="members-head">{tr!("Members")}</h2>
            <Show when=move || is_own.get() && !is_mesh() && editor.may_write(Kind::Pool)>
                <Button symbol=Symbol::Add text=tr!("Add members…") press=move || adding.set(true) />
            </Show>
        </div>
        {list}
        {mesh_note}
        <Show when=move || has_resolved.get() && !is_mesh() && session.may(Role::Operator)>
            <p class="quiet small members-note">{tr!("Discovered members can be drained or disabled one by one. To change their other settings, edit the pool.")}</p>
        </Show>
        <MemberDialog rows member=opened may_edit edit />
        <AddDialog pool=name.clone() open=adding />
        <WeightDialog pool=name.clone() members=weighed />
        <RemoveDialog pool=name members=removed />
    }
}

/// The mesh service whose workloads are the pool's members. Its name is empty if the account cannot see it.
fn mesh_service(pool: String, rows: Memo<Vec<MemberRow>>) -> Memo<Option<String>> {
    let live = Live::here();
    Memo::new(move |_| {
        let users = live.index.with(|index| index.used_by(Kind::Pool, &pool));
        let service = users.into_iter().find(|it| it.kind == Kind::MeshService).map(|it| it.name);
        let is_scoped = !live.scope.read().is_unlimited();
        service.or_else(|| {
            (is_scoped && rows.read().iter().any(|it| it.is_workload)).then(String::new)
        })
    })
}

/// Whether the pool is in the account's scope. A scoped account can see a shared pool but not change its members.
fn is_in_scope(pool: String) -> Memo<bool> {
    let live = Live::here();
    Memo::new(move |_| {
        live.index.with(|index| {
            let item = index.find(Kind::Pool, &pool);
            item.is_none_or(|item| live.scope.with(|scope| scope.owns(&item.labels)))
        })
    })
}

#[component]
fn MemberList(
    pool: String,
    rows: Memo<Vec<MemberRow>>,
    actions: Actions,
    opened: RwSignal<Option<String>>,
    bulk: Vec<BulkAction>,
) -> impl IntoView {
    let (live, session) = (Live::here(), Session::here());
    let columns = vec![
        Column { title: tr!("State"), class: "state" },
        Column { title: tr!("Weight"), class: "number" },
        Column { title: tr!("In flight"), class: "number spare" },
        Column { title: tr!("Requests"), class: "number" },
        Column { title: tr!("Errors" @ "rate"), class: "number spare" },
        Column { title: tr!("Response time"), class: "number spare" },
    ];
    let is_own = is_in_scope(pool.clone());
    let (editor, change) = (Editor::here(), QuickChange::new(Kind::Pool, &pool));
    let edit = Callback::new(move |(member, typed): (String, String)| {
        // The API explains what is wrong with anything but a number.
        let typed = crate::pasted::half_width(typed.trim());
        let weight = typed.parse::<u64>().map_or_else(|_| Value::from(typed.as_str()), Value::from);
        let title = say!("Set weight for {who}", who = member);
        change.run(title, move |pool| {
            set_weight(pool, std::slice::from_ref(&member), weight.clone())
        });
    });
    let own_name = pool.clone();
    // For each member that is out of service, the number of other pools that still use its server.
    let elsewhere = Memo::new(move |_| {
        let declared = live.declared.read();
        let pools = declared.iter().flat_map(|it| &it.pools).filter(|it| it.name == own_name);
        let out = pools
            .flat_map(|it| &it.spec.members)
            .filter(|it| it.admin_state != AdminState::Enabled);
        let count = |it: &MemberSpec| {
            Some((it.name().into_owned(), declared.as_ref()?.also_enabled_in(&own_name, it).len()))
        };
        out.filter_map(count).filter(|(_, count)| *count > 0).collect::<BTreeMap<_, _>>()
    });
    let listed = Memo::new(move |_| {
        let (now_ms, may_edit) = (live.now_ms.get(), editor.may_change(Kind::Pool, &pool));
        let rows = rows.with(|rows| {
            actions.pending.with(|pending| {
                live.meter.with(|meter| {
                    let row = |row: &MemberRow| {
                        let note = note(row, pending.get(&row.name).copied(), now_ms);
                        let warning = elsewhere
                            .read()
                            .get(&row.name)
                            .map(|count| say!("other pools that still use it: {count}", count));
                        let notes: Vec<_> =
                            [note].into_iter().chain(warning).filter(|it| !it.is_empty()).collect();
                        list_row(&pool, row, notes.join("; "), meter, may_edit)
                    };
                    rows.iter().map(row).collect::<Vec<_>>()
                })
            })
        });
        Arc::new(rows)
    });
    let buttons = move |name: &str| {
        let (name, wanted) = (name.to_owned(), name.to_owned());
        let row = Memo::new(move |_| {
            rows.with(|rows| rows.iter().find(|row| row.name == wanted).cloned())
        });
        let may_act = move || {
            is_own.get()
                && session.may(Role::Operator)
                && row.with(|row| row.as_ref().is_some_and(|row| !row.is_workload))
        };
        let buttons = move || view! { <ActionButtons name=name.clone() row actions /> };
        view! { <Show when=may_act>{buttons()}</Show> }.into_any()
    };
    let open = Callback::new(move |name| opened.set(Some(name)));
    let row_actions = RowActions { open, buttons: Arc::new(buttons) };
    // Sorted by name, so that a member does not move away from under the pointer when its state changes.
    view! {
        <div class="members">
            <List caption=tr!("Members") columns rows=listed actions=bulk row_actions edit />
        </div>
        {change.dialog()}
    }
}

/// A summary of the members that are down or partially down. `None` for a pool small enough to scan at a glance.
pub(super) fn troubled(rows: &[MemberRow], now_ms: u64) -> Option<AnyView> {
    let is_troubled = |row: &&MemberRow| row.condition.is_bad();
    let line = |row: &MemberRow| {
        let (name, note) = (row.name.clone(), note(row, None, now_ms));
        view! { <li><strong>{name}</strong> ": " {note}</li> }
    };
    let troubled = rows.iter().filter(is_troubled).take(TROUBLED_MAX_COUNT);
    let lines: Vec<_> = troubled.map(line).collect();
    (rows.len() > FEW_COUNT && !lines.is_empty())
        .then(|| view! { <ul class="problems">{lines}</ul> }.into_any())
}

fn list_row(pool: &str, row: &MemberRow, note: String, meter: &Meter, may_edit: bool) -> Row {
    let subject = Subject::Member { pool: pool.to_owned(), member: row.name.clone() };
    let [rate, errors, response_time] = meter.cells(&subject);
    let count = |count: u64| Cell::Number(format::f64_of(count), format::count(count));
    let monitor = down_reason(row).and_then(|reason| monitor_of(&reason).map(str::to_owned));
    let cells = vec![
        Cell::Member(row.condition, note, monitor),
        match may_edit && !row.is_resolved {
            true => Cell::Editable(row.spec.weight, say!("Weight of {name}", name = row.name)),
            false => count(row.spec.weight.into()),
        },
        count(row.in_flight()),
        rate,
        errors,
        response_time,
    ];
    let address = row.spec.endpoint();
    let shown = if address == row.name { "" } else { address.as_str() };
    Row::new(&row.name, String::new(), shown, cells).also_found_by(row.condition.look().2)
}

/// The bulk actions that the user may run on the selected members.
fn bulk_actions(
    rows: Memo<Vec<MemberRow>>,
    actions: Actions,
    weighed: RwSignal<Vec<String>>,
    removed: RwSignal<Vec<String>>,
) -> Vec<BulkAction> {
    let toasts = Toasts::here();
    // Keeps the members that are configured in the pool, not discovered. Shows an error toast if none remain.
    let declared = move |names: Vec<String>| {
        let found = rows.with_untracked(|rows| {
            let is_it = |row: &&MemberRow| !row.is_resolved && names.contains(&row.name);
            rows.iter().filter(is_it).map(|row| row.name.clone()).collect::<Vec<_>>()
        });
        if found.is_empty() {
            let problem = Problem::new(
                0,
                "resolved",
                tr!("Discovered members cannot be edited individually"),
                tr!("Edit the pool to change its host names or services."),
            );
            toasts.bad(tr!("Discovered members cannot be edited individually"), &problem);
        }
        found
    };
    let state = |text, symbol, action: MemberAction| {
        let run = Callback::new(move |names: Vec<String>| {
            let members: Vec<_> = rows.with_untracked(|rows| {
                let chosen = rows.iter().filter(|row| names.contains(&row.name));
                chosen.map(|row| (row.name.clone(), row.spec.admin_state)).collect()
            });
            if !members.is_empty() {
                actions.press(members, action);
            }
        });
        BulkAction { text, symbol, look: Look::Plain, run, allows: None }
    };
    let change = |text, symbol, chosen: RwSignal<Vec<String>>| {
        let run = Callback::new(move |names| {
            chosen.set(declared(names));
        });
        BulkAction { text, symbol, look: Look::Plain, run, allows: None }
    };
    let mut bulk = Vec::new();
    if Session::here().may(Role::Operator) {
        let drain = MemberAction::Drain { deadline_s: None };
        bulk.extend([
            state(tr!("Enable"), Symbol::Up, MemberAction::Enable),
            state(tr!("Disable"), Symbol::Disabled, MemberAction::Disable),
            state(tr!("Drain…"), Symbol::Draining, drain),
            state(tr!("Force offline"), Symbol::Offline, MemberAction::ForceOffline),
        ]);
    }
    if Editor::here().may_write(Kind::Pool) {
        bulk.push(change(tr!("Weight…"), Symbol::Edit, weighed));
        bulk.push(change(tr!("Remove…"), Symbol::Remove, removed));
    }
    bulk
}
