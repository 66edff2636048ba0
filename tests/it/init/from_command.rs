//! `mqctl init` with Helm's `--values` and `--set`. The end-to-end tests cover what needs a real Helm.

use std::os::unix::fs::symlink;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::charts::CHARTS;
use crate::fixtures::cluster::read_file;
use crate::fixtures::plain_helm::{bitnami, installed_by_helm};
use crate::fixtures::releases::{PROFILE_FILE, before_init};
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::{SECRETS_FILE, World};

const INIT: &str = "init prodmq -n rabbitmq --chart ./charts/bitnami-like --yes \
                    --set fullnameOverride=prodmq";
const IMAGE: &str = "library/rabbitmq:4.3.8-management";

/// Helm renders three brokers, whatever the values are.
fn world() -> World {
    let world = before_init();
    symlink(CHARTS, world.path("work/charts")).unwrap();
    world.write("cluster/template", &bitnami().manifest("prodmq"));
    world
}

fn with_image(image: &str) -> World {
    let world = world();
    world.write("cluster/template", &bitnami().manifest("prodmq").replace(IMAGE, image));
    world
}

fn init(world: &World, flags: &str) -> Transcript {
    let args: Vec<&str> = INIT.split_whitespace().chain(flags.split_whitespace()).collect();
    world.run(&args)
}

fn profile(world: &World) -> Value {
    serde_yaml::from_str(&read_file(world, PROFILE_FILE)).unwrap()
}

#[test]
fn secrets_reach_the_secrets_file_and_nothing_else() {
    let world = world();
    world.write("work/values.yaml", "ldap: {enabled: true, bindpw: ldap-canary}\n");
    let flags =
        format!("-vv -f values.yaml --set auth.password={PASSWORD},auth.erlangCookie={COOKIE}");

    let runs = [init(&world, &format!("{flags} --dry-run")), init(&world, &flags)];
    for run in runs.map(|run| run.assert_exit(0)) {
        let arguments = run.calls.iter().flat_map(|call| call.args.clone());
        let public: String =
            arguments.chain([run.stdout, run.stderr, read_file(&world, PROFILE_FILE)]).collect();
        for secret in [PASSWORD, COOKIE, "ldap-canary"] {
            assert!(!public.contains(secret), "{public}");
            assert!(read_file(&world, SECRETS_FILE).contains(secret));
        }
    }
    init(&world, &flags).assert_exit(0).assert_unchanged();
}

#[test]
fn never_replaces_a_stored_password() {
    let world = world();
    init(&world, &format!("--set auth.password={PASSWORD}")).assert_exit(0);

    init(&world, "--set auth.password=another-one --replace").assert_exit(78);
    assert!(read_file(&world, SECRETS_FILE).contains(PASSWORD));
}

#[test]
fn a_copy_of_the_defaults_shrinks_but_an_explicit_default_stays() {
    let world = world();
    let flags = "-f charts/bitnami-like/values.yaml --set resourcesPreset=micro";
    init(&world, flags).assert_exit(0);

    let expected = json!({"fullnameOverride": "prodmq", "resourcesPreset": "micro"});
    assert_eq!(profile(&world)["values"], expected);
}

#[test]
fn links_the_users_own_secret_even_if_it_is_missing() {
    let world = world();
    let flags = "--set auth.existingPasswordSecret=shop,auth.existingSecretPasswordKey=word";
    init(&world, flags).assert_exit(0);

    let source = json!({"secret": {"name": "shop", "key": "word"}});
    assert_eq!(profile(&world)["credentials"]["password"], source);
    assert!(!read_file(&world, SECRETS_FILE).contains("\npassword:"));

    let run = world.run(&["plan", "prodmq"]);
    assert!(run.stderr.contains("Secret `shop` was not found"), "{run}");
    assert!(run.output().contains("or remove `credentials.password`"), "{run}");

    let mut unlinked = profile(&world);
    unlinked["credentials"].as_object_mut().unwrap().remove("password");
    world.profile("prodmq", &serde_yaml::to_string(&unlinked).unwrap());
    world.run(&["plan", "prodmq"]).assert_exit(0);
}

