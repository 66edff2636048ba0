use serde_json::{Value, json};

use super::*;
use crate::kube::objects::{self, Namespace};
use crate::system::secret::SecretKind;

#[test]
fn rollout_is_complete_if_all_pods_have_the_newest_template() {
    let object = |observed: u64, updated: u64| {
        BrokerSet::read(&json!({
            "metadata": {"generation": 3},
            "spec": {"replicas": 3},
            "status": {
                "observedGeneration": observed,
                "readyReplicas": 3,
                "updatedReplicas": updated,
            },
        }))
        .unwrap()
    };
    assert!(object(3, 3).all_ready());
    assert!(!object(2, 3).all_ready(), "the controller hasn't observed it yet");
    assert!(!object(3, 1).all_ready(), "two pods run the old template");
}

#[test]
fn rejects_malformed_workloads_without_quoting_them() {
    let pod = json!({
        "kind": "Pod",
        "metadata": {"name": "q-0"},
        "spec": {"containers": [{"env": "PASS=hunter2"}]},
    });
    let error = BrokerPod::read(&pod, "rabbitmq").unwrap_err().to_string();
    assert!(error.contains("Pod/q-0") && !error.contains("hunter2"), "{error}");
    assert!(BrokerSet::read(&json!({"spec": {"template": pod}})).is_err());
}

#[test]
fn accepts_nulls_and_unquoted_numbers() {
    let container =
        json!({"name": "q", "env": [null], "args": null, "resources": {"limits": {"cpu": 0.5}}});
    let set =
        BrokerSet::read(&json!({"spec": {"template": {"spec": {"containers": [container]}}}}))
            .unwrap();
    assert_eq!(set.pod_spec().container("q").unwrap().resources.limit("cpu"), Some("0.5"));
}

/// The state after a fresh install with a nonexistent image. The tag is recorded, the volumes are
/// as new as the StatefulSet, and no pod ever ran.
fn without_image() -> ClusterState {
    let set = json!({"metadata": {"creationTimestamp": "2026-01-01T00:00:01Z"}});
    let claim = json!({"metadata": {"creationTimestamp": "2026-01-01T00:00:01Z"}});
    let mut pod = BrokerPod::missing("q-0");
    pod.state = PodState::ImagePullFailed("not found".to_owned());
    let release = json!({"revision": "1", "status": "deployed", "chart": "c", "updated": ""});
    ClusterState {
        release: Existence::Present(serde_json::from_value(release).unwrap()),
        stateful_set: Some(BrokerSet::read(&set).unwrap()),
        claims: vec![objects::read(&claim).unwrap()],
        pods: vec![pod],
        secret_annotations: SecretAnnotations {
            tag: Some("4.0.55".into()),
            ..SecretAnnotations::default()
        },
        ..ClusterState::default()
    }
}

#[test]
fn finds_the_image_that_wrote_the_volumes() {
    let image = |change: fn(&mut ClusterState)| {
        let mut state = without_image();
        change(&mut state);
        state.volume_image().map(str::to_owned)
    };
    assert_eq!(image(|_| ()), None, "a mistyped tag never wrote any data");

    let bound = Some("4.0.55".to_owned());
    let upgraded = |state: &mut ClusterState| {
        if let Existence::Present(release) = &mut state.release {
            release.revision = "2".into();
        }
    };
    assert_eq!(image(upgraded), bound);
    let replaced = |state: &mut ClusterState| {
        state.pods[0].object.metadata.creation_timestamp = "2026-06-01T00:00:00Z".into();
    };
    assert_eq!(image(replaced), bound, "an earlier pod may have run");
    assert_eq!(
        image(|state| state.claims[0].metadata.creation_timestamp = "2025-12-31T23:59:59Z".into()),
        bound,
        "older volumes may contain data"
    );
    assert_eq!(image(|state| state.pods[0].restarts = 1), bound);
    assert_eq!(image(|state| state.pods[0].state = PodState::Ready), bound);
    assert_eq!(
        image(|state| state.pods.clear()),
        bound,
        "there are no pods to check after a delete"
    );
    assert_eq!(
        image(|state| state.secret_annotations.booted = Some("4.3.6".into())),
        Some("4.3.6".to_owned()),
        "the booted tag wins"
    );
}

#[test]
fn explains_why_a_namespace_is_still_terminating() {
    let conditions = json!([
        {
            "type": "NamespaceDeletionDiscoveryFailure",
            "status": "False",
            "message": "All resources discovered",
        },
        {
            "type": "NamespaceFinalizersRemaining",
            "status": "True",
            "message": "Some content has finalizers",
        },
    ]);
    let status = json!({"phase": "Terminating", "conditions": conditions});
    let terminating =
        json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:01Z"}, "status": status});
    let blockers = |object: &Value| objects::read::<Namespace>(object).unwrap().deletion_blockers();
    assert_eq!(blockers(&terminating).unwrap(), "Some content has finalizers");
    assert_eq!(blockers(&json!({"metadata": {}, "status": {"phase": "Active"}})), None);
}

#[test]
fn reads_credentials_from_the_keys_of_a_secret() {
    let secret = json!({
        "data": {"erlang-cookie": "Y29va2ll", "password": "cGFzcw==", "username": "dXNlcg=="},
    });
    let secrets = read_secret(&objects::read(&secret).unwrap());
    assert_eq!(secrets.get(SecretKind::ErlangCookie).unwrap().reveal(), "cookie");
    assert_eq!(secrets.get(SecretKind::Password).unwrap().reveal(), "pass");
}
