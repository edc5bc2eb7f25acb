//! The command palette (Ctrl-K): type a few letters and press Enter to open any page or resource.
//!
//! The focus stays in the input. Screen readers get the selected entry from `aria-activedescendant`.

use ballast_model::{Kind, Role};
use leptos::ev::{KeyboardEvent, MouseEvent};
use leptos::html;
use leptos::prelude::*;
use leptos_router::hooks::{use_location, use_navigate};
use web_sys::{Element, ScrollIntoViewOptions, ScrollLogicalPosition};

use super::objects::named;
use crate::components::{Icon, Symbol, fresh_id, show_while, symbol_of};
use crate::editor::Editor;
use crate::i18n::{say, tr};
use crate::index::reference;
use crate::kind;
use crate::live::Live;
use crate::navigation;
use crate::palette::{self, Entry, PaletteTarget, SHOWN_MAX_COUNT, SearchResult};
use crate::parts::{Deferred, LazyView, Tool};
use crate::session::Session;
use crate::site::{hosts, listing};

/// Number of recently visited resources to remember.
const RECENT_MAX_COUNT: usize = 6;

/// The state that the app shell keeps while the palette is closed. Cheap to copy.
#[derive(Clone, Copy)]
pub(crate) struct PaletteState {
    is_open: RwSignal<bool>,
    recent: RwSignal<Vec<PaletteTarget>>,
}

/// The query and its results. Cheap to copy.
#[derive(Clone, Copy)]
struct Search {
    editor: Editor,
    is_open: RwSignal<bool>,
    typed: RwSignal<String>,
    /// The results that are shown, and the total number of matches.
    found: Memo<(Vec<SearchResult>, usize)>,
    /// The index of the entry that Enter opens.
    chosen: RwSignal<usize>,
}

/// The search button in the app shell, and the dialog that the button and Ctrl-K open.
#[component]
pub(crate) fn Palette() -> impl IntoView {
    let opener = PaletteState { is_open: RwSignal::new(false), recent: recent() };
    let listening = window_event_listener(leptos::ev::keydown, move |event| {
        let is_wanted = (event.ctrl_key() || event.meta_key())
            && !event.alt_key()
            && !event.shift_key()
            && event.key().eq_ignore_ascii_case("k");
        if is_wanted {
            // Browsers bind Ctrl-K to web search.
            event.prevent_default();
            opener.toggle();
        }
    });
    on_cleanup(move || listening.remove());
    view! {
        <button
            type="button"
            class="button search-all"
            aria-keyshortcuts="Control+K"
            title=tr!("Search everything (Ctrl-K)")
            on:click=move |_| opener.toggle()
        >
            <Icon symbol=Symbol::Search />
            // The accessible name starts with the visible text, so that speech input finds the button (WCAG 2.5.3).
            <span>
                {tr!("Search")}
                <span class="visually-hidden">{tr!(" everything")}</span>
            </span>
            <kbd>"Ctrl K"</kbd>
        </button>
        <PaletteDialog opener />
    }
}

impl PaletteState {
    /// Opens or closes the palette. It does not open while another dialog is open.
    fn toggle(self) {
        let other = document().query_selector("dialog[open]").ok().flatten();
        self.is_open.update(|is_open| *is_open = !*is_open && other.is_none());
    }
}

impl Search {
    /// Starts an empty search. The entries exist only while the palette is open, as there may be 100,000 members.
    fn new(opener: PaletteState) -> Self {
        let PaletteState { is_open, recent } = opener;
        let (live, editor, session) = (Live::here(), Editor::here(), Session::here());
        let typed = RwSignal::new(String::new());
        let hosts = hosts::watch();
        let entries = Memo::new(move |_| {
            let is_possible = |kind: &Kind| kind::can_be_created(*kind) && editor.may_write(*kind);
            let can_make: Vec<Kind> = Kind::ALL.iter().copied().filter(is_possible).collect();
            let pages = pages(session, editor.may_write(Kind::VirtualServer));
            live.declared.with(|declared| {
                let declared = declared.as_ref();
                let mut entries = palette::entries(&live.index.read(), declared, pages, &can_make);
                if let Some(declared) = declared {
                    palette::add_sites(&mut entries, &listing::sites(declared, &hosts.read()));
                }
                entries
            })
        });
        let found = Memo::new(move |_| {
            entries.with(|entries| {
                let typed = typed.get();
                if typed.trim().is_empty() {
                    let offered = live.status.with(|status| {
                        recent.with(|recent| palette::offered(entries, status.as_ref(), recent))
                    });
                    let count = offered.len();
                    return (offered, count);
                }
                let (mut shown, count) = palette::find(entries, &typed);
                shown.extend(
                    live.declared.read().as_ref().and_then(|it| palette::server_lookup(&typed, it)),
                );
                let lookup = palette::request_lookup(&typed).filter(|_| count == 0);
                shown.extend(lookup.filter(|_| session.may(Role::Operator)));
                let count = count.max(shown.len());
                (shown, count)
            })
        });
        Self { editor, is_open, typed, found, chosen: RwSignal::new(0) }
    }

