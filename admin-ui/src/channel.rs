//! Messaging between the tabs of this browser.

use wasm_bindgen::JsCast;
use wasm_bindgen::closure::Closure;
use web_sys::{BroadcastChannel, MessageEvent};

/// A broadcast channel, shared by all tabs that opened the same name.
pub(crate) struct Channel {
    channel: BroadcastChannel,
    /// Kept alive for as long as the browser may call it.
    _heard: Closure<dyn Fn(MessageEvent)>,
}

impl Channel {
    /// Calls `heard` with each message from another tab. `None` if the browser lacks `BroadcastChannel`.
    pub(crate) fn open(name: &str, heard: impl Fn(&str) + 'static) -> Option<Self> {
        let channel = BroadcastChannel::new(name).ok()?;
        let heard = Closure::new(move |message: MessageEvent| {
            heard(&message.data().as_string().unwrap_or_default());
        });
        channel.set_onmessage(Some(heard.as_ref().unchecked_ref()));
        Some(Self { channel, _heard: heard })
    }

    /// Sends `text` to all other tabs.
    pub(crate) fn say(&self, text: &str) {
        // Fails only for values that cannot be cloned, and strings always can.
        let _ = self.channel.post_message(&text.into());
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.channel.close();
    }
}
