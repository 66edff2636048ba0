//! Shell quoting for the commands that mqctl suggests.
//!
//! A word may come from a broker, an event, a bundle or a file name, and the shell must treat it as
//! a single argument.
//!
//! Scripts that run in a pod use `shell_words` instead, because a POSIX shell has no `$'…'`.

use std::borrow::Cow;
use std::path::Path;

use super::printable::is_harmless;

/// Quotes a word as a single argument on a single line. Ordinary names and flags are left as is.
pub(crate) fn quote(word: &str) -> Cow<'_, str> {
    // zsh expands `=NAME` to the path of that program.
    if !word.is_empty() && !word.starts_with('=') && word.chars().all(is_plain) {
        return Cow::Borrowed(word);
    }
    // `without_workflow_commands` would alter a literal `##[`, and with it the argument.
    if word.chars().all(is_harmless) && !word.contains("##[") {
        return Cow::Owned(format!("'{}'", word.replace('\'', r"'\''")));
    }

    // Plain quotes would leave a literal newline in the output. Single quotes are octal-escaped
    // too, because a shell without `$'…'` would treat `\'` as the closing quote.
    let mut quoted = String::from("$'");
    for byte in word.bytes() {
        match char::from(byte) {
            c if is_plain(c) => quoted.push(c),
            _ => quoted.push_str(&format!("\\{byte:03o}")),
        }
    }
    Cow::Owned(quoted + "'")
}

/// Reveals how a word from [`quote`] starts once the shell has parsed it.
pub(super) fn without_opening_quote(word: &str) -> &str {
    word.strip_prefix("$'").or_else(|| word.strip_prefix('\'')).unwrap_or(word)
}

fn is_plain(character: char) -> bool {
    character.is_ascii_alphanumeric() || "_-+=@%:,./".contains(character)
}

pub(crate) fn join<S: AsRef<str>>(words: impl IntoIterator<Item = S>) -> String {
    words.into_iter().map(|word| quote(word.as_ref()).into_owned()).collect::<Vec<_>>().join(" ")
}

/// Splits a command at the spaces between shell words, leaving the quotes in place. A trailing
/// comment stays attached to the last word.
pub(crate) fn split(command: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut start = 0;
    let mut open_quote = None;

    // `$'…'` needs no special case, because `quote` never puts a quote character inside it.
    let mut characters = command.char_indices();
    while let Some((position, character)) = characters.next() {
        match (open_quote, character) {
            (None | Some('"'), '\\') => {
                characters.next();
            }
            (None, '\'' | '"') => open_quote = Some(character),
            (Some(open), _) if open == character => open_quote = None,
            (None, ' ') if command[position..].trim_start().starts_with('#') => break,
            (None, ' ') => {
                words.push(&command[start..position]);
                start = position + 1;
            }
            _ => {}
        }
    }

    words.push(&command[start..]);
    words
}

/// Quotes a path, and makes sure it can't be mistaken for a flag.
pub(crate) fn path(path: &Path) -> String {
    let text = path.to_string_lossy();
    let prefix = if text.starts_with('-') { "./" } else { "" };
    quote(&format!("{prefix}{text}")).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_each_word_one_argument_on_one_line() {
        assert_eq!(
            join(["--for=delete", "pod/q-0", "", "a;b", "it's"]),
            r"--for=delete pod/q-0 '' 'a;b' 'it'\''s'"
        );
        assert_eq!(quote("a\n'b"), r"$'a\012\047b'");
        assert_eq!(quote("mqctl status"), "'mqctl status'");
        assert_eq!(path(Path::new("-rf")), "./-rf");
        assert_eq!(quote("##[a"), r"$'\043\043\133a'");
    }

    #[test]
    fn splits_only_between_shell_words() {
        let words = ["echo", r"'it'\''s a'", r"'b \'", r#""c \" d""#, "' # '", "e  # f g"];
        assert_eq!(split(&words.join(" ")), words);
    }
}
