//! Profiles that use a local chart, with a stubbed metadata lookup.

use std::path::Path;

use super::*;
use crate::chart::families::recorded_keys::newest;
use crate::chart::{ChartFamily, ChartLocation, ChartMetadata, ChartRequest, LookupError};
use crate::profile::helm::overrides;

const CHART: &str =
    "chart: {ref: ./charts/rabbitmq}\nimage: {repository: hub.example/mq, tag: 4.0.5}\n";
const OWN: &str = "prodmq-mqctl-credentials";

fn lookup_of(
    dialect: Option<ChartFamily>,
    version: &str,
) -> impl Fn(&ChartRequest) -> Result<ChartMetadata, LookupError> {
    move |request| {
        assert_eq!(request.location, ChartLocation::Local("profiles/charts/rabbitmq".into()));
        let is_unknown = dialect.is_none() && request.declared.is_none();
        let described = || ChartMetadata {
            name: "rabbitmq".into(),
            version: version.to_owned(),
            dialect,
            ..ChartMetadata::default()
        };
        if is_unknown {
            Err(LookupError::UnknownFamily("the family is unknown".into()))
        } else {
            Ok(described())
        }
    }
}

fn profile_of(dialect: ChartFamily, more: &str) -> Profile {
    of_version(dialect, newest(dialect), more)
}

fn of_version(dialect: ChartFamily, version: &str, more: &str) -> Profile {
    with_image(dialect, version, &format!("{CHART}{more}"))
}

fn with_image(dialect: ChartFamily, version: &str, more: &str) -> Profile {
    let text = format!("{GOOD}{more}");
    assert_eq!(described::refusal(&text), None, "{text}");
    read_with(&text, Path::new(PATH), &lookup_of(Some(dialect), version)).unwrap()
}

fn errors_with(more: &str, dialect: Option<ChartFamily>, version: &str) -> Vec<String> {
    match read_with(&format!("{GOOD}{more}"), Path::new(PATH), &lookup_of(dialect, version)) {
        Ok(_) => Vec::new(),
        Err(LoadError::Invalid(error)) => error.errors.iter().map(line).collect(),
        Err(other) => vec![other.to_string()],
    }
}

/// Returns the chart value at this dotted path.
fn value(profile: &Profile, path: &str) -> Value {
    path.split('.').fold(profile.chart_values(), |at, key| at[key].clone())
}

#[test]
fn uses_the_object_names_of_each_chart() {
    let names = |more: &str| profile_of(ChartFamily::Stable, more).names().stateful_set;
    assert_eq!(names(""), "prodmq-rabbitmq");
    assert_eq!(names("release: my-rabbitmq-prod\n"), "my-rabbitmq-prod");
    assert_eq!(names("values: {nameOverride: mq}\n"), "prodmq");
    assert_eq!(names("values: {nameOverride: broker}\n"), "prodmq-broker");
    assert_eq!(names("values: {fullnameOverride: shop}\n"), "shop");
    for dialect in [ChartFamily::Stable, ChartFamily::Bitnami, ChartFamily::CloudPirates] {
        let names = profile_of(dialect, "").names();
        assert_eq!(
            (names.pods[2].as_str(), names.claims[0].as_str()),
            ("prodmq-rabbitmq-2", "data-prodmq-rabbitmq-0")
        );
        assert_eq!(
            (names.headless_service(), names.secret.as_str()),
            ("prodmq-rabbitmq-headless", OWN)
        );
    }
    let names = profile_of(ChartFamily::Groundhog2k, "").names();
    assert_eq!(
        (names.headless_service(), names.claims[0].as_str()),
        ("prodmq-rabbitmq-internal", "rabbitmq-volume-prodmq-rabbitmq-0")
    );
}

