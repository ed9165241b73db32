//! Walks of a syntax tree that are compiled once, for all visitors.
//!
//! sqlparser's `visit` is generic over the visitor, and each instance is code for all of its node
//! types. Use [`Walk::walk`] and [`WalkMut::walk_mut`] instead: they call the visitor through
//! `dyn`.

#![expect(clippy::disallowed_methods, reason = "the one instance of each walk")]

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, ObjectName, Query, Select, Statement, TableFactor, ValueWithSpan, Visit, VisitMut,
    Visitor, VisitorMut,
};

/// A part of a statement that can be read by a visitor.
pub trait Walk: Visit {
    fn walk<V: Visitor>(&self, visitor: &mut V) -> ControlFlow<V::Break> {
        let mut kept = Kept { visitor, broke: None };
        let walked = self.visit(&mut Erased::<dyn Visitor<Break = ()>>(&mut kept));
        walked.map_break(|()| kept.broke.expect("a visitor broke off"))
    }

    /// Returns whether any expression in it, at any depth, satisfies `test`.
    fn any_expr(&self, test: impl FnMut(&Expr) -> bool) -> bool {
        self.walk(&mut AnyExpr(test)).is_break()
    }
}

impl<T: Visit> Walk for T {}

/// A part of a statement that can be changed by a visitor.
pub trait WalkMut: VisitMut {
    fn walk_mut<V: VisitorMut>(&mut self, visitor: &mut V) -> ControlFlow<V::Break> {
        let mut kept = Kept { visitor, broke: None };
        let walked = self.visit(&mut Erased::<dyn VisitorMut<Break = ()>>(&mut kept));
        walked.map_break(|()| kept.broke.expect("a visitor broke off"))
    }

    /// Walks with a visitor that never breaks off.
    fn walk_all(&mut self, visitor: &mut impl VisitorMut) {
        assert!(self.walk_mut(visitor).is_continue(), "this visitor never breaks off");
    }
}

impl<T: VisitMut> WalkMut for T {}

struct AnyExpr<F>(F);

impl<F: FnMut(&Expr) -> bool> Visitor for AnyExpr<F> {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        if self.0(expr) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

/// A visitor whose reason to break off is kept here, so that all visitors have one `Break` type.
struct Kept<'a, V, B> {
    visitor: &'a mut V,
    broke: Option<B>,
}

struct Erased<'a, V: ?Sized>(&'a mut V);

/// Implements a visitor trait for both wrappers. It must list every method of the trait.
macro_rules! forward {
    ($visitor:ident, $($method:ident: $node:ty),*) => {
        impl<V: $visitor> $visitor for Kept<'_, V, V::Break> {
            type Break = ();
            $(fn $method(&mut self, node: $node) -> ControlFlow<()> {
                self.visitor.$method(node).map_break(|reason| self.broke = Some(reason))
            })*
        }

        #[deny(clippy::missing_trait_methods)]
        impl<V: $visitor<Break = ()> + ?Sized> $visitor for Erased<'_, V> {
            type Break = ();
            $(fn $method(&mut self, node: $node) -> ControlFlow<()> {
                self.0.$method(node)
            })*
        }
    };
    ($visitor:ident $($access:ident)?) => {
        forward!(
            $visitor,
            pre_visit_statement: &$($access)? Statement,
            post_visit_statement: &$($access)? Statement,
            pre_visit_query: &$($access)? Query,
            post_visit_query: &$($access)? Query,
            pre_visit_select: &$($access)? Select,
            post_visit_select: &$($access)? Select,
            pre_visit_relation: &$($access)? ObjectName,
            post_visit_relation: &$($access)? ObjectName,
            pre_visit_table_factor: &$($access)? TableFactor,
            post_visit_table_factor: &$($access)? TableFactor,
            pre_visit_expr: &$($access)? Expr,
            post_visit_expr: &$($access)? Expr,
            pre_visit_value: &$($access)? ValueWithSpan,
            post_visit_value: &$($access)? ValueWithSpan
        );
    };
}

forward!(Visitor);
forward!(VisitorMut mut);
