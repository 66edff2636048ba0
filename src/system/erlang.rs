//! Reads Erlang terms from files such as `advanced.config`.

/// Strips comments, preserving line numbers.
pub(crate) fn without_comments(text: &str) -> String {
    let mut code = String::new();
    let mut open_quote = None;
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match (open_quote, character) {
            (None, '%') => code.extend(characters.find(|&next| next == '\n')),
            // The next character is literal, as in `$%` and `"\""`, so it can't start a comment or
            // end a string.
            (None, '$') | (Some(_), '\\') => {
                code.push(character);
                code.extend(characters.next());
            }
            (None, '"' | '\'') => {
                open_quote = Some(character);
                code.push(character);
            }
            _ => {
                open_quote.take_if(|quote| *quote == character);
                code.push(character);
            }
        }
    }
    code
}

/// Returns the key, the first word of the value, and the key's byte offset for each `{KEY, VALUE`
/// tuple.
pub(crate) fn terms(text: &str) -> impl Iterator<Item = (&str, &str, usize)> {
    text.match_indices('{').filter_map(move |(brace, _)| {
        let inside = text[brace + 1..].trim_start().trim_start_matches('\'');
        let key = first_word(inside);
        if key.is_empty() {
            return None;
        }

        let value = inside[key.len()..].trim_start_matches('\'').trim_start().strip_prefix(',')?;
        let value = value.trim_start_matches(|c: char| c.is_whitespace() || "<\"'".contains(c));
        Some((key, first_word(value), text.len() - inside.len()))
    })
}

fn first_word(text: &str) -> &str {
    let is_in_word = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | '@');
    text.split(|c| !is_in_word(c)).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_comments_but_no_percent_signs_in_strings() {
        for (text, expected) in [
            ("{a, % why\n b}. % end", "{a, \n b}. "),
            ("{a, \"100%\"}. %% end", "{a, \"100%\"}. "),
            ("{a, \"\\\"%\"}", "{a, \"\\\"%\"}"),
            ("[$%, $\", b] % \"\n'%'", "[$%, $\", b] \n'%'"),
            ("% don't\n{a, b}", "\n{a, b}"),
        ] {
            assert_eq!(without_comments(text), expected);
        }
    }
}
