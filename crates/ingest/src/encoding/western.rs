//! Tells Windows-1252 from other code pages, by whether its reading is spelled like a Western language.
//!
//! Polish read as Windows-1252 has `Wroc³aw` and `Gdañsk`, and Czech has `Dvoøák`.

use encoding_rs::WINDOWS_1252;

/// One implausible character is tolerated for this many plausible ones.
const PLAUSIBLE_PER_EXCEPTION: usize = 10;

pub(super) fn is_western(bytes: &[u8]) -> bool {
    let is_unassigned = |byte: &u8| matches!(byte, 0 | 0x81 | 0x8d | 0x8f | 0x90 | 0x9d);
    if bytes.iter().any(is_unassigned) || bytes.split(u8::is_ascii).any(|run| 4 <= run.len()) {
        return false;
    }
    let text = WINDOWS_1252.decode_without_bom_handling(bytes).0.to_lowercase();
    let text: Vec<char> = format!("   {text}  ").chars().collect();
    let verdicts = text.windows(6).filter(|it| !it[3].is_ascii()).filter_map(is_plausible);
    let (plausible, others): (Vec<_>, Vec<_>) = verdicts.partition(|it| *it);
    others.len() * PLAUSIBLE_PER_EXCEPTION <= plausible.len()
}

/// Judges the fourth of six characters. `None` is for one that the Latin code pages agree on.
fn is_plausible(context: &[char]) -> Option<bool> {
    let &[_, _, before, own, after, next] = context else { return None };
    let is_vowel = |it| "aeiouáéíóú".contains(it);
    let (starts, ends) = (!before.is_alphabetic(), !after.is_alphabetic());
    // A word of another script has no ASCII letters.
    if starts
        && ('à'..='ÿ').contains(&own)
        && !ends
        && !after.is_ascii()
        && !next.is_ascii_alphabetic()
    {
        return Some(false);
    }
    Some(match own {
        _ if "áâäçéëíîóôöúüß’´–—…·×°µ®™\u{a0}\u{ad}".contains(own) => {
            return None;
        }
        'à' | 'å' | 'ê' => true,
        'ñ' => is_vowel(after),
        'ã' => "oe".contains(after) || (ends && "hmç".contains(before)),
        'õ' => after == 'e',
        'è' if before == 'o' => after == 'm' || (after, next) == ('t', 'e'),
        '£' if starts && !next.is_alphabetic() => true,
        'è' => !"aeoáí".contains(before) && !is_vowel(after) && after != 'k',
        'æ' => !is_vowel(before) && before.is_ascii() && !is_vowel(after),
        'ø' => !is_vowel(before) && !is_vowel(after),
        'ì' | 'ò' | 'ù' => ends && !"aeáí".contains(before),
        'û' => before == 'o' || "clrt".contains(after),
        'ï' => is_vowel(before) && !ends,
        'œ' => "ui".contains(after),
        'ð' | 'þ' | 'ý' | 'ÿ' | 'š' | 'ž' | 'ƒ' => false,
        '¿' | '¡' => starts,
        // These are letters in Central European code pages.
        _ if "£¥ª¯³¹º¼¾±¶¦¬".contains(own) => {
            ends && !context[..3].iter().all(|it| it.is_alphabetic())
        }
        // The code pages of DOS and Mac OS have their letters where this one has punctuation.
        _ if (starts || ends) && !"‚†‡ˆ".contains(own) => return None,
        _ => false,
    })
}
