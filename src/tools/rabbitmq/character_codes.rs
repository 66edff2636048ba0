//! Turns lists of character codes in a log back into text. Erlang prints a text this way if it contains a letter beyond
//! Latin-1 or a control character. Pure.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex_lite::{Captures, Regex};

use crate::tools::pattern::pattern;

/// Matches a list or a binary of numbers. It may continue on the next line of the log, after the pod's name and the
/// timestamp. A list may end with a word: `[…,32|directory]`.
static LIST: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?x)
        \[ (?<numbers> [0-9]{1,7}
            (?: ,\s*? (?: \n\[pod/[^\]]+\]\x20 (?: [0-9]{4}-[0-9-]+\x20[0-9:.+]+\x20\[[a-z]+\]\x20<[0-9.]+> )? )? [\x20\t]* [0-9]{1,7} ){5,}
        ) (?: \| (?<end>\w+) )? \]
        | << (?<bytes> [0-9]{1,3}
            (?: ,\s*? (?: \n\[pod/[^\]]+\]\x20 (?: [0-9]{4}-[0-9-]+\x20[0-9:.+]+\x20\[[a-z]+\]\x20<[0-9.]+> )? )? [\x20\t]* [0-9]{1,3} )*
        ) >>",
    )
});

/// Returns the log with readable texts. The caller must mask it afterwards, because a text may contain a secret.
pub(crate) fn as_text(log: &str) -> Cow<'_, str> {
    LIST.replace_all(log, |list: &Captures<'_>| {
        let end = list.name("end").map_or("", |end| end.as_str());
        let text = match list.name("bytes") {
            Some(bytes) => utf8(bytes.as_str()).map(|text| format!("<<{text:?}>>")),
            None => text(&list["numbers"]).map(|text| format!("{:?}", text + end)),
        };
        text.unwrap_or_else(|| list[0].to_owned())
    })
}

fn numbers(list: &str) -> impl Iterator<Item = Option<u32>> + '_ {
    list.split(',').map(|number| number.split_whitespace().next_back()?.parse().ok())
}

/// Returns the text of a list, or `None` if it does not consist mostly of letters. Sizes and identifiers are lists of
/// numbers, too.
fn text(list: &str) -> Option<String> {
    let text: String = numbers(list).map(|number| char::from_u32(number?)).collect::<Option<_>>()?;
    let plain = text.chars().all(|c| !c.is_control() || c.is_whitespace());
    let words = text.chars().filter(|c| c.is_alphabetic() || *c == ' ').count() * 2 > text.chars().count();
    let latin = text.chars().any(|c| c.is_ascii_alphabetic());
    (plain && words && latin).then_some(text)
}

/// Returns the text of a binary, such as the name of a queue or of a virtual host.
fn utf8(list: &str) -> Option<String> {
    let bytes = numbers(list).map(|number| u8::try_from(number?).ok()).collect::<Option<_>>()?;
    String::from_utf8(bytes).ok().filter(|text| !text.chars().any(char::is_control))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_character_codes_to_text() {
        assert_eq!(as_text("{error,[67,97,110,110,111,116]}"), "{error,\"Cannot\"}");
        let cookie = "{auth,[67,111,111,107,105,101,32,105,115,32,97,32|directory]}";
        assert_eq!(as_text(cookie), "{auth,\"Cookie is a directory\"}");
        assert_eq!(as_text("{resource,<<47>>,queue,<<101,48>>}"), "{resource,<<\"/\">>,queue,<<\"e0\">>}");
        let broken = "[pod/a/b] 2026-03-02 08:00:01.2+00:00 [error] <0.1.0> {error,[67,97,110,\n\
                      [pod/a/b] 2026-03-02 08:00:01.2+00:00 [error] <0.1.0>         110,111,116]}";
        assert!(as_text(broken).ends_with("<0.1.0> {error,\"Cannot\"}"), "{}", as_text(broken));
    }

    #[test]
    fn keeps_other_numbers() {
        for log in
            ["[1,2,3,4,5,6,7]", "[5672,15672,15692,4369,25672,61613]", "[100,200,300]", "<<1,2,3>>", "<<255,254>>"]
        {
            assert_eq!(as_text(log), log);
        }
    }
}
