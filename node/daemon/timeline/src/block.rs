//! Blocks. A block holds a range of steps for all series, laid out so that one series can be read without the others.
//!
//! ```text
//! file    block │ block │ …                                       all integers are little-endian
//! block   header │ chunks, one for each series that has values │ index
//! header  "BTL1" │ start_s u64 │ step_s u32 │ step count u32 │ series count u32 │ bytes of chunks u32
//!                │ bytes of index u32 │ CRC32C u32
//! chunk   columns: name index, column … │ CRC32C u32
//! index   names of columns │ column `known_s` of all series │ series u64, end of its chunk u32 … │ CRC32C u32
//! ```
//! A series without a chunk existed but was idle. A chunk has its own `known_s` column if the series existed for only
//! part of the time.
//!
//! Invariant: data with a bad checksum is never used. A corrupt chunk is skipped; a corrupt index or header invalidates
//! its block.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use crc32c::crc32c;

use crate::coding::{put_column, put_number, take_bytes, take_column, take_number};
use crate::columns::{Columns, Grid, KNOWN};
use crate::names::KNOWN_S;
use crate::series::Series;

const MAGIC: [u8; 4] = *b"BTL1";
const HEADER_BYTES: usize = 36;
/// The size of an index entry: a series, and the end offset of its chunk.
const ENTRY_BYTES: usize = 12;
/// The maximum number of column names in a block.
const NAME_MAX_COUNT: u64 = 4_096;
/// The maximum number of entries that are read at once when iterating over all of them.
const ENTRY_MAX_COUNT: usize = 4_096;
/// The read size when scanning for the next block.
const WINDOW_BYTES: usize = 64 * 1024;

/// Where blocks are read from.
pub(crate) trait Source {
    /// Fills `into` with the bytes at offset `at`.
    fn fill(&self, at: u64, into: &mut [u8]) -> io::Result<()>;
}

impl Source for File {
    fn fill(&self, at: u64, into: &mut [u8]) -> io::Result<()> {
        self.read_exact_at(into, at)
    }
}

#[derive(Clone, Copy, Debug)]
struct Header {
    grid: Grid,
    series_count: u32,
    chunks_bytes: u32,
    index_bytes: u32,
}

impl Header {
    fn to_bytes(self) -> Vec<u8> {
        let Self { grid, series_count, chunks_bytes, index_bytes } = self;
        let mut bytes = Vec::with_capacity(HEADER_BYTES);
        bytes.extend(MAGIC);
        bytes.extend(grid.start_s.to_le_bytes());
        for number in [grid.step_s, grid.count, series_count, chunks_bytes, index_bytes] {
            bytes.extend(number.to_le_bytes());
        }
        let checksum = crc32c(&bytes);
        bytes.extend(checksum.to_le_bytes());
        bytes
    }

    fn parse(bytes: &[u8; HEADER_BYTES]) -> Option<Self> {
        let mut rest = checked(bytes)?;
        if take_bytes::<4>(&mut rest)? != MAGIC {
            return None;
        }
        let start_s = u64::from_le_bytes(take_bytes(&mut rest)?);
        let mut number = || Some(u32::from_le_bytes(take_bytes(&mut rest)?));
        let grid = Grid { start_s, step_s: number()?, count: number()? };
        let header =
            Self { grid, series_count: number()?, chunks_bytes: number()?, index_bytes: number()? };
        grid.is_valid().then_some(header)
    }

    /// Reads the header at `at`. Returns `None` unless it is valid and its block fits before `end`.
    fn read(source: &dyn Source, at: u64, end: u64) -> io::Result<Option<Self>> {
        let mut bytes = [0; HEADER_BYTES];
        if end.saturating_sub(at) < HEADER_BYTES as u64 {
            return Ok(None);
        }
        source.fill(at, &mut bytes)?;
        Ok(Self::parse(&bytes).filter(|header| at + header.block_bytes() <= end))
    }

