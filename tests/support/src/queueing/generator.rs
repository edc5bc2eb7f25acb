//! Sends requests at Poisson times, whether or not earlier ones have finished.
//!
//! Invariant: latency counts from when a request was due, so a generator that falls behind cannot hide a queue.

use std::io::{self, BufReader};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::{read_message, send, sleep_until};

/// Requests beyond this many in flight count as failed.
const CLIENT_MAX_COUNT: usize = 1_000;
const TIMEOUT: Duration = Duration::from_secs(30);
/// It stops by itself after this long.
const RUN_MAX: Duration = Duration::from_secs(3_600);

/// A running load. Dropping it stops the load.
#[derive(Debug)]
pub struct Generator {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    rate_per_s: Mutex<f64>,
    results: Mutex<Results>,
    idle: Mutex<Vec<SyncSender<(Instant, Client)>>>,
    is_stopped: AtomicBool,
}

/// The handle with which a client thread declares itself idle.
#[derive(Debug)]
struct Client(SyncSender<(Instant, Client)>);

/// The requests that ended in some period.
#[derive(Clone, Debug, Default)]
pub struct Results {
    times_ms: Vec<f64>,
    failure_count: usize,
}

impl Results {
    /// Successful and failed requests.
    pub fn count(&self) -> usize {
        self.times_ms.len() + self.failure_count
    }

    /// A percentile of the successful requests' latency, in ms.
    pub fn percentile_ms(&self, percentile: f64) -> f64 {
        let at =
            (self.times_ms.len().saturating_sub(1) as f64 * percentile / 100.0).round() as usize;
        self.times_ms.get(at).copied().unwrap_or(f64::NAN)
    }

    /// The percentage of requests that did not get a 200.
    pub fn error_percent(&self) -> f64 {
        100.0 * self.failure_count as f64 / self.count().max(1) as f64
    }
}

impl Generator {
    /// Starts to send `GET /`. Without `keeps_alive`, each request has its own connection.
    pub fn start(target: SocketAddr, rate_per_s: f64, keeps_alive: bool, seed: u64) -> Self {
        let shared = Arc::new(Shared { rate_per_s: rate_per_s.into(), ..Shared::default() });
        let own = Arc::clone(&shared);
        thread::spawn(move || pace(&own, (target, keeps_alive), seed));
        Self { shared }
    }

    /// Changes the rate.
    pub fn set_rate(&self, rate_per_s: f64) {
        *lock(&self.shared.rate_per_s) = rate_per_s;
    }

    /// Requests that have ended since the last [`Self::take`].
    pub fn count(&self) -> usize {
        lock(&self.shared.results).count()
    }

    /// The results since the last call.
    pub fn take(&self) -> Results {
        let mut results = std::mem::take(&mut *lock(&self.shared.results));
        results.times_ms.sort_by(f64::total_cmp);
        results
    }
}

impl Drop for Generator {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, Relaxed);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn pace(shared: &Arc<Shared>, target: (SocketAddr, bool), seed: u64) {
    let (mut random, start) = (Xoshiro256PlusPlus::seed_from_u64(seed), Instant::now());
    let (mut due, mut client_count) = (start, 0);
    while !shared.is_stopped.load(Relaxed) && due < start + RUN_MAX {
        due += Duration::from_secs_f64(
            -(1.0 - random.random::<f64>()).ln() / *lock(&shared.rate_per_s),
        );
        sleep_until(due);
        let idle = lock(&shared.idle).pop();
        let client = idle.or_else(|| {
            (client_count < CLIENT_MAX_COUNT).then(|| {
                client_count += 1;
                let ((sender, receiver), shared) = (sync_channel(1), Arc::clone(shared));
                thread::spawn(move || serve(&shared, target, &receiver));
                sender
            })
        });
        if client.is_none_or(|client| client.send((due, Client(client.clone()))).is_err()) {
            lock(&shared.results).failure_count += 1;
        }
    }
    lock(&shared.idle).clear();
}

/// Ends when its sender is dropped, which closes its connection.
fn serve(
    shared: &Shared,
    (target, keeps_alive): (SocketAddr, bool),
    requests: &Receiver<(Instant, Client)>,
) {
    let mut kept = None;
    for (due, Client(own)) in requests {
        // The proxy may have closed an idle connection.
        let reused = kept.take().and_then(|reader| exchange(reader).ok());
        let connect = || {
            TcpStream::connect(target)
                .and_then(|it| it.set_read_timeout(Some(TIMEOUT)).map(|()| BufReader::new(it)))
        };
        let response = reused.or_else(|| connect().and_then(exchange).ok());
        match &response {
            Some((head, _)) if head.starts_with("http/1.1 200") => {
                lock(&shared.results).times_ms.push(due.elapsed().as_secs_f64() * 1e3);
            }
            _ => lock(&shared.results).failure_count += 1,
        }
        kept = response
            .filter(|(head, _)| keeps_alive && !head.contains("connection: close"))
            .map(|it| it.1);
        if !shared.is_stopped.load(Relaxed) {
            lock(&shared.idle).push(own);
        }
    }
}

fn exchange(mut reader: BufReader<TcpStream>) -> io::Result<(String, BufReader<TcpStream>)> {
    send(&mut reader, "GET / HTTP/1.1\r\nHost: lab\r\n\r\n")?;
    Ok((read_message(&mut reader)?, reader))
}
