//! Ballast's web console: a client of the REST API that runs in the browser.
//!
//! What is shown is computed by pure modules, which know neither the browser nor the network and are tested natively;
//! everything else is drawing and fetching.

#![forbid(unsafe_code)]
#![cfg_attr(
    not(feature = "app"),
    expect(dead_code, reason = "the pure modules alone are built to be tested")
)]
#![cfg_attr(
    feature = "app",
    allow(unreachable_pub, reason = "the component macro makes its props public")
)]

mod accounts;
mod certificate;
mod declared;
mod document;
mod drafts;
mod facts;
mod format;
mod forms;
mod ha;
mod i18n;
mod impact;
mod index;
mod joining;
mod kind;
mod list;
mod manual;
mod map;
mod measured;
mod mesh;
mod navigation;
mod packets;
mod pair;
mod palette;
mod past;
mod pasted;
mod plot;
mod problem_groups;
mod rates;
mod request_search;
mod script;
mod site;
mod snippets;
mod summary;
mod symbol;
mod tab_message;
mod typed;
mod virtual_server;

#[cfg(feature = "app")]
mod app;
#[cfg(feature = "app")]
mod channel;
#[cfg(feature = "app")]
mod components;
#[cfg(feature = "app")]
mod editor;
#[cfg(feature = "app")]
mod live;
#[cfg(feature = "app")]
mod pages;
#[cfg(feature = "app")]
mod parts;
#[cfg(feature = "app")]
mod route;
#[cfg(feature = "app")]
mod session;
#[cfg(feature = "app")]
mod subscribe;
#[cfg(feature = "app")]
mod writing;

fn main() {
    #[cfg(feature = "app")]
    app::start();
}
