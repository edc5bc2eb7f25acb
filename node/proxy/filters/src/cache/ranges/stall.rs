//! Ends a range response whose member has stopped sending, early enough for its clients to continue at another member.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use ballast_http::{Body, BodyError, BodyEvent, BodySource};
use tokio::time::{Sleep, sleep};

pub(super) fn limit(body: Body, timeout: Duration) -> Body {
    let length = body.length();
    Body::new(Limited { body, timeout, timer: None }, length)
}

struct Limited {
    body: Body,
    timeout: Duration,
    /// It runs only while data is awaited, so a slow client does not count.
    timer: Option<Pin<Box<Sleep>>>,
}

impl BodySource for Limited {
    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        let polled = self.body.poll_event(cx);
        if polled.is_ready() {
            self.timer = None;
            return polled;
        }
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep(self.timeout)));
        timer.as_mut().poll(cx).map(|()| Err(BodyError::Incomplete))
    }
}
