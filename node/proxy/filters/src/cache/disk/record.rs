//! The format of index files: a sequence of records, each of which describes one entry.
//!
//! ```text
//! checksum (4) | length (4) | FORMAT (1) | the fields in `encode`
//! ```
//! Numbers are big-endian. A record is removed by overwriting its checksum with zeros, so damage to a file can lose
//! responses but cannot bring one back.

use std::io::{self, Read};
use std::sync::Arc;

use bytes::{Buf, BufMut};

use super::read::{BLOCK_BYTES, DataFile, Extent};
use crate::cache::content::{Blob, Content, Copies, Slices};
use crate::cache::entry::{Entry, Lifetime};
use crate::cache::query::QueryRules;
use crate::cache::vary::Vary;

/// Records of another format are discarded. A change to the layout of keys also needs a new format.
const FORMAT: u8 = 1;
pub(super) const REMOVED: [u8; 4] = [0; 4];
pub(super) const HEADER_BYTES: usize = 8;
const PAYLOAD_MAX_BYTES: u32 = 4 << 20;

pub(super) struct Record<'a> {
    /// The UID of the virtual server or site.
    pub(super) uid: &'a [u8],
    pub(super) key: &'a [u8],
    pub(super) entry: Entry,
}

/// Adds the checksum and the length.
pub(super) fn frame(payload: &[u8]) -> Vec<u8> {
    [&checksum(payload)[..], &(payload.len() as u32).to_be_bytes(), payload].concat()
}

/// Reads the next record into `payload`. Returns false if it has been removed.
pub(super) fn read_frame(file: &mut impl Read, payload: &mut Vec<u8>) -> io::Result<bool> {
    let corrupt = || io::Error::other("a record is corrupt");
    let mut header = [[0; 4]; 2];
    file.read_exact(header.as_flattened_mut())?;
    let length = u32::from_be_bytes(header[1]);
    if !(1..=PAYLOAD_MAX_BYTES).contains(&length) {
        return Err(corrupt());
    }
    payload.resize(length as usize, 0);
    file.read_exact(payload)?;
    match header[0] {
        REMOVED => Ok(false),
        stored if stored == checksum(payload) => Ok(true),
        _ => Err(corrupt()),
    }
}

/// Never equals [`REMOVED`].
fn checksum(payload: &[u8]) -> [u8; 4] {
    crc32fast::hash(payload).max(1).to_be_bytes()
}

/// `extent` is where the body is, unless it is sliced.
pub(super) fn encode(uid: &str, key: &[u8], entry: &Entry, extent: Option<&Extent>) -> Vec<u8> {
    let Entry {
        status,
        headers,
        content,
        fetched_ms: _,
        created_ms,
        lifetime,
        vary,
        admits_cookies,
        query,
    } = entry;
    let Lifetime { fresh_ms, while_revalidating_ms, on_error_ms, allows_max_stale, is_purged } =
        *lifetime;
    let (ignored, allowed) = (query.ignored.join("&"), query.allowed.join("&"));
    let mut out = vec![FORMAT];
    for text in
        [uid.as_bytes(), key, headers.lines(), &vary.names, ignored.as_bytes(), allowed.as_bytes()]
    {
        out.put_u32(text.len() as u32);
        out.put_slice(text);
    }
    out.put_u16(*status);
    for number in
        [*created_ms, fresh_ms, while_revalidating_ms, on_error_ms, content.length().unwrap_or(0)]
    {
        out.put_u64(number);
    }
    let flags = [
        allows_max_stale,
        is_purged,
        *admits_cookies,
        query.is_sorted,
        vary.codings.is_some(),
        extent.is_none(),
    ];
    out.extend(flags.map(u8::from));
    out.put_u8(vary.codings.unwrap_or(0));
    out.put_slice(&vary.digest);
    if let Some(extent) = extent {
        out.put_u64(extent.offset);
        extent.checksums.iter().for_each(|checksum| out.put_u32(*checksum));
    } else if let Content::Sliced(slices) = content {
        out.put_u64(slices.id);
        out.put_u64(slices.slice_bytes);
    }
    frame(&out)
}

pub(super) fn decode<'a>(payload: &'a [u8], data: &Arc<DataFile>) -> Option<Record<'a>> {
    let input = &mut payload.strip_prefix(&[FORMAT])?;
    let [uid, key, lines, names, ignored, allowed] = several(|| {
        let length = input.try_get_u32().ok()?;
        input.split_off(..length as usize)
    })?;
    let status = input.try_get_u16().ok()?;
    let [created_ms, fresh_ms, while_revalidating_ms, on_error_ms, length] =
        several(|| number(input))?;
    let [allows_max_stale, is_purged, admits_cookies, is_sorted, has_codings, is_sliced] =
        several(|| Some(input.try_get_u8().ok()? != 0))?;
    let codings = has_codings.then_some(input.try_get_u8().ok()?);
    let vary =
        Vary { codings, names: names.into(), digest: input.try_get_u128().ok()?.to_be_bytes() };
    let content = if is_sliced {
        let (id, slice_bytes) = (input.try_get_u64().ok()?, number(input).filter(|it| *it > 0)?);
        Content::Sliced(Arc::new(Slices::new(id, length, slice_bytes)))
    } else {
        let offset = number(input)?;
        let checksums = (0..length.div_ceil(BLOCK_BYTES)).map(|_| input.try_get_u32().ok());
        let extent = Extent {
            data: Arc::downgrade(data),
            offset,
            length,
            checksums: checksums.collect::<Option<_>>()?,
        };
        Content::Whole(Blob::new(length, Copies { memory: None, disk: Some(extent) }))
    };
    let fields = lines.split(|byte| *byte == b'\n').filter_map(|line| {
        let colon = line.iter().position(|byte| *byte == b':')?;
        Some((&line[..colon], line[colon + 1..].trim_ascii()))
    });
    let mut headers = ballast_http::Headers::with_capacity(fields.clone().count(), lines.len());
    fields.for_each(|(name, value)| headers.append(name, value));
    let list =
        |text| String::from_utf8_lossy(text).split_terminator('&').map(str::to_owned).collect();
    let entry = Entry {
        status,
        headers,
        content,
        fetched_ms: 0,
        created_ms,
        lifetime: Lifetime {
            fresh_ms,
            while_revalidating_ms,
            on_error_ms,
            allows_max_stale,
            is_purged,
        },
        vary,
        admits_cookies,
        query: Arc::new(QueryRules { ignored: list(ignored), allowed: list(allowed), is_sorted }),
    };
    Some(Record { uid, key, entry })
}

/// A time or size that is small enough for sums not to overflow.
fn number(input: &mut &[u8]) -> Option<u64> {
    input.try_get_u64().ok().filter(|number| *number < 1 << 60)
}

fn several<T: Copy + Default, const N: usize>(
    mut next: impl FnMut() -> Option<T>,
) -> Option<[T; N]> {
    let mut values = [T::default(); N];
    for value in &mut values {
        *value = next()?;
    }
    Some(values)
}
