//! Open connections of a member that goes down.

use ballast_model::OnMemberDown;
use ballast_model::status::Health;

use super::*;

#[tokio::test]
async fn connections_of_a_member_that_is_down_are_reset_if_the_pool_says_so() {
    let cases = [
        (OnMemberDown::Keep, false, false),
        (OnMemberDown::Reset, false, true),
        (OnMemberDown::Reset, true, false),
    ];
    for (on_member_down, fail_open, is_reset) in cases {
        let mut site = Site::new();
        let (address, _echo) = echo().await;
        site.put_pool(|pool| {
            pool.members = vec![member(address)];
            (pool.on_member_down, pool.fail_open) = (on_member_down, fail_open);
        })
        .await;
        // A connection that is kept lasts until this timeout, which is longer than the interval of the watch.
        let listen = site.put_server(|server| server.tcp.idle_timeout_ms = 3_000).await;
        let mut client = TcpStream::connect(listen).await.unwrap();
        client.write_all(b"x").await.unwrap();
        within(client.read_exact(&mut [0])).await.unwrap();
        site.set_health(0, Health::Down);
        assert!(within(client.read(&mut [0])).await.is_err());
        site.until_reason(if is_reset { "member_down" } else { "idle_timeout" }).await;
    }
}
