//! Known chart pitfalls that mqctl avoids, rejects or reports. The numbers in the comments refer to
//! `tests/charts/TRAPS.md`, which lists each pitfall with its tests.

use serde_json::{Value, json};
use stand_in::Call;

use crate::fixtures::assertions::forecast_section;
use crate::fixtures::charts::{
    before_external_install, external_release, rendered_manifest, rendered_revision,
    use_external_chart,
};
use crate::fixtures::cluster::{read_file, stateful_set_with_policy};
use crate::fixtures::plain_helm::{self, IMPORT_STABLE, installed_by_helm};
use crate::fixtures::releases::PROFILE_FILE;
use crate::harness::objects::{self, COOKIE, PASSWORD, base64};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

/// The families with a version and a pod management policy.
const FAMILIES: [(&str, &str, &str); 4] = [
    ("stable", "6.18.2", "Parallel"),
    ("bitnami", "16.0.16", "Parallel"),
    ("cloudpirates", "0.21.18", "Parallel"),
    ("groundhog2k", "2.3.6", "Parallel"),
];

/// An empty cluster. An install creates the objects of this chart family.
fn fresh(family: &str) -> World {
    let world = World::with_secrets();
    let (_, version, policy) = FAMILIES.into_iter().find(|(word, ..)| *word == family).unwrap();
    use_external_chart(&world, family, "");
    world.chart("release", &external_release(version));
    let mut set = stateful_set_with_policy(policy, false);
    set["status"]["readyReplicas"] = 3.into();
    world.chart("statefulset.prodmq", &set);
    world
}

/// An installed release of this family.
fn installed(family: &str) -> World {
    let world = fresh(family);
    world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    world
}

fn has(call: &Call, word: &str) -> bool {
    call.args.iter().any(|arg| arg == word)
}

/// Returns the input of the last Helm command that contains this word.
fn fed(run: &Transcript, word: &str) -> Value {
    let call = run.calls.iter().rev().find(|call| call.program == "helm" && has(call, word));
    serde_json::from_str(&call.unwrap_or_else(|| panic!("{run}")).stdin).unwrap()
}

/// Adds a line to the profile.
fn saying(world: &World, more: &str) {
    let text = read_file(world, PROFILE_FILE);
    world.profile("prodmq", &format!("{text}{more}\n"));
}

#[test]
fn rejects_pods_with_secrets_from_elsewhere() {
    for family in ["stable", "bitnami"] {
        let world = before_external_install(family);
        let other = rendered_manifest(family).replace("prodmq-mqctl-credentials", "prodmq");
        world.object("next", &json!({"manifest": other}));
        let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(78);
        run.assert_unchanged();
        let said = "error: `StatefulSet/prodmq`: the pods read the Erlang cookie and password from \
             Secret prodmq, so the profile's credentials won't work; nothing was \
             changed\nhint: set the chart's value for an existing Secret to \
             `prodmq-mqctl-credentials`\nsee: mqctl explain CRED-MISMATCH\n";
        assert_eq!(run.stderr, said, "{family}");
        world.object("next", &rendered_revision(family));
        world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    }
}

/// 2: a chart would convert digits to a number, and `1e3` to `1000`.
#[test]
fn keeps_digits_as_text() {
    let (cookie, password) = ("12345678901", "1234567890123456");
    for family in ["bitnami", "cloudpirates", "stable"] {
        let world = fresh(family);
        world.secrets_file(cookie, password);
        saying(&world, "credentials: {username: '1e3'}");
        let values = fed(&world.run(&["install", "prodmq", "--yes"]).assert_exit(0), "--install");
        let tree = if family == "stable" { "rabbitmq" } else { "auth" };
        assert_eq!(values[tree]["username"], json!("1e3"), "{family}");
        let secret = read_file(&world, "cluster/secret.prodmq-mqctl-credentials");
        for kept in [base64(cookie), base64(password), base64("1e3")] {
            assert!(secret.contains(&format!(":\"{kept}\"")), "{family}: {secret}");
        }
    }
}

