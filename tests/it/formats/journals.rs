use mqctl::live::journal::{FORMAT, StoredJournal};
use serde_json::{Value, json};

use super::{COMMITS, read};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::migrations::ready_to_migrate;
use crate::harness::objects;
use crate::harness::world::{JOURNAL, World};

/// Each recorded journal, with its ConfigMap.
fn recorded() -> Vec<(String, Value, Value)> {
    let mut all = Vec::new();
    for commit in &COMMITS[1..] {
        for line in read(commit, "journals.jsonl").lines() {
            let mut line: Value = serde_json::from_str(line).unwrap();
            let mut config_map = objects::journal(&line["journal"]);
            config_map["data"]["format"] = line["format"].take();
            config_map["metadata"]["labels"] = line["labels"].take();
            all.push((format!("{commit} {}", line["kind"]), line["journal"].take(), config_map));
        }
    }
    all
}

/// The paths whose values `new` doesn't have. A default may be left out.
fn lost(old: &Value, new: &Value, path: &str) -> Vec<String> {
    match old {
        Value::Object(fields) => {
            let each =
                fields.iter().map(|(key, old)| lost(old, &new[key], &format!("{path}/{key}")));
            each.flatten().collect()
        }
        Value::Array(elements) => elements
            .iter()
            .enumerate()
            .flat_map(|(index, old)| lost(old, &new[index], path))
            .collect(),
        Value::Null | Value::Bool(false) if new.is_null() => Vec::new(),
        _ if old == new => Vec::new(),
        _ => vec![path.to_owned()],
    }
}

#[test]
fn every_journal_opens_whole() {
    let converted = ["/operation/scale", "/operation/switch-chart/hasKnownDifferences"];
    for (name, old, config_map) in recorded() {
        let stored = StoredJournal::read(&config_map);
        let new = json!(stored.content().unwrap_or_else(|| panic!("{name}: {stored:?}")));

        let mut lost = lost(&old, &new, "");
        // Only the fields that mqctl would apply are kept of a saved StatefulSet.
        lost.retain(|path| {
            !converted.contains(&path.as_str()) && !path.contains("tatefulSet/metadata")
        });
        assert_eq!(lost, [""; 0], "{name}");
    }
}

#[test]
fn the_fields_that_changed_keep_their_meaning() {
    let migrated = |content: Value| {
        let mut config_map = objects::journal(&content);
        config_map["data"]["format"] = "3".into();
        json!(StoredJournal::read(&config_map).content().unwrap())
    };
    let with_kind =
        |words: &str| recorded().into_iter().find(|(name, ..)| name.contains(words)).unwrap().1;

    assert_eq!(migrated(with_kind("605d3ead \"scale"))["operation"], "upgrade");

    let mut switch = with_kind("605d3ead \"switch-chart");
    for (has_differences, waived) in [(false, 0), (true, 7)] {
        switch["operation"]["switch-chart"]["hasKnownDifferences"] = has_differences.into();
        let intended = migrated(switch.clone())["operation"]["switch-chart"]["intended"].take();
        assert_eq!(intended["confirmed"].as_array().unwrap().len(), waived);
    }

    let mut replace = with_kind("3ef79711 \"replace");
    replace["recovery"]["details"]["deletesClaim"] = true.into();
    assert_eq!(migrated(replace)["recovery"]["details"]["withNewClaims"], json!(["prodmq-2"]));
}

#[test]
fn every_interrupted_operation_can_be_abandoned() {
    let installed = with_doctor_probes(World::installed());
    for (name, old, config_map) in recorded() {
        // A migration has a second release to clean up.
        let world = if old["migration"].is_null() { installed.copy() } else { ready_to_migrate() };
        world.write(JOURNAL, &config_map.to_string());
        // Kubernetes has a revision of the template that was saved.
        for saved in [&old["savedStatefulSet"], &old["recovery"]["statefulSet"]] {
            if saved.is_object() {
                let data = json!({"spec": {"template": saved["spec"]["template"]}});
                let revision = json!({"kind": "ControllerRevision", "metadata": {"name": "prodmq-1"}, "data": data});
                world.write("revisions", &format!("{revision}\n"));
            }
        }

        let status = world.run(&["status", "prodmq", "-o", "json"]);
        assert!(!status.stdout.contains("JOURNAL"), "{name}: {status}");

        let abandon = world.run(&["abandon", "prodmq", "--dry-run"]);
        if name.contains("switch-chart") {
            // This profile has the built-in chart, so the switch is all but done.
            assert!(abandon.stderr.contains("# finishes the switch"), "{name}: {abandon}");
            continue;
        }
        assert!(
            abandon.code == Some(0) && !abandon.stdout.contains("new journal"),
            "{name}: {abandon}"
        );
    }
}

