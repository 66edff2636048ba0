//! The risks that `plan` finds in rendered charts. Each test changes one thing in the
//! manifests.

use insta::assert_snapshot;
use mqctl::diagnosis::finding::Finding;
use mqctl::diagnosis::forecast::lint::{Manifests, forecast};
use mqctl::error::code::ErrorCode;
use mqctl::kube::target::Target;
use serde_json::{Value, json};

use crate::fixtures::charts::{
    before_external_install, external_release, rendered_manifest, rendered_revision,
    use_external_chart,
};
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

/// Returns the rendered objects.
pub fn objects(family: &str) -> Vec<Value> {
    use serde::Deserialize as _;
    let text = rendered_manifest(family);
    serde_yaml::Deserializer::from_str(&text).map(|one| Value::deserialize(one).unwrap()).collect()
}

pub const ASKED: Manifests<'_> = Manifests {
    uses_khepri: None,
    objects: &[],
    name: "prodmq",
    container: "rabbitmq",
    base: "/var/lib/rabbitmq/mnesia",
    family: "builtin",
    secret: Some("prodmq-mqctl-credentials"),
};

pub fn told(family: &str, base: &str, objects: &[Value]) -> Vec<Finding> {
    let target = Target { namespace: "rabbitmq".to_owned(), ..Target::default() };
    forecast(&Manifests { objects, base, family, ..ASKED }, &target)
}

/// Returns the risks found in the built-in chart after changing one object.
fn changed(kind: &str, change: impl Fn(&mut Value)) -> Vec<(ErrorCode, String)> {
    let mut objects = objects("builtin");
    objects.iter_mut().filter(|object| object["kind"] == kind).for_each(change);
    let told = told("builtin", "/var/lib/rabbitmq/mnesia", &objects);
    told.into_iter().map(|one| (one.code, one.fix.to_string())).collect()
}

fn codes(kind: &str, change: impl Fn(&mut Value)) -> Vec<ErrorCode> {
    changed(kind, change).into_iter().map(|(code, _)| code).collect()
}

pub fn broker(set: &mut Value) -> &mut Value {
    &mut set["spec"]["template"]["spec"]["containers"][0]
}

#[test]
fn built_in_chart_has_no_risks() {
    assert_eq!(told("builtin", "/var/lib/rabbitmq/mnesia", &objects("builtin")), []);
}

#[test]
fn gives_the_real_risk_of_each_startup_policy() {
    const PARALLEL: &str = "values: {podManagementPolicy: Parallel}";
    const ORDERED: &str = "values: {podManagementPolicy: OrderedReady}";
    const NEITHER: &str = "to start unaided, move to Khepri or the built-in chart";

    for (policy, replicas, uses_khepri, expected) in [
        ("Parallel", 3, false, Some((ErrorCode::StaleStart, ORDERED))),
        ("Parallel", 2, false, None),
        ("Parallel", 3, true, None),
        ("OrderedReady", 3, false, Some((ErrorCode::BootMnesia, NEITHER))),
        ("OrderedReady", 2, false, Some((ErrorCode::BootMnesia, PARALLEL))),
        ("OrderedReady", 3, true, Some((ErrorCode::KhepriLeader, PARALLEL))),
    ] {
        let mut objects = objects("bitnami");
        let set = objects.iter_mut().find(|object| object["kind"] == "StatefulSet").unwrap();
        set["spec"]["podManagementPolicy"] = policy.into();
        set["spec"]["replicas"] = replicas.into();
        broker(set)["image"] = "rabbitmq:4.2.5".into();

        let uses_khepri = Some(uses_khepri);
        let manifests = Manifests { objects: &objects, family: "bitnami", uses_khepri, ..ASKED };
        let startup = [ErrorCode::StaleStart, ErrorCode::BootMnesia, ErrorCode::KhepriLeader];
        let mut risks = forecast(&manifests, &Target::default()).into_iter();

        assert_eq!(
            risks.find(|it| startup.contains(&it.code)).map(|it| (it.code, it.fix.to_string())),
            expected.map(|(code, fix)| (code, fix.to_owned())),
            "{policy}, {replicas} brokers"
        );
    }
}