/// The release label alone would also select Job pods.
#[test]
fn selects_brokers_by_all_their_labels() {
    assert_eq!(profile_of(ChartFamily::Stable, "").pod_selector(), "app=rabbitmq,release=prodmq");
    for dialect in [ChartFamily::Bitnami, ChartFamily::CloudPirates, ChartFamily::Groundhog2k] {
        let renamed = profile_of(dialect, "values: {nameOverride: mq}\n");
        let recommended = "app.kubernetes.io/instance=prodmq,app.kubernetes.io/name=mq";
        assert_eq!(renamed.pod_selector(), recommended, "{dialect:?}");
    }
}

#[test]
fn uses_the_data_directory_and_user_for_the_chart_version() {
    let place = |dialect, version| {
        let names = of_version(dialect, version, "").names();
        format!("{} {} {}", names.volume, names.data_dir, names.user)
    };
    let at = |volume: &str, base: &str, user: u32| format!("{volume} {base} {user}");
    let stable = "/opt/bitnami/rabbitmq/var/lib/rabbitmq";
    assert_eq!(
        place(ChartFamily::Stable, "6.28.1"),
        at(stable, "/opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia", 1001)
    );
    let (old, new) = ("/bitnami/rabbitmq/mnesia", "/opt/bitnami/rabbitmq/.rabbitmq/mnesia");
    for (version, place_then) in
        [("7.0.0", old), ("12.13.1", old), ("12.14.0", new), ("16.0.16", new)]
    {
        assert_eq!(
            place(ChartFamily::Bitnami, version),
            at(place_then, place_then, 1001),
            "{version}"
        );
    }
    let official = at("/var/lib/rabbitmq", "/var/lib/rabbitmq/mnesia", 999);
    assert_eq!(place(ChartFamily::CloudPirates, "0.3.0"), official);
    assert_eq!(place(ChartFamily::Groundhog2k, "1.0.0"), official);
}

const ALL_FIELDS: &str = "replicas: 5\nstorage: {class: fast, size: 1Gi}\n\
                          credentials: {username: shop}\nvalues: {resources: {}}\n";

#[test]
fn passes_values_under_the_keys_of_each_family_without_secrets() {
    let image = json!({"registry": "hub.example", "repository": "mq", "tag": "4.0.5"});
    let volume = json!({"storageClass": "fast", "size": "1Gi"});
    let class = json!("fast");
    let late_probe = json!({"initialDelaySeconds": 600});
    assert_eq!(
        profile_of(ChartFamily::Stable, ALL_FIELDS).chart_values(),
        json!({
            "image": image,
            "replicas": 5,
            "resources": {},
            "persistence": volume,
            "livenessProbe": late_probe,
            "rabbitmq": {
                "username": "shop",
                "existingPasswordSecret": OWN,
                "existingErlangSecret": OWN,
            },
            "global": {"storageClass": class},
        })
    );
    let mut bitnami = profile_of(ChartFamily::Bitnami, ALL_FIELDS).chart_values();
    for probe in ["customLivenessProbe", "customReadinessProbe"] {
        let probe = bitnami.as_object_mut().unwrap().remove(probe).unwrap();
        assert!(probe["exec"].to_string().contains("rabbitmq-diagnostics"), "{probe}");
    }
    assert_eq!(
        bitnami,
        json!({
            "image": image,
            "replicaCount": 5,
            "resources": {},
            "persistence": volume,
            "auth": {
                "username": "shop",
                "existingPasswordSecret": OWN,
                "existingErlangSecret": OWN,
            },
            "global": {"storageClass": class, "security": {"allowInsecureImages": true}},
        })
    );
    assert_eq!(
        profile_of(ChartFamily::CloudPirates, ALL_FIELDS).chart_values(),
        json!({
            "image": image,
            "replicaCount": 5,
            "resources": {},
            "persistence": volume,
            "livenessProbe": late_probe,
            "auth": {"username": "shop", "existingSecret": OWN},
            "peerDiscoveryK8sPlugin": {"enabled": true},
            "podManagementPolicy": "OrderedReady",
            "serviceAccount": {"automountServiceAccountToken": true},
        })
    );
    assert_eq!(
        profile_of(ChartFamily::Groundhog2k, ALL_FIELDS).chart_values(),
        json!({
            "image": image,
            "replicaCount": 5,
            "resources": {},
            "startupProbe": {"failureThreshold": 75},
            "storage": {"className": "fast", "requestedSize": "1Gi"},
            "k8sPeerDiscoveryPlugin": {"enabled": true},
            "authentication": {
                "existingSecret": OWN,
                "user": {"secretKey": "username"},
                "password": {"secretKey": "password"},
                "erlangCookie": {"secretKey": "erlang-cookie"},
            },
            "terminationGracePeriodSeconds": 120,
        })
    );
}

