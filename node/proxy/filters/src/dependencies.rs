//! What a response depends on, besides the URL and the headers that the client chose.
//!
//! The rules start this record, and every filter adds to it in [`Filter::depends_on`](crate::Filter::depends_on). The
//! cache derives its key from it. It is filled only for requests that reach a cache.

use ballast_http::is_same_to_applications;

use crate::Selection;

/// The identities of a client, and the choices that rules and filters made for its request.
#[derive(Clone, Debug, Default)]
pub struct Dependencies {
    identities: Pairs,
    choices: Pairs,
    is_private: bool,
    is_rerouted: bool,
}

/// Names and values. Each is preceded by its length, so that no value can imitate another pair.
#[derive(Clone, Debug, Default)]
struct Pairs(Vec<u8>);

impl Dependencies {
    /// Records who the client is. `source` is the header that tells the member, or else the method of authentication.
    pub fn identify(&mut self, source: impl AsRef<[u8]>, identity: impl AsRef<[u8]>) {
        self.identities.push(source.as_ref(), identity.as_ref());
    }

    /// Records that the response may depend on the client in a way that Ballast cannot name.
    pub fn set_private(&mut self) {
        self.is_private = true;
    }

    /// Records something that the member gets, and that can differ between two requests for one URL.
    pub fn choose(&mut self, name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
        if !value.as_ref().is_empty() {
            self.choices.push(name.as_ref(), value.as_ref());
        }
    }

    /// Records where the filters send the request, and with which parameters.
    pub(crate) fn select(&mut self, selection: &Selection) {
        // Persistence chooses among the members of one pool, whose responses are equivalent.
        let Selection { pool, member, persistence: _, parameters } = selection;
        self.is_rerouted |= pool.is_some() || member.is_some();
        for (name, value) in parameters {
            match *name {
                "REMOTE_USER" => self.identify(name, value),
                _ => self.choose(name, value),
            }
        }
    }

    pub(crate) fn identities(&self) -> &[u8] {
        &self.identities.0
    }

    pub(crate) fn choices(&self) -> &[u8] {
        &self.choices.0
    }

    /// Whether the member gets an identity in the header `name`.
    pub(crate) fn has_identity_in(&self, name: &str) -> bool {
        self.identities.names().any(|source| is_same_to_applications(source, name.as_bytes()))
    }

    pub(crate) fn is_private(&self) -> bool {
        self.is_private
    }

    /// Whether a filter has chosen the pool or the member.
    pub(crate) fn is_rerouted(&self) -> bool {
        self.is_rerouted
    }
}

impl Pairs {
    fn push(&mut self, name: &[u8], value: &[u8]) {
        for part in [name, value] {
            self.0.extend((part.len() as u32).to_be_bytes());
            self.0.extend_from_slice(part);
        }
    }

    fn names(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.0[..];
        let parts = std::iter::from_fn(move || {
            let (length, tail) = rest.split_first_chunk()?;
            let part;
            (part, rest) = tail.split_at_checked(u32::from_be_bytes(*length) as usize)?;
            Some(part)
        });
        parts.step_by(2)
    }
}
