//! `doctor` reports an optional read that failed, but not one that was merely forbidden.

use serde_json::json;

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::DOCTOR;
use crate::fixtures::releases::{healthy_release, wanting_more_memory};

pub(super) const BROKEN: &str = "Error from server (BadRequest): broken";
const FORBIDDEN: &str = "Error from server (Forbidden): it is forbidden";

#[test]
fn reports_a_failed_read_of_the_client_path() {
    for kind in ["ingresses", "networkpolicies"] {
        let world = healthy_release();
        world.fail_times(&format!("kubectl * get {kind} *"), usize::MAX, BROKEN);

        let run = world.run(&DOCTOR);
        assert!(run.stdout.contains(&format!("read failed: kubectl get {kind}")), "{run}");
        assert!(!run.stdout.contains("All checks passed"), "{run}");
    }
}

#[test]
fn a_namespace_admin_gets_a_clean_report() {
    let world = healthy_release();
    world.fail_times("kubectl * --all-namespaces*", usize::MAX, FORBIDDEN);

    let run = world.run(&DOCTOR).assert_exit(0);
    assert!(run.stdout.contains("All checks passed"), "{run}");
}

#[test]
fn says_that_an_unread_secret_may_be_quoted() {
    for (error, is_reported) in [(BROKEN, true), (FORBIDDEN, false)] {
        let world = healthy_release();
        edit_object(&world, "pod.prodmq-0", |it| {
            it["spec"]["volumes"] = json!([{"name": "ldap", "secret": {"secretName": "ldap"}}]);
        });
        world.fail_times("kubectl * get * secret/ldap*", usize::MAX, error);

        let run = world.run(&DOCTOR);
        assert_eq!(run.stdout.contains("may show its values"), is_reported, "{run}");
        assert!(run.stdout.contains("3 of 3 brokers running"), "{run}");
    }
}

#[test]
fn a_policy_against_exec_counts_as_a_missing_permission() {
    for denial in [
        "The pods \"prodmq-0\" is invalid: : ValidatingAdmissionPolicy 'p' with binding 'b' denied request: not here",
        "Error from server: admission webhook \"p\" denied the request:\n\nunauthorized:\n  not here",
    ] {
        let world = with_doctor_probes(wanting_more_memory());
        world.fail_times("kubectl * exec *", usize::MAX, denial);

        for command in ["status", "doctor"] {
            let run = world.run(&[command, "prodmq"]).assert_exit(69);
            assert!(run.stdout.contains("you aren't allowed to create pods/exec ("), "{run}");
            for words in ["respond", "quota", "recognize", "failed"] {
                assert!(!run.stdout.contains(words), "{words}: {run}");
            }
        }
        for command in ["upgrade", "recover"] {
            let run = world.run(&[command, "prodmq", "--yes"]).assert_exit(77);
            run.assert_unchanged();
            assert!(run.stderr.contains("not here") && run.stderr.contains("RIGHTS"), "{run}");
        }
    }
}
