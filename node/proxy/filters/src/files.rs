//! Opens files below the directories that `node.toml` allows.
//!
//! Invariant: only regular files and directories are opened for reading, and only if they are inside their root after
//! all symbolic links are resolved, or in a link target that the caller names. The same holds for a root and the
//! allowed directories.
//!
//! Everything here except [`Directories::allows`] and [`Directories::run`] waits for the disk. Call it inside `run`.

use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use ballast_model::status::RootFault;
use ballast_telemetry::FailureReason;
use bytes::Bytes;
use rustix::fs::{Mode, OFlags, ResolveFlags};
use rustix::io::Errno;
use tokio::sync::Semaphore;

use crate::{Context, Rejection};

mod content;

pub use content::{Content, OpenFile};

/// How many threads may wait for one allowed directory, so that a stalled disk does not affect the others.
const THREADS_MAX_COUNT: usize = 32;
/// Locates a file without opening it. Opening a FIFO or a device can block or have side effects.
const LOCATE: OFlags = OFlags::PATH.union(OFlags::CLOEXEC);

/// The directories that this node may serve files from. The default is none.
#[derive(Debug, Default)]
pub struct Directories {
    allowed: Vec<(PathBuf, Arc<Semaphore>)>,
}

/// Why a root or a file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The root, or the target of a symbolic link in its path, is outside the allowed directories.
    #[error("is not inside a directory that filters.allowed_directories in node.toml lists")]
    NotAllowed,
    /// Nothing has this name, or it is neither a regular file nor a directory.
    #[error("does not exist")]
    NotFound,
    /// The path or a symbolic link leads out of the root.
    #[error("leads out of the root, to {}", .0.display())]
    OutsideRoot(PathBuf),
    /// The node's user lacks a permission.
    #[error("is not readable by the user that ballastd runs as")]
    Denied,
    /// The file exceeds the limit of [`Directories::read`].
    #[error("is larger than {0} bytes")]
    TooLarge(u64),
    /// Any other error of the operating system.
    #[error("cannot be read: {0}")]
    Io(io::Error),
}

impl Directories {
    /// Allows the absolute paths in `allowed` and everything below them. They need not exist yet.
    pub fn new(allowed: impl IntoIterator<Item = PathBuf>) -> Self {
        let limited = |path| (path, Arc::new(Semaphore::new(THREADS_MAX_COUNT)));
        Self { allowed: allowed.into_iter().map(limited).collect() }
    }

    /// Whether the path `root` is inside an allowed directory. Does not access the disk.
    pub fn allows(&self, root: &Path) -> bool {
        self.threads(root).is_some()
    }

    /// Runs `work`, which accesses files below `root`, on another thread.
    ///
    /// # Errors
    /// The worker is shutting down.
    pub async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        cx: &Context<'_>,
        root: &Path,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, Rejection> {
        if cx.is_dry_run() {
            return Ok(work(self));
        }
        self.run_blocking(root, work).await
    }

    /// Like [`run`](Self::run), outside a filter.
    ///
    /// # Errors
    /// The runtime is shutting down.
    pub async fn run_blocking<T: Send + 'static>(
        self: &Arc<Self>,
        root: &Path,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, Rejection> {
        let permit = match self.threads(root) {
            Some(threads) => {
                let permit = Arc::clone(threads).acquire_owned().await;
                Some(permit.map_err(|_| Rejection::new(500, FailureReason::Internal))?)
            }
            None => None,
        };
        let directories = Arc::clone(self);
        // The thread holds the permit, because it keeps waiting after the request is canceled.
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work(&directories)
        })
        .await
        .map_err(|_| Rejection::new(500, FailureReason::Internal))
    }

    /// Opens the directory `root`. Its path may contain symbolic links, such as the `current` link of a deployment.
    ///
    /// # Errors
    /// The directory is not allowed, missing or inaccessible.
    pub fn open_root(&self, root: &Path) -> Result<Root, FileError> {
        let threads = Arc::clone(self.threads(root).ok_or(FileError::NotAllowed)?);
        let handle = File::from(rustix::fs::open(root, LOCATE | OFlags::DIRECTORY, Mode::empty())?);
        let real_path = real_path(&handle)?;
        let allowed = || self.allowed.iter().map(|(path, _)| path);
        let is_inside = allowed().any(|path| real_path.starts_with(path))
            || allowed().flat_map(|path| path.canonicalize()).any(|it| real_path.starts_with(it));
        if !is_inside {
            return Err(FileError::NotAllowed);
        }
        Ok(Root { handle, real_path, threads })
    }

    /// Reads the whole file `path` below `root`.
    ///
    /// # Errors
    /// The root or the file cannot be used, or the file is larger than `max_bytes`.
    pub fn read(&self, root: &Path, path: &[u8], max_bytes: u64) -> Result<Bytes, FileError> {
        self.open_root(root)?.find(path)?.read(max_bytes)
    }

    /// Why files cannot be served from `root`, if they cannot. Returns `None` if too many threads are already waiting
    /// for its disk.
    pub fn check(&self, root: &Path) -> Option<RootFault> {
        let Some(threads) = self.threads(root) else { return Some(RootFault::NotAllowed) };
        let _permit = threads.try_acquire().ok()?;
        Some(match self.open_root(root).and_then(|root| root.find(b"/")).err()? {
            FileError::NotAllowed | FileError::OutsideRoot(_) => RootFault::NotAllowed,
            FileError::NotFound => RootFault::Missing,
            FileError::Denied | FileError::TooLarge(_) | FileError::Io(_) => RootFault::Unreadable,
        })
    }

    fn threads(&self, root: &Path) -> Option<&Arc<Semaphore>> {
        if root.components().any(|part| part == Component::ParentDir) {
            return None;
        }
        self.allowed.iter().find(|(path, _)| root.starts_with(path)).map(|(_, threads)| threads)
    }
}

