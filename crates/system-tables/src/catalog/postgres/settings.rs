//! `current_setting`, `set_config` and `pg_settings`.
//!
//! `set_config` records each call that the query makes. The connection applies them when it has
//! ended.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, StringArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};

use alluvium_scan::scope::QueryScope;
use alluvium_scan::stats::{Setting, SettingCalls};
use alluvium_semantics::error::{Error, unsupported};

use super::tables::{Columns, texts};

/// Settings that programs ask for by name where there is no session.
const FIXED: [(&str, &str); 10] = [
    ("client_encoding", "UTF8"),
    ("datestyle", "ISO, MDY"),
    ("integer_datetimes", "on"),
    ("max_identifier_length", "128"),
    ("max_index_keys", "16"),
    ("search_path", "public"),
    ("server_encoding", "UTF8"),
    ("server_version", "16.6"),
    ("server_version_num", "160006"),
    ("standard_conforming_strings", "on"),
];

type Values = Option<Arc<BTreeMap<String, String>>>;

/// Returns the functions over the settings of a session, if there is one.
pub fn settings(scope: &QueryScope) -> [ScalarUDF; 2] {
    let (name, setting) = (DataType::Utf8, DataType::Utf8);
    let asked = vec![
        TypeSignature::Exact(vec![name.clone()]),
        // Whether a setting may be missing.
        TypeSignature::Exact(vec![name.clone(), DataType::Boolean]),
    ];
    let changed = vec![name, setting, DataType::Boolean];
    [
        ScalarUDF::from(CurrentSetting {
            values: scope.readable_settings().cloned(),
            is_strict: scope.mode.is_postgresql(),
            signature: Signature::one_of(asked, Volatility::Stable),
        }),
        ScalarUDF::from(SetConfig {
            calls: scope.settings.is_some().then(|| scope.stats.settings.clone()),
            signature: Signature::exact(changed, Volatility::Volatile),
        }),
    ]
}

/// Returns the rows of `pg_settings`.
pub(super) fn rows(values: &Values) -> Columns {
    let mut all = BTreeMap::from(FIXED);
    for (name, value) in values.iter().flat_map(|values| values.iter()) {
        all.insert(name, value);
    }
    all.retain(|name, _| !name.starts_with(super::cursors::PREFIX));
    vec![("name", texts(all.keys())), ("setting", texts(all.values()))]
}

/// `current_setting(name)`.
#[derive(Debug, PartialEq, Eq, Hash)]
struct CurrentSetting {
    values: Values,
    /// Whether a missing setting of an application is an error. Any other is NULL.
    is_strict: bool,
    signature: Signature,
}

impl CurrentSetting {
    fn value(&self, name: &str) -> Option<&str> {
        let folded = name.to_lowercase();
        let said = self.values.as_ref().and_then(|values| values.get(&folded));
        let fixed = || FIXED.iter().find(|(known, _)| *known == folded).map(|(_, value)| *value);
        said.map(String::as_str).or_else(fixed)
    }
}

impl ScalarUDFImpl for CurrentSetting {
    fn name(&self) -> &str {
        "current_setting"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _arguments: &[DataType]) -> PlanResult<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, arguments: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let names = arguments.args[0].to_array(arguments.number_rows)?;
        let names = names.as_string::<i32>();
        let may_lack = arguments.args.get(1).map(|it| it.to_array(names.len())).transpose()?;
        for (row, name) in names.iter().enumerate().filter(|_| self.is_strict) {
            let is_required = may_lack.as_ref().is_none_or(|it| !it.as_boolean().value(row));
            if let Some(name) = name.filter(|it| it.contains('.') && self.value(it).is_none())
                && is_required
            {
                let message = format!("unrecognized configuration parameter {name:?}");
                return Err(Error::refused("42704", message).into());
            }
        }
        let values = names.iter().map(|name| self.value(name?));
        let values: ArrayRef = Arc::new(values.collect::<StringArray>());
        Ok(ColumnarValue::Array(values))
    }
}

/// `set_config(name, value, is_local)`, which returns the value.
#[derive(Debug, PartialEq, Eq, Hash)]
struct SetConfig {
    /// `None` without a session.
    calls: Option<SettingCalls>,
    signature: Signature,
}

impl ScalarUDFImpl for SetConfig {
    fn name(&self) -> &str {
        "set_config"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _arguments: &[DataType]) -> PlanResult<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, arguments: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let outside = || unsupported("set_config outside a PostgreSQL session");
        let calls = self.calls.as_ref().ok_or_else(outside)?;
        let column = |nth: usize| arguments.args[nth].to_array(arguments.number_rows);
        let (names, values, are_local) = (column(0)?, column(1)?, column(2)?);
        let rows = names.as_string::<i32>().iter().zip(values.as_string::<i32>());
        for ((name, value), is_local) in rows.zip(are_local.as_boolean()) {
            let missing = || Error::refused("22004", "set_config needs a name".to_owned());
            calls.add(Setting {
                name: name.ok_or_else(missing)?.to_lowercase(),
                value: value.map(str::to_owned),
                is_local: is_local == Some(true),
            })?;
        }
        Ok(ColumnarValue::Array(values))
    }
}
