//! The names of a schedule's files. Nothing else at the destination is read or deleted.

use std::cmp::Reverse;

use ballast_model::backup_schedule::ScheduledBackup;
use chrono::{DateTime, NaiveDateTime};

const SUFFIX: &str = "%Y%m%dT%H%M%S%.3fZ.age";

/// Files such as `backup-daily-3f9c01ab-20270103T020000.000Z.age`.
pub(crate) struct Series {
    pub(crate) prefix: String,
}

impl Series {
    /// The cluster's UID is part of the names, so that a clone or a rebuilt cluster cannot delete the original's backups.
    pub(crate) fn new(schedule: &str, cluster_uid: &str) -> Self {
        Self { prefix: format!("backup-{schedule}-{cluster_uid:.8}-") }
    }

    pub(crate) fn at(&self, created_at_ms: u64) -> ScheduledBackup {
        let time = DateTime::from_timestamp_millis(created_at_ms.cast_signed()).unwrap_or_default();
        ScheduledBackup { file: format!("{}{}", self.prefix, time.format(SUFFIX)), created_at_ms }
    }

    /// The files among `names` that belong to the series, newest first.
    pub(crate) fn select(&self, names: &[String]) -> Vec<ScheduledBackup> {
        let parse = |name: &String| {
            let time =
                NaiveDateTime::parse_from_str(name.strip_prefix(&self.prefix)?, SUFFIX).ok()?;
            Some(self.at(time.and_utc().timestamp_millis().try_into().ok()?))
                .filter(|it| it.file == *name)
        };
        let mut backups: Vec<_> = names.iter().filter_map(parse).collect();
        backups.sort_by_key(|it| Reverse(it.created_at_ms));
        backups.dedup();
        backups
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_other_schedules_clusters_and_people_are_not_selected() {
        let series = Series::new("daily", "0123456789");
        let (old, new) = (series.at(1_000), series.at(1_800_000_000_123));
        assert_eq!(new.file, "backup-daily-01234567-20270115T080000.123Z.age");
        let names = [
            old.file.clone(),
            new.file.clone(),
            new.file.clone(),
            format!("{}.keep", old.file),
            format!("{}../node.json", series.prefix),
            Series::new("daily", "9876543210").at(5).file,
            Series::new("daily-01234567", "0123456789").at(5).file,
        ];
        assert_eq!(series.select(&names), [new, old]);
    }
}