/// 3: the chart puts the password into a URL, a sed script, or a shell command without quotes.
#[test]
fn rejects_a_password_that_the_chart_would_change() {
    let url =
        "the chart puts it unescaped in a URL and a sed script; use only letters, digits and -._~";
    let unquoted = "the chart's probes pass it to a shell unquoted; it cannot contain whitespace or any \
         of * ? [ ] \\";
    let variable = "the chart passes it in a variable that RabbitMQ doesn't read as UTF-8; use only \
         ASCII characters";
    for (family, password, why) in [
        ("stable", "p@ss/word", url),
        ("bitnami", "two words", unquoted),
        ("bitnami", "p*ssword", unquoted),
        ("cloudpirates", "grün-und-lang", variable),
        ("groundhog2k", "grün-und-lang", variable),
    ] {
        let world = fresh(family);
        world.secrets_file(COOKIE, password);
        let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(65);
        run.assert_unchanged();
        let hint = "hint: remove it from its source and from the secrets file, and mqctl will \
             generate one\n";
        let said = format!("error: `credentials.password`: {why}; nothing was changed\n{hint}");
        assert_eq!(run.stderr, said, "{family}");
    }
    for (family, password) in [
        ("stable", "a-b._~1"),
        ("bitnami", "p@ss/word:'$"),
        ("cloudpirates", "two words *"),
        ("groundhog2k", "two words *"),
    ] {
        let world = fresh(family);
        world.secrets_file(COOKIE, password);
        world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    }
}

/// 3: existing releases keep working, and a rotation never generates such a password.
#[test]
fn warns_about_an_installed_password_and_generates_a_safe_one() {
    let world = installed("stable");
    world.secrets_file(COOKIE, "p@ss/word");
    let run = world.run(&["credentials", "rotate", "prodmq", "--yes"]).assert_exit(65);
    run.assert_unchanged();
    assert!(
        run.stderr.contains("`credentials.password`: the chart puts it unescaped in a URL"),
        "{run}"
    );
    world.object("secret.prodmq-mqctl-credentials", &objects::secret(COOKIE, "p@ss/word"));
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(
        run.to_string().contains("`credentials.password`: the chart puts it unescaped in a URL"),
        "{run}"
    );
}

/// 4
#[test]
fn passes_numbers_and_booleans_with_their_type() {
    for (family, ..) in FAMILIES {
        let world = fresh(family);
        let values = fed(&world.run(&["install", "prodmq", "--yes"]).assert_exit(0), "--install");
        let count = if family == "stable" { "replicas" } else { "replicaCount" };
        assert_eq!(values[count], json!(3), "{family}");
        let size =
            if family == "groundhog2k" { "/storage/requestedSize" } else { "/persistence/size" };
        assert_eq!(values.pointer(size), Some(&json!("8Gi")), "{family}");
        saying(&world, "replicas: '3'");
        let run = world.run(&["plan", "prodmq"]).assert_exit(65);
        assert!(run.stderr.contains("`replicas`"), "{run}");
    }
}

/// 7, 8, 9: each revision contains all values, and no secret that a chart could lose or regenerate.
#[test]
fn each_revision_has_all_values_and_no_secret() {
    for (family, ..) in FAMILIES {
        let world = fresh(family);
        let first = fed(&world.run(&["install", "prodmq", "--yes"]).assert_exit(0), "--install");
        let run = world.run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(0);
        assert_eq!(fed(&run, "--dry-run"), first, "{family}");
        let told = first.to_string();
        assert!(!told.contains(COOKIE) && !told.contains(PASSWORD), "{family}: {told}");
        assert!(told.contains("\"prodmq-mqctl-credentials\""), "{family}: {told}");
        let reuses =
            |call: &&Call| has(call, "--reuse-values") || has(call, "--reset-then-reuse-values");
        assert!(!run.calls.iter().any(|call| reuses(&call)), "{run}");
    }
}