#[test]
fn an_upgrade_finishes_a_scaling_and_keeps_the_history() {
    for (name, old, config_map) in
        recorded().into_iter().filter(|(name, ..)| name.contains("scale"))
    {
        let world = World::installed();
        world.write(JOURNAL, &config_map.to_string());
        let status = world.run(&["status", "prodmq", "-o", "json"]).json();
        assert_eq!(status["unfinished"]["finish"], "mqctl upgrade prodmq", "{name}");

        world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
        let new = world.journal();
        assert!(new["operation"].is_null(), "{name}: {new}");
        assert_eq!(new["history"][1], old["history"][1], "{name}");
        assert_eq!(new["lastBackup"], old["lastBackup"], "{name}");
    }
}

#[test]
fn a_newer_journal_is_called_newer_and_never_discarded() {
    let world = with_doctor_probes(World::installed());
    let mut newer = objects::journal(&json!({"somethingNew": true}));
    newer["data"]["format"] = (FORMAT + 1).to_string().into();
    world.write(JOURNAL, &newer.to_string());

    for (command, code) in [("status", 4), ("doctor", 4), ("upgrade", 78), ("abandon", 78)] {
        let run = world.run(&[command, "prodmq", "--confirm", "prodmq"]).assert_exit(code);
        run.assert_unchanged();
        let printed = format!("{}{}", run.stdout, run.stderr);
        assert!(
            printed.contains("written by a newer mqctl") && !printed.contains("abandon"),
            "{run}"
        );
    }
}

#[test]
fn a_damaged_journal_with_the_old_labels_is_replaced_at_the_first_try() {
    let world = World::installed();
    let (_, _, mut config_map) = recorded().swap_remove(0);
    config_map["data"]["journal.json"] = "{".into();
    world.write(JOURNAL, &config_map.to_string());

    let run = world.run(&["abandon", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    assert_eq!(world.count_calls("kubectl * label configmaps*"), 0, "{run}");
}

#[test]
fn the_annotations_from_before_the_journal_still_count() {
    let secret: Value = serde_json::from_str(&read(COMMITS[0], "secret.json")).unwrap();
    let last_backup = secret["metadata"]["annotations"]["mqctl/last-backup"].as_str().unwrap();
    let backup: Value = serde_json::from_str(last_backup).unwrap();
    let annotated = |key: &str, value: &str| {
        let world = World::installed();
        edit_object(&world, "secret.prodmq-mqctl-credentials", |it| {
            it["metadata"]["annotations"][key] = value.into();
        });
        world
    };

    let world = annotated("mqctl/last-backup", last_backup);
    assert_eq!(
        world.run(&["status", "prodmq", "-o", "json"]).json()["lastBackup"]["id"],
        backup["id"]
    );
    world.run(&["restart", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(world.journal()["lastBackup"], backup);

    // No broker may start on a volume that is only half filled.
    let restore =
        json!({"backup": backup, "oldObjects": [], "isFilled": false, "startsLinks": false});
    let notes = [
        ("mqctl/restore", restore.to_string(), "a restore"),
        ("mqctl/rebuild", "u1,u2 - -".to_owned(), "a rebuild"),
    ];
    for (key, note, words) in notes {
        let run = annotated(key, &note).run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
        assert!(run.stderr.contains(&format!("{words} of `prodmq` was interrupted")), "{run}");
    }
    annotated("mqctl/rebuild", "finished 7")
        .run(&["upgrade", "prodmq", "--dry-run"])
        .assert_exit(0);
}
