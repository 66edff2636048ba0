use super::*;
use crate::kube::objects::manifest::Manifest;
use crate::kube::read::Read;

const OLD: &str = "
kind: StatefulSet
spec:
  selector: {matchLabels: {app: q}}
  template:
    metadata: {labels: {app: q, chart: old}}
    spec:
      containers:
        - ports:
            - {name: amqp, containerPort: 5672}
            - {name: epmd, containerPort: 4369}
            - {name: stats, containerPort: 15672}
            - {name: metrics, containerPort: 9419}
---
kind: Service
metadata: {name: q, labels: {app: q, chart: old}, annotations: {internal: secret}}
spec:
  type: LoadBalancer
  loadBalancerIP: 192.0.2.1
  sessionAffinity: None
  selector: {app: q}
  ports:
    - {name: amqp, port: 5672, nodePort: 30672}
    - {name: epmd, port: 4369}
    - {name: http, port: 80, targetPort: stats}
---
kind: NetworkPolicy
metadata: {name: q}
spec:
  podSelector: {matchLabels: {app: q}}
  egress: [{}]
  ingress:
    - ports: [{port: 4369}, {port: 5671}, {port: 5672}, {port: 15672}]
";

const NEW: &str = "
kind: StatefulSet
spec:
  selector: {matchLabels: {app: q}}
  template:
    metadata: {labels: {app: q}}
    spec:
      containers:
        - ports:
            - {name: amqp, containerPort: 5672}
            - {name: management, containerPort: 15672}
            - {name: prometheus, containerPort: 15692}
---
kind: Service
metadata: {name: q, labels: {app: q}, annotations: {internal: secret}}
spec:
  type: LoadBalancer
  loadBalancerIP: 192.0.2.1
  selector: {app: q}
  ports:
    - {name: amqp, port: 5672, nodePort: 30672}
    - {name: http, port: 80, targetPort: 15672}
";

/// Returns one line for each omission, all of which must be breaking.
fn compare(live: &str, next: &str) -> String {
    let [live, deployed, next] =
        [live, OLD, next].map(|text| Manifest::parse(text).unwrap().into_objects());
    let [old, new] = [&deployed, &next].map(|it| objects::read::<StatefulSet>(&it[0]).unwrap());
    let pods = ["q-0".to_owned(), "q-1".to_owned()];

    let comparison = Comparison {
        namespace: "mq",
        old: Brokers::new(&old, &pods),
        new: Brokers::new(&new, &pods),
        live: &live,
        deployed: &deployed,
        next: &next,
    };
    let omissions = comparison.omissions().unwrap();
    assert!(omissions.iter().all(Omission::needs_review), "{omissions:?}");
    omissions.into_iter().map(|it| it.text).collect::<Vec<_>>().join("\n")
}

fn with_object(kind: &str, spec: &str) -> String {
    compare(&format!("{OLD}---\nkind: {kind}\nmetadata: {{name: own}}\nspec: {{{spec}}}\n"), NEW)
}

#[test]
fn a_faithful_draft_loses_nothing() {
    assert_eq!(compare(OLD, NEW), "");
    assert_eq!(compare(NEW, NEW), "", "a resumed switch");

    let with_assigned_fields = OLD
        .replace("port: 80,", "port: 80, nodePort: 31000,")
        .replace("sessionAffinity: None", "clusterIP: 10.0.0.1")
        .replace("internal: secret", "internal: secret, controller: state");
    assert_eq!(compare(&with_assigned_fields, NEW), "");
}

