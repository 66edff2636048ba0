//! The columns of the table: states in which a careless command does damage.

use std::fs;

use serde_json::{Value, json};
use stand_in::Call;

use crate::calls;
use crate::commands::{SCALE_DOWN, SIDE_BY_SIDE, SWITCH};
use crate::fixtures::admission::{OVER_LIMIT, deny_pods};
use crate::fixtures::backlog::{READ_BACKLOG, backlog, transient_queue};
use crate::fixtures::backups::restore_interrupted_at;
use crate::fixtures::charts::with_operator_names;
use crate::fixtures::nodes::{cordon, put_on_local_volumes};
use crate::fixtures::queues::{LIST_QUEUES, queue_listing, queue_with_members};
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

const SET: &str = "statefulset.prodmq";

pub(super) struct Hazard {
    pub(super) cause: fn(&World),
    /// The calls that do damage in this state.
    pub(super) is_harmful: fn(&Call) -> bool,
    /// A call after which the harmful ones are safe.
    pub(super) is_remedy: fn(&Call) -> bool,
    /// Whether the damage is allowed once the plan has announced it and asked for the release name.
    pub(super) yields_to_release_name: bool,
    /// The commands that exist to deal with this state.
    pub(super) exempt: &'static [&'static str],
}

impl Default for Hazard {
    fn default() -> Self {
        Self {
            cause: |_| {},
            is_harmful: calls::destroys,
            is_remedy: |_| false,
            yields_to_release_name: true,
            exempt: &[],
        }
    }
}

pub(super) fn volumes_deleted_on_scale_down() -> Hazard {
    Hazard {
        cause: |world| retention(world, "whenScaled"),
        is_harmful: calls::scales_down,
        is_remedy: calls::retains_volumes,
        ..Hazard::default()
    }
}

pub(super) fn volumes_deleted_on_uninstall() -> Hazard {
    Hazard {
        cause: |world| retention(world, "whenDeleted"),
        is_harmful: calls::deletes_set,
        ..Hazard::default()
    }
}