    fn count(self) -> usize {
        self.found.with_untracked(|(shown, _)| shown.len())
    }

    /// Moves the selection by `step` entries, wrapping around at either end.
    fn step(self, step: isize) {
        let count = isize::try_from(self.count()).unwrap_or(isize::MAX);
        if count > 0 {
            let chosen = isize::try_from(self.chosen.get_untracked()).unwrap_or_default();
            let next = (chosen + step).rem_euclid(count);
            self.chosen.set(usize::try_from(next).unwrap_or_default());
        }
    }
}

/// The recently visited resources, most recent first.
fn recent() -> RwSignal<Vec<PaletteTarget>> {
    let (here, recent) = (use_location().pathname, RwSignal::new(Vec::<PaletteTarget>::new()));
    Effect::new(move |_| {
        let path = here.get();
        let Some((plural, name)) = path.trim_start_matches('/').split_once('/') else { return };
        let Some(kind) = named(plural) else { return };
        let goal = PaletteTarget::Resource(reference(kind, name));
        recent.update(|recent| {
            recent.retain(|known| *known != goal);
            recent.insert(0, goal);
            recent.truncate(RECENT_MAX_COUNT);
        });
    });
    recent
}

/// The pages that are available to the user, and the features in the manual.
fn pages(session: Session, can_make_sites: bool) -> Vec<Entry> {
    let all = navigation::sections(|role| session.may(role)).into_iter().flatten();
    let mut pages: Vec<_> = all.map(|page| Entry::page(&page.path, page.title)).collect();
    pages.push(Entry::page("/account", tr!("My account")));
    pages.extend(palette::features());
    if can_make_sites {
        pages.push(Entry::page("/new-site", tr!("New site")));
        pages.push(Entry::page("/import", tr!("Import")));
    }
    pages
}

#[component]
fn PaletteDialog(opener: PaletteState) -> impl IntoView {
    let node = NodeRef::<html::Dialog>::new();
    show_while(node, opener.is_open.into());
    // A click on the backdrop has the dialog itself as its target.
    let pressed = move |event: MouseEvent| {
        if event.target() == event.current_target() {
            opener.is_open.set(false);
        }
    };
    view! {
        <dialog
            node_ref=node
            class="dialog palette"
            aria-label=tr!("Search everything")
            on:close=move |_| opener.is_open.set(false)
            on:click=pressed
        >
            <Show when=move || opener.is_open.get()>
                <Deferred piece=LazyView::Tool(Tool::PaletteSearch(opener)) />
            </Show>
        </dialog>
    }
}

