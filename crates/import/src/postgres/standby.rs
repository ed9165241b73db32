//! The check that a connection cannot be one of PostgreSQL's synchronous standbys.
//!
//! The source would wait for it at each commit, and take it for a second copy of all its data.

use super::connection::Connection;
use crate::Error;

/// Refuses a server whose `synchronous_standby_names` matches the connection.
pub(super) async fn check_unlisted(connection: &mut Connection) -> Result<(), Error> {
    let query =
        "SELECT current_setting('synchronous_standby_names'), current_setting('application_name')";
    let row = connection.query(query).await?.rows.pop().unwrap_or_default();
    let [Some(setting), Some(name)] = row.as_slice() else {
        return Err(Error::connection("the server did not report its settings"));
    };
    match is_listed(setting, name) {
        false => Ok(()),
        true => Err(Error::cannot_follow(format!(
            "synchronous_standby_names = '{setting}' would make the connector ({name}) a \
             synchronous standby; list only the real standbys, by name"
        ))),
    }
}

/// Returns whether a valid setting has a name or `*`, in any case and with or without quotes.
fn is_listed(setting: &str, name: &str) -> bool {
    let mut is_quoted = false;
    let is_separator = |character: char| {
        is_quoted ^= character == '"';
        !is_quoted && (character.is_ascii_whitespace() || "\x0b,()".contains(character))
    };
    let mut words = setting
        .split(is_separator)
        .map(|word| word.strip_prefix('"').and_then(|word| word.strip_suffix('"')).unwrap_or(word));
    words.any(|word| word == "*" || word.eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_found_in_every_form_of_the_setting() {
        for (setting, expected) in [
            ("", false),
            ("*", true),
            ("\"*\"", true),
            ("s1,Alluvium", true),
            ("2(s1,*)", true),
            ("ANY 1 (s1,\t\"ALLUVIUM\")", true),
            ("first 2 (\"a\"\"b\", alluvium)", true),
            ("FIRST 1 (s1, alluvium_2)", false),
            ("\"s1, alluvium, *\", \"a*\"", false),
            ("\"\"\"alluvium\"\"\"", false),
        ] {
            assert_eq!(is_listed(setting, "alluvium"), expected, "{setting}");
        }
    }
}
