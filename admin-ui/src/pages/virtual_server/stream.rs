//! The server-sent event stream of the live tail. It stays open until it is dropped.

use ballast_client::TailEvent;
use gloo_timers::callback::Interval;
use leptos::prelude::Set;
use wasm_bindgen::JsCast;
use wasm_bindgen::closure::Closure;
use web_sys::{EventSource, MessageEvent};

use super::requests::{StreamState, Watch};

/// Interval between updates of the request list, in ms.
const SHOW_EVERY_MS: u32 = 500;

/// An open stream.
pub(super) struct Stream {
    source: EventSource,
    /// Kept alive for as long as `source` may call them.
    _handlers: [Closure<dyn Fn(MessageEvent)>; 3],
    _show: Interval,
}

impl Stream {
    /// Opens the stream and passes its events to `watch`. Returns `None` if the browser rejects the URL.
    pub(super) fn open(url: &str, watch: Watch) -> Option<Self> {
        let source = EventSource::new(url).ok()?;
        let on_told = Closure::new(move |message: MessageEvent| {
            let data = message.data().as_string().unwrap_or_default();
            // Ignore events that can't be parsed: they come from a newer version.
            if let Ok(Some(event)) = TailEvent::read(&message.type_(), &data) {
                watch.take(event);
            }
        });
        for kind in TailEvent::KINDS {
            // Fails only if the event name is not a string.
            let _ = source.add_event_listener_with_callback(kind, on_told.as_ref().unchecked_ref());
        }
        let on_open = Closure::new(move |_: MessageEvent| watch.link.set(StreamState::Open));
        source.set_onopen(Some(on_open.as_ref().unchecked_ref()));
        let own = source.clone();
        let on_error = Closure::new(move |_: MessageEvent| {
            // The browser reconnects automatically after a dropped connection, but not after a rejected request.
            let is_refused = own.ready_state() == EventSource::CLOSED;
            watch.link.set(if is_refused { StreamState::Refused } else { StreamState::Opening });
        });
        source.set_onerror(Some(on_error.as_ref().unchecked_ref()));
        let show = Interval::new(SHOW_EVERY_MS, move || watch.show_newer());
        Some(Self { source, _handlers: [on_told, on_open, on_error], _show: show })
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.source.close();
    }
}
