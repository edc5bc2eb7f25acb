//! Map access through bpf(2), including the batch operations that `aya` does not expose.
//!
//! Invariant: keys and values are plain data of exactly the map's key and value sizes, which are checked when a
//! [`RawMap`] is opened.
#![expect(unsafe_code, reason = "elements are read as the bytes that the kernel has written")]

use std::fmt;
use std::io;
use std::marker::PhantomData;
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};

use aya::Pod;
use aya::maps::{Map, MapData};

use crate::bpf::{self, Attributes, Command};

/// A batch of entries, and the cursor for the next batch.
type Batch<K, V> = (Vec<(K, V)>, Option<Cursor>);

/// `BPF_NOEXIST`: the update fails if the element exists.
pub(crate) const NO_EXIST: u64 = 1;
/// `BPF_EXIST`: the update fails unless the element exists.
pub(crate) const EXIST: u64 = 2;
/// `ENOTSUPP` (linux/errno.h). The kernel returns this or `EINVAL` for maps without batch operations.
const NOT_SUPPORTED: i32 = 524;

/// The part of `union bpf_attr` for one element.
#[repr(C)]
struct ElementAttributes {
    map: u32,
    padding: u32,
    key: u64,
    value: u64,
    flags: u64,
}

/// The part of `union bpf_attr` for batch operations.
#[repr(C)]
struct BatchAttributes {
    from: u64,
    to: u64,
    keys: u64,
    values: u64,
    count: u32,
    map: u32,
    element_flags: u64,
    flags: u64,
}

// SAFETY: the type consists of integers without padding. Callers point it to a live key and value of the map's sizes.
unsafe impl Attributes for ElementAttributes {}
// SAFETY: as above, for `count` keys and values.
unsafe impl Attributes for BatchAttributes {}

/// An eBPF map. A per-CPU map has one value for each CPU, see [`RawMap::read_by_cpu`].
pub(crate) struct RawMap<K, V> {
    map: MapData,
    types: PhantomData<fn(K) -> V>,
}

/// The position of a batch read: a bucket index for a hash map, or the last key for other maps. Any such key fits.
pub(crate) type Cursor = [u32; 8];

/// A batch of entries, and the cursor for the next batch, which is `None` at the end.
pub(crate) type Found<K, V> = (Vec<(K, V)>, Option<Cursor>);

impl<K: Pod, V: Pod> RawMap<K, V> {
    /// Wraps a map, and checks that its key and value sizes match `K` and `V`.
    pub(crate) fn new(map: Map) -> io::Result<Self> {
        let map = data(map)?;
        let info = map.info().map_err(io::Error::other)?;
        let sizes = (info.key_size() as usize, info.value_size() as usize);
        if sizes != (size_of::<K>(), size_of::<V>()) {
            let name = info.name_as_str().unwrap_or("?");
            return Err(io::Error::other(format!(
                "map {name} has an unexpected key or value size"
            )));
        }
        Ok(Self { map, types: PhantomData })
    }

    /// The map's `max_entries`.
    pub(crate) fn max_count(&self) -> u32 {
        self.map.info().map_or(0, |info| info.max_entries())
    }

    /// The value of a key.
    pub(crate) fn get(&self, key: &K) -> io::Result<Option<V>> {
        self.value(Command::Lookup, key)
    }

    /// Atomically removes a key from a hash map, and returns its value.
    pub(crate) fn take(&self, key: &K) -> io::Result<Option<V>> {
        self.value(Command::LookupAndDelete, key)
    }

