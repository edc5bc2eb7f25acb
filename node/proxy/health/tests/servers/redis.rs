//! Redis.

use std::net::SocketAddr;
use std::process::Command;

use ballast_health::Programs;
use ballast_model::Kind;
use ballast_model::status::Health;
use serde_json::{Value, json};

use crate::harness::{Daemon, Folder, Node, check, free_address, pool, put, run, until};

const PACKAGE: &str = "redis-server";

pub(crate) struct Redis {
    _daemon: Daemon,
    pub(crate) address: SocketAddr,
    pub(crate) folder: Folder,
}

impl Redis {
    /// `{port}` and `{dir}` in `config` are replaced.
    pub(crate) async fn start(config: &str) -> Self {
        let (folder, address) = (Folder::new(), free_address());
        let common =
            "port {port}\ndir {dir}\nsave ''\nprotected-mode no\nrepl-diskless-sync-delay 0";
        let config = format!("bind {}\n{common}\n{config}\n", address.ip());
        let config = config
            .replace("{port}", &address.port().to_string())
            .replace("{dir}", &folder.path(""));
        let mut server = Command::new("redis-server");
        server.arg(folder.write("redis.conf", &config, 0o600));
        let daemon =
            Daemon::start(PACKAGE, &mut server, &folder.path("log"), "Ready to accept").await;
        Self { _daemon: daemon, address, folder }
    }

    fn follow(&self, host: &str, port: &str) {
        let (ip, own_port) = (self.address.ip().to_string(), self.address.port().to_string());
        let arguments = ["-h", &ip, "-p", &own_port, "REPLICAOF", host, port];
        assert_eq!(run(PACKAGE, Command::new("redis-cli").args(arguments)), "OK");
    }
}

#[tokio::test]
async fn authenticates_with_a_password_or_an_acl_user() {
    let server = Redis::start("requirepass hunter2\nuser check on >other +ping").await;
    let at = server.address;
    check(at, json!({ "type": "redis", "password": "hunter2" })).await.passes("Redis responded");
    check(at, json!({ "type": "redis" })).await.fails("check_server_error", "PING failed: NOAUTH");
    check(at, json!({ "type": "redis", "password": "guess" }))
        .await
        .fails("check_server_error", "AUTH failed: WRONGPASS");
    let as_user = |role| json!({ "type": "redis", "password": "other", "redis": { "user": "check", "role": role } });
    check(at, as_user("any")).await.passes("Redis responded");
    check(at, as_user("primary")).await.fails("check_server_error", "INFO failed: NOPERM");
}

#[tokio::test]
async fn pool_follows_the_primary() {
    let [first, second] = [Redis::start("").await, Redis::start("").await];
    let follow = |replica: &Redis, primary: SocketAddr| {
        replica.follow(&primary.ip().to_string(), &primary.port().to_string());
    };
    follow(&second, first.address);
    let monitor = json!({ "type": "redis", "redis": { "role": "primary" }, "interval_ms": 100 });
    let node = Node::start(
        pool(&[first.address, second.address]),
        monitor,
        Vec::new(),
        Programs::default(),
    );
    let is = |health: [Health; 2]| node.statuses().iter().map(|it| it.health).eq(health);
    until("the first primary", async || is([Health::Up, Health::Down])).await;
    let replica = || json!({ "type": "redis", "redis": { "role": "replica" } });
    until("replication", async || check(second.address, replica()).await.0.health == Health::Up)
        .await;

    second.follow("NO", "ONE");
    follow(&first, free_address());
    until("the second primary", async || is([Health::Down, Health::Up])).await;
    check(first.address, replica()).await.fails("check_wrong_role", "master_link_status:down");
}

#[tokio::test]
async fn script_speaks_the_inline_protocol() {
    let server = Redis::start("").await;
    let monitor = json!({ "type": "tcp", "timeout_ms": 30_000, "tcp": { "steps": [
        { "send_line": "PING", "expect": "+PONG" },
        { "send": "INFO replication\r\n", "expect_regex": "role:(master|slave)" },
        { "send_hex": "51 55 49 54 0d 0a", "expect_hex": "2b4f4b" },
    ] } });
    check(server.address, monitor).await.passes("3 steps passed");
}

/// Waits until the members are `up`, `down` or `standby` as expected.
async fn until_states(node: &Node, expected: [&str; 2]) {
    until(&expected.join(", "), async || {
        let states = node.statuses().into_iter().map(|member| match member.health {
            _ if member.is_standby() => "standby",
            Health::Up => "up",
            Health::Down => "down",
            Health::Checking | Health::Unmonitored => "unknown",
        });
        states.eq(expected)
    })
    .await;
}

#[tokio::test]
async fn replica_is_a_standby_only_while_it_works_and_the_pool_has_a_primary() {
    let [primary, replica] = [Redis::start("").await, Redis::start("").await];
    replica.follow(&primary.address.ip().to_string(), &primary.address.port().to_string());
    let start = |other: SocketAddr| {
        let monitor =
            json!({ "type": "redis", "redis": { "role": "primary" }, "interval_ms": 100 });
        Node::start(pool(&[other, replica.address]), monitor, Vec::new(), Programs::default())
    };
    let node = start(primary.address);
    until_states(&node, ["up", "standby"]).await;
    until_states(&start(free_address()), ["down", "down"]).await;
    replica.follow(&primary.address.ip().to_string(), &free_address().port().to_string());
    until_states(&node, ["up", "down"]).await;
    replica.follow(&primary.address.ip().to_string(), &primary.address.port().to_string());
    until_states(&node, ["up", "standby"]).await;
    drop(replica);
    until_states(&node, ["up", "down"]).await;
}

#[tokio::test]
async fn role_check_needs_a_second_monitor_to_show_that_the_standby_works() {
    let [primary, replica] = [Redis::start("").await, Redis::start("").await];
    replica.follow(&primary.address.ip().to_string(), &primary.address.port().to_string());
    let start = |second: Option<Value>| {
        let steps = json!([{ "send": "ROLE\r\nQUIT\r\n", "expect": "master" }]);
        let monitor = json!({ "type": "tcp", "role_check": true, "tcp": { "steps": steps }, "interval_ms": 100 });
        let mut pool = pool(&[primary.address, replica.address]);
        let second = second.map(|mut spec| {
            (spec["interval_ms"], pool["monitors"]) = (100.into(), json!(["m", "works"]));
            put(Kind::Monitor, "works", &spec)
        });
        Node::start(pool, monitor, Vec::from_iter(second), Programs::default())
    };
    until_states(&start(None), ["up", "down"]).await;
    until_states(&start(Some(json!({ "type": "redis" }))), ["up", "standby"]).await;
    let steps = json!([{ "send": "SET a 1\r\nQUIT\r\n", "expect_regex": "^.OK" }]);
    let node = start(Some(json!({ "type": "tcp", "tcp": { "steps": steps } })));
    until("the failure", async || node.statuses()[1].reason.starts_with("monitor works")).await;
    until_states(&node, ["up", "down"]).await;
}
