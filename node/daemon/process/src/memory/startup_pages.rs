//! Releases the pages of the executable that startup has read, such as relocations and the parsers of options.
//!
//! A node locks its memory, so the kernel could otherwise never reclaim them. A page that is needed again is mapped from
//! the page cache, and locked again.
//!
//! Invariant: only pages that are identical to the file are released.

use std::ops::Range;
use std::{env, fs, io, ptr};

use rustix::mm::{Advice, madvise};

/// Call this once, when startup is complete.
pub(super) fn release() {
    // Before Linux 5.18, locked pages cannot be released.
    if let Err(error) = try_release() {
        tracing::debug!(%error, "cannot release the memory that startup used");
    }
}

fn try_release() -> io::Result<()> {
    let smaps = fs::read_to_string("/proc/self/smaps")?;
    for range in unchanged_mappings(&smaps, &env::current_exe()?.to_string_lossy()) {
        let start = ptr::without_provenance_mut(range.start);
        // SAFETY: the executable stays mapped, and the range is read-only and has no private copies. Its contents
        // therefore do not change.
        let advise = |advice| unsafe { madvise(start, range.len(), advice) };
        advise(Advice::LinuxDontneedLocked).or_else(|_| advise(Advice::LinuxDontNeed))?;
    }
    Ok(())
}

/// The read-only mappings of `program` that neither the loader nor a debugger has written to (`proc_pid_smaps(5)`).
fn unchanged_mappings(smaps: &str, program: &str) -> Vec<Range<usize>> {
    let address = |text| usize::from_str_radix(text, 16).ok();
    let (mut found, mut candidate) = (Vec::new(), None);
    for line in smaps.lines() {
        let mut words = line.split_ascii_whitespace();
        let (Some(first), Some(second)) = (words.next(), words.next()) else { continue };
        if let Some((start, end)) = first.split_once('-') {
            let is_program = line.find('/').is_some_and(|at| line[at..] == *program);
            candidate =
                address(start).zip(address(end)).filter(|_| is_program && !second.contains('w'));
        } else if (first, second) == ("Anonymous:", "0") {
            found.extend(candidate.take().map(|(start, end)| start..end));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;
    use crate::memory::tests::resident_kib;

    #[test]
    fn changed_writable_and_foreign_mappings_stay() {
        let smaps = "1000-2000 r--p 0 fe:00 7   /my bin/d\nAnonymous:   0 kB\n\
                     2000-3000 r-xp 0 fe:00 7   /my bin/d\nAnonymous:   0 kB\n\
                     3000-4000 r--p 0 fe:00 7   /my bin/d\nAnonymous:   4 kB\n\
                     4000-5000 rw-p 0 fe:00 7   /my bin/d\nAnonymous:   0 kB\n\
                     5000-6000 r--p 0 fe:00 8   /old/my bin/d\nAnonymous:   0 kB\n\
                     6000-7000 r--p 0 00:00 0\nAnonymous:   0 kB\n";
        assert_eq!(unchanged_mappings(smaps, "/my bin/d"), [0x1000..0x2000, 0x2000..0x3000]);
    }

    #[test]
    fn released_pages_are_not_resident_and_keep_their_contents() {
        static TABLE: [u8; 16 << 20] = [7; 16 << 20];
        let is_intact = || black_box(&TABLE).iter().step_by(4096).all(|byte| *byte == 7);
        assert!(is_intact());
        let before = resident_kib();
        try_release().unwrap();
        assert!(resident_kib() + 8 * 1024 < before);
        assert!(is_intact());
    }
}
