//! The names of result columns that call the library and have no alias. Released names stay.

use datafusion::logical_expr::Expr;

/// Template patterns with their form in strftime. A longer one precedes its beginnings.
const STRFTIME: &str = "FM= HH24=%H HH12=%I HH=%I MI=%M SS=%S MS=%3f US=%6f AM=%p PM=%p YYYY=%Y \
    YY=%y IYYY=%G IW=%V ID=%u MONTH=%B MON=%b MM=%m DAY=%A DY=%a DDD=%j DD=%d TZH:TZM=%:z";

/// The fields that a name adds, unless the format has one of the letters; then their values.
const DEFAULTS: [(&str, &str, u8); 4] =
    [("mbBjV", "m", 1), ("dju", "d", 1), ("HI", "H", 0), ("M", "M", 0)];

pub(super) fn of_call(function: &str, args: &[Expr]) -> String {
    let names = Vec::from_iter(args.iter().map(|arg| arg.schema_name().to_string()));
    format!("{function}({})", names.join(","))
}

/// A call of `to_date` or `to_timestamp` with a constant template is named as one with strftime.
pub(super) fn with_template(function: &str, args: &[Expr]) -> Option<String> {
    let [text, template] = args else { return None };
    let template = template.as_literal()?.try_as_str()??;
    let defaults = match function {
        _ if template.is_empty() || template.contains('%') => return None,
        "to_char" => return Some(of_call("to_char_template", args)),
        "to_date" => &DEFAULTS[..2],
        "to_timestamp" => &DEFAULTS[..],
        _ => return None,
    };
    let (mut text, mut format) = (text.schema_name().to_string(), strftime(template));
    for (letters, field, value) in defaults {
        if !letters.chars().any(|letter| format.contains(&format!("%{letter}"))) {
            (text, format) =
                (format!("{text} || Utf8(\" {value}\")"), format!("{format} %{field}"));
        }
    }
    Some(format!("{function}({text},Utf8(\"{format}\"))"))
}

fn strftime(template: &str) -> String {
    let mut out = String::new();
    for (nth, mut rest) in template.split('"').enumerate() {
        while let Some(first) = rest.chars().next() {
            let mut patterns = STRFTIME.split(' ').filter_map(|it| it.split_once('='));
            let starts =
                |name: &str| rest.get(..name.len()).is_some_and(|it| it.eq_ignore_ascii_case(name));
            let found = patterns.find(|(name, _)| nth % 2 == 0 && starts(name));
            let (written, after) = rest.split_at(found.map_or(first.len_utf8(), |it| it.0.len()));
            out.push_str(found.map_or(written, |it| it.1));
            rest = after;
        }
    }
    out
}
