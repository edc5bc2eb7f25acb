//! The disk tier, on real files.

use std::fs;
use std::path::{Path, PathBuf};

use super::*;

const DISK_BYTES: u64 = 16 << 20;
const LENGTH: usize = 50_000;

impl Site {
    async fn on_disk(directory: &Path, missed: Option<Value>) -> Self {
        let store = CacheStore::new(2 << 20).with_disk(directory.to_owned(), DISK_BYTES);
        let site = Self::with_store(
            json!({"cache": {"key": {"per_user": true, "cookies": ["id"]}}}),
            store,
        );
        let missed: Vec<_> = missed
            .into_iter()
            .map(|it| ("shop".to_owned(), serde_json::from_value::<PurgeRequest>(it).unwrap()))
            .collect();
        site.disk().open(Arc::clone(&site.services.cache), Box::new(move |_| missed.clone()));
        site.disk().settle().await;
        site.services.cache.lease().renew(u64::MAX, 0);
        site.serves_file(1, LENGTH);
        site
    }

    fn disk(&self) -> &Arc<CacheDisk> {
        self.services.cache.disk().unwrap()
    }

    /// Checks the bodies of numbered files, and returns the number of hits.
    async fn hits(&self, numbers: std::ops::Range<usize>, length: usize) -> usize {
        let mut count = 0;
        for target in numbers.map(|number| format!("/{number}")) {
            let got = self.get(&target, &[]).await;
            assert!(got.body == file(&target, 1, length), "{target}");
            count += usize::from(got.result == "hit");
            self.disk().settle().await;
        }
        count
    }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).unwrap().map(|it| it.unwrap().path()).collect()
}

#[tokio::test]
async fn responses_survive_a_restart_and_purged_ones_do_not() {
    local(async {
        let directory = tempfile::tempdir().unwrap();
        let old = Site::on_disk(directory.path(), None).await;
        assert_eq!([old.hits(0..200, LENGTH).await, old.hits(0..200, LENGTH).await], [0, 200]);
        old.purge(json!({"urls": ["/0"]}));
        old.purge(json!({"urls": ["/3"], "soft": true}));
        old.send(with_method("PUT", "/1")).await;
        old.disk().close().await;
        let new = Site::on_disk(directory.path(), Some(json!({"urls": ["/2"]}))).await;
        assert_eq!(new.result("/3", &[]).await, "revalidated");
        assert_eq!([new.hits(0..3, LENGTH).await, new.hits(3..200, LENGTH).await], [0, 197]);
        assert_eq!(
            old.hits(4..200, LENGTH).await,
            196,
            "the old process of an upgrade still reads"
        );
        assert_eq!((new.stats().disk_entry_count, new.disk().problem()), (200, None));
    })
    .await;
}

#[tokio::test]
async fn the_directory_is_bounded_and_keeps_what_clients_use() {
    local(async {
        let directory = tempfile::tempdir().unwrap();
        let site = Site::on_disk(directory.path(), None).await;
        for start in (0..800).step_by(20) {
            site.hits(start..start + 20, LENGTH).await;
            assert_eq!(site.hits(0..1, LENGTH).await, 1);
            assert!(
                files(directory.path()).iter().map(|it| it.metadata().unwrap().len()).sum::<u64>()
                    <= DISK_BYTES
            );
        }
        assert_eq!(site.hits(500..800, LENGTH).await, 300);
        site.services.cache.set_quotas(vec![(1 << 20, vec!["shop".to_owned()])]);
        site.hits(800..810, LENGTH).await;
        assert!((DISK_BYTES / 4..=DISK_BYTES / 2).contains(&site.stats().disk_used_bytes));
    })
    .await;
}

