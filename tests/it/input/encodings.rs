//! Byte order marks, line ends, spacing, comments and file names.

use std::fs;

use proptest::prelude::*;

use super::{DEFINITIONS, INSTALL, OFFLINE, assert_refused};
use crate::fixtures::assertions::imported_definitions;
use crate::fixtures::credentials::secret_data;
use crate::harness::objects::{COOKIE, PASSWORD};
use crate::harness::world::{SECRETS_FILE, World};

const SAMPLE_PROFILE: &str = "format: 1
namespace: rabbitmq
replicas: 3
definitions: definitions.json
credentials:
  password:
    file: password.txt
configuration: |
  heartbeat = 30
  channel_max = 512
values:
  podAnnotations:
    team: Köln
";
const SAMPLE_SECRETS: &str = "erlangCookie: SAMPLECOOKIE0123456789\n";
const SAMPLE_PASSWORD: &str = "Typed-by-händ-4711\n";
const SAMPLE_DEFINITIONS: &str = r#"{
"vhosts": [{"name": "café"}],
"queues": [{"name": "orders", "vhost": "café", "durable": true, "arguments": {"x-queue-type": "quorum"}}]
}
"#;

/// How an editor or a shell saves a file.
#[derive(Clone, Copy, Debug, Default)]
struct Style {
    /// UTF-8, UTF-8 with a mark, and UTF-16 in either byte order.
    encoding: u8,
    line_end: usize,
    has_final_line_end: bool,
    /// Decides which lines get a comment, a blank line or trailing spaces.
    decoration: u32,
}

impl Style {
    fn save(self, text: &str) -> Vec<u8> {
        let mut text = text.trim_end().replace('\n', ["\n", "\r\n"][self.line_end]);
        if self.has_final_line_end {
            text += ["\n", "\r\n"][self.line_end];
        }

        let marked = format!("\u{feff}{text}");
        match self.encoding {
            0 => text.into_bytes(),
            1 => marked.into_bytes(),
            2 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            _ => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        }
    }

    /// Inside a `|` block, all of this would be part of the value.
    fn decorate(self, text: &str, comment: &str) -> String {
        let lines = text.lines().enumerate().map(|(number, line)| {
            match (self.decoration >> (2 * number)) & 3 {
                _ if line.contains(" = ") => format!("{line}\n"),
                1 => format!("{line}  \n"),
                2 => format!("{line}{comment}\n"),
                3 if !line.starts_with("values") => format!("\n{line}\n"),
                _ => format!("{line}\n"),
            }
        });
        lines.collect()
    }
}

/// What an install sends to the cluster.
fn installed_in(style: Style) -> (String, serde_json::Value, Vec<String>) {
    let world = World::with_secrets();
    let files = [
        ("work/profiles/prodmq.yaml", style.decorate(SAMPLE_PROFILE, " # geändert")),
        (SECRETS_FILE, style.decorate(SAMPLE_SECRETS, " # old")),
        ("work/profiles/password.txt", SAMPLE_PASSWORD.to_owned()),
        (DEFINITIONS, style.decorate(SAMPLE_DEFINITIONS, "\t")),
    ];
    for (file, text) in files {
        fs::write(world.path(file), style.save(&text)).unwrap();
    }
    world.write("cluster/definitions.json", SAMPLE_DEFINITIONS);

    let run = world.run(&INSTALL).assert_exit(0);
    let imported = imported_definitions(&run);
    (world.digest(), secret_data(&world, "prodmq-mqctl-credentials"), imported)
}

#[test]
fn files_saved_in_any_style_install_the_same_release() {
    let clean = installed_in(Style::default());
    assert!(clean.2[0].contains("café"), "{clean:?}");

    let config =
        ProptestConfig { cases: 16, failure_persistence: None, ..ProptestConfig::default() };
    proptest!(config, |(encoding in 0..4_u8, line_end in 0..2_usize, has_final_line_end: bool, decoration: u32)| {
        let style = Style { encoding, line_end, has_final_line_end, decoration };
        prop_assert_eq!(&installed_in(style), &clean);
    });
}

#[test]
fn malformed_text_is_an_error_with_its_position() {
    let files =
        ["work/profiles/prodmq.yaml", SECRETS_FILE, "work/profiles/password.txt", DEFINITIONS];
    for file in files {
        let world = World::with_secrets();
        world.profile("prodmq", SAMPLE_PROFILE);
        world.write("work/profiles/password.txt", SAMPLE_PASSWORD);
        world.write(DEFINITIONS, SAMPLE_DEFINITIONS);

        fs::write(world.path(file), b"\n# K\xf6ln\n").unwrap();
        assert_refused(world.run(&OFFLINE), "not UTF-8 at line 2, column 4");
    }
}

#[test]
fn explain_reads_a_log_in_any_encoding_and_with_broken_bytes() {
    const LOG: &str =
        "Error while waiting for Mnesia tables: {timeout_waiting_for_tables,[rabbit_user]}\n";

    let world = World::new();
    let saved =
        (0..4).map(|encoding| Style { encoding, line_end: 1, ..Style::default() }.save(LOG));
    for bytes in saved.chain([[b"\xf6\n", LOG.as_bytes()].concat()]) {
        fs::write(world.path("log"), bytes).unwrap();
        let mut explain = world.command(&["explain"]);
        let output = explain.stdin(fs::File::open(world.path("log")).unwrap()).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains("BOOT-MNESIA"), "{output:?}");
    }
}

#[test]
fn a_gitignore_that_git_cannot_read_protects_nothing() {
    let world = World::new();
    fs::create_dir(world.path("work/.git")).unwrap();
    let rules = Style { encoding: 2, ..Style::default() }.save("*.secrets.yaml\n");
    fs::write(world.path("work/.gitignore"), rules).unwrap();

    let run = world.run(&INSTALL);
    assert!(run.stderr.contains("Git can't read") && !world.path(SECRETS_FILE).exists(), "{run}");
}

#[test]
fn a_yml_file_is_named_as_the_cause_and_the_hint_works() {
    for file in ["work/profiles/prodmq.yaml", SECRETS_FILE] {
        let world = World::with_secrets();
        fs::rename(world.path(file), world.path(file).with_extension("yml")).unwrap();
        assert_refused(world.run(&OFFLINE), ".yml");

        let run = world.run(&INSTALL).assert_exit(65);
        run.assert_unchanged();
        let words: Vec<&str> = run.hint().split(' ').collect();
        let mut rename = std::process::Command::new(words[0]);
        assert!(
            rename.args(&words[1..]).current_dir(world.path("work")).status().unwrap().success()
        );
        world.run(&INSTALL).assert_exit(0);
    }
}

#[test]
fn a_rotation_leaves_the_other_secret_as_it_is() {
    let world = World::installed();
    world.write(SECRETS_FILE, &format!("erlangCookie: {COOKIE}\n\"password\":\n  {PASSWORD}\n"));
    world.run(&["credentials", "rotate", "prodmq", "--confirm", "prodmq"]).assert_exit(0);

    let text = fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    let secrets: serde_json::Value = serde_yaml::from_str(&text).unwrap();
    assert!(secrets["erlangCookie"] == COOKIE && !text.contains(PASSWORD), "{text}");
}
