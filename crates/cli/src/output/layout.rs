//! The layout of a result table: a line for each row, or a line for each value.

use comfy_table::{Cell, Table};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    Columns,
    Expanded,
    /// Expanded if the table is wider than the terminal.
    Auto,
}

impl Layout {
    pub(super) fn render(self, table: &Table) -> String {
        let columns = format!("{table}\n");
        let width = columns.lines().next().map_or(0, |border| border.chars().count());
        let is_wide = || {
            ratatui::crossterm::terminal::size()
                .is_ok_and(|(terminal, _)| (1..width).contains(&terminal.into()))
        };
        if table.is_empty() || self == Self::Columns || (self == Self::Auto && !is_wide()) {
            return columns;
        }
        let names: Vec<String> =
            table.header().iter().flat_map(|it| it.cell_iter().map(Cell::content)).collect();
        let (width, mut lines) =
            (names.iter().map(|it| it.chars().count()).max().unwrap_or(0), Vec::new());
        for (row, number) in table.row_iter().zip(1..) {
            lines.push(format!("── row {number} ──\n"));
            lines.extend(
                names
                    .iter()
                    .zip(row.cell_iter())
                    .map(|(name, cell)| format!("{name:width$} │ {}\n", cell.content())),
            );
        }
        lines.concat()
    }
}
