use ballast_balance::ResolvedMember;
use ballast_model::{
    AcmeAccountSpec, AcmeSource, AnyDraft, ChallengeType, DnsMember, Draft, Edit, Kind, PolicyRule,
    PolicySpec, PoolSpec, PoolTls, RegionSpec, TemporaryNetwork,
};
use ballast_test_kit::certificates::Leaf;

use ballast_balance::Observed;

use super::*;
use crate::challenges::tests::state;

/// A configuration that is edited step by step, and its compiler.
struct Bench {
    config: Config,
    index: u64,
    compiler: Compiler,
}

impl Bench {
    fn new() -> Self {
        let compiler = Compiler::new(
            1,
            PersistenceKey::new(&[0; 32]),
            Arc::new(CounterRegistry::new(1)),
            Arc::new(|_| Err("sealed".to_owned())),
        );
        let mut bench = Self { config: Config::default(), index: 0, compiler };
        bench.edit(&[pool("p"), server("a", 80, |_| {})]);
        bench
    }

    fn edit(&mut self, edits: &[Edit]) -> Outcome {
        self.index += 1;
        self.config = self.config.edited(edits, self.index, 0).unwrap();
        self.compiler.compile(&self.config, 0)
    }

    fn slot(&self, name: &str) -> Arc<VirtualServerSlot> {
        Arc::clone(self.compiler.slot(&format!("{name}-uid")).expect(name))
    }
}

fn pool(name: &str) -> Edit {
    Edit::put(AnyDraft::Pool(Draft::new(name, PoolSpec::default())), format!("{name}-uid"))
}

fn server(name: &str, port: u16, adjust: impl FnOnce(&mut VirtualServerSpec)) -> Edit {
    let listen = ([10, 0, (port >> 8) as u8, port as u8], port).into();
    let mut spec = VirtualServerSpec::new(Protocol::Http, listen, "p");
    adjust(&mut spec);
    Edit::put(AnyDraft::VirtualServer(Draft::new(name, spec)), format!("{name}-uid"))
}

#[test]
fn an_edit_replaces_the_content_of_the_slot_and_not_the_slot() {
    let mut bench = Bench::new();
    let before = bench.slot("a");
    let outcome = bench.edit(&[server("a", 81, |spec| spec.connection_limit = Some(7))]);
    let after = bench.slot("a");
    assert!(Arc::ptr_eq(&before, &after));
    assert_eq!(before.current().load_full().unwrap().connection_limit, 7);
    assert!(outcome.retired.is_empty());
}

#[test]
fn only_what_changed_is_compiled() {
    let mut bench = Bench::new();
    let others: Vec<_> = (0..10_000).map(|n| server(&format!("s{n}"), 1_000 + n, |_| {})).collect();
    assert_eq!(bench.edit(&others).compiled_count, 10_000);
    assert_eq!(
        bench
            .edit(&[server("s77", 1_077, |spec| spec.http.access_log.enabled = false)])
            .compiled_count,
        1
    );
    assert_eq!(bench.edit(&[pool("q")]).compiled_count, 0);
    assert_eq!(bench.edit(&[]).compiled_count, 0);
}

#[test]
fn answers_to_authorities_come_and_go_with_their_order() {
    let mut bench = Bench::new();
    bench.edit(&[server("streams", 81, |spec| spec.protocol = Protocol::Tcp)]);
    let has_answers = |bench: &Bench, name: &str| {
        bench.slot(name).current().load_full().unwrap().challenges.is_some()
    };
    assert!(!has_answers(&bench, "a"));
    bench.compiler.set_challenges(&state(ChallengeType::Http01, "a.test", "token.thumb"));
    assert_eq!(bench.edit(&[]).compiled_count, 1);
    assert!(has_answers(&bench, "a") && !has_answers(&bench, "streams"));
    assert_eq!(bench.edit(&[]).compiled_count, 0);
    bench.compiler.set_challenges(&State::default());
    assert_eq!(bench.edit(&[]).compiled_count, 1);
    assert!(!has_answers(&bench, "a"));
}

#[test]
fn policies_are_compiled_anew_when_a_network_leaves_its_region() {
    let mut bench = Bench::new();
    let rule = PolicyRule { deny_regions: vec!["bots".to_owned()], ..PolicyRule::new("out", None) };
    let policy = PolicySpec::new(vec![rule]);
    let cidr = "192.0.2.0/24".parse().unwrap();
    let temporary = vec![TemporaryNetwork { cidr, until_ms: 1_000 }];
    let region = RegionSpec { temporary, ..RegionSpec::default() };
    bench.edit(&[
        Edit::put(AnyDraft::Region(Draft::new("bots", region)), "bots-uid"),
        Edit::put(AnyDraft::Policy(Draft::new("guard", policy)), "guard-uid"),
        server("a", 80, |spec| spec.policies = vec!["guard".to_owned()]),
    ]);
    assert!(!bench.compiler.has_changed_regions(999));
    assert_eq!(bench.compiler.compile(&bench.config, 999).compiled_count, 0);
    assert!(bench.compiler.has_changed_regions(1_000));
    assert_eq!(bench.compiler.compile(&bench.config, 1_000).compiled_count, 1);
    assert!(!bench.compiler.has_changed_regions(u64::MAX - 1));
}