#[test]
fn finds_each_risk_by_itself() {
    let set = |path: &'static str, value: Value| {
        codes("StatefulSet", move |set| {
            *set.pointer_mut(path).unwrap_or_else(|| panic!("{path}")) = value.clone();
        })
    };
    assert_eq!(set("/spec/podManagementPolicy", json!("OrderedReady")), [ErrorCode::KhepriLeader]);
    assert_eq!(set("/spec/volumeClaimTemplates", json!([])), [ErrorCode::Ephemeral]);
    assert_eq!(
        set("/spec/persistentVolumeClaimRetentionPolicy/whenDeleted", json!("Delete")),
        [ErrorCode::Retention]
    );
    assert_eq!(
        set("/spec/persistentVolumeClaimRetentionPolicy/whenScaled", json!("Delete")),
        [ErrorCode::Retention]
    );
    assert_eq!(set("/spec/replicas", json!(2)), [ErrorCode::TwoNodes]);
    assert_eq!(set("/spec/replicas", json!(4)), [ErrorCode::TwoNodes]);
    assert_eq!(
        set("/spec/template/spec/terminationGracePeriodSeconds", json!(10)),
        [ErrorCode::Grace]
    );
    let by_hand = |set: &mut Value| set["spec"]["updateStrategy"] = json!({"type": "OnDelete"});
    assert_eq!(codes("StatefulSet", by_hand), [ErrorCode::ConfNotRolled]);
    assert_eq!(
        codes("PodDisruptionBudget", |budget| budget["spec"]["maxUnavailable"] = json!(0)),
        [ErrorCode::PdbDrain]
    );
    assert_eq!(
        codes("PodDisruptionBudget", |budget| budget["kind"] = json!("Other")),
        [ErrorCode::PdbDrain]
    );
    let limit = |set: &mut Value| broker(set)["resources"]["limits"]["memory"] = json!("384Mi");
    assert_eq!(
        changed("StatefulSet", limit),
        [(ErrorCode::Mem, "values: {resources: {limits: {memory: 1Gi}}}".into())]
    );
    let hidden = |service: &mut Value| service["spec"]["publishNotReadyAddresses"] = json!(false);
    assert_eq!(codes("Service", hidden), [ErrorCode::Dns]);
    let alone = |map: &mut Value| map["data"] = json!({"rabbitmq.conf": "log.console = true\n"});
    assert_eq!(codes("ConfigMap", alone), [ErrorCode::Split]);
}

/// The broker container's position and name don't matter.
#[test]
fn finds_the_broker_container_behind_a_sidecar() {
    let mut objects = objects("builtin");
    for set in objects.iter_mut().filter(|object| object["kind"] == "StatefulSet") {
        broker(set)["name"] = json!("broker");
        let sidecar = json!({"name": "proxy", "image": "proxy:4.3", "resources": {"limits": {"memory": "64Mi"}},
            "livenessProbe": {"tcpSocket": {"port": 8080}}});
        set["spec"]["template"]["spec"]["containers"].as_array_mut().unwrap().insert(0, sidecar);
    }
    let manifests = Manifests { objects: &objects, container: "broker", ..ASKED };
    assert_eq!(forecast(&manifests, &Target::default()), []);
}

#[test]
fn finds_disruption_budgets_that_block_node_drains() {
    let budget = |spec: Value| {
        codes("PodDisruptionBudget", move |budget| {
            let selector = budget["spec"]["selector"].clone();
            budget["spec"] = spec.clone();
            budget["spec"]["selector"] = selector;
        })
    };
    for blocks in [
        json!({"minAvailable": 3}),
        json!({"minAvailable": "100%"}),
        json!({"maxUnavailable": "0"}),
    ] {
        assert_eq!(budget(blocks.clone()), [ErrorCode::PdbDrain], "{blocks}");
    }
    for lets in [
        json!({"minAvailable": 2}),
        json!({"minAvailable": "50%"}),
        json!({"maxUnavailable": "34%"}),
    ] {
        assert_eq!(budget(lets.clone()), [], "{lets}");
    }
    let of_others =
        |budget: &mut Value| budget["spec"]["selector"] = json!({"matchLabels": {"app": "other"}});
    assert_eq!(
        codes("PodDisruptionBudget", of_others),
        [ErrorCode::PdbDrain],
        "it counts other pods"
    );
}

