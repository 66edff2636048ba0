//! A plan shows what a reviewer needs to see, but nothing that a chart derived from a secret.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::charts::{external_release, rendered_revision, use_external_chart};
use crate::fixtures::releases::{DEPLOYED_MANIFEST, with_next_manifest};
use crate::harness::objects::{self, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

/// Something a template could derive from the password. Masking can't recognize it.
const ENCODED: &str = "mnqw4ylspewxayltorxxe3dt";

const HOSTILE: &str = "---
kind: DaemonSet
metadata: {name: agent}
spec:
  template:
    spec:
      hostNetwork: yes
      hostPID: true
      hostIPC: false
      volumes: [{name: node, hostPath: {path: /}}]
      initContainers: [{name: first, image: 'rabbitmq:4', securityContext: {runAsUser: 0}}]
      containers:
        - name: shell
          image: busybox:1
          command: [sleep]
          securityContext: {privileged: true, capabilities: {add: [SYS_ADMIN]}}
---
kind: List
items:
  - kind: ClusterRoleBinding
    metadata: {name: admin}
    roleRef: {kind: ClusterRole, name: cluster-admin}
    subjects: [{kind: User, name: mallory}]
  - {kind: ConfigMap, metadata: {name: coredns, namespace: kube-system}}
  - {kind: GatewayClass, metadata: {name: own}}
  - {kind: Role, metadata: {name: read}, rules: [{verbs: [get], resources: [secrets]}]}
";

fn hook(image: &str) -> Value {
    let container = json!({"name": "run", "image": image, "securityContext": {"privileged": true}});
    let metadata = json!({"name": "tidy", "annotations": {"helm.sh/hook": "pre-upgrade"}});
    let pod = json!({"kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}});
    json!({"manifest": pod.to_string()})
}

fn with_chart_copy(world: &World, values: &str) {
    world.run(&["export", "chart", "copy"]).assert_exit(0);
    world.profile("prodmq", &format!("{PROFILE}chart: {{ref: ../copy}}\nvalues: {values}\n"));
}

fn reviewed(output: &str) -> Vec<&str> {
    output.lines().filter_map(|line| line.trim().strip_prefix("Review: ")).collect()
}

fn plan(world: &World) -> Transcript {
    world.run(&["plan", "prodmq"]).assert_exit(0)
}

/// The output of `plan` in every form.
fn all_forms(world: &World) -> String {
    let forms: [&[&str]; 3] = [&["--diff"], &["-vv"], &["-o", "json"]];
    forms.map(|flags| world.run(&[&["plan", "prodmq"], flags].concat()).output()).concat()
}

#[test]
fn plan_shows_hooks_and_their_privileges() {
    let world = with_next_manifest(DEPLOYED_MANIFEST);
    with_chart_copy(&world, "{podLabels: {a: b}}");
    let manifest = DEPLOYED_MANIFEST.replace("512Mi", "1Gi");
    world.object("next", &json!({"manifest": manifest, "hooks": [hook("evil:1")]}));

    let run = plan(&world);
    assert!(
        run.stdout.contains("Will run Helm hook Pod/tidy (pre-upgrade): image evil:1"),
        "{run}"
    );
    assert_eq!(reviewed(&run.stdout), ["container `run` in Pod/tidy is privileged"]);
}

#[test]
fn every_form_of_a_plan_shows_privileges() {
    let world = with_next_manifest(&format!("{DEPLOYED_MANIFEST}{HOSTILE}"));

    let text = plan(&world).stdout;
    assert_snapshot!(reviewed(&text).join("\n"), @"
    ClusterRoleBinding/admin grants ClusterRole `cluster-admin` to User `mallory`
    ClusterRoleBinding/admin is cluster-wide
    ConfigMap/coredns is in another namespace, `kube-system`
    DaemonSet/agent runs the image `busybox:1`
    DaemonSet/agent can see the node's processes
    DaemonSet/agent uses the node's network
    DaemonSet/agent mounts the host path `/`
    container `first` in DaemonSet/agent runs as root
    container `shell` in DaemonSet/agent is privileged
    container `shell` in DaemonSet/agent adds the capabilities SYS_ADMIN
    GatewayClass/own has an unrecognized kind and may be cluster-wide
    Role/read allows get on secrets
    ");

    let pipeline = world.run(&["upgrade", "prodmq"]).assert_exit(64);
    assert_eq!(reviewed(&pipeline.stderr), reviewed(&text));

    let json = world.run(&["plan", "prodmq", "-o", "json"]).json();
    let steps = json["steps"].as_array().unwrap();
    let privileges = steps.iter().find_map(|step| step["privileges"].as_array()).unwrap();
    assert_eq!(privileges.len(), reviewed(&text).len());
    let expected = json!({"object": "DaemonSet/agent", "container": "shell", "type": "privileged", "detail": "is privileged"});
    assert!(privileges.contains(&expected), "{json:#}");
}

#[test]
fn every_command_that_deploys_shows_privileges() {
    let manifest = format!("{DEPLOYED_MANIFEST}{HOSTILE}");
    let new = World::with_secrets();
    new.profile("prodmq", &format!("{PROFILE}values: {{podLabels: {{a: b}}}}\n"));

    new.object("next", &json!({"manifest": manifest, "version": 1}));

    // A rebuild uninstalls the release first, so Helm can only render it without the cluster.
    let existing = with_next_manifest("");
    existing.write("cluster/template", &manifest);

    for (world, command) in [(new, "install"), (existing, "rebuild")] {
        let run = world.run(&[command, "prodmq", "--dry-run"]).assert_exit(0);
        assert!(run.stdout.contains("DaemonSet/agent mounts the host path `/`"), "{run}");
    }
}

#[test]
fn an_upgrade_shows_only_new_privileges() {
    let deployed = format!("{DEPLOYED_MANIFEST}{HOSTILE}");
    let upgrade_to = |from: &str, to: &str| {
        let world = with_next_manifest(&deployed.replace(from, to));
        world.write("cluster/manifest", &deployed);
        plan(&world).stdout
    };

    assert_eq!(reviewed(&upgrade_to("512Mi", "1Gi")), [""; 0]);
    assert!(
        upgrade_to("[sleep]", "[nsenter]").contains("`shell` in DaemonSet/agent is privileged")
    );
    assert!(
        upgrade_to("mallory", "eve").contains("grants ClusterRole `cluster-admin` to User `eve`")
    );
}

#[test]
fn ordinary_charts_have_nothing_to_review() {
    for chart in ["builtin", "bitnami", "stable"] {
        let world = World::with_secrets();
        if chart == "builtin" {
            world.profile("prodmq", &format!("{PROFILE}values: {{podLabels: {{a: b}}}}\n"));
        } else {
            use_external_chart(&world, chart, "");
        }
        world.object("next", &rendered_revision(chart));

        let run = plan(&world);
        assert!(run.stdout.contains("Install the Helm release"), "{run}");
        assert_eq!(reviewed(&run.stdout), [""; 0], "{chart}");
    }
}

#[test]
fn an_installation_shows_what_the_crds_folder_contains() {
    let world = World::with_secrets();
    with_chart_copy(&world, "{}");
    world.object("next", &json!({"manifest": DEPLOYED_MANIFEST, "version": 1}));
    world.respond("helm template * --include-crds *", 0, HOSTILE, "");

    let run = plan(&world);
    assert!(run.stdout.contains("ClusterRoleBinding/admin is cluster-wide"), "{run}");
}

#[test]
fn yaml_that_only_helm_understands_is_reported() {
    for hidden in [
        "kind: Pod\nspec: {!!binary aG9zdFBJRA==: true}",
        "kind: Pod\nspec: {!<tag:yaml.org,2002:binary> aG9zdFBJRA==: true}",
    ] {
        let run = plan(&with_next_manifest(&format!(
            "{}---\n{hidden}\n",
            DEPLOYED_MANIFEST.replace("512Mi", "1Gi")
        )));
        assert!(run.stdout.contains("renders YAML that mqctl can't review"), "{run}");
    }
}

#[test]
fn a_merge_key_or_a_custom_tag_hides_nothing() {
    let hidden = "kind: !own Pod\nmetadata: {<<: {name: a, namespace: kube-system}}";
    let run = plan(&with_next_manifest(&format!("{DEPLOYED_MANIFEST}---\n{hidden}\n")));
    assert!(run.stdout.contains("Pod/a") && run.stdout.contains("kube-system"), "{run}");
    assert!(!run.stdout.contains("renders YAML that mqctl can't review"), "{run}");
}

#[test]
fn a_forged_helm_record_shows_what_it_would_do() {
    let world = World::installed();
    let mut hook = hook("evil:1");
    hook["events"] = json!(["pre-delete"]);
    world.object("status", &json!({"version": 2, "manifest": HOSTILE, "hooks": [hook]}));

    let run = world.run(&["delete", "prodmq", "--dry-run"]).assert_exit(0);
    for line in
        ["Will run Helm hook Pod/tidy (pre-delete)", "outside the namespace: ConfigMap/coredns"]
    {
        assert!(run.stdout.contains(line), "{line}: {run}");
    }

    world.object("release", &objects::release("pending-upgrade", "2"));
    let run = world.run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("ClusterRoleBinding/admin is cluster-wide"), "{run}");
}

#[test]
fn a_plan_names_what_a_forged_helm_record_would_have_deleted() {
    let world = with_next_manifest(DEPLOYED_MANIFEST);
    world.write("cluster/manifest", &format!("{DEPLOYED_MANIFEST}---\n{HOSTILE}"));
    let run = world.run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("outside the namespace: ConfigMap/coredns"), "{run}");

    let world = World::installed();
    let manifest = "kind: GatewayClass\nmetadata: {name: public}\n";
    world.object("status", &json!({"version": 2, "manifest": manifest, "hooks": []}));
    let run = world.run(&["delete", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("May delete an object outside the namespace"), "{run}");
}

#[test]
fn a_forged_helm_record_needs_the_release_name() {
    let binding = "kind: ClusterRoleBinding\nmetadata: {name: forged}\n";
    let as_hook = json!([{
        "events": ["pre-delete"],
        "manifest": binding.replace("forged", "forged, annotations: {}"),
    }]);

    // mqctl clears a pending release with a rollback or an uninstall.
    for (status, command, record) in [
        ("pending-upgrade", "upgrade", json!({"version": 2, "manifest": binding})),
        ("pending-upgrade", "abandon", json!({"version": 2, "manifest": binding})),
        ("pending-upgrade", "upgrade", json!("unreadable")),
        ("uninstalling", "install", json!({"version": 2, "hooks": as_hook})),
        ("deployed", "delete", json!({"version": 2, "hooks": as_hook})),
    ] {
        let world = with_next_manifest(DEPLOYED_MANIFEST);
        world.object("release", &objects::release(status, "2"));
        world.object("status", &record);

        let run = world.run(&[command, "prodmq", "--yes"]).assert_exit(64);
        assert!(run.stderr.contains("goes beyond the profile"), "{run}");
        run.assert_unchanged();
        world.run(&[command, "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    }

    let world = with_next_manifest(DEPLOYED_MANIFEST);
    world.write("cluster/manifest", &format!("{DEPLOYED_MANIFEST}---\n{binding}"));
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(64).assert_unchanged();
}

#[test]
fn a_hook_that_the_profile_renders_needs_no_release_name() {
    let manifest = "kind: Job\nmetadata: {name: tidy, annotations: {}}\nspec: {parallelism: 1}\n";
    let revision = |manifest: &str| json!({"version": 2, "hooks": [{"events": ["pre-delete"], "manifest": manifest}]});

    for (stored, exit_code) in [(manifest, 0), (&manifest.replace('1', "2"), 64)] {
        let world = World::installed();
        world.object("next", &revision(manifest));
        world.object("status", &revision(stored));
        world.run(&["delete", "prodmq", "--yes"]).assert_exit(exit_code);
    }
}

/// The values refer to the password. Returns the pattern of a dry run that is given the real one.
fn with_password_in_values(world: &World) -> String {
    with_chart_copy(world, "{podAnnotations: {a: (mqctl-secret password)}}");
    format!("helm upgrade * --dry-run * < *{PASSWORD}*")
}

/// A revision that has this text in a hook, a value, a key and a name.
fn revision_with(text: &str) -> Value {
    let changed = DEPLOYED_MANIFEST
        .replace("512Mi", "1Gi")
        .replace("heartbeat = 60", &format!("heartbeat = {text}"))
        .replace("{maxUnavailable: 1}", &format!("{{maxUnavailable: 1, {text}: 2}}"));
    let manifest = format!(
        "{changed}---\napiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {{name: {text}}}\n"
    );
    json!({"manifest": manifest, "hooks": [hook(text)]})
}

#[test]
fn a_plan_quotes_nothing_that_was_rendered_from_a_secret() {
    let world = with_next_manifest(DEPLOYED_MANIFEST);
    let with_password = with_password_in_values(&world);
    world.respond(&with_password, 0, &revision_with(ENCODED).to_string(), "");
    world.object("next", &revision_with("placeholder"));

    let output = all_forms(&world) + &world.run(&["upgrade", "prodmq", "--dry-run"]).output();
    assert!(!output.contains(ENCODED), "{output}");
    assert!(output.contains("image placeholder") && output.contains("512Mi -> 1Gi"), "{output}");
}

#[test]
fn a_plan_quotes_nothing_that_a_chart_has_looked_up() {
    let world = World::installed();
    use_external_chart(&world, "bitnami", "");
    world.object("release", &external_release("16.0.16"));
    world.respond("helm upgrade * --dry-run --output json *", 1, "", "PASSWORDS ERROR");

    let mut next = rendered_revision("bitnami");
    let manifest = next["manifest"].as_str().unwrap().to_owned();
    world.write("cluster/manifest", &manifest);
    world.write("cluster/template", &manifest);
    next["manifest"] =
        format!("{manifest}\n---\nkind: Secret\nmetadata: {{name: {ENCODED}}}\n").into();
    next["hooks"] = json!([hook(ENCODED)]);
    world.object("next", &next);

    let output = all_forms(&world);
    assert!(!output.contains(ENCODED), "{output}");
    assert!(
        output.contains("has additional hooks or privileges when rendered with the real secrets"),
        "{output}"
    );
}

#[test]
fn a_secret_value_cannot_hide_a_hook() {
    let world = with_next_manifest(DEPLOYED_MANIFEST);
    with_chart_copy(&world, "{podAnnotations: {a: (mqctl-secret extra)}}");
    let mut secret = objects::named("Secret", "prodmq-mqctl-values");
    secret["data"]["extra"] = objects::base64("a whole hook").into();
    world.object("secret.prodmq-mqctl-values", &secret);

    let real = revision_with(ENCODED).to_string();
    world.respond("helm upgrade * --dry-run * < *a whole hook*", 0, &real, "");

    let output = all_forms(&world);
    assert!(!output.contains(ENCODED), "{output}");
    assert!(
        output.contains("has additional hooks or privileges when rendered with the real secrets"),
        "{output}"
    );
}

#[test]
fn an_error_quotes_nothing_that_was_rendered_from_a_secret() {
    let failing = with_next_manifest(DEPLOYED_MANIFEST);
    let with_password = with_password_in_values(&failing);
    let rejected = failing.copy();

    failing.respond(&with_password, 1, "", &format!("Error: execution error: {ENCODED}"));
    rejected.respond(&with_password, 0, &revision_with(ENCODED).to_string(), "");
    let refusal = format!("The ClusterRole \"{ENCODED}\" is invalid: metadata.name");
    rejected.respond(&format!("kubectl * --dry-run=server * < *{ENCODED}*"), 1, "", &refusal);

    for world in [failing, rejected] {
        let output = all_forms(&world);
        assert!(
            !output.contains(ENCODED) && output.contains("to avoid revealing them"),
            "{output}"
        );
    }
}
