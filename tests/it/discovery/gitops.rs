//! Argo CD and Flux would undo a stop or a recovery, and Argo CD 2 would prune the volumes.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::assertions::assert_refusal;
use crate::fixtures::cluster::{edit_object, read_object};
use crate::fixtures::commands::{RECOVER_AUTO, UPGRADE};
use crate::fixtures::outages::{ordered_deadlock, unmanaged_deadlock};
use crate::fixtures::releases::{
    APPLICATION, healthy_release, mark_for_argo_cd_2, unmanaged_release, with_argo_cd,
    with_edited_profile, with_flux,
};
use crate::fixtures::terminal::{at_terminal, read_until_exit};
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const STOP: [&str; 4] = ["stop", "prodmq", "--confirm", "prodmq"];
const SKIP_RECONCILE: &str = "argocd.argoproj.io/skip-reconcile";

fn of_flux(spec: &Value, annotations: &Value) -> World {
    with_flux(unmanaged_release(), spec, annotations)
}

/// The Application is in another cluster.
fn out_of_sight(world: World) -> World {
    mark_for_argo_cd_2(&world, "statefulset.prodmq");
    world
}

fn plan(world: &World, command: &str) -> String {
    world.run(&[command, "prodmq", "--dry-run", "-v"]).assert_exit(0).stdout
}

fn position(run: &Transcript, pattern: &str) -> usize {
    let found = run.changes().iter().position(|call| call.fits(pattern));
    found.unwrap_or_else(|| panic!("no call fits `{pattern}`\n{run}"))
}