#[tokio::test]
async fn damage_to_any_file_costs_only_hits() {
    local(async {
        // One read, several reads, and slices.
        for (length, count) in [(LENGTH, 20), (400_000, 4), (1_200_000, 2)] {
            for seed in 0..12 {
                let directory = tempfile::tempdir().unwrap();
                let site = Site::on_disk(directory.path(), None).await;
                site.serves_file(0, length);
                site.get("/0", &[]).await;
                site.disk().settle().await;
                site.purge(json!({"all": true}));
                site.serves_file(1, length);
                site.hits(0..count, length).await;
                site.disk().close().await;
                let extension = ["data", "data", "index"][seed % 3];
                for path in files(directory.path())
                    .iter()
                    .filter(|it| it.extension().is_some_and(|it| it == extension))
                {
                    let mut bytes = fs::read(path).unwrap();
                    let offset = bytes.len() * seed / 12;
                    match bytes.get_mut(offset) {
                        Some(byte) if seed % 4 > 0 => *byte ^= 1,
                        _ => bytes.truncate(offset),
                    }
                    fs::write(path, bytes).unwrap();
                }
                let site = Site::on_disk(directory.path(), None).await;
                site.serves_file(1, length);
                // Half of the runs find the damage after a revalidation.
                site.advance_s(seed as u64 % 2 * 60);
                site.hits(0..count, length).await;
                assert!(extension == "index" || site.disk().problem().is_some(), "{length} {seed}");
                site.hits(0..count, length).await;
                assert_eq!(site.hits(0..count, length).await, count, "{length} {seed}");
                site.disk().close().await;
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_directory_that_another_process_uses_leaves_the_memory_cache_working() {
    local(async {
        let directory = tempfile::tempdir().unwrap();
        let _owner = Site::on_disk(directory.path(), None).await;
        let site = Site::on_disk(directory.path(), None).await;
        assert_eq!([site.hits(0..1, LENGTH).await, site.hits(0..1, LENGTH).await], [0, 1]);
        assert!(site.disk().problem().unwrap().ends_with("another process is using it"));
    })
    .await;
}

#[tokio::test]
async fn credentials_and_responses_for_one_user_are_not_written() {
    let directory = tempfile::tempdir().unwrap();
    let site = Site::on_disk(directory.path(), None).await;
    site.serves(200, &[FRESH, ("Vary", "Cookie")]);
    for field in [("Cookie", "id=secret"), ("Authorization", "Bearer secret")] {
        site.get("/", &[field]).await;
    }
    site.disk().settle().await;
    assert_eq!((site.stats().entry_count, site.stats().disk_entry_count), (2, 1));
    for path in files(directory.path()) {
        assert!(!String::from_utf8_lossy(&fs::read(path).unwrap()).contains("secret"));
    }
}

#[tokio::test]
async fn invalidations_that_the_disk_has_not_recorded_reach_the_next_process() {
    local(async {
        let directory = tempfile::tempdir().unwrap();
        let old = Site::on_disk(directory.path(), None).await;
        old.hits(0..4, LENGTH).await;
        old.send(with_method("PUT", "/0")).await;
        old.disk().close().await;
        old.send(with_method("PUT", "/1")).await;
        let _gate = old.serves_gated(200, &[]);
        let mut running = Box::pin(old.send(with_method("PUT", "/2")));
        assert!(poll!(&mut running).is_pending());
        let open = &old.disk().open_invalidations()["shop"];
        assert_eq!(open.urls.len(), 2);
        let new = Site::on_disk(directory.path(), Some(json!(open))).await;
        assert_eq!([new.hits(0..3, LENGTH).await, new.hits(3..4, LENGTH).await], [0, 1]);
    })
    .await;
}

#[tokio::test]
async fn a_slow_disk_is_still_read_if_the_member_cannot_supply_the_file() {
    const SLICED: usize = 1 << 20;
    local(async {
        for status in [503, 404] {
            let directory = tempfile::tempdir().unwrap();
            let site = Site::on_disk(directory.path(), None).await;
            site.serves_file(1, SLICED);
            site.hits(0..1, SLICED).await;
            let (begun, _) = site.host.run(&site.filters, get("/0", &[])).await;
            // Reads from the page cache never count as slow.
            for file in files(directory.path()).iter().map(|it| fs::File::open(it).unwrap()) {
                file.sync_all().unwrap();
                rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).unwrap();
            }
            let now = std::time::Instant::now();
            while !site.disk().latency().record(now, now + Duration::from_secs(600)) {}
            site.serves(status, &[]);
            assert!(read(begun.body).await.unwrap() == file("/0", 1, SLICED).as_bytes());
        }
    })
    .await;
}

#[tokio::test]
async fn eviction_spares_the_slices_of_a_running_download() {
    download_while_the_disk_fills(Vec::new()).await;
    download_while_the_disk_fills(vec![(3 << 19, vec!["shop".to_owned()])]).await;
}

async fn download_while_the_disk_fills(quotas: Vec<(usize, Vec<String>)>) {
    const SLICED: usize = 2 << 20;
    local(async {
        let directory = tempfile::tempdir().unwrap();
        let site = Site::on_disk(directory.path(), None).await;
        site.services.cache.set_quotas(quotas);
        site.serves_file(1, SLICED);
        for start in (0..SLICED).step_by(1 << 18) {
            site.get("/large", &[("Range", &format!("bytes={start}-{start}"))]).await;
            site.disk().settle().await;
        }
        let (begun, _) = site.host.run(&site.filters, get("/large", &[])).await;
        site.serves_file(1, LENGTH);
        site.hits(0..400, LENGTH).await;
        assert!(read(begun.body).await.unwrap() == file("/large", 1, SLICED).as_bytes());
    })
    .await;
}