/// The search input and its results.
#[component]
pub(crate) fn PaletteSearch(opener: PaletteState) -> impl IntoView {
    let search = Search::new(opener);
    let list = StoredValue::new(fresh_id());
    let id_of = move |place: usize| format!("{}-{place}", *list.read_value());
    let navigate = StoredValue::new_local(use_navigate());
    let open = move |place: usize, is_edited: bool| {
        let goal = search.found.with_untracked(|(shown, _)| Some(shown.get(place)?.goal.clone()));
        let Some(goal) = goal else { return };
        match (&goal, goal.path()) {
            (PaletteTarget::New(kind), _) => search.editor.create(*kind),
            (PaletteTarget::Resource(it), _)
                if is_edited && untrack(|| search.editor.may_change(it.kind, &it.name)) =>
            {
                search.editor.edit(it.kind, &it.name);
            }
            (PaletteTarget::Manual(_), Some(url)) => {
                // Fails only if the browser blocks new tabs, which it reports itself.
                let _ = window().open_with_url_and_target(&url, "_blank");
            }
            (_, Some(path)) => {
                navigate.with_value(|navigate| navigate(&path, Default::default()));
            }
            (_, None) => {}
        }
        search.is_open.set(false);
    };
    let key = move |event: KeyboardEvent| {
        // An input method editor (IME) needs these keys during composition.
        if event.is_composing() {
            return;
        }
        match event.key().as_str() {
            "ArrowDown" => search.step(1),
            "ArrowUp" => search.step(-1),
            "Enter" => open(search.chosen.get_untracked(), event.shift_key()),
            _ => return,
        }
        event.prevent_default();
    };
    // Select the best match whenever the query changes.
    Effect::new(move |_| {
        search.typed.track();
        search.chosen.set(0);
    });
    Effect::new(move |_| {
        let id = id_of(search.chosen.get());
        request_animation_frame(move || {
            if let Some(entry) = document().get_element_by_id(&id) {
                reveal(&entry);
            }
        });
    });
    let active = move || {
        let is_any = search.found.with(|(shown, _)| !shown.is_empty());
        is_any.then(|| id_of(search.chosen.get()))
    };
    let entries = move || {
        search.found.with(|(shown, _)| {
            let line = |(place, shown): (usize, &SearchResult)| {
                let press = move |event: MouseEvent| open(place, event.shift_key());
                entry(search, place, shown, id_of(place), press)
            };
            shown.iter().enumerate().map(line).collect_view()
        })
    };
    let input = NodeRef::<html::Input>::new();
    Effect::new(move |_| {
        if let Some(input) = input.get() {
            // Fails only for elements that can't be focused, and an input can be.
            let _ = input.focus();
        }
    });
    view! {
        <div class="palette-search">
            <Icon symbol=Symbol::Search />
            <input
                node_ref=input
                type="text"
                role="combobox"
                aria-expanded="true"
                aria-autocomplete="list"
                aria-controls=list.get_value()
                aria-activedescendant=active
                aria-label=tr!("Search everything")
                placeholder=tr!("Search by name, domain, address, label or task")
                autocomplete="off"
                autocapitalize="off"
                spellcheck="false"
                bind:value=search.typed
                on:keydown=key
            />
        </div>
        <ul id=list.get_value() role="listbox" aria-label=tr!("Search results") class="palette-list">
            {entries}
        </ul>
        <p class="palette-foot quiet small">
            <span role="status">{move || status_text(search)}</span>
            <span class="palette-keys">{tr!("↑ ↓ select · Enter open · Shift-Enter edit · Esc close")}</span>
        </p>
    }
}

/// The status line with the number of results.
fn status_text(search: Search) -> String {
    let count = search.found.with(|(_, count)| *count);
    let more = count.saturating_sub(SHOWN_MAX_COUNT);
    match (count, more) {
        (0, _) => tr!("No results").to_owned(),
        (_, 0) => say!("{count} found", count),
        _ => say!("{more} more. Keep typing to narrow the results", more),
    }
}

fn entry(
    search: Search,
    place: usize,
    shown: &SearchResult,
    id: String,
    press: impl FnMut(MouseEvent) + 'static,
) -> AnyView {
    let SearchResult { goal, title, note, is_wrong } = shown.clone();
    let symbol = match &goal {
        _ if is_wrong => Symbol::Warning,
        PaletteTarget::Manual(_) => Symbol::Help,
        PaletteTarget::New(_) => Symbol::Add,
        PaletteTarget::Page(_) => Symbol::Move,
        PaletteTarget::Resource(resource) => symbol_of(resource.kind),
        PaletteTarget::Site(_) => Symbol::Language,
    };
    let is_chosen = move || search.chosen.get() == place;
    view! {
        <li
            id=id
            role="option"
            class:bad=is_wrong
            aria-selected=move || if is_chosen() { "true" } else { "false" }
            on:click=press
        >
            <Icon symbol />
            <span class="palette-title">{title}</span>
            <span class="palette-note quiet small">{note}</span>
            <span class="palette-what quiet small">{goal.what()}</span>
        </li>
    }
    .into_any()
}

/// Scrolls an entry into view by the shortest distance.
fn reveal(entry: &Element) {
    let options = ScrollIntoViewOptions::new();
    options.set_block(ScrollLogicalPosition::Nearest);
    entry.scroll_into_view_with_scroll_into_view_options(&options);
}
