//! The ordinary deadlock ends without touching the StatefulSet, so Argo CD can keep running.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use super::release::{Release, application, test};
use crate::families::plain_helm::{COOKIE, PASSWORD};
use crate::harness::gitops::{Controller, Tool};
use crate::harness::runner::Test;
use crate::harness::world::World;

pub(super) fn tests() -> Vec<Test> {
    // Whether Argo CD 2 prunes the claims depends on a race, so one round would prove little.
    [(Tool::ArgoCd2, [4, 3, 3]), (Tool::ArgoCd3, [1, 1, 1])]
        .map(|(tool, rounds)| {
            test("the deadlock", tool, 2, move |world, tool| every_situation(world, tool, rounds))
        })
        .into()
}

fn every_situation(world: &World, tool: Tool, [unseen, with_profile, generated]: [u32; 3]) {
    let argo = Controller::start(world, tool);
    let release = Release::deploy(world, &argo, &[application(world, &argo)]);

    recover(&release, &argo, "as a user who can't see the Application", unseen);

    write_profile_and_secrets(world);
    recover(&release, &argo, "with a profile", with_profile);

    // This user could suspend the Application, but the ApplicationSet would undo that.
    fs::remove_file(world.work().join("profiles/mq.yaml")).expect("the profile");
    world.become_cluster_admin();
    argo.generate_application();
    recover(&release, &argo, "under an ApplicationSet", generated);
}

fn write_profile_and_secrets(world: &World) {
    world.write_profile();

    let secrets = json!({"password": PASSWORD, "erlangCookie": COOKIE});
    fs::write(world.secrets_file(), secrets.to_string()).expect("the secrets file");
    fs::set_permissions(world.secrets_file(), fs::Permissions::from_mode(0o600)).unwrap();
}

fn recover(release: &Release<'_>, argo: &Controller, situation: &str, rounds: u32) {
    let uid = || release.stateful_set()["metadata"]["uid"].take();
    let original = uid();

    for round in 1..=rounds {
        println!("       {}: round {round} {situation}", release.world.namespace.0);
        let traffic = release.ledger.start_traffic();
        release.deadlock();

        let recovered = release.mqctl("recover mq --strategy auto --yes");
        release.assert_claims_kept(&recovered);
        assert_eq!(uid(), original, "the StatefulSet was recreated: {}", recovered.summary());
        recovered.expect(0).assert_stderr(&["mq-0 is waiting for mq-1"]);
        drop(traffic);

        argo.until_synced();
        release.assert_intact();
    }
}
