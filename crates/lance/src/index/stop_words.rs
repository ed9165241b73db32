//! The stop words of `fts` indexes.
//!
//! They decide what a stored segment contains, so they never change. Lance's own lists do. These
//! are the lists of Lance 11, written as their differences from those of NLTK.

use std::collections::BTreeSet;

/// Returns the sorted stop words of a language; `None` if it is unknown.
pub(super) fn of(language: &str) -> Option<Vec<String>> {
    let (code, added, removed) = match language {
        "arabic" => ("ar", "", ""),
        "danish" => ("da", "", ""),
        "dutch" => ("nl", "", ""),
        "english" => ("en", "", ""),
        "finnish" => ("fi", "tuota tällä", "tallä tuotä"),
        "french" => (
            "fr",
            "ceci cela celà cet cette ici leurs quel quelle quelles quels sans soi",
            "as aura auras avions ayante ayantes ayants est fût sommes son étante étantes étants été étés",
        ),
        "german" => ("de", "unse unsem unsen unses", "dass unsere unserem unseren unseres"),
        "greek" => ("el", "", ""),
        "hungarian" => {
            ("hu", "első elő először előtt ő ők őket", "elsõ elõ elõször elõtt õ õk õket")
        }
        "italian" => ("it", "", ""),
        "norwegian" => ("no", "", ""),
        "portuguese" => ("pt", "", "estar haver ser é"),
        "romanian" => ("ro", "", ""),
        "russian" => ("ru", "говорил жизнь кажется сегодня сказал сказала сказать человек", ""),
        "spanish" => {
            ("es", "sido siendo", "sentid sentida sentidas sentido sentidos siente sintiendo")
        }
        "swedish" => ("sv", "sitt", "sitta"),
        "tamil" => ("ta", "", ""),
        "turkish" => ("tr", "", ""),
        _ => return None,
    };
    let listed = stop_words::get(code).iter().copied();
    let kept = listed.filter(|word| !removed.split(' ').any(|it| it == *word));
    let words = BTreeSet::from_iter(kept.chain(added.split_whitespace()));
    Some(words.into_iter().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::of;
    use crate::index::analyzer::Analyzer;

    #[test]
    fn the_lists_are_those_of_the_releases() {
        let languages = "arabic danish dutch english finnish french german greek hungarian \
            italian norwegian portuguese romanian russian spanish swedish tamil \
            turkish";
        let words: Vec<String> = languages.split(' ').flat_map(|it| of(it).unwrap()).collect();
        let text = words.join(" ") + " ";
        let hash = text.bytes().fold(0_u64, |sum, it| sum.wrapping_mul(31).wrapping_add(it.into()));
        // Computed from the sources of Lance 11.
        assert_eq!((words.len(), hash), (3940, 14_085_658_187_207_156_427));
    }

    #[test]
    fn an_analyzer_does_not_use_the_lists_of_lance() {
        let normalized = |language, text| Analyzer::new(language).unwrap().normalize(text);
        assert_eq!(normalized("english", "John's not").trim(), "john");
        assert_eq!(normalized("german", "nicht dass").trim(), "dass");
    }
}
