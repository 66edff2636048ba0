//! The journal, which anyone who can write a ConfigMap can forge.

use mqctl::kube::target::Target;
use mqctl::live::journal::StoredJournal;
use serde_json::json;

use crate::readers::Reader;

pub(crate) const READER: Reader =
    Reader { name: "journal", texts: &[], words: &WORDS, share: 10, read };

const WORDS: [&str; 12] = [
    "List",
    r#""items":[{"kind":"Namespace"}],"#,
    r#""namespace":"kube-system","#,
    r#""ordinals":{"start":9},"#,
    "--all",
    "../",
    r"\u001b[2J",
    r"\n",
    "4294967295",
    "-1",
    "null",
    r#""rebuilt""#,
];

fn read(input: &[u8]) -> bool {
    let stored = StoredJournal::read(&json!({
        "metadata": {"labels": {"app.kubernetes.io/managed-by": "mqctl"}},
        "data": {"format": "1", "journal.json": String::from_utf8_lossy(input)},
    }));
    let Some(journal) = stored.content() else { return false };

    if let Some(recovery) = &journal.recovery {
        let set = recovery.stateful_set.manifest();
        assert_eq!(set["kind"], "StatefulSet");
        assert!(set["items"].is_null() && set["metadata"]["namespace"].is_null());
        assert!(set["spec"]["replicas"].as_u64() <= Some(64) && set["spec"]["ordinals"].is_null());
        assert!(recovery.details.lost.iter().all(|pod| !pod.starts_with('-')));
    }
    assert!(journal.history.iter().all(|entry| !entry.user.contains(['\x1b', '\n'])));

    // Whatever mqctl accepts, it must be able to write back and read again.
    let written = journal.manifest(&Target::default(), "journal", None);
    assert_eq!(StoredJournal::read(&written).content(), Some(journal));
    true
}
