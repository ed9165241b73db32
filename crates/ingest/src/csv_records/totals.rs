//! Recognizes rows of totals, which would count every value twice.
//!
//! A label alone is weak evidence, since Total is also a company. It decides only at the end of a
//! file whose earlier rows are no longer there to be summed.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::LazyLock;

use super::block::{Block, Row};
use crate::DecimalMark;
use crate::spelling::{Shape, plain_number};

const LABELS: &str = "total totals subtotal sum summe gesamt gesamtsumme gesamtergebnis insgesamt \
                      zwischensumme totale totaal totalt totaux totales somme suma summa razem \
                      celkem toplam итого всего 合計 合计 总计 합계";
/// A row of totals is among this many last rows. Notes may follow it.
const LAST_ROWS: usize = 5;

/// Which part of its file a block is.
#[derive(Clone, Copy)]
pub(super) struct Part {
    pub(super) is_first: bool,
    pub(super) is_last: bool,
}

/// Returns the lines of the rows of totals.
pub(super) fn find(block: &Block, Part { is_first, is_last }: Part) -> Vec<u64> {
    if !is_first && !is_last {
        return Vec::new();
    }
    let (mut lines, mut data, mut group) = (Vec::new(), Vec::new(), 0);
    for (row, below) in block.rows.iter().zip((0..block.rows.len()).rev()) {
        let is_at_end = is_last && below < LAST_ROWS;
        let label = label_of(block, row);
        // The weaker the label, the less a sum may be a coincidence.
        let least = label.map_or((2, 10.0), |(_, is_whole)| (if is_whole { 1 } else { 2 }, 0.0));
        let count = |rows: &[Row], wanted| {
            (0..row.width)
                .filter(|at| compare(block, (row, *at), rows, least).any(|it| it == wanted))
                .count()
        };
        let sums = |rows: &[Row]| count(rows, Ordering::Equal);
        let numbers = || block.cells(row).filter(|it| Shape::of(it.text) == Shape::Number).count();
        let above = |column| data.iter().map(move |row| Shape::of(block.cell(row, column).text));
        let is_total = match label {
            Some((column, true)) if is_at_end && !is_first && group == 0 => {
                let has_text =
                    block.cells(row).skip(column + 1).any(|it| Shape::of(it.text) == Shape::Text);
                0 < numbers() && (!has_text || 0 < count(&data, Ordering::Greater))
            }
            Some(_) if group + 1 < data.len() && 0 < sums(&data[group..]) => true,
            Some((column, _)) if is_at_end && !data.is_empty() => {
                0 < sums(&data) || (0 < numbers() && above(column).all(Shape::is_typed))
            }
            // Without a known label, every number must be a sum.
            None if is_first && is_last && below == 0 && 1 < data.len() => {
                let least =
                    match Shape::of(block.cell(row, 0).text) {
                        Shape::Empty if above(0).all(|it| it != Shape::Empty) => {
                            if data.len() == 2 { 2 } else { 1 }
                        }
                        Shape::Text if 2 < data.len() => 2,
                        Shape::Empty | Shape::Text | Shape::Number | Shape::Date => usize::MAX,
                    };
                least <= numbers() && sums(&data) == numbers()
            }
            Some(_) | None => false,
        };
        if is_total {
            lines.push(row.line);
        } else {
            data.push(*row);
        }
        if label.is_some() {
            group = data.len();
        }
    }
    lines
}

/// Returns the column of a row's first value, if that has a label, and whether it has nothing else,
/// as `Grand total:` and unlike `Total Recall`.
fn label_of(block: &Block, row: &Row) -> Option<(usize, bool)> {
    static WORDS: LazyLock<BTreeSet<&str>> = LazyLock::new(|| LABELS.split(' ').collect());
    let (column, cell) = block.cells(row).enumerate().find(|(_, it)| !it.text.trim().is_empty())?;
    let words = || cell.text.split([' ', '-', ':', '*']).filter(|it| !it.is_empty());
    let is_label = |word: &str| WORDS.contains(&*word.to_lowercase());
    let is_qualifier =
        |word: &str| ["grand", "sub", "general", "général"].contains(&&*word.to_lowercase());
    (words().nth(3).is_none() && words().any(is_label))
        .then(|| (column, words().all(|it| is_label(it) || is_qualifier(it))))
}

/// Compares a field with the sum of its column in `rows`, with either decimal mark. `least` is the
/// fewest values other than zero, and the smallest field, that count.
fn compare(
    block: &Block,
    (total, column): (&Row, usize),
    rows: &[Row],
    least: (usize, f64),
) -> impl Iterator<Item = Ordering> {
    let text = |row| block.cell(row, column).text.trim_matches([' ', '$', '€', '£', '%']);
    let readings = [DecimalMark::Point, DecimalMark::Comma].map(|mark| {
        let value =
            |row| plain_number(text(row), mark)?.parse::<f64>().ok().filter(|it| *it != 0.0);
        let has_fraction = text(total).contains(['.', ',']);
        let expected = value(total).filter(|it| has_fraction || least.1 <= it.abs())?;
        let (count, sum) =
            rows.iter().filter_map(value).fold((0, 0.0), |(count, sum), it| (count + 1, sum + it));
        // A spreadsheet adds the values before it rounds them for display.
        let is_equal =
            (sum - expected).abs() <= expected.abs() * if has_fraction { 1e-3 } else { 1e-9 };
        (least.0 <= count)
            .then(|| if is_equal { Ordering::Equal } else { expected.total_cmp(&sum) })
    });
    readings.into_iter().flatten()
}
