use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};

use super::*;

#[test]
fn connections_are_listed_with_their_direction_until_they_are_closed() {
    let pid = std::process::id();
    for (listening, ip) in [("127.0.0.1:0", "127.0.0.1"), ("[::1]:0", "::1")] {
        let listener = TcpListener::bind(listening).unwrap();
        let server = SocketAddr::new(ip.parse().unwrap(), listener.local_addr().unwrap().port());
        let stream = TcpStream::connect(server).unwrap();
        let (accepted, client) = listener.accept().unwrap();
        let expected = [
            TcpConnection { local: server, remote: client, is_inbound: true },
            TcpConnection { local: client, remote: server, is_inbound: false },
        ];
        let mut found = TcpConnections::new();
        // Other programs open and close sockets, so one read may skip a row.
        let is_complete = (0..100).any(|_| {
            found = tcp_connections(pid, &TcpConnections::new()).unwrap();
            expected.iter().all(|wanted| found.values().any(|it| it == wanted))
        });
        assert!(is_complete, "{found:?}");
        drop((stream, accepted));
        let left = tcp_connections(pid, &found).unwrap();
        assert!(!left.values().any(|it| expected.contains(it)), "{left:?}");
    }
}

#[test]
fn a_parent_is_a_predecessor_only_if_it_started_an_upgrade() {
    let pid = std::process::id();
    for (named, expected) in [(pid, Some(pid)), (pid + 1, None)] {
        let mut command = Command::new("sh");
        command.args(["-c", "echo; read line"]).env(VARIABLE, named.to_string());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        // Its environment can be read once it runs.
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
        assert_eq!(predecessor_of(child.id()), expected);
        child.wait().unwrap();
    }
}