    fn block_bytes(&self) -> u64 {
        HEADER_BYTES as u64 + u64::from(self.chunks_bytes) + u64::from(self.index_bytes)
    }
}

/// Verifies the trailing checksum, and returns the bytes before it.
fn checked(bytes: &[u8]) -> Option<&[u8]> {
    let (told, checksum) = bytes.split_last_chunk::<4>()?;
    (crc32c(told).to_le_bytes() == *checksum).then_some(told)
}

/// The metadata of a block. The values of a series are read on demand.
#[derive(Clone, Debug)]
pub(crate) struct Block {
    pub(crate) grid: Grid,
    names: Vec<Arc<str>>,
    known: Vec<u64>,
    /// The file offset of its chunks.
    chunks_at: u64,
    /// The file offset of its index entries, and their number.
    entries_at: u64,
    entry_count: usize,
}

/// A block's index entries, which map series to chunks: either all of them, or a consecutive range.
#[derive(Clone, Debug, Default)]
pub(crate) struct Entries {
    bytes: Vec<u8>,
    /// The offset of the first chunk. Each further chunk starts where the previous one ends.
    start: u32,
}

impl Entries {
    pub(crate) fn count(&self) -> usize {
        self.bytes.len() / ENTRY_BYTES
    }

    /// The series at an index, and the byte range of its chunk.
    pub(crate) fn get(&self, place: usize) -> Option<(Series, Range<u32>)> {
        let (series, end) = self.entry(place)?;
        let start = match place.checked_sub(1) {
            Some(before) => self.entry(before)?.1,
            None => self.start,
        };
        Some((series, start..end))
    }

    /// The byte range of a series' chunk.
    pub(crate) fn find(&self, series: Series) -> Option<Range<u32>> {
        let (mut from, mut to) = (0, self.count());
        while from < to {
            let middle = from.midpoint(to);
            let (found, chunk) = self.get(middle)?;
            match found.cmp(&series) {
                Ordering::Less => from = middle + 1,
                Ordering::Equal => return Some(chunk),
                Ordering::Greater => to = middle,
            }
        }
        None
    }

    /// The end offset of the last chunk.
    pub(crate) fn end(&self) -> u32 {
        let last = self.count().checked_sub(1).and_then(|last| self.entry(last));
        last.map_or(self.start, |(_, end)| end)
    }

    fn entry(&self, place: usize) -> Option<(Series, u32)> {
        let mut entry = self.bytes.get(place * ENTRY_BYTES..(place + 1) * ENTRY_BYTES)?;
        let series = Series(u64::from_le_bytes(take_bytes(&mut entry)?));
        Some((series, u32::from_le_bytes(take_bytes(&mut entry)?)))
    }

    fn is_valid(&self) -> bool {
        let entries = (0..self.count()).filter_map(|place| self.entry(place));
        entries.is_sorted_by(|one, next| one.0 < next.0 && one.1 <= next.1)
    }
}

impl Block {
    /// Reads the block at `at`. Returns it with its entries and end offset, or `None` if it is invalid.
    fn read(source: &dyn Source, at: u64, end: u64) -> io::Result<Option<(Self, Entries, u64)>> {
        let Some(header) = Header::read(source, at, end)? else { return Ok(None) };
        let next = at + header.block_bytes();
        let mut index = vec![0; header.index_bytes as usize];
        source.fill(next - u64::from(header.index_bytes), &mut index)?;
        let read = Self::parse(&header, at + HEADER_BYTES as u64, &index);
        Ok(read.map(|(block, entries)| (block, entries, next)))
    }

