//! Charts from repositories, registries and archives: Helm commands, errors and ambiguous families.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::charts::external_release;
use crate::fixtures::terminal::Dialog;
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

/// Returns a profile whose object names match the fake cluster's.
fn profile(chart: &str) -> String {
    format!(
        "format: 1\nnamespace: rabbitmq\nchart: {{{chart}}}\n\
         image: {{repository: rabbitmq, tag: 4.3.8-management}}\nvalues: {{fullnameOverride: prodmq}}\n"
    )
}

const BITNAMI: &str = "auth: {username: user}\nclustering: {forceBoot: false}\n";
const STABLE: &str = "rabbitmq: {username: user}\n";
const CLOUDPIRATES: &str = "auth: {username: admin, existingErlangCookieKey: c}\npeerDiscoveryK8sPlugin: {enabled: false}\n";
const GROUNDHOG2K: &str = "authentication: {user: {}}\nk8sPeerDiscoveryPlugin: {enabled: false}\nstorage: {requestedSize: }\n";
const OTHER: &str = "broker: {user: user}\n";

/// Makes this chart and its defaults available to Helm.
fn has(world: &World, version: &str, values: &str) {
    world.write("shown.chart", &format!("apiVersion: v2\nname: rabbitmq\nversion: {version}\n"));
    world.write("shown.values", values);
}

fn with(chart: &str, world: World) -> World {
    world.profile("prodmq", &profile(chart));
    world
}

fn shows(run: &Transcript) -> Vec<String> {
    run.calls.iter().filter(|call| call.verb() == "show").map(|call| call.args.join(" ")).collect()
}

/// Returns the chart arguments that an install passes to Helm.
fn installed(chart: &str, version: &str, values: &str) -> (Vec<String>, Vec<String>) {
    let world = with(chart, World::new());
    has(&world, version, values);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    let call =
        run.calls.iter().find(|call| call.args.iter().any(|arg| arg == "--install")).unwrap();
    let named = call.args[3..]
        .iter()
        .take_while(|arg| *arg != "--disable-openapi-validation")
        .cloned()
        .collect();
    (named, shows(&run))
}

#[test]
fn passes_reference_and_version_to_helm() {
    for (chart, version, values, named) in [
        (
            "ref: bitnami/rabbitmq, version: 16.0.16",
            "16.0.16",
            BITNAMI,
            "bitnami/rabbitmq --version 16.0.16",
        ),
        (
            "ref: bitnami/rabbitmq, version: 6.28.1",
            "6.28.1",
            STABLE,
            "bitnami/rabbitmq --version 6.28.1",
        ),
        (
            "ref: stable/rabbitmq, version: 6.18.2",
            "6.18.2",
            STABLE,
            "stable/rabbitmq --version 6.18.2",
        ),
        (
            "ref: acme/rabbitmq, version: 16.0.0-rc.1",
            "16.0.0-rc.1",
            BITNAMI,
            "acme/rabbitmq --version 16.0.0-rc.1",
        ),
        (
            "ref: 'oci://registry.example:5000/charts/rabbitmq', version: 16.0.16",
            "16.0.16",
            BITNAMI,
            "oci://registry.example:5000/charts/rabbitmq --version 16.0.16",
        ),
        (
            "ref: cloudpirates, version: 0.21.18",
            "0.21.18",
            CLOUDPIRATES,
            "cloudpirates/rabbitmq --version 0.21.18",
        ),
        (
            "ref: groundhog2k, version: 2.3.6",
            "2.3.6",
            GROUNDHOG2K,
            "groundhog2k/rabbitmq --version 2.3.6",
        ),
    ] {
        let (told, asked) = installed(chart, version, values);
        assert_eq!(told.join(" "), named, "{chart}");
        assert_eq!(
            asked,
            [format!("show chart {named}"), format!("show values {named}")],
            "once, {chart}"
        );
    }
}

#[test]
fn reads_a_packed_chart_through_helm() {
    let world = with("ref: ../any-name.tgz, version: 16.0.16", World::new());
    world.write("work/any-name.tgz", "");
    has(&world, "16.0.16", BITNAMI);
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert_eq!(
        shows(&run),
        ["show chart profiles/../any-name.tgz", "show values profiles/../any-name.tgz"]
    );
    assert!(run.stdout.contains("bitnami rabbitmq-16.0.16 · "), "{run}");
    has(&world, "16.0.17", BITNAMI);
    let run = world.run(&["plan", "prodmq"]).assert_exit(65);
    assert!(
        run.stderr.contains("`chart.version`   the chart is version 16.0.17, not `16.0.16`"),
        "{run}"
    );
    world.remove("shown.chart");
    let run = world.run(&["plan", "prodmq"]).assert_exit(65);
    assert!(
        run.stderr
            .contains("`chart.ref`   `profiles/../any-name.tgz`: helm: repo profiles not found"),
        "{run}"
    );
}

