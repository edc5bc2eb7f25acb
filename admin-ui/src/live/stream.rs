//! The server-sent event stream. `EventSource` reconnects automatically if the connection drops, but gives up after an
//! error response. In that case, this module creates a new one.

use std::cell::RefCell;
use std::rc::Rc;

use gloo_timers::callback::Timeout;
use leptos::prelude::*;
use wasm_bindgen::JsCast;
use wasm_bindgen::closure::Closure;
use web_sys::{EventSource, MessageEvent};

use super::Live;

/// Initial delay before reconnecting, in ms. It doubles after each attempt, up to [`RECONNECT_MAX_MS`].
const RECONNECT_MIN_MS: u32 = 500;
/// Maximum delay before reconnecting, in ms.
const RECONNECT_MAX_MS: u32 = 10_000;
/// The event types, as the stream names them.
const KINDS: [&str; 5] = ["config", "ha", "health", "lagged", "leader"];

/// The event stream, which stays open until it is dropped.
pub(super) struct Stream(Rc<RefCell<State>>);

struct State {
    live: Live,
    source: Option<EventSource>,
    retry: Option<Timeout>,
    wait_ms: u32,
    /// Kept alive for as long as the source may call them.
    handlers: Vec<Closure<dyn Fn(MessageEvent)>>,
}

impl Stream {
    pub(super) fn open(live: Live) -> Self {
        let wait_ms = RECONNECT_MIN_MS;
        let state = State { live, source: None, retry: None, wait_ms, handlers: Vec::new() };
        let state = Rc::new(RefCell::new(state));
        connect(&state);
        Self(state)
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let mut state = self.0.borrow_mut();
        state.retry = None;
        if let Some(source) = state.source.take() {
            source.close();
        }
        state.live.stream_open.try_set(false);
    }
}

fn connect(state: &Rc<RefCell<State>>) {
    let live = state.borrow().live;
    let url = live.session.client().events_url(&[]);
    let Ok(source) = EventSource::new(&url) else { return retry_later(state) };
    let on_event = Closure::new(move |message: MessageEvent| {
        live.take(&message.data().as_string().unwrap_or_default());
    });
    for kind in KINDS {
        // Fails only if the event type is not a string.
        let _ = source.add_event_listener_with_callback(kind, on_event.as_ref().unchecked_ref());
    }
    let this = Rc::downgrade(state);
    let on_open = Closure::new(move |_: MessageEvent| {
        if let Some(state) = this.upgrade() {
            state.borrow_mut().wait_ms = RECONNECT_MIN_MS;
        }
        live.stream_open.try_set(true);
        live.read_timeline_again();
        live.refresh();
    });
    source.set_onopen(Some(on_open.as_ref().unchecked_ref()));
    let this = Rc::downgrade(state);
    let on_error = Closure::new(move |_: MessageEvent| {
        live.stream_open.try_set(false);
        let Some(state) = this.upgrade() else { return };
        let has_given_up = state
            .borrow()
            .source
            .as_ref()
            .is_some_and(|source| source.ready_state() == EventSource::CLOSED);
        if has_given_up {
            retry_later(&state);
        }
    });
    source.set_onerror(Some(on_error.as_ref().unchecked_ref()));
    let mut state = state.borrow_mut();
    state.handlers = vec![on_event, on_open, on_error];
    state.source = Some(source);
}

fn retry_later(state: &Rc<RefCell<State>>) {
    let this = Rc::downgrade(state);
    let mut state = state.borrow_mut();
    let again = move || {
        if let Some(state) = this.upgrade() {
            connect(&state);
        }
    };
    state.retry = Some(Timeout::new(state.wait_ms, again));
    state.wait_ms = (state.wait_ms * 2).min(RECONNECT_MAX_MS);
}