    fn value(&self, command: Command, key: &K) -> io::Result<Option<V>> {
        let mut value = std::mem::MaybeUninit::<V>::zeroed();
        let mut attributes = self.element(key, value.as_mut_ptr() as u64, 0);
        match bpf::call(command, &mut attributes) {
            // SAFETY: the kernel has written the whole value, because the sizes match. Any bit pattern is a valid `V`.
            Ok(_) => Ok(Some(unsafe { value.assume_init() })),
            Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Writes a value.
    pub(crate) fn set(&self, key: &K, value: &V, flags: u64) -> io::Result<()> {
        let mut attributes = self.element(key, &raw const *value as u64, flags);
        bpf::call(Command::Update, &mut attributes).map(drop)
    }

    /// Removes a key. A missing key is not an error.
    pub(crate) fn remove(&self, key: &K) -> io::Result<()> {
        match bpf::call(Command::Delete, &mut self.element(key, 0, 0)) {
            Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(()),
            other => other.map(drop),
        }
    }

    /// Writes many values, in order.
    pub(crate) fn set_all(&self, elements: &[(K, V)]) -> io::Result<()> {
        let (keys, values): (Vec<K>, Vec<V>) = elements.iter().copied().unzip();
        let mut done = 0;
        while done < elements.len() {
            let (keys, values) = (&keys[done..], &values[done..]);
            let mut attributes =
                self.batch(keys.as_ptr() as u64, values.as_ptr() as u64, keys.len());
            match bpf::call(Command::UpdateBatch, &mut attributes) {
                Ok(_) => done += (attributes.count as usize).clamp(1, keys.len()),
                Err(error) if is_batch_unsupported(&error) => {
                    return elements[done..]
                        .iter()
                        .try_for_each(|(key, value)| self.set(key, value, 0));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Removes many keys. Missing keys are not an error.
    pub(crate) fn remove_all(&self, keys: &[K]) -> io::Result<()> {
        let mut done = 0;
        while done < keys.len() {
            let rest = &keys[done..];
            let mut attributes = self.batch(rest.as_ptr() as u64, 0, rest.len());
            let result = bpf::call(Command::DeleteBatch, &mut attributes);
            let count = (attributes.count as usize).min(rest.len());
            match result {
                Ok(_) => done += count.max(1),
                // The batch stops at the first missing key, so skip that key.
                Err(error) if error.raw_os_error() == Some(libc::ENOENT) => done += count + 1,
                Err(error) if is_batch_unsupported(&error) => {
                    return rest.iter().try_for_each(|key| self.remove(key));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Reads about `count` elements, starting at the cursor or at the beginning.
    pub(crate) fn read(&self, from: Option<Cursor>, count: usize) -> io::Result<Found<K, V>> {
        self.read_values(from, count, size_of::<V>(), |bytes| {
            // SAFETY: `bytes` has the size of a `V`, and any bit pattern is a valid `V`.
            unsafe { bytes.as_ptr().cast::<V>().read_unaligned() }
        })
    }

    fn read_values<T>(
        &self,
        from: Option<Cursor>,
        mut count: usize,
        value_bytes: usize,
        value: impl Fn(&[u8]) -> T,
    ) -> io::Result<Batch<K, T>> {
        loop {
            // Allocate 8-byte words, so that the keys are aligned.
            let mut keys = vec![0_u64; (count * size_of::<K>()).div_ceil(8)];
            let mut values = vec![0_u64; (count * value_bytes).div_ceil(8)];
            let mut end = Cursor::default();
            let mut attributes =
                self.batch(keys.as_mut_ptr() as u64, values.as_mut_ptr() as u64, count);
            attributes.from = from.as_ref().map_or(0, |from| from.as_ptr() as u64);
            attributes.to = end.as_mut_ptr() as u64;
            let result = bpf::call(Command::LookupBatch, &mut attributes);
            let found = (attributes.count as usize).min(count);
            let next = match result {
                Ok(_) => Some(end),
                Err(error) if error.raw_os_error() == Some(libc::ENOENT) => None,
                // One hash bucket has more elements than the buffer can hold.
                Err(error)
                    if error.raw_os_error() == Some(libc::ENOSPC) && count < BATCH_MAX_COUNT =>
                {
                    count *= 2;
                    continue;
                }
                Err(error) => return Err(error),
            };
            let bytes = bytes_of(&values);
            let elements = (0..found).map(|at| {
                // SAFETY: the kernel has written `found` keys, and any bit pattern is a valid `K`.
                let key = unsafe { keys.as_ptr().cast::<K>().add(at).read_unaligned() };
                (key, value(&bytes[at * value_bytes..(at + 1) * value_bytes]))
            });
            return Ok((elements.collect(), next));
        }
    }

    fn element(&self, key: &K, value: u64, flags: u64) -> ElementAttributes {
        let key = &raw const *key as u64;
        ElementAttributes { map: self.descriptor(), padding: 0, key, value, flags }
    }

    fn batch(&self, keys: u64, values: u64, count: usize) -> BatchAttributes {
        BatchAttributes {
            from: 0,
            to: 0,
            keys,
            values,
            count: u32::try_from(count).unwrap_or(u32::MAX),
            map: self.descriptor(),
            element_flags: 0,
            flags: 0,
        }
    }

    fn descriptor(&self) -> u32 {
        self.map.fd().as_fd().as_raw_fd().cast_unsigned()
    }
}

impl<V: Pod> RawMap<u32, V> {
    /// The first `count` elements of an array.
    pub(crate) fn read_array(&self, count: u32) -> io::Result<Vec<V>> {
        let mut all = Vec::with_capacity(count as usize);
        let mut from = None;
        while all.len() < count as usize {
            let wanted = (count as usize - all.len()).min(BATCH_COUNT);
            let (found, next) = self.read(from, wanted)?;
            all.extend(found.into_iter().map(|(_, value)| value));
            match next {
                Some(next) => from = Some(next),
                None => break,
            }
        }
        Ok(all)
    }

    /// Reads a range of a per-CPU array, and combines each element's `cpu_count` values with `add`.
    pub(crate) fn read_by_cpu(
        &self,
        places: Range<u32>,
        cpu_count: usize,
        add: impl Fn(&mut V, &V),
    ) -> io::Result<Vec<V>> {
        let stride = size_of::<V>().next_multiple_of(8);
        let sum = |bytes: &[u8]| {
            let each = bytes.chunks_exact(stride).map(|bytes| {
                // SAFETY: `bytes` has at least the size of a `V`, and any bit pattern is a valid `V`.
                unsafe { bytes.as_ptr().cast::<V>().read_unaligned() }
            });
            each.reduce(|mut sum, value| {
                add(&mut sum, &value);
                sum
            })
        };
        let mut all = Vec::with_capacity(places.len());
        let mut from = places.start.checked_sub(1).map(|last| [last, 0, 0, 0, 0, 0, 0, 0]);
        while all.len() < places.len() {
            let wanted = (places.len() - all.len()).min(BATCH_COUNT);
            let (found, next) = self.read_values(from, wanted, stride * cpu_count, sum)?;
            all.extend(found.into_iter().filter_map(|(_, value)| value));
            match next {
                Some(next) => from = Some(next),
                None => break,
            }
        }
        Ok(all)
    }

    /// Writes one value for all CPUs.
    pub(crate) fn set_by_cpu(&self, at: u32, value: &V, cpu_count: usize) -> io::Result<()> {
        let stride = size_of::<V>().next_multiple_of(8);
        let mut values = vec![0_u64; stride / 8 * cpu_count];
        for each in values.chunks_exact_mut(stride / 8) {
            // SAFETY: the chunk has at least the size of a `V`.
            unsafe { each.as_mut_ptr().cast::<V>().write_unaligned(*value) };
        }
        let mut attributes = self.element(&at, values.as_ptr() as u64, 0);
        bpf::call(Command::Update, &mut attributes).map(drop)
    }
}

impl<K, V> fmt::Debug for RawMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RawMap").field(&self.map).finish()
    }
}

impl<K, V> AsFd for RawMap<K, V> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.map.fd().as_fd()
    }
}

/// Number of elements to read in one batch.
pub(crate) const BATCH_COUNT: usize = 4_096;
const BATCH_MAX_COUNT: usize = 1 << 20;

/// Reads a value from the start of `bytes`, or returns `None` if they are too short.
pub(crate) fn value_of<T: Pod>(bytes: &[u8]) -> Option<T> {
    let is_whole = bytes.len() >= size_of::<T>();
    // SAFETY: `bytes` has at least the size of a `T`, and any bit pattern is a valid `T`.
    is_whole.then(|| unsafe { bytes.as_ptr().cast::<T>().read_unaligned() })
}

fn bytes_of(words: &[u64]) -> &[u8] {
    // SAFETY: every `u64` consists of eight initialized bytes.
    unsafe { std::slice::from_raw_parts(words.as_ptr().cast(), size_of_val(words)) }
}

fn is_batch_unsupported(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(NOT_SUPPORTED | libc::EINVAL | libc::EOPNOTSUPP))
}

/// Extracts the `MapData` from any supported map type.
fn data(map: Map) -> io::Result<MapData> {
    match map {
        Map::Array(data)
        | Map::HashMap(data)
        | Map::LpmTrie(data)
        | Map::LruHashMap(data)
        | Map::PerCpuArray(data) => Ok(data),
        _ => Err(io::Error::other("a map has a different type than the XDP program expects")),
    }
}
