//! System information functions, such as `version`, `current_user` and `pg_typeof`.
//!
//! Those about objects that Alluvium does not have return NULL.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array as _, ArrayRef, AsArray, Int32Array, ListArray, StringArray, StructArray, new_null_array,
};
use datafusion::arrow::datatypes::{DataType, Field, Fields};
use datafusion::common::ScalarValue;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::async_udf::AsyncScalarUDF;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, create_udf,
};

use alluvium_semantics::error::Error;
use alluvium_semantics::functions::Plain;

use super::identifiers::quoted;
use super::server::UTF8;
use super::sleep::Sleep;
use super::types;

/// What programs read to know which dialect and catalog they meet.
const VERSION: &str =
    concat!("PostgreSQL 16.6 (the protocol; this is Alluvium ", env!("CARGO_PKG_VERSION"), ")");

/// Who has everything, and who asks where nobody says who they are.
pub(super) const OWNER: &str = "alluvium";
/// The number that Postgres gives who made the server.
pub(super) const OWNER_NUMBER: i32 = 10;

/// The functions that return NULL.
const UNDEFINED: [&str; 9] = [
    "pg_get_function_arguments",
    "pg_get_function_identity_arguments",
    "pg_get_function_result",
    "pg_get_function_sqlbody",
    "pg_get_partkeydef",
    "pg_get_ruledef",
    "pg_get_statisticsobjdef_columns",
    "pg_get_triggerdef",
    "shobj_description",
];
/// The visibility functions for objects that users cannot create.
const ALWAYS_VISIBLE: [&str; 9] = [
    "pg_collation_is_visible",
    "pg_conversion_is_visible",
    "pg_function_is_visible",
    "pg_opclass_is_visible",
    "pg_operator_is_visible",
    "pg_opfamily_is_visible",
    "pg_statistics_obj_is_visible",
    "pg_ts_config_is_visible",
    "pg_type_is_visible",
];

pub(super) fn all() -> Vec<ScalarUDF> {
    let mut all = vec![
        constant("version", VERSION),
        constant("current_user", OWNER),
        constant("session_user", OWNER),
        create_udf(
            "to_regtype",
            vec![DataType::Utf8],
            DataType::Int32,
            Volatility::Stable,
            Arc::new(|arguments: &[ColumnarValue]| {
                let arrays = ColumnarValue::values_to_arrays(arguments)?;
                let names = arrays[0].as_string::<i32>();
                let found: Int32Array =
                    names.iter().map(|name| name.and_then(types::numbered)).collect();
                Ok(ColumnarValue::Array(Arc::new(found)))
            }),
        ),
        places(),
        same("pg_get_userbyid", Some(OWNER)),
        same("pg_tablespace_location", Some("")),
        constant("getdatabaseencoding", "UTF8"),
        Plain::of_texts(("pg_char_to_encoding", 1..=1), |row| {
            Ok(row[0].map(|it| if it.eq_ignore_ascii_case("UTF8") { UTF8 } else { -1 }.to_string()))
        })
        .returning(DataType::Int32)
        .into(),
        Plain::of_texts(("pg_encoding_to_char", 1..=1), |row| {
            Ok(row[0].map(|it| if it.parse() == Ok(UTF8) { "UTF8" } else { "" }.to_owned()))
        })
        .into(),
        // Owning an object grants no privilege.
        Plain::new(("acldefault", 2..=2), text_array(), |_, rows| {
            Ok(new_null_array(&text_array(), rows))
        })
        .into(),
        option_parts("pg_option_names", 0),
        option_parts("pg_option_values", 1),
        // Every node takes writes.
        create_udf(
            "pg_is_in_recovery",
            Vec::new(),
            DataType::Boolean,
            Volatility::Stable,
            Arc::new(|_: &[ColumnarValue]| {
                Ok(ColumnarValue::Scalar(ScalarValue::Boolean(Some(false))))
            }),
        ),
        always("pg_relation_is_publishable", false),
        always("pg_is_other_temp_schema", false),
        // That of the library does not quote capitals.
        Plain::of_texts(("quote_ident", 1..=1), |row| Ok(row[0].map(quoted))).into(),
        // A default is stored as its text.
        Plain::of_texts(("pg_get_expr", 2..=3), |row| Ok(row[0].map(str::to_owned))).into(),
        ScalarUDF::from(TypeOf { signature: Signature::any(1, Volatility::Stable) }),
        AsyncScalarUDF::new(Arc::new(Sleep::new())).into_scalar_udf(),
    ];
    all.extend(UNDEFINED.map(|name| same(name, None)));
    all.extend(ALWAYS_VISIBLE.map(|name| always(name, true)));
    all
}

fn text_array() -> DataType {
    DataType::new_list(DataType::Utf8, true)
}

