//! The application drill. Each application misbehaves in a pod in another namespace. `doctor` must
//! identify its pod, Deployment and user, and the printed fix must run.

mod incidents;

use std::time::Duration;

use serde_json::{Value, json};

use super::advice::Advised;
use crate::harness::application::{self, Application};
use crate::harness::environment::{Helm, KHEPRI, MNESIA, OLD, version};
use crate::harness::namespace::Namespace;
use crate::harness::outage::eval;
use crate::harness::runner::Test;
use crate::harness::running::becomes;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use incidents::{
    Cause, HUNG_CONSUMER, Incident, LARGE_MESSAGES, MISBEHAVIOR, OPEN_TRANSACTION, PINNED_LOG,
};

const TIMEOUT: Duration = Duration::from_secs(150);
/// Without the management plugin.
const PLUGINS: [&str; 3] = ["rabbitmq_prometheus", "rabbitmq_shovel", "rabbitmq_federation"];

pub(super) fn tests() -> Vec<Test> {
    let test = |name: &str, tag, body: fn(&mut World)| {
        let name = format!("applications: {name}, {}", version(tag));
        Setup::builtin(Helm::Four, tag, 1).test(&name, body)
    };

    vec![
        test("a hung consumer beside a sound load", KHEPRI, hung_consumer).long(),
        test("each alone", KHEPRI, each_alone).long(),
        test("alarms", OLD, alarms).long(),
        test("no plugin at all", MNESIA, without_plugins).long(),
    ]
}

fn hung_consumer(world: &mut World) {
    let mut drill = Drill::new(world, &PLUGINS);
    drill.assert_sound_load();

    drill.hang_a_consumer();
    drill.follow(&HUNG_CONSUMER);
    let emails = drill.read(&["queues", "show"], &["emails"]);
    assert_eq!((&emails["queue"]["ready"], &emails["consumers"]), (&json!(3000), &json!([])));
    assert_eq!(drill.read(&["queues", "show"], &["jobs"])["queue"]["unacked"], 1);
}

fn each_alone(world: &mut World) {
    let mut drill = Drill::new(world, &PLUGINS);
    for incident in MISBEHAVIOR {
        drill.cause(&incident.cause);
        let report = drill.follow(incident);
        assert_eq!(report["healthy"], true, "{report:#}");

        // The delivery limit breaks a loop, and refusals stay in the log.
        let mut others = warnings(&report);
        others.retain(|code| ![incident.code, "CLIENT-REFUSED"].contains(code));
        others.retain(|code| (*code, incident.code) != ("REDELIVERY", "DROPPED"));
        assert_eq!(others, [""; 0], "{report:#}");
        drill.end(&incident.cause);
    }
}

fn alarms(world: &mut World) {
    let mut drill = Drill::new(world, &PLUGINS);
    eval(
        drill.world,
        "mq-0",
        "vm_memory_monitor:set_vm_memory_high_watermark({absolute, 260000000}).",
    );
    drill.cause(&OPEN_TRANSACTION.cause);
    let report = drill.follow(&OPEN_TRANSACTION);
    assert!(!report.to_string().contains("innocent"), "{report:#}");
    drill.until(|report| report["healthy"] == true);

    eval(drill.world, "mq-0", "vm_memory_monitor:set_vm_memory_high_watermark(0.8).");
    drill.cause(&LARGE_MESSAGES.cause);
    assert!(becomes(TIMEOUT, || drill.listed("archive")["ready"] == 60));

    // Messages reach the queue's own directory only when the write-ahead log rolls over.
    drill.cause(&PINNED_LOG.cause);
    assert!(becomes(TIMEOUT, || {
        eval(drill.world, "mq-0", "rabbit_quorum_queue:wal_force_roll_over(node()).");
        let audit = drill.listed("audit");
        audit["ready"] == 0 && audit["unacked"] == 1 && audit["diskBytes"].as_u64() > Some(75 << 20)
    }));

    eval(drill.world, "mq-0", "rabbit_disk_monitor:set_disk_free_limit(1 bsl 50).");
    drill.until(|report| drill.find(&LARGE_MESSAGES, report).is_some());
    drill.follow(&PINNED_LOG);
    drill.until(|report| report["healthy"] == true);
    assert!(becomes(TIMEOUT, || {
        drill.listed("audit")["diskBytes"].as_u64().is_some_and(|bytes| bytes < 20 << 20)
    }));
}

/// Without them, RabbitMQ collects no statistics.
fn without_plugins(world: &mut World) {
    let mut drill = Drill::new(world, &[]);
    drill.cause(&Cause::Application("checkout"));
    drill.hang_a_consumer();

    let report = drill.follow(&HUNG_CONSUMER);
    assert_eq!(warnings(&report), ["UNACKED"], "{report:#}");
    assert!(report["findings"].to_string().contains("NO-CONSUMER"), "{report:#}");
    assert!(report["notes"].to_string().contains("collect_statistics = fine"), "{report:#}");
    assert!(drill.listed("invoices")["inPerSecond"].as_f64() > Some(0.0));

    drill.world.set_field("/configuration", json!("collect_statistics = fine"));
    drill.world.mqctl(&["upgrade", NAME, "--confirm", NAME]).expect(0);
    drill.follow(&MISBEHAVIOR[0]);
}

fn warnings(report: &Value) -> Vec<&str> {
    let findings = report["findings"].as_array().expect("findings").iter();
    let warnings = findings.filter(|it| it["severity"] != "info" && it["forecast"] != true);
    warnings.map(|finding| finding["code"].as_str().expect("a code")).collect()
}

struct Drill<'a> {
    world: &'a mut World,
    shop: Namespace,
}

