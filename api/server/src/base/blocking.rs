//! Runs slow work off the async runtime.

use crate::base::failure::Failure;

/// Bodies up to this size are worked on at once, larger ones on a thread that may take its time.
pub(crate) const INLINE_MAX_BYTES: usize = 64 * 1024;

/// Does what takes long for an input of so many bytes where it keeps nobody waiting.
pub(crate) async fn heavy<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    if bytes <= INLINE_MAX_BYTES {
        return Ok(work());
    }
    tokio::task::spawn_blocking(work).await.map_err(Failure::internal)
}

/// Runs slow work on a blocking thread.
pub async fn off_runtime<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down.
        Err(_) => std::future::pending().await,
    }
}