/// The profile has all that's needed, so an unreachable repository doesn't matter.
#[test]
fn commands_that_need_only_names_do_not_read_the_chart() {
    let world = with("ref: bitnami/rabbitmq, version: 16.0.16", World::installed());
    world.object("release", &external_release("16.0.16"));
    let run = world.run(&["status", "prodmq"]).assert_exit(0);
    assert!(shows(&run).is_empty() && run.stdout.contains("bitnami rabbitmq-16.0.16"), "{run}");
    let run = world.run(&["delete", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(shows(&run).is_empty(), "{run}");
    let world = with("ref: ./rabbitmq-16.0.16.tgz, dialect: bitnami", World::installed());
    let run = world.run(&["status", "prodmq"]).assert_exit(0);
    assert!(shows(&run).is_empty() && run.stdout.contains("bitnami rabbitmq-16.0.16"), "{run}");
}

fn refused(chart: &str, words: &str) -> Transcript {
    let world = with(chart, World::new());
    world.respond("helm show *", 1, "", words);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(69);
    run.assert_unchanged();
    assert!(run.calls.iter().all(|call| call.verb() == "show" || call.verb() == "search"), "{run}");
    run
}

#[test]
fn quotes_helm_if_the_chart_is_not_found() {
    let run = refused("ref: acme/rabbitmq, version: 1.0.0", "Error: repo acme not found");
    assert_snapshot!(run.stderr, @"
    error: could not fetch chart `acme/rabbitmq` 1.0.0: helm: repo acme not found; nothing was changed
    hint: helm repo add acme URL
          # see the chart's documentation for the URL
    ");
    let run = refused(
        "ref: bitnami/rabbitmq, version: 16.0.17",
        "Error: chart \"rabbitmq\" matching 16.0.17 not found in bitnami index. (try 'helm repo update'): no chart version found for rabbitmq-16.0.17",
    );
    assert_snapshot!(run.stderr, @"
    error: could not fetch chart `bitnami/rabbitmq` 16.0.17: helm: chart \"rabbitmq\" matching 16.0.17 not found in bitnami index. (try 'helm repo update'): no chart version found for rabbitmq-16.0.17; nothing was changed
    hint: helm repo update bitnami && helm search repo bitnami/rabbitmq --versions
    ");
    let run = refused(
        "ref: 'oci://registry.example/charts/rabbitmq', version: 1.0.0",
        "Error: failed to perform \"FetchReference\" on source: unauthorized",
    );
    assert_snapshot!(run.stderr, @r#"
    error: could not fetch chart `oci://registry.example/charts/rabbitmq` 1.0.0: helm: failed to perform "FetchReference" on source: unauthorized; nothing was changed
    hint: helm registry login registry.example
          # if the registry requires a login
    "#);
}

#[test]
fn names_the_available_versions_if_one_is_missing() {
    let world = with("ref: bitnami/rabbitmq, version: 15.9.9", World::new());
    let index = json!([
        {"name": "bitnami/rabbitmq", "version": "16.0.14"},
        {"name": "bitnami/rabbitmq", "version": "15.5.3"},
        {"name": "bitnami/rabbitmq-cluster-operator", "version": "4.4.0"},
    ]);
    world.respond("helm show *", 1, "", "Error: chart matching 15.9.9 not found in bitnami index");
    world.respond("helm search *", 0, &index.to_string(), "");
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(69);
    assert!(run.stderr.contains("hint: available versions: 15.5.3, 16.0.14\n"), "{run}");

    let world = with("ref: 'oci://hub.example/rabbitmq', version: 15.9.9", World::new());
    has(&world, "16.0.14", BITNAMI);
    world.respond("helm show * 15.9.9*", 1, "", "Error: hub.example/rabbitmq:15.9.9: not found");
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(69);
    assert!(run.stderr.ends_with("hint: the newest available version is 16.0.14\n"), "{run}");
}

#[test]
fn a_template_in_the_values_gets_the_password() {
    let template = "extraConfiguration: 'ssl_options.password = {{ .Values.auth.password }}'";
    let text = profile("ref: bitnami/rabbitmq, version: 16.0.14");
    let world = World::new();
    world.profile("prodmq", &text.replace("values: {", &format!("values: {{{template}, ")));
    has(&world, "16.0.14", BITNAMI);

    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    let secrets = std::fs::read_to_string(world.path("work/profiles/prodmq.secrets.yaml")).unwrap();
    let secrets: Value = serde_yaml::from_str(&secrets).unwrap();
    let password = secrets["password"].as_str().unwrap();

    let install = run.calls.iter().rfind(|call| call.verb() == "upgrade").unwrap();
    assert_eq!(install.input()["auth"]["password"], password);
    assert!(install.input()["auth"]["erlangCookie"].is_null());
    assert!(!run.stderr.contains(password) && !install.args.concat().contains(password));
}

#[test]
fn rejects_invalid_references_and_versions() {
    for (chart, mistake) in [
        (
            "ref: rabbitmq",
            "3:14  `chart.ref`   expected builtin, operator, REPO/CHART, oci://HOST/CHART, or a path such as ./charts/rabbitmq, found `rabbitmq`",
        ),
        (
            "ref: 'oci://hub.example/mq:1.0.0'",
            "found `oci://hub.example/mq:1.0.0`; put the version in `chart.version`",
        ),
        ("ref: 'https://hub.example/mq.tgz'", "; add the repository with `helm repo add` first"),
        ("ref: bitnami", "; did you mean `bitnami/rabbitmq`?"),
        (
            "ref: acme/rabbitmq",
            "3:8   `chart.version`   missing; a remote chart needs an exact version",
        ),
        (
            "ref: acme/rabbitmq, version: '^16.0.0'",
            "`chart.version`   expected an exact version such as 16.0.14, found `^16.0.0`",
        ),
        ("ref: acme/rabbitmq, version: 16.x", "exact version such as 16.0.14, found `16.x`"),
        ("ref: acme/rabbitmq, version: latest", "exact version such as 16.0.14, found `latest`"),
    ] {
        let run = with(chart, World::new()).run(&["install", "prodmq", "--yes"]).assert_exit(65);
        assert!(run.stderr.contains(mistake) && run.calls.is_empty(), "{chart}: {run}");
    }
}

#[test]
fn rejects_an_unclear_chart_family_in_a_pipeline() {
    for (chart, values, doubt) in [
        (
            "ref: acme/rabbitmq, version: 16.0.16",
            OTHER,
            "mqctl does not recognize this chart's values",
        ),
        (
            "ref: stable/rabbitmq, version: 16.0.16",
            BITNAMI,
            "the chart is named like a `stable` chart, but its values match `bitnami`",
        ),
        (
            "ref: bitnami/rabbitmq, version: 16.0.16",
            OTHER,
            "the chart is named like a `bitnami` chart, but its values don't match",
        ),
    ] {
        let world = with(chart, World::new());
        has(&world, "16.0.16", values);
        let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(65);
        run.assert_unchanged();
        assert!(
            run.stderr.contains(&format!(
                "3:8   `chart.dialect`   missing, and {doubt}; expected stable, bitnami"
            )),
            "{run}"
        );
        world.profile("prodmq", &profile(&format!("{chart}, dialect: bitnami")));
        world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    }
}

#[test]
fn installs_a_customized_copy_of_a_known_chart() {
    let world = World::with_secrets();
    let original = concat!(env!("CARGO_MANIFEST_DIR"), "/charts/bitnami-like/values.yaml");
    let values = std::fs::read_to_string(original).unwrap();
    std::fs::create_dir(world.path("work/profiles/fork")).unwrap();
    world.write("work/profiles/fork/Chart.yaml", "name: acme-mq\nversion: 16.0.16-acme.1\n");
    world.write("work/profiles/fork/values.yaml", &format!("{values}acme: {{team: shop}}\n"));
    world.profile("prodmq", &profile("ref: ./fork"));

    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);

    let install = run.calls.iter().rfind(|call| call.args.contains(&"--install".into())).unwrap();
    assert!(install.args.contains(&"profiles/fork".into()), "{run}");
    assert!(
        install.stdin.contains(r#""existingErlangSecret":"prodmq-mqctl-credentials""#),
        "{run}"
    );
}

#[test]
fn asks_for_an_unclear_chart_family_at_a_terminal() {
    let ask = |keys: &str| {
        let world = with("ref: acme/rabbitmq, version: 16.0.16", World::new());
        has(&world, "16.0.16", OTHER);
        let mut talk = Dialog::begin(&world, &["plan", "prodmq"]);
        talk.answer("Which family does the chart belong to", keys);
        talk.end()
    };
    let (heard, code) = ask("\x1b[B\r");
    assert_eq!(code, 0, "{heard}");
    for said in [
        "mqctl does not recognize this chart's values",
        "chart: {dialect: bitnami}",
        "bitnami rabbitmq-16.0.16",
    ] {
        assert!(heard.contains(said), "{said}: {heard}");
    }
    let (heard, code) = ask("\x1b[A\r");
    assert_eq!(code, 65, "the last is none of them: {heard}");
    let (heard, code) = ask("\x03");
    assert_eq!(code, 130, "{heard}");
}

#[test]
fn check_names_a_missing_repository() {
    let world = with("ref: acme/rabbitmq, version: 16.0.16", World::new());
    let run = world.run(&["plan", "--offline", "prodmq"]).assert_exit(69);
    assert!(
        run.stderr
            .contains("could not fetch chart `acme/rabbitmq` 16.0.16: helm: repo acme not found"),
        "{run}"
    );
    assert!(run.stderr.contains("hint: helm repo add acme URL"), "{run}");
}
