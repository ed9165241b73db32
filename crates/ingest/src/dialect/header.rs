//! Tells titles, headers and rows of units from data, by comparing a row with those below it.

use crate::spelling::Shape;

const UNITS: &str = "s ms sec min h d mm cm m km ft g mg kg t lb l ml pa hpa kpa bar psi v mv ma w \
                     kw kwh hz ppm pcs usd eur gbp chf years days";
/// The most rows of units or names that are recognized below a header.
const FURTHER_HEADERS_MAX: usize = 4;

/// A record of the sample. One that cannot be parsed has a single field.
pub(super) struct Row {
    pub(super) line: u64,
    pub(super) fields: Vec<String>,
}

/// How strong the evidence is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Certain,
    Possible,
}

impl Row {
    pub(super) fn filled(&self) -> usize {
        self.fields.iter().filter(|field| !field.trim().is_empty()).count()
    }

    fn indent(&self) -> usize {
        self.fields.iter().take_while(|field| field.trim().is_empty()).count()
    }

    /// A title has capitals or several words.
    fn is_column_name(&self) -> bool {
        self.filled() == 1 && self.fields.concat().chars().all(|it| it.is_lowercase() || it == '_')
    }

    fn is_comment(&self) -> bool {
        self.fields[0].starts_with('#')
    }

    fn shape(&self, column: usize) -> Shape {
        self.fields.get(column).map_or(Shape::Empty, |field| Shape::of(field))
    }

    /// Dates count as numbers.
    fn has_number(&self) -> bool {
        self.fields.iter().any(|field| Shape::of(field).is_typed())
    }

    /// Returns the first year of a field such as `2024` or `2024/25`.
    fn year(&self, column: usize) -> Option<i32> {
        let (year, rest) = self.fields.get(column)?.trim().split_at_checked(4)?;
        let year = year.parse().ok().filter(|it| (1800..=2100).contains(it))?;
        let is_next = |it: &str| it.parse() == Ok(year + 1) || it.parse() == Ok((year + 1) % 100);
        (rest.is_empty() || rest.strip_prefix(['/', '-', '–']).is_some_and(is_next)).then_some(year)
    }

    /// Returns whether its numbers are evenly spaced years, above values that are mostly not years.
    fn names_years(&self, body: &[Row]) -> bool {
        let typed = Vec::from_iter((0..self.fields.len()).filter(|at| self.shape(*at).is_typed()));
        let years = |row: &Row| typed.iter().map(|at| row.year(*at)).collect::<Option<Vec<_>>>();
        let own @ [first, second, ..] = &years(self).unwrap_or_default()[..] else {
            return false;
        };
        [1, 5, 10].contains(&first.abs_diff(*second))
            && own.array_windows().all(|[one, next]| next - one == second - first)
            && 2 * body.iter().filter(|row| years(row).is_some()).count() < body.len()
    }

    /// Returns the columns in which it has text, and `body` only numbers or dates.
    fn labels(&self, body: &[Row]) -> impl Iterator<Item = usize> {
        (0..self.fields.len())
            .filter(|at| self.shape(*at) == Shape::Text && shape_of(body, *at).is_typed())
    }
}

/// Returns the shape that all values of a column have, or else text.
fn shape_of(rows: &[Row], column: usize) -> Shape {
    let mut shapes = rows.iter().map(|row| row.shape(column)).filter(|it| *it != Shape::Empty);
    let first = shapes.next().unwrap_or(Shape::Empty);
    if shapes.all(|other| other == first) { first } else { Shape::Text }
}

/// Returns the number of fields of each row that has a value.
pub(super) fn widths(rows: &[Row]) -> Vec<usize> {
    rows.iter().filter(|row| 0 < row.filled()).map(|row| row.fields.len()).collect()
}

