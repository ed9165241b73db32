//! Recognizes rows of totals, which would count every value twice.
//!
//! A label alone is weak evidence, since Total is also a company. It decides only at the end of a
//! file whose earlier rows are no longer there to be summed.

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
        let sums = |rows: &[Row]| (0..row.width).filter(|at| is_sum(block, row, *at, rows)).count();
        let numbers = || block.cells(row).filter(|it| Shape::of(it.text) == Shape::Number).count();
        let above = |column| data.iter().map(move |row| Shape::of(block.cell(row, column).text));
        let label = label_of(block, row);
        let is_total = match label {
            Some(column) if is_at_end && !is_first && group == 0 => {
                0 < numbers()
                    && block.cells(row).skip(column + 1).all(|it| Shape::of(it.text) != Shape::Text)
            }
            Some(_) if group + 1 < data.len() && 0 < sums(&data[group..]) => true,
            Some(column) if is_at_end && !data.is_empty() => {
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

/// Returns the column of a row's first value, if that is a label such as `Grand total:`.
fn label_of(block: &Block, row: &Row) -> Option<usize> {
    static WORDS: LazyLock<BTreeSet<&str>> = LazyLock::new(|| LABELS.split(' ').collect());
    let (column, cell) = block.cells(row).enumerate().find(|(_, it)| !it.text.trim().is_empty())?;
    let words = || cell.text.split([' ', '-', ':', '*']).filter(|it| !it.is_empty());
    (words().nth(3).is_none() && words().any(|word| WORDS.contains(&*word.to_lowercase())))
        .then_some(column)
}

/// Returns whether a field is the sum of its column in `rows`, with either decimal mark.
fn is_sum(block: &Block, total: &Row, column: usize, rows: &[Row]) -> bool {
    let text = |row| block.cell(row, column).text.trim_matches([' ', '$', '€', '£', '%']);
    [DecimalMark::Point, DecimalMark::Comma].into_iter().any(|mark| {
        let value = |row| plain_number(text(row), mark)?.parse::<f64>().ok();
        let Some(expected) = value(total).filter(|it| *it != 0.0) else { return false };
        let sum: f64 = rows.iter().filter_map(value).sum();
        // A spreadsheet adds the values before it rounds them for display.
        let tolerance = if text(total).contains(['.', ',']) { 1e-3 } else { 1e-9 };
        (sum - expected).abs() <= expected.abs() * tolerance
    })
}
