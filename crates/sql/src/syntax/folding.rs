//! Spells the names of a syntax tree as the catalog does. Quoted names stay.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "the binder refuses the other nodes with names"
)]

use std::ops::ControlFlow;

use sqlparser::ast::{
    ArrayElemTypeDef, DataType, DateTimeField, Expr, FunctionArg, FunctionArgExpr,
    FunctionArguments, Ident, JoinConstraint, JoinOperator, NamedWindowExpr, ObjectName,
    ObjectNamePart, OutputClause, Query, Select, SelectItem, SelectItemQualifiedWildcardKind,
    Statement, TableAlias, TableFactor, TableWithJoins, TypedString, UpdateTableFromKind,
    VisitorMut, WindowSpec, WindowType,
};

use super::{MAIN, Names, Relation, VersionedName, exact, normalized, split_version};

pub(super) struct Folding<'a>(pub(super) &'a Names);

fn parts(name: &mut ObjectName) -> impl Iterator<Item = &mut Ident> {
    name.0
        .iter_mut()
        .filter_map(|part| if let ObjectNamePart::Identifier(it) = part { Some(it) } else { None })
}

fn alias_of(name: Ident) -> TableAlias {
    TableAlias { explicit: true, name, columns: Vec::new(), at: None }
}

/// Folds the name of a function or a type, which no column can respell.
fn lower(name: &mut ObjectName) {
    parts(name).for_each(|it| it.value = normalized(it));
}

fn lower_type(data_type: &mut DataType) {
    match data_type {
        DataType::Custom(name, _) => lower(name),
        DataType::Array(
            ArrayElemTypeDef::SquareBracket(element, _) | ArrayElemTypeDef::AngleBracket(element),
        ) => lower_type(element),
        _ => {}
    }
}

impl Folding<'_> {
    fn spell<'i>(&self, names: impl IntoIterator<Item = &'i mut Ident>) {
        for name in names.into_iter().filter(|it| it.quote_style.is_none()) {
            name.value = self.0.spell(&name.value);
        }
    }

    fn alias(&self, alias: &mut TableAlias) {
        self.spell(alias.columns.iter_mut().map(|it| &mut it.name).chain([&mut alias.name]));
    }

    pub(super) fn with_query(&self, alias: &mut TableAlias) {
        let lowercase = normalized(&alias.name);
        self.alias(alias);
        if self.0.lowers_with_queries {
            alias.name.value = lowercase;
        }
    }

    fn items(&self, list: &mut [SelectItem]) {
        for item in list {
            match item {
                SelectItem::ExprWithAlias { alias, .. } => self.spell([alias]),
                SelectItem::QualifiedWildcard(
                    SelectItemQualifiedWildcardKind::ObjectName(table),
                    _,
                ) => self.spell(parts(table)),
                _ => {}
            }
        }
    }

    fn arguments(&self, arguments: &mut [FunctionArg]) {
        for argument in arguments {
            if let FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(table)) = argument {
                self.spell(parts(table));
            }
        }
    }

    fn joins(&self, table: &mut TableWithJoins) {
        use JoinOperator as Op;
        for join in &mut table.joins {
            if let Op::Join(on)
            | Op::Inner(on)
            | Op::Left(on)
            | Op::LeftOuter(on)
            | Op::Right(on)
            | Op::RightOuter(on)
            | Op::FullOuter(on)
            | Op::CrossJoin(on)
            | Op::Semi(on)
            | Op::LeftSemi(on)
            | Op::RightSemi(on)
            | Op::Anti(on)
            | Op::LeftAnti(on)
            | Op::RightAnti(on) = &mut join.join_operator
                && let JoinConstraint::Using(columns) = on
            {
                self.spell(columns.iter_mut().flat_map(parts));
            }
        }
    }
}

