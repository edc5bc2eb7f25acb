//! Loads the XDP programs, reusing another process's maps if they are pinned.
//!
//! The verifier takes seconds to check all programs. The entry program and the slow path, which handle ordinary packets,
//! are loaded first, and the others in the background.
//!
//! Invariant: a node is ready only when every tail call program is loaded. A packet that needs a missing one goes to the
//! host's TCP stack, which resets its connection.

use std::error::Error;
use std::fs;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{self, JoinHandle};

use aya::maps::{MapData, ProgramArray, RingBuf};
use aya::programs::{ProgramError, ProgramFd, Xdp};
use aya::{Ebpf, EbpfLoader, TestRun, TestRunOptions};
use ballast_l4_packet::layout::program::{
    CLIENTS, ENTRY, EVENTS, EXPLAIN, FRAMES, GATE_PROGRAMS, RECEIVE, TAIL_PROGRAMS, TAILS, tail,
};

use crate::frames::FrameSender;
use crate::maps::flows::Flows;
use crate::maps::{MAP_NAMES, Maps};
use crate::{scheduling, signals};

/// Built from `node/xdp/program` by `cargo xtask fix`.
pub(crate) static OBJECT: &[u8] = aya::include_bytes_aligned!("../program/ballast.bpf.o");

/// File name prefix of a pinned tail call array. A timestamp follows it.
const TAILS_PREFIX: &str = "tails_";

/// Maximum number of attempts to load a program if the verifier is interrupted.
const LOAD_ATTEMPT_MAX_COUNT: u32 = 10;

/// Maximum number of bytes that encapsulation adds to a packet.
const ADDED_MAX_BYTES: usize = 256;

/// The loaded XDP program.
pub(crate) struct Program {
    entry: ProgramFd,
    parts: Arc<Parts>,
    loading: Option<JoinHandle<()>>,
    /// The file name of the tail call array, if it is pinned.
    tails_name: String,
    _frames: FrameSender,
}

/// The tail call programs and the dry-run program.
struct Parts {
    loaded: Mutex<(Ebpf, ProgramArray<MapData>)>,
    /// Whether all tail call programs are loaded.
    is_ready: AtomicBool,
    /// The final result of loading.
    end: OnceLock<Result<(), String>>,
    /// Whether loading was canceled.
    is_stopped: AtomicBool,
}

/// The loaded program, its maps and its event ring buffer.
pub(crate) type Loaded = (Program, Maps, RingBuf<MapData>);

impl Program {
    /// Loads the entry program and the slow path, and continues with the other programs in the background. Maps that
    /// are pinned in `pins` are reused. The others are created and pinned there.
    pub(crate) fn load(flow_max_count: u32, pins: Option<&Path>) -> Result<Loaded, String> {
        let mut loader = EbpfLoader::new();
        Flows::prepare(&mut loader, flow_max_count);
        loader.map_max_entries(CLIENTS, flow_max_count);
        if let Some(pins) = pins {
            for name in MAP_NAMES {
                loader.map_pin_path(name, pins.join(name));
            }
        }
        let parts = scheduling::apart_from_realtime_threads(|| loader.load(OBJECT));
        let mut parts = parts.map_err(|error| why(&error))?;
        let entry = loaded(&mut parts, ENTRY)?.fd().and_then(|fd| Ok(fd.try_clone()?));
        let entry = entry.map_err(|error| why(&error))?;
        let tails = parts.take_map(TAILS).ok_or("the XDP program has no tail call map")?;
        // The kernel clears a program array that has no user reference. The previous one stays pinned until it is
        // replaced.
        let tails_name = format!("{TAILS_PREFIX}{}", ballast_clock::since_epoch().as_nanos());
        if let Some(pins) = pins {
            tails.pin(pins.join(&tails_name)).map_err(|error| why(&error))?;
        }
        let mut tails = ProgramArray::try_from(tails).map_err(|error| why(&error))?;
        enter(&mut parts, &mut tails, tail::RECEIVE, RECEIVE)?;
        let events =
            parts.take_map(EVENTS).ok_or("the XDP program has no ring buffer for events")?;
        let events = RingBuf::try_from(events).map_err(|error| why(&error))?;
        let frames =
            parts.take_map(FRAMES).ok_or("the XDP program has no ring buffer for frames")?;
        let frames = RingBuf::try_from(frames).map_err(|error| why(&error))?;
        let frames = FrameSender::start(frames).map_err(|error| why(&error))?;
        let maps = Maps::open(&mut parts).map_err(|error| error.to_string())?;
        let parts = Arc::new(Parts {
            loaded: Mutex::new((parts, tails)),
            is_ready: AtomicBool::new(false),
            end: OnceLock::new(),
            is_stopped: AtomicBool::new(false),
        });
        let others = Arc::clone(&parts);
        let loading = thread::Builder::new().name("l4-parts".to_owned());
        let loading = loading.spawn(move || drop(others.end.set(others.load())));
        let loading = Some(loading.map_err(|error| why(&error))?);
        Ok((Self { entry, parts, loading, tails_name, _frames: frames }, maps, events))
    }

    /// Whether everything that virtual servers need is loaded.
    pub(crate) fn is_ready(&self) -> bool {
        self.parts.is_ready.load(Ordering::Relaxed)
    }