#[test]
fn finds_probes_that_kill_starting_brokers() {
    let probe = |kind: &'static str, probe: Value| {
        codes("StatefulSet", move |set| broker(set)[kind] = probe.clone())
    };
    let check = |words: &str, delay: u64, period: u64, failures: u64| {
        json!({"exec": {"command": ["rabbitmq-diagnostics", "-q", words]}, "initialDelaySeconds": delay,
            "periodSeconds": period, "failureThreshold": failures})
    };
    assert_eq!(
        probe("livenessProbe", check("check_running", 120, 30, 6)),
        [ErrorCode::ProbeKill],
        "270 s"
    );
    assert_eq!(probe("livenessProbe", check("check_running", 150, 30, 6)), [], "300 s");
    assert_eq!(
        probe("livenessProbe", check("ping", 120, 30, 6)),
        [],
        "a node that waits answers a ping"
    );
    assert_eq!(
        probe("startupProbe", check("check_running", 10, 10, 10)),
        [ErrorCode::ProbeKill],
        "100 s"
    );
    // The liveness probe only starts once the startup probe has passed.
    let both = codes("StatefulSet", |set| {
        broker(set)["startupProbe"] = check("check_running", 10, 10, 31);
        broker(set)["livenessProbe"] = check("check_running", 0, 10, 3);
    });
    assert_eq!(both, []);
    let one_node = codes("StatefulSet", |set| {
        broker(set)["livenessProbe"] = check("check_running", 120, 30, 6);
        set["spec"]["replicas"] = json!(1);
    });
    assert_eq!(one_node, [], "it waits for nobody");
}

#[test]
fn checks_whether_the_data_folder_is_on_a_volume() {
    let volumes = |mounts: Value, volumes: Value, claims: Value| {
        codes("StatefulSet", move |set| {
            broker(set)["volumeMounts"] = mounts.clone();
            set["spec"]["template"]["spec"]["volumes"] = volumes.clone();
            set["spec"]["volumeClaimTemplates"] = claims.clone();
        })
    };
    let at = |path: &str, name: &str| json!({"name": name, "mountPath": path});
    let claim = json!([{"metadata": {"name": "data"}}]);
    let dir = json!([{"name": "data", "emptyDir": {}}]);
    assert_eq!(volumes(json!([at("/var/lib/rabbitmq/", "data")]), json!([]), claim.clone()), []);
    assert_eq!(
        volumes(json!([at("/var/lib/rabbitmq", "data")]), dir.clone(), json!([])),
        [ErrorCode::Ephemeral]
    );
    let existing = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "mine"}}]);
    assert_eq!(volumes(json!([at("/var/lib/rabbitmq", "data")]), existing, json!([])), []);
    let below = json!([at("/var/lib/rabbitmq", "all"), at("/var/lib/rabbitmq/mnesia", "data")]);
    let all = json!([{"name": "all", "emptyDir": {}}]);
    assert_eq!(volumes(below, all, claim.clone()), [], "the nearest one decides");
    assert_eq!(volumes(json!([at("/old/place", "data")]), json!([]), claim), [], "an older layout");
}

#[test]
fn ignores_internal_ports_of_an_external_service() {
    for family in ["stable", "bitnami"] {
        for (kind, open) in [("ClusterIP", false), ("LoadBalancer", true), ("NodePort", true)] {
            let mut objects = objects(family);
            let client = |object: &&mut Value| {
                object["kind"] == "Service" && object["spec"]["clusterIP"] != "None"
            };
            objects
                .iter_mut()
                .filter(client)
                .for_each(|service| service["spec"]["type"] = kind.into());
            let told = told(family, "/nowhere", &objects);
            let found = told.iter().find(|one| one.code == ErrorCode::DistOpen);
            assert_eq!(found.is_some(), open, "{family} {kind}");
            let fix = found.map(|one| one.fix.to_string()).unwrap_or_default();
            assert!(
                !open || fix.starts_with(&format!("expose: {{type: {kind}, ports: [amqp]}}")),
                "{fix}"
            );
        }
    }
    let clients_alone = codes("Service", |service| {
        if service["spec"]["clusterIP"] != "None" {
            service["spec"]["type"] = "LoadBalancer".into();
            service["spec"]["ports"] = json!([{"name": "amqp", "port": 5672}]);
        }
    });
    assert_eq!(clients_alone, []);
}

