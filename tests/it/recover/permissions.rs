//! A recovery checks for exactly the permissions that its commands need.

use std::collections::BTreeSet;

use serde_json::Value;
use stand_in::Call;

use crate::fixtures::charts::external_release;
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::{
    RUNNING_VM, all_brokers_waiting, deadlock_on_chart, majority_lost, mnesia_probe,
    one_volume_lost, ordered_deadlock, stopped_on_chart,
};
use crate::harness::objects::PODS;
use crate::harness::transcript::Transcript;
use crate::harness::world::World;
use crate::recover::force_boot_by_chart::FORCE;
use crate::recover::repair::refused_step;
use crate::recover::resume::serves;

const FORGET: [&str; 5] = ["recover", "prodmq", "--strategy", "auto", "--confirm"];
const REVIEW: &str = "SelfSubjectAccessReview";

fn by_ordinals() -> World {
    let world = all_brokers_waiting();
    world.object("statefulset.prodmq", &stateful_set_with_policy("OrderedReady", false));
    world
}

/// `prodmq-1` has lost its volume and started as a separate cluster.
pub fn stranger() -> World {
    let world = all_brokers_waiting();
    let all = PODS.map(|pod| format!("'rabbit@{pod}.prodmq-headless.rabbitmq.svc.cluster.local'"));
    let alone =
        mnesia_probe("prodmq-1", &PODS[1..2], &[], RUNNING_VM).replace(&all.join(","), &all[1]);
    world.write("cluster/probe.prodmq-1", &alone);
    world
}

fn cut_short() -> World {
    let world = stopped_on_chart("bitnami");
    let mut pending = external_release("16.0.16");
    pending["status"] = "pending-upgrade".into();
    world.object("release", &pending);
    world
}

/// A chart-based force boot was killed before Helm reset the value.
fn switched_on() -> World {
    let world = stopped_on_chart("bitnami");
    world.write("kill/before", "helm upgrade * --timeout *\n");
    assert_eq!(world.run_with_children(&FORCE).code, Some(128 + 9));
    serves(&world);
    world
}

/// Runs each strategy with each of its methods.
fn runs() -> Vec<Transcript> {
    let forget = [&FORGET[..], &["prodmq"]].concat();
    let force = |via| {
        ["force-boot", "prodmq", "--broker", "prodmq-2", "--confirm", "prodmq", "--method", via]
    };
    let mut runs: Vec<Transcript> = [
        all_brokers_waiting(),
        by_ordinals(),
        ordered_deadlock(),
        deadlock_on_chart("stable", ""),
        refused_step(),
    ]
    .map(|w| w.run(&RECOVER_AUTO))
    .into();
    runs.extend([one_volume_lost(), stranger(), majority_lost()].map(|world| world.run(&forget)));
    runs.extend(["live", "file", "statefulset"].map(|via| all_brokers_waiting().run(&force(via))));
    runs.push(cut_short().run(&FORCE));
    runs.into_iter().map(|run| run.assert_exit(0)).collect()
}

/// Returns the permissions that the commands needed.
fn needs(run: &Transcript) -> BTreeSet<String> {
    let kubectl =
        run.calls.iter().filter(|call| call.program == "kubectl" && !call.is_lease_call());
    kubectl.flat_map(permissions_of).collect()
}

/// The permissions that the API server requires for a kubectl call, other than getting an object by
/// name. They're derived from the arguments so that the test doesn't rely on what mqctl claims
/// about its own operations.
fn permissions_of(call: &Call) -> Vec<String> {
    let words: Vec<&str> = call.args.iter().map(String::as_str).collect();
    let mut words = &words[..];
    while let ["--kubeconfig" | "--context" | "--namespace", _, rest @ ..] = words {
        words = rest;
    }

    let manifest: Value = serde_json::from_str(&call.stdin).unwrap_or_default();
    let (verbs, kinds): (&[&str], Vec<&str>) = match words {
        ["exec", ..] => return vec!["get pods".into(), "create pods/exec".into()],
        ["logs", ..] => return vec!["list pods".into(), "get pods/log".into()],
        ["scale", ..] => return vec!["patch statefulsets/scale".into()],
        // mqctl does without this check of Helm's records if it's forbidden.
        ["get", "secrets", "--selector", selector, ..] if selector.contains("status in") => {
            return Vec::new();
        }
        ["get", kinds, "--selector", ..] => (&["list"], kinds.split(',').collect()),
        ["wait", objects @ ..] => (&["list", "watch"], kinds_in(objects)),
        ["delete", objects @ ..] => (&["delete"], kinds_in(objects)),
        ["patch" | "annotate" | "label", objects @ ..] => (&["patch"], kinds_in(objects)),
        ["apply", ..] => (&["create", "patch"], manifest["kind"].as_str().into_iter().collect()),
        _ => return Vec::new(),
    };

    let mut permissions = Vec::new();
    for kind in kinds {
        let resource = format!("{}s", kind.to_lowercase().trim_end_matches('s'));
        permissions.extend(verbs.iter().map(|verb| format!("{verb} {resource}")));
    }
    permissions
}