/// An open directory that confines lookups.
#[derive(Debug)]
pub struct Root {
    handle: File,
    real_path: PathBuf,
    threads: Arc<Semaphore>,
}

impl Root {
    /// Looks up a regular file or directory. `path` is not percent-encoded, and leading slashes are ignored.
    ///
    /// # Errors
    /// There is no such file inside the root, or it is inaccessible.
    pub fn find(&self, path: &[u8]) -> Result<Entry, FileError> {
        self.find_or_follow(path, |_| false)
    }

    /// Like [`find`](Self::find), but also follows links out of the root if `accepts` the resolved path.
    ///
    /// # Errors
    /// There is no such file, or it is not accepted or inaccessible.
    pub fn find_or_follow(
        &self,
        path: &[u8],
        accepts: impl FnOnce(&Path) -> bool,
    ) -> Result<Entry, FileError> {
        if path.contains(&0) {
            return Err(FileError::NotFound);
        }
        let start = path.iter().position(|byte| *byte != b'/');
        let path = OsStr::from_bytes(start.map_or(b".", |start| &path[start..]));
        let resolve = ResolveFlags::BENEATH | ResolveFlags::NO_MAGICLINKS;
        let handle = match rustix::fs::openat2(&self.handle, path, LOCATE, Mode::empty(), resolve) {
            Ok(handle) => File::from(handle),
            // XDEV: also for absolute links that point into the root. AGAIN: a concurrent rename. NOSYS and PERM:
            // seccomp filters, including systemd's RestrictSUIDSGID, block openat2.
            Err(Errno::XDEV | Errno::AGAIN | Errno::NOSYS | Errno::PERM) => {
                self.locate_and_verify(path, accepts)?
            }
            Err(error) => return Err(error.into()),
        };
        let metadata = handle.metadata()?;
        if !metadata.is_file() && !metadata.is_dir() {
            return Err(FileError::NotFound);
        }
        Ok(Entry { handle, metadata, threads: Arc::clone(&self.threads) })
    }

    /// The absolute path without symbolic links.
    pub fn real_path(&self) -> &Path {
        &self.real_path
    }

    /// Follows all links, and then asks the kernel where the result is. The check applies to the descriptor that is
    /// used afterward, so replacing a link in between has no effect.
    fn locate_and_verify(
        &self,
        path: &OsStr,
        accepts: impl FnOnce(&Path) -> bool,
    ) -> Result<File, FileError> {
        let handle = File::from(rustix::fs::openat(&self.handle, path, LOCATE, Mode::empty())?);
        let target = real_path(&handle)?;
        match target.starts_with(&self.real_path) || accepts(&target) {
            true => Ok(handle),
            false => Err(FileError::OutsideRoot(target)),
        }
    }
}

/// A regular file or directory inside a root.
#[derive(Debug)]
pub struct Entry {
    handle: File,
    /// The type, size and times.
    pub metadata: Metadata,
    threads: Arc<Semaphore>,
}

impl Entry {
    /// Reads the whole file.
    ///
    /// # Errors
    /// It is a directory, unreadable, or larger than `max_bytes`.
    pub fn read(&self, max_bytes: u64) -> Result<Bytes, FileError> {
        let length = self.metadata.len();
        if length > max_bytes {
            return Err(FileError::TooLarge(max_bytes));
        }
        let mut content = Vec::with_capacity(length as usize);
        self.open()?.take(length).read_to_end(&mut content)?;
        Ok(content.into())
    }

    /// Reads a small file, or opens a larger one for streaming.
    ///
    /// # Errors
    /// It is a directory, or unreadable.
    pub fn content(&self) -> Result<Content, FileError> {
        if self.metadata.len() <= content::CHUNK_BYTES {
            return self.read(content::CHUNK_BYTES).map(Content::Memory);
        }
        let open = OpenFile { file: self.open()?, threads: Arc::clone(&self.threads) };
        Ok(Content::File(Arc::new(open), 0..self.metadata.len()))
    }

    /// The absolute path without symbolic links.
    ///
    /// # Errors
    /// `/proc` is not mounted.
    pub fn real_path(&self) -> Result<PathBuf, FileError> {
        real_path(&self.handle)
    }

    /// The names in a directory.
    ///
    /// # Errors
    /// It is not a readable directory.
    pub fn list(&self) -> Result<std::fs::ReadDir, FileError> {
        Ok(std::fs::read_dir(descriptor_path(&self.handle))?)
    }

    fn open(&self) -> Result<File, FileError> {
        if !self.metadata.is_file() {
            return Err(FileError::NotFound);
        }
        Ok(File::open(descriptor_path(&self.handle))?)
    }
}

impl From<io::Error> for FileError {
    fn from(error: io::Error) -> Self {
        match Errno::from_io_error(&error) {
            Some(Errno::NOENT | Errno::NOTDIR | Errno::NAMETOOLONG | Errno::LOOP) => Self::NotFound,
            // Some file systems reject names that they cannot store.
            Some(Errno::INVAL | Errno::ILSEQ) => Self::NotFound,
            Some(Errno::ACCESS | Errno::PERM) => Self::Denied,
            _ => Self::Io(error),
        }
    }
}

impl From<Errno> for FileError {
    fn from(error: Errno) -> Self {
        io::Error::from(error).into()
    }
}

fn descriptor_path(handle: &File) -> String {
    format!("/proc/self/fd/{}", handle.as_raw_fd())
}

fn real_path(handle: &File) -> Result<PathBuf, FileError> {
    std::fs::read_link(descriptor_path(handle)).map_err(FileError::Io)
}
