//! The task that keeps the TCP connection to one router open, and drives its session.

use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::bgp::{BgpSessionStatus, BgpState};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{End, PeerSettings, socket};
use crate::route::Routes;
use crate::session::{ENDED_BY_ROUTER, Parameters, Saved, Session};

const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(8);
/// A session that has lasted this long resets the backoff.
const STABLE: Duration = Duration::from_secs(30);
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// How long the final NOTIFICATION message may take to be written.
const FLUSH_LIMIT: Duration = Duration::from_millis(100);
const IDLE_INTERVAL_MS: u64 = 60_000;

pub(super) struct Inherited {
    pub(super) socket: OwnedFd,
    pub(super) session: Saved,
    pub(super) since_ms: u64,
}

pub(super) struct Task {
    pub(super) settings: watch::Receiver<PeerSettings>,
    pub(super) routes: watch::Receiver<Routes>,
    pub(super) failures: watch::Receiver<u64>,
    pub(super) status: watch::Sender<BgpSessionStatus>,
    pub(super) end: oneshot::Receiver<End>,
}

impl Task {
    /// Returns the established session if it is to be handed over.
    pub(super) async fn run(
        mut self,
        mut inherited: Option<Inherited>,
    ) -> Option<(OwnedFd, Saved)> {
        let mut pause = RETRY_MIN;
        loop {
            let opened = match inherited.take() {
                Some(inherited) => Self::resume(inherited),
                None => {
                    self.status.send_modify(|it| it.state = BgpState::Connect);
                    let settings = self.settings.borrow().clone();
                    // Cancel-safe: a connection that is dropped has no session yet.
                    tokio::select! {
                        opened = open(&settings) => opened,
                        _ = &mut self.end => return None,
                    }
                }
            };
            let started = Instant::now();
            let error = match opened {
                Ok((mut stream, mut session)) => {
                    match self.drive(&mut stream, &mut session, started).await {
                        Ok(End::HandOver) => {
                            return Some((stream.into_std().ok()?.into(), session.save()?));
                        }
                        Ok(End::ShutDown) => {
                            session.shut_down(0);
                            flush(&mut stream, &session).await;
                            return None;
                        }
                        Err(error) => {
                            flush(&mut stream, &session).await;
                            error
                        }
                    }
                }
                Err(error) => error.to_string(),
            };
            self.report_failure(error);
            if started.elapsed() >= STABLE {
                pause = RETRY_MIN;
            }
            // Cancel-safe: both branches only wait.
            tokio::select! {
                () = sleep(pause) => pause = RETRY_MAX.min(pause * 2),
                _ = &mut self.end => return None,
            }
        }
    }

    fn resume(inherited: Inherited) -> io::Result<(TcpStream, Session)> {
        Ok((TcpStream::from_std(inherited.socket.into())?, Session::restore(inherited.session, 0)))
    }

    /// Runs the session, whose clock started at `started`. The error says why it has ended.
    async fn drive(
        &mut self,
        stream: &mut TcpStream,
        session: &mut Session,
        started: Instant,
    ) -> Result<End, String> {
        let elapsed_ms = || u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let (mut reader, mut writer) = stream.split();
        let mut buffer = vec![0; 16 * 1024];
        self.failures.mark_unchanged();
        loop {
            session.tick(elapsed_ms());
            session.announce(&self.routes.borrow_and_update());
            if let Some(why) = session.end() {
                return Err(why.to_owned());
            }
            self.report(session);
            let tick_ms = session.next_tick_ms().unwrap_or_else(|| elapsed_ms() + IDLE_INTERVAL_MS);
            // Cancel-safe: a read or write that is not selected has transferred nothing.
            tokio::select! {
                end = &mut self.end => return Ok(end.unwrap_or(End::ShutDown)),
                Ok(()) = self.failures.changed() => session.bfd_down(elapsed_ms()),
                Ok(()) = self.routes.changed() => {}
                () = sleep_until(started + Duration::from_millis(tick_ms)) => {}
                written = writer.write(session.output()), if !session.output().is_empty() => {
                    session.consume(written.map_err(|error| lost(session, &error))?);
                }
                read = reader.read(&mut buffer) => match read.map_err(|error| lost(session, &error))? {
                    0 => return Err(lost(session, &io::Error::other("the router closed the connection"))),
                    count => session.receive(&buffer[..count], elapsed_ms()),
                },
            }
        }
    }