impl VisitorMut for Folding<'_> {
    type Break = ();

    fn pre_visit_statement(&mut self, statement: &mut Statement) -> ControlFlow<()> {
        let (others, returning) = match statement {
            Statement::Insert(insert) => {
                self.spell(insert.table_alias.as_mut().map(|it| &mut it.alias));
                (None, insert.returning.as_mut())
            }
            Statement::Update(update) => {
                use UpdateTableFromKind::{AfterSet, BeforeSet};
                let from = update.from.as_mut().map(|(AfterSet(it) | BeforeSet(it))| it);
                (from, update.returning.as_mut())
            }
            Statement::Delete(delete) => (delete.using.as_mut(), delete.returning.as_mut()),
            Statement::Merge(merge) => match &mut merge.output {
                Some(OutputClause::Returning { select_items, .. }) => (None, Some(select_items)),
                _ => (None, None),
            },
            _ => (None, None),
        };
        others.into_iter().flatten().for_each(|it| self.joins(it));
        returning.into_iter().for_each(|it| self.items(it));
        ControlFlow::Continue(())
    }

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        query
            .with
            .iter_mut()
            .flat_map(|it| &mut it.cte_tables)
            .for_each(|it| self.with_query(&mut it.alias));
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        self.items(&mut select.projection);
        for window in &mut select.named_window {
            self.spell([&mut window.0]);
            self.spell(match &mut window.1 {
                NamedWindowExpr::NamedWindow(base) => Some(base),
                NamedWindowExpr::WindowSpec(it) => it.window_name.as_mut(),
            });
        }
        select.from.iter_mut().for_each(|it| self.joins(it));
        ControlFlow::Continue(())
    }

    /// A table gets the schema in which it was found, and loses its database.
    fn pre_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<()> {
        let found = Relation::of(name).and_then(|it| self.0.table(&it));
        self.spell(parts(name));
        if let Some((schema, table)) = found {
            name.0.pop();
            if self.0.names_main || schema != MAIN || 1 < name.0.len() {
                *name = vec![exact(schema)].into();
            }
            name.0.push(ObjectNamePart::Identifier(exact(table)));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        let alias = match factor {
            TableFactor::Table { name, alias, args: None, .. } => {
                // `t AS OF 5` is still called `t`.
                if let Some(VersionedName { name, version: Some(_) }) =
                    parts(name).last().map(|it| split_version(&it.value))
                {
                    alias.get_or_insert_with(|| alias_of(exact(&name)));
                }
                // The name of a table is quoted by now.
                if let [ObjectNamePart::Identifier(query)] = &mut name.0[..]
                    && self.0.lowers_with_queries
                    && query.value != normalized(query)
                {
                    alias.get_or_insert_with(|| alias_of(query.clone()));
                    query.value = normalized(query);
                }
                alias
            }
            TableFactor::Table { name, alias, .. } | TableFactor::Function { name, alias, .. } => {
                lower(name);
                alias
            }
            TableFactor::NestedJoin { table_with_joins, alias } => {
                self.joins(table_with_joins);
                alias
            }
            TableFactor::Derived { alias, .. } | TableFactor::UNNEST { alias, .. } => alias,
            _ => &mut None,
        };
        alias.iter_mut().for_each(|it| self.alias(it));
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        match expr {
            Expr::Identifier(name) | Expr::Extract { field: DateTimeField::Custom(name), .. } => {
                self.spell([name])
            }
            Expr::CompoundIdentifier(names) => self.spell(names),
            Expr::QualifiedWildcard(table, _) => self.spell(parts(table)),
            Expr::Collate { collation, .. } => lower(collation),
            Expr::Cast { data_type, .. } | Expr::TypedString(TypedString { data_type, .. }) => {
                lower_type(data_type)
            }
            // `user` may be a column.
            Expr::Function(call) if call.args == FunctionArguments::None => {
                self.spell(parts(&mut call.name))
            }
            Expr::Function(call) => {
                lower(&mut call.name);
                if let FunctionArguments::List(list) = &mut call.args {
                    self.arguments(&mut list.args);
                }
                if let Some(
                    WindowType::NamedWindow(base)
                    | WindowType::WindowSpec(WindowSpec { window_name: Some(base), .. }),
                ) = &mut call.over
                {
                    self.spell([base]);
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
