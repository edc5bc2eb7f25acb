//! An origin that serves requests in order with a fixed number of workers.

use std::io::{self, BufReader};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::{read_message, send, sleep_until};

/// How a [`QueueingOrigin`] responds.
#[derive(Clone, Debug, clap::Args)]
pub struct Behavior {
    /// Requests that are served at once.
    #[arg(long, default_value_t = 4)]
    pub workers: usize,
    /// Mean service time, in ms.
    #[arg(long, default_value_t = 20.0)]
    pub service_ms: f64,
    /// Coefficient of variation of the lognormal service time.
    #[arg(long, default_value_t = 1.0)]
    pub variation: f64,
    /// Percentage of requests that get an immediate 503. Health checks on `/health` never do.
    #[arg(long, default_value_t = 0.0)]
    pub failure_percent: f64,
    /// A header line to add to each response.
    #[arg(long)]
    pub header: Option<String>,
}

/// A running origin. `GET /set/MS` changes its service time. It runs until the process ends.
#[derive(Clone, Debug)]
pub struct QueueingOrigin {
    /// Where it listens.
    pub address: SocketAddr,
    state: Arc<Mutex<State>>,
    request_count: Arc<AtomicU64>,
}

#[derive(Debug)]
struct State {
    behavior: Behavior,
    /// When each worker is free.
    free_at: Vec<Instant>,
    random: Xoshiro256PlusPlus,
}

impl Behavior {
    /// Healthy workers with a coefficient of variation of 1.
    pub fn new(workers: usize, service_ms: f64) -> Self {
        Self { workers, service_ms, variation: 1.0, failure_percent: 0.0, header: None }
    }

    /// The 99th percentile of the service time, in ms.
    pub fn p99_ms(&self) -> f64 {
        self.time_ms(2.326)
    }

    fn time_ms(&self, normal: f64) -> f64 {
        let variance = self.variation.powi(2).ln_1p();
        self.service_ms * (variance.sqrt() * normal - variance / 2.0).exp()
    }
}

impl QueueingOrigin {
    /// Starts it. Its random numbers are seeded by its port.
    ///
    /// # Errors
    /// It cannot listen.
    pub fn start(address: SocketAddr, behavior: Behavior) -> io::Result<Self> {
        let listener = TcpListener::bind(address)?;
        let address = listener.local_addr()?;
        let state = State {
            behavior,
            free_at: Vec::new(),
            random: Xoshiro256PlusPlus::seed_from_u64(address.port().into()),
        };
        let origin =
            Self { address, state: Arc::new(Mutex::new(state)), request_count: Arc::default() };
        let accepting = origin.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let origin = accepting.clone();
                thread::spawn(move || origin.serve(stream));
            }
        });
        Ok(origin)
    }

    /// Changes how it responds from now on.
    pub fn change(&self, edit: impl FnOnce(&mut Behavior)) {
        edit(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner).behavior);
    }

    /// Requests so far, without health checks.
    pub fn request_count(&self) -> u64 {
        self.request_count.load(Relaxed)
    }

    fn serve(&self, stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let mut reader = BufReader::new(stream);
        loop {
            let head = read_message(&mut reader)?;
            let path = head.split(' ').nth(1).unwrap_or_default();
            let (mut status, mut header) = ("200 OK", String::new());
            if let Some(service_ms) = path.strip_prefix("/set/").and_then(|it| it.parse().ok()) {
                self.change(|behavior| behavior.service_ms = service_ms);
            } else {
                let is_check = path == "/health";
                self.request_count.fetch_add((!is_check).into(), Relaxed);
                let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
                header = state
                    .behavior
                    .header
                    .as_ref()
                    .map(|line| format!("{line}\r\n"))
                    .unwrap_or_default();
                let failure_rate =
                    if is_check { 0.0 } else { state.behavior.failure_percent / 100.0 };
                let done_at = if state.random.random_bool(failure_rate) {
                    None
                } else {
                    Some(state.schedule())
                };
                drop(state);
                match done_at {
                    Some(done_at) => sleep_until(done_at),
                    None => status = "503 Service Unavailable",
                }
            }
            send(
                &mut reader,
                &format!("HTTP/1.1 {status}\r\n{header}Content-Length: 2\r\n\r\nok"),
            )?;
        }
    }
}

impl State {
    /// Gives a request to the worker that is free first, and returns when it is done.
    fn schedule(&mut self) -> Instant {
        let (now, [a, b]) = (Instant::now(), self.random.random::<[f64; 2]>());
        let normal = (-2.0 * (1.0 - a).ln()).sqrt() * (std::f64::consts::TAU * b).cos();
        self.free_at.resize(self.behavior.workers.max(1), now);
        self.free_at.sort_unstable();
        self.free_at[0] =
            self.free_at[0].max(now) + Duration::from_secs_f64(self.behavior.time_ms(normal) / 1e3);
        self.free_at[0]
    }
}