    fn parse(header: &Header, chunks_at: u64, index: &[u8]) -> Option<(Self, Entries)> {
        let told = checked(index)?;
        let mut rest = told;
        let name_count = take_number(&mut rest).filter(|count| *count <= NAME_MAX_COUNT)?;
        let mut names = Vec::new();
        for _ in 0..name_count {
            let length = usize::try_from(take_number(&mut rest)?).ok()?;
            let (name, after) = rest.split_at_checked(length)?;
            names.push(Arc::from(std::str::from_utf8(name).ok()?));
            rest = after;
        }
        let known = take_column(&mut rest, header.grid.count as usize)?;
        let entries = Entries { bytes: rest.to_vec(), start: 0 };
        let entry_count = header.series_count as usize;
        let is_valid = rest.len() == entry_count * ENTRY_BYTES
            && entries.is_valid()
            && entries.end() <= header.chunks_bytes;
        let entries_at =
            chunks_at + u64::from(header.chunks_bytes) + (told.len() - rest.len()) as u64;
        let grid = header.grid;
        let block = Self { grid, names, known, chunks_at, entries_at, entry_count };
        is_valid.then_some((block, entries))
    }

    /// The sampled time in each step (`known_s`).
    pub(crate) fn known(&self) -> Columns {
        let values = BTreeMap::from([(Arc::clone(&KNOWN), self.known.clone())]);
        Columns { grid: self.grid, values }
    }

    /// Reads a batch of entries from index `place`, whose chunk starts at `start`. Empty after the last entry.
    pub(crate) fn entries_from(
        &self,
        source: &dyn Source,
        place: usize,
        start: u32,
    ) -> io::Result<Entries> {
        let count = self.entry_count.saturating_sub(place).min(ENTRY_MAX_COUNT);
        let mut bytes = vec![0; count * ENTRY_BYTES];
        source.fill(self.entries_at + (place * ENTRY_BYTES) as u64, &mut bytes)?;
        Ok(Entries { bytes, start })
    }

    /// Reads the columns of a series from its chunk.
    ///
    /// # Errors
    /// The size of the chunk in bytes, if it is corrupt or unreadable.
    pub(crate) fn columns(&self, source: &dyn Source, chunk: Range<u32>) -> Result<Columns, u64> {
        let mut columns = self.known();
        let length = chunk.end.saturating_sub(chunk.start);
        if length > 0 {
            let mut bytes = vec![0; length as usize];
            let read = source.fill(self.chunks_at + u64::from(chunk.start), &mut bytes);
            let told = if read.is_ok() { self.parse_chunk(&bytes) } else { None };
            columns.values.extend(told.ok_or(u64::from(length))?);
        }
        Ok(columns)
    }

    fn parse_chunk(&self, chunk: &[u8]) -> Option<BTreeMap<Arc<str>, Vec<u64>>> {
        let mut rest = checked(chunk)?;
        let mut values = BTreeMap::new();
        while !rest.is_empty() {
            let name = self.names.get(usize::try_from(take_number(&mut rest)?).ok()?)?;
            let column = take_column(&mut rest, self.grid.count as usize)?;
            values.insert(Arc::clone(name), column);
        }
        Some(values)
    }
}

/// Visits each block before `end` with its entries. Returns how many bytes belong to no valid block.
pub(crate) fn each_block(
    source: &dyn Source,
    end: u64,
    mut visit: impl FnMut(Block, &Entries),
) -> io::Result<u64> {
    let (mut at, mut lost_bytes) = (0, 0);
    while at < end {
        let next = match Block::read(source, at, end)? {
            Some((block, entries, next)) => {
                visit(block, &entries);
                next
            }
            None => {
                let next = next_magic(source, at + 1, end)?;
                lost_bytes += next - at;
                next
            }
        };
        at = next;
    }
    Ok(lost_bytes)
}

/// Whether the data before `end` is exactly one block. Only the header is checked.
pub(crate) fn is_one_block(source: &dyn Source, end: u64) -> io::Result<bool> {
    Ok(Header::read(source, 0, end)?.is_some_and(|header| header.block_bytes() == end))
}