impl<'a> Drill<'a> {
    fn new(world: &'a mut World, plugins: &[&str]) -> Self {
        // The applications are in another namespace.
        world.become_cluster_admin();

        world.set_field("/values/plugins", json!(plugins));
        world.link_mqctl();
        world.install();

        let mut script =
            "rabbitmqctl add_user shop shop-password && rabbitmqctl set_permissions shop '.*' '.*' '.*'"
                .to_owned();
        if plugins.contains(&"rabbitmq_federation") {
            script += r#" && rabbitmqctl set_policy far '^amq.match$' '{"federation-upstream-set": "all"}'"#;
        }
        world.namespace.shell("mq-0", &script);

        let shop = Namespace::new("shop");
        shop.kubectl(&["create", "namespace", &shop.0]);
        Self { world, shop }
    }

    /// Passes the namespace along with the release name, so that mqctl works without the profile.
    fn read(&self, command: &[&str], more: &[&str]) -> Value {
        let release = format!("{}/{NAME}", self.world.namespace.0);
        self.world.mqctl(&[command, &[&release, "-o", "json"], more].concat()).json()
    }

    fn listed(&self, queue: &str) -> Value {
        let list = self.read(&["queues", "list"], &[]);
        let mut queues = list["queues"].as_array().expect("queues").iter();
        queues.find(|listed| listed["name"] == queue).cloned().unwrap_or_default()
    }

    /// Shortens the consumer timeout instead of waiting 24 minutes. Existing consumers keep the old
    /// timeout, so it's still up to the fix to free their messages.
    fn hang_a_consumer(&self) {
        self.cause(&HUNG_CONSUMER.cause);
        assert!(becomes(TIMEOUT, || self.listed("emails")["unacked"] == 2000));
        eval(self.world, "mq-0", "application:set_env(rabbit, consumer_timeout, 5000).");
    }

    fn assert_sound_load(&self) {
        self.cause(&Cause::Application("sound"));
        assert!(becomes(TIMEOUT, || self.listed("safe")["outPerSecond"].as_f64() > Some(20.0)));

        for _ in 0..3 {
            let report = self.read(&["doctor"], &[]);

            let findings = report["findings"].as_array().expect("findings").iter();
            for finding in findings.filter(|finding| finding["layer"] == "applications") {
                assert_eq!(finding["severity"], "info", "{report:#}");
                assert!(!finding.to_string().contains("clients close"), "{report:#}");

                // Retries and streams are recognized for what they are.
                let queue = finding["subjects"][0].as_str().expect("a queue");
                let is_ambiguous = ["nightly", "batches", "jobs"].contains(&queue);
                assert!(is_ambiguous || finding["code"] == "AT-MOST-ONCE", "{report:#}");
            }
            assert_eq!(report["healthy"], true, "{report:#}");
        }

        let clients = self.read(&["clients", "list"], &[]);
        let sound = &clients["clients"][0];
        assert_eq!(sound["application"], format!("Deployment {}/sound", self.shop.0), "{clients}");
        assert_eq!(sound["consumers"], 4, "{clients}");
        assert!(becomes(TIMEOUT, || {
            let clients = &self.read(&["status"], &[])["clients"];
            clients["connections"].as_u64() > Some(20)
                && clients["inPerSecond"].as_f64() > Some(0.0)
        }));
    }

    fn cause(&self, cause: &Cause) {
        match cause {
            Cause::Application(name) => {
                let url = format!("amqp://shop:shop-password@mq.{}/%2F", self.world.namespace.0);
                let application = Application::new(name, include_str!("clients.py"));
                Application { args: &[name], env: &[("URL", &url)], ..application }
                    .start(&self.shop);
            }
            Cause::Parameter(component, value) => {
                let script = format!("rabbitmqctl set_parameter {component} remote '{value}'");
                self.world.namespace.shell("mq-0", &script);
            }
        }
    }

    fn end(&self, cause: &Cause) {
        match cause {
            Cause::Application(name) => application::delete(&self.shop, name),
            Cause::Parameter(component, _) => {
                let script = format!("rabbitmqctl clear_parameter {component} remote");
                self.world.namespace.shell("mq-0", &script);
            }
        }

        let delete =
            "[rabbit_amqqueue:delete(Q, false, false, <<>>) || Q <- rabbit_amqqueue:list()].";
        eval(self.world, "mq-0", delete);
    }

    #[track_caller]
    fn until(&self, is_expected: impl Fn(&Value) -> bool) -> Value {
        let mut report = Value::Null;
        let has_come = becomes(TIMEOUT, || {
            report = self.read(&["doctor"], &[]);
            is_expected(&report)
        });
        assert!(has_come, "{report:#}");
        report
    }

    fn find<'r>(&self, incident: &Incident, report: &'r Value) -> Option<&'r Value> {
        let mut expected: Vec<String> = incident.evidence.iter().map(ToString::to_string).collect();
        if let Cause::Application(name) = incident.cause {
            let shop = &self.shop.0;
            expected.push(format!("pod {shop}/{name}-"));
            expected.push(format!("of Deployment {shop}/{name}, user `shop`"));
        }

        report["findings"].as_array()?.iter().find(|finding| {
            let text = finding.to_string();
            finding["code"] == incident.code && expected.iter().all(|words| text.contains(words))
        })
    }

    /// Waits for the finding, runs its fix, and returns the report from before the fix.
    fn follow(&mut self, incident: &Incident) -> Value {
        let report = self.until(|report| self.find(incident, report).is_some());
        let finding = self.find(incident, &report).expect("the finding");

        let mut advised = Advised::default();
        advised.follow(self.world, finding);
        let transcript = advised.transcript();
        assert!(transcript.contains(incident.says), "no `{}` in {transcript}", incident.says);
        assert!(!transcript.contains("\nerror: "), "{transcript}");
        report
    }
}
