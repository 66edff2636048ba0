//! Output from the cluster cannot move the cursor, hide lines or change the clipboard.

use serde_json::{Value, json};

use crate::fixtures::terminal::Dialog;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

/// Changes the clipboard, deletes a line, moves up and overwrites it. The last character is a
/// control character in other encodings.
const EVIL: &str = "\u{1b}]52;c;eA==\u{7}\u{1b}[2K\u{1b}[1Aall is well\r\u{9b}2J";

/// Returns a pod status with reasons and messages from other programs.
fn refused() -> Value {
    let waiting = json!({"waiting": {"reason": format!("ImagePullBackOff{EVIL}"), "message": format!("no image {EVIL}")}});
    json!({
        "containerStatuses": [{"name": "rabbitmq", "ready": false, "restartCount": 0, "state": waiting}],
        "conditions": [{"type": "PodScheduled", "status": "False", "reason": EVIL, "message": EVIL}],
    })
}

fn evil() -> World {
    let world = World::installed();
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &refused()));
    let mut answer = objects::broker_status("prodmq-0");
    answer["alarms"] = json!([format!("memory {EVIL}")]);
    answer["version"] = json!(format!("4.3.8{EVIL}"));
    world.object("answer.prodmq-0", &answer);
    for pod in PODS {
        let line = format!(
            "2026-01-01T00:00:01.000000000Z 2026-01-01 [error] PLAIN login refused: user '{EVIL}'\n"
        );
        world.write(&format!("cluster/said.{pod}.1"), &line);
        world.write(&format!("cluster/log.{pod}"), &format!("[pod/{pod}/rabbitmq] {line}"));
    }
    world
}

/// Returns the raw terminal output.
#[track_caller]
fn at_terminal(world: &World, args: &[&str]) -> String {
    let (heard, _) = Dialog::begin(world, args).end();
    // rexpect reads each byte as a character.
    let bytes: Vec<u8> = heard.chars().filter_map(|c| u8::try_from(c).ok()).collect();
    let heard = String::from_utf8(bytes).unwrap();
    let obeyed = heard.chars().find(|c| c.is_control() && !matches!(c, '\r' | '\n' | '\t'));
    assert_eq!(obeyed, None, "{args:?}: {heard:?}");
    assert!(!heard.replace("\r\n", "\n").contains('\r'), "{args:?}: {heard:?}");
    heard
}

#[test]
fn removes_control_characters_from_output() {
    let world = evil();
    for args in [
        &["status", "prodmq"][..],
        &["doctor", "prodmq"],
        &["plan", "prodmq"],
        &["logs", "prodmq"],
        &["credentials", "show", "prodmq"],
        &["recover", "prodmq", "--evidence-only", "--dry-run"],
    ] {
        at_terminal(&world, args);
    }
    assert!(at_terminal(&world, &["logs", "prodmq"]).contains("PLAIN login refused"));
}

#[test]
fn removes_control_characters_from_errors() {
    let world = World::installed();
    world.respond("kubectl * get *", 1, "", &format!("Error from server: denied {EVIL}"));
    for verb in ["status", "plan", "doctor", "delete"] {
        assert!(at_terminal(&world, &[verb, "prodmq", "-vv"]).contains("denied"));
    }
}
