//! MySQL's binary JSON, written as the server writes it in the result of a query.

use std::io;

use mysql_async::binlog::jsonb::{JsonDom, JsonNumber, JsonScalar, ObjectKey, Value};

pub(super) fn text_of(value: Value<'_>) -> io::Result<String> {
    let array = |items: &mut dyn Iterator<Item = io::Result<Value<'_>>>| {
        let items = items.map(|item| text_of(item?)).collect::<io::Result<Vec<_>>>()?;
        Ok(format!("[{}]", items.join(", ")))
    };
    let object = |members: &mut dyn Iterator<Item = io::Result<(ObjectKey<'_>, Value<'_>)>>| {
        let members = members.map(|member| {
            let (key, value) = member?;
            Ok(format!("{}: {}", serde_json::Value::from(key.value()), text_of(value)?))
        });
        Ok(format!("{{{}}}", members.collect::<io::Result<Vec<_>>>()?.join(", ")))
    };
    match value {
        Value::SmallArray(items) => array(&mut items.iter()),
        Value::LargeArray(items) => array(&mut items.iter()),
        Value::SmallObject(members) => object(&mut members.iter()),
        Value::LargeObject(members) => object(&mut members.iter()),
        Value::Null
        | Value::Bool(_)
        | Value::I16(_)
        | Value::U16(_)
        | Value::I32(_)
        | Value::U32(_)
        | Value::I64(_)
        | Value::U64(_)
        | Value::F64(_)
        | Value::String(_)
        | Value::Opaque(_) => Ok(match value.parse()? {
            JsonDom::Scalar(JsonScalar::Number(JsonNumber::Decimal(number))) => number.to_string(),
            other @ (JsonDom::Scalar(_) | JsonDom::Container(_)) => {
                serde_json::Value::from(other).to_string()
            }
        }),
    }
}
