//! Text search. A `tsvector` and a `tsquery` are passed as their canonical text.

use std::rc::Rc;

use alluvium_text_search::{
    Configuration, Connective, DEFAULT_CONFIGURATION, DEFAULT_WEIGHTS, Error as TextError, Query,
    Ranking, Vector,
};

use crate::call::Call;
use crate::error::{Result, invalid_parameter, with_state};
use crate::library::Scalars;
use crate::library::json::tokens;
use crate::value::Value;

pub(super) const FUNCTIONS: Scalars = &[
    // The casts.
    ("tsvectorin(text) text", |call| shown(call[0].text().parse::<Vector>()?)),
    ("tsqueryin(text) text", |call| shown(query(call, 0)?)),
    ("regconfigin(text) text", |call| Ok(Configuration::named(call[0].text())?.name().into())),
    ("to_tsvector(text) text", to_vector),
    ("to_tsvector(text, text) text", to_vector),
    ("to_tsvector(json) text", of_json_strings),
    ("to_tsvector(jsonb) text", of_json_strings),
    ("to_tsvector(text, json) text", of_json_strings),
    ("to_tsvector(text, jsonb) text", of_json_strings),
    ("json_to_tsvector(json, jsonb) text", of_json_parts),
    ("json_to_tsvector(text, json, jsonb) text", of_json_parts),
    ("jsonb_to_tsvector(jsonb, jsonb) text", of_json_parts),
    ("jsonb_to_tsvector(text, jsonb, jsonb) text", of_json_parts),
    ("to_tsquery(text) text", |call| to_query(call, Query::of)),
    ("to_tsquery(text, text) text", |call| to_query(call, Query::of)),
    ("plainto_tsquery(text) text", |call| to_query(call, Query::of_words)),
    ("plainto_tsquery(text, text) text", |call| to_query(call, Query::of_words)),
    ("phraseto_tsquery(text) text", |call| to_query(call, Query::of_phrase)),
    ("phraseto_tsquery(text, text) text", |call| to_query(call, Query::of_phrase)),
    ("websearch_to_tsquery(text) text", |call| to_query(call, Query::of_web_search)),
    ("websearch_to_tsquery(text, text) text", |call| to_query(call, Query::of_web_search)),
    ("setweight(text, text) text", |call| shown(vector(&call[0])?.with_weight(call[1].text())?)),
    ("strip(text) text", |call| shown(vector(&call[0])?.stripped())),
    ("numnode(text) int", |call| Ok(query(call, 0)?.size().into())),
    ("tsvector_to_array(text) text[]", |call| {
        Ok(Value::Array(vector(&call[0])?.lexemes().map(Value::from).collect()))
    }),
    ("ts_rank(text, text, int = 0) real", |call| rank(call, Ranking::by_frequency)),
    ("ts_rank(float8[], text, text, int = 0) real", |call| rank(call, Ranking::by_frequency)),
    ("ts_rank_cd(text, text, int = 0) real", |call| rank(call, Ranking::by_cover_density)),
    ("ts_rank_cd(float8[], text, text, int = 0) real", |call| {
        rank(call, Ranking::by_cover_density)
    }),
    // `@@`.
    ("ts_match_vq(text, text) boolean", |call| {
        Ok(query(call, 1)?.matches(&vector(&call[0])?).into())
    }),
    ("ts_match_tq(text, text) boolean", |call| match_document(call, &*query(call, 1)?)),
    ("ts_match_tt(text, text) boolean", match_texts),
    // `length` and `||` of vectors; `&&`, `||`, `<->` and `!!` of queries.
    ("tsvector_length(text) int", |call| Ok(vector(&call[0])?.lexemes().count().into())),
    ("tsvector_concat(text, text) text", |call| {
        shown(vector(&call[0])?.followed_by(vector(&call[1])?))
    }),
    ("tsquery_and(text, text) text", |call| joined(call, Connective::And)),
    ("tsquery_or(text, text) text", |call| joined(call, Connective::Or)),
    ("tsquery_phrase(text, text, int = 1) text", |call| {
        joined(call, Connective::followed_by(call[2].integer())?)
    }),
    ("tsquery_not(text) text", |call| shown(call[0].text().parse::<Query>()?.negated())),
];

fn shown<'a>(value: impl ToString) -> Result<Value<'a>> {
    Ok(value.to_string().into())
}

fn vector(value: &Value<'_>) -> Result<Vector> {
    let mismatch =
        || with_state("42804", "the text is not a tsvector; convert it with to_tsvector");
    Vector::parse(value.text(), true).ok().ok_or_else(mismatch)
}

fn query(call: &Call<'_>, nth: usize) -> Result<Rc<Query>> {
    call.cached([call[nth].text(), ""], || Ok(call[nth].text().parse()?))
}

