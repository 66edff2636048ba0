//! `doctor --bundle` writes one archive that contains `doctor`'s report and its evidence.

mod secrets;

use std::collections::BTreeMap;

use insta::assert_snapshot;
use serde_json::json;

use crate::canaries;
use crate::fixtures::brokers::{doctor_probe, with_doctor_probes};
use crate::fixtures::charts::{OUTDATED_BUDGET, with_helm_record};
use crate::fixtures::credentials::{bound_password, with_applied_binding};
use crate::fixtures::outages::one_pod_without_image;
use crate::fixtures::recordings::{SCENARIOS_DIR, recorded_scenario};
use crate::harness::objects::{self, PASSWORD};
use crate::harness::world::{SECRETS_FILE, World};

const FILE: &str = "work/b.tar.gz";
const BUNDLE: [&str; 5] = ["doctor", "prodmq", "--bundle", "--file", "b.tar.gz"];

fn files(world: &World) -> BTreeMap<String, String> {
    canaries::unpack(&world.path(FILE))
}

/// Checks that the bundle contains the report that `doctor` prints, and returns it.
#[track_caller]
fn assert_same_findings(world: &World, target: &[&str]) -> String {
    let live = world.run(&[&["doctor", "-v"], target].concat());
    let saved =
        world.run(&[&["doctor", "--bundle", "--file", "b.tar.gz"], target].concat()).assert_exit(0);
    assert!(saved.changes().is_empty(), "{saved}");

    let report = files(world).remove("findings.txt").unwrap();
    assert_eq!(comparable(&report), comparable(&live.stdout));
    report
}

/// Removes the fingerprints, which a bundle replaces, and the ages, which grow between two runs.
fn comparable(page: &str) -> String {
    let is_age = |word: &str| {
        word.trim_end_matches([',', ')', ';', ':'])
            .strip_suffix(['d', 'h', 'm', 's'])
            .is_some_and(|n| n.parse::<u32>().is_ok())
    };
    page.split(' ')
        .filter(|word| {
            !word.starts_with("sha256:") && !word.starts_with("${MASKED_") && !is_age(word)
        })
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
fn writes_one_private_archive_of_readable_files() {
    let world = one_pod_without_image();
    let run = world.run(&BUNDLE).assert_exit(0);
    assert_eq!(run.wrote, ["work/b.tar.gz (600)"]);
    let files = files(&world);
    assert_snapshot!(run.output() + &files.keys().cloned().collect::<Vec<_>>().join("\n"), @r"
    $ mqctl doctor prodmq --bundle --file b.tar.gz   [exit 0]
    Saved b.tar.gz (22 files). Verdict: unhealthy
    bundle.json
    definitions.json
    doctor/01-helm-list.json
    doctor/02-kubectl-get-events.json
    doctor/03-kubectl-exec-prodmq-0.txt
    doctor/04-kubectl-exec-prodmq-1.txt
    doctor/05-kubectl-exec-prodmq-2.txt
    doctor/06-kubectl-get-events.json
    doctor/07-kubectl-get.json
    doctor/08-kubectl-logs-prodmq-0.txt
    doctor/09-kubectl-logs-prodmq-1.txt
    doctor/10-kubectl-logs-prodmq-2.txt
    events.json
    findings.txt
    helm-records.json
    helm-version.txt
    kubernetes-version.json
    logs.txt
    mqctl-objects.json
    objects.json
    profile.yaml
    used-secrets.json
    ");
    assert!(files["findings.txt"].contains("× IMG  prodmq-2 cannot pull its image"), "{files:#?}");
    assert_eq!(files["profile.yaml"], "format: 1\nnamespace: rabbitmq\n");
}

#[test]
fn names_the_file_after_the_release_and_prints_json() {
    let world = one_pod_without_image();
    world.run(&["doctor", "prodmq", "--bundle", "--dry-run"]).assert_exit(0).assert_unchanged();
    let run = world.run(&["doctor", "prodmq", "--bundle", "-o", "json"]).assert_exit(0);
    let json = run.json();
    assert_eq!(
        [&json["kind"], &json["verdict"], &json["written"]],
        [&json!("Bundle"), &json!("unhealthy"), &json!(true)]
    );
    assert_eq!(run.wrote, [format!("work/{} (600)", json["file"].as_str().unwrap())]);
    assert!(run.wrote[0].starts_with("work/prodmq-bundle-20"), "{run}");
}

#[test]
fn gives_the_same_findings_for_each_recorded_problem() {
    for entry in std::fs::read_dir(SCENARIOS_DIR).unwrap() {
        assert_same_findings(
            &recorded_scenario(entry.unwrap().file_name().to_str().unwrap()).world(),
            &["rmq"],
        );
    }
}

#[test]
fn gives_the_same_findings_for_other_charts() {
    assert!(
        assert_same_findings(
            &with_doctor_probes(with_helm_record(OUTDATED_BUDGET, "deployed")),
            &["prodmq"]
        )
        .contains("RECORD-API")
    );
}

#[test]
fn keeps_flags_failed_reads_and_differing_secrets() {
    let world = with_doctor_probes(World::installed());
    world.secrets_file("ANOTHERCOOKIE0123456789", PASSWORD);
    let probe = doctor_probe("prodmq-0", true).replace("\"login\":true", "\"login\":false");
    let cookie = format!("\"cookie\":\"{}\"", secrets::hash(objects::COOKIE).to_uppercase());
    world.write("cluster/probe.prodmq-0", &probe.replace("\"cookie\":null", &cookie));
    world.respond(
        "kubectl * exec --stdin prodmq-1 *",
        1,
        "",
        "error: unable to upgrade connection",
    );
    let page = assert_same_findings(&world, &["prodmq", "--context", "other", "--namespace", "mq"]);
    for text in [
        "differs from the one in the profile, so",
        "mqctl --context other --namespace mq credentials rotate",
        "read failed:",
    ] {
        assert!(page.contains(text), "{page}");
    }
    assert!(!page.contains(&secrets::hash(objects::COOKIE)[..12]), "a hash confirms a guess");
}

#[test]
fn keeps_an_error_far_before_the_end_of_a_log() {
    let world = with_doctor_probes(World::installed());
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &objects::running(false)));
    world.write("cluster/probe.prodmq-1", &doctor_probe("prodmq-1", false));
    let line = |level: &str, text: &str| {
        format!("[pod/prodmq-1/rabbitmq] 2026-03-02 08:00:01.2+00:00 [{level}] <0.1.0> {text}\n")
    };
    world.write(
        "cluster/log.prodmq-1",
        &[
            line("notice", "start"),
            line("error", "{error,enospc}"),
            line("info", "ok").repeat(2500),
        ]
        .concat(),
    );
    assert!(assert_same_findings(&world, &["prodmq"]).contains("{error,enospc}"));
}

