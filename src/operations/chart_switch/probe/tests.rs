use super::*;

fn stateful_set(mount_path: &str) -> Value {
    let broker = json!({
        "name": "rabbitmq",
        "image": "mq:4",
        "volumeMounts": [{"name": "data", "mountPath": mount_path}],
    });
    json!({"spec": {
        "selector": {"matchLabels": {"release": "q"}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
        "template": {
            "metadata": {"labels": {"release": "q"}},
            "spec": {
                "securityContext": {"runAsUser": 1001, "fsGroup": 1001},
                "containers": [broker, {"name": "metrics", "image": "exporter:1"}],
            },
        },
    }})
}

fn helper() -> Value {
    let set = stateful_set("/data");
    let target = Target { release: "q".to_owned(), ..Target::default() };
    Template::read(&set, "rabbitmq").unwrap().helper("reader-0", &target, Some("node-2"), None)
}

fn verdict(status: Value, must_start: bool) -> ProbeOutcome {
    let mut pod = helper();
    pod["status"] = status;
    judge(&BrokerPod::read(&pod, helper_pod::CONTAINER).unwrap(), "q-0", must_start)
}

fn states(broker: &Value, exporter: &Value) -> Value {
    json!({"containerStatuses": [
        {"name": "reader", "state": broker},
        {"name": "image-1", "state": exporter},
    ]})
}

#[test]
fn a_helper_pod_leaves_the_running_broker_alone() {
    let pod = helper();
    assert_eq!(pod["metadata"]["labels"]["release"], "mqctl-helper");
    assert_eq!(pod["spec"]["volumes"], json!([]));
    assert_eq!(pod["spec"]["nodeName"], "node-2");
    assert_eq!(pod["spec"]["containers"][1]["securityContext"]["runAsNonRoot"], true);
}

#[test]
fn every_image_has_to_be_pulled_but_only_the_brokers_has_to_run() {
    let [done, failed] = [0, 128].map(|code| json!({"terminated": {"exitCode": code}}));
    let [pulling, gone] =
        ["ContainerCreating", "ErrImagePull"].map(|reason| json!({"waiting": {"reason": reason}}));

    assert_eq!(verdict(states(&done, &pulling), true), ProbeOutcome::Pending);
    assert_eq!(verdict(states(&done, &failed), true), ProbeOutcome::Passed);
    assert_eq!(verdict(states(&failed, &done), false), ProbeOutcome::Passed);
    assert_eq!(
        verdict(states(&failed, &done), true),
        ProbeOutcome::Obstacle("`q-0` cannot run `mq:4`: its shell exited with code 128".into())
    );
    assert_eq!(
        verdict(states(&pulling, &gone), false),
        ProbeOutcome::Obstacle("`q-0` cannot pull `exporter:1`: ErrImagePull".into())
    );
}

#[test]
fn a_pod_that_was_killed_proves_nothing() {
    let killed = json!({"terminated": {"reason": "ContainerStatusUnknown", "exitCode": 137}});
    let mut status = states(&killed, &killed);
    status["phase"] = "Failed".into();
    status["message"] = "evicted".into();

    assert_eq!(verdict(status, false), ProbeOutcome::Unknown("evicted".into()));
}

#[test]
fn finds_the_new_data_directory_in_the_old_pod() {
    for (new_mount, old_claim, old_sub_path, expected) in [
        ("/new/mnesia", "data-q-0", "", Some("/old")),
        ("/new", "data-q-0", "", Some("/old/mnesia")),
        ("/new", "data-q-0", "mnesia", Some("/old")),
        ("/new/mnesia", "data-q-0", "broker", None),
        ("/new/mnesia", "existing-claim", "", None),
    ] {
        let mount = json!({"name": "data", "mountPath": "/old", "subPath": old_sub_path});
        let old = json!({
            "containers": [{"name": "rabbitmq", "volumeMounts": [mount]}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": old_claim}}],
        });
        let set = stateful_set(new_mount);
        let template = Template::read(&set, "rabbitmq").unwrap();

        let (claim, path) = data_access::location(&template, "q-0", "/new/mnesia").unwrap();
        let found = data_access::path_in(&objects::parse(&old).unwrap(), "rabbitmq", &claim, &path);
        assert_eq!(found, expected.map(std::path::PathBuf::from), "{new_mount} {old}");
    }
}
