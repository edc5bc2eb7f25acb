//! A list with search, sorting and multiple selection that stays fast with thousands of rows.
//!
//! A long list keeps only the rows near the viewport in the DOM. They have a fixed height, `--row` in the style sheet.
//! Rendering rows is slow, so off-screen rows are added over several frames to keep typing responsive.

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use leptos::prelude::*;
use leptos_router::components::A;
use web_sys::{Element, HtmlInputElement};

use super::recall::recalled;
use super::state::{monitor_link, with_code};
use super::{
    Badge, Button, ConditionBadge, Finder, HealthBar, Icon, Look, Sparkline, Symbol, Tone,
};
use crate::i18n::{say, tr};
use crate::list::{self, Cell, Row, Sort, State, WHOLE_MAX_COUNT};

/// The height of a row of a long list, in px.
const ROW_HEIGHT: usize = 44;
/// Fallback for the window height if the browser does not report it, in px.
const WINDOW_HEIGHT: f64 = 1_200.0;
/// Maximum height of a list as a fraction of the window height. See `.list.long` in the style sheet.
const VIEW_SHARE: f64 = 0.75;
/// Lists with up to this many rows have no search box.
const FEW_COUNT: usize = 7;

/// The header of a column. The first column always has the names and needs none.
#[derive(Clone, Copy)]
pub(crate) struct Column {
    pub(crate) title: &'static str,
    /// The CSS classes: `number`, `wide`, or `spare` to hide the column in a narrow window.
    pub(crate) class: &'static str,
}

/// An action on all selected rows.
#[derive(Clone, Copy)]
pub(crate) struct BulkAction {
    pub(crate) text: &'static str,
    pub(crate) symbol: Symbol,
    pub(crate) look: Look,
    pub(crate) run: Callback<Vec<String>>,
    /// Whether the user may do it to the row of that name; `None` allows every row. Other rows cannot be selected.
    pub(crate) allows: Option<Callback<String, bool>>,
}

/// Per-row actions, for rows that have no page of their own.
#[derive(Clone)]
pub(crate) struct RowActions {
    /// Called when the row's name is clicked.
    pub(crate) open: Callback<String>,
    /// Renders the buttons at the end of the row with the given name.
    pub(crate) buttons: Arc<dyn Fn(&str) -> AnyView + Send + Sync>,
}

/// The search, sort order and selection of a list.
#[derive(Clone, Copy)]
struct View {
    rows: Signal<Arc<Vec<Row>>>,
    search: RwSignal<String>,
    sort: RwSignal<Sort>,
    selected: RwSignal<BTreeSet<String>>,
    /// The row whose checkbox was clicked last: a Shift-click selects from there.
    anchor: StoredValue<String>,
    /// The scroll offset and height of the viewport, in px.
    place: RwSignal<(usize, usize)>,
    /// The names of the rows that match the search, in display order.
    order: Memo<Vec<String>>,
    /// The names of the rows that an action does not allow.
    locked: Memo<HashSet<String>>,
}

/// The rows that are in the DOM.
#[derive(Clone, Debug, Default, PartialEq)]
struct RenderedRows {
    range: Range<usize>,
    names: Vec<String>,
    /// Whether rendering is complete.
    is_whole: bool,
}

impl View {
    fn new(rows: Signal<Arc<Vec<Row>>>, sort: Sort, actions: &[BulkAction]) -> Self {
        let checks: Vec<_> = actions.iter().filter_map(|action| action.allows).collect();
        let locked = Memo::new(move |_| {
            let is_locked = |row: &&Row| checks.iter().any(|allows| !allows.run(row.name.clone()));
            rows.with(|rows| rows.iter().filter(is_locked).map(|row| row.name.clone()).collect())
        });
        let search = recalled();
        let sort = RwSignal::new(sort);
        let order = Memo::new(move |_| {
            rows.with(|rows| {
                let order = search.with(|search| list::arranged(rows, search, sort.get()));
                order.into_iter().map(|i| rows[i].name.clone()).collect::<Vec<_>>()
            })
        });
        Self {
            rows,
            search,
            sort,
            selected: RwSignal::new(BTreeSet::new()),
            anchor: StoredValue::new(String::new()),
            place: RwSignal::new((0, view_height())),
            order,
            locked,
        }
    }

