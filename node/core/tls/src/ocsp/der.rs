//! A cursor over DER elements (X.690), which `asn1-rs` decodes and encodes.
//!
//! Invariant: what is read lies within what it was read from.

use x509_parser::asn1_rs::{Any, FromDer, GeneralizedTime, Tag, ToDer};

use super::StapleError;

/// The longest header: a tag of one byte, and a length of up to three bytes after its own first byte.
const HEADER_MAX_BYTES: usize = 5;

/// Elements one after another.
#[derive(Clone, Copy, Debug)]
pub(super) struct Der<'a>(&'a [u8]);

impl<'a> Der<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub(super) fn bytes(self) -> &'a [u8] {
        self.0
    }

    pub(super) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    /// The tag of the next element.
    pub(super) fn tag(self) -> Result<u8, StapleError> {
        self.0.first().copied().ok_or(StapleError::Malformed)
    }

    /// The content of the next element, which must have that tag.
    pub(super) fn read(&mut self, tag: u8) -> Result<Self, StapleError> {
        if self.tag()? != tag {
            return Err(StapleError::Malformed);
        }
        let (_, content) = self.split()?;
        Ok(Self(content))
    }

    /// The next element, tag and length included.
    pub(super) fn read_whole(&mut self) -> Result<&'a [u8], StapleError> {
        Ok(self.split()?.0)
    }

    /// The content of the next element, if it has that tag.
    pub(super) fn skip_if(&mut self, tag: u8) -> Result<Option<Self>, StapleError> {
        if self.0.first() == Some(&tag) { self.read(tag).map(Some) } else { Ok(None) }
    }

    /// The next element, a `GeneralizedTime`, in s since the Unix epoch.
    pub(super) fn read_time(&mut self) -> Result<i64, StapleError> {
        let whole = self.read_whole()?;
        let (_, time) = GeneralizedTime::from_der(whole).map_err(|_| StapleError::Malformed)?;
        let time = time.utc_datetime().map_err(|_| StapleError::Malformed)?;
        Ok(time.unix_timestamp())
    }

    /// Consumes the next element, and returns it with and without its header.
    fn split(&mut self) -> Result<(&'a [u8], &'a [u8]), StapleError> {
        let (rest, element) = Any::from_der(self.0).map_err(|_| StapleError::Malformed)?;
        let whole = &self.0[..self.0.len() - rest.len()];
        if whole.len() - element.data.len() > HEADER_MAX_BYTES {
            return Err(StapleError::Malformed);
        }
        self.0 = rest;
        Ok((whole, element.data))
    }
}

/// Encodes an element whose content is these parts.
pub(super) fn encode(tag: Tag, parts: &[&[u8]]) -> Vec<u8> {
    // Fails only for 4 GiB or more.
    Any::from_tag_and_data(tag, &parts.concat()).to_der_vec().unwrap_or_default()
}
