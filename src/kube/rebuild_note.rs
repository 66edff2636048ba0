//! Records a rebuild in an annotation of mqctl's Secret, which outlives the release and its
//! volumes.

use std::fmt;
use std::path::PathBuf;

/// The annotation. Its value is `OLD,OLD QUEUE_TYPE BACKUP` with `-` for an empty part, and at last
/// `finished PID`.
pub const REBUILD: &str = "mqctl/rebuild";

const FINISHED: &str = "finished ";
const EMPTY: &str = "-";

/// What a rebuild has to know again after an interruption. It is written before anything is
/// deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RebuildNote {
    /// The uids of the old volume claims, and the creation time of the old StatefulSet. The new
    /// objects have the same names, so only these tell the old cluster from the new one.
    pub old_objects: Vec<String>,
    /// The default queue type of the old cluster. Clients that name no type depend on it.
    pub queue_type: Option<String>,
    /// The absolute path of the definitions to import.
    pub backup: Option<PathBuf>,
}

impl RebuildNote {
    /// Returns `None` if the rebuild is finished.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text.starts_with(FINISHED) {
            return None;
        }

        let mut parts = text.splitn(3, ' ');
        let mut next_part = || parts.next().filter(|part| *part != EMPTY);
        let old_objects = next_part().into_iter().flat_map(|list| list.split(','));
        Some(Self {
            old_objects: old_objects.map(str::to_owned).collect(),
            queue_type: next_part().map(str::to_owned),
            backup: next_part().map(PathBuf::from),
        })
    }
}

impl fmt::Display for RebuildNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            self.old_objects.join(","),
            self.queue_type.clone().unwrap_or_default(),
            self.backup.as_ref().map(|file| file.display().to_string()).unwrap_or_default(),
        ];
        let parts = parts.map(|part| if part.is_empty() { EMPTY.to_owned() } else { part });
        f.write_str(&parts.join(" "))
    }
}

/// Returns the value of the annotation after this process has finished the rebuild.
pub(crate) fn finished_by(pid: &str) -> String {
    format!("{FINISHED}{pid}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_back_written_notes() {
        let full = RebuildNote {
            old_objects: vec!["u1".to_owned(), "2026-03-02T20:00:00Z".to_owned()],
            queue_type: Some("classic".to_owned()),
            backup: Some("/my backups/a.json".into()),
        };
        for note in [full, RebuildNote::default()] {
            assert_eq!(RebuildNote::parse(&note.to_string()), Some(note));
        }
        assert_eq!(RebuildNote::parse(&finished_by("77")), None);
    }
}