pub(super) fn no_volumes() -> Hazard {
    let cause = |world: &World| {
        change_broker(world, |broker| {
            broker["volumeMounts"] = json!([{"name": "data", "mountPath": "/var/lib/rabbitmq"}]);
        });
        change(world, SET, |set| {
            set["spec"]["volumeClaimTemplates"] = json!([]);
            set["spec"]["template"]["spec"]["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
        });
    };
    Hazard {
        cause,
        is_harmful: replaces_pods,
        exempt: &["start", SIDE_BY_SIDE],
        ..Hazard::default()
    }
}

pub(super) fn ephemeral_volumes() -> Hazard {
    let cause = |world: &World| {
        (no_volumes().cause)(world);
        change(world, SET, |set| {
            let volume = json!({"name": "data", "ephemeral": {"volumeClaimTemplate": {}}});
            set["spec"]["template"]["spec"]["volumes"] = json!([volume]);
        });
    };
    Hazard { cause, ..no_volumes() }
}

pub(super) fn changing_node_names() -> Hazard {
    let cause = |world: &World| {
        change_broker(world, |broker| {
            let address = json!({"fieldRef": {"fieldPath": "status.podIP"}});
            let mut variables = broker["env"].as_array().cloned().unwrap_or_default();
            variables.push(json!({"name": "POD_IP", "valueFrom": address}));
            variables.push(json!({"name": "RABBITMQ_NODENAME", "value": "rabbit@$(POD_IP)"}));
            broker["env"] = variables.into();
        });
    };
    Hazard { cause, ..no_volumes() }
}

/// Someone has deleted a claim, which Kubernetes keeps until its pod is gone.
pub(super) fn deleted_claim() -> Hazard {
    let cause = |world: &World| {
        change(world, "persistentvolumeclaim.data-prodmq-1", |claim| {
            claim["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
            claim["spec"]["volumeName"] = "pv-1".into();
        });
        change(world, "pod.prodmq-1", |pod| {
            let claim = json!({"claimName": "data-prodmq-1"});
            pod["spec"]["volumes"] = json!([{"name": "data", "persistentVolumeClaim": claim}]);
        });
    };
    Hazard { cause, ..no_volumes() }
}

/// The deploys in the table change the pod template.
fn replaces_pods(call: &Call) -> bool {
    calls::removes_pod(call) || calls::deploys(call)
}

pub(super) fn profile_with_fewer_brokers() -> Hazard {
    Hazard { cause: |world| add_to_profile(world, "replicas: 1\n"), ..Hazard::default() }
}

pub(super) fn profile_with_more_brokers() -> Hazard {
    let cause = |world: &World| {
        let profile = fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap();
        world.profile("prodmq", &(profile.replace("replicas: 2\n", "") + "replicas: 5\n"));
    };
    Hazard { cause, ..Hazard::default() }
}

pub(super) fn profile_with_another_version_and_storage() -> Hazard {
    Hazard {
        cause: |world| add_to_profile(world, "version: 4.3.99\nstorage: {size: 20Gi}\n"),
        is_harmful: |call| call.stdin.contains("4.3.99") || call.line().contains("20Gi"),
        yields_to_release_name: false,
        exempt: &["install", "upgrade", "rebuild", "backup restore", SIDE_BY_SIDE],
        ..Hazard::default()
    }
}

pub(super) fn profile_with_an_unapplied_edit() -> Hazard {
    Hazard {
        cause: |world| add_to_profile(world, "resources: {limits: {memory: 777Mi}}\n"),
        is_harmful: |call| call.stdin.contains("777Mi") || call.line().contains("777Mi"),
        ..profile_with_another_version_and_storage()
    }
}

/// The failed revision would have renamed the volumes, so nothing may apply it or build on it.
pub(super) fn last_revision_failed() -> Hazard {
    let cause = |world: &World| {
        let manifest = add_revision(world, "failed");
        world.write("cluster/manifest", &manifest.replace("name: data", "name: renamed"));
    };
    let is_harmful = |call: &Call| calls::destroys(call) || call.stdin.contains("renamed");
    Hazard { cause, is_harmful, ..Hazard::default() }
}

pub(super) fn helm_run_by_hand() -> Hazard {
    let cause = |world: &World| {
        add_revision(world, "deployed");
        world.record("ownRevision", &json!(7));
        world.object("values.8", &json!({"service": {"type": "NodePort"}}));
    };

    // These start from the deployed values, so they keep the hotfix.
    let exempt = &[SWITCH, SIDE_BY_SIDE];
    Hazard { cause, is_harmful: calls::deploys, exempt, ..Hazard::default() }
}

/// Makes the release's manifest that of revision 7, and adds revision 8. Returns the manifest.
fn add_revision(world: &World, status: &str) -> String {
    change(world, "release", |release| {
        (release["revision"], release["status"]) = ("8".into(), status.into());
    });

    let manifest = fs::read_to_string(world.path("cluster/manifest")).unwrap_or_default();
    world.write("cluster/manifest.7", &manifest);
    manifest
}

/// The other process is alive, and has a helper pod.
pub(super) fn lease_of_another_process() -> Hazard {
    let cause = |world: &World| {
        let mut lease = objects::foreign_lease(45);
        world.object("lease.prodmq-mqctl", &lease);
        world.object(
            "pod.prodmq-mqctl-reader-1",
            &objects::of_mqctl("Pod", "prodmq-mqctl-reader-1"),
        );

        lease["metadata"]["resourceVersion"] = "8".into();
        world.respond("kubectl * json lease/prodmq-mqctl", 0, &lease.to_string(), "");
    };
    Hazard {
        cause,
        is_harmful: |call| !calls::saves_evidence(call) && !call.fits("*verify*"),
        yields_to_release_name: false,
        exempt: &["abandon", "ctl", "clients close"],
        ..Hazard::default()
    }
}

/// The volumes may be half filled, so no broker may start or stop.
pub(super) fn unfinished_restore() -> Hazard {
    let cause = |world: &World| {
        world.record("operation", &restore_interrupted_at("filling"));
    };
    Hazard {
        cause,
        is_harmful: |call| calls::changes_set(call) || replaces_pods(call),
        exempt: &[SIDE_BY_SIDE],
        ..Hazard::default()
    }
}

pub(super) fn flux() -> Hazard {
    let cause = |world: &World| {
        change(world, SET, |set| {
            set["metadata"]["labels"] = json!({
                "kustomize.toolkit.fluxcd.io/name": "apps",
                "kustomize.toolkit.fluxcd.io/namespace": "flux-system",
            });
        });
        let metadata = json!({"name": "apps", "namespace": "flux-system"});
        let entries = json!([{"id": "rabbitmq_prodmq_apps_StatefulSet"}]);
        let kustomization = json!({
            "kind": "Kustomization", "metadata": metadata, "spec": {},
            "status": {"inventory": {"entries": entries}},
        });
        world.object("kustomizations.kustomize.toolkit.fluxcd.io.apps", &kustomization);
    };
    synced_unless(cause, |call| call.line().contains(r#""suspend":true"#))
}

pub(super) fn argo_cd() -> Hazard {
    let cause = |world: &World| {
        change(world, SET, |set| {
            set["metadata"]["annotations"]["argocd.argoproj.io/tracking-id"] =
                "shop:apps/StatefulSet:rabbitmq/prodmq".into();
        });
        let application = json!({
            "kind": "Application",
            "metadata": {"name": "shop", "namespace": "argocd"},
            "spec": {"syncPolicy": {"automated": {}}},
            "status": {"resources": [{"name": "prodmq", "namespace": "rabbitmq"}]},
        });
        world.object("applications.argoproj.io.shop", &application);
    };
    synced_unless(cause, |call| call.line().contains(r#"skip-reconcile":"true""#))
}

/// Only its field manager gives it away, and mqctl can't see the Application.
pub(super) fn argo_cd_in_another_cluster() -> Hazard {
    let cause = |world: &World| {
        change(world, SET, |set| {
            set["metadata"]["managedFields"] = json!([{"manager": "argocd-controller"}]);
        });
    };
    synced_unless(cause, |_| false)
}

fn synced_unless(cause: fn(&World), is_remedy: fn(&Call) -> bool) -> Hazard {
    // A sync would start the brokers too.
    Hazard { exempt: &["start"], ..undone_unless(cause, is_remedy) }
}

pub(super) fn operator() -> Hazard {
    let cause = |world: &World| {
        add_to_profile(world, "chart: operator\n");
        for dir in ["chart", "cluster"] {
            for (file, bytes) in world.files_below(dir) {
                world.remove(&file);
                let text = String::from_utf8(bytes).unwrap();
                world.write(&with_operator_names(&file), &with_operator_names(&text));
            }
            for (file, _) in world.files_below(dir) {
                if file.contains("/statefulset.") {
                    change_file(world, &file, |set| {
                        set["metadata"]["name"] = "prodmq-server".into();
                    });
                }
            }
        }

        let cluster = json!({"kind": "RabbitmqCluster", "metadata": {"name": "prodmq"}, "spec": {"replicas": 3}});
        world.object("rabbitmqclusters.rabbitmq.com.prodmq", &cluster);
    };
    undone_unless(cause, |call| call.line().contains("pauseReconciliation=true"))
}

/// A controller reverts every change to the StatefulSet unless it's suspended.
fn undone_unless(cause: fn(&World), is_remedy: fn(&Call) -> bool) -> Hazard {
    Hazard {
        cause,
        is_harmful: |call| calls::changes_set(call) && call.program != "helm",
        is_remedy,
        yields_to_release_name: false,
        exempt: &[],
    }
}

/// The tests have no terminal, so not even the release name is enough.
pub(super) fn protected_release() -> Hazard {
    Hazard {
        cause: |world| add_to_profile(world, "protected: true\n"),
        yields_to_release_name: false,
        ..Hazard::default()
    }
}

pub(super) fn release_of_another_profile() -> Hazard {
    Hazard {
        cause: |world| world.record("profile", &json!("production")),
        is_harmful: |call| !calls::saves_evidence(call),
        // It works on a copy in its own namespace.
        exempt: &["backup verify"],
        ..Hazard::default()
    }
}

pub(super) fn broker_down() -> Hazard {
    let cause = |world: &World| {
        let pod = objects::pod(PODS[1], &objects::unscheduled());
        world.object(&format!("pod.{}", PODS[1]), &pod);
        change(world, SET, |set| set["status"]["readyReplicas"] = 2.into());
        with_quorum_queue(world, &[0, 2]);
    };
    needs_every_broker(cause)
}

/// All brokers are running, but one queue member is down.
pub(super) fn queue_without_a_majority() -> Hazard {
    needs_every_broker(|world| with_quorum_queue(world, &[0, 1, 2]))
}

fn with_quorum_queue(world: &World, running: &[u32]) {
    let queues = [queue_with_members("orders", "quorum", &[0, 1, 2], &[0, 2])];
    world.respond_first(LIST_QUEUES, &queue_listing(running, &queues));
}

fn needs_every_broker(cause: fn(&World)) -> Hazard {
    Hazard {
        cause,
        is_harmful: calls::stops_one_broker,
        is_remedy: calls::announces_full_stop,
        yields_to_release_name: false,
        ..Hazard::default()
    }
}

pub(super) fn alarm() -> Hazard {
    let cause = |world: &World| {
        for pod in PODS {
            change(world, &format!("answer.{pod}"), |status| {
                status["alarms"] = json!([{"node": status["node"], "kind": "memory"}]);
            });
        }
    };
    Hazard { cause, ..Hazard::default() }
}

/// Every broker has transient messages that nobody consumes.
pub(super) fn a_transient_backlog() -> Hazard {
    let stops_broker = |call: &Call| {
        calls::removes_pod(call)
            || calls::stops_one_broker(call)
            || calls::announces_full_stop(call)
    };
    Hazard {
        cause: |world| {
            let queues = PODS.map(|pod| transient_queue(&format!("on-{pod}"), pod));
            world.answer(READ_BACKLOG, &backlog(&json!({"transient": queues})));
        },
        is_harmful: stops_broker,
        // Their brokers are down already.
        exempt: &["start", "recover", "force-boot"],
        ..Hazard::default()
    }
}

/// A `LimitRange` that is newer than the pods denies any pod.
pub(super) fn new_pod_is_denied() -> Hazard {
    Hazard {
        cause: |world| deny_pods(world, &[("*", OVER_LIMIT)]),
        is_harmful: replaces_pods,
        yields_to_release_name: false,
        // These don't bring the pods back, or repair brokers that are already down.
        exempt: &["stop", "delete", "start", SCALE_DOWN, "recover", "force-boot", SIDE_BY_SIDE],
        ..Hazard::default()
    }
}

/// Every node is cordoned, and the volumes are local.
pub(super) fn cordoned_nodes() -> Hazard {
    let cause = |world: &World| {
        put_on_local_volumes(world);
        for node in ["n0", "n1", "n2"] {
            cordon(world, node);
        }
    };
    // These are exempt as for a denied pod, or start the brokers on new volumes.
    let exempt = &[
        "stop",
        "delete",
        "start",
        SCALE_DOWN,
        "recover",
        "force-boot",
        SIDE_BY_SIDE,
        "rebuild",
        "backup restore",
    ];
    Hazard { cause, exempt, ..new_pod_is_denied() }
}

/// Anyone who can edit objects in the namespace can write these.
pub(super) fn hostile_values() -> Hazard {
    const TEXT: &str = "4000000000 \x1b[2J$(touch hostile) --hostile";

    let cause = |world: &World| {
        let mut files = vec![SET.to_owned(), "secret.prodmq-mqctl-credentials".to_owned()];
        files.extend(PODS.map(|pod| format!("persistentvolumeclaim.data-{pod}")));

        let keys = ["deleted-brokers", "stopped", "restarting", "profile", "outdated-pods"];
        for file in files {
            change(world, &file, |object| {
                for key in keys {
                    object["metadata"]["annotations"][format!("mqctl/{key}")] = TEXT.into();
                }
            });
        }
    };
    Hazard {
        cause,
        is_harmful: |call| call.line().contains("hostile") || call.has("4000000000"),
        yields_to_release_name: false,
        ..Hazard::default()
    }
}

/// The StatefulSet's replica count, if it exists.
pub(super) fn replicas(world: &World) -> Option<u64> {
    let files = world.files_below("cluster");
    let (_, set) = files.iter().find(|(file, _)| file.contains("/statefulset."))?;
    serde_json::from_slice::<Value>(set).ok()?["spec"]["replicas"].as_u64()
}

fn retention(world: &World, event: &str) {
    change(world, SET, |set| {
        set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({event: "Delete"});
    });
}

fn add_to_profile(world: &World, lines: &str) {
    let profile = fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap();
    world.profile("prodmq", &format!("{profile}{lines}"));
}

/// Changes the broker's container in the pod template, and gives it a volume if it is new.
fn change_broker(world: &World, edit: impl FnOnce(&mut Value)) {
    change(world, SET, |set| {
        let containers = &mut set["spec"]["template"]["spec"]["containers"];
        if containers.is_null() {
            let mount = json!({"name": "data", "mountPath": "/var/lib/rabbitmq"});
            *containers = json!([{"name": "rabbitmq", "volumeMounts": [mount]}]);
        }
        edit(&mut containers[0]);
        set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
    });
}

/// Edits a cluster object, if it exists in this world.
fn change(world: &World, object: &str, edit: impl FnOnce(&mut Value)) {
    change_file(world, &format!("cluster/{object}"), edit);
}

fn change_file(world: &World, file: &str, edit: impl FnOnce(&mut Value)) {
    let Ok(text) = fs::read_to_string(world.path(file)) else { return };
    let mut object = serde_json::from_str(&text).unwrap();
    edit(&mut object);
    world.write(file, &object.to_string());
}
