//! The built-in chart's values for a release that started on another chart.

use super::good;
use crate::profile::Release;

fn release(more: &str) -> Release {
    let profile = good(more);
    let target = profile.target(None, None, None);
    Release::new(profile, target)
}

#[test]
fn names_follow_the_values() {
    let Release { profile, target, names } = release(
        "values:
          fullnameOverride: shop
          selectorLabels: {app: prodmq, release: prodmq}
          storage: {mountPath: /var/lib/rabbitmq/mnesia}
          podSecurityContext: {runAsUser: 1001}
          serviceAccount: {name: shared}",
    );
    assert_eq!(names.services, ["shop", "shop-headless"]);
    assert_eq!(names.claims[0], "data-shop-0");
    assert_eq!(names.volume, names.data_dir);
    assert_eq!(names.user, 1001);

    assert_eq!(target.selector(), "release=prodmq");
    assert_eq!(target.broker_selector, "app=prodmq,release=prodmq");
    assert_eq!(profile.generated_names()[..3], ["shop", "shop.rabbitmq", "shop.rabbitmq.svc"]);

    let objects: Vec<String> = profile.chart_objects().into_iter().map(|(_, name)| name).collect();
    assert_eq!(objects, ["shop", "shop", "prodmq-config", "shop", "shop-headless", "shop"]);
}

#[test]
fn clients_get_a_port_that_the_service_has() {
    let plain = "{name: plain, port: 80, targetPort: 5672}";
    let tls = "{name: tls, port: 443, targetPort: 5671}";
    let both = format!("{plain}, {tls}");

    for (ports, is_plain_open, expected) in [
        ("", true, ("amqps", 5671)),
        (plain, true, ("amqp", 80)),
        (tls, true, ("amqps", 443)),
        (both.as_str(), true, ("amqp", 80)),
        (both.as_str(), false, ("amqps", 443)),
    ] {
        let text = format!(
            "tls: {{secret: mq-tls, plainListeners: {is_plain_open}}}\n\
             values: {{service: {{ports: [{ports}]}}}}"
        );
        let (protocol, _, port) = release(&text).client_address();
        assert_eq!((protocol.name(), port), expected, "{text}");
    }
}