#[test]
fn allows_custom_images_only_if_needed() {
    let flag = |version, repository: &str| {
        let chart = CHART.replace("hub.example/mq", repository);
        value(
            &with_image(ChartFamily::Bitnami, version, &chart),
            "global.security.allowInsecureImages",
        )
    };
    assert_eq!(flag("15.2.0", "bitnamilegacy/rabbitmq"), true);
    assert_eq!(flag("15.1.2", "bitnamilegacy/rabbitmq"), Value::Null, "predates the flag");
    assert_eq!(flag("16.0.16", "bitnami/rabbitmq"), Value::Null, "the vendor's image");
    assert_eq!(flag("16.0.16", "hub.example/bitnami/rabbitmq"), true);
}

#[test]
fn extends_probes_that_would_kill_a_waiting_broker() {
    let delay = |version| {
        value(&of_version(ChartFamily::Bitnami, version, ""), "livenessProbe.initialDelaySeconds")
    };
    for version in ["7.0.0", "8.5.3", "10.1.14", "10.2.0"] {
        assert_eq!(delay(version), 600, "{version}");
    }
    for version in ["8.6.0", "9.1.4", "10.1.13", "10.2.1", "11.14.3", "16.0.16"] {
        assert_eq!(delay(version), Value::Null, "{version} only probes the VM");
    }
}

#[test]
fn replaces_the_small_preset_unless_the_profile_sets_resources() {
    let resources =
        |version, more: &str| value(&of_version(ChartFamily::Bitnami, version, more), "resources");
    assert_eq!(resources("13.0.0", "")["limits"]["memory"], "1Gi");
    assert_eq!(resources("12.15.0", ""), Value::Null);
    assert_eq!(
        resources("13.0.0", "values: {resources: {limits: {memory: 2Gi}}}\n"),
        json!({"limits": {"memory": "2Gi"}})
    );
    assert_eq!(resources("13.0.0", "values: {resourcesPreset: large}\n"), Value::Null);
}

#[test]
fn mounts_a_token_only_for_brokers_that_need_it() {
    let token = |version, tag: &str| {
        let chart = CHART.replace("4.0.5", tag);
        value(
            &with_image(ChartFamily::CloudPirates, version, &chart),
            "serviceAccount.automountServiceAccountToken",
        )
    };
    assert_eq!(token("0.9.0", "4.0.5-management"), true);
    assert_eq!(token("0.9.0", "3.13.7"), true);
    assert_eq!(token("0.9.0", "4.1.0"), Value::Null);
    assert_eq!(token("0.9.0", "latest"), true, "could be any version");
    assert_eq!(token("0.8.0", "4.0.5"), Value::Null, "mounted by default");
}

#[test]
fn creates_pods_in_parallel_if_safe() {
    for (family, chart, tag, replicas, is_parallel, value) in [
        (ChartFamily::Bitnami, "8.24.4", "3.8.18", 2, true, Some("Parallel")),
        // These could form two clusters.
        (ChartFamily::Bitnami, "8.24.4", "3.8.17", 2, false, None),
        (ChartFamily::Bitnami, "16.0.16", "latest", 2, false, None),
        // These could load stale metadata.
        (ChartFamily::Bitnami, "16.0.16", "4.1.3", 3, false, None),
        (ChartFamily::Stable, "6.18.2", "3.10.8", 5, false, None),
        (ChartFamily::CloudPirates, "0.15.11", "latest", 3, false, Some("OrderedReady")),
        // These use Khepri.
        (ChartFamily::CloudPirates, "0.15.10", "4.2.3", 3, true, Some("Parallel")),
        (ChartFamily::CloudPirates, "0.21.18", "4.3.5", 3, true, None),
        (ChartFamily::Groundhog2k, "2.3.6", "4.3.3", 3, true, Some("Parallel")),
    ] {
        let mut profile = with_image(family, chart, &CHART.replace("4.0.5", tag));
        profile.replicas = replicas;

        assert_eq!(profile.is_parallel(), is_parallel, "{chart} with {tag}");
        assert_eq!(
            profile.chart_values()["podManagementPolicy"].as_str(),
            value,
            "{chart} with {tag}"
        );
    }
}