/// Applies a function to the text of each element of some arrays.
pub(super) fn map_elements(
    arrays: &ArrayRef,
    map: impl Fn(&str) -> Result<Option<String>, Error>,
) -> PlanResult<ArrayRef> {
    let arrays = alluvium_rows::cast::cast(arrays, &text_array())?;
    let (field, offsets, values, nulls) = arrays.as_list::<i32>().clone().into_parts();
    let values = values.as_string::<i32>().iter().map(|it| it.map_or(Ok(None), &map));
    let values = Arc::new(values.collect::<Result<StringArray, Error>>()?);
    Ok(Arc::new(ListArray::try_new(field, offsets, values, nulls)?))
}

/// One side of each `name=value` of an array: a column of `pg_options_to_table`.
fn option_parts(name: &'static str, side: usize) -> ScalarUDF {
    let part = move |option: &str| Ok(option.splitn(2, '=').nth(side).map(str::to_owned));
    Plain::new((name, 1..=1), text_array(), move |all, _| map_elements(&all[0], part)).into()
}

/// Returns the functions that say who asks.
pub fn user_functions(name: &str) -> [ScalarUDF; 2] {
    ["current_user", "session_user"].map(|function| constant(function, name))
}

fn constant(name: &str, value: &str) -> ScalarUDF {
    let value = ScalarValue::Utf8(Some(value.to_owned()));
    let text = move |_: &[ColumnarValue]| Ok(ColumnarValue::Scalar(value.clone()));
    create_udf(name, Vec::new(), DataType::Utf8, Volatility::Stable, Arc::new(text))
}

fn always(name: &'static str, result: bool) -> ScalarUDF {
    let same = move |row: &[Option<&str>]| Ok(row[0].map(|_| result.to_string()));
    Plain::of_texts((name, 1..=1), same).returning(DataType::Boolean).into()
}

/// A list of small numbers with their places, from one: what `_pg_expandarray` has in rows.
fn places() -> ScalarUDF {
    let number = |name, data_type| Field::new(name, data_type, true);
    let fields = Fields::from(vec![number("x", DataType::Int16), number("n", DataType::Int32)]);
    let place = Field::new_list_field(DataType::Struct(fields.clone()), true);
    let list = |field| DataType::List(Arc::new(field));
    let returned = list(place.clone());
    let expand = move |arguments: &[ColumnarValue]| {
        let arrays = ColumnarValue::values_to_arrays(arguments)?;
        let lists = arrays[0].as_list::<i32>();
        let mut places = vec![0; lists.values().len()];
        for ends in lists.offsets().windows(2) {
            let values = usize::try_from(ends[0])..usize::try_from(ends[1]);
            let (Ok(start), Ok(end)) = (values.start, values.end) else { continue };
            places[start..end].iter_mut().zip(1..).for_each(|(place, number)| *place = number);
        }
        let columns: Vec<ArrayRef> =
            vec![Arc::clone(lists.values()), Arc::new(Int32Array::from(places))];
        let places = StructArray::try_new(fields.clone(), columns, None)?;
        let (offsets, nulls) = (lists.offsets().clone(), lists.nulls().cloned());
        let expanded =
            ListArray::try_new(Arc::new(place.clone()), offsets, Arc::new(places), nulls)?;
        Ok(ColumnarValue::Array(Arc::new(expanded)))
    };
    let taken = list(Field::new_list_field(DataType::Int16, true));
    create_udf("pg_places", vec![taken], returned, Volatility::Stable, Arc::new(expand))
}

/// A function with one answer, whatever it is asked.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Constant {
    name: &'static str,
    answer: Option<&'static str>,
    signature: Signature,
}

impl ScalarUDFImpl for Constant {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _arguments: &[DataType]) -> PlanResult<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, arguments: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let answers = std::iter::repeat_n(self.answer, arguments.number_rows);
        Ok(ColumnarValue::Array(Arc::new(answers.collect::<StringArray>())))
    }
}

fn same(name: &'static str, answer: Option<&'static str>) -> ScalarUDF {
    let signature = Signature::variadic_any(Volatility::Stable);
    ScalarUDF::from(Constant { name, answer, signature })
}

/// `pg_typeof(value)`: what its type is called.
#[derive(Debug, PartialEq, Eq, Hash)]
struct TypeOf {
    signature: Signature,
}

impl ScalarUDFImpl for TypeOf {
    fn name(&self) -> &str {
        "pg_typeof"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _arguments: &[DataType]) -> PlanResult<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, arguments: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let name = types::pg_type(arguments.arg_fields[0].data_type()).name;
        Ok(ColumnarValue::Scalar(ScalarValue::Utf8(Some(name))))
    }
}
