//! The selectors for the subject, time range and node. Each choice is a link.

use ballast_model::{Kind, NodeRole};
use leptos::prelude::*;

use crate::components::{Frame, Icon, Symbol, fresh_id};
use crate::format;
use crate::i18n::tr;
use crate::kind;
use crate::live::Live;
use crate::measured::parts::{Part, parts, settled};
use crate::measured::view::{LENGTHS_MS, Period, View};
use crate::rates::Subject;

/// Maximum number of names suggested at once.
const PROPOSED_MAX_COUNT: usize = 50;

/// A change to one aspect of the current view.
#[derive(Clone)]
enum ViewChange {
    At(Period),
    Of(Subject),
    On(Option<String>),
}

impl ViewChange {
    fn apply(&self, view: &View) -> View {
        match self {
            Self::At(period) => view.at(*period),
            Self::Of(of) => view.of(of.clone()),
            Self::On(node) => view.on(node.clone()),
        }
    }
}

/// Computes another time range from the current range, the pinned time and the current time.
type Step = fn(Period, Option<u64>, u64) -> Option<Period>;

/// Renders the selectors.
pub(super) fn draw(frame: Frame, view: Memo<View>) -> AnyView {
    let lengths = LENGTHS_MS.into_iter().map(|length_ms| {
        let text = format::span(length_ms);
        choice(view, ViewChange::At(Period::Last(length_ms)), text, false)
    });
    let lengths = lengths.collect_view();
    view! {
        <div class="choices-bar">
            <nav class="tabs" aria-label=tr!("Time range")>
                {lengths}
                <span class="choices-gap"></span>
                {moves(frame, view)}
            </nav>
            <nav class="tabs" aria-label=tr!("Show")>
                {links_to_parts(view)}
                {finder(frame, view)}
            </nav>
            {move || nodes(view)}
        </div>
    }
    .into_any()
}

/// A link to the view that results from `turn`. It is marked as current if that is the view being shown.
fn choice(view: Memo<View>, turn: ViewChange, text: String, is_bad: bool) -> AnyView {
    let other = Memo::new(move |_| view.with(|view| turn.apply(view)));
    let is_chosen = move || view.with(|view| other.with(|other| other == view)).then_some("true");
    view! {
        <a
            class="tab"
            class:bad=is_bad
            href=move || other.with(View::path)
            data-noscroll=true
            aria-current=is_chosen
        >
            {is_bad
                .then(|| {
                    view! {
                        <Icon symbol=Symbol::Warning />
                        <span class="visually-hidden">{tr!("unhealthy")} " "</span>
                    }
                })}
            {text}
        </a>
    }
    .into_any()
}

/// The links that pan and zoom. They stay in place and keep the focus, so the user can press the same key again.
fn moves(frame: Frame, view: Memo<View>) -> AnyView {
    let now_ms = Live::here().now_ms;
    let moves: [(&str, Step); 4] = [
        (tr!("Earlier"), |period, _, now_ms| period.earlier(now_ms)),
        (tr!("Later"), |period, _, now_ms| period.later(now_ms)),
        (tr!("Zoom in"), Period::closer),
        (tr!("Zoom out"), |period, _, now_ms| period.wider(now_ms)),
    ];
    let link = |(text, step): (&'static str, Step)| {
        let path = Memo::new(move |_| {
            let pinned = frame.pinned.get();
            view.with(|view| {
                let period = step(view.period, pinned, now_ms.get_untracked())?;
                Some(view.at(period).path())
            })
        });
        let is_over = move || path.with(Option::is_none).then_some("true");
        view! {
            <a
                class="tab"
                role="link"
                href=move || path.get()
                data-noscroll=true
                aria-disabled=is_over
            >
                {text}
            </a>
        }
    };
    moves.map(link).into_iter().collect_view().into_any()
}