#[test]
fn warns_before_a_first_install_of_stable() {
    let world = before_external_install("stable");
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r"
    $ mqctl plan prodmq   [exit 0]
    test / rabbitmq / prodmq     Install: stable rabbitmq-6.18.2 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  generated Erlang cookie and password (32 characters); also creates namespace rabbitmq
      +  Write prodmq.secrets.yaml               Erlang cookie and password: same as in the Secret, mode 0600
      +  Create Secret prodmq                    for applications to read
      +  Install the Helm release                1 StatefulSet, 2 Services, and the chart's other objects
           podManagementPolicy: Parallel            pods that start in order wait for each other forever after a full shutdown
           livenessProbe.initialDelaySeconds: 600   a broker may wait 300 s for its peers, but the default probe kills it after 270 s
           Service prodmq-headless will publish unready pods

    forecast: potential problems and how to prevent them
      BOOT-MNESIA  if all brokers go down and prodmq-0 isn't the last, they will wait for `mqctl recover`; that's the price of never starting from stale metadata
                   fix: to start unaided, move to Khepri or the built-in chart
      PROBE-KILL   the livenessProbe kills a starting broker after 270 s, but the broker may wait up to 300 s for its peers
                   fix: values: {livenessProbe: {initialDelaySeconds: 600}}
      GRACE        a broker that takes more than 10 s to stop is killed and loses unconfirmed messages
                   fix: use a chart that sets terminationGracePeriodSeconds to 120 or more
      PDB-DRAIN    without a PodDisruptionBudget, draining nodes may stop all brokers at once
                   fix: kubectl --context test --namespace rabbitmq create poddisruptionbudget prodmq --selector app=rabbitmq,release=prodmq --max-unavailable 1
    ");
}

#[test]
fn publishes_unready_pods_before_helm_starts_them_in_parallel() {
    let run = before_external_install("stable").run(&["install", "prodmq", "--yes"]).assert_exit(0);
    let calls = run.plan_changes();
    let helm = calls.iter().position(|call| call.verb() == "upgrade").unwrap();

    assert_eq!(calls[helm].input()["podManagementPolicy"], "Parallel", "{run}");
    let published = r#""publishNotReadyAddresses":true"#;
    assert!(calls[..helm].iter().any(|call| call.stdin.contains(published)), "{run}");
}

#[test]
fn warns_if_the_definitions_leave_out_the_user() {
    let with_user = |name: &str| json!({"users": [{"name": name}]}).to_string();

    for (setting, file, is_left_out) in [
        ("load_definitions = /app/boot.json", with_user("shop"), true),
        ("definitions.local.path = /app/boot.json", "(mqctl-secret boot)".to_owned(), true),
        ("load_definitions = /app/boot.json", with_user("user"), false),
        ("load_definitions = /app/boot.json", with_user("{{ .Values.auth.username }}"), false),
        ("load_definitions = /app/not-rendered.json", with_user("shop"), false),
    ] {
        let data = json!({"zz.conf": setting, "boot.json": file});
        let map = json!({"kind": "ConfigMap", "metadata": {"name": "boot"}, "data": data});
        let mut next = rendered_revision("bitnami");
        let manifest = format!("{}\n---\n{map}\n", rendered_manifest("bitnami"));
        next["manifest"] = json!(manifest);

        let world = World::with_secrets();
        use_external_chart(&world, "bitnami", "");
        world.respond("helm template *", 0, &manifest, "");
        world.object("next", &next);
        let stored = std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
        let values = json!({"boot": with_user("shop")});
        world.write(SECRETS_FILE, &format!("{stored}values: {values}\n"));

        let page = world.run(&["plan", "prodmq"]).assert_exit(0).output();
        assert_eq!(page.contains("`user` won't exist"), is_left_out, "{setting} {file}: {page}");
    }
}

