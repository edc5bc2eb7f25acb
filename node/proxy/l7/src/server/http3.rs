//! Serves an HTTP/3 connection (RFC 9114): one exchange for each request stream.
//!
//! As with HTTP/2, the streams are futures of the connection's task. All that are ready are polled, and then their data is
//! sent together.
//!
//! Invariant: a connection outlives its streams. When it ends, each request has been counted once.

mod control;
mod driver;
mod limits;
mod stream;

use std::future::poll_fn;
use std::rc::Rc;

use ballast_quic::{Accepted, Service};
use ballast_telemetry::FailureReason;
use ballast_workers::{Admitted, ConnectionTask, Refused};

use self::driver::Driver;
use crate::server::refusal;
use crate::session::record::Record;
use crate::session::worker::HttpWorker;
use crate::session::{Session, Version};

impl Service for HttpWorker {
    fn serve(self: Rc<Self>, accepted: Accepted) -> ConnectionTask {
        let Accepted { admitted, peer, local, connection } = accepted;
        let Admitted { server, admission, guard, count, .. } = admitted;
        let mut session = Session::new(self, server, peer, local, admission, guard);
        (session.version, session.tls_version) = (Version::Http3, "1.3");
        let start_us = session.worker.context.clock.now_us();
        Box::pin(async move {
            let _count = count;
            let quic = match connection {
                Ok(quic) => quic,
                Err(why) => {
                    let failure = (FailureReason::TlsHandshake, why.as_str());
                    return Record::handshake_failed(&session, start_us, "", failure);
                }
            };
            // Boxed, because `FuturesUnordered` would otherwise move futures of several KiB.
            let run = |start| ballast_http::boxed(|| stream::run(start));
            let mut driver = Driver::new(&mut session, quic, start_us, run);
            poll_fn(|cx| driver.poll(cx)).await;
            driver.conclude().await;
        })
    }

    fn refused(&self, refused: &Refused) {
        // The clock does not advance while no connection is open.
        self.context.clock.tick();
        refusal::words(self, refused, false);
    }
}
