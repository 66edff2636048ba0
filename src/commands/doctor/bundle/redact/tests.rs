use serde_json::json;

use super::*;
use crate::kube::kubectl::tests::reply;
use crate::system::digest::sha256_prefix;

/// Masks these outputs as if they belonged to the same bundle.
fn masked<const N: usize>(outputs: [&str; N]) -> [String; N] {
    let mut redactor =
        BundleRedactor::new("--namespace rabbitmq".to_owned(), &SecretStore::default());
    let mask_all = |redactor: &mut BundleRedactor| {
        outputs.map(|text| redactor.reply("", &reply(0, text, "")).stdout.to_string())
    };
    mask_all(&mut redactor);
    redactor.end_search();
    mask_all(&mut redactor)
}

fn secret(password: &str) -> String {
    json!({"kind": "Secret", "data": {"password": STANDARD.encode(password)}}).to_string()
}

#[test]
fn keeps_errors_about_secrets() {
    for line in [
        "Error when reading /var/lib/rabbitmq/.erlang.cookie: eacces",
        "Failed to create cookie file '/var/lib/rabbitmq/.erlang.cookie': erofs",
        "Failed to create cookie file '/var/lib/rabbitmq/.erlang.cookie': read-only file system",
        "MountVolume.SetUp failed for volume \"tls\" : secret \"mq-tls\" not found",
        "failed to fetch anonymous token: unexpected status: 401 Unauthorized",
        "PLAIN login refused: user 'app' - invalid credentials",
        "curl --user user:$RABBITMQ_PASSWORD 127.0.0.1:15672/api/health",
        "asked {\"down\":{\"password-reset\":\"rabbit@mq-0\"}}\n",
    ] {
        assert_eq!(masked([line]), [line]);
    }
}

#[test]
fn keeps_a_reference_below_a_secret_key() {
    let values = json!({"password": {"name": "shop-login", "literal": "canary"}});
    let [text] = masked([&values.to_string()]);
    assert!(text.contains("shop-login") && !text.contains("canary"), "{text}");
}

#[test]
fn masks_a_line_from_its_secret_on() {
    let stamp = "[pod/a/b] 2026-03-02 08:00:01.2+00:00 [error] <0.1.0>";
    let cases = [
        (
            "failed: default_pass = two words\nnext line",
            "failed: default_pass ${MASKED}\nnext line",
        ),
        ("rabbitmqadmin -p short -u admin", "rabbitmqadmin -p ${MASKED}"),
        (
            "STAMP {default_pass,\nSTAMP  <<\"x\">>},\nSTAMP {a,b}",
            "STAMP {default_pass,\nSTAMP  ${MASKED}\nSTAMP {a,b}",
        ),
        (
            "password: |\n  one\n  two\nuser: a",
            "password: ${MASKED}\n  ${MASKED}\n  ${MASKED}\nuser: a",
        ),
        (
            "-----BEGIN PRIVATE KEY-----\nMIIE\nvQ==\nthe end",
            "${MASKED}\n${MASKED}\n${MASKED}\nthe end",
        ),
        ("STAMP [49,50,51,\nSTAMP  52,53,54,55]", "STAMP [${MASKED}]"),
        (" cookie hash    : rUl0bXnH0w==", " cookie hash    : ${MASKED}"),
        (
            "to amqp://a:Long1234@host failed\nLong1234",
            "to amqp://a:${MASKED_1}@host failed\n${MASKED_1}",
        ),
    ];
    let results =
        cases.map(|(text, _)| masked([&text.replace("STAMP", stamp)])[0].replace(stamp, "STAMP"));
    assert_eq!(results, cases.map(|(_, expected)| expected));
}

#[test]
fn keeps_a_secret_comparable_with_its_hash() {
    let hash = |text: &str| sha256_prefix([text.as_bytes()], 64);
    let [hashes, object] = masked([
        &format!("{} {}", hash("a cookie").to_uppercase(), hash("b")),
        &secret("a cookie"),
    ]);
    assert_eq!(hashes, format!("{} {}", hash("${MASKED_1}"), hash("${MASKED_2}")));
    assert!(object.contains(&STANDARD.encode("${MASKED_1}")), "{object}");
}

#[test]
fn does_not_mask_common_words_that_are_passwords() {
    let log = "rabbitmq admin administrator password=other";
    let [log, ..] = masked([log, &secret("rabbitmq"), &secret("password"), &secret("admin")]);
    assert_eq!(log, "rabbitmq ${MASKED_3} administrator ${MASKED}");
}

#[test]
fn drops_damaged_json() {
    let whole = secret("a password");
    assert_eq!(masked([&whole[..whole.len() - 1]]), ["(incomplete or damaged JSON)\n"]);
}

#[test]
fn masks_pairs_and_passwords_with_an_apostrophe() {
    let export =
        json!({"value": [["password", "CANARY1"], ["uri", "amqp://a:CANARY'2@far"]]}).to_string();
    let [export] = masked([&export]);
    assert!(!export.contains("CANARY"), "{export}");
}