#[test]
fn replaces_an_unusable_image_only_if_it_is_the_default() {
    let world = with_image("bitnami/rabbitmq:3.8.2");
    init(&world, "").assert_exit(0);
    let expected = json!({"repository": "docker.io/bitnamilegacy/rabbitmq", "tag": "3.10.25"});
    assert_eq!(profile(&world)["image"], expected);

    let run = init(&world, "--replace --set image.repository=bitnami/rabbitmq").assert_exit(0);
    assert!(!run.output().contains("Bitnami has withdrawn"), "risks are left to the plan: {run}");
    assert_eq!(profile(&world)["image"]["repository"], "docker.io/bitnami/rabbitmq");
    let run = world.run(&["plan", "prodmq", "--offline"]).assert_exit(0);
    assert!(run.stderr.contains("Bitnami has withdrawn"), "{run}");

    init(&world, "--replace --set image.tag=3.8.2").assert_exit(65);
}

#[test]
fn bad_input_writes_nothing_and_says_where_it_is() {
    let world = world();
    world.write("work/broken.yaml", "auth:\n  password: \"canary\n");
    world.write("work/template.yaml", "auth:\n  password: ${PASSWORD}\n");
    world.write("work/claim.yaml", "replicaCount: 3\npersistence:\n  existingClaim: data\n");
    world.write("work/number.yaml", "auth: {password: 1.50}\n");
    world.write("work/second.yaml", "extraConfiguration: default_pass = canary\n");

    let mut errors = String::new();
    for flags in [
        "-f missing.yaml",
        "-f https://me:canary@charts.example/values.yaml",
        "-f broken.yaml",
        "-f template.yaml",
        "-f number.yaml",
        "-f second.yaml",
        "-f claim.yaml",
        "-f claim.yaml --replicas 5",
        "--set auth.password=one,canary",
        "--set-json auth.password=\"canary\"",
        "--chart-version 15.0.0",
    ] {
        let run = init(&world, flags);
        run.assert_unchanged();
        errors += &run.stderr;
    }

    assert!(!world.path(PROFILE_FILE).exists() && !world.path(SECRETS_FILE).exists());
    assert_snapshot!(errors, @r"
    error: `--values`: cannot read `missing.yaml`: No such file or directory (os error 2); nothing was changed
    error: `--values`: expected a file, found a URL; nothing was changed
    hint: download it first, or pipe it to `--values -`
    error: broken.yaml:2: Helm cannot parse this file: while scanning a quoted scalar, found unexpected end of stream; nothing was changed
    hint: fix the YAML; if the file is a template, render it first
    error: template.yaml:2: `auth.password`: this is a variable or placeholder, which Helm doesn't expand; nothing was changed
    hint: add --set-string auth.password=VALUE, with an empty value to generate one
    error: number.yaml:1: `auth.password`: Helm reads this secret as a different number; nothing was changed
    hint: put it in quotes
    error: `extraConfiguration.default_pass` sets a different password than `auth.password`; nothing was changed
    hint: add --set-string auth.password=VALUE with the same password, or remove it
    error: mqctl cannot use these values; nothing was changed
      claim.yaml:3: `persistence.existingClaim`: each broker needs its own volume; delete this key
    hint: correct or remove them, or override them with --set
    error: claim.yaml:1: `replicaCount` and --replicas set the same thing; nothing was changed
    hint: leave out --replicas; to override a file, use --set
    error: `--set`: expected KEY=VALUE after `auth.password`; write a comma inside a value as `\,`; nothing was changed
    error: unknown flag `--set-json`
    hint: put this value in a file for --values, or use --set-string
    hint: mqctl help init
    error: `--chart-version`: the chart is version 16.0.16, not `15.0.0`; nothing was changed
    hint: choose another --chart, or leave out --chart-version
    ");

    init(&world, "-f template.yaml --set-string auth.password=").assert_exit(0);
}

#[test]
fn a_dead_value_is_reported_in_the_users_own_file() {
    let world = world();
    world.write("work/values.yaml", "# tuning\nextraConfigurations: heartbeat = 30\n");
    world.write("unread-values", "/extraConfigurations");
    let report = "values.yaml:2: `extraConfigurations` has no effect";

    let alone = init(&world, "-f values.yaml").assert_exit(65);
    assert!(alone.stderr.contains(report), "{alone}");

    world.write("work/values.yaml", "replicaCount: 3\nextraConfigurations: heartbeat = 30\n");
    let run = init(&world, "-f values.yaml").assert_exit(0);
    assert!(run.stderr.contains(report), "{run}");
}

#[test]
fn a_live_release_is_taken_over_with_the_hinted_command() {
    let world = installed_by_helm(&bitnami());
    let refusal = init(&world, "").assert_exit(64);

    let (_, hint) = refusal.stderr.split_once("hint: mqctl ").unwrap();
    let words = hint.split_whitespace().take_while(|word| *word != "#");
    world.run(&words.chain(["--yes"]).collect::<Vec<_>>()).assert_exit(0);
}

#[test]
fn accepts_a_chart_that_chokes_on_a_secret_reference() {
    let world = world();
    world.respond("helm template * <*mqctl-secret ldap*", 1, "", "Error: invalid password");

    init(&world, "--set ldap.enabled=true,ldap.bindpw=ldap-canary").assert_exit(0);
}

#[test]
fn a_comma_in_a_password_leaks_nothing() {
    let world = world();
    let run = init(&world, "-vv --set auth.password=first-half,canary=rest").assert_exit(64);
    run.assert_unchanged();
    assert!(run.stderr.contains(r"write it as `\,`") && !run.stderr.contains("canary"), "{run}");
    assert!(!run.calls.iter().any(|call| call.fits("*canary*")), "{run}");

    init(&world, r"--set auth.password=first-half\,canary=rest,replicaCount=3").assert_exit(0);
    assert!(read_file(&world, SECRETS_FILE).contains("first-half,canary=rest"));
}

#[test]
fn refuses_a_secret_that_only_exists_after_the_install() {
    let world = world();
    let external = "kind: ExternalSecret\nmetadata: {name: vault}\nspec: {target: {name: shop}}";
    world.write("cluster/template", &format!("{}---\n{external}\n", bitnami().manifest("shop")));

    let run = init(&world, "--set auth.existingPasswordSecret=shop").assert_exit(65);
    run.assert_unchanged();
    assert!(run.stderr.contains("hint: move the ExternalSecret out of the values"), "{run}");

    world.write("cluster/template", &bitnami().manifest("shop"));
    init(&world, "--set auth.existingPasswordSecret=shop").assert_exit(0);
}

#[test]
fn expands_a_templated_secret_name_or_asks_for_it() {
    let world = world();
    world.write("cluster/template", &bitnami().manifest("prodmq-auth"));
    world.write("work/clear.yaml", "auth: {existingPasswordSecret: '{{ .Release.Name }}-auth'}");
    world.write("work/unclear.yaml", "auth: {existingPasswordSecret: '{{ .Release.Name }}-x'}");

    init(&world, "-f clear.yaml").assert_exit(0);
    assert_eq!(profile(&world)["credentials"]["password"]["secret"]["name"], "prodmq-auth");

    let flag = "--set-string auth.existingPasswordSecret";
    let run = init(&world, "-f unclear.yaml").assert_exit(65);
    assert!(run.stderr.contains("unclear.yaml:1") && run.stderr.contains(flag), "{run}");
    init(&world, &format!("-f unclear.yaml {flag}=prodmq-auth")).assert_exit(0);
}

#[test]
fn a_large_user_id_works_without_the_volume_permissions_container() {
    let world = world();
    let other = bitnami().manifest("other");
    world.respond("helm template *runAsUser=1000680000*<*true*", 0, &other, "");

    let flags =
        "--set volumePermissions.enabled=true,containerSecurityContext.runAsUser=1000680000";
    let fix = "--set volumePermissions.enabled=false";
    let run = init(&world, flags).assert_exit(65);
    assert!(run.stderr.contains(fix), "{run}");
    init(&world, &format!("{flags} {fix}")).assert_exit(0);
}

#[test]
fn the_username_flag_only_has_to_agree_with_the_values() {
    let world = world();
    init(&world, "--username ops --set auth.username=shop").assert_exit(64);
    init(&world, "--username shop --set auth.username=shop").assert_exit(0);
    assert_eq!(profile(&world)["credentials"]["username"], "shop");
}

#[test]
fn reads_values_from_a_pipe() {
    let world = world();
    let empty = init(&world, "--values -").assert_exit(64);
    assert!(empty.stderr.contains("standard input is empty"), "{empty}");

    let args: Vec<&str> = INIT.split_whitespace().chain(["--values", "-"]).collect();
    let script = format!(r#"echo 'auth: {{password: {PASSWORD}}}' | "$0" "$@""#);
    world.transcribe(&args, &mut world.shell(&script, &args)).assert_exit(0);
    assert!(read_file(&world, SECRETS_FILE).contains(PASSWORD));
}

#[test]
fn a_wrapped_file_is_refused_with_the_command_for_the_right_part() {
    let values = "{fullnameOverride: prodmq, auth: {username: shop}}";
    for wrapper in [
        format!(
            "kind: Namespace\n---\napiVersion: v2\nkind: HelmRelease\nspec: {{values: {values}}}\n"
        ),
        format!(
            "apiVersion: v1\nkind: Application\nspec: {{source: {{helm: {{valuesObject: {values}}}}}}}\n"
        ),
        format!(
            "apiVersion: v1\nkind: Application\nspec: {{sources: [{{helm: {{values: '{values}'}}}}]}}\n"
        ),
        format!("replicaCount: 2\nimage: {{tag: shop-1}}\nrabbitmq: {values}\n"),
        format!("bus: {values}\n"),
    ] {
        let world = world();
        world.write("work/values.yaml", &wrapper);
        world.write("unread-values", "/bus /bus/auth/username /bus/fullnameOverride");

        let refused = init(&world, "-f values.yaml").assert_exit(65);
        refused.assert_unchanged();

        let hint = shell_words::split(refused.hint()).unwrap();
        let args: Vec<&str> = hint[1..].iter().map(String::as_str).chain(["--yes"]).collect();
        world.run(&args).assert_exit(0);
        assert_eq!(profile(&world)["credentials"]["username"], "shop", "{wrapper}");
    }
}

#[test]
fn everything_in_a_secret_leaves_the_profile() {
    let world = world();
    let values = json!({
        "extraDeploy": [
            {"kind": "Secret", "metadata": {"name": "shop"}, "stringData": {"name": "canary-1"}},
            "kind: Secret\nmetadata: {name: store}\ndata: {store: canary-2}\n",
        ],
        "extraSecrets": {"shop": {"account": 12_345_678_901_u64, "user": "canary-3"}},
        "extraConfiguration": "heartbeat = 30\nssl_options.password = canary-4\n",
    });
    world.write("work/values.yaml", &values.to_string());
    init(&world, "-f values.yaml").assert_exit(0);

    let text = read_file(&world, PROFILE_FILE);
    for secret in ["canary-1", "canary-2", "canary-3", "canary-4", "12345678901"] {
        assert!(
            !text.contains(secret) && read_file(&world, SECRETS_FILE).contains(secret),
            "{text}"
        );
    }
    assert!(text.contains("heartbeat = 30") && !text.contains("safe to commit"), "{text}");
}

#[test]
fn the_install_creates_the_charts_secret_unless_it_exists() {
    for exists in [false, true] {
        let world = world();
        init(&world, &format!("--set auth.password={PASSWORD}")).assert_exit(0);
        if exists {
            world.object("secret.prodmq", &objects::named("Secret", "prodmq"));
        }

        world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
        let secret = read_file(&world, "cluster/secret.prodmq");
        assert_eq!(secret.contains(&objects::base64(PASSWORD)), !exists, "{secret}");
    }
}

#[test]
fn a_port_inside_a_template_condition_gets_no_warning() {
    let world = world();
    let conditional = "{{- if .Values.metrics.enabled }}\nprometheus.tcp.port = 9419\n{{- end }}\n";
    world.write("work/values.yaml", &json!({"extraConfiguration": conditional}).to_string());
    assert!(
        !init(&world, "-f values.yaml").assert_exit(0).output().contains("prometheus.tcp.port")
    );
}
