//! The library's aggregates in a plan. One accumulator collects and sorts the rows for all of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array as _, ArrayRef, AsArray as _, UInt32Array, make_array, new_empty_array,
};
use datafusion::arrow::compute::{SortColumn, SortOptions, concat, lexsort_to_indices, take};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::scalar::copy_array_data;
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
};
use datafusion::physical_expr::expressions::Literal;

use alluvium_functions::{Function, Kind, Type};

use super::interval_total::Total;
use super::{evaluate, resolved};

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Aggregate {
    pub name: &'static str,
    pub kind: Kind,
    /// DataFusion's aggregate. Where it takes the arguments, it gives the result its type.
    pub built_in: Option<Arc<AggregateUDF>>,
    /// The overload and the type of its result, which the binder decides.
    resolved: Option<(Function, DataType)>,
    signature: Signature,
}

impl Aggregate {
    pub(super) fn udf(
        name: &'static str,
        kind: Kind,
        built_in: Option<Arc<AggregateUDF>>,
    ) -> AggregateUDF {
        let mut signature = Signature::user_defined(Volatility::Immutable);
        signature.parameter_names =
            built_in.as_ref().and_then(|it| it.signature().parameter_names.clone());
        Self { name, kind, built_in, resolved: None, signature }.into()
    }

    pub fn unresolved(udf: &AggregateUDF) -> Option<&Self> {
        udf.inner().downcast_ref::<Self>().filter(|it| it.resolved.is_none())
    }

    pub fn resolved(&self, function: Function, to: DataType) -> AggregateUDF {
        Self { resolved: Some((function, to)), ..self.clone() }.into()
    }
}

impl AggregateUDFImpl for Aggregate {
    fn name(&self) -> &str {
        self.name
    }