#[test]
fn profile_values_override_corrections() {
    let more = "values: {podManagementPolicy: OrderedReady, livenessProbe: {enabled: false}, \
                startupProbe: null, \
        k8sPeerDiscoveryPlugin: {enabled: false}}\n";
    let profile = profile_of(ChartFamily::Groundhog2k, more);
    assert_eq!(value(&profile, "podManagementPolicy"), "OrderedReady");
    assert_eq!(value(&profile, "startupProbe"), Value::Null);
    assert_eq!(value(&profile, "k8sPeerDiscoveryPlugin.enabled"), false);
    let texts = overrides::in_lines(&profile.overrides(true));
    assert_eq!(
        texts,
        ["terminationGracePeriodSeconds: 120   a stopping broker waits for its queues to \
             be replicated, and the default is only 50 s"]
    );
    let beside = profile_of(
        ChartFamily::Bitnami,
        "values: {livenessProbe: {failureThreshold: \
                                                   9}}\n",
    );
    assert_eq!(
        value(&beside, "livenessProbe"),
        json!({"failureThreshold": 9, "initialDelaySeconds": 600})
    );
}

#[test]
fn uses_the_pod_management_policy_of_the_profile() {
    let parallel = |more: &str| profile_of(ChartFamily::Stable, more).is_parallel();
    assert!(!parallel("") && !parallel("values: {podManagementPolicy: OrderedReady}\n"));
    assert!(parallel(&format!("{}\n", good("").parallel_setting())) && good("").is_parallel());
    assert!(
        !profile_of(
            ChartFamily::Bitnami,
            "values: {podManagementPolicy: \
                                           OrderedReady}\n"
        )
        .is_parallel()
    );
}

#[test]
fn recovery_revision_forces_only_some_pods_and_retains_all_volumes() {
    let retention = "persistentVolumeClaimRetentionPolicy";
    let deployed = json!({retention: {"whenScaled": "Delete"}});
    let desired = json!({"replicas": 3, retention: {"whenScaled": "Delete"}});
    let desired = serde_json::from_value(desired).unwrap();
    let revision = |family, values: &Value, forced| {
        profile_of(family, "").force_boot_values(values.clone(), &desired, forced)
    };

    let forced = revision(ChartFamily::Bitnami, &deployed, Some(1)).unwrap();
    let expected = json!({
        "clustering": {"forceBoot": true}, "podManagementPolicy": "Parallel", "replicaCount": 1,
        retention: {"whenScaled": "Retain"},
    });
    assert_eq!(forced, expected);

    let expected = json!({
        "clustering": {"forceBoot": false}, "podManagementPolicy": "OrderedReady", "replicaCount": 3,
        retention: {"whenScaled": "Delete"},
    });
    assert_eq!(revision(ChartFamily::Bitnami, &forced, None), Some(expected));

    for family in [ChartFamily::CloudPirates, ChartFamily::Groundhog2k] {
        assert_eq!(revision(family, &deployed, Some(1)), None);
    }
}

#[test]
fn requires_the_family_if_it_is_unclear() {
    let unknown = errors_with(CHART, None, "16.0.16");
    let words = "stable, bitnami, cloudpirates or groundhog2k";
    assert_eq!(
        unknown,
        [format!("3:8 chart.dialect: missing, and the family is unknown; expected {words}")]
    );
    let declared = CHART.replace("rabbitmq}", "rabbitmq, dialect: bitnami, version: 16.0.16}");
    assert_eq!(errors_with(&declared, None, "16.0.16"), [""; 0]);
    let wrong = declared.replace("dialect: bitnami", "dialect: rabbitmq-ha");
    let expected = format!("3:42 chart.dialect: expected {words}, found `rabbitmq-ha`");
    assert_eq!(errors_with(&wrong, None, "16.0.16"), [expected]);
}

