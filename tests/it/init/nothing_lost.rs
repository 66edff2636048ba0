//! The profile from `mqctl init --from-release` reproduces the release's objects, and its secret
//! values reach Helm.

use serde_json::{Value, json};

use crate::fixtures::charts::external_release;
use crate::fixtures::cluster::read_file;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::plain_helm::{Family, bitnami, installed_by_helm};
use crate::fixtures::releases::PROFILE_FILE;
use crate::harness::objects::PASSWORD;
use crate::harness::transcript::Transcript;
use crate::harness::world::{SECRETS_FILE, World};

const INIT: [&str; 7] =
    ["init", "prodmq", "--from-release", "prodmq", "--chart", "./charts/bitnami-like", "--yes"];
const ROTATE: [&str; 4] = ["credentials", "rotate", "prodmq", "--yes"];
const MINE: &str = "prodmq-mqctl-credentials";
const VALUES_SECRET: &str = "cluster/secret.prodmq-mqctl-values";
const TOKEN: &str = "other-canary";

fn with_secret_values() -> Family {
    let mut family = bitnami();
    family.given["extraConfiguration"] =
        format!("heartbeat = 60\nauth_ldap.dn_lookup_bind.password = {TOKEN}\n").into();
    family.given["extraEnvVars"] =
        json!([{"name": "API_TOKEN", "value": TOKEN}, {"name": "LANG", "value": "C"}]);
    family.given["extraSecrets"] = json!({"load": {"notes": format!("line one\n{TOKEN}\n\n")}});
    family
}

/// Imports the release. Its next revision reads mqctl's Secret.
fn imported(family: &Family) -> World {
    let world = installed_by_helm(family);
    world.run(&INIT).assert_exit(0);
    world.object("next", &json!({"manifest": family.manifest(MINE)}));
    let mut set = family.stateful_set(MINE);
    set["metadata"]["generation"] = 2.into();
    set["status"] = json!({"observedGeneration": 2, "updatedReplicas": 3, "readyReplicas": 3});
    world.chart("statefulset.prodmq", &set);
    world.chart("release", &external_release(family.version));
    world
}

#[track_caller]
fn values_for_helm(run: &Transcript) -> Value {
    let helm = run.changes().into_iter().find(|call| call.program == "helm");
    serde_json::from_str(&helm.unwrap_or_else(|| panic!("no upgrade: {run}")).stdin).unwrap()
}

#[track_caller]
fn assert_hidden(run: &Transcript) {
    for secret in [TOKEN, PASSWORD] {
        assert!(!run.output().contains(secret), "{run}");
        assert!(
            !run.calls.iter().flat_map(|call| &call.args).any(|arg| arg.contains(secret)),
            "{run}"
        );
    }
}

#[test]
fn helm_gets_the_secret_values_from_the_file_or_from_the_cluster() {
    let family = with_secret_values();
    for lost in [SECRETS_FILE, VALUES_SECRET] {
        let world = imported(&family);
        let profile = read_file(&world, PROFILE_FILE);
        assert!(!profile.contains(TOKEN) && profile.contains("heartbeat = 60"), "{profile}");
        world.remove(lost);

        let run = world.run(&[&UPGRADE[..], &["-vv"]].concat()).assert_exit(0);
        assert_hidden(&run);
        for key in ["extraConfiguration", "extraEnvVars", "extraSecrets"] {
            assert_eq!(values_for_helm(&run)[key], family.given[key], "{run}");
        }
        assert!(world.path(VALUES_SECRET).exists(), "{run}");

        // The broker has the resolved value, so mqctl must check for that rather than the
        // reference.
        assert!(run.calls.iter().any(|call| call.input()["conf"] == "heartbeat = 60\n"), "{run}");
    }
}

#[test]
fn import_prints_no_secret_value_and_finishes_in_one_run() {
    let world = installed_by_helm(&with_secret_values());
    assert_hidden(&world.run(&[&INIT[..], &["-vv"]].concat()).assert_exit(0));
    assert!(read_file(&world, SECRETS_FILE).contains(TOKEN));
    world.run(&INIT).assert_exit(0).assert_unchanged();
}

