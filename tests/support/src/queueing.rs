//! An origin with a known capacity, and an open-loop load generator, for tests of balancing under load.
//!
//! Both use threads that sleep, so their timing is exact and they take little CPU.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Instant;

mod generator;
mod origin;

pub use generator::{Generator, Results};
pub use origin::{Behavior, QueueingOrigin};

/// Blocks the thread until `at`.
#[expect(
    clippy::disallowed_methods,
    reason = "the delay is the purpose, and the runtime's timers are only exact to 1 ms"
)]
pub fn sleep_until(at: Instant) {
    // tidy: it models a service time or paces arrivals, and waits for no condition.
    std::thread::sleep(at.saturating_duration_since(Instant::now()));
}

/// Reads one HTTP/1.1 message whose body has a `Content-Length`, and returns its head in lower case.
fn read_message(reader: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    head.make_ascii_lowercase();
    let length =
        head.lines().find_map(|line| line.strip_prefix("content-length:")?.trim().parse().ok());
    io::copy(&mut reader.take(length.unwrap_or(0)), &mut io::sink())?;
    Ok(head)
}

fn send(reader: &mut BufReader<TcpStream>, message: &str) -> io::Result<()> {
    reader.get_mut().write_all(message.as_bytes())
}
