//! Functions that are closures, for those that need a session or stand for a cast.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, StringArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{ScalarValue, plan_err};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};

type Evaluate = dyn Fn(&[ArrayRef], usize) -> PlanResult<ArrayRef> + Send + Sync;

/// A function of arrays of equal length, and of that length. Its arguments are not coerced.
pub struct Plain {
    name: &'static str,
    result: DataType,
    arguments: std::ops::RangeInclusive<usize>,
    signature: Signature,
    evaluate: Box<Evaluate>,
}

impl Plain {
    pub fn new(
        (name, arguments): (&'static str, std::ops::RangeInclusive<usize>),
        result: DataType,
        evaluate: impl Fn(&[ArrayRef], usize) -> PlanResult<ArrayRef> + Send + Sync + 'static,
    ) -> Self {
        let any = vec![TypeSignature::Nullary, TypeSignature::VariadicAny];
        let signature = Signature::one_of(any, Volatility::Immutable);
        Self { name, result, arguments, signature, evaluate: Box::new(evaluate) }
    }

    /// Returns a function whose arguments and result are text.
    pub fn of_texts(
        named: (&'static str, std::ops::RangeInclusive<usize>),
        one: impl Fn(&[Option<&str>]) -> PlanResult<Option<String>> + Send + Sync + 'static,
    ) -> Self {
        Self::new(named, DataType::Utf8, move |arguments, rows| {
            let texts = arguments.iter().map(texts).collect::<PlanResult<Vec<_>>>()?;
            let mut columns = Vec::from_iter(texts.iter().map(StringArray::iter));
            let mut row = || Vec::from_iter(columns.iter_mut().map(|it| it.next().flatten()));
            Ok(Arc::new((0..rows).map(|_| one(&row())).collect::<PlanResult<StringArray>>()?))
        })
    }

    /// Makes a function of text return another type, which its result is cast to.
    pub fn returning(self, result: DataType) -> Self {
        let (inner, to) = (self.evaluate, result.clone());
        let evaluate = move |arguments: &[ArrayRef], rows| {
            Ok(alluvium_rows::cast::cast(&inner(arguments, rows)?, &to)?)
        };
        Self { result, evaluate: Box::new(evaluate), ..self }
    }

    /// Declares that it reads the catalog, so that its result is not cached.
    pub fn stable(mut self) -> Self {
        self.signature.volatility = Volatility::Stable;
        self
    }

    /// Declares that it has an effect, so that it is called for each row.
    pub fn volatile(mut self) -> Self {
        self.signature.volatility = Volatility::Volatile;
        self
    }

    pub fn call(self, arguments: Vec<Expr>) -> Expr {
        ScalarUDF::from(self).call(arguments)
    }
}

impl fmt::Debug for Plain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl PartialEq for Plain {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Plain {}

impl Hash for Plain {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl ScalarUDFImpl for Plain {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        match self.arguments.contains(&types.len()) {
            true => Ok(self.result.clone()),
            false => plan_err!("function {} does not take {} arguments", self.name, types.len()),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let is_constant = self.signature.volatility != Volatility::Volatile
            && args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let rows = if is_constant { 1 } else { args.number_rows };
        let arrays =
            args.args.iter().map(|arg| arg.to_array(rows)).collect::<PlanResult<Vec<_>>>()?;
        let result = (self.evaluate)(&arrays, rows)?;
        Ok(match is_constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&result, 0)?),
            false => ColumnarValue::Array(result),
        })
    }
}

fn texts(values: &ArrayRef) -> PlanResult<StringArray> {
    Ok(alluvium_rows::cast::cast(values, &DataType::Utf8)?.as_string::<i32>().clone())
}
