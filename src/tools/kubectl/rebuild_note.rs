//! Records a rebuild in an annotation of mqctl's Secret, which outlives the release and its volumes. Pure.

use std::fmt;
use std::path::PathBuf;

/// The annotation. Its value is `OLD,OLD QUEUE_TYPE BACKUP` with `-` for an empty part, and at last `finished PID`.
pub const REBUILD: &str = "mqctl/rebuild";

const FINISHED: &str = "finished ";
const EMPTY: &str = "-";

/// What a rebuild has to know again after an interruption. It is written before anything is deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RebuildNote {
    /// The uids of the old volume claims, and the creation time of the old StatefulSet. The new objects have the same
    /// names, so only these tell the old cluster from the new one.
    pub old_objects: Vec<String>,
    /// The default queue type of the old cluster. Clients that name no type depend on it.
    pub queue_type: Option<String>,
    /// The absolute path of the definitions to import.
    pub backup: Option<PathBuf>,
}

impl RebuildNote {
    /// Returns `None` if the rebuild is finished.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, ' ').map(|part| Some(part).filter(|part| *part != EMPTY));
        let mut next = || parts.next().flatten();
        let old_objects = next().map_or_else(Vec::new, |list| list.split(',').map(str::to_owned).collect());
        let note = Self { old_objects, queue_type: next().map(str::to_owned), backup: next().map(PathBuf::from) };
        (!text.starts_with(FINISHED)).then_some(note)
    }
}

impl fmt::Display for RebuildNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let backup = self.backup.as_ref().map(|file| file.display().to_string());
        let parts = [Some(self.old_objects.join(",")), self.queue_type.clone(), backup];
        let parts = parts.map(|part| part.filter(|part| !part.is_empty()).unwrap_or_else(|| EMPTY.to_owned()));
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
