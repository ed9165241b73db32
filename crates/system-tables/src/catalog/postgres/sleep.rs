//! `pg_sleep`, which clients use to test cancellation. It waits without holding a thread.

use std::time::Duration;

use async_trait::async_trait;
use datafusion::arrow::array::AsArray as _;
use datafusion::arrow::datatypes::{DataType, Float64Type};
use datafusion::common::ScalarValue;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::logical_expr::async_udf::AsyncScalarUDFImpl;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDFImpl, Signature, Volatility,
};

/// Waits as long as it is told, for each row.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Sleep {
    signature: Signature,
}

impl Sleep {
    pub(super) fn new() -> Self {
        Self { signature: Signature::exact(vec![DataType::Float64], Volatility::Volatile) }
    }
}

impl ScalarUDFImpl for Sleep {
    fn name(&self) -> &str {
        "pg_sleep"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _arguments: &[DataType]) -> PlanResult<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, _arguments: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        Err(DataFusionError::Internal("pg_sleep was called synchronously".to_owned()))
    }
}

#[async_trait]
impl AsyncScalarUDFImpl for Sleep {
    async fn invoke_async_with_args(
        &self,
        arguments: ScalarFunctionArgs,
    ) -> PlanResult<ColumnarValue> {
        let rows = arguments.number_rows;
        let seconds = arguments.args[0].to_array(rows)?;
        let seconds: f64 = seconds.as_primitive::<Float64Type>().iter().flatten().sum();
        // A negative time is zero; one that is out of range lasts until the statement times out.
        let time = Duration::try_from_secs_f64(seconds.max(0.0)).unwrap_or(Duration::MAX);
        tokio::time::sleep(time).await;
        // The result is `void`, which is shown as an empty text and is not NULL.
        let void = ScalarValue::Utf8(Some(String::new()));
        Ok(ColumnarValue::Array(void.to_array_of_size(rows)?))
    }
}
