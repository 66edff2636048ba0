//! The table of incidents.

pub(super) struct Incident {
    pub(super) cause: Cause,
    pub(super) code: &'static str,
    /// Strings that the finding must contain, in addition to the pod, the Deployment and the user.
    pub(super) evidence: &'static [&'static str],
    /// A string that must appear in the fix's output.
    pub(super) says: &'static str,
}

pub(super) enum Cause {
    /// A function in `clients.py`, run as a Deployment with the same name.
    Application(&'static str),
    /// The component and value of a runtime parameter named `remote`.
    Parameter(&'static str, &'static str),
}

impl Incident {
    const fn of(
        application: &'static str,
        code: &'static str,
        evidence: &'static [&'static str],
        says: &'static str,
    ) -> Self {
        Self { cause: Cause::Application(application), code, evidence, says }
    }
}

pub(super) const HUNG_CONSUMER: Incident = Incident::of(
    "mailer",
    "UNACKED",
    &["`emails`", "2,000 unacknowledged messages", "prefetch 2000", "the consumer timeout is"],
    "Will return 2,000 messages to `emails`",
);

/// Refusals come last because they stay in the log.
pub(super) const MISBEHAVIOR: &[Incident] = &[
    Incident::of("checkout", "NO-CONSUMER", &["`invoices`", "it's growing by"], "not draining"),
    Incident::of(
        "thumbnailer",
        "BACKLOG",
        &["`thumbs`", "consumed by"],
        "polls for single messages",
    ),
    Incident::of("parser", "REDELIVERY", &["`poison`"], "no prefetch limit"),
    Incident::of(
        "billing",
        "DROPPED",
        &["`payments` are being dropped at the delivery limit"],
        "delivery-limit: 2",
    ),
    Incident::of("sensor", "DROPPED", &["`readings` is full"], "max-length: 10"),
    Incident::of(
        "shipping",
        "DEAD-LETTERS",
        &["`orders.dead` has 150", "from `orders`"],
        "rejected",
    ),
    Incident::of("newsletter", "NO-CONSUMER", &["`letters`"], "message-ttl: 3600000"),
    Incident::of("tracker", "UNROUTABLE", &["`amq.topic`"], "queue"),
    Incident::of("reports", "LEAK", &["300 connections and 1,500 channels"], "Closed connections"),
    Incident::of("webshop", "CHURN", &["connections in 4 s"], "short connection"),
    Incident::of("gateway", "CHURN", &["channels in 4 s"], "gateway"),
    Incident {
        cause: Cause::Parameter(
            "shovel",
            r#"{"src-uri": "amqp://", "src-queue": "outbox", "dest-queue": "inbox",
                "dest-uri": "amqp://courier:link-secret@127.0.0.1:5999"}"#,
        ),
        code: "LINK-DOWN",
        evidence: &["shovel `remote`", "`outbox`", "courier@127.0.0.1:5999"],
        says: "Shovel 'remote'",
    },
    Incident {
        cause: Cause::Parameter(
            "federation-upstream",
            r#"{"uri": "amqp://courier:link-secret@127.0.0.1:5999"}"#,
        ),
        code: "LINK-DOWN",
        evidence: &["federation upstream `remote`", "`amq.match`", "econnrefused"],
        says: "did not connect",
    },
    Incident::of("scheduler", "CLIENT-REFUSED", &["x-message-ttl"], "correct the type"),
    Incident::of("legacy", "LOGIN-REFUSED", &["cannot log in"], "refused login"),
];

pub(super) const OPEN_TRANSACTION: Incident =
    Incident::of("importer", "MEM", &["an open transaction uses"], "in open transactions");

pub(super) const LARGE_MESSAGES: Incident =
    Incident::of("archiver", "DISK-ALARM", &["`archive` uses 60Mi"], "set_disk_free_limit");

pub(super) const PINNED_LOG: Incident = Incident::of(
    "auditor",
    "DISK-ALARM",
    &["`audit` can't delete", "that message has been held for"],
    "Will return 1 message to `audit`",
);
