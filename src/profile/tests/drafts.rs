//! A profile generated from answers loads successfully and reflects those answers.

use std::path::Path;

use proptest::prelude::*;
use strum::VariantArray as _;

use super::*;
use crate::profile::draft::{InitAnswers, InitField, ProfileDraft, difference};
use crate::system::secret::placeholder::source_instead_of_setting;

/// Returns a profile field's value, formatted as an answer.
fn answer_in(profile: &Profile, field: InitField) -> Option<String> {
    match field {
        InitField::Namespace => Some(profile.namespace.to_string()),
        InitField::Context => profile.context.clone(),
        InitField::Chart => Some(profile.chart_reference()),
        InitField::Repository => Some(profile.image.repository.clone()),
        InitField::Tag => Some(profile.image.tag.clone()),
        InitField::Replicas => Some(profile.replicas.to_string()),
        InitField::Protected => profile.protected.then(|| "true".to_owned()),
        InitField::ChartVersion => text_at(profile, "/chart/version"),
        InitField::Memory => {
            text_at(profile, "/resources/limits/memory").or(Some("1Gi".to_owned()))
        }
        InitField::QueueType => profile.default_queue_type().map(|it| it.as_str().to_owned()),
        InitField::GeneratedTls => profile.tls_secret().map(|_| "true".to_owned()),
        InitField::Class => profile.storage.class.clone(),
        InitField::Size => Some(profile.storage.size.to_string()),
        InitField::Username => Some(profile.credentials.username.clone()),
    }
}

fn text_at(profile: &Profile, pointer: &str) -> Option<String> {
    Some(profile.text.fields().pointer(pointer)?.as_str()?.to_owned())
}

/// Generates valid answers, including scalars that YAML parsers disagree on, such as `no`, `012`
/// and `1e3`.
fn valid(field: InitField) -> BoxedStrategy<String> {
    match field {
        InitField::Namespace => {
            "no|on|y|012|0x1f|1e3|null|[a-z0-9]([-a-z0-9]{0,20}[a-z0-9])?".boxed()
        }
        InitField::Context => "no|~|[!-~]([ -~]{0,20}[!-~])?|\u{e9}[a-z]{1,9}"
            .prop_filter("a placeholder", |name| source_instead_of_setting(name).is_none())
            .boxed(),
        InitField::Chart => "builtin|operator".boxed(),
        InitField::Repository => {
            "([a-z0-9]{1,9}(:[0-9]{4})?/)?[a-z0-9]{1,9}([._-][a-z0-9]{1,9})?".boxed()
        }
        InitField::Tag => "4\\.0|012|1e3|[A-Za-z0-9_][A-Za-z0-9_.-]{0,30}".boxed(),
        InitField::Replicas => (1_u32..=9).prop_map(|count| count.to_string()).boxed(),
        InitField::Protected | InitField::GeneratedTls => "true".boxed(),
        InitField::ChartVersion => Just(crate::chart::BUILTIN_VERSION.to_owned()).boxed(),
        InitField::Memory => "[1-9][0-9]?Gi".boxed(),
        InitField::QueueType => "classic|quorum".boxed(),
        InitField::Class => "no|012|[a-z0-9]{1,9}(\\.[a-z0-9]{1,9})?".boxed(),
        InitField::Size => "[1-9][0-9]{0,3}(Gi|Ti|G|T)".boxed(),
        InitField::Username => "no|0x1f|[a-zA-Z0-9][a-zA-Z0-9._-]{0,20}"
            .prop_filter("refused", |name| {
                name != "guest" && source_instead_of_setting(name).is_none()
            })
            .boxed(),
    }
}

fn answers(
    of: fn(InitField) -> BoxedStrategy<String>,
) -> impl Strategy<Value = Vec<(InitField, String)>> {
    let one = move |field: InitField| {
        prop::option::of(of(field)).prop_map(move |text| Some((field, text?)))
    };
    let all: Vec<_> = InitField::VARIANTS.iter().copied().map(one).collect();
    all.prop_map(|answers| answers.into_iter().flatten().collect())
}

fn drafted(answers: &[(InitField, String)]) -> InitAnswers {
    answers.iter().fold(InitAnswers::default(), |all, (field, text)| all.with(*field, text.clone()))
}

/// Uncomments every line after the header.
fn uncommented(text: &str) -> String {
    let (head, fields) = text.split_once("\n\n").unwrap();
    format!("{head}\n\n{}", fields.replace("\n# ", "\n"))
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn valid_answers_produce_an_equivalent_profile(given in answers(valid)) {
        let draft = drafted(&given);
        let ProfileDraft { profile, text, .. } = draft
            .draft(Path::new(PATH), &no_lookup)
            .map_err(|error| TestCaseError::fail(error.to_string()))?;
        for &field in InitField::VARIANTS {
            let desired = draft.get(field).or(field.default()).map(str::to_owned);
            prop_assert_eq!(answer_in(&profile, field), desired, "{}\n{}", field.path(), text);
        }
        let all = uncommented(&text);
        prop_assert!(read(&all, Path::new(PATH)).is_ok(), "{}", all);
    }

    /// An answer can't inject a field, comment or line into the file.
    #[test]
    fn all_answers_are_rejected_or_kept_exactly(
        given in answers(|_| "\\PC{0,12}|[a-z0-9:#{},'\"\n &*!-]{0,12}".boxed()),
    ) {
        let draft = drafted(&given);
        if let Ok(ProfileDraft { profile, .. }) = draft.draft(Path::new(PATH), &no_lookup) {
            for (field, text) in &given {
                let meant = answer_in(&profile, *field);
                let is_same_number =
                    *field == InitField::Replicas && text.parse().ok() == Some(profile.replicas);
                let is_kept = meant.as_ref() == Some(text) || is_same_number;
                prop_assert!(is_kept, "{}: {:?}\n{}", field.path(), meant, text);
            }
        }
    }
}

#[test]
fn invalid_answers_report_the_parser_error() {
    let refusal = |field, text| InitAnswers::refusal(field, text).unwrap_or_default();
    assert_eq!(refusal(InitField::Size, "8 GB"), "expected a size such as 8Gi, found `8 GB`");
    assert_eq!(refusal(InitField::Replicas, "many"), "expected a whole number, found `many`");
    assert_ne!(refusal(InitField::Memory, "2 GB"), "");
    assert_eq!(refusal(InitField::Username, "shop"), "");
}

#[test]
fn difference_ignores_formatting() {
    let existing = "# mine\nreplicas: 5   # many\nnamespace: rabbitmq\nformat: 1\n";
    let desired = InitAnswers::default()
        .with(InitField::Class, "fast")
        .draft(Path::new(PATH), &no_lookup)
        .unwrap()
        .text;
    let expected = "--- prodmq.yaml\n+++ these answers\n@@ -2,2 +2,3 @@\n namespace: rabbitmq\n\
                    -replicas: 5\n+storage:\n+  class: fast";
    assert_eq!(difference(Path::new("prodmq.yaml"), existing, &desired), expected);
}