    fn can_select(self, name: &str) -> bool {
        self.locked.with(|locked| !locked.contains(name))
    }

    fn is_long(self) -> bool {
        self.order.with(Vec::len) > WHOLE_MAX_COUNT
    }

    /// The rows to render: all visible rows immediately, and the others in later frames.
    fn drawn(self) -> Memo<RenderedRows> {
        let frame = RwSignal::new(0_u32);
        let drawn = Memo::new(move |before: Option<&RenderedRows>| {
            frame.track();
            let (top, height) = self.place.get();
            let before: HashSet<&String> = before.iter().flat_map(|it| &it.names).collect();
            self.order.with(|order| {
                let wanted = list::window(order.len(), top, height, ROW_HEIGHT);
                let view = list::view(order.len(), top, height, ROW_HEIGHT);
                let is_there =
                    |place: usize| order.get(place).is_some_and(|it| before.contains(it));
                let range = list::next_step(&wanted, &view, is_there);
                let names = order.get(range.clone()).map(<[String]>::to_vec).unwrap_or_default();
                RenderedRows { is_whole: range == wanted, range, names }
            })
        });
        Effect::new(move |_| {
            if !drawn.with(|drawn| drawn.is_whole) {
                // Let the browser paint the current rows first. The list may have been removed by then.
                let go_on = move || {
                    frame.try_update(|frame| *frame = frame.wrapping_add(1));
                };
                request_animation_frame(move || set_timeout(go_on, Duration::ZERO));
            }
        });
        drawn
    }

    /// The selected rows that still exist and are not locked. A range or "Select all" may include others.
    fn chosen(self) -> Vec<String> {
        let is_there = |name: &&String| {
            self.can_select(name) && self.rows.with(|rows| list::row(rows, name).is_some())
        };
        self.selected.with(|names| names.iter().filter(is_there).cloned().collect())
    }
}

