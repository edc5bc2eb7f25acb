//! Maps a request path to a script and its `PATH_INFO`, without access to the member's files.
//!
//! Invariant: a script's name has no empty, `.` or `..` segment, so it cannot leave the document root.

use ballast_model::FastCgiSettings;

use crate::Refusal;

/// A percent-decoded path without empty or `.` segments.
#[derive(Debug)]
pub(crate) struct Path {
    /// A segment contains a slash where the client wrote `%2F`.
    segments: Vec<Vec<u8>>,
    has_trailing_slash: bool,
}

/// The script that handles a request.
#[derive(Debug)]
pub(crate) struct Script {
    pub(crate) name: Vec<u8>,
    pub(crate) path_info: Vec<u8>,
}

impl Path {
    pub(crate) fn parse(encoded: &[u8]) -> Result<Self, Refusal> {
        let encoded = encoded.strip_prefix(b"/").ok_or(Refusal::InvalidPath)?;
        let mut path = Self { segments: Vec::new(), has_trailing_slash: false };
        for segment in encoded.split(|byte| *byte == b'/') {
            let segment = percent_decode(segment).ok_or(Refusal::InvalidPath)?;
            // Rules have seen the path by now, so resolving `..` here could bypass them.
            if segment.contains(&0) || segment.split(is_separator).any(|part| part == b"..") {
                return Err(Refusal::InvalidPath);
            }
            path.has_trailing_slash = matches!(&segment[..], b"" | b".");
            if !path.has_trailing_slash {
                path.segments.push(segment);
            }
        }
        Ok(path)
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        join(&self.segments, self.has_trailing_slash)
    }
}

impl Script {
    pub(crate) fn named(name: impl Into<Vec<u8>>) -> Self {
        Self { name: name.into(), path_info: Vec::new() }
    }

    /// Finds the script for `path`. `is_verified` means that a filter has found it in the file system.
    pub(crate) fn find(settings: &FastCgiSettings, path: &Path, is_verified: bool) -> Option<Self> {
        let allows_dots = settings.allow_dotted_directories || is_verified;
        if let Some(script) = Self::named_by(settings, path, allows_dots) {
            return Some(script);
        }
        if let Some(front_controller) = &settings.front_controller {
            return Some(Self::named(front_controller.as_bytes()));
        }
        let name = path.to_bytes();
        let is_ping = settings.ping_path.as_ref().is_some_and(|ping| ping.as_bytes() == name);
        let takes_any_path = settings.script_extensions.is_empty() && !is_ping;
        (takes_any_path && path.segments.iter().all(|it| is_file_name(it)))
            .then(|| Self::named(name))
    }

    /// The script that the path names itself, or the index of the directory that it names.
    fn named_by(settings: &FastCgiSettings, path: &Path, allows_dots: bool) -> Option<Self> {
        let is_script = |segment: &[u8]| {
            let mut extensions = settings.script_extensions.iter();
            extensions.any(|it| segment.len() > it.len() && segment.ends_with(it.as_bytes()))
        };
        for (i, segment) in path.segments.iter().enumerate() {
            if !is_file_name(segment) {
                return None;
            }
            if is_script(segment) {
                let (name, rest) = path.segments.split_at(i + 1);
                let path_info = join(rest, path.has_trailing_slash);
                return Some(Self { name: join(name, false), path_info });
            }
            // If a script does not exist, PHP runs the nearest file on its path (`cgi.fix_pathinfo`).
            if !allows_dots && has_extension(segment) {
                return None;
            }
        }
        let mut name = path.to_bytes();
        let has_index = match settings.front_controller {
            Some(_) => settings.index_directories.iter().any(|it| it.as_bytes() == name),
            None => path.has_trailing_slash && !settings.script_extensions.is_empty(),
        };
        name.extend(settings.index.as_bytes());
        has_index.then(|| Self::named(name))
    }
}

fn join(segments: &[Vec<u8>], has_trailing_slash: bool) -> Vec<u8> {
    let mut path = Vec::new();
    for segment in segments {
        path.push(b'/');
        path.extend(segment);
    }
    if has_trailing_slash {
        path.push(b'/');
    }
    path
}

/// Members on Windows treat a backslash as a slash.
fn is_separator(byte: &u8) -> bool {
    matches!(byte, b'/' | b'\\')
}

fn is_file_name(segment: &[u8]) -> bool {
    !segment.iter().any(|byte| is_separator(byte) || byte.is_ascii_control())
}

/// True for `upload.jpg` and `backup.7z`, but not for `v1.2` or `.well-known`.
fn has_extension(segment: &[u8]) -> bool {
    let dot = segment.iter().rposition(|byte| *byte == b'.').filter(|dot| *dot > 0);
    dot.is_some_and(|dot| segment[dot..].iter().any(u8::is_ascii_alphabetic))
}

fn percent_decode(encoded: &[u8]) -> Option<Vec<u8>> {
    let mut decoded = Vec::with_capacity(encoded.len());
    let mut bytes = encoded.iter();
    while let Some(&byte) = bytes.next() {
        let mut digit = || char::from(*bytes.next()?).to_digit(16);
        decoded.push(if byte == b'%' { (digit()? << 4 | digit()?) as u8 } else { byte });
    }
    Some(decoded)
}

#[cfg(test)]
mod tests;
