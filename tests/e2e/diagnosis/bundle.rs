//! A bundle from a real release contains no canary secrets, and gives the same findings as the
//! cluster.

use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use serde_json::{Value, json};

use crate::canaries::{self, in_many_forms};
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::findings::{DOCTOR, codes};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const COOKIE: &str = "CanaryCookieQ7xW2mZp4Kt9";
const PASSWORD: &str = "CanaryPasswordR3vN8bYs6Jh1";
const OF_SECRET: &str = "CanaryOfAnotherSecret1";
const OF_SHOVEL: &str = "CanaryOfAShovel2";

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::family(Family::Bitnami, Helm::Four, 1)
            .test("bundle: no secret, and the same findings", masked_and_complete),
    ]
}

fn masked_and_complete(world: &mut World) {
    // A value that refers to a secret puts it into Helm's record.
    world.set_field("/values/podAnnotations", json!({"note": "(mqctl-secret password)"}));
    std::fs::write(world.secrets_file(), format!("erlangCookie: {COOKIE}\npassword: {PASSWORD}\n"))
        .unwrap();
    std::fs::set_permissions(world.secrets_file(), std::fs::Permissions::from_mode(0o600)).unwrap();
    world.install();
    plant(world);
    assert_eq!(same_findings(world)["verdict"], "healthy");
    let files = canaries::unpack(&world.work().join("b.tar.gz"));
    for (file, kept) in [
        ("logs.txt", "saw ${MASKED_"),
        ("events.json", "saw ${MASKED_"),
        ("objects.json", "saw ${MASKED_"),
        ("definitions.json", "amqp://app:${MASKED_"),
        ("helm-records.json", "\"StatefulSet\""),
    ] {
        assert!(files[file].contains(kept), "{file}: {}", files[file]);
    }
    break_the_image(world);
    assert!(codes(&same_findings(world)).contains(&"IMG".to_owned()));
}

fn plant(world: &World) {
    let mut lines: Vec<String> =
        [COOKIE, PASSWORD, OF_SECRET].into_iter().flat_map(in_many_forms).collect();
    lines.push("amqps://app:CanaryOfAUrl@host".to_owned());
    let text = lines.join("\n");
    // Only the definitions reveal that this is a secret, and only a ready broker has them. The log
    // goes away with the broker.
    lines.extend(in_many_forms(OF_SHOVEL));
    let labels = json!({"app.kubernetes.io/instance": NAME, "release": NAME, "app": NAME});
    let metadata = json!({"name": "planted", "labels": labels, "annotations": {"note": "CanaryOfAnAnnotation"}});
    let pod = json!({"kind": "Pod", "name": "mq-0", "namespace": world.namespace.0});
    world.namespace.apply(&[
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"bind": OF_SECRET}}),
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"notes": text}}),
        json!({"apiVersion": "v1", "kind": "Event", "metadata": metadata, "involvedObject": pod, "message": text}),
    ]);
    world.namespace.kubectl(&["annotate", "pod", "mq-0", &format!("mqctl/note={PASSWORD}")]);
    let logged = lines
        .iter()
        .map(|line| format!("logger:warning(\"~s\", [\"{line}\"])"))
        .collect::<Vec<_>>()
        .join(", ");
    // With a letter beyond Latin-1, Erlang itself prints a list of numbers over several lines.
    let code = format!(
        "{logged}, logger:warning(\"~p\", [[1000 | \"{PASSWORD}{OF_SECRET}\"]]), \
         rabbit_runtime_parameters:set_global(planted, [{{<<\"uri\">>, <<\"amqp://app:{OF_SHOVEL}@old\">>}}], <<\"test\">>)."
    );
    world.namespace.kubectl(&["exec", "mq-0", "--", "rabbitmqctl", "-q", "eval", &code]);
    world.namespace.until("the broker logs the canaries", Duration::from_secs(30), |namespace| {
        namespace.kubectl(&["logs", "mq-0"]).contains("[1000,")
    });
}

/// Replaces the pod with one that has canaries in its variables, and whose image does not exist.
fn break_the_image(world: &World) {
    let set = world.namespace.object("statefulset", NAME);
    let container = &set["spec"]["template"]["spec"]["containers"][0];
    let env = json!([{"name": "LDAP_PASSWORD", "value": "CanaryOfAVariable"}, {"name": "ANY", "value": "CanaryOfAny"}]);
    let changed = json!({"name": container["name"], "image": "localhost:1/missing:1", "env": env});
    let patch = json!({"spec": {"template": {"spec": {"containers": [changed]}}}});
    world.namespace.kubectl(&["patch", "statefulset", NAME, "--patch", &patch.to_string()]);
    world.namespace.until("the image cannot be pulled", Duration::from_secs(180), |namespace| {
        namespace.object("pod", "mq-0")["status"].to_string().contains("ImagePullBackOff")
    });
}

/// Returns `doctor`'s findings, after checking that a new bundle has them too, but no canaries.
pub(crate) fn same_findings(world: &World) -> Value {
    let saved = world
        .mqctl(&["doctor", NAME, "--bundle", "--file", "b.tar.gz", "-o", "json"])
        .expect(0)
        .json();
    assert_eq!([&saved["warnings"], &saved["failedReads"]], [&json!([]), &json!([])], "{saved:#}");
    let files = canaries::unpack(&world.work().join("b.tar.gz"));
    canaries::assert_none(&files);

    let live = world.mqctl(&DOCTOR).json();
    assert_eq!(saved["verdict"], live["verdict"]);
    for code in codes(&live) {
        assert!(files["findings.txt"].contains(&code), "{}", files["findings.txt"]);
    }
    live
}
