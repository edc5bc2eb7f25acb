//! Elects the one browser tab that connects to the cluster. It holds a Web Lock and relays updates to the other tabs.
//!
//! Browsers limit the connections to each server, so one stream per tab would keep further tabs from loading. Only
//! visible tabs request the lock, because browsers throttle background tabs.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use leptos::prelude::*;
use wasm_bindgen::closure::Closure;
use wasm_bindgen::{JsCast, JsValue};
use web_sys::js_sys::{Function, Promise, Reflect};

use super::Live;
use super::stream::Stream;
use crate::channel::Channel;
use crate::tab_message::TabMessage;

/// The name of the lock, and of the channel that its holder broadcasts on.
const NAME: &str = "ballast-live";

/// This tab's part in the election.
pub(super) struct TabElection {
    state: Rc<State>,
    channel: Option<Channel>,
}

struct State {
    live: Live,
    /// Open while this tab is the leader.
    stream: RefCell<Option<Stream>>,
    /// Releases the lock.
    release: RefCell<Option<Function>>,
    /// Whether the lock has been requested and not released since.
    is_requested: Cell<bool>,
    /// The callback for when this tab acquires the lock. The browser keeps it alive for as long as it may call it.
    granted: JsValue,
}

impl TabElection {
    /// Joins the election.
    pub(super) fn new(live: Live) -> Self {
        let state = Rc::new_cyclic(|this| State {
            live,
            stream: RefCell::default(),
            release: RefCell::default(),
            is_requested: Cell::default(),
            granted: granted(this.clone()),
        });
        let channel = Channel::open(NAME, move |text| live.hear(text));
        if let Some(channel) = &channel {
            channel.say(&TabMessage::Hello.text());
        }
        let election = Self { state, channel };
        election.want(!document().hidden());
        election
    }

    /// Whether this tab is the leader.
    pub(super) fn is_leader(&self) -> bool {
        self.state.stream.borrow().is_some()
    }

    /// Broadcasts a message to the other tabs, if this tab is the leader.
    pub(super) fn tell(&self, note: TabMessage<'_>) {
        if let Some(channel) = self.channel.as_ref().filter(|_| self.is_leader()) {
            channel.say(&note.text());
        }
    }

    /// Requests the lock, or releases it if `is_wanted` is false.
    pub(super) fn want(&self, is_wanted: bool) {
        if !is_wanted {
            self.state.end();
        } else if !self.state.is_requested.replace(true) {
            self.state.ask();
        }
    }
}

impl Drop for TabElection {
    fn drop(&mut self) {
        self.state.end();
    }
}

impl State {
    fn ask(&self) {
        // The returned promise resolves when the lock is released, so it is not awaited.
        let asked = locks().map(|(locks, request)| {
            request.call2(&locks, &JsValue::from(NAME), &self.granted).is_ok()
        });
        if asked != Some(true) {
            // Without Web Locks, every tab opens its own connection.
            self.begin(None);
        }
    }

    fn begin(&self, release: Option<Function>) {
        self.release.replace(release);
        self.stream.replace(Some(Stream::open(self.live)));
    }

    fn end(&self) {
        if self.stream.take().is_none() {
            return;
        }
        self.is_requested.set(false);
        if let Some(release) = self.release.take() {
            release_lock(&release);
        }
    }
}

/// The callback that makes this tab the leader. The lock is held until the promise that it returns is resolved.
fn granted(state: Weak<State>) -> JsValue {
    let begin = move |_lock: JsValue| {
        Promise::new(&mut |release, _| match state.upgrade() {
            // The tab may have been hidden while it waited for the lock.
            Some(state) if document().hidden() => {
                state.is_requested.set(false);
                release_lock(&release);
            }
            Some(state) => state.begin(Some(release)),
            None => release_lock(&release),
        })
    };
    Closure::<dyn Fn(JsValue) -> Promise>::new(begin).into_js_value()
}

fn release_lock(release: &Function) {
    // A promise's resolve function never throws.
    let _ = release.call0(&JsValue::UNDEFINED);
}

/// `navigator.locks` and its `request` method. `None` in browsers without Web Locks.
fn locks() -> Option<(JsValue, Function)> {
    let navigator = window().navigator();
    let locks = Reflect::get(&navigator, &"locks".into()).ok().filter(JsValue::is_object)?;
    let request = Reflect::get(&locks, &"request".into()).ok()?.dyn_into().ok()?;
    Some((locks, request))
}
