use std::os::unix::fs::symlink;
use std::os::unix::net::UnixListener;
use std::pin::pin;
use std::task::{Context, Waker};

use super::*;

fn socket(path: PathBuf, directory: &Path) -> UnixSocket {
    UnixSocket { path, directories: [directory.to_owned()].into() }
}

async fn failure(socket: UnixSocket) -> CheckFailure {
    connect(&socket).await.unwrap_err().failure(&socket)
}

#[tokio::test]
async fn only_sockets_directly_in_an_allowed_directory_are_reached() {
    let root = tempfile::tempdir().unwrap();
    let allowed = root.path().join("allowed");
    fs::create_dir_all(allowed.join("below")).unwrap();
    let private = ["other.sock", "allowed/below/app.sock"].map(|name| root.path().join(name));
    let listeners = private.each_ref().map(|path| UnixListener::bind(path).unwrap());
    symlink(&private[0], allowed.join("link.sock")).unwrap();
    let others = [allowed.join("link.sock"), root.path().join("missing.sock")];
    for path in private.into_iter().chain(others) {
        let failure = failure(socket(path, &allowed)).await;
        assert!(matches!(failure, CheckFailure::SocketNotAllowed { .. }), "{failure}");
    }
    for listener in listeners {
        listener.set_nonblocking(true).unwrap();
        assert_eq!(listener.accept().unwrap_err().kind(), io::ErrorKind::WouldBlock);
    }
}

#[tokio::test]
async fn links_that_end_in_an_allowed_directory_are_followed() {
    let root = tempfile::tempdir().unwrap();
    let [real, alias] = ["run", "var-run"].map(|name| root.path().join(name));
    fs::create_dir(&real).unwrap();
    symlink(&real, &alias).unwrap();
    let _listener = UnixListener::bind(real.join("8.2.sock")).unwrap();
    // As Debian's alternatives do for PHP-FPM.
    symlink(real.join("8.2.sock"), root.path().join("alternative")).unwrap();
    symlink(root.path().join("alternative"), real.join("fpm.sock")).unwrap();
    connect(&socket(real.join("fpm.sock"), &real)).await.unwrap();
    connect(&socket(alias.join("fpm.sock"), &alias)).await.unwrap();
}

#[tokio::test]
async fn missing_and_stale_sockets_are_told_apart() {
    let root = tempfile::tempdir().unwrap();
    let socket = socket(root.path().join("app.sock"), root.path());
    assert!(matches!(failure(socket.clone()).await, CheckFailure::SocketMissing { .. }));
    drop(UnixListener::bind(&socket.path).unwrap());
    assert!(matches!(failure(socket).await, CheckFailure::ConnectionRefused { .. }));
}

#[tokio::test]
async fn a_full_backlog_delays_the_connection() {
    let root = tempfile::tempdir().unwrap();
    let socket = socket(root.path().join("app.sock"), root.path());
    let listener = Socket::new(Domain::UNIX, Type::STREAM, None).unwrap();
    listener.bind(&SockAddr::unix(&socket.path).unwrap()).unwrap();
    listener.listen(0).unwrap();
    let _queued = connect(&socket).await.unwrap();
    let mut waiting = pin!(connect(&socket));
    assert!(waiting.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    let _accepted = listener.accept().unwrap();
    waiting.await.unwrap();
}
