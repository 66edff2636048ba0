//! Quotes the words of commands that mqctl prints for the user to paste.
//!
//! A word may come from a broker, an event, a bundle or a file name. The shell must take it as one
//! argument.

use std::borrow::Cow;
use std::path::Path;

use super::printable::is_harmless;

/// Returns the word as one argument on one line. Usual names and flags stay as they are.
pub(crate) fn quote(word: &str) -> Cow<'_, str> {
    // zsh replaces `=NAME` with the path of a program.
    if !word.is_empty() && !word.starts_with('=') && word.chars().all(is_plain) {
        return Cow::Borrowed(word);
    }
    if word.chars().all(is_harmless) {
        return Cow::Owned(format!("'{}'", word.replace('\'', r"'\''")));
    }

    // Ordinary quotes would keep a line break. A quote is escaped by its code too: a shell without
    // `$'…'` would take `\'` for the end of the word.
    let mut quoted = String::from("$'");
    for byte in word.bytes() {
        match char::from(byte) {
            c if is_plain(c) => quoted.push(c),
            _ => quoted.push_str(&format!("\\{byte:03o}")),
        }
    }
    Cow::Owned(quoted + "'")
}

/// Shows how a word from [`quote`] begins once the shell has read it.
pub(super) fn without_opening_quote(word: &str) -> &str {
    word.strip_prefix("$'").or_else(|| word.strip_prefix('\'')).unwrap_or(word)
}

fn is_plain(character: char) -> bool {
    character.is_ascii_alphanumeric() || "_-+=@%:,./".contains(character)
}

pub(crate) fn join<S: AsRef<str>>(words: impl IntoIterator<Item = S>) -> String {
    words.into_iter().map(|word| quote(word.as_ref()).into_owned()).collect::<Vec<_>>().join(" ")
}

/// Quotes a path, and keeps a program from taking it for a flag.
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
    }
}