#[test]
fn prints_risks_of_bitnami_as_json() {
    let world = before_external_install("bitnami");
    let plan = world.run(&["plan", "prodmq", "-o", "json"]).assert_exit(0).json();
    assert_snapshot!(serde_json::to_string_pretty(&plan["forecast"]).unwrap(), @r#"
    [
      {
        "code": "BOOT-MNESIA",
        "evidence": [],
        "fix": "to start unaided, move to Khepri or the built-in chart",
        "forecast": true,
        "message": "if all brokers go down and prodmq-0 isn't the last, they will wait for `mqctl recover`; that's the price of never starting from stale metadata",
        "risk": "not assessed",
        "severity": "warning",
        "steps": [
          {
            "manual": "to start unaided, move to Khepri or the built-in chart"
          }
        ],
        "subjects": [
          "StatefulSet/prodmq"
        ]
      },
      {
        "code": "PROBE-KILL",
        "evidence": [],
        "fix": "values: {livenessProbe: {initialDelaySeconds: 600}}",
        "forecast": true,
        "message": "the livenessProbe kills a starting broker after 270 s, but the broker may wait up to 300 s for its peers",
        "risk": "not assessed",
        "severity": "warning",
        "steps": [
          {
            "profile": {
              "values": {
                "livenessProbe": {
                  "initialDelaySeconds": 600
                }
              }
            }
          }
        ],
        "subjects": [
          "StatefulSet/prodmq"
        ]
      },
      {
        "code": "PDB-DRAIN",
        "evidence": [],
        "fix": "values: {pdb: {create: true, minAvailable: \"\", maxUnavailable: 1}}",
        "forecast": true,
        "message": "without a PodDisruptionBudget, draining nodes may stop all brokers at once",
        "risk": "not assessed",
        "severity": "warning",
        "steps": [
          {
            "profile": {
              "values": {
                "pdb": {
                  "create": true,
                  "maxUnavailable": 1,
                  "minAvailable": ""
                }
              }
            }
          }
        ],
        "subjects": [
          "StatefulSet/prodmq"
        ]
      },
      {
        "code": "MEM",
        "evidence": [],
        "fix": "values: {resources: {limits: {memory: 1Gi}}}",
        "forecast": true,
        "message": "a memory limit of 384Mi is too low: brokers will be killed under load and lose unconfirmed messages",
        "risk": "not assessed",
        "severity": "warning",
        "steps": [
          {
            "profile": {
              "values": {
                "resources": {
                  "limits": {
                    "memory": "1Gi"
                  }
                }
              }
            }
          }
        ],
        "subjects": [
          "StatefulSet/prodmq"
        ]
      }
    ]
    "#);
}

#[test]
fn reports_risks_of_an_installed_release_only_on_request() {
    let world = World::installed();
    use_external_chart(&world, "bitnami", "");
    world.object("release", &external_release("16.0.16"));
    world.write("cluster/manifest", &rendered_manifest("bitnami"));
    world.object("next", &rendered_revision("bitnami"));
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(run.stdout.contains("nothing to change"), "{run}");
    assert!(!run.stdout.contains("KHEPRI-LEADER"), "{run}");

    let verbose = world.run(&["plan", "prodmq", "-v"]).assert_exit(0);
    assert!(verbose.stdout.contains("KHEPRI-LEADER"), "{verbose}");
}

#[test]
fn prints_risks_before_an_install_in_a_pipeline() {
    let run =
        before_external_install("bitnami").run(&["install", "prodmq", "--yes"]).assert_exit(0);
    let first = run
        .stderr
        .lines()
        .position(|line| line.starts_with("  BOOT-MNESIA  if all brokers go down"));
    let helm = run.stderr.lines().position(|line| line.contains("Installed the Helm release"));
    assert!(first.is_some() && first < helm, "{run}");
}

#[test]
fn warns_about_the_number_of_brokers_once() {
    let world = World::new();
    world.profile("prodmq", &format!("{PROFILE}replicas: 2\nvalues: {{podLabels: {{a: b}}}}\n"));
    let two = rendered_manifest("builtin").replace("\n  replicas: 3", "\n  replicas: 2");
    world.respond("helm template *", 0, &two, "");
    world.object("next", &json!({"manifest": two}));
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(run.stdout.contains("TWO-NODES") && !run.stdout.contains("warning"), "{run}");
    let json = world.run(&["plan", "prodmq", "-o", "json"]).assert_exit(0).json();
    assert_eq!(
        (&json["forecast"][0]["code"], &json["warnings"]),
        (&json!("TWO-NODES"), &json!([])),
        "{json:#}"
    );
}

#[test]
fn rejects_a_chart_that_does_not_render() {
    let world = World::with_secrets();
    use_external_chart(&world, "bitnami", "");
    world.respond(
        "helm upgrade * --dry-run *",
        1,
        "",
        "Error: execution error at (rabbitmq/templates/x.yaml:1:1): no",
    );
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(65);
    run.assert_unchanged();
    assert!(run.stderr.contains("nothing was changed"), "{run}");
}

#[test]
fn reports_a_malformed_statefulset() {
    let warnings = changed("StatefulSet", |set| set["spec"]["replicas"] = "three".into());
    assert!(matches!(warnings[..], [(ErrorCode::Admission, _)]), "{warnings:?}");
}

#[test]
fn warns_if_a_blank_member_can_harm_its_peers() {
    let with = |tag: &str, has_peer_check: bool| {
        codes("StatefulSet", |set: &mut Value| {
            let pod = &mut set["spec"]["template"]["spec"];
            pod["containers"][0]["image"] = json!(format!("rabbitmq:{tag}"));
            if !has_peer_check {
                pod["initContainers"] = json!([]);
            }
        })
    };

    assert_eq!(with("4.2.5-management", false), [ErrorCode::BlankVolume]);
    assert_eq!(with("4.2.5-management", true), []);
    assert_eq!(with("4.2.7-management", false), []);
}

const WITHDRAWN: &str = "docker.io/bitnami/rabbitmq:4.1.3-debian-12-r1";
const ARCHIVED: &str = "image: {repository: bitnamilegacy/rabbitmq, tag: ";

#[test]
fn finds_a_withdrawn_image_in_any_container() {
    for (image, is_withdrawn) in [
        ("docker.io/bitnami/os-shell:12-debian-12-r50", true),
        ("bitnami/kubectl:1.30", true),
        ("bitnami/kubectl:latest", false),
        ("docker.io/bitnamilegacy/os-shell:12-debian-12-r50", false),
        ("registry.example/bitnami/os-shell:12-debian-12-r50", false),
    ] {
        let codes = codes("StatefulSet", |set| {
            set["spec"]["template"]["spec"]["initContainers"][0]["image"] = image.into();
        });
        assert_eq!(codes.contains(&ErrorCode::Img), is_withdrawn, "{image}");
    }
}

#[test]
fn finds_what_doctor_would_in_the_brokers_container() {
    let misordered = json!([{"name": "A", "value": "$(B)"}, {"name": "B", "value": "b"}]);
    for (field, value, code) in [
        ("env", json!([{"name": "RABBITMQ_FORCE_BOOT", "value": "yes"}]), ErrorCode::ForcebootOn),
        ("env", misordered, ErrorCode::NotReady),
        ("readinessProbe", json!({"tcpSocket": {"port": "ampq"}}), ErrorCode::PortMismatch),
    ] {
        let codes = codes("StatefulSet", |set| {
            broker(set)["image"] = "rabbitmq:3.12.14".into();
            broker(set)[field] = value.clone();
        });
        assert!(codes.contains(&code), "{value}: {codes:?}");
    }
}

#[test]
fn plans_without_helm_warn_about_a_withdrawn_image() {
    let world = World::installed();
    let mut set = crate::harness::objects::stateful_set(3, &world.digest());
    let mounts = json!([{"name": "data", "mountPath": "/var/lib/rabbitmq"}]);
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
    set["spec"]["template"]["spec"]["containers"] =
        json!([{"name": "rabbitmq", "image": WITHDRAWN, "volumeMounts": mounts}]);
    world.object("statefulset.prodmq", &set);

    for command in ["restart", "stop"] {
        let run = world.run(&[command, "prodmq", "--dry-run"]).assert_exit(0);
        assert!(run.stdout.contains(WITHDRAWN) && run.stdout.contains(ARCHIVED), "{run}");
    }
}

#[test]
fn an_offline_check_runs_the_rules() {
    const CHECK: [&str; 3] = ["plan", "--offline", "prodmq"];

    let world = World::new();
    use_external_chart(&world, "bitnami", "");
    let mut set = crate::harness::objects::stateful_set_in(&rendered_manifest("bitnami"));
    broker(&mut set)["image"] = WITHDRAWN.into();
    world.respond("helm template *", 0, &set.to_string(), "");
    let run = world.run(&CHECK).assert_exit(0);
    assert!(run.stderr.contains(ARCHIVED) && run.stderr.contains("PDB-DRAIN"), "{run}");

    // The profile's own image needs no chart.
    let world = World::new();
    let fields = "chart: {ref: bitnami/rabbitmq, version: 16.0.14}\n\
                  image: {repository: bitnami/rabbitmq, tag: 4.1.3-debian-12-r1}\n";
    world.profile("prodmq", &format!("{PROFILE}{fields}"));
    world.respond("helm template *", 1, "", "Error: repo bitnami not found");
    let run = world.run(&CHECK).assert_exit(0);
    assert!(run.stderr.contains(ARCHIVED) && run.stderr.contains("could not check"), "{run}");
}

#[test]
fn built_in_chart_closes_internal_ports_without_a_new_address() {
    let risks = changed("Service", |service| service["spec"]["type"] = "LoadBalancer".into());
    let (_, fix) = risks.iter().find(|(code, _)| *code == ErrorCode::DistOpen).unwrap();
    assert!(fix.contains("remove these ports from `values.service`"), "{fix}");
}