#[test]
fn a_stop_suspends_flux_until_the_start() {
    let stop = plan(&of_flux(&json!({}), &json!({})), "stop");
    assert!(stop.contains(r#""spec":{"suspend":true}"#) && !stop.contains("Resume"), "{stop}");

    let by_mqctl = json!({"mqctl/suspended-for": "rabbitmq/prodmq"});
    let start = plan(&of_flux(&json!({"suspend": true}), &by_mqctl), "start");
    assert!(start.contains("Resume Flux Kustomization `apps`"), "{start}");
}

#[test]
fn what_a_person_has_suspended_stays_so() {
    let world = of_flux(&json!({"suspend": true}), &json!({}));
    edit_object(&world, "statefulset.prodmq", |set| set["spec"]["replicas"] = json!(0));
    let start = plan(&world, "start");
    assert!(start.contains("Start 3 brokers") && !start.contains("Flux"), "{start}");
}

#[test]
fn suspends_argo_cd_2_with_and_without_a_profile() {
    for world in [healthy_release(), unmanaged_release()] {
        let stop = plan(&with_argo_cd(world), "stop");
        assert!(stop.contains("Suspend Argo CD Application `shop`"), "{stop}");
    }
}

#[test]
fn a_suspended_flux_does_not_hide_an_active_argo_cd() {
    let world = with_argo_cd(of_flux(&json!({"suspend": true}), &json!({})));
    let stop = plan(&world, "stop");
    assert!(stop.contains("Suspend Argo CD") && !stop.contains("Flux"), "{stop}");
}

#[test]
fn the_release_name_does_not_say_that_an_unseen_application_is_paused() {
    let world = out_of_sight(unmanaged_release());
    let refusal = assert_refusal(&world.run(&STOP), 78);
    assert_snapshot!(&refusal[refusal.find("warning: ").unwrap()..], @r#"
    warning: Argo CD Application `shop` may undo these steps unless it's paused

    error: mqctl can't tell whether Argo CD Application `shop` is paused; nothing was changed
    hint: kubectl --namespace argocd patch applications.argoproj.io/shop --field-manager mqctl --type merge --patch '{"metadata":{"annotations":{"argocd.argoproj.io/skip-reconcile":"true","mqctl/suspended-for":"rabbitmq/prodmq"}}}'
          # ask someone with access to run this; the namespace may differ
    hint: once it's paused, run the same command with --gitops-paused
    see: mqctl explain GITOPS
    "#);

    let stop = world.run(&[&STOP[..], &["--gitops-paused"]].concat()).assert_exit(0);
    assert!(stop.stdout.contains("Keep Argo CD Application `shop` paused"), "{stop}");

    let start = world.run(&["start", "prodmq", "--yes"]).assert_exit(0);
    assert!(start.stdout.contains("ask someone with access to resume it:\n  kubectl"), "{start}");
}

#[test]
fn asks_whether_an_unseen_application_is_paused() {
    for (answer, code) in [("n", 1), ("y", 0)] {
        let world = out_of_sight(unmanaged_release());
        let mut session = at_terminal(&world, &STOP);
        session.exp_string("Is it paused?").unwrap();
        session.send_line(answer).unwrap();

        assert_eq!(read_until_exit(session).1, code);
        assert_eq!(world.count_calls("* scale *") > 0, code == 0);
    }
}

#[test]
fn a_stop_notices_that_the_statement_was_wrong() {
    let world = out_of_sight(unmanaged_release());
    world.respond("kubectl * scale *", 0, "", "");

    let run = world.run(&[&STOP[..], &["--gitops-paused"]].concat()).assert_exit(78);
    assert!(run.stderr.contains("is probably not paused"), "{run}");
    assert!(run.hint().contains(SKIP_RECONCILE), "{run}");
}

#[test]
fn a_forbidden_read_leaves_the_state_unknown() {
    let world = with_argo_cd(unmanaged_release());
    let forbidden = "Error from server (Forbidden): applications.argoproj.io is forbidden";
    world.respond("kubectl * get *applications*", 1, "", forbidden);

    let refusal = assert_refusal(&world.run(&STOP), 78);
    assert!(refusal.contains("can't tell whether Argo CD Application `shop`"), "{refusal}");
}

#[test]
fn the_service_gives_argo_cd_away_if_the_statefulset_was_recreated_by_hand() {
    let world = healthy_release();
    world.object("service.prodmq", &objects::named("Service", "prodmq"));
    mark_for_argo_cd_2(&world, "service.prodmq");
    assert_refusal(&world.run(&STOP), 78);
}

#[test]
fn no_statement_overrides_an_application_that_was_seen_to_be_active() {
    let world = with_argo_cd(unmanaged_release());
    world.respond("kubectl * patch applications*", 1, "", "Error from server (Forbidden): no");

    let stop = [&STOP[..], &["--gitops-paused"]].concat();
    let refusal = assert_refusal(&world.run(&stop), 78);
    assert!(refusal.contains("you aren't allowed to pause it"), "{refusal}");

    // The hint marks the suspension as ours, so that `start` knows to ask for its end.
    assert!(refusal.contains(r#""mqctl/suspended-for":"rabbitmq/prodmq""#), "{refusal}");
    edit_object(&world, APPLICATION, |it| {
        it["metadata"]["annotations"][SKIP_RECONCILE] = json!("true");
        it["metadata"]["annotations"]["mqctl/suspended-for"] = json!("rabbitmq/prodmq");
    });
    world.run(&STOP).assert_exit(0);

    let start = world.run(&["start", "prodmq", "--yes"]).assert_exit(0);
    assert!(start.output().contains("ask someone with access to resume it"), "{start}");
}

#[test]
fn abandoning_a_stop_that_stopped_nothing_resumes_the_sync() {
    let by_mqctl = json!({"mqctl/suspended-for": "rabbitmq/prodmq"});
    let abandon = plan(&of_flux(&json!({"suspend": true}), &by_mqctl), "abandon");
    assert!(abandon.contains("Resume Flux Kustomization `apps`"), "{abandon}");
}

#[test]
fn a_change_that_git_would_revert_needs_a_pause_that_outlasts_it() {
    let edited = || with_edited_profile("", "resources: {limits: {memory: 2Gi}}\n");
    let active = with_flux(edited(), &json!({}), &json!({}));
    let refusal = assert_refusal(&active.run(&UPGRADE), 78);
    assert!(refusal.contains("would revert this change"), "{refusal}");
    assert!(refusal.contains(r#""mqctl/suspended-for":null"#), "{refusal}");

    let paused = with_flux(edited(), &json!({"suspend": true}), &json!({}));
    let run = paused.run(&UPGRADE).assert_exit(0);
    assert!(run.output().contains("Make the same change in Git"), "{run}");
    assert!(run.output().contains("what Git must contain"), "{run}");
    assert_eq!(paused.count_calls("* patch kustomizations*"), 0);
}

#[test]
fn a_suspension_counts_only_if_it_stays() {
    let world = with_argo_cd(unmanaged_release());
    edit_object(&world, APPLICATION, |it| {
        it["metadata"]["ownerReferences"] = json!([{"kind": "ApplicationSet", "name": "shops"}]);
    });
    let set = json!({"spec": {"preservedFields": {"annotations": ["team"]}}});
    world.object("applicationsets.argoproj.io.shops", &set);
    world.respond("kubectl * patch applications*", 0, "", "");

    let run = world.run(&STOP).assert_exit(78);
    assert_eq!(world.count_calls("* scale *"), 0);
    assert_snapshot!(run.hint(), @r#"kubectl --context test --namespace argocd patch applicationsets.argoproj.io/shops --type merge --patch '{"spec":{"preservedFields":{"annotations":["team","argocd.argoproj.io/skip-reconcile","mqctl/suspended-for"]}}}'"#);
}

#[test]
fn a_change_that_leaves_the_statefulset_alone_asks_nothing() {
    let world = out_of_sight(healthy_release());
    let restart = world.run(&["restart", "prodmq", "--yes"]).assert_exit(0);
    assert!(!restart.output().contains("Argo CD"), "{restart}");
}

#[test]
fn protects_every_claim_before_it_recreates_the_statefulset_as_it_was() {
    const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
    let env = json!([{"name": "RABBITMQ_PASSWORD", "value": "Inline-pass-4711"}]);
    let applied = json!({"spec": {"template": {"spec": {"containers": [{"env": env}]}}}});

    let world = with_argo_cd(ordered_deadlock());
    edit_object(&world, "statefulset.prodmq", |set| {
        set["metadata"]["annotations"][LAST_APPLIED] = json!(applied.to_string());
    });
    for claim in ["data-prodmq-7", "data-postgres-0"] {
        world.object(&format!("persistentvolumeclaim.{claim}"), &objects::claim(claim));
    }

    let run = world.run(&[&RECOVER_AUTO[..], &["-vv"]].concat()).assert_exit(0);
    let order = [
        r#"* patch applications*skip-reconcile":"true"*"#,
        "* annotate persistentvolumeclaim data-prodmq-0 * data-prodmq-7 *Prune=false*",
        "* delete *--cascade=orphan*",
        "* apply * --field-manager argocd-controller *",
        r#"* patch applications*skip-reconcile":null*"#,
    ];
    assert!(order.map(|pattern| position(&run, pattern)).is_sorted(), "{run}");
    assert_eq!(world.count_calls("* annotate *postgres*"), 0);

    let set = read_object(&world, "statefulset.prodmq");
    assert_eq!(set["metadata"]["annotations"][LAST_APPLIED], applied.to_string());
    assert!(!run.output().contains("Inline-pass-4711"), "{run}");
}

#[test]
fn losing_the_race_for_the_statefulset_is_not_blamed_on_permissions() {
    let world = out_of_sight(unmanaged_deadlock());
    let error = "The StatefulSet \"prodmq\" is invalid: spec: Forbidden: updates to statefulset \
                 spec for fields other than 'replicas' are forbidden";
    world.respond("kubectl * apply * --field-manager argocd-controller *", 1, "", error);

    let run = world.run(&[&RECOVER_AUTO[..], &["--gitops-paused"]].concat()).assert_exit(1);
    assert!(run.hint().contains("pause it") && !run.stderr.contains("administrator"), "{run}");
}

#[test]
fn nothing_suggests_adopting_what_argo_cd_deploys() {
    let world = out_of_sight(healthy_release());
    world.remove("cluster/release");

    let doctor = world.run(&["doctor", "prodmq", "-v"]);
    assert!(!doctor.output().contains("OWNERSHIP"), "{doctor}");

    let refusal = assert_refusal(&world.run(&["upgrade", "prodmq", "--yes"]), 78);
    assert_snapshot!(refusal, @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: Argo CD Application `shop` manages this release, so change it in Git; nothing was changed
    hint: mqctl export prodmq values
          # prints the values to commit
    hint: mqctl install prodmq --without-chart
          # applies the rest of the profile
    see: mqctl explain GITOPS
    ");
}