    fn report(&self, session: &Session) {
        self.status.send_modify(|status| {
            if session.state() == BgpState::Established && status.state != BgpState::Established {
                tracing::info!(peer = status.peer, "BGP session established");
                status.since_ms = now_ms();
                status.established_total += 1;
            }
            (status.state, status.local_address) = (session.state(), Some(session.local_address()));
            status.announced = session.announced().collect();
        });
    }

    fn report_failure(&self, error: String) {
        self.status.send_modify(|status| {
            let was_established = status.state == BgpState::Established;
            let error =
                with_notification(error, status.last_error.as_deref().filter(|_| !was_established));
            if was_established || status.last_error.as_ref() != Some(&error) {
                tracing::warn!(peer = status.peer, error, "BGP session is down");
            }
            if was_established {
                status.since_ms = now_ms();
            }
            (status.state, status.announced, status.last_error) =
                (BgpState::Idle, Vec::new(), Some(error));
        });
    }
}

/// Keeps the router's last NOTIFICATION, which was in `previous`. After sending one, routers reset connections for a
/// while without a reason.
fn with_notification(error: String, previous: Option<&str>) -> String {
    let notification = previous.and_then(|it| Some(&it[it.find(ENDED_BY_ROUTER)?..]));
    match notification.filter(|_| !error.contains(ENDED_BY_ROUTER)) {
        Some(notification) => format!("{error}; before that, {notification}"),
        None => error,
    }
}

async fn open(settings: &PeerSettings) -> io::Result<(TcpStream, Session)> {
    let failed = |why: &dyn std::fmt::Display| {
        io::Error::other(format!("cannot connect to {}: {why}", settings.address))
    };
    let stream = match timeout(CONNECT_LIMIT, socket::connect(settings)).await {
        Ok(connected) => connected.map_err(|error| failed(&error))?,
        // The router's kernel silently drops segments that fail these checks.
        Err(_) => {
            return Err(failed(
                &"timed out; check firewalls, and that password and ttl_security match the router",
            ));
        }
    };
    let local_address = stream.local_addr()?.ip();
    let parameters = Parameters {
        local_asn: settings.local_asn,
        remote_asn: settings.remote_asn,
        router_id: match local_address {
            IpAddr::V4(address) => address,
            IpAddr::V6(_) => settings.router_id,
        },
        hold_time_s: settings.hold_time_s,
        local_address,
    };
    Ok((stream, Session::start(parameters, 0)))
}

fn lost(session: &Session, error: &io::Error) -> String {
    match session.state() {
        BgpState::OpenSent => format!(
            "{error}; check that the router has {} as a neighbor, and is not waiting after an earlier error",
            session.local_address()
        ),
        _ => error.to_string(),
    }
}

async fn flush(stream: &mut TcpStream, session: &Session) {
    // The connection is closed either way.
    let _written = timeout(FLUSH_LIMIT, stream.write_all(session.output())).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_notification_outlasts_later_connection_errors() {
        let refusal = |why| format!("{ENDED_BY_ROUTER}: {why}");
        let reset = with_notification("reset".into(), Some(&refusal("Bad Peer AS")));
        let refused = with_notification("refused".into(), Some(&reset));
        assert_eq!(refused, format!("refused; before that, {}", refusal("Bad Peer AS")));
        assert_eq!(with_notification(refusal("Cease"), Some(&refused)), refusal("Cease"));
        assert_eq!(with_notification("reset".into(), Some("refused")), "reset");
    }
}