#[test]
fn refuses_an_upgrade_without_the_secret_values() {
    let world = imported(&with_secret_values());
    let file = read_file(&world, SECRETS_FILE);
    world.write(SECRETS_FILE, file.split_once("values:").unwrap().0);
    world.remove(VALUES_SECRET);

    let run = world.run(&UPGRADE).assert_exit(65);
    run.assert_unchanged();
    assert!(
        run.stderr.contains("extraEnvVars.API_TOKEN") && run.stderr.contains("under `values:`"),
        "{run}"
    );

    world.write(SECRETS_FILE, &file);
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn replaces_a_secret_value_in_the_cluster_only_with_the_name_of_the_release() {
    let world = imported(&with_secret_values());
    world.write(SECRETS_FILE, &read_file(&world, SECRETS_FILE).replace(TOKEN, "outdated-canary"));
    world.run(&UPGRADE).assert_exit(64).assert_unchanged();

    let run = world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    assert_eq!(values_for_helm(&run)["extraEnvVars"][0]["value"], "outdated-canary");
}

#[test]
fn refuses_to_export_secret_values() {
    let run = imported(&with_secret_values()).run(&["export", "prodmq", "values"]).assert_exit(65);
    assert!(run.stderr.contains("), which cannot be exported"), "{run}");
}

#[test]
fn keeps_template_expressions_in_the_profile() {
    let mut family = bitnami();
    family.given["configuration"] =
        "{{- if .Values.auth.password }}\ndefault_pass = {{ .Values.auth.password }}\n{{- end }}\n\
        a.password = {{ required \"set 'ldap.bindpw'\" .Values.ldap.bindpw }}\nconsumer_timeout = 7\n"
            .into();
    family.given["extraSecrets"] =
        json!({"load": {"file": r#"{"password": "{{ .Values.auth.password }}"}"#}});

    let profile: Value =
        serde_yaml::from_str(&read_file(&imported(&family), PROFILE_FILE)).unwrap();
    assert_eq!(profile["values"]["configuration"], family.given["configuration"]);

    // Whatever goes into a Secret leaves the profile, but the template still gets its password.
    assert!(profile["values"]["extraSecrets"]["load"]["file"].to_string().contains("mqctl-secret"));
    assert_eq!(profile["values"]["auth"]["password"], "(mqctl-secret password)");
}

#[test]
fn refuses_a_secret_template_that_would_render_an_empty_password() {
    let mut family = bitnami();
    let users = json!([{"password": "{{ .Values.auth.password }}"}, {"password": TOKEN}]);
    family.given["extraSecrets"] = json!({"load": {"file": json!({"users": users}).to_string()}});

    // The takeover adds the reference, so remove it again.
    let world = imported(&family);
    let profile = read_file(&world, PROFILE_FILE)
        .replace("password: (mqctl-secret password)", "password: ''");
    world.write(PROFILE_FILE, &profile);

    let run = world.run(&UPGRADE).assert_exit(65);
    run.assert_unchanged();
    assert_hidden(&run);
    assert!(run.stderr.contains("values: {auth: {password: (mqctl-secret password)}}"), "{run}");
}

/// A chart that renders `auth.password` into a definitions file.
fn with_password_in_a_template() -> World {
    let family = bitnami();
    let manifest = |password: &str| {
        let file = json!({"users": [{"name": "user", "password": password}]}).to_string();
        let secret =
            json!({"kind": "Secret", "metadata": {"name": "load"}, "stringData": {"file": file}});
        format!("{}---\n{secret}\n", family.manifest("prodmq"))
    };
    let world = installed_by_helm(&family);
    world.write("cluster/manifest", &manifest(PASSWORD));
    world.object("next", &json!({"manifest": manifest(PASSWORD)}));
    world.respond(&format!("helm template * < *{PASSWORD}*"), 0, &manifest(PASSWORD), "");
    world.write("cluster/template", &manifest(""));
    world.run(&INIT).assert_exit(0);
    world.object("statefulset.prodmq", &{
        let mut set = family.stateful_set(MINE);
        set["metadata"]["generation"] = 1.into();
        set["status"] = json!({"observedGeneration": 1, "updatedReplicas": 3, "readyReplicas": 3});
        set
    });
    for file in std::fs::read_dir(world.path("chart")).unwrap() {
        std::fs::remove_file(file.unwrap().path()).unwrap();
    }
    world.chart("release", &external_release(family.version));
    world
}

#[test]
fn chart_gets_the_password_if_a_template_needs_it_also_after_a_rotation() {
    let world = with_password_in_a_template();
    assert!(
        read_file(&world, PROFILE_FILE).contains("(mqctl-secret password)"),
        "{}",
        read_file(&world, PROFILE_FILE)
    );

    let run = world.run(&ROTATE).assert_exit(0);
    let secrets: Value = serde_yaml::from_str(&read_file(&world, SECRETS_FILE)).unwrap();
    assert_ne!(secrets["password"], PASSWORD);
    assert_eq!(values_for_helm(&run)["auth"]["password"], secrets["password"], "{run}");
}

#[test]
fn rotation_applies_no_other_change_of_the_profile() {
    let world = with_password_in_a_template();
    let next = read_file(&world, "cluster/manifest")
        .replace(&bitnami().manifest("prodmq"), &bitnami().manifest(MINE));
    world.object("next", &json!({"manifest": next}));

    let run = world.run(&ROTATE).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("(1) apply those:\n      mqctl upgrade prodmq"), "{run}");

    world.run(&UPGRADE).assert_exit(0);
    world.write("cluster/manifest", &next);
    world.run(&ROTATE).assert_exit(0);
}

#[test]
fn rotation_with_an_unreadable_manifest_needs_the_release_name_and_an_applied_profile() {
    let world = with_password_in_a_template();
    let manifest = read_file(&world, "cluster/manifest")
        .replace(&bitnami().manifest("prodmq"), &bitnami().manifest(MINE));
    world.object("next", &json!({"manifest": manifest}));
    world.run(&UPGRADE).assert_exit(0);
    world.write("cluster/manifest", &format!("{manifest}---\na: b: c\n"));

    let run = world.run(&ROTATE).assert_exit(64);
    run.assert_unchanged();
    assert!(run.output().contains("didn't check that only the password changes"), "{run}");

    let confirmed = ["credentials", "rotate", "prodmq", "--confirm", "prodmq"];
    let profile = read_file(&world, PROFILE_FILE);
    world.write(PROFILE_FILE, &format!("{profile}expendableQueues: [scratch]\n"));
    let run = world.run(&confirmed);
    run.assert_unchanged();
    assert!(run.stderr.contains("cannot read the chart's manifest"), "{run}");

    world.write(PROFILE_FILE, &profile);
    world.run(&confirmed).assert_exit(0);
}

#[test]
fn resumed_rotation_applies_no_other_change_either() {
    let world = with_password_in_a_template();
    world.run_killed("kill/after", "*change_password*", &ROTATE);

    let extra = json!({"kind": "Service", "metadata": {"name": "added-meanwhile"}});
    world.object(
        "next",
        &json!({"manifest": format!("{}---\n{extra}\n", read_file(&world, "cluster/manifest"))}),
    );
    let refused = world.run(&ROTATE).assert_exit(78);
    assert!(
        refused.plan_changes().is_empty() && refused.stderr.contains("would apply other changes"),
        "{refused}"
    );

    world.object("next", &json!({"manifest": read_file(&world, "cluster/manifest")}));
    world.run(&ROTATE).assert_exit(0);
}

#[test]
fn lists_each_deliberate_difference_under_its_reason() {
    let family = bitnami();
    let world = installed_by_helm(&family);
    let with_limit = family
        .manifest(MINE)
        .replace(r#""image":"#, r#""resources":{"limits":{"memory":"1Gi"}},"image":"#);
    world.respond("helm template * < *\"limits\"*", 0, &with_limit, "");
    world.respond(&format!("helm template * < *{MINE}*"), 0, &family.manifest(MINE), "");

    let run = world.run(&INIT).assert_exit(0);
    let parts = [
        "expected: the pods read the Erlang cookie and password from Secret \
         prodmq-mqctl-credentials",
        "secretKeyRef.name: prodmq -> prodmq-mqctl-credentials",
        "expected: mqctl sets `resources`",
        "containers[rabbitmq].resources: +",
    ];
    let places = parts.map(|part| run.stderr.find(part).unwrap_or_else(|| panic!("{part}: {run}")));
    assert!(places.is_sorted() && !run.stderr.contains("UNEXPLAINED"), "{run}");
}

#[test]
fn unexplained_difference_needs_the_name_of_the_release() {
    let family = bitnami();
    let world = installed_by_helm(&family);
    let extra = json!({"kind": "ConfigMap", "metadata": {"name": "from-a-post-renderer"}});
    world.write("cluster/manifest", &format!("{}---\n{extra}\n", family.manifest("prodmq")));
    world.object("next", &json!({"manifest": family.manifest("prodmq")}));

    let run = world.run(&INIT).assert_exit(64);
    run.assert_unchanged();
    assert!(
        run.stderr.contains("UNEXPLAINED")
            && run.stderr.contains("- ConfigMap/from-a-post-renderer"),
        "{run}"
    );
    assert!(!world.path(PROFILE_FILE).exists());

    world.run(&[&INIT[..], &["--confirm", "prodmq"]].concat()).assert_exit(0);
}

#[test]
fn chart_that_does_not_render_is_not_taken_for_equal() {
    let world = installed_by_helm(&bitnami());
    world.respond(
        "helm template *",
        1,
        "",
        "Error: found in Chart.yaml, but missing in charts/ directory: common",
    );
    let run = world.run(&INIT).assert_exit(64);
    assert!(
        run.stderr.contains("could not compare") && run.stderr.contains("missing in charts/"),
        "{run}"
    );
}

#[test]
fn masked_removal_needs_the_name_of_the_release() {
    let family = bitnami();
    let users = |users: Value| json!({"users": users}).to_string();
    let [first, second] = ["a", "b"].map(|name| json!({"name": name, "password": TOKEN}));
    let both = users(json!([first, second]));
    let conf = format!("heartbeat = 60\nldap.password = {TOKEN}\n");

    for (kind, old, new, exit) in [
        ("ConfigMap", &both, users(json!([first, {"name": "b"}])), 64),
        ("ConfigMap", &both, users(json!([first, {"name": "b", "password": ""}])), 64),
        ("ConfigMap", &both, users(json!([first, {"name": "c", "password": TOKEN}])), 64),
        ("ConfigMap", &both, users(json!([second, first, {"name": "c", "password": TOKEN}])), 0),
        ("ConfigMap", &both, both.replace(TOKEN, "changed-canary"), 0),
        ("ConfigMap", &conf, "heartbeat = 60\n".to_owned(), 64),
        ("ConfigMap", &conf, conf.replace("heartbeat = 60\n", ""), 0),
        ("Secret", &conf, conf.replace("heartbeat", "channel_max"), 64),
        ("Secret", &conf, conf.replace("60", "30"), 0),
        ("Secret", &both, String::new(), 64),
    ] {
        let manifest = |file: &str| {
            let field = if kind == "Secret" { "stringData" } else { "data" };
            let object = json!({"kind": kind, "metadata": {"name": "load"}, field: {"file": file}});
            format!("{}---\n{object}\n", family.manifest(MINE))
        };
        let world = imported(&family);
        world.write("cluster/manifest", &manifest(old));
        world.object("next", &json!({"manifest": manifest(&new)}));

        let run = world.run(&UPGRADE);
        assert_eq!(run.code, Some(exit), "{new}\n{run}");
        assert_hidden(&run);
        if exit != 0 {
            run.assert_unchanged();
            assert!(
                run.stderr.contains(&format!("masked in the plan: {kind}/load data.file")),
                "{run}"
            );
            assert!(run.stderr.contains("error: this removes masked content and"), "{run}");
            world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
        }
    }
}

#[test]
fn only_secret_settings_count_when_the_configuration_is_in_a_secret() {
    let family = bitnami();
    let manifest = |file: &str| {
        let data = json!({"rabbitmq.conf": file});
        let secret = json!({"kind": "Secret", "metadata": {"name": "load"}, "stringData": data});
        format!("{}---\n{secret}\n", family.manifest(MINE))
    };
    let password = format!("ssl_options.password = {TOKEN}\n");
    let old = format!("## Username and password\nheartbeat = 60\n{password}");

    for (line, replacement, exit) in
        [("heartbeat", "channel_max", 0), ("heartbeat = 60\n", "", 0), (password.as_str(), "", 64)]
    {
        let world = imported(&family);
        world.write("cluster/manifest", &manifest(&old));
        world.object("next", &json!({"manifest": manifest(&old.replace(line, replacement))}));
        assert_hidden(&world.run(&UPGRADE).assert_exit(exit));
    }
}

#[test]
fn checksum_of_the_replaced_secret_is_no_masked_removal() {
    let family = bitnami();
    let world = imported(&family);
    let mut set = family.stateful_set("prodmq");
    set["spec"]["template"]["metadata"] = json!({"annotations": {"checksum/secret": "0123abcd"}});
    world.write("cluster/manifest", &format!("---\n{set}\n"));
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn brokers_keep_requests_without_the_preset() {
    let values = values_for_helm(&imported(&bitnami()).run(&UPGRADE).assert_exit(0));
    assert_eq!(
        values["resources"]["requests"],
        json!({"cpu": "250m", "memory": "1Gi", "ephemeral-storage": "50Mi"})
    );
    assert_eq!(values["resources"]["limits"]["memory"], "1Gi");
}

#[test]
fn colors_the_differences() {
    let family = bitnami();
    let world = installed_by_helm(&family);
    world.respond(&format!("helm template * < *{MINE}*"), 0, &family.manifest(MINE), "");

    let run = world.run(&[&INIT[..], &["--color", "always"]].concat()).assert_exit(0);
    assert!(run.stderr.contains("  \x1b[33m~ StatefulSet/prodmq"), "{run}");
}