#[test]
fn a_change_of_the_pool_reaches_the_virtual_server_without_compiling_it() {
    let mut bench = Bench::new();
    let server = bench.slot("a").current().load_full().unwrap();
    let spec = PoolSpec { connect_timeout_ms: 77, ..PoolSpec::default() };
    let outcome = bench.edit(&[Edit::put(AnyDraft::Pool(Draft::new("p", spec)), "unused")]);
    assert_eq!(outcome.compiled_count, 0);
    assert_eq!(server.pool.current().load().spec().connect_timeout_ms, 77);
}

#[test]
fn former_slots_of_pools_are_not_kept_and_follow_them_while_a_virtual_server_lags() {
    let mut bench = Bench::new();
    let timed = |connect_timeout_ms| {
        let spec = PoolSpec { connect_timeout_ms, ..PoolSpec::default() };
        Edit::put(AnyDraft::Pool(Draft::new("p", spec)), "unused")
    };
    for round in 1..20 {
        let change = server("a", 80, |spec| spec.http.header_timeout_ms = 1_000 + round);
        bench.edit(&[timed(100 + round), change]);
    }
    assert!(bench.compiler.former_slots.len() <= 1, "{}", bench.compiler.former_slots.len());
    let held = Arc::clone(&bench.slot("a").current().load_full().unwrap().pool);
    bench.edit(&[pool("q"), server("b", 81, |spec| spec.pool = "q".to_owned())]);
    bench.compiler.servers.get_mut("b-uid").unwrap().error = Some("no certificate".to_owned());
    bench.edit(&[timed(555), server("a", 80, |_| {})]);
    bench.edit(&[timed(777)]);
    assert_eq!(held.current().load().spec().connect_timeout_ms, 777);
}

#[test]
fn former_slot_is_served_through_while_its_virtual_server_lags() {
    let mut bench = Bench::new();
    let former = bench.slot("a").current().load_full().unwrap();
    let spec = PoolSpec { connect_timeout_ms: 77, ..PoolSpec::default() };
    let change = server("a", 80, |spec| spec.http.header_timeout_ms = 1_000);
    bench.edit(&[Edit::put(AnyDraft::Pool(Draft::new("p", spec)), "unused"), change]);
    assert!(former.pool.is_retired());
    // As if what it has become could not be compiled.
    bench.slot("a").store(Some(Arc::clone(&former)));
    bench.compiler.servers.get_mut("a-uid").unwrap().error = Some("no certificate".to_owned());
    assert!(bench.compiler.is_served_through(&former.pool));
    bench.compiler.servers.get_mut("a-uid").unwrap().error = None;
    assert!(!bench.compiler.is_served_through(&former.pool));
}

#[test]
fn disabling_and_deleting_retire_the_slot() {
    let mut bench = Bench::new();
    let first = bench.slot("a");
    let outcome = bench.edit(&[server("a", 80, |spec| spec.enabled = false)]);
    assert!(Arc::ptr_eq(&outcome.retired[0], &first));
    assert!(bench.compiler.slot("a-uid").is_none());
    bench.edit(&[server("a", 80, |_| {})]);
    let second = bench.slot("a");
    assert_ne!(first.id, second.id);
    assert!(Arc::ptr_eq(&first.counters, &second.counters), "what was counted stays");
    let outcome = bench.edit(&[Edit::delete(Kind::VirtualServer, "a")]);
    assert!(Arc::ptr_eq(&outcome.retired[0], &second));
}

#[test]
fn nothing_is_kept_of_a_deleted_virtual_server_that_was_disabled_first() {
    let mut bench = Bench::new();
    let names = |bench: &Bench| {
        let all = bench.compiler.counters.all();
        all.iter().map(|counters| counters.name().to_string()).collect::<Vec<_>>()
    };
    bench.edit(&[server("a", 80, |spec| spec.enabled = false), server("b", 81, |_| {})]);
    assert_eq!(names(&bench), ["a", "b"]);
    bench.edit(&[Edit::delete(Kind::VirtualServer, "a")]);
    assert_eq!(names(&bench), ["b"]);
}