/// 7: a rotation does not depend on what the chart does with credentials during an upgrade.
#[test]
fn rotates_without_helm() {
    for (family, ..) in FAMILIES {
        let world = installed(family);
        let run = world.run(&["credentials", "rotate", "prodmq", "--yes"]).assert_exit(0);
        assert!(run.plan_changes().iter().all(|call| call.program == "kubectl"), "{family}: {run}");
        let old = format!("\"rabbitmq-password\":\"{}\"", base64(PASSWORD));
        assert!(
            !read_file(&world, "cluster/secret.prodmq-mqctl-credentials").contains(&old),
            "{family}"
        );
    }
}

/// 11: for the other families, the user is in the values that Helm returns.
#[test]
fn finds_the_default_user_of_groundhog2k() {
    let init = [
        "init",
        "prodmq",
        "--from-release",
        "prodmq",
        "--chart",
        "./charts/groundhog2k-like",
        "--yes",
    ];
    let world = installed_by_helm(&plain_helm::groundhog2k(&json!({"value": "user"})));
    world.remove("cluster/secret.prodmq");
    world.run(&init).assert_exit(0);
    let profile = read_file(&world, PROFILE_FILE);
    assert!(
        profile.contains("\n  username: user ") && !profile.contains("authentication"),
        "{profile}"
    );
    let world = installed_by_helm(&plain_helm::groundhog2k(&Value::Null));
    world.remove("cluster/secret.prodmq");
    world.run(&init).assert_exit(0);
    assert!(read_file(&world, PROFILE_FILE).contains("\n  username: guest "));
}

/// 1
#[test]
fn imports_and_reports_values_that_the_chart_ignores() {
    let mut family = plain_helm::stable();
    family.given["replicaCount"] = 5.into();
    family.given["service"]["managerNodePort"] = 30673.into();
    let world = installed_by_helm(&family);
    world.write("unread-values", "/replicaCount /service/managerNodePort");
    let run = world.run(&IMPORT_STABLE).assert_exit(0);
    for path in ["replicaCount", "service.managerNodePort"] {
        let said = format!("`values.{path}` has no effect on this chart");
        assert!(run.output().contains(&said), "{path}: {run}");
    }
    let profile = read_file(&world, PROFILE_FILE);
    assert!(
        profile.contains("replicaCount") && profile.contains("type: LoadBalancer"),
        "{profile}"
    );
}

/// 12
#[test]
fn secret_has_the_keys_of_all_families() {
    let world = installed("bitnami");
    let secret: Value =
        serde_json::from_str(&read_file(&world, "cluster/secret.prodmq-mqctl-credentials"))
            .unwrap();
    for (key, held) in [
        ("rabbitmq-password", PASSWORD),
        ("rabbitmq-erlang-cookie", COOKIE),
        ("password", PASSWORD),
        ("erlang-cookie", COOKIE),
        (".erlang.cookie", COOKIE),
        ("username", "user"),
    ] {
        assert_eq!(secret["data"][key], json!(base64(held)), "{key}");
    }
}

/// 13, 15, 16: the Service refers to ports by number, and Helm does not wait for an address.
#[test]
fn opens_only_client_ports() {
    for (family, ..) in FAMILIES {
        let world = fresh(family);
        let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
        let waits = |call: &Call| {
            ["--wait", "--atomic", "--rollback-on-failure"].iter().any(|flag| has(call, flag))
        };
        assert!(!run.calls.iter().any(waits), "{run}");
        saying(&world, "expose: {type: LoadBalancer, ports: [amqp], ip: 192.168.1.39}");
        let run = world.run(&["install", "prodmq", "--dry-run", "-o", "json"]).assert_exit(0);
        let plan = run.json().to_string();
        assert!(plan.contains("Service prodmq-external"), "{plan}");
        let run = world.run(&["expose", "prodmq", "--yes", "--timeout", "1s"]);
        let applied = run.calls.iter().find(|call| call.stdin.contains("prodmq-external")).unwrap();
        let service: Value = serde_json::from_str(&applied.stdin).unwrap();
        let ports = json!([{"name": "amqp", "port": 5672, "protocol": "TCP", "targetPort": 5672}]);
        assert_eq!(service["spec"]["ports"], ports, "{family}");
    }
}