#[test]
fn reports_what_an_edit_takes_from_the_service() {
    for (from, to, change) in [
        ("LoadBalancer", "NodePort", r#"changes `type` from "LoadBalancer" to "NodePort""#),
        ("192.0.2.1", "null", r#"no longer sets `loadBalancerIP` to "192.0.2.1""#),
        ("internal: secret", "", "loses the annotation `internal`"),
        ("secret", "other", "gets a different value for the annotation `internal`"),
        ("port: 80", "port: 81", "loses port 80"),
        ("name: http", "name: ui", "renames port 80 from `http` to `ui`"),
        ("30672", "30673", "no longer asks for node port 30672"),
        ("targetPort: 15672", "targetPort: 5672", "forwards port 80 to 5672 instead of 15672"),
    ] {
        assert_eq!(compare(OLD, &NEW.replace(from, to)), format!("`Service/q` {change}"));
    }
}

#[test]
fn reports_objects_that_depend_on_a_lost_label() {
    for (kind, spec) in [
        ("Service", "selector: {app: q, chart: old}"),
        ("PodDisruptionBudget", "selector: {matchExpressions: [{key: chart, operator: Exists}]}"),
        ("PodMonitor", "selector: {matchLabels: {chart: old}}"),
        ("PodMonitor", "podTargetLabels: [chart]"),
        ("ServiceMonitor", "selector: {matchLabels: {chart: old}}, endpoints: [{port: http}]"),
        ("NetworkPolicy", "podSelector: {matchLabels: {chart: old}}"),
        ("NetworkPolicy", "egress: [{to: [{podSelector: {matchLabels: {chart: old}}}]}]"),
    ] {
        let found = with_object(kind, spec);
        assert!(found.contains("the label `chart`"), "{kind} {spec}: {found}");
    }
}

#[test]
fn reports_objects_that_depend_on_a_lost_port_name() {
    let one_broker = "selector: {statefulset.kubernetes.io/pod-name: q-1}, \
                      ports: [{port: 80, targetPort: stats}]";
    for (kind, spec, expected) in [
        ("Service", one_broker, "port `stats`"),
        ("PodMonitor", "podMetricsEndpoints: [{port: metrics}]", "port `metrics`"),
        ("ServiceMonitor", "endpoints: [{targetPort: metrics}]", "no longer scrape"),
        ("NetworkPolicy", "ingress: [{ports: [{port: stats}]}]", "port `stats`"),
        ("NetworkPolicy", "egress: [{ports: [{port: stats}]}]", "port `stats`"),
    ] {
        let found = with_object(kind, spec);
        assert!(found.contains(expected), "{kind} {spec}: {found}");
    }
}

#[test]
fn ignores_objects_that_keep_working() {
    for (kind, spec) in [
        ("Service", "selector: {app: shop}, ports: [{port: 80, targetPort: stats}]"),
        ("Service", "ports: [{port: 80, targetPort: stats}]"),
        ("PodDisruptionBudget", "selector: {matchLabels: {app: q}}"),
        ("ServiceMonitor", "selector: {matchLabels: {app: q}}, endpoints: [{port: http}]"),
        ("PodMonitor", "namespaceSelector: {matchNames: [shop]}, podTargetLabels: [chart]"),
        ("NetworkPolicy", "podSelector: {matchLabels: {app: shop}}"),
    ] {
        assert_eq!(with_object(kind, spec), "", "{kind} {spec}");
    }
}

#[test]
fn reports_a_policy_that_an_edit_adds() {
    let next = format!("{NEW}---\nkind: NetworkPolicy\nmetadata: {{name: q}}\n");
    assert!(compare(OLD, &next).contains("who can reach the brokers"));
}

#[test]
fn an_unreadable_list_is_reported_unless_its_kind_does_not_exist() {
    let breaking = |reason: ApiError| {
        let reads = LISTS.map(|(list, _)| (list.to_owned(), Read::Unknown(reason.clone())));
        unchecked(&Objects(reads.into())).iter().map(Omission::needs_review).collect::<Vec<_>>()
    };

    assert_eq!(breaking(ApiError::Forbidden(String::new())), [true, true, false, false, false]);
    assert!(breaking(ApiError::NoSuchKind(String::new())).is_empty());
}