/// Returns the header, if the rows above it look like titles. The first row has a value.
pub(super) fn below_titles(rows: &[Row]) -> Option<(usize, Verdict)> {
    let all = widths(rows);
    let count = |widths: &[usize], width| widths.iter().filter(|other| **other == width).count();
    let width = all.iter().copied().filter(|it| 1 < *it).max_by_key(|it| count(&all, *it))?;
    let is_padded = rows[0].fields.len() == width;
    if is_padded && 1 < rows[0].filled() {
        return below_wide_titles(rows).map(|at| (at, Verdict::Possible));
    }
    let most = rows.iter().map(Row::filled).max()?;
    let is_full = |row: &Row| row.fields.len() == width && most < 2 * row.filled();
    let at = rows.iter().position(|row| is_full(row) && 1 < row.filled())?;
    let (titles, [header, body @ ..]) = rows.split_at(at) else { return None };
    let is_apart = titles.last()?.filled() == 0;
    let is_title = |row: &Row| match row.filled() {
        0 => true,
        // Not the header `,name` above an index column.
        1 => row.indent() <= header.indent(),
        filled if is_apart => filled < header.filled() || row.fields.len() != width,
        filled => 2 * filled <= header.filled() || row.is_comment(),
    };
    let (above, below) = (widths(titles).len(), widths(body));
    let is_table = is_padded || below.len() < 2 * count(&below, width);
    let has_years = header.names_years(body);
    if !titles.iter().all(is_title) || !is_table || (header.has_number() && !is_apart && !has_years)
    {
        return None;
    }
    let has_names = has_years
        || (0..width).any(|at| {
            let numbers = body.iter().filter(|row| row.shape(at).is_typed()).count();
            let texts = body.iter().filter(|row| row.shape(at) == Shape::Text).count();
            header.shape(at) == Shape::Text && texts < numbers
        });
    let are_comments = titles.iter().all(|row| row.filled() == 0 || row.is_comment());
    match has_names || (are_comments && !is_padded) || (is_apart && above == 1) {
        true if !is_apart && titles.iter().any(Row::is_column_name) => {
            Some((at, Verdict::Possible))
        }
        true if !has_data(titles, header) => Some((at, Verdict::Certain)),
        _ => (is_apart || (is_padded && 3 <= width)).then_some((at, Verdict::Possible)),
    }
}

/// Returns a row that follows a blank one and has names above numbers, if the rows above it are as
/// wide as a table.
fn below_wide_titles(rows: &[Row]) -> Option<usize> {
    (1..rows.len()).find(|at| {
        let (titles, [header, body @ ..]) = rows.split_at(*at) else { return false };
        titles[at - 1].filled() == 0
            && body.first().is_some_and(|row| 0 < row.filled())
            && 1 < widths(titles).len()
            && 1 < header.filled()
            && header.fields != titles[0].fields
            && !header.has_number()
            && header.labels(body).next().is_some()
    })
}

/// Returns whether the rows above a header look like rows of its table, or like another table.
fn has_data(above: &[Row], header: &Row) -> bool {
    let is_record = |row: &Row| {
        (row.fields.len(), row.filled()) == (header.fields.len(), header.filled())
            && row.has_number()
            && !row.is_comment()
    };
    let is_table = |rows: &[Row]| 3 <= rows.len() && rows[0].labels(&rows[1..]).next().is_some();
    above.last().is_some_and(is_record)
        || above.split(|row| row.filled() == 0 || row.is_comment()).any(is_table)
}

/// Returns whether only titles are above a header that is known by its names.
pub(super) fn has_only_titles(above: &[Row], header: &Row) -> bool {
    let may_be_record = |row: &Row| {
        row.fields.len() == header.fields.len()
            && header.filled() < 2 * row.filled()
            && !row.is_comment()
    };
    !has_data(above, header) && !above.iter().any(may_be_record)
}