#[test]
fn a_deleted_pool_is_retired() {
    let mut bench = Bench::new();
    bench.edit(&[pool("q"), server("a", 80, |spec| spec.pool = "q".to_owned())]);
    let slot = Arc::clone(&bench.slot("a").current().load_full().unwrap().pool);
    assert!(!slot.is_retired());
    bench.edit(&[server("a", 80, |_| {}), Edit::delete(Kind::Pool, "q")]);
    assert!(slot.is_retired());
}

#[test]
fn another_protocol_needs_another_slot() {
    let mut bench = Bench::new();
    let first = bench.slot("a");
    let outcome = bench.edit(&[server("a", 80, |spec| spec.protocol = Protocol::Tcp)]);
    assert!(outcome.retired.is_empty(), "what is under way goes on");
    assert!(Arc::ptr_eq(&outcome.replaced[0], &first));
    let second = bench.slot("a");
    assert_ne!(second.id, first.id);
    let outcome = bench.edit(&[Edit::delete(Kind::VirtualServer, "a")]);
    let retired: Vec<_> = outcome.retired.iter().map(|slot| slot.id).collect();
    assert_eq!(retired, [second.id, first.id]);
}

/// A certificate for one name, as an edit.
fn certificate(number: usize) -> Edit {
    Leaf::self_signed(&[&format!("site-{number}.test")]).put(&format!("c{number}"))
}

#[test]
fn of_ten_thousand_certificates_only_the_one_that_changed_is_read_anew() {
    let mut bench = Bench::new();
    let count = ballast_model::limits::CERTIFICATE_MAX_COUNT;
    let mut edits: Vec<_> = (0..count).map(certificate).collect();
    edits.push(server("tls", 443, |spec| {
        spec.protocol = Protocol::Https;
        spec.certificates = (0..count).map(|number| format!("c{number}")).collect();
    }));
    bench.edit(&edits);
    assert_eq!(bench.compiler.error("tls-uid"), None);
    let before = bench.compiler.certificates();
    assert_eq!(before.len(), count);
    bench.edit(&[certificate(7)]);
    let after = bench.compiler.certificates();
    let is_same = |uid: &String| Arc::ptr_eq(&before[uid], &after[uid]);
    let changed: Vec<_> = before.keys().filter(|uid| !is_same(uid)).collect();
    assert_eq!(changed, ["c7-uid"]);
}

/// Their next revision was never read: they were told of as expired for as long as they existed.
#[test]
fn certificates_are_in_use_while_a_virtual_server_or_a_pool_names_them() {
    let mut bench = Bench::new();
    let tls = |enabled, number: usize| {
        server("tls", 443, |spec| {
            spec.protocol = Protocol::Https;
            spec.certificates = vec![format!("c{number}")];
            spec.enabled = enabled;
        })
    };
    let pool = |client_certificate: Option<&str>| {
        let client_certificate = client_certificate.map(str::to_owned);
        let tls = Some(PoolTls { verify: false, client_certificate, ..PoolTls::default() });
        let spec = PoolSpec { tls, ..PoolSpec::default() };
        Edit::put(AnyDraft::Pool(Draft::new("p", spec)), "unused")
    };
    let mut in_use = |edits: &[Edit]| {
        bench.edit(edits);
        bench.compiler.certificates().keys().cloned().collect::<Vec<_>>()
    };
    let all = [certificate(1), certificate(2), certificate(3)];
    in_use(&all);
    assert_eq!(in_use(&[tls(true, 1), pool(Some("c3"))]), ["c1-uid", "c3-uid"]);
    assert_eq!(in_use(&[tls(true, 2)]), ["c2-uid", "c3-uid"]);
    assert_eq!(in_use(&[pool(None)]), ["c2-uid"]);
    assert_eq!(in_use(&[tls(false, 2)]), [""; 0]);
}

#[test]
fn certificate_is_in_use_until_the_next_one_can_be_read() {
    let mut bench = Bench::new();
    let tls = |name: &str| {
        server("tls", 443, |spec| {
            spec.protocol = Protocol::Https;
            spec.certificates = vec![name.to_owned()];
        })
    };
    let [one, other] = ["one.test", "other.test"].map(|name| Leaf::self_signed(&[name]));
    let spec = Leaf { key_pem: other.key_pem, ..one }.spec();
    let broken = AnyDraft::Certificate(Draft::new("broken", spec));
    bench.edit(&[certificate(1), certificate(2), Edit::put(broken, "broken-uid"), tls("c1")]);
    bench.edit(&[tls("broken")]);
    assert!(bench.compiler.error("tls-uid").is_some());
    assert!(bench.compiler.certificates().contains_key("c1-uid"), "it is served with still");
    bench.edit(&[tls("c2")]);
    assert_eq!(bench.compiler.certificates().keys().collect::<Vec<_>>(), ["c2-uid"]);
}