    /// The result of loading all programs, or `None` while loading is in progress.
    pub(crate) fn state(&self) -> Option<Result<(), String>> {
        self.parts.end.get().cloned()
    }

    /// Waits until all programs are loaded.
    pub(crate) fn finish(&mut self) -> Result<(), String> {
        let ended = self.loading.take().map_or(Ok(()), JoinHandle::join);
        ended.map_err(|_| "the loader thread panicked".to_owned())?;
        self.state().unwrap_or_else(|| Err("the XDP program was not fully loaded".to_owned()))
    }

    /// Unpins the tail call arrays of previous programs, which are no longer attached.
    pub(crate) fn drop_others(&self, pins: &Path) {
        let entries = fs::read_dir(pins).into_iter().flatten().flatten();
        let is_other = |name: &str| name.starts_with(TAILS_PREFIX) && name != self.tails_name;
        for entry in entries.filter(|entry| entry.file_name().to_str().is_some_and(is_other)) {
            if let Err(error) = fs::remove_file(entry.path()) {
                tracing::warn!(%error, "cannot remove the tail calls of a previous XDP program");
            }
        }
    }

    /// Turns the gate on or off. The first call loads its programs.
    pub(crate) fn set_gate(&self, is_on: bool) -> Result<(), String> {
        let (parts, tails) = &mut *self.parts.lock()?;
        if !is_on {
            return tails.clear_index(&tail::GATE).map_err(|error| why(&error));
        }
        GATE_PROGRAMS.iter().try_for_each(|(index, name)| enter(parts, tails, *index, name))
    }

    /// The entry program, which is attached to interfaces.
    pub(crate) fn entry(&self) -> BorrowedFd<'_> {
        self.entry.as_fd()
    }

    /// Runs a packet through the dry-run program, and returns the output frame.
    pub(crate) fn explain(&self, packet: &[u8]) -> Result<Vec<u8>, String> {
        let mut out = vec![0; packet.len() + ADDED_MAX_BYTES];
        let options = TestRunOptions {
            data_in: Some(packet),
            data_out: Some(&mut out),
            ..TestRunOptions::default()
        };
        let mut parts = self.parts.lock()?;
        let result = loaded(&mut parts.0, EXPLAIN)?.test_run(options);
        let length = result.map_err(|error| why(&error))?.data_size_out as usize;
        out.truncate(length);
        Ok(out)
    }
}

impl Drop for Program {
    /// Waits for the verifier to finish the current program, whose maps must exist until then.
    fn drop(&mut self) {
        self.parts.is_stopped.store(true, Ordering::Relaxed);
        let _ended = self.finish();
    }
}

impl Parts {
    /// Loads the programs one at a time, because verification is slow and the workers need the CPU too.
    fn load(&self) -> Result<(), String> {
        signals::block_all();
        for (index, name) in TAIL_PROGRAMS {
            self.enter(*index, name)?;
        }
        self.is_ready.store(true, Ordering::Relaxed);
        loaded(&mut self.lock()?.0, EXPLAIN).map(drop)
    }

    fn enter(&self, index: u32, name: &str) -> Result<(), String> {
        let mut parts = self.lock()?;
        let (parts, tails) = &mut *parts;
        enter(parts, tails, index, name)
    }

    /// Locks the loaded programs. Fails if loading was canceled.
    fn lock(&self) -> Result<MutexGuard<'_, (Ebpf, ProgramArray<MapData>)>, String> {
        if self.is_stopped.load(Ordering::Relaxed) {
            return Err("loading was canceled".to_owned());
        }
        Ok(self.loaded.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Loads a program, and installs it in the tail call array.
fn enter(
    parts: &mut Ebpf,
    tails: &mut ProgramArray<MapData>,
    index: u32,
    name: &str,
) -> Result<(), String> {
    let part = loaded(parts, name)?.fd().map_err(|error| why(&error))?;
    tails.set(index, part, 0).map_err(|error| why(&error))
}

/// Returns a program, and loads it first if necessary.
fn loaded<'a>(parts: &'a mut Ebpf, name: &str) -> Result<&'a mut Xdp, String> {
    let part =
        parts.program_mut(name).ok_or_else(|| format!("the XDP object has no program {name}"))?;
    let part: &mut Xdp = part
        .try_into()
        .map_err(|_| format!("program {name} in the XDP object has an unexpected type"))?;
    if part.fd().is_err() {
        load(part)?;
    }
    Ok(part)
}

/// Loads a program, and retries if the verifier is interrupted (`EAGAIN`).
fn load(part: &mut Xdp) -> Result<(), String> {
    let mut attempt_count = 1;
    loop {
        match part.load() {
            Err(ProgramError::LoadError { io_error, .. })
                if io_error.kind() == io::ErrorKind::WouldBlock
                    && attempt_count < LOAD_ATTEMPT_MAX_COUNT =>
            {
                attempt_count += 1;
            }
            loaded => return loaded.map_err(|error| why(&error)),
        }
    }
}

/// Formats an error with its causes, but without the lengthy verifier log.
fn why(error: &(dyn Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |error| (**error).source());
    let texts = causes.map(|cause| {
        let text = cause.to_string();
        let line = text.lines().next().unwrap_or_default();
        line.split(". Verifier output").next().unwrap_or_default().to_owned()
    });
    let mut texts: Vec<_> = texts.collect();
    texts.dedup();
    texts.join(": ")
}