/// Returns whether the first row of a table is data: it has numbers and dates where the others do.
pub(super) fn is_data(row: &Row, body: &[Row]) -> Option<Verdict> {
    let typed: Vec<_> = (0..row.fields.len()).filter(|at| row.shape(*at).is_typed()).collect();
    let number = |row: &Row, at: usize| row.fields.get(at)?.trim().parse::<usize>().ok();
    let is_year = |row: &Row, at| number(row, at).is_some_and(|it| (1900..=2100).contains(&it));
    // A pivot table has years or dates as the names of its columns.
    let is_name = |at: &usize| match row.shape(*at) {
        Shape::Date => shape_of(body, *at) == Shape::Number,
        Shape::Number | Shape::Empty | Shape::Text => {
            let most = |range: std::ops::RangeInclusive<usize>, at: &usize| {
                body.len()
                    < 2 * body
                        .iter()
                        .filter(|row| number(row, *at).is_some_and(|it| range.contains(&it)))
                        .count()
            };
            // A single one may as well be a value like those below it.
            let is_value = if typed.len() == 1 {
                most(200..=20_000, at)
            } else {
                typed.iter().all(|at| most(1900..=2100, at))
            };
            is_year(row, *at) && !is_value
        }
    };
    // pandas numbers its columns from zero, and leaves the name of the index empty.
    let is_counted =
        (row.indent()..row.fields.len()).zip(0..).all(|(at, n)| number(row, at) == Some(n));
    let lacks_value = (row.indent()..row.fields.len())
        .any(|at| row.shape(at) == Shape::Empty && shape_of(body, at).is_typed());
    if typed.is_empty() && lacks_value && row.labels(body).next().is_none() {
        return Some(Verdict::Possible);
    }
    let is_pivot = typed.iter().all(is_name);
    if (is_pivot && typed != [0])
        || row.labels(body).next().is_some()
        || (is_counted && 0 < row.indent())
    {
        return None;
    }
    let is_alike =
        typed.iter().all(|at| [Shape::Empty, row.shape(*at)].contains(&shape_of(body, *at)));
    let is_record = typed[0] == 0 || typed.iter().any(|at| shape_of(body, *at) == Shape::Date);
    // Columns can be named after wavelengths, hours or ages.
    let names: Option<Vec<_>> = (0..row.fields.len()).map(|at| number(row, at)).collect();
    let is_scale = names.is_some_and(|it| 1 < it.len() && it.is_sorted_by(|a, b| a < b));
    match is_alike && is_record && !is_counted && !is_pivot && !is_scale {
        true => Some(Verdict::Certain),
        false => (!row.names_years(body)).then_some(Verdict::Possible),
    }
}

/// Returns whether the row below `names` has units or more names.
pub(super) fn is_second_header(
    names: &Row,
    row: &Row,
    body: &[Row],
    is_declared: impl Fn(&str) -> bool,
) -> bool {
    if row.fields.len() != names.fields.len() {
        return false;
    }
    if row.has_number() {
        // Years below a merged cell, such as `,2024,2025` below `Region,Sales,`.
        let is_merged = (1..row.fields.len())
            .any(|at| names.shape(at) == Shape::Empty && row.shape(at).is_typed());
        return is_merged && 0 < row.indent() && !body.is_empty() && is_data(row, body).is_none();
    }
    let labels: Vec<_> = row.labels(body).filter(|at| !is_declared(&names.fields[*at])).collect();
    let [only] = labels[..] else { return !labels.is_empty() };
    let text = row.fields[only].trim().to_lowercase();
    let is_unit = text.contains(['(', '[', '%', '°', '/', '$', '€', '£'])
        || (UNITS.split(' ').any(|unit| unit == text)
            && !["S", "M", "L"].contains(&row.fields[only].trim()));
    let has_gaps = row.filled() == 1 || names.filled() < row.filled();
    let is_only_word = 5 <= body.len() && text.chars().all(|it| it.is_alphabetic() || it == ' ');
    is_unit || (1 < row.fields.len() && (has_gaps || is_only_word))
}

/// Returns the number of rows of units or names at the start of `rows`, if there are several.
/// Data loggers write such headers.
pub(super) fn further_headers(
    names: &Row,
    rows: &[Row],
    is_declared: impl Fn(&str) -> bool,
) -> Option<usize> {
    let end = rows.iter().take(FURTHER_HEADERS_MAX + 1).position(Row::has_number)?;
    let (above, body) = rows.split_at(end);
    let is_inferred = |at: &usize| names.fields.get(*at).is_some_and(|name| !is_declared(name));
    let labels = |row: &Row| row.labels(body).filter(is_inferred).count();
    let count = 1 + above.iter().rposition(|row| 0 < labels(row))?;
    let is_header = |row: &Row| 1 < labels(row) || is_second_header(names, row, body, &is_declared);
    (1 < count && 0 < labels(&above[0]) && above.iter().any(is_header)).then_some(count)
}