#[test]
fn clients_are_shown_the_former_certificate_until_the_first_of_an_authority_comes() {
    let mut bench = Bench::new();
    let own = Leaf::self_signed(&["site.test"]).spec();
    let awaited = ballast_model::CertificateSpec::by_acme(AcmeSource::new("ca", ["site.test"]));
    let certificate = |name: &str, spec| {
        Edit::put(AnyDraft::Certificate(Draft::new(name, spec)), format!("{name}-uid"))
    };
    let tls = |name: &str, port, certificate: &str| {
        server(name, port, |spec| {
            spec.protocol = Protocol::Https;
            spec.certificates = vec![certificate.to_owned()];
        })
    };
    let account = AcmeAccountSpec::at("https://ca.test/directory");
    let account = Edit::put(AnyDraft::AcmeAccount(Draft::new("ca", account)), "ca-uid");
    let certificates = [account, certificate("own", own), certificate("awaited", awaited)];
    bench.edit(&certificates);
    bench.edit(&[tls("new", 443, "awaited"), tls("moved", 444, "own")]);
    // The authority may have to connect to it.
    assert!(bench.slot("new").current().load_full().unwrap().tls.is_some());
    assert_eq!(bench.compiler.error("new-uid"), None);
    let before = bench.slot("moved").current().load_full().unwrap();
    bench.edit(&[tls("moved", 444, "awaited")]);
    let after = bench.slot("moved").current().load_full().unwrap();
    assert!(Arc::ptr_eq(&before, &after));
    assert!(bench.compiler.error("moved-uid").unwrap().contains("has not been issued"));
    // Else it would never come.
    bench.compiler.set_challenges(&state(ChallengeType::TlsAlpn01, "site.test", "token.thumb"));
    bench.edit(&[]);
    let asked = bench.slot("moved").current().load_full().unwrap();
    assert!(asked.challenges.is_some());
    assert!(Arc::ptr_eq(before.tls.as_ref().unwrap(), asked.tls.as_ref().unwrap()));
    bench.compiler.set_challenges(&State::default());
    bench.edit(&[]);
    assert!(bench.slot("moved").current().load_full().unwrap().challenges.is_none());
}

/// With `member_metrics`, a pool in front of something that is often deployed counted for each address that there had
/// ever been.
#[test]
fn nothing_is_kept_of_addresses_that_a_name_has_no_more() {
    let mut bench = Bench::new();
    let spec =
        PoolSpec { dns_members: vec![DnsMember::new("app.test", 80)], ..PoolSpec::default() };
    bench.edit(&[Edit::put(AnyDraft::Pool(Draft::new("p", spec)), "unused")]);
    let counters = bench.compiler.counters.pool("p");
    for last in 1..5 {
        let address = ([10, 0, 0, last], 80).into();
        let found = ResolvedMember { address, weight: 1, priority: 0, leaving: false };
        let names = BTreeMap::from([(("app.test".to_owned(), Some(80)), vec![found])]);
        let resolved = Arc::new(BTreeMap::from([("p".to_owned(), Arc::new(names))]));
        assert_eq!(bench.compiler.observe(Observed { resolved, ..Observed::default() }, 0), 1);
        let pool = bench.compiler.pools.pool("p").unwrap();
        counters.member(&pool.members()[0].name);
        assert_eq!(counters.members().len(), 1);
    }
}

fn site(name: &str, pool: &str) -> Edit {
    let mut spec = SiteSpec::new(vec![format!("{name}.test")], vec!["a".to_owned()]);
    spec.pool = pool.to_owned();
    Edit::put(AnyDraft::Site(Draft::new(name, spec)), format!("{name}-site"))
}

#[test]
fn a_change_of_one_site_compiles_no_other() {
    let mut bench = Bench::new();
    let sites: Vec<_> = (0..1_000).map(|n| site(&format!("s{n}"), "p")).collect();
    assert_eq!(bench.edit(&sites).compiled_site_count, 1_000);
    let serving = |bench: &Bench, host: &str| {
        bench.slot("a").current().load_full().unwrap().sites.as_ref()?.of(host).cloned()
    };
    let other = serving(&bench, "s8.test").unwrap();
    let outcome = bench.edit(&[pool("q"), site("s7", "q")]);
    assert_eq!((outcome.compiled_count, outcome.compiled_site_count), (0, 1));
    assert_eq!(serving(&bench, "s7.test").unwrap().pool.current().load().name(), "q");
    assert_eq!(bench.edit(&[Edit::delete(Kind::Site, "s7")]).compiled_site_count, 0);
    assert!(serving(&bench, "s7.test").is_none());
    assert!(Arc::ptr_eq(&other, &serving(&bench, "s8.test").unwrap()));
    let outcome = bench.edit(&[server("a", 80, |spec| spec.http.via = false)]);
    assert_eq!(outcome.compiled_site_count, 999);
    assert!(!serving(&bench, "s8.test").unwrap().http.via);
}
