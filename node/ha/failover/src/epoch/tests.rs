use std::process::Command;

use nix::sched::{CloneFlags, unshare};

use super::*;

#[test]
fn every_start_has_a_greater_epoch() {
    let dir = tempfile::tempdir().unwrap();
    let epochs = [0; 3].map(|current| next(dir.path(), current));
    assert!(epochs[0] > 1_700_000_000 && epochs.is_sorted_by(|a, b| a < b), "{epochs:?}");
    assert_eq!(choose(&dir.path().join(FILE), 0, 1_000), epochs[2] + 1, "the clock was set back");
    assert_eq!(next(dir.path(), epochs[2] + 500), epochs[2] + 501);
}

#[test]
fn a_damaged_file_gives_a_greater_epoch_and_is_repaired() {
    for damage in [&b""[..], b"many\n", b"\xff\0\0", b"4294967295\n", b"99999999999\n"] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE);
        // Quick starts take the epoch ahead of the clock.
        let last = [0; 5].map(|current| next(dir.path(), current))[4];
        fs::write(&path, damage).unwrap();
        assert!(choose(&path, 0, 1_000) > last, "the clock was set back");
        let epoch = next(dir.path(), 0);
        assert!(epoch > last && epoch < u32::MAX);
        assert_eq!(read(&path).unwrap(), epoch);
    }
}

#[test]
fn epochs_rise_on_a_full_disk() {
    unshare(CloneFlags::CLONE_NEWNS).expect("a mount namespace needs root");
    let run = |command: &mut Command| assert!(command.status().unwrap().success(), "{command:?}");
    run(Command::new("mount").args(["--make-rprivate", "/"]));
    for content in [Some("4000000000\n"), Some(""), None] {
        let dir = tempfile::tempdir().unwrap();
        run(Command::new("mount").args(["-t", "tmpfs", "-o", "size=64k", "tmpfs"]).arg(dir.path()));
        if let Some(content) = content {
            fs::write(dir.path().join(FILE), content).unwrap();
        }
        fs::write(dir.path().join("filler"), vec![1; 128 * 1024]).unwrap_err();
        let (first, second) = (next(dir.path(), 0), next(dir.path(), 0));
        fs::remove_file(dir.path().join("filler")).unwrap();
        let third = next(dir.path(), 0);
        run(Command::new("umount").arg(dir.path()));
        assert!(first < second && second < third, "{content:?}: {first}, {second}, {third}");
    }
}