/// The kinds in arguments such as `statefulset q` or `--wait pod/q-0 pod/q-1`.
fn kinds_in<'a>(words: &[&'a str]) -> Vec<&'a str> {
    match words {
        [kind, ..] if !kind.starts_with('-') && !kind.contains('/') => vec![kind],
        _ => words.iter().filter_map(|word| Some(word.split_once('/')?.0)).collect(),
    }
}

/// Returns the permissions that were checked, excluding those for the Lease and the journal.
fn asked(run: &Transcript) -> BTreeSet<String> {
    let reviews: Vec<Value> =
        run.calls.iter().filter(|call| call.stdin.contains(REVIEW)).map(Call::input).collect();
    let attributes = reviews.iter().map(|item| &item["spec"]["resourceAttributes"]);
    let text = |right: &Value, key: &str| right[key].as_str().unwrap().to_owned();
    let words = |right: &Value| match (
        text(right, "verb"),
        text(right, "resource"),
        text(right, "subresource"),
    ) {
        (verb, resource, sub) if sub.is_empty() => format!("{verb} {resource}"),
        (verb, resource, sub) => format!("{verb} {resource}/{sub}"),
    };
    let of_journal = ["get configmaps", "update configmaps", "list controllerrevisions"];
    let is_of_plan =
        |right: &String| !right.ends_with(" leases") && !of_journal.contains(&&**right);
    attributes.map(words).filter(is_of_plan).collect()
}

#[test]
fn requested_permissions_match_the_commands() {
    let runs = runs();
    let (mut of_calls, mut of_review) = (BTreeSet::new(), BTreeSet::new());
    for run in &runs {
        let (needs, asked) = (needs(run), asked(run));
        assert_eq!(needs.difference(&asked).collect::<Vec<_>>(), [""; 0], "not asked for: {run}");
        of_calls.extend(needs);
        // With a third-party chart, Helm may be involved too.
        if !asked.contains("create serviceaccounts") {
            of_review.extend(asked);
        }
    }
    assert_eq!(
        of_review.difference(&of_calls).collect::<Vec<_>>(),
        [""; 0],
        "asked for, and no rung needs it"
    );
}

fn denied(world: &World, verb: &str, resource: &str) {
    let answer = format!(
        r#"{{"spec":{{"resourceAttributes":{{"verb":"{verb}","resource":"{resource}"}}}},"status":{{"allowed":false}}}}"#
    );
    world.respond("*create*SelfSubjectAccessReview*", 0, &answer, "");
}

#[test]
fn checks_required_permissions_first() {
    type Case = (World, &'static str, &'static str);
    let cases: [Case; 4] = [
        (switched_on(), "create", "serviceaccounts"),
        (deadlock_on_chart("stable", ""), "patch", "services"),
        (stranger(), "delete", "persistentvolumeclaims"),
        (by_ordinals(), "watch", "statefulsets"),
    ];
    for (world, verb, resource) in cases {
        denied(&world, verb, resource);
        let run = world.run(&[&FORGET[..], &["prodmq"]].concat()).assert_exit(77);
        let words = format!(
            "error: missing permissions in namespace `rabbitmq`: {verb} {resource}; nothing \
             was changed\nhint: kubectl"
        );
        assert!(run.stderr.contains(&words), "{run}");
        let mut beyond = run.plan_changes();
        beyond.retain(|call| {
            !["-mqctl-reader-", "evidence.json"]
                .iter()
                .any(|word| call.to_string().contains(word) || call.stdin.contains(word))
        });
        assert_eq!(
            beyond.len(),
            0,
            "volumes are read and the evidence is kept, and nothing else is done: {run}"
        );
    }
}

#[test]
fn does_not_check_other_permissions() {
    for (verb, resource) in
        [("patch", "services"), ("delete", "persistentvolumeclaims"), ("watch", "statefulsets")]
    {
        let world = all_brokers_waiting();
        denied(&world, verb, resource);
        world.run(&RECOVER_AUTO).assert_exit(0);
    }
}