/// Recognizes a `tsvector` with positions that has become text, as in an array.
fn as_vector(value: &Value<'_>) -> Option<Vector> {
    Vector::parse(value.text(), true).ok().filter(|_| value.text().contains("':"))
}

/// Matches the first operand of `@@`, which is text. Quoted words can also be a `tsvector` without
/// positions, and are refused if that would have another result.
fn match_document<'a>(call: &Call<'_>, wanted: &Query) -> Result<Value<'a>> {
    if let Some(vector) = as_vector(&call[0]) {
        return Ok(wanted.matches(&vector).into());
    }
    let text = call[0].text();
    let is_match = wanted.matches(&Vector::of(text, Configuration::named(DEFAULT_CONFIGURATION)?));
    if text.starts_with('\'')
        && let Ok(vector) = Vector::parse(text, true)
        && query(call, 1).is_ok_and(|it| it.matches(&vector) != is_match)
    {
        let message = "the operand of @@ can be text or a tsvector; cast it, or use to_tsvector";
        return Err(with_state("42725", message));
    }
    Ok(is_match.into())
}

fn match_texts<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let text = call[1].text();
    let is_query =
        as_vector(&call[0]).is_some() || query(call, 1).is_ok_and(|it| it.to_string() == text);
    let query = match is_query {
        true => query(call, 1)?,
        false => Query::of_words(text, Configuration::named(DEFAULT_CONFIGURATION)?)?.into(),
    };
    match_document(call, &query)
}

fn configuration(call: &Call<'_>) -> Result<&'static Configuration> {
    Ok(Configuration::named(if call.len() == 2 { call[0].text() } else { DEFAULT_CONFIGURATION })?)
}

fn to_vector<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    shown(Vector::of(call[call.len() - 1].text(), configuration(call)?))
}

fn of_json_strings<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    of_json(call[call.len() - 1].text(), &["string"], configuration(call)?)
}

/// The last argument names the parts of the document to use.
fn of_json_parts<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    const PARTS: [&str; 5] = ["all", "boolean", "key", "numeric", "string"];
    let (named, [document, filter]) = call.split_last_chunk().expect("the signatures have both");
    let flags = filter.text().strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    let flags = tokens(flags.unwrap_or(filter.text())).filter(|it| *it != ",");
    let part = |flag: &str| {
        let own = PARTS.into_iter().find(|it| flag.eq_ignore_ascii_case(&format!("\"{it}\"")));
        own.ok_or_else(|| {
            invalid_parameter(format!("the filter takes the strings {}", PARTS.join(", ")))
        })
    };
    let configuration =
        Configuration::named(named.first().map_or(DEFAULT_CONFIGURATION, Value::text))?;
    of_json(document.text(), &flags.map(part).collect::<Result<Vec<_>>>()?, configuration)
}

fn of_json<'a>(document: &str, parts: &[&str], configuration: &Configuration) -> Result<Value<'a>> {
    let (mut texts, mut rest) = (Vec::new(), tokens(document).peekable());
    while let Some(token) = rest.next() {
        let part = match token.as_bytes()[0] {
            b'"' if rest.peek() == Some(&":") => "key",
            b'"' => "string",
            b't' | b'f' => "boolean",
            b'-' | b'0'..=b'9' => "numeric",
            _ => continue,
        };
        if parts.contains(&part) || parts.contains(&"all") {
            texts.push(serde_json::from_str(token).unwrap_or_else(|_| token.to_owned()));
        }
    }
    shown(Vector::of_parts(texts, configuration))
}

type Scorer = fn(&Ranking, &Vector, &Query) -> std::result::Result<f64, TextError>;
type Parser = fn(&str, &Configuration) -> std::result::Result<Query, TextError>;

fn to_query<'a>(call: &Call<'a>, parse: Parser) -> Result<Value<'a>> {
    shown(parse(call[call.len() - 1].text(), configuration(call)?)?)
}

fn joined<'a>(call: &Call<'a>, connective: Connective) -> Result<Value<'a>> {
    shown(call[0].text().parse::<Query>()?.joined(connective, call[1].text().parse()?))
}

fn rank<'a>(call: &Call<'a>, score: Scorer) -> Result<Value<'a>> {
    let (first, mut weights) = (call.len() - 3, DEFAULT_WEIGHTS);
    for (nth, weight) in weights.iter_mut().enumerate().filter(|_| first == 1) {
        let given = call[0].elements().get(nth).and_then(Value::non_null).map(Value::double);
        match given.filter(|it| *it <= 1.0) {
            Some(..0.0) => {}
            Some(given) => *weight = given,
            None => return Err(invalid_parameter("the weights must be four numbers of at most 1")),
        }
    }
    let ranking = Ranking { weights, normalization: call[first + 2].integer() };
    Ok(Value::Double(score(&ranking, &vector(&call[first])?, &*query(call, first + 1)?)?))
}
