use std::io::Read;
use std::net::{TcpListener, TcpStream};

use super::*;

#[test]
fn only_the_named_connection_is_aborted_and_never_its_listener() {
    for address in ["127.0.0.1:0", "[::1]:0"] {
        let listener = TcpListener::bind(address).unwrap();
        let local = listener.local_addr().unwrap();
        let _client = TcpStream::connect(local).unwrap();
        let (mut accepted, remote) = listener.accept().unwrap();
        accepted.set_nonblocking(true).unwrap();
        let inode = rustix::fs::fstat(&accepted).unwrap().st_ino;

        abort_connection(local, remote, inode + 1).unwrap();
        assert_eq!(accepted.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        abort_connection(local, remote, inode).expect("CAP_NET_ADMIN and CONFIG_INET_DIAG_DESTROY");
        assert_eq!(accepted.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::ConnectionAborted);

        // These addresses lead to the listener by now.
        abort_connection(local, remote, inode).unwrap();
        TcpStream::connect(local).unwrap();
    }
}
