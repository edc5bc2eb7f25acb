//! Listeners of datagrams that a worker can't serve.

use std::sync::atomic::AtomicBool;

use tokio::net::UdpSocket;

use super::*;
use crate::datagram::{DatagramHandler, DatagramListener};

/// How long a client waits before it asks again.
const RETRY: Duration = Duration::from_millis(50);

/// Answers each datagram with the worker's index; the first worker can't while it is `short`.
#[derive(Clone, Default)]
struct Indexed {
    worker: usize,
    short: Arc<AtomicBool>,
}

impl DatagramFactory for Indexed {
    fn build(&self, worker: &Rc<WorkerContext>) -> Rc<dyn DatagramHandler> {
        Rc::new(Self { worker: worker.index, short: Arc::clone(&self.short) })
    }
}

impl DatagramHandler for Indexed {
    fn serve(self: Rc<Self>, listener: DatagramListener) -> io::Result<ConnectionTask> {
        if self.worker == 0 && self.short.load(Ordering::Relaxed) {
            return Err(io::Error::other("too little of everything"));
        }
        Ok(Box::pin(async move {
            let mut ignored = [0; 8];
            while !listener.is_closed() {
                tokio::select! {
                    () = listener.turned() => {}
                    Ok((_, peer)) = listener.socket.recv_from(&mut ignored) => {
                        listener.socket.send_to(&[self.worker as u8], peer).await.unwrap();
                    }
                }
            }
        }))
    }
}

/// The index of the worker that answers a new client. It asks again, always from the same port: what came to a
/// socket before its worker turned out to be short is lost.
async fn answering(address: SocketAddr) -> u8 {
    let client = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    client.connect(address).await.unwrap();
    let asking = async {
        let mut index = [0];
        loop {
            client.send(b"x").await.unwrap();
            if let Ok(received) = tokio::time::timeout(RETRY, client.recv(&mut index)).await {
                received.unwrap();
                return index[0];
            }
        }
    };
    tokio::time::timeout(PATIENCE, asking).await.expect("an answer")
}

/// The kernel went on giving it the datagrams of its share of the clients.
#[tokio::test]
async fn what_one_worker_cannot_serve_is_for_the_others_until_it_can() {
    let address = vacant();
    let short = Arc::new(AtomicBool::new(true));
    let udp = Indexed { worker: 0, short: Arc::clone(&short) };
    let mut site = Site::with_datagrams(|_| {}, Arc::new(udp));
    let applied = site.edit(&[pool(), server_of(Protocol::Udp, "a", address)]).await;
    let told = format!("not all workers are listening on {address}: too little of everything");
    assert!(applied.errors[0].ends_with(&told), "{:?}", applied.errors);
    assert!(!applied.listeners[0].listening);
    for _ in 0..16 {
        assert_eq!(answering(address).await, 1);
    }
    short.store(false, Ordering::Relaxed);
    until(|| site.plane.listener_statuses()[0].listening).await;
    assert_eq!(site.plane.applied().borrow().errors, Vec::<String>::new());
    let mut answered = [false; 2];
    // By chance it may take a few.
    while answered != [true; 2] {
        answered[usize::from(answering(address).await)] = true;
    }
}