/// The offset of the next magic number, where a block may start. Returns `end` if there is none.
fn next_magic(source: &dyn Source, mut from: u64, end: u64) -> io::Result<u64> {
    let mut window = vec![0; WINDOW_BYTES];
    while end.saturating_sub(from) >= MAGIC.len() as u64 {
        let length = (end - from).min(WINDOW_BYTES as u64) as usize;
        let seen = &mut window[..length];
        source.fill(from, seen)?;
        if let Some(place) = seen.windows(MAGIC.len()).position(|bytes| *bytes == MAGIC) {
            return Ok(from + place as u64);
        }
        // Overlap the windows, because the magic number may straddle two of them.
        from += (length - (MAGIC.len() - 1)) as u64;
    }
    Ok(end)
}

/// Writes one block sequentially. Only its index is kept in memory.
pub(crate) struct BlockWriter<W> {
    out: W,
    grid: Grid,
    known: Vec<u64>,
    names: Vec<Arc<str>>,
    numbers: HashMap<Arc<str>, u64>,
    entries: Vec<u8>,
    series_count: u32,
    chunks_bytes: u32,
}

impl<W: Write + Seek> BlockWriter<W> {
    /// `known` holds the sampled time in each step.
    pub(crate) fn new(mut out: W, grid: Grid, known: &Columns) -> io::Result<Self> {
        out.write_all(&[0; HEADER_BYTES])?;
        let known =
            known.get(KNOWN_S).map_or_else(|| vec![0; grid.count as usize], <[u64]>::to_vec);
        Ok(Self {
            out,
            grid,
            known,
            names: Vec::new(),
            numbers: HashMap::new(),
            entries: Vec::new(),
            series_count: 0,
            chunks_bytes: 0,
        })
    }

    /// Adds a series. Series must be added in ascending order.
    pub(crate) fn put(&mut self, series: Series, columns: &Columns) -> io::Result<()> {
        let mut chunk = Vec::new();
        for (name, values) in &columns.values {
            let is_told = match &**name {
                KNOWN_S => *values != self.known,
                _ => values.iter().any(|value| *value > 0),
            };
            if is_told {
                put_number(self.number_of(name), &mut chunk);
                put_column(values, &mut chunk);
            }
        }
        if !chunk.is_empty() {
            let checksum = crc32c(&chunk);
            chunk.extend(checksum.to_le_bytes());
        }
        self.out.write_all(&chunk)?;
        let end =
            u32::try_from(chunk.len()).ok().and_then(|more| self.chunks_bytes.checked_add(more));
        self.chunks_bytes =
            end.ok_or_else(|| io::Error::other("the block exceeds the maximum size"))?;
        self.entries.extend(series.0.to_le_bytes());
        self.entries.extend(self.chunks_bytes.to_le_bytes());
        self.series_count += 1;
        Ok(())
    }

    fn number_of(&mut self, name: &Arc<str>) -> u64 {
        let next = self.names.len() as u64;
        let number = *self.numbers.entry(Arc::clone(name)).or_insert(next);
        if number == next {
            self.names.push(Arc::clone(name));
        }
        number
    }

    /// Appends the index, and fills in the header.
    pub(crate) fn finish(mut self) -> io::Result<W> {
        let mut index = Vec::new();
        put_number(self.names.len() as u64, &mut index);
        for name in &self.names {
            put_number(name.len() as u64, &mut index);
            index.extend(name.as_bytes());
        }
        put_column(&self.known, &mut index);
        index.append(&mut self.entries);
        let checksum = crc32c(&index);
        index.extend(checksum.to_le_bytes());
        self.out.write_all(&index)?;
        let header = Header {
            grid: self.grid,
            series_count: self.series_count,
            chunks_bytes: self.chunks_bytes,
            index_bytes: u32::try_from(index.len()).map_err(io::Error::other)?,
        };
        self.out.seek(SeekFrom::Start(0))?;
        self.out.write_all(&header.to_bytes())?;
        Ok(self.out)
    }
}

#[cfg(test)]
mod tests;