#[test]
fn rejects_unknown_chart_versions() {
    let bitnami = Some(ChartFamily::Bitnami);
    assert_eq!(
        errors_with(CHART, bitnami, "17.0.0"),
        ["3:14 chart.ref: mqctl supports `bitnami` 7.0.0 to 16.x, but this chart is \
             17.0.0; if its keys are the same, add `dialect: bitnami`"]
    );
    let declared = CHART.replace("rabbitmq}", "rabbitmq, dialect: bitnami}");
    assert_eq!(errors_with(&declared, None, "17.0.0"), [""; 0]);
    assert_eq!(
        errors_with(&declared, None, "6.28.1"),
        ["3:42 chart.dialect: mqctl supports `bitnami` 7.0.0 to 16.x, but this chart is \
             6.28.1; older versions use the `stable` keys"]
    );
}

#[test]
fn rejects_settings_that_the_chart_does_not_support() {
    let stable = |more: &str| errors_with(more, Some(ChartFamily::Stable), "6.18.2");
    assert_eq!(
        stable(&CHART.replace("rabbitmq}", "rabbitmq, version: 16.0.16}")),
        ["3:42 chart.version: the chart is version 6.18.2, not `16.0.16`"]
    );
    assert_eq!(
        stable("chart: {ref: ./charts/rabbitmq}\n"),
        ["1:1 image: missing `repository` or `tag`; specify an image that works with this chart"]
    );
    assert_eq!(
        stable(&format!(
            "{CHART}values: {{replicas: 1, rabbitmq: {{username: a}}, persistence: {{size: \
             1Gi}}}}\n"
        )),
        [
            "5:10 values.replicas: mqctl sets this key itself; use `replicas`",
            "5:34 values.rabbitmq.username: mqctl sets this key itself; use `credentials.username`",
            "5:62 values.persistence.size: mqctl sets this key itself; use `storage.size`",
        ]
    );
    let without_lookup = errors(&format!("{GOOD}{CHART}"));
    assert_eq!(without_lookup, ["3:14 chart.ref: `profiles/charts/rabbitmq`: not inspected"]);
}

#[test]
fn rejects_values_that_rename_required_objects() {
    let refused = |dialect, values: &str| {
        let texts =
            errors_with(&format!("{CHART}values: {values}\n"), Some(dialect), newest(dialect));
        texts
            .first()
            .and_then(|diagnostic| diagnostic.split_once(": ").map(|(_, why)| why.to_owned()))
            .unwrap_or_default()
    };
    let no_secret = "a profile must not contain secrets; use `credentials`";
    assert_eq!(refused(ChartFamily::Bitnami, "{auth: {password: a}}"), no_secret);
    assert_eq!(
        refused(ChartFamily::Groundhog2k, "{authentication: {erlangCookie: {value: a}}}"),
        no_secret
    );
    let renamed = refused(ChartFamily::Groundhog2k, "{clustering: {useLongName: false}}");
    assert!(renamed.contains("mqctl migrate"), "{renamed}");
    let looked_for = "mqctl relies on the chart's default; delete this key";
    assert_eq!(refused(ChartFamily::Groundhog2k, "{storage: {volumeName: data}}"), looked_for);
    assert_eq!(refused(ChartFamily::CloudPirates, "{persistence: {mountPath: /data}}"), looked_for);
    assert_eq!(
        refused(ChartFamily::Bitnami, "{auth: {existingSecretPasswordKey: a}}"),
        "mqctl's Secret uses the chart's default key names; delete this key"
    );
    assert!(
        refused(ChartFamily::Stable, "{persistence: {existingClaim: a}}")
            .contains("its own volume")
    );
}
