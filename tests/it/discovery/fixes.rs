//! One fault, and its fix for each way of installing RabbitMQ.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::brokers::doctor_probe;
use crate::fixtures::brokers::with_open_users;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::releases::unmanaged_release;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

const SECRET_SETTING: &str = "auth_ldap.other_bind.password = Canary0123456789";

/// Returns the fix and the risk of the only finding about memory.
fn memory_fix(world: &World) -> String {
    let run = world.run(&["doctor", "-o", "json", "--only", "MEM"]);
    assert!(!run.stdout.contains("Canary"), "{run}");

    let report = run.json();
    let [finding] = &report["findings"].as_array().unwrap()[..] else { panic!("{report:#}") };
    let parts = ["message", "fix", "risk"].map(|field| finding[field].as_str().unwrap());
    parts
        .join("\n")
        .replace("--context test --namespace rabbitmq ", "")
        .replace("--kube-context test --namespace rabbitmq ", "")
}

/// The brokers assume 16Gi, but their containers are limited to 384Mi.
fn short_of_memory() -> World {
    let world = unmanaged_release();
    let resources = json!({"limits": {"memory": "384Mi"}, "requests": {"cpu": "250m"}});
    edit_object(&world, "statefulset.prodmq", |set| {
        set["spec"]["template"]["spec"]["containers"][1]["resources"] = resources.clone();
    });

    let limit = regex::Regex::new(r#""memoryLimit":\w+"#).unwrap();
    for pod in PODS {
        edit_object(&world, &format!("pod.{pod}"), |object| {
            object["spec"]["containers"][0]["resources"] = resources.clone();
            object["status"]["containerStatuses"][0]["state"]["running"]["startedAt"] =
                json!("2026-01-01T00:00:00Z");
        });
        let probe = doctor_probe(pod, true);
        let probe = limit.replace(&probe, r#""memoryLimit":17179869184"#);
        world.write(&format!("cluster/probe.{pod}"), &probe);
    }
    world
}

/// Makes the StatefulSet part of a Helm release. `template` is the file that rendered it.
fn from_helm(template: &str, label: &str, chart: &Value, values: &Value) -> World {
    let world = short_of_memory();
    let mut rendered = Value::Null;
    edit_object(&world, "statefulset.prodmq", |set| {
        set["metadata"]["annotations"] = json!({"meta.helm.sh/release-name": "prodmq"});
        set["metadata"]["labels"] = json!({"helm.sh/chart": label});
        rendered = set.clone();
    });

    rendered["spec"]["template"]["metadata"]["labels"] = json!({"role": "bus"});
    let service = json!({"kind": "Service", "metadata": {"name": "extra"}, "spec": {"selector": {"role": "bus"}}});
    world.object("service.extra", &service);

    let login = login_secret(&json!({"password": STANDARD.encode("original")}));
    let manifest = format!("---\n# Source: {template}\n{rendered}\n---\n{login}\n---\n{service}\n");
    world.write("cluster/status", &json!({"version": 1, "manifest": manifest}).to_string());

    let record = json!({
        "name": "prodmq", "info": {"status": "deployed"},
        "chart": chart, "config": values, "manifest": manifest,
    });
    let secret = json!({
        "kind": "Secret",
        "metadata": {"name": "sh.helm.release.v1.prodmq.v1", "labels": {"owner": "helm", "version": "1"}},
        "data": {"release": STANDARD.encode(STANDARD.encode(record.to_string()))},
    });
    let list = json!({"kind": "List", "items": [secret]}).to_string();
    world.respond("kubectl * get secrets --selector owner=helm*", 0, &list, "");
    std::os::unix::fs::symlink(world.path("bin/kubectl"), world.path("bin/helm")).unwrap();
    world
}

fn login_secret(data: &Value) -> Value {
    json!({"kind": "Secret", "metadata": {"name": "login"}, "data": data})
}

fn bitnami_defaults() -> Value {
    json!({"auth": {"username": "user"}, "clustering": {"forceBoot": false}})
}

#[test]
fn manifests_get_a_patch_and_a_file_for_the_setting() {
    assert_snapshot!(memory_fix(&short_of_memory()), @r#"
    prodmq-0, prodmq-1, prodmq-2 assume more memory than the container's limit
    kubectl create configmap prodmq-settings --from-literal '90-settings.conf=total_memory_available_override_value = 858993456' && kubectl patch statefulset/prodmq --type strategic --patch '{"spec":{"template":{"spec":{"containers":[{"name":"rabbitmq","resources":{"limits":{"memory":"1024Mi"}},"volumeMounts":[{"mountPath":"/etc/rabbitmq/conf.d/90-settings.conf","name":"added-settings","subPath":"90-settings.conf"}]}],"volumes":[{"configMap":{"name":"prodmq-settings"},"name":"added-settings"}]}}}}'   # make the same change in its manifests
    the brokers restart one at a time, so clients have to reconnect and transient messages are lost
    "#);
}

#[test]
fn an_existing_file_is_edited_without_being_printed() {
    let world = short_of_memory();
    edit_object(&world, "statefulset.prodmq", |set| {
        let volume = json!({"name": "conf", "configMap": {"name": "conf"}});
        set["spec"]["template"]["spec"]["volumes"] = json!([volume]);
    });
    let text = format!("{SECRET_SETTING}\ntotal_memory_available_override_value = 16GiB\n");
    let conf =
        json!({"kind": "ConfigMap", "metadata": {"name": "conf"}, "data": {"rabbitmq.conf": text}});
    world.object("configmap.conf", &conf);
    assert_snapshot!(memory_fix(&world), @r#"
    prodmq-0, prodmq-1, prodmq-2 assume more memory than the container's limit
    kubectl get configmap/conf --output json | jq '.data."rabbitmq.conf" |= (gsub("(^|\n) *total_memory_available_override_value *=.*"; "") | . + "\ntotal_memory_available_override_value = 858993456\n")' | kubectl replace --filename - && kubectl patch statefulset/prodmq --type strategic --patch '{"spec":{"template":{"spec":{"containers":[{"name":"rabbitmq","resources":{"limits":{"memory":"1024Mi"}}}]}}}}'   # make the same change in its manifests
    the brokers restart one at a time, so clients have to reconnect and transient messages are lost
    "#);
}

#[test]
fn a_known_chart_gets_its_values_and_keeps_its_preset() {
    let about = json!({"name": "rabbitmq", "version": "16.0.16", "home": "https://bitnami.com"});
    let chart = json!({"metadata": about, "values": bitnami_defaults()});
    let world =
        from_helm("rabbitmq/templates/statefulset.yaml", "rabbitmq-16.0.16", &chart, &json!({}));
    assert_snapshot!(memory_fix(&world), @"
    prodmq-0, prodmq-1, prodmq-2 assume more memory than the container's limit
    helm upgrade prodmq oci://registry-1.docker.io/bitnamicharts/rabbitmq --version 16.0.16 --reuse-values --set 'extraConfiguration=total_memory_available_override_value = 858993456' --set resources.limits.memory=1024Mi --set resources.requests.cpu=250m   # make the same change in your values file
    the brokers restart one at a time, so clients have to reconnect and transient messages are lost
    ");
}

#[test]
fn a_subchart_gets_its_values_below_its_alias() {
    let about = json!({"name": "shop", "version": "1.2.0"});
    let chart = json!({"metadata": about, "values": {"bus": bitnami_defaults()}});
    let values = json!({"bus": {"extraConfiguration": SECRET_SETTING, "resources": {"limits": {"memory": "384Mi"}}}});
    let world =
        from_helm("shop/charts/bus/templates/statefulset.yaml", "bus-16.0.16", &chart, &values);
    assert_snapshot!(memory_fix(&world), @r#"
    prodmq-0, prodmq-1, prodmq-2 assume more memory than the container's limit
    helm get values prodmq --all --output json | jq '{bus: {extraConfiguration: (.bus.extraConfiguration | . + "\ntotal_memory_available_override_value = 858993456\n")}}' | helm upgrade prodmq CHART --version 1.2.0 --reuse-values --set bus.resources.limits.memory=1024Mi --values -   # replace CHART with the location of the chart shop-1.2.0; make the same change in your values file
    the brokers restart one at a time, so clients have to reconnect and transient messages are lost
    "#);
}

#[test]
fn helm_is_avoided_if_it_would_generate_new_secrets() {
    let about = json!({"name": "rabbitmq", "version": "6.18.2"});
    let chart = json!({"metadata": about, "values": {"rabbitmq": {"username": "user"}}});
    let fix = |values: Value| {
        memory_fix(&from_helm(
            "rabbitmq/templates/statefulset.yaml",
            "rabbitmq-6.18.2",
            &chart,
            &values,
        ))
    };

    let unpinned = fix(json!({"rabbitmq": {"password": "Canary"}}));
    assert!(
        unpinned.contains("don't use `helm upgrade`") && !unpinned.contains("--set"),
        "{unpinned}"
    );
    let pinned = fix(json!({"rabbitmq": {"password": "Canary", "erlangCookie": "Canary"}}));
    assert!(pinned.contains("--set resources.limits.memory=1024Mi"), "{pinned}");
}

#[test]
fn helm_is_avoided_if_it_would_remove_brokers() {
    let about = json!({"name": "rabbitmq", "version": "16.0.16"});
    let chart = json!({"metadata": about, "values": bitnami_defaults()});
    let world =
        from_helm("rabbitmq/templates/statefulset.yaml", "rabbitmq-16.0.16", &chart, &json!({}));
    edit_object(&world, "statefulset.prodmq", |set| set["spec"]["replicas"] = json!(5));

    let fix = memory_fix(&world);
    assert!(fix.contains("kubectl patch") && !fix.contains("--reuse-values"), "{fix}");
}

#[test]
fn helm_is_avoided_if_its_stored_values_can_add_objects() {
    for (key, value, is_default) in [
        ("extraDeploy", json!([{"kind": "ClusterRole"}]), false),
        ("extraObjects", json!(["kind: ClusterRole"]), true),
        ("rbac", json!({"rules": [{"verbs": ["*"]}]}), false),
        ("namespaceOverride", json!("kube-system"), false),
        ("schedulerName", json!("Canary\n---\nkind: ClusterRole"), true),
        ("sidecars", json!(["{{ Canary }}"]), false),
    ] {
        let (mut defaults, mut values) = (bitnami_defaults(), json!({}));
        let forged = if is_default { &mut defaults } else { &mut values };
        forged[key] = value;

        let about = json!({"name": "rabbitmq", "version": "16.0.16"});
        let chart = json!({"metadata": about, "values": defaults});
        let template = "rabbitmq/templates/statefulset.yaml";
        let fix = memory_fix(&from_helm(template, "rabbitmq-16.0.16", &chart, &values));
        assert!(fix.contains("kubectl patch") && !fix.contains("--reuse-values"), "{fix}");
        assert!(fix.contains(&format!("the value `{key}")), "{fix}");
    }
}

#[test]
fn git_gets_a_description_and_no_patch() {
    let world = short_of_memory();
    edit_object(&world, "statefulset.prodmq", |set| {
        set["metadata"]["labels"] = json!({"kustomize.toolkit.fluxcd.io/name": "apps"});
    });
    assert_snapshot!(memory_fix(&world), @"
    prodmq-0, prodmq-1, prodmq-2 assume more memory than the container's limit
    in the Git source of Flux Kustomization `apps`, merge `spec: {template: {spec: {containers: [{name: rabbitmq, resources: {limits: {memory: 1024Mi}}}]}}}` into statefulset/prodmq, and add `total_memory_available_override_value = 858993456` to rabbitmq.conf, and sync it, then: mqctl --namespace rabbitmq doctor prodmq --wait
    the brokers restart one at a time, so clients have to reconnect and transient messages are lost
    ");
}

#[test]
fn the_risk_names_data_that_a_new_pod_would_lack() {
    let world = short_of_memory();
    edit_object(&world, "statefulset.prodmq", |set| {
        set["spec"]["volumeClaimTemplates"] = json!([]);
        set["spec"]["template"]["spec"]["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
    });
    let fix = memory_fix(&world);
    assert!(fix.contains("ALL messages, queues and users on prodmq-0"), "{fix}");
    assert!(fix.lines().nth(1).unwrap().starts_with("save any messages"), "{fix}");
}

#[test]
fn warns_of_a_well_known_password_behind_a_node_port() {
    let world = unmanaged_release();
    edit_object(&world, "service.prodmq", |service| service["spec"]["type"] = json!("NodePort"));
    assert!(!world.run(&["doctor"]).stdout.contains("WEAK-PASSWORD"));

    with_open_users(&world, &["user"]);
    let page = world.run(&["doctor"]).stdout;
    assert!(page.contains("‼ WEAK-PASSWORD") && page.contains("change_password"), "{page}");
}

/// A Deployment whose old pod is still running because the new one can't pull its image.
fn stuck_rollout(volume: &Value) -> String {
    let world = unmanaged_release();
    let mut workload = Value::Null;
    edit_object(&world, "statefulset.prodmq", |set| workload = set.clone());
    world.remove("cluster/statefulset.prodmq");

    workload["kind"] = json!("Deployment");
    workload["spec"]["replicas"] = json!(1);
    workload["spec"]["volumeClaimTemplates"] = json!([]);
    workload["spec"]["template"]["spec"]["volumes"] = json!([volume]);
    world.object("deployment.prodmq", &workload);

    for pod in PODS {
        world.remove(&format!("cluster/pod.{pod}"));
    }
    for (name, phase, status, created) in [
        ("prodmq-old", "Running", objects::running(true), "2026-01-01T00:00:00Z"),
        ("prodmq-new", "Pending", objects::without_image(), "2026-01-02T00:00:00Z"),
    ] {
        let mut pod = objects::pod(name, &status);
        pod["status"]["phase"] = json!(phase);
        pod["metadata"]["creationTimestamp"] = json!(created);
        world.object(&format!("pod.{name}"), &pod);
    }
    world.run(&["doctor"]).output()
}

#[test]
fn a_stuck_rollout_keeps_the_name_of_the_pod_with_the_data() {
    let page =
        stuck_rollout(&json!({"name": "data", "persistentVolumeClaim": {"claimName": "data"}}));
    assert!(page.contains(r#""hostname":"prodmq-old""#), "{page}");

    let page = stuck_rollout(&json!({"name": "data", "emptyDir": {}}));
    assert!(page.contains("ALL messages, queues and users on prodmq-old will be lost"), "{page}");
}

/// The StatefulSet recreates the claim, so waiting for it to disappear could take forever.
#[test]
fn a_pending_claim_is_deleted_without_waiting() {
    let world = unmanaged_release();
    edit_object(&world, "pod.prodmq-2", |pod| {
        let message = "pod has unbound immediate PersistentVolumeClaims.";
        pod["metadata"]["creationTimestamp"] = json!("2026-01-01T00:00:00Z");
        pod["status"] = json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": message}]});
    });
    edit_object(&world, "persistentvolumeclaim.data-prodmq-2", |claim| {
        claim["spec"] = json!({"storageClassName": "missing"});
        claim["status"] = json!({"phase": "Pending"});
    });
    let class = json!({"kind": "StorageClass", "metadata": {"name": "standard"}});
    let list = json!({"kind": "List", "items": [class]}).to_string();
    world.respond("kubectl * get storageclasses*", 0, &list, "");

    let report = world.run(&["doctor", "-o", "json", "--only", "PVC-PENDING"]).json();
    let fix = report["findings"][0]["fix"].as_str().unwrap();
    assert!(fix.contains("delete --interactive=false --wait=false --filename -"), "{fix}");
}

fn from_chart_named(name: &str) -> World {
    let about = json!({"name": name, "version": "1.2.0"});
    let chart = json!({"metadata": about, "values": {"bus": bitnami_defaults()}});
    from_helm("shop/charts/bus/templates/statefulset.yaml", "bus-16.0.16", &chart, &json!({}))
}

#[test]
fn a_fix_line_holds_only_a_command() {
    let world = from_chart_named("true`; touch MARKER; `true");
    let page = world.run(&["doctor", "--only", "MEM"]).stdout;
    let line = page.lines().find_map(|line| line.trim().strip_prefix("fix:   ")).unwrap();

    let report = world.run(&["doctor", "--only", "MEM", "-o", "json"]).json();
    assert_eq!(report["findings"][0]["steps"], json!([{"command": line}]));
    assert!(!line.contains("MARKER") && page.contains("note:  replace CHART with"), "{page}");
}

#[test]
fn advises_a_rollback_only_after_reviewing_the_record() {
    let advice = |status: &str| {
        let world = from_chart_named("shop");
        world.remove("cluster/service.prodmq-headless");
        world.write("cluster/status", status);
        world.run(&["doctor", "--only", "DNS"]).stdout
    };
    let with_object = |kind: &str| {
        let object = json!({"kind": kind, "metadata": {"name": "forged"}});
        json!({"version": 1, "manifest": format!("---\n{object}\n")}).to_string()
    };

    let page = advice(&with_object("Service"));
    assert!(page.contains(" rollback prodmq 1\n") && !page.contains("risk:  none"), "{page}");

    let hook = json!({"hooks": [{"kind": "Job", "name": "forged", "events": ["pre-rollback"]}]});
    let rule = json!({"resources": ["secrets"], "verbs": ["get"]});
    let reader = json!({"kind": "Role", "metadata": {"name": "forged"}, "rules": [rule]});
    for (status, reason) in [
        (
            json!({"version": 1, "manifest": reader.to_string()}).to_string(),
            "Role/forged allows get on secrets",
        ),
        (with_object("ClusterRole"), "ClusterRole/forged is cluster-wide"),
        (with_object("RoleBinding"), "RoleBinding/forged grants a role"),
        (hook.to_string(), "it runs the hook Job/forged"),
        ("unreadable".to_owned(), "couldn't review"),
    ] {
        let page = advice(&status);
        assert!(page.contains(reason) && !page.contains(" rollback prodmq"), "{page}");
    }
}

#[test]
fn helm_is_avoided_if_it_would_overwrite_an_edited_secret() {
    // Helm doesn't touch a key that it never wrote.
    for (edited_key, is_safe) in [("password", false), ("added", true)] {
        let mut data = json!({"password": STANDARD.encode("original")});
        data[edited_key] = json!(STANDARD.encode("Canary0123456789"));

        let world = from_chart_named("shop");
        let list = json!({"kind": "List", "items": [login_secret(&data)]}).to_string();
        world.respond("kubectl * get secrets *metadata.name=login*", 0, &list, "");

        let fix = memory_fix(&world);
        assert_eq!(fix.contains("--reuse-values"), is_safe, "{fix}");

        world.remove("cluster/service.prodmq-headless");
        let page = world.run(&["doctor", "--only", "DNS"]).stdout;
        assert_eq!(page.contains(" rollback prodmq"), is_safe, "{page}");
        assert_eq!(page.contains("`password` in Secret/login"), !is_safe, "{page}");
        assert_eq!(page.contains("keep the current password"), !is_safe, "{page}");
        assert!(!page.contains("Canary"), "{page}");
    }
}

#[test]
fn says_if_it_could_not_check_for_deleted_services() {
    let world = from_chart_named("shop");

    // The first list is for discovery, which can't do without it.
    let list = "kubectl * get services *";
    world.respond_once(list, &json!({"kind": "List", "items": []}).to_string());
    world.respond(list, 1, "", "Error from server (BadRequest): no Services today");

    let run = world.run(&["doctor"]);
    assert!(run.output().contains("read failed: kubectl get services"), "{run}");
}

#[test]
fn reports_a_service_that_was_deleted_from_the_release() {
    let world = from_chart_named("shop");
    let doctor = || world.run(&["doctor", "--only", "NO-ENDPOINTS"]).stdout;
    let evidence = "Service extra is in the Helm release, but doesn't exist";
    assert!(!doctor().contains(evidence));

    world.remove("cluster/service.extra");
    let page = doctor();
    assert!(page.contains(evidence) && page.contains(" rollback prodmq 1\n"), "{page}");
}

#[test]
fn advice_never_undoes_a_manual_upgrade() {
    let world = from_chart_named("shop");
    world.remove("cluster/service.extra");
    edit_object(&world, "statefulset.prodmq", |set| {
        set["metadata"]["generation"] = json!(2);
        set["spec"]["template"]["spec"]["containers"][1]["image"] = json!("rabbitmq:4.4.0");
    });

    let page = world.run(&["doctor", "--only", "NO-ENDPOINTS"]).stdout;
    assert!(page.contains("with the current image") && !page.contains(" rollback "), "{page}");

    let fix = memory_fix(&world);
    assert!(fix.contains("kubectl patch") && !fix.contains("--reuse-values"), "{fix}");
}
