use super::member::{receive, send};
use super::*;
use crate::wait::wait_for;

async fn member() -> SocketAddr {
    // Assume that the port is free for UDP too. If another process takes it meanwhile, only this test fails.
    let free = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = free.local_addr().unwrap();
    drop(free);
    tokio::spawn(async move { serve("one", &[address]).await });
    wait_for("the member to listen", SLACK, async || {
        tokio::net::TcpStream::connect(address).await.is_ok()
    })
    .await
    .unwrap();
    address
}

#[tokio::test]
async fn a_successful_exchange_reports_the_member_and_client_addresses() {
    let target = member().await;
    for options in [ExchangeOptions::tcp(target), ExchangeOptions::udp(target)] {
        let report = ask(&options).await.unwrap();
        assert_eq!((report.exchanged.len(), report.members()), (4, BTreeSet::from(["one"])));
        assert!(report.is_transparent(), "{report:?}");
    }
}

#[tokio::test]
async fn a_lost_duplicated_or_corrupted_byte_is_detected() {
    let mut sent = Vec::new();
    send(&mut sent, 200_000).await.unwrap();
    receive(&mut sent.as_slice(), 200_000).await.unwrap();
    for place in [0, 1_447, 65_521, 199_998] {
        let mut lost = sent.clone();
        lost.remove(place);
        lost.push(0);
        let mut doubled = sent.clone();
        doubled.insert(place, sent[place]);
        let mut changed = sent.clone();
        changed[place] ^= 1;
        for content in [lost, doubled, changed] {
            let found = receive(&mut content.as_slice(), 200_000).await;
            assert!(found.is_err(), "at {place}");
        }
    }
}