/// Links to the parts of the current subject, to a member's pool, and to all virtual servers.
fn links_to_parts(view: Memo<View>) -> AnyView {
    let live = Live::here();
    let found = Memo::new(move |before: Option<&(Subject, Vec<Part>)>| {
        let of = view.with(|view| view.of.clone());
        let now = live.index.with(|index| {
            live.status
                .with(|status| live.meter.with(|meter| parts(&of, index, status.as_ref(), meter)))
        });
        let before = before.filter(|(known, _)| *known == of).map(|(_, parts)| parts.as_slice());
        (of, settled(before, now))
    });
    let link = move |part: Part| {
        let text = match part.of {
            Subject::Pool(_) => kind::title(Kind::Pool, &part.name),
            _ => part.name,
        };
        choice(view, ViewChange::Of(part.of), text, part.is_bad)
    };
    let way_back = move || {
        let up = view.with(|view| match &view.of {
            Subject::Member { pool, .. } => {
                Some((Subject::Pool(pool.clone()), kind::title(Kind::Pool, pool)))
            }
            _ => None,
        });
        up.map(|(of, text)| choice(view, ViewChange::Of(of), text, false))
    };
    view! {
        {choice(view, ViewChange::Of(Subject::All), tr!("All virtual servers").to_owned(), false)}
        {way_back}
        {move || found.get().1.into_iter().map(link).collect_view()}
    }
    .into_any()
}

/// A search box that selects any virtual server or pool by name.
fn finder(frame: Frame, view: Memo<View>) -> AnyView {
    let live = Live::here();
    let typed = RwSignal::new(String::new());
    let list = fresh_id();
    // All candidates, each with the title under which it is suggested.
    let all = Memo::new(move |_| {
        live.index.with(|index| {
            let named = |kind: Kind| {
                let names = index.names(kind).into_iter();
                names.map(move |name| (kind::title(kind, &name), kind, name))
            };
            named(Kind::VirtualServer).chain(named(Kind::Pool)).collect::<Vec<_>>()
        })
    });
    let fitting = Memo::new(move |_| {
        let typed = typed.get().trim().to_lowercase();
        let fits = |title: &str| !typed.is_empty() && title.to_lowercase().contains(&typed);
        all.with(|all| {
            let fitting = all.iter().filter(|(title, ..)| fits(title)).take(PROPOSED_MAX_COUNT);
            fitting.cloned().collect::<Vec<_>>()
        })
    });
    let option = |(title, ..): (String, Kind, String)| view! { <option value=title></option> };
    let options = move || fitting.get().into_iter().map(option).collect_view();
    let go = move |kind: Kind, name: String| {
        typed.set(String::new());
        let of = match kind {
            Kind::Pool => Subject::Pool(name),
            _ => Subject::VirtualServer(name),
        };
        frame.show(&view.with_untracked(|view| view.of(of)));
    };
    let write = move |event: leptos::ev::Event| {
        typed.set(event_target_value(&event));
        // Selecting a suggestion fires no dedicated event, so detect it by an exact match.
        let taken = typed.with_untracked(|typed| {
            fitting.with_untracked(|all| all.iter().find(|(title, ..)| title == typed).cloned())
        });
        if let Some((_, kind, name)) = taken {
            go(kind, name);
        }
    };
    let enter = move |event: leptos::ev::SubmitEvent| {
        event.prevent_default();
        let found = fitting.with_untracked(|fitting| {
            let named = typed.with_untracked(|typed| {
                fitting.iter().find(|(_, _, name)| name == typed.trim()).cloned()
            });
            named.or_else(|| fitting.first().cloned())
        });
        if let Some((_, kind, name)) = found {
            go(kind, name);
        }
    };
    view! {
        <form class="choices-finder" role="search" on:submit=enter>
            <input
                type="search"
                aria-label=tr!("Search by name")
                placeholder=tr!("Search by name")
                autocomplete="off"
                spellcheck="false"
                list=list.clone()
                prop:value=move || typed.get()
                on:input=write
            />
            <datalist id=list>{options}</datalist>
        </form>
    }
    .into_any()
}

/// The node selector. Shown only if there are several traffic nodes.
fn nodes(view: Memo<View>) -> Option<AnyView> {
    let names = Live::here().declared.with(|declared| {
        let nodes = declared.iter().flat_map(|declared| &declared.nodes);
        let nodes = nodes.filter(|node| node.spec.role == NodeRole::Traffic);
        nodes.map(|node| node.name.clone()).collect::<Vec<_>>()
    });
    (names.len() > 1).then(|| {
        let all = choice(view, ViewChange::On(None), tr!("all nodes").to_owned(), false);
        let link = |name: String| choice(view, ViewChange::On(Some(name.clone())), name, false);
        view! {
            <nav class="tabs" aria-label=tr!("Node")>
                {all}
                {names.into_iter().map(link).collect_view()}
            </nav>
        }
        .into_any()
    })
}
