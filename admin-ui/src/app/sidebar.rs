//! The sidebar. It lists the pages of the current section only. On a phone, it is a bar with a menu of all pages.

use leptos::prelude::*;
use leptos_router::hooks::use_location;

use super::theme::ThemeSwitch;
use crate::components::{Icon, Symbol};
use crate::i18n::tr;
use crate::live::Live;
use crate::navigation::{self, Destination};
use crate::session::Session;

#[component]
pub(super) fn Sidebar() -> impl IntoView {
    let (session, path) = (Session::here(), use_location().pathname);
    let is_menu_open = RwSignal::new(false);
    Effect::new(move |_| {
        path.track();
        is_menu_open.set(false);
    });
    let sections = Memo::new(move |_| navigation::sections(|role| session.may(role)));
    let sections = move || sections.get().into_iter().map(|it| section(it, path)).collect_view();
    view! {
        <nav class="sidebar" class:open=is_menu_open aria-label=tr!("Main")>
            {sections}
            <a href="/account" aria-current=move || (path.get() == "/account").then_some("page")>
                <Icon symbol=Symbol::Account />
                <span>{tr!("My account")}</span>
            </a>
            <ThemeSwitch />
            <button
                type="button"
                class="nav-menu"
                aria-expanded=move || is_menu_open.get().to_string()
                on:click=move |_| is_menu_open.update(|it| *it = !*it)
            >
                <Icon symbol=Symbol::Menu />
                <span>{tr!("Menu")}</span>
            </button>
        </nav>
    }
}

/// A top-level entry and its other pages. Those of unused features are behind **More**.
fn section(pages: Vec<Destination>, path: Memo<String>) -> AnyView {
    let (live, shows_all) = (Live::here(), RwSignal::new(false));
    let pages = StoredValue::new(pages);
    let current =
        Memo::new(move |_| pages.read_value().iter().position(|it| it.contains(&path.read())));
    let is_folded = move |at: usize| {
        at > 0
            && !shows_all.get()
            && current.get() != Some(at)
            && pages.read_value()[at].is_unused(&live.index.read())
    };
    let link = move |at: usize| {
        let Destination { path: href, title, symbol, .. } = pages.read_value()[at].clone();
        let aria_current = move || (current.get() == Some(at)).then_some("page");
        view! {
            <a href=href title=title aria-current=aria_current class:folded=move || is_folded(at)>
                <Icon symbol />
                <span>{title}</span>
            </a>
        }
    };
    let count = pages.read_value().len();
    let more = move || {
        ((1..count).any(is_folded) || shows_all.get()).then_some(())?;
        Some(view! {
            <button
                type="button"
                class="nav-more"
                aria-expanded=shows_all.get().to_string()
                on:click=move |_| shows_all.update(|it| *it = !*it)
            >
                <Icon symbol=if shows_all.get() { Symbol::ArrowUp } else { Symbol::ArrowDown } />
                <span>{if shows_all.get() { tr!("Show fewer") } else { tr!("Show more") }}</span>
            </button>
        })
    };
    view! {
        <div class="nav-section" class:current=move || current.get().is_some()>
            {link(0)}
            <div class="nav-pages">{(1..count).map(link).collect_view()} {more}</div>
        </div>
    }
    .into_any()
}