    fn aliases(&self) -> &[String] {
        self.built_in.as_ref().map_or(&[], |it| it.aliases())
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> PlanResult<Vec<DataType>> {
        Ok(types.to_vec())
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        if let Some((_, to)) = &self.resolved {
            return Ok(to.clone());
        }
        let fields =
            Vec::from_iter(types.iter().map(|it| Arc::new(Field::new("", it.clone(), true))));
        if let Some(built_in) = self.built_in.as_deref()
            && let Ok(fields) = fields_with_udf(&fields, built_in)
        {
            return Ok(built_in.return_field(&fields)?.data_type().clone());
        }
        // A text after the first argument may be a literal, which is not known here.
        let own = types.iter().enumerate().map(|(nth, it)| match it {
            DataType::Utf8 if 0 < nth => Type::Unknown,
            _ => Type::of(it, None),
        });
        Ok(resolved(self.name, &Vec::from_iter(own))?.data_type(&types[0]))
    }

    /// Once it is resolved, the clause is an ordinary `ORDER BY`.
    fn supports_within_group_clause(&self) -> bool {
        self.kind == Kind::OrderedSet && self.resolved.is_none()
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::Beneficial
    }

    fn with_beneficial_ordering(
        self: Arc<Self>,
        _is_sorted: bool,
    ) -> PlanResult<Option<Arc<dyn AggregateUDFImpl>>> {
        Ok(Some(self))
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> PlanResult<Vec<FieldRef>> {
        if let Some(total) = Total::of(self.name).filter(|_| !args.is_distinct) {
            return Ok(total.state_fields(args.name));
        }
        let list = |(nth, field): (usize, &FieldRef)| {
            let list = DataType::new_list(field.data_type().clone(), true);
            Arc::new(Field::new(format!("{}[{nth}]", args.name), list, true))
        };
        Ok(args.input_fields.iter().chain(args.ordering_fields).enumerate().map(list).collect())
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> PlanResult<Box<dyn Accumulator>> {
        let Some((function, to)) = self.resolved.clone() else {
            return internal_err!("a call of {} was not resolved", self.name);
        };
        if let Some(total) = Total::of(self.name).filter(|_| !args.is_distinct) {
            return Ok(Box::new(total));
        }
        let exprs =
            Vec::from_iter(args.exprs.iter().chain(args.order_bys.iter().map(|it| &it.expr)));
        let mut inputs = Vec::new();
        for (nth, expr) in exprs.iter().enumerate() {
            let source = match expr.downcast_ref::<Literal>() {
                _ if nth == 0 => Source::Chunks(Vec::new()),
                _ if *expr == exprs[0] => Source::First,
                Some(it) if nth < args.exprs.len() => Source::Constant(it.value().to_array()?),
                _ => Source::Chunks(Vec::new()),
            };
            let declared = args.expr_fields.get(nth).map(|it| Ok(it.data_type().clone()));
            inputs.push((source, declared.unwrap_or_else(|| expr.data_type(args.schema))?));
        }
        let order = args.order_bys.iter().map(|key| key.options).collect();
        Ok(Box::new(Rows { function, to, inputs, order, is_distinct: args.is_distinct, bytes: 0 }))
    }
}

/// Where the values of an argument or a sort key are.
#[derive(Debug)]
enum Source {
    Chunks(Vec<ArrayRef>),
    /// They are those of the first argument.
    First,
    Constant(ArrayRef),
}

#[derive(Debug)]
struct Rows {
    function: Function,
    to: DataType,
    /// The arguments, and then a key for each of `order`.
    inputs: Vec<(Source, DataType)>,
    order: Vec<SortOptions>,
    is_distinct: bool,
    bytes: usize,
}

impl Rows {
    /// Returns the values that are kept of an input.
    fn kept(&self, nth: usize) -> PlanResult<ArrayRef> {
        Ok(match &self.inputs[nth] {
            (Source::Chunks(chunks), _) if !chunks.is_empty() => {
                concat(&Vec::from_iter(chunks.iter().map(AsRef::as_ref)))?
            }
            (_, data_type) => new_empty_array(data_type),
        })
    }

    /// Returns the rows to aggregate, in their order.
    fn positions(&self, arguments: &[ArrayRef], keys: &[ArrayRef]) -> PlanResult<UInt32Array> {
        let count = arguments[0].len();
        let keys = keys.iter().zip(&self.order);
        let keys =
            keys.map(|(key, order)| SortColumn { values: Arc::clone(key), options: Some(*order) });
        let sorted = match self.order.is_empty() {
            true => UInt32Array::from(Vec::from_iter((0_u32..).take(count))),
            false => lexsort_to_indices(&Vec::from_iter(keys), None)?,
        };
        if !self.is_distinct {
            return Ok(sorted);
        }
        let columns = Vec::from_iter(arguments.iter().filter(|it| it.len() == count).cloned());
        let fields = columns.iter().map(|it| SortField::new(it.data_type().clone())).collect();
        let (rows, mut seen) =
            (RowConverter::new(fields)?.convert_columns(&columns)?, BTreeSet::new());
        Ok(sorted
            .values()
            .iter()
            .copied()
            .filter(|it| seen.insert(rows.row(*it as usize)))
            .collect())
    }
}

impl Accumulator for Rows {
    fn update_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        for ((source, _), values) in self.inputs.iter_mut().zip(values) {
            if let Source::Chunks(chunks) = source {
                // A slice would keep its whole batch in memory.
                let copy = match values.as_string_view_opt() {
                    Some(views) => Arc::new(views.gc()),
                    None => make_array(copy_array_data(&values.to_data())),
                };
                self.bytes += copy.get_array_memory_size();
                chunks.push(copy);
            }
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        let mut rest = Vec::new();
        for nth in 0..self.inputs.len() {
            let all = self.kept(nth)?;
            let count = values[0].len().min(all.len());
            rest.push(all.slice(count, all.len() - count));
            if let (Source::Chunks(chunks), _) = &mut self.inputs[nth] {
                chunks.clear();
            }
        }
        self.bytes = 0;
        self.update_batch(&rest)
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn state(&mut self) -> PlanResult<Vec<ScalarValue>> {
        let list = |nth| Ok(SingleRowListArrayBuilder::new(self.kept(nth)?).build_list_scalar());
        (0..self.inputs.len()).map(list).collect()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> PlanResult<()> {
        (0..states[0].len()).try_for_each(|row| {
            self.update_batch(&Vec::from_iter(
                states.iter().map(|it| it.as_list::<i32>().value(row)),
            ))
        })
    }

    fn evaluate(&mut self) -> PlanResult<ScalarValue> {
        let mut columns: Vec<ArrayRef> = Vec::new();
        for (nth, (source, _)) in self.inputs.iter().enumerate() {
            columns.push(match source {
                Source::Chunks(_) => self.kept(nth)?,
                Source::First => Arc::clone(&columns[0]),
                Source::Constant(value) => Arc::clone(value),
            });
        }
        let keys = columns.split_off(columns.len() - self.order.len());
        let positions = self.positions(&columns, &keys)?;
        for column in columns.iter_mut().filter(|it| 1 < it.len()) {
            *column = take(column, &positions, None)?;
        }
        ScalarValue::try_from_array(
            &evaluate(&self.function, &columns, positions.len(), &self.to)?,
            0,
        )
    }

    fn size(&self) -> usize {
        size_of_val(self) + size_of_val(self.inputs.as_slice()) + self.bytes
    }
}