#[test]
fn rejects_flags_that_would_be_ignored() {
    let world = World::new();
    for flags in [["--bundle", "--wait"], ["--bundle", "--only=COOKIE"], ["--file", "b.tar.gz"]] {
        world.run(&[&["doctor", "prodmq"][..], &flags].concat()).assert_exit(64);
    }
}

#[test]
fn does_not_replace_other_files() {
    let world = one_pod_without_image();
    let run = world
        .run(&["doctor", "prodmq", "--bundle", "--file", &SECRETS_FILE["work/".len()..]])
        .assert_exit(64);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    error: `--file`: `profiles/prodmq.secrets.yaml` is neither a new file nor an earlier bundle; nothing was changed
    hint: choose a new file name, such as --file bundle.tar.gz
    ");
    for _ in 0..2 {
        world.run(&BUNDLE).assert_exit(0);
    }
}

#[test]
fn writes_nothing_without_a_cluster() {
    let world = one_pod_without_image();
    world.respond("kubectl * get *", 1, "", "Unable to connect to the server: i/o timeout");
    world.run(&BUNDLE).assert_exit(69).assert_unchanged();
}

#[test]
fn leaves_no_file_if_it_is_killed() {
    let world = one_pod_without_image();
    world.run_killed("kill/after", "*definitions:export", &BUNDLE).assert_unchanged();
    world.run(&BUNDLE).assert_exit(0);
}

#[test]
fn reports_what_it_could_not_read() {
    let world = one_pod_without_image();
    let refusal = "Error from server (Forbidden): secrets \"prodmq-mqctl-credentials\" is forbidden: User \"ci\" cannot get resource \"secrets\"";
    world.respond("kubectl * json secret/prodmq-mqctl-credentials", 1, "", refusal);
    let run = world.run(&BUNDLE).assert_exit(0);
    assert!(
        run.stderr.contains("you aren't allowed to get secrets")
            && run.stderr.contains("may appear unmasked"),
        "{run}"
    );
    assert!(files(&world)["bundle.json"].contains("cannot get resource"));
}

#[test]
fn contains_no_generated_password() {
    let world = with_applied_binding(with_doctor_probes(World::installed()));
    let password = bound_password(&world);
    world.respond("kubectl * logs *", 0, &format!("seen {password}\n"), "");
    assert_same_findings(&world, &["prodmq"]);

    let all: String = files(&world).into_values().collect();
    assert!(all.contains("seen "), "{all}");
    assert!(!all.contains(&password) && !all.contains(&objects::base64(&password)), "{all}");
}
