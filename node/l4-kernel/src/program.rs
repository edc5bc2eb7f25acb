//! The eBPF program, with maps that may be another process's.
//!
//! The kernel takes seconds to look at all parts. They come in the order in which they are needed: the entry and the long way,
//! which decide about ordinary packets; parts for fragments and errors; at last those for cookies.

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
    CLIENTS, COOKIE_TAILS, ENTRY, EVENTS, EXPLAIN, FRAMES, GATE_PROGRAMS, RECEIVE, TAIL_PROGRAMS,
    TAILS, tail,
};

use crate::frames::FrameSender;
use crate::maps::flows::Flows;
use crate::maps::{MAP_NAMES, Maps};
use crate::signals;

/// Made from `node/l4-xdp` by `cargo xtask fix`.
pub(crate) static OBJECT: &[u8] = aya::include_bytes_aligned!("../program/ballast.bpf.o");

/// Before the time at which an array of parts was pinned.
const TAILS_PREFIX: &str = "tails_";

/// How often a part is tried that the kernel could not look at to the end.
const LOAD_ATTEMPT_MAX_COUNT: u32 = 10;

/// What tunnels may add to a packet, in bytes.
const ADDED_MAX_BYTES: usize = 256;

/// The program in the kernel.
pub(crate) struct Program {
    entry: ProgramFd,
    parts: Arc<Parts>,
    loading: Option<JoinHandle<()>>,
    /// Where the array of its parts is pinned, if anything is.
    tails_name: String,
    _frames: FrameSender,
}

/// What the entry goes on in, and what is asked by hand.
struct Parts {
    loaded: Mutex<(Ebpf, ProgramArray<MapData>)>,
    /// Whether all are there but those for cookies.
    is_ready: AtomicBool,
    /// How that ended.
    end: OnceLock<Result<(), String>>,
    /// Whether nobody needs the others any more.
    is_stopped: AtomicBool,
}

/// What is loaded: the program, its maps, and where it tells events.
pub(crate) type Loaded = (Program, Maps, RingBuf<MapData>);

impl Program {
    /// Loads the first two parts, and goes on with the other parts by itself. Maps that are pinned in `pins` are taken as they
    /// are; others are made, and pinned there.
    pub(crate) fn load(flow_max_count: u32, pins: Option<&Path>) -> Result<Loaded, String> {
        let mut loader = EbpfLoader::new();
        loader.btf(None);
        Flows::prepare(&mut loader, flow_max_count);
        loader.map_max_entries(CLIENTS, flow_max_count);
        if let Some(pins) = pins {
            for name in MAP_NAMES {
                loader.map_pin_path(name, pins.join(name));
            }
        }
        let mut parts = loader.load(OBJECT).map_err(|error| why(&error))?;
        let entry = loaded(&mut parts, ENTRY)?.fd().and_then(|fd| Ok(fd.try_clone()?));
        let entry = entry.map_err(|error| why(&error))?;
        let tails = parts.take_map(TAILS).ok_or("the XDP program has no tail call map")?;
        // The kernel empties one that nobody holds. That of the program before is held until this one is in its place.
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

    /// Whether it does all that virtual servers need but ask for cookies.
    pub(crate) fn is_ready(&self) -> bool {
        self.parts.is_ready.load(Ordering::Relaxed)
    }

    /// Whether all parts are there, or why one never will be; none while they are being loaded.
    pub(crate) fn state(&self) -> Option<Result<(), String>> {
        self.parts.end.get().cloned()
    }

    /// Waits until all parts are there.
    pub(crate) fn finish(&mut self) -> Result<(), String> {
        let ended = self.loading.take().map_or(Ok(()), JoinHandle::join);
        ended.map_err(|_| "the loader thread panicked".to_owned())?;
        self.state().unwrap_or_else(|| Err("the XDP program was not fully loaded".to_owned()))
    }

    /// Gives up the parts of programs that were pinned there before this one, and are attached nowhere any more.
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
        GATE_PROGRAMS.iter().try_for_each(|(place, name)| enter(parts, tails, *place, name))
    }

    /// What interfaces are given.
    pub(crate) fn entry(&self) -> BorrowedFd<'_> {
        self.entry.as_fd()
    }

    /// Runs it with a packet, leaving no trace; what became of that.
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
    /// The kernel looks at the part that it is at to the end: its maps are to be there until then.
    fn drop(&mut self) {
        self.parts.is_stopped.store(true, Ordering::Relaxed);
        let _ended = self.finish();
    }
}

impl Parts {
    /// Loads one after the other: the kernel takes long to look at them, and the workers need the CPU, too.
    fn load(&self) -> Result<(), String> {
        signals::leave_to_others();
        let is_for_cookies = |place: u32| COOKIE_TAILS.contains(&place);
        for (place, name) in TAIL_PROGRAMS.iter().filter(|(place, _)| !is_for_cookies(*place)) {
            self.enter(*place, name)?;
        }
        self.is_ready.store(true, Ordering::Relaxed);
        loaded(&mut self.lock()?.0, EXPLAIN)?;
        for (place, name) in TAIL_PROGRAMS.iter().filter(|(place, _)| is_for_cookies(*place)) {
            self.enter(*place, name)?;
        }
        Ok(())
    }

    fn enter(&self, place: u32, name: &str) -> Result<(), String> {
        let mut parts = self.lock()?;
        let (parts, tails) = &mut *parts;
        enter(parts, tails, place, name)
    }

    /// What is loaded, unless nobody needs it any more.
    fn lock(&self) -> Result<MutexGuard<'_, (Ebpf, ProgramArray<MapData>)>, String> {
        if self.is_stopped.load(Ordering::Relaxed) {
            return Err("loading was canceled".to_owned());
        }
        Ok(self.loaded.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Loads a part, and has others go on in it.
fn enter(
    parts: &mut Ebpf,
    tails: &mut ProgramArray<MapData>,
    place: u32,
    name: &str,
) -> Result<(), String> {
    let part = loaded(parts, name)?.fd().map_err(|error| why(&error))?;
    tails.set(place, part, 0).map_err(|error| why(&error))
}

/// A part, which is loaded unless it is.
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

/// Loads a part. Whatever ends the kernel's look at it, that begins anew then.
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

/// An error with its causes, without the pages that the kernel writes about a program that it refuses.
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