/// The list. Without `actions` nothing can be selected.
#[component]
pub(crate) fn List(
    #[prop(into)] caption: String,
    columns: Vec<Column>,
    #[prop(into)] rows: Signal<Arc<Vec<Row>>>,
    #[prop(optional)] actions: Vec<BulkAction>,
    /// The initial sort column. Defaults to the name.
    #[prop(optional)]
    first: Option<usize>,
    /// Without these, each name links to the row's page.
    #[prop(optional)]
    row_actions: Option<RowActions>,
    /// Receives the name of a row, and the text that was entered in its editable cell.
    #[prop(optional)]
    edit: Option<Callback<(String, String)>>,
) -> impl IntoView {
    let view = View::new(rows, Sort { column: first, is_descending: false }, &actions);
    let can_select = !actions.is_empty();
    let has_buttons = row_actions.is_some();
    let width = columns.len() + 1 + usize::from(can_select) + usize::from(has_buttons);
    let classes: Arc<[&'static str]> = columns.iter().map(|column| column.class).collect();
    let drawn = view.drawn();
    let above = move || drawn.with(|drawn| drawn.range.start) * ROW_HEIGHT;
    let below = move || {
        view.order.with(Vec::len).saturating_sub(drawn.with(|drawn| drawn.range.end)) * ROW_HEIGHT
    };
    let scrolled = move |event: leptos::ev::Event| {
        let frame = event_target::<Element>(&event);
        let px = |px: i32| usize::try_from(px).unwrap_or_default();
        view.place.set((px(frame.scroll_top()), px(frame.client_height())));
    };
    let row = move |name: String| {
        let (classes, own) = (Arc::clone(&classes), row_actions.clone());
        view! { <ListRow view name classes can_select own edit /> }
    };
    let label = caption.clone();
    let is_worth_searching = move || {
        view.rows.with(|rows| rows.len() > FEW_COUNT) || view.search.with(|it| !it.is_empty())
    };
    let count = Signal::derive(move || {
        let (found, all) = (view.order.with(Vec::len), view.rows.with(|rows| rows.len()));
        if found == all { all.to_string() } else { say!("{found} of {all}", found, all) }
    });
    view! {
        <Show when=is_worth_searching>
            <Finder text=view.search hint=tr!("Search by name, address or label ( / )") count />
        </Show>
        <div
            class="table-frame list"
            class:long=move || view.is_long()
            role="group"
            aria-label=label
            tabindex="0"
            on:scroll=scrolled
        >
            <table aria-rowcount=move || (view.order.with(Vec::len) + 1).to_string()>
                <caption class="visually-hidden">{caption}</caption>
                <HeaderRow view columns can_select has_buttons />
                <tbody>
                    <Gap width height=Signal::derive(above) />
                    <For each=move || drawn.with(|drawn| drawn.names.clone()) key=String::clone children=row />
                    <Gap width height=Signal::derive(below) />
                </tbody>
            </table>
        </div>
        {can_select.then(|| view! { <Selection view actions /> })}
    }
}

/// The viewport height to assume until the first scroll event, in px.
fn view_height() -> usize {
    let height = window().inner_height().ok().and_then(|height| height.as_f64());
    (height.unwrap_or(WINDOW_HEIGHT) * VIEW_SHARE) as usize
}

/// A spacer in place of the rows that are not rendered.
#[component]
fn Gap(width: usize, height: Signal<usize>) -> impl IntoView {
    view! {
        <Show when=move || { height.get() > 0 }>
            <tr class="gap" aria-hidden="true">
                <td colspan=width.to_string() style:height=move || format!("{}px", height.get())></td>
            </tr>
        </Show>
    }
}

#[component]
fn HeaderRow(
    view: View,
    columns: Vec<Column>,
    can_select: bool,
    has_buttons: bool,
) -> impl IntoView {
    let head = move |column: Option<usize>, title: &'static str, class: &'static str| {
        let order = move || {
            let sort = view.sort.get();
            match (sort.column == column, sort.is_descending) {
                (false, _) => "none",
                (true, false) => "ascending",
                (true, true) => "descending",
            }
        };
        let arrow = move || {
            let symbol = match order() {
                "ascending" => Symbol::ArrowUp,
                "descending" => Symbol::ArrowDown,
                _ => return None,
            };
            Some(view! { <Icon symbol /> })
        };
        let press = move |_| view.sort.update(|sort| *sort = sort.toggled(column));
        view! {
            <th scope="col" class=class aria-sort=order>
                <button type="button" class="head" on:click=press>
                    {title}
                    {arrow}
                </button>
            </th>
        }
        .into_any()
    };
    let others = columns.into_iter().enumerate();
    let others = others.map(|(i, column)| head(Some(i), column.title, column.class)).collect_view();
    let all = move || {
        view.selected.with(|names| {
            view.order.with(|order| {
                let mut open = order.iter().filter(|name| view.can_select(name)).peekable();
                open.peek().is_some() && open.all(|name| names.contains(name))
            })
        })
    };
    let is_all_locked = move || view.locked.with(HashSet::len) == view.rows.with(|rows| rows.len());
    let toggle = move |event| {
        let names =
            if event_target_checked(&event) { view.order.get_untracked() } else { Vec::new() };
        view.selected.set(names.into_iter().collect());
    };
    view! {
        <thead>
            <tr>
                {can_select
                    .then(|| {
                        view! {
                            <td class="pick">
                                <input
                                    type="checkbox"
                                    aria-label=tr!("Select all")
                                    prop:checked=all
                                    hidden=is_all_locked
                                    on:change=toggle
                                />
                            </td>
                        }
                    })}
                {head(None, tr!("Name"), "")}
                {others}
                {has_buttons.then(|| view! { <td class="actions"></td> })}
            </tr>
        </thead>
    }
}

#[component]
fn ListRow(
    view: View,
    name: String,
    classes: Arc<[&'static str]>,
    can_select: bool,
    own: Option<RowActions>,
    edit: Option<Callback<(String, String)>>,
) -> impl IntoView {
    let wanted = name.clone();
    let row = Memo::new(move |_| view.rows.with(|rows| list::row(rows, &wanted).cloned()));
    let row_name = name.clone();
    let edit = edit.map(|edit| Callback::new(move |text| edit.run((row_name.clone(), text))));
    // Each cell is redrawn on its own, so that a new rate does not disturb typing in another cell.
    let cells = classes.iter().copied().enumerate().map(|(at, class)| {
        let cell = Memo::new(move |_| row.with(|row| row.as_ref()?.cells.get(at).cloned()));
        move || cell.with(|cell| cell.as_ref().map(|cell| draw(cell, class, edit)))
    });
    let cells = cells.collect_view();
    let note = move || {
        let note = row.with(|row| row.as_ref().map(|row| row.note.clone()));
        note.filter(|note| !note.is_empty())
            .map(|note| view! { <div class="quiet small note">{note}</div> })
    };
    let pick = can_select.then(|| view! { <RowCheckbox view name=name.clone() /> });
    let buttons = own.as_ref().map(|own| (own.buttons)(&name));
    let buttons = buttons.map(|buttons| view! { <td class="actions">{buttons}</td> });
    // The name of a discovered member should break before its address, not within it.
    let label = match name.split_once('@') {
        Some((instance, address)) => {
            view! { {format!("{instance}@")}<wbr />{address.to_owned()} }.into_any()
        }
        None => name.clone().into_any(),
    };
    let link = match own {
        Some(RowActions { open, .. }) => {
            let press = move |_| open.run(name.clone());
            view! {
                <button type="button" class="row-name" on:click=press>
                    {label}
                </button>
            }
            .into_any()
        }
        None if row.with_untracked(|row| row.as_ref().is_some_and(|row| row.path.is_empty())) => {
            view! { <span class="row-name">{label}</span> }.into_any()
        }
        None => {
            let path = row.with_untracked(|row| row.as_ref().map(|row| row.path.clone()));
            view! {
                <A href=path.unwrap_or_default()>
                    <span class="row-name">{label}</span>
                </A>
            }
            .into_any()
        }
    };
    view! {
        <tr>
            {pick}
            <th scope="row">
                {link}
                {note}
            </th>
            {cells}
            {buttons}
        </tr>
    }
}

#[component]
fn RowCheckbox(view: View, name: String) -> impl IntoView {
    let label = say!("Select {name}", name);
    let name = StoredValue::new(name);
    let is_chosen = move || view.selected.with(|names| names.contains(&*name.read_value()));
    let toggle = move |event: leptos::ev::MouseEvent| {
        let name = name.get_value();
        let is_checked = event_target::<HtmlInputElement>(&event).checked();
        let range = view.order.with_untracked(|order| {
            let range = list::range(order, &view.anchor.read_value(), &name);
            range.filter(|_| event.shift_key()).map(<[String]>::to_vec)
        });
        view.anchor.set_value(name.clone());
        view.selected.update(|names| {
            for name in range.unwrap_or_else(|| vec![name]) {
                if is_checked {
                    names.insert(name);
                } else {
                    names.remove(&name);
                }
            }
        });
    };
    view! {
        <td class="pick">
            <input
                type="checkbox"
                aria-label=label
                prop:checked=is_chosen
                hidden=move || !view.can_select(&name.read_value())
                on:click=toggle
            />
        </td>
    }
}

fn draw(cell: &Cell, class: &'static str, edit: Option<Callback<String>>) -> AnyView {
    match cell {
        Cell::Editable(value, label) => {
            let stored = value.to_string();
            let shown = stored.clone();
            let change = move |event: leptos::ev::Event| {
                let input = event_target::<HtmlInputElement>(&event);
                let typed = input.value();
                // The cell shows the new value once it is stored.
                input.set_value(&stored);
                edit.inspect(|edit| edit.run(typed));
            };
            view! {
                <td class=class data-title=label.clone()>
                    <input class="in-place" inputmode="numeric" aria-label=label.clone() prop:value=shown on:change=change />
                </td>
            }
            .into_any()
        }
        Cell::Counts(counts) => {
            view! { <td class=class><HealthBar counts=counts.clone() /></td> }.into_any()
        }
        Cell::Member(condition, reason, monitor) => {
            let is_bad = condition.is_bad();
            let kind = if is_bad { "reason note" } else { "quiet small note" };
            let link = monitor.as_deref().map(monitor_link);
            let reason =
                (!reason.is_empty()).then(|| view! { <p class=kind>{reason.clone()} {link}</p> });
            view! {
                <td class=class>
                    <ConditionBadge condition=*condition />
                    {reason}
                </td>
            }
            .into_any()
        }
        Cell::Link(text, path) => {
            let (text, href) = (text.clone(), path.clone());
            view! { <td class=class><A href>{text}</A></td> }.into_any()
        }
        Cell::Rate(values, text) => view! {
            <td class=class>
                <div class="with-chart">
                    <Sparkline values=values.clone() label=tr!("Requests per second") />
                    <span class="rate">{text.clone()}</span>
                </div>
            </td>
        }
        .into_any(),
        Cell::Number(_, text) | Cell::Text(text) => {
            view! { <td class=class>{text.clone()}</td> }.into_any()
        }
        Cell::State { state, text, reason, .. } => {
            let reason = (!reason.is_empty())
                .then(|| view! { <p class="reason note">{with_code(reason)}</p> });
            view! {
                <td class=class>
                    {state_badge(*state, text)}
                    {reason}
                </td>
            }
            .into_any()
        }
    }
}

/// The badge for a status.
pub(crate) fn state_badge(state: State, text: &str) -> AnyView {
    let (tone, symbol) = match state {
        State::Bad => (Tone::Bad, Symbol::Down),
        State::Good => (Tone::Good, Symbol::Up),
        State::Off => (Tone::Neutral, Symbol::Disabled),
        State::Waiting => (Tone::Neutral, Symbol::Checking),
        State::Warning => (Tone::Warning, Symbol::Partial),
    };
    view! { <Badge tone symbol text /> }.into_any()
}

/// The bar with the bulk actions, shown while any row is selected.
#[component]
fn Selection(view: View, actions: Vec<BulkAction>) -> impl IntoView {
    let count = Memo::new(move |_| view.chosen().len());
    let buttons = move || {
        let button = |action: BulkAction| {
            let press = move || {
                let chosen = untrack(|| view.chosen());
                if !chosen.is_empty() {
                    action.run.run(chosen);
                }
            };
            view! { <Button look=action.look symbol=action.symbol text=action.text press /> }
        };
        actions.iter().copied().map(button).collect_view()
    };
    let title = move || {
        let count = count.get();
        say!("{count} selected", count)
    };
    view! {
        <Show when=move || { count.get() > 0 }>
            <div class="selection" role="region" aria-label=title>
                <strong>{title}</strong>
                {buttons()}
                <span class="spacer"></span>
                <Button
                    look=Look::Quiet
                    text=tr!("Clear selection")
                    press=move || view.selected.set(BTreeSet::new())
                />
            </div>
        </Show>
    }
}
