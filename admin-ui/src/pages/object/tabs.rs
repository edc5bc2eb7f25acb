//! The tabs of a resource's page. The selected tab is in the URL, so it can be linked to and Back works.

use ballast_model::Kind;
use leptos::prelude::*;
use leptos_router::hooks::use_query_map;

use super::{document_of, text_of};
use crate::editor::{Editor, settings_tab};
use crate::forms::sections;
use crate::i18n::tr;
use crate::kind;
use crate::pages::changes::resource_history;
use crate::pages::metrics::{resource_metrics, subject_of};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Tab {
    Overview,
    Settings,
    Metrics,
    Autopilot,
    History,
    Yaml,
}

impl Tab {
    const ALL: [Self; 6] =
        [Self::Overview, Self::Settings, Self::Metrics, Self::Autopilot, Self::History, Self::Yaml];

    /// The value of the `tab` query parameter.
    fn key(self) -> Option<&'static str> {
        match self {
            Self::Overview => None,
            Self::Settings => Some("settings"),
            Self::Metrics => Some("metrics"),
            Self::Autopilot => Some("autopilot"),
            Self::History => Some("history"),
            Self::Yaml => Some("yaml"),
        }
    }

    fn title(self) -> &'static str {
        match self {
            Self::Overview => tr!("Summary"),
            Self::Settings => tr!("Settings"),
            Self::Metrics => tr!("Metrics"),
            Self::Autopilot => tr!("Autopilot"),
            Self::History => tr!("History"),
            Self::Yaml => "YAML",
        }
    }
}

/// The tab bar and the selected tab. `children` is the first tab; it stays mounted, so that it keeps its input.
#[component]
pub(crate) fn ObjectTabs(kind: Kind, name: String, children: Children) -> impl IntoView {
    let (path, subject) = (kind::path(kind, &name), subject_of(kind, &name));
    let has_metrics = subject.is_some();
    let (editor, wanted) = (Editor::here(), name.clone());
    let has_sections = !sections::of(kind).is_empty();
    let has_settings = Memo::new(move |_| has_sections && editor.may_change(kind, &wanted));
    let tabs = move || {
        Tab::ALL.into_iter().filter(move |tab| match tab {
            Tab::Settings => has_settings.get(),
            Tab::Metrics => has_metrics,
            Tab::Autopilot => kind == Kind::Pool,
            _ => true,
        })
    };
    let query = use_query_map();
    let selected = Memo::new(move |_| {
        let key = query.with(|query| query.get("tab"));
        tabs().find(|tab| tab.key() == key.as_deref()).unwrap_or(Tab::Overview)
    });
    let link = move |tab: Tab| {
        let href = tab.key().map_or_else(|| path.clone(), |key| format!("{path}?tab={key}"));
        let is_current = move || (selected.get() == tab).then_some("page");
        view! { <a href=href data-noscroll=true aria-current=is_current>{tab.title()}</a> }
    };
    let links = move || tabs().map(&link).collect_view();
    let other = move || {
        let tab = selected.get();
        untrack(|| match tab {
            Tab::Overview => None,
            Tab::Settings => Some(settings_tab(kind, name.clone())),
            Tab::Metrics => subject.clone().map(resource_metrics),
            Tab::Autopilot => Some(crate::pages::autopilot::tab(name.clone())),
            Tab::History => Some(resource_history(kind, &name)),
            Tab::Yaml => Some(text_of(kind, document_of(kind, &name))),
        })
    };
    view! {
        <nav class="page-tabs" aria-label=tr!("Tabs")>{links}</nav>
        <div class="page-tab" hidden=move || selected.get() != Tab::Overview>{children()}</div>
        {other}
    }
}
