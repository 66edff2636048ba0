//! Telling dead values from undocumented ones takes a real Helm, but no broker.

use std::process::Command;

use serde_json::json;

use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

/// A hook with a random field, which reads undocumented values in ways that are easy to miss.
const HOOK: &str = r#"apiVersion: v1
kind: ConfigMap
metadata: {name: hook, annotations: {helm.sh/hook: pre-install}}
data:
  random: {{ randAlphaNum 20 | quote }}
  plain: {{ .Values.inHook | quote }}
  default: {{ .Values.sameAsDefault | default 5 | quote }}
  switch: "{{ if .Values.switchedOff }}on{{ end }}"
  {{- if .Capabilities.APIVersions.Has "monitoring.coreos.com/v1" }}
  prometheus: {{ .Values.withPrometheus | quote }}
  {{- end }}
  {{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
  openshift: {{ .Values.onOpenShift | quote }}
  {{- end }}
"#;

pub(super) fn tests() -> Vec<Test> {
    let setup = Setup::family(Family::Bitnami, Helm::Four, 1);
    vec![setup.test("only dead values get a warning: bitnami", warns_about_dead_values).long()]
}

fn warns_about_dead_values(world: &mut World) {
    let fork = world.root().join("fork");
    let copied =
        Command::new("cp").arg("-rL").arg(Family::Bitnami.chart(world)).arg(&fork).status();
    assert!(copied.expect("cp starts").success());
    std::fs::write(fork.join("templates/hook.yaml"), HOOK).expect("a writable chart");

    let values = json!({
        "inHook": "a", "sameAsDefault": 5, "switchedOff": false,
        "withPrometheus": "a", "onOpenShift": "a",
        "rbacEnabled": false, "service": {"managerPort": 8080},
    });
    world.set_field("/chart", json!({"ref": fork}));
    world.set_field("/values", values);

    let stderr = world.mqctl(&["plan", "--offline", NAME]).expect(0).stderr;
    for key in ["rbacEnabled", "service.managerPort"] {
        assert!(stderr.contains(&format!("`values.{key}` has no effect")), "{stderr}");
    }
    assert_eq!(stderr.matches("`values").count(), 2, "{stderr}");
}
