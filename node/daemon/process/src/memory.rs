//! The allocator, and the task that returns unused memory to the kernel.
//!
//! The allocator releases freed memory only during later calls. A process that becomes idle would therefore keep the
//! memory of its last burst of work, such as 19 MiB for each password hash.
#![expect(unsafe_code, reason = "mi_collect and madvise have no safe wrappers")]

mod startup_pages;

use std::cell::Cell;
use std::time::Duration;

pub use mimalloc::MiMalloc as Allocator;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

/// The first interval covers the end of startup: connecting to the cluster and applying its configuration.
const INTERVAL: Duration = Duration::from_secs(10);

// SAFETY: this is the signature in mimalloc.h, and any thread may call the function at any time.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// Runs until it is dropped. Start it when the process begins to serve.
pub async fn release_unused() {
    let mut ticks = interval_at(Instant::now() + INTERVAL, INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks.tick().await;
    startup_pages::release();
    loop {
        release_freed();
        ticks.tick().await;
    }
}

/// Call it when a thread that builds large structures is about to wait. What other threads free stays with the thread that
/// allocated it, out of reach of [`release_unused`], until that thread collects it.
pub fn collect_on_this_thread() {
    thread_local! {
        static LAST: Cell<Instant> = Cell::new(Instant::now());
    }
    if LAST.get().elapsed() >= INTERVAL / 2 {
        LAST.set(Instant::now());
        mi_collect(false);
    }
}

fn release_freed() {
    mi_collect(true);
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    #[global_allocator]
    static ALLOCATOR: Allocator = Allocator;

    pub(super) fn resident_kib() -> usize {
        let text = std::fs::read_to_string("/proc/self/smaps_rollup").unwrap();
        let mut words = text.split_whitespace().skip_while(|it| *it != "Rss:");
        words.nth(1).unwrap().parse().unwrap()
    }

    #[test]
    fn memory_that_another_thread_freed_is_released() {
        let burst = || {
            let _memory = black_box(vec![7_u8; 19 << 20]);
            resident_kib()
        };
        let peak = std::thread::spawn(burst).join().unwrap();
        release_freed();
        assert!(resident_kib() + 12 * 1024 < peak);
    }
}
