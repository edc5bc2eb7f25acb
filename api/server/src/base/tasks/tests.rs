use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use tracing::subscriber::DefaultGuard;

use super::*;

/// What is logged on this thread.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Write for Log {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(text)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Log {
    fn start() -> (Self, DefaultGuard) {
        let log = Self::default();
        let writer = log.clone();
        let subscriber =
            tracing_subscriber::fmt().with_ansi(false).with_writer(move || writer.clone()).finish();
        (log, tracing::subscriber::set_default(subscriber))
    }

    fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }

    async fn until_it_says(&self, text: &str) {
        while !self.text().contains(text) {
            tokio::task::yield_now().await;
        }
    }
}

#[tokio::test]
async fn a_task_that_panics_is_told_at_once_and_the_others_go_on() {
    let (log, _guard) = Log::start();
    let mut group = TaskGroup::default();
    let (others, mut working) = tokio::sync::mpsc::channel(1);
    group.spawn("work", |stop| async move {
        while stop.run_until_cancelled(others.send(())).await.is_some() {}
    });
    group.spawn("trouble", |_| async { panic!("as the test wants") });
    log.until_it_says("background task \"trouble\" panicked").await;
    for _ in 0..3 {
        working.recv().await.expect("it goes on");
    }
    group.stop().await;
    assert!(!log.text().contains("background task \"work\""), "{}", log.text());
}

#[tokio::test]
async fn a_task_that_should_go_on_and_ends_is_told() {
    let (log, _guard) = Log::start();
    let mut group = TaskGroup::default();
    group.spawn_finite("an errand", |_| async {});
    group.spawn("work", |_| async {});
    log.until_it_says("background task \"work\" exited unexpectedly").await;
    group.stop().await;
    assert!(!log.text().contains("errand"), "{}", log.text());
}

#[tokio::test]
async fn no_task_is_left_once_the_group_has_stopped() {
    let mut group = TaskGroup::default();
    let held = Arc::new(());
    for _ in 0..3 {
        let held = Arc::clone(&held);
        group.spawn("work", |stop| async move {
            stop.cancelled().await;
            tokio::task::yield_now().await;
            drop(held);
        });
    }
    group.stop().await;
    assert_eq!(Arc::strong_count(&held), 1);
}