/// 14
#[test]
fn rejects_one_volume_claim_for_all_pods() {
    for (family, key) in [
        ("stable", "persistence: {existingClaim: mine}"),
        ("bitnami", "persistence: {existingClaim: mine}"),
        ("cloudpirates", "persistence: {existingClaim: mine}"),
        ("groundhog2k", "storage: {persistentVolumeClaimName: mine}"),
    ] {
        let world = World::new();
        use_external_chart(&world, family, &format!(", {key}"));
        let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(65);
        assert!(
            run.calls.is_empty() && run.stderr.contains("each broker needs its own volume"),
            "{run}"
        );
    }
}

/// 18: Helm reports it before it creates anything.
#[test]
fn rejects_a_disruption_budget_with_a_removed_api() {
    let world = fresh("stable");
    let words = "Error: unable to build kubernetes objects from release manifest: resource mapping not found for name: \
                 \"prodmq\" namespace: \"\" from \"\": no matches for kind \"PodDisruptionBudget\" in version \"policy/v1beta1\"";
    world.respond("helm upgrade * --dry-run *", 1, "", words);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(65);
    run.assert_unchanged();
    assert!(
        run.stderr.contains("no matches for kind") && run.stderr.contains("nothing was changed"),
        "{run}"
    );
}

/// 21, 22: the profile's image overrides the chart's default.
#[test]
fn sets_the_complete_image() {
    let digest = format!("4.3.8-management@sha256:{}", "0a".repeat(32));
    for (family, ..) in FAMILIES {
        let world = fresh(family);
        let profile = read_file(&world, PROFILE_FILE)
            .replace("repository: rabbitmq", "repository: hub.example/mq");
        world.profile("prodmq", &profile.replace("4.3.8-management", &digest));
        let values = fed(&world.run(&["install", "prodmq", "--yes"]).assert_exit(0), "--install");
        let image = json!({"registry": "hub.example", "repository": "mq", "tag": digest});
        assert_eq!(values["image"], image, "{family}");
    }
}

/// 21
#[test]
fn rejects_unsupported_rabbitmq_upgrades_on_each_chart() {
    for (family, ..) in FAMILIES {
        let world = installed(family);
        let profile =
            read_file(&world, PROFILE_FILE).replace("4.3.8-management", "3.13.7-management");
        world.profile("prodmq", &profile);
        let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
        run.assert_unchanged();
        assert!(run.stderr.contains("see: mqctl explain VERSION-STEP"), "{family}: {run}");
    }
}

/// 23
#[test]
fn rejects_an_upgrade_that_does_not_replace_pods() {
    let world = installed("bitnami");
    let told = rendered_manifest("bitnami").replace("OrderedReady", "Parallel");
    let set = told.replace("{type: RollingUpdate}", "{type: OnDelete}");
    world.use_stateful_set_of(&set);
    world.write("cluster/manifest", &set);
    world.object("next", &json!({"manifest": set}));
    let run = world.run(&["plan", "prodmq", "-v"]).assert_exit(0);
    assert!(
        forecast_section(&run).contains("CONF-NOT-ROLLED  the update strategy is OnDelete"),
        "{run}"
    );
    world.object(
        "next",
        &json!({"manifest": set.replace("initialDelaySeconds: 120", "initialDelaySeconds: 600")}),
    );
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("hint: values: {updateStrategy: {type: RollingUpdate}}"), "{run}");
    assert!(run.stderr.contains("see: mqctl explain CONF-NOT-ROLLED"), "{run}");
}
