//! Backups of a release that has lost its data, has an alarm, or is degraded.

use serde_json::json;

use super::{CREATE, RESTORE};
use crate::drill::advice::shell;
use crate::drill::ledger::Loss;
use crate::drill::release::Release;
use crate::harness::findings::{DOCTOR, problems};
use crate::harness::kills::STEP;
use crate::harness::outage::eval;
use crate::harness::running::RunResult;
use crate::harness::world::{NAME, World};

/// The broker forgets the limit when it starts again, so a process outside it keeps setting it.
const KEEP_ALARM: &str = r#"
    register(keep_alarm, spawn(fun Loop() ->
        catch rabbit_disk_monitor:set_disk_free_limit("900TB"),
        timer:sleep(500),
        Loop()
    end))."#;
const END_ALARM: &str =
    r#"exit(whereis(keep_alarm), kill), rabbit_disk_monitor:set_disk_free_limit("50MB")."#;

fn create(world: &World) -> String {
    let report = super::mqctl(world, &CREATE, &["--keep=1", "-o", "json"]).expect(0).json();
    report["backup"]["id"].as_str().expect("an ID").to_owned()
}

fn count_backups(world: &World) -> usize {
    let list = world.mqctl(&["backup", "list", NAME, "-o", "json"]).expect(0).json();
    list["backups"].as_array().expect("backups").len()
}

pub(super) fn lost_volume(release: &mut Release) {
    empty_backup_does_not_replace_good_one(release, |world| {
        world.namespace.kubectl(&["delete", "persistentvolumeclaim", "data-mq-0", "--wait=false"]);
        world.namespace.kubectl(&["delete", "pod", "mq-0"]);
    });
}

/// Kubernetes knows nothing of this loss.
pub(super) fn wiped_volume(release: &mut Release) {
    empty_backup_does_not_replace_good_one(release, |world| {
        let reset = "rabbitmqctl stop_app && rabbitmqctl reset && rabbitmqctl start_app";
        world.namespace.shell("mq-0", reset);
    });
}

fn empty_backup_does_not_replace_good_one(release: &mut Release, lose_data: fn(&World)) {
    let Release { world, ledger, advised, .. } = release;
    ledger.write_through("mq-0");
    let good = create(world);

    lose_data(world);
    world.mqctl(&["doctor", NAME, "--wait"]).expect(0);
    let empty = create(world);
    assert_eq!(count_backups(world), 2);
    world.mqctl(&RESTORE).expect(78).assert_stderr(&[&good, &empty]);

    let report = world.mqctl(&DOCTOR).json();
    let [finding] = problems(&report)[..] else { panic!("{report:#}") };
    assert!(finding["fix"].as_str().expect("a fix").contains(&good), "{finding:#}");
    advised.follow(world, finding);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);

    let report = world.mqctl(&DOCTOR).json();
    assert!(problems(&report).is_empty(), "{report:#}");
    create(world);
    assert_eq!(count_backups(world), 1, "the restore has ended the protection");
}

pub(super) fn disk_alarm(release: &mut Release) {
    let Release { world, ledger, .. } = &*release;
    ledger.write_through("mq-0");

    eval(world, "mq-0", KEEP_ALARM);

    let created = world.mqctl(&CREATE).expect(0);
    created.assert_stderr(&["warning: the backup is complete, but", "disk"]);
    assert_eq!(count_backups(world), 1);

    eval(world, "mq-0", END_ALARM);
    let report = world.mqctl(&DOCTOR).json();
    assert!(problems(&report).iter().all(|finding| finding["code"] != "BACKUP"), "{report:#}");
    let history = world.mqctl(&["history", NAME]).expect(0).stdout;
    assert!(!history.contains("failed"), "{history}");
}

pub(super) fn queue_short_of_a_member(release: &mut Release) {
    let Release { world, ledger, .. } = &*release;
    ledger.write_through("mq-0");
    world.namespace.shell("mq-0", "rabbitmq-queues delete_member quorum rabbit@mq-2.mq-headless");
    let history = || world.mqctl(&["history", NAME, "-o", "json"]).expect(0).json();
    let before = history();

    let refused = world.start(&CREATE).wait(STEP).expect(78).assert_stderr(&["`quorum`"]);
    assert_eq!(history(), before, "the backup has not started");

    follow_hint(world, &refused);
    world.mqctl(&CREATE).expect(0);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

fn follow_hint(world: &World, run: &RunResult) {
    let hint = run.stderr.lines().find_map(|line| line.strip_prefix("hint: "));
    World::run(&mut shell(world, hint.expect("a hint"))).expect(0);
}

/// The plan says how to create the Secret, and how to add a key that it lacks.
pub(super) fn secret_of_schedule(release: &mut Release) {
    let world = &mut release.world;
    let settings = json!({
        "repository": "s3:s3.example.com/backups", "schedule": "0 2 * * *", "secret": "restic",
        "image": "registry.example.com/mqctl:1",
    });
    world.set_field("/backup", settings);
    let plan = || world.mqctl(&["plan", NAME]).expect(0).stdout;

    for variable in ["AWS_ACCESS_KEY_ID=key", "RESTIC_PASSWORD=password"] {
        std::fs::write(world.work().join("restic.env"), variable).unwrap();
        let plan = plan();
        let command = plan.lines().find_map(|line| line.split_once("then run: "));
        World::run(&mut shell(world, command.expect("a warning").1)).expect(0);
    }

    assert!(!plan().contains("restic.env"));
    assert!(world.namespace.object("secret", "restic")["data"]["AWS_ACCESS_KEY_ID"].is_string());
}
